"""One secret on one service, and a bridge that has exactly the policy that it prints."""

import json
from collections.abc import Callable
from dataclasses import dataclass

from tests.support.holders import Files, Holders, Load, Task
from tests.support.lab import Json, Lab
from tests.support.leases import ROTATE_ON_PATH

SECRET = "db"


@dataclass(frozen=True, kw_only=True, slots=True)
class Source:
    """A source that is set up in Vault.

    Attributes:
        entry: Its secret's entry in the configuration, without services.
        accepts: Asks the backend whether a task's files are valid.
        alive: Counts the valid credentials at the backend, where that can be done.
        write: Writes a new version. If None, the bridge issues versions and revokes former ones.
        secrets: Returns the parts of the files that no output may contain.
    """

    entry: Json
    accepts: Callable[[Files], bool]
    secrets: Callable[[Files], list[str]]
    alive: Callable[[], int] | None = None
    write: Callable[[], object] | None = None


def login_in(files: Files) -> tuple[str, str]:
    """Return user and password, from one file with JSON or from a file each."""
    fields = json.loads(files["value"]) if "value" in files else files
    return fields["username"], fields["password"]


def password_in(files: Files) -> list[str]:
    """Return the secret part of a login."""
    return [login_in(files)[1]]


class Scene:
    """A service with the first version on all tasks, and a login load on them.

    Args:
        pause: Seconds between two rounds of the load.
        log_in: The load's login attempt, in place of ``Source.accepts``.
    """

    def __init__(
        self,
        lab: Lab,
        source: Source,
        holders: Holders,
        pause: float,
        log_in: Callable[[Task], bool | None] | None = None,
    ) -> None:
        self.lab = lab
        self.source = source
        self.holders = holders
        self.name = lab.name(SECRET)
        self._mount = f"approle-{lab.prefix}x"
        self._configure()
        self._grant()
        lab.cli("sync")
        self.load = Load(holders, log_in or (lambda task: source.accepts(task.files)), pause)

    def _configure(self) -> None:
        lab, entry = self.lab, dict(self.source.entry)
        if not self.source.write:
            self.ask()
            entry["lease"] = {
                "grace": "1s",
                "rotate_on": {"mount": lab.mount, "path": ROTATE_ON_PATH},
            }
        files = [{"file": file, "target": file} for file in entry.get("files", ())]
        entry["services"] = {self.holders.name: files or {"target": "value"}}
        lab._secrets[self.name] = entry  # noqa: SLF001 - of any kind
        ids = {f"{name}_file": str(lab.folder / name) for name in ("role_id", "secret_id")}
        lab.settings(
            vault={
                "address": lab.vault_address,
                "auth": {"method": "approle", "mount": self._mount, **ids},
                "custody": {"token_role": lab.name("custody"), "provisional_ttl": "30s"},
                "policy": lab.name("policy"),
                "max_rps": 1000,
            }
        )
        self.bake("1s")

    def _grant(self) -> None:
        lab, vault = self.lab, self.lab.vault
        for name, hcl in lab.json("policy")["policies"].items():
            vault.policy(name, hcl)
        only = {"token_no_default_policy": True, "token_type": "service"}
        role = f"auth/{self._mount}/role/{lab.name('policy')}"
        vault.put(f"sys/auth/{self._mount}", type="approle")
        vault.put(role, token_policies=[lab.name("policy")], token_ttl="20m", **only)
        secret_id = vault.put(f"{role}/secret-id")["data"]["secret_id"]
        ids = vault.get(f"{role}/role-id")["role_id"], secret_id
        for name, text in zip(("role_id", "secret_id"), ids, strict=True):
            (lab.folder / name).write_text(text)
        lab.canaries.append(secret_id)
        role_path, allowed = f"auth/token/roles/{lab.name('custody')}", lab.name("policy-custody")
        vault.put(role_path, allowed_policies=[allowed], orphan=True, renewable=True, **only)

    def close(self) -> None:
        """Stop the load, register its credentials as canaries, and remove the bridge's login."""
        self.load.stop()
        self.lab.canaries += {text for f in self.load.accepted for text in self.source.secrets(f)}
        self.lab.vault.call("DELETE", f"sys/auth/{self._mount}")
        self.lab.vault.call("DELETE", f"auth/token/roles/{self.lab.name('custody')}")

    def bake(self, duration: str) -> None:
        """Set the bake time for bridges that start after this call."""
        self.lab.settings(rollout={"bake": duration, "timeout": "5m"})

    def ask(self) -> None:
        """Request a new version through Vault alone."""
        if self.source.write:
            self.source.write()
        else:
            self.lab.vault.write(self.lab.mount, ROTATE_ON_PATH, why="somebody asked")

    def must_have_ended(self, files: Files) -> None:
        """Fail if the backend still accepts a credential that the bridge should have revoked."""
        assert self.source.write or not self.source.accepts(files)

    def must_have_left(self, former: Files) -> None:
        """Fail unless all tasks have one new, working credential and the former is revoked."""
        held = self.holders.held()
        assert self.source.secrets(held) != self.source.secrets(former)
        self.must_have_ended(former)
        assert self.source.accepts(held)
        self.load.wait_for(held)

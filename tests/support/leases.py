"""A leased secret in a lab, with exactly the rights that ``vault-bridge policy`` prints."""

import json
from typing import Any

from tests.support.database import Database
from tests.support.lab import BridgeProcess, Json, Lab
from tests.support.logins import LoginLoad
from tests.support.postgres import Postgres
from tests.support.processes import eventually

PATH = "db"
"""The KV path that a pipeline writes."""

ROTATE_ON_PATH = "rotate/db"
"""The KV path whose new versions ask for rotations."""


class LeasedDatabase:
    """The secret ``db``, a generation of the role ``app``, on the services that are named.

    The bridge logs in by AppRole with a token that expires within seconds, so that nothing can
    depend on it. Lease ids and accessors are canaries, as values are.

    Args:
        custody: Whether a token role makes the custody; else each is a login of its own.
        period: The token period of these logins.
        static: Static roles in place of the dynamic one.
        pipeline: Whether credentials come from a KV path that names their leases.
        precheck: Whether the bridge logs in with each new credential first.
        recheck: The interval of further logins, if not the default.
        lease: Rules besides ``grace`` and ``rotate_on``.
        rollout: Settings besides the quick ones.
    """

    def __init__(
        self,
        lab: Lab,
        postgres: Postgres,
        database: Database,
        *,
        services: tuple[str, ...] = ("api",),
        default_ttl: str = "60s",
        max_ttl: str = "1h",
        provisional_ttl: str = "15s",
        custody: bool = True,
        period: str = "60s",
        static: tuple[str, ...] = (),
        pipeline: bool = False,
        precheck: bool = False,
        recheck: str | None = None,
        lease: Json | None = None,
        rollout: Json | None = None,
        **settings: Any,
    ) -> None:
        self.lab = lab
        self.postgres = postgres
        self.database = database
        self.mount = f"approle-{lab.prefix}x"
        self._role_id, self._secret_id = lab.folder / "role_id", lab.folder / "secret_id"
        lab.vault.write(lab.mount, ROTATE_ON_PATH, why="it begins")
        for role in static:
            database.static_role(role)
        if not static:
            database.role("app", default_ttl=default_ttl, max_ttl=max_ttl)
        self.token_role = lab.name("custody")
        vault: Json = {
            "address": lab.vault_address,
            "auth": {
                "method": "approle",
                "mount": self.mount,
                "role_id_file": str(self._role_id),
                "secret_id_file": str(self._secret_id),
            },
            "max_rps": 1000,
            "policy": "swarm-bridge",
        }
        if custody:
            vault["custody"] = {"token_role": self.token_role, "provisional_ttl": provisional_ttl}
        lab.settings(
            vault=vault,
            rollout={"bake": "1s", "max_in_flight": 3, "timeout": "60s", **(rollout or {})},
            **settings,
        )
        # `load` mounts a folder for its logs, often after the bridge has read its configuration.
        lab.safe_restarts |= {lab.name(service): {} for service in services}
        files = {service: {"target": "db"} for service in services}
        if pipeline:
            lab.secret("db", files, kv={"path": PATH, "lease": self._lease_fields()}, format="json")
            lab.vault.policy(lab.name("creds"), self._creds_policy())
            self._grant("")
            return
        url = f"postgresql://{postgres.host}:{postgres.port}/{database.name}"
        more: Json = {"precheck": url} if precheck else {}
        if recheck:
            more["precheck"] = {"url": url, "interval": recheck}
        lab.leased(
            "db",
            files,
            {"mount": database.mount, "roles": list(static)}
            if static
            else {"mount": database.mount, "role": "app"},
            lease={
                "grace": "1s",
                "rotate_on": {"mount": lab.mount, "path": ROTATE_ON_PATH},
                **(lease or {}),
            },
            **more,
        )
        self._grant("" if custody else period)

    def _grant(self, period: str) -> None:
        """Write exactly the policies that the bridge prints, and log in with them."""
        vault, lab = self.lab.vault, self.lab
        policies = lab.json("policy")["policies"]
        names = {name: lab.name(name) for name in policies}
        for name, hcl in policies.items():
            self._write_policy(name, hcl)
        life = {"token_period": period} if period else {"token_ttl": "20s"}
        role_id, secret_id = vault.make_approle(
            self.mount,
            names["swarm-bridge"],
            token_no_default_policy=True,
            token_type="service",
            **life,
        )
        self._role_id.write_text(role_id)
        self._secret_id.write_text(secret_id)
        if not period:
            vault.put(
                f"auth/token/roles/{self.token_role}",
                allowed_policies=[names.get("swarm-bridge-custody", lab.name("creds"))],
                orphan=True,
                renewable=True,
                token_type="service",
                token_no_default_policy=True,
            )

    def _write_policy(self, name: str, hcl: str) -> None:
        # The role's own name is the test's; the policy printed is for the name that it prints.
        hcl = hcl.replace("role/swarm-bridge/", "role/bridge/")
        self.lab.vault.policy(self.lab.name(name), hcl)

    def _lease_fields(self) -> Json:
        role = {"mount": self.database.mount, "role": "app"}
        return {"id_field": "lease_id", "accessor_field": "accessor", **role}

    def _creds_policy(self) -> str:
        return f'path "{self.database.mount}/creds/app" {{ capabilities = ["read"] }}'

    def close(self) -> None:
        """Remove the login, and add the lease ids and accessors to the canaries."""
        self.note_canaries()
        self.lab.vault.call("DELETE", f"sys/auth/{self.mount}")
        self.lab.vault.call("DELETE", f"auth/token/roles/{self.token_role}")

    def note_canaries(self) -> None:
        """Add the lease ids and accessors in the current labels to the canaries."""
        for labels in self.labels().values():
            for key in ("lease", "accessor"):
                if key in labels:
                    self.lab.canaries.append(labels[key].rpartition("/")[2])

    # --- reading ---------------------------------------------------------------------------------

    def labels(self) -> dict[int, dict[str, str]]:
        """Return the labels of each generation, without their prefix."""
        by_version, start = {}, self.lab.name("db_v")
        for secret in self.lab.swarm.call("GET", "/secrets"):
            if secret["Spec"]["Name"].startswith(start):
                version = int(secret["Spec"]["Name"].removeprefix(start))
                raw = secret["Spec"]["Labels"]
                by_version[version] = {k.removeprefix("vault-bridge."): v for k, v in raw.items()}
        return by_version

    def lease(self, version: int) -> str:
        """Return the id of a generation's lease."""
        return self.labels()[version]["lease"]

    def refers_to(self, service: str = "api") -> int:
        """Return the generation that a service's Spec refers to."""
        (name,) = self.lab.swarm.references(self.lab.name(service)).values()
        return int(name.removeprefix(self.lab.name("db_v")))

    def credential(self, service: str = "api") -> tuple[str, str]:
        """Return user and password that a task of a service has."""
        name = self.lab.name(service)
        eventually(lambda: bool(self.lab.swarm.tasks(name)))  # one runs once it is healthy
        fields = json.loads(self.lab.swarm.read(name, "db")[0])
        self.lab.canaries.append(fields["password"])
        return fields["username"], fields["password"]

    def can_login(self, credential: tuple[str, str]) -> bool:
        """Return whether a credential is valid."""
        return not self.postgres.login_error(*credential, database=self.database.name)

    def users(self) -> set[str]:
        """Return the role's existing database users."""
        return self.database.users()

    def newest(self) -> int:
        """Return the number of the newest generation."""
        return max(self.lab.versions("db"), default=0)

    def is_settled_on(self, version: int) -> bool:
        """Return whether a generation is good and the only one whose credential is left."""
        labels = self.labels()
        others = [old for v, old in labels.items() if v != version and "ended" not in old]
        return version in labels and "good" in labels[version] and not others

    def settle_on(self, version: int) -> None:
        """Wait until ``is_settled_on`` holds."""
        eventually(lambda: self.is_settled_on(version))

    def renew_secret_id(self) -> None:
        """Let the bridge log in with a fresh secret id."""
        secret_id = self.lab.vault.make_secret_id(self.mount)
        self.lab.canaries.append(secret_id)
        self._secret_id.write_text(secret_id)

    # --- what people do --------------------------------------------------------------------------

    def ask(self) -> None:
        """Request a rotation through ``rotate_on``."""
        self.lab.vault.write(self.lab.mount, ROTATE_ON_PATH, why="somebody asked")

    def move_to(self, role: str) -> None:
        """Create another role, configure it, and write the policies again."""
        self.database.role(role)
        self.lab.change("db", database={"mount": self.database.mount, "role": role})
        for name, hcl in self.lab.json("policy")["policies"].items():
            self._write_policy(name, hcl)

    def write(self, **instead: str) -> Json:
        """Act as a pipeline: issue a credential, and write it with its lease to KV.

        Args:
            instead: Fields to override.
        """
        vault, name = self.lab.vault, self.lab.name
        meta = {"bridge": name("bridge"), "secret": name("db")}
        api_path = f"auth/token/create/{self.token_role}"
        custody = vault.call("POST", api_path, {"ttl": "60s", "meta": meta})["auth"]
        api_path = f"{self.database.mount}/creds/app"
        issued = vault.call("GET", api_path, token=custody["client_token"])
        fields = {
            **issued["data"],
            "lease_id": issued["lease_id"],
            "accessor": custody["accessor"],
            **instead,
        }
        self.lab.canaries += [fields["password"], custody["accessor"]]
        self.lab.canaries.append(issued["lease_id"].rpartition("/")[2])
        vault.write(self.lab.mount, PATH, **fields)
        return fields

    def issue_first_generation(self) -> None:
        """Issue the first generation, before there is any service.

        Nobody renews its lease until a bridge runs: for one of a few seconds use ``start``.
        """
        with self.lab.loop() as loop:
            loop.sync(30.0)
        assert self.newest() == 1

    def start(self) -> BridgeProcess:
        """Start a bridge, and wait for its first generation: a short lease is renewed in time."""
        bridge = self.lab.start()
        eventually(lambda: self.newest() == 1)
        return bridge

    def load(self, service: str = "api", **more: Any) -> LoginLoad:
        """Start a service that logs in repeatedly with the first generation."""
        newest = self.lab.name(f"db_v{self.newest()}")
        load = LoginLoad(self.lab, self.postgres, self.database, service, secret=newest, **more)
        load.wait_for(1)
        eventually(lambda: self.lab.name(service) not in self.lab.swarm.short_of_tasks())
        return load

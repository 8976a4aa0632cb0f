"""An application whose secrets are fields of one path, beside a service with its own secret."""

from typing import cast

from bridge.cli.wait.follow import Verdicts, poll_until_final, wait_exit_code
from bridge.errors import Exit
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Mapping,
    Retain,
)
from bridge.model.content.payload import Concealed
from bridge.model.stored.requests import AdoptionMatch
from bridge.model.versions.outcome import Version
from bridge.operate.requests import Operator
from bridge.report.vault_status.verdict import WaitGoal
from bridge.servers.swarm import Swarm
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.model.harness.status import Status
from tests.support.fakes import Json
from tests.support.rollout_rules import serial_rollout

SLOW_CYCLE = 10.0
"""Seconds for which ``wait`` sees each cycle's status, as on a loaded machine."""


def current_version(bench: Bench, path: str) -> Version:
    """Return Vault's current version of a path."""
    number = bench.vault.current(path)
    return Version(number, bench.vault.documents[path]["versions"][str(number)]["created_time"])


def wait(bench: Bench, path: str, *, until_unused: bool = False) -> tuple[Exit, list[Verdicts]]:
    """Run ``wait`` beside a slow bridge; return its exit code, and each cycle's verdicts."""
    version = current_version(bench, path)
    goal = WaitGoal(f"kv/{path}", version, version, until_unused)
    seen: list[Verdicts] = []
    now = 0.0

    def poll() -> Verdicts:
        if now >= len(seen) * SLOW_CYCLE:
            bench.tick()
            bench.cycle()
            verdicts = Status(bench.desired, bench.former, bench.plan).verdicts(goal)
            seen.append({("default", name): verdict for name, verdict in verdicts.items()})
        return seen[-1]

    def sleep(seconds: float) -> None:
        nonlocal now
        now += seconds

    return wait_exit_code(poll_until_final(poll, 200 * SLOW_CYCLE, print, lambda: now, sleep)), seen


class Application(Bench):
    """``api`` runs on hand-made secrets with the values of ``app``; ``other`` gets ``key``."""

    def __init__(
        self, action: str = "rollback", *, count: int = 3, skips: bool = True, alias: bool = False
    ) -> None:
        super().__init__()
        self.fields = {f"f{number}": f"first-{number}" for number in range(count)}
        self.patch()
        self.vault.put("key", {"key": "initial"})
        self._hand_made = [self._make_by_hand(field) for field in self.fields]
        self.api = self.swarm.deploy("api", 2, action, secrets=self._hand_made)
        self.swarm.deploy("other", 2, action)
        secrets = [_secret(field, "app", "api", alias=alias) for field in self.fields]
        self.desired = Desired(
            instance="default",
            secrets=(*secrets, _secret("key", "key", "other", alias=False)),
            rollout=serial_rollout(bake=6.0, timeout=20.0, max_in_flight=2, skips_unchanged=skips),
            retain=Retain(3, 0.0),
        )

    @property
    def operator(self) -> Operator:
        """The commands of an operator."""
        return Operator(cast("Swarm", self.swarm), self.desired, clock=self.clock)

    def patch(self, **fields: str) -> None:
        """Write a version in which the other fields stay."""
        self.fields |= fields
        self.vault.put("app", dict(self.fields))

    def adopt(self) -> None:
        """Adopt the hand-made secrets as the current version."""
        version = current_version(self, "app")
        adopted = {
            ref["SecretName"]: [AdoptionMatch(ref["SecretID"], version.version, version.created)]
            for ref in self._hand_made
        }
        self.operator.adopt(adopted, "")

    def _make_by_hand(self, field: str) -> Json:
        secret_id = self.swarm.create_secret(field, Concealed(self.fields[field].encode()), {})
        file = {"Name": field, "UID": "0", "GID": "0", "Mode": 0o444}
        return {"SecretID": secret_id, "SecretName": field, "File": file}


def _secret(field: str, path: str, service: str, *, alias: bool) -> DesiredSecret:
    return DesiredSecret(
        name=field,
        source=KvPath("", "kv", path),
        content=Content(format=Format.RAW, field=field),
        services=(Mapping(service, (FileFields(field),)),),
        aliases=(("", field),) if alias else (),
    )

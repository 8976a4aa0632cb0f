"""A bridge in memory, one service that names the aliases of its secrets, and an operator."""

from dataclasses import replace
from typing import Any

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.sentences import format_steps
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Mapping,
    Retain,
)
from bridge.model.cycle.conditions import Condition
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.commands import at_rest, run_command
from tests.support.fakes import Json
from tests.support.fakes.store import secrets_of
from tests.support.requests import PATH, WITH_REQUESTS
from tests.support.rollout_rules import serial_rollout


def entry(name: str, path: str = "", **content: Any) -> DesiredSecret:
    """Return a secret of ``api``; by default the field and the path have its name."""
    return DesiredSecret(
        name=name,
        source=KvPath("", "kv", path or name),
        content=Content(**(content or {"format": Format.RAW, "field": name})),
        services=(Mapping("api", (FileFields(),)),),
        aliases=(("", name),),
    )


class Operated(Bench):
    """The service ``api``, at rest on the first versions of some paths.

    Attributes:
        specs: The values of each spec that the service has had since.
    """

    settings = WITH_REQUESTS

    def __init__(self, *secrets: DesiredSecret, action: str = "pause", **paths: Json) -> None:
        super().__init__()
        self.specs: list[list[str]] = []
        self.desired = Desired(
            instance="default",
            secrets=secrets,
            rollout=serial_rollout(bake=4.0),
            retain=Retain(2, 0.0),
        )
        for path, fields in paths.items():
            self.vault.put(path, fields)
        self.settle()
        self.deploy(action)
        self.settle()

    def deploy(self, action: str = "pause") -> None:
        references = [
            {
                "File": {"Name": name, "UID": "0", "GID": "0", "Mode": 0o444},
                "SecretID": self.look().secret_by_lower_name[name].id,
                "SecretName": name,
            }
            for name in self.entries()
        ]
        self.api = self.swarm.deploy("api", 2, action, secrets=references)

    def a_cycle_has_ended(self) -> None:
        if self.values and self.specs[-1:] != [self.values]:
            self.specs.append(self.values)

    def settle(self) -> None:
        self.seconds_pass(400, rest=8)

    def patch(self, path: str, **fields: object) -> None:
        self.tick()
        self.vault.put(path, self.vault.values[path, self.vault.current(path)] | fields)
        self.tick()

    def rotate(self, path: str, **fields: object) -> None:
        self.patch(path, **fields)
        self.settle()

    def poll_rarely(self) -> None:
        """Let no poll come in the next few seconds."""
        self.settings = at_rest(WITH_REQUESTS)
        self.clock.now += 30 - (self.clock() - 15) % 30
        self.restart()
        self.cycle()

    def configure(self, **keys: Any) -> None:
        self.desired = replace(self.desired, **keys)

    def run(self, line: str, code: int = 0) -> str:
        exit_code, reply = run_command(self, line)
        assert exit_code == code, reply
        return str(reply)

    def request(self, **fields: object) -> str:
        """Write a request to Vault, and return its result."""
        self.vault.put(PATH, fields)
        self.settle()
        log = self.look().vault_requests
        assert log
        return log.answers[-1].result

    @property
    def values(self) -> list[str]:
        specs = (raw["Spec"]["TaskTemplate"] for raw in self.swarm.services())
        return [self.swarm.value(ref["SecretID"]) for spec in specs for ref in secrets_of(spec)]

    def alias(self, name: str) -> str:
        return self.swarm.value(self.look().secret_by_lower_name[name].id)

    def condition(self, name: str) -> Condition:
        assert self.plan
        return next(condition for condition in self.plan.conditions if condition.name == name)

    def advice(self, name: str) -> str:
        return format_steps(advice_steps_for(self.condition(name)), name)

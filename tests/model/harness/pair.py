"""Two secrets of one service, on servers in memory."""

from dataclasses import replace
from typing import cast

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Retain,
)
from bridge.model.configuration.desired import Mapping as ServiceMapping
from bridge.model.stored.marks import QuarantineCause
from bridge.operate.requests import Operator
from bridge.servers.swarm import Swarm
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.fakes import Json
from tests.support.rollout_rules import serial_rollout


class Pair(Bench):
    """A bridge, and a service with two secrets that both are on their first version."""

    def __init__(self, action: str) -> None:
        super().__init__()
        self.service = self.swarm.deploy("api", 2, action, Monitor=5_000_000_000)
        content = Content(format=Format.RAW, field="password")
        self.desired = Desired(
            instance="default",
            secrets=tuple(
                DesiredSecret(
                    name=name,
                    source=KvPath("", "kv", name),
                    content=content,
                    services=(ServiceMapping("api", (FileFields(name),)),),
                )
                for name in ("db", "key")
            ),
            rollout=serial_rollout(bake=6.0, timeout=20.0),
            retain=Retain(5, 0.0),
        )
        self.comes("db", "good")
        self.comes("key", "good")
        self.seconds_pass(60, rest=3)

    def comes(self, name: str, value: str) -> None:
        """Write a version to Vault."""
        self.vault.write(name, value)

    @property
    def operator(self) -> Operator:
        """The commands of an operator."""
        return Operator(cast("Swarm", self.swarm), self.desired, clock=self.clock)

    def rolls_back(self, to: int) -> None:
        """Let an operator roll ``db`` back."""
        self.operator.rollback("db", to, "")

    def scales(self, count: int) -> None:
        """Let somebody scale the service."""

        def change(spec: Json) -> None:
            spec["Mode"]["Replicated"]["Replicas"] = count

        self.swarm.edit(self.service, change)

    def loses_its_files(self) -> None:
        """Let a stack deploy remove all references of the service."""
        self.swarm.edit(
            self.service, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=[])
        )

    def shares_db(self, service: str, replicas: int, action: str) -> None:
        """Deploy another service, and map ``db`` to it too."""
        self.swarm.deploy(service, replicas, action)
        db, key = self.desired.secrets
        db = replace(db, services=(*db.services, ServiceMapping(service, (FileFields("db"),))))
        self.desired = replace(self.desired, secrets=(db, key))

    def id_of(self, docker_name: str) -> str:
        """Return the id of a Docker secret."""
        return self.look().secret_by_lower_name[docker_name].id

    def syncs(self) -> None:
        """Run cycles as ``sync`` does, with a memory of its own: until a plan is finished."""
        self.restart()
        while not self.cycle().finished:
            self.tick()

    def rests(self) -> tuple[list[str], list[str]]:
        """Let the bridge come to rest; return the service's secrets, and the blamed versions."""
        self.seconds_pass(200, rest=8)
        assert self.plan
        assert self.plan.finished
        view = self.look()
        marks = ((m.docker_name, mark.by) for m in view.versions for mark in m.quarantines.values())
        blamed = {name for name, by in marks if by != QuarantineCause.OPERATOR}
        return sorted(ref.secret_name for ref in view.services[0].references), sorted(blamed)

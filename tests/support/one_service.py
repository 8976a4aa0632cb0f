"""One service on fake servers, with Swarm's restart delay and the bridge's default timings."""

from dataclasses import replace

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Mapping,
    ServiceRule,
)
from bridge.operate.requests import Operator
from bridge.report.status.exits import exit_code
from bridge.sources.kv.source import KvPath
from tests.model.judges.promises import Promises, held_by, ids
from tests.support.fakes import Failing
from tests.support.rollout_rules import serial_rollout

NANO = 10**9


class OneService(Promises):
    """The service ``api``, at rest on the value ``<secret>1`` of each secret.

    Attributes:
        sent: The time and the values of each later update by the bridge.
    """

    def __init__(
        self,
        action="pause",
        replicas=1,
        *,
        failing=Failing.CRASH,
        kind=None,
        secrets=("db",),
        **rollout,
    ):
        super().__init__()
        self.sent = []
        self.swarm.fail_by(failing)
        self.api = self.swarm.deploy(
            "api",
            replicas,
            action,
            restart={"Delay": 5 * NANO},
            Order="stop-first",
            Monitor=5 * NANO,
        )
        rules = (ServiceRule(services="api", kind=kind),) if kind else ()
        self.desired = Desired(
            instance="default",
            secrets=tuple(map(_secret, secrets)),
            rollout=serial_rollout(bake=1.0, services=rules),
        )
        for name in secrets:
            self.vault.write(name, f"{name}1")
        self.cycles_come_to_rest()
        self.desired = replace(self.desired, rollout=serial_rollout(services=rules, **rollout))
        self.clock.now += 100
        self.sent.clear()

    def a_service_is_moved(self, service_id, before, after):
        self.sent.append((self.clock(), self._values(after)))

    def _values(self, secret_ids):
        return " ".join(sorted(map(self.swarm.value, secret_ids)))

    @property
    def operator(self):
        return Operator(self.swarm, self.desired, clock=self.clock)

    @property
    def spec(self):
        return self._values(ids(self.swarm.service(self.api)["Spec"]))

    @property
    def up(self):
        """The values of each running task."""
        return [self._values(held_by(task)) for task in self.running(self.api)]

    def version(self, number, name="db"):
        versions = self.look().versions_of("default", name)
        return next(each for each in versions if each.identity.version == number)

    def status(self):
        """Return the exit code and the first condition that a command beside the bridge shows."""
        plan = self.plan_of_status()
        return exit_code(plan), plan.conditions[0]

    def until(self, condition, within):
        """Return the seconds after which a condition holds."""
        for seconds in range(2, within + 1, 2):
            self.seconds_pass(2)
            if condition():
                return seconds
        raise AssertionError(f"not within {within} s: {self.sent}, {self.plan.conditions}")


def _secret(name):
    return DesiredSecret(
        name=name,
        source=KvPath("", "kv", name),
        content=Content(format=Format.RAW, field="password"),
        services=(Mapping("api", (FileFields(name),)),),
    )

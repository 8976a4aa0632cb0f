"""One service on fake servers, without a restart delay and with short timings."""

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
)
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.vitals import HeartbeatRecord
from bridge.operate.requests import Operator
from bridge.report.http.answers import BridgeState
from bridge.report.metrics.states import state_metrics
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.rollout_rules import serial_rollout


class QuickService(Bench):
    """``api`` has baked on version 1 of ``db``: the value ``p1``, or a lease of ``max_ttl``."""

    def __init__(self, replicas=1, action="pause", order="stop-first", *, max_ttl=None):
        super().__init__()
        self.api = self.swarm.deploy("api", replicas, action, Order=order)
        secret = DesiredSecret(
            name="db",
            source=DatabaseRole("", "db", "db") if max_ttl else KvPath("", "kv", "db"),
            content=Content(format=Format.RAW, field="password"),
            services=(Mapping("api", (FileFields("db"),)),),
            lease=LeaseRules(1 / 3, None, None, 3.0, 40.0),
        )
        rollout = serial_rollout(bake=5.0, timeout=20.0)
        self.desired = Desired(instance="default", secrets=(secret,), rollout=rollout)
        if max_ttl:
            self.vault.leases.set_role("db", max_ttl, max_ttl)
        else:
            self.vault.write("db", "p1")
        self.cycles_come_to_rest()

    @property
    def db(self):
        return self.plan.conditions[0]

    @property
    def operator(self):
        return Operator(self.swarm, self.desired, clock=self.clock)

    @property
    def served(self):
        """The input of the HTTP server's answers."""
        now = self.clock()
        report = CycleReport(at=now, took=0.1, world=self.former, plan=self.plan)
        return BridgeState(
            now=now,
            desired=self.desired,
            settings=self.settings,
            vitals=HeartbeatRecord(at=0.0, cycles=1),
            age=1.0,
            report=report,
            last_report=report,
        )

    def series(self, name):
        """Return the labels of each sample of a gauge."""
        gauges = {gauge.name: gauge for gauge in state_metrics(self.served, self.served.report, {})}
        return [sample.labels for sample in gauges[f"vault_bridge_{name}"].samples]

    def until(self, has_happened, seconds=90):
        for _ in range(seconds):
            self.seconds_pass(1)
            if has_happened():
                return
        raise AssertionError(f"it has not happened: {self.plan}")

"""A stack whose specs can be broken, with the whole bridge on servers in memory."""

from dataclasses import replace

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.step import Command
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
    Retain,
)
from bridge.model.configuration.window import Window
from bridge.operate.requests import Operator
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.fakes.store import secrets_of
from tests.support.rollout_rules import serial_rollout

FILE = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}


def secret(name, *services, leased=False):
    return DesiredSecret(
        name=name,
        source=DatabaseRole("", "db", name) if leased else KvPath("", "kv", name),
        content=Content(format=Format.RAW, field="password"),
        services=tuple(Mapping(service, (FileFields(name),)) for service in services),
        lease=LeaseRules(1 / 3, None, None, 3.0, 40.0),
    )


class Shop(Bench):
    """``canary`` and ``api`` are on the good db_v2, and the value of db_v1 is revoked."""

    def __init__(self, *, leased=False, **settings):
        super().__init__()
        self.swarm.deploy("canary", 1, "rollback")
        self.api = self.swarm.deploy("api", 1, "pause", Order="stop-first")
        self.desired = Desired(
            instance="default",
            secrets=(replace(secret("db", "canary", "api", leased=leased), **settings),),
            rollout=serial_rollout(bake=1.0, timeout=20.0, waves=(("canary",),)),
            retain=Retain(5, 0.0),
        )
        self.vault.leases.set_role("db", 1e4, 1e5)
        self.vault.write("db", "p1")
        self.runs()
        first_values = {self.swarm.value(self.id_of(name)) for name in self.spec}
        self.rotate("p2")
        self.runs()
        self.swarm.rejected |= first_values

    def runs(self):
        self.seconds_pass(25, rest=5)

    def rotate(self, value):
        if self.desired.secrets[0].leased:
            self.operator.rotate("db", "", at_once=False, first=False)
        else:
            self.vault.write("db", value)
        self.seconds_pass(3)

    def configure(self, **settings):
        self.desired = replace(self.desired, rollout=replace(self.desired.rollout, **settings))

    def id_of(self, name):
        return self.look().secret_by_lower_name[name].id

    def deploy(self, *names):
        """Give ``api`` these Docker secrets as its file ``db``, and leave its other files."""

        def change(spec):
            references = secrets_of(spec["TaskTemplate"])
            references[:] = [ref for ref in references if ref["File"]["Name"] != "db"]
            references += [
                {"File": FILE, "SecretID": self.id_of(n), "SecretName": n} for n in names
            ]

        self.swarm.edit(self.api, change)

    def follow_the_step(self):
        command = next(s.action for s in advice_steps_for(self.db) if isinstance(s.action, Command))
        flags = {command.flag.replace("-", "_"): True} if command.flag else {}
        getattr(self.operator, command.name)("" if command.for_all else "db", "", **flags)
        self.runs()

    @property
    def operator(self):
        return Operator(self.swarm, self.desired, clock=self.clock)

    @property
    def db(self):
        return self.plan.conditions[0]

    @property
    def spec(self):
        return {ref.secret_name for ref in self.look().service_by_id[self.api].references}

    @property
    def running(self):
        tasks = (t for t in self.swarm.tasks([self.api]) if t["Status"]["State"] == "running")
        return {ref["SecretName"] for task in tasks for ref in secrets_of(task["Spec"])}


def retired_version(shop):
    shop.deploy("db_v1")


def window(shop):
    hour = int(shop.clock() // 3600 + 6) % 24
    shop.configure(windows=(Window.read(f"{hour:02}:00-{hour:02}:30", "UTC"),))

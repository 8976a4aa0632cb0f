"""A secret of several files, with the whole bridge on servers in memory."""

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
from bridge.operate.requests import Operator
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.fakes.store import secrets_of
from tests.support.rollout_rules import serial_rollout
from tests.support.status_documents import build_status_documents


class Shop(Bench):
    """The secret ``db`` and the service ``api``, on servers in memory."""

    def __init__(self, *files, skips=False):
        super().__init__()
        self.skips, self.fields = skips, {"password": "p1", "user": "u1", "ca": "c1"}
        self.service = self.swarm.deploy("api", 1, "rollback")
        self.configure(*files)

    def configure(self, *files, entries=(FileFields(),)):
        raw = tuple((file, Content(format=Format.RAW, field=file)) for file in files)
        content = Content(format=Format.FILES, files=raw)
        secret = DesiredSecret(
            name="db",
            source=KvPath("", "kv", "db"),
            content=content if files else Content(format=Format.RAW, field="password"),
            services=(Mapping("api", entries),) if entries else (),
        )
        rollout = serial_rollout(bake=1.0, skips_unchanged=self.skips)
        self.desired = Desired(
            instance="default", secrets=(secret,), rollout=rollout, retain=Retain(2, 0.0)
        )

    def write(self, **fields):
        self.fields |= fields
        more = dict(self.fields)
        self.vault.write("db", more.pop("password"), **more)
        self.cycles_come_to_rest()

    def ask(self, command, *arguments):
        getattr(Operator(self.swarm, self.desired, clock=self.clock), command)("db", *arguments, "")
        self.cycles_come_to_rest()

    def remove(self, name):
        self.swarm.remove_secret(self.look().secret_by_lower_name[name].id)

    @property
    def has(self):
        references = secrets_of(self.swarm.service(self.service)["Spec"]["TaskTemplate"])
        return {ref["File"]["Name"]: ref["SecretName"] for ref in references}

    @property
    def former_value(self):
        """The former value's state in the status in Vault; `wait --until unused` goes by it."""
        return (
            build_status_documents(self.desired, self.look_at_all(), self.plan)
            .documents["secrets/db"]
            .former
        )

    @property
    def holds(self):
        return {hold.reason: hold.message for hold in self.plan.holds}

    def to_do(self, reason):
        (condition,) = self.plan.conditions
        return format_steps(advice_steps_for(condition, reason), "db")

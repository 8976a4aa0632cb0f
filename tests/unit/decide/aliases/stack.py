"""A stack file that names aliases, with the whole bridge on servers in memory."""

from copy import deepcopy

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
from bridge.operate.requests import Operator
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.fakes.store import secrets_of
from tests.support.rollout_rules import serial_rollout

NAMES = ("a", "b", "c")


class Stack(Bench):
    """The secret ``db``, and three services whose stack file names its aliases."""

    def __init__(self, *files, hand_made=False, action="rollback", **rollout):
        super().__init__()
        raw = tuple((file, Content(format=Format.RAW, field=file)) for file in files)
        content = Content(format=Format.RAW, field="password")
        self.aliases = tuple((file, f"db_{file}") for file in files) or (("", "db"),)
        secret = DesiredSecret(
            name="db",
            source=KvPath("", "kv", "db"),
            content=Content(format=Format.FILES, files=raw) if files else content,
            services=tuple(Mapping(name, (FileFields(),)) for name in NAMES),
            aliases=self.aliases,
        )
        settings = serial_rollout(**{"bake": 2.0} | rollout)
        self.desired = Desired(
            instance="default", secrets=(secret,), rollout=settings, retain=Retain(2, 0.0)
        )
        self.write("p1")
        if hand_made:
            for _, name in self.aliases:
                self.swarm.create_secret(name, Concealed(b"p1"), {})
        else:
            self.cycles_come_to_rest()
        self.ids = {n: self.swarm.deploy(n, 2, action, secrets=self.references()) for n in NAMES}
        if not hand_made:
            self.cycles_come_to_rest()

    def write(self, password, user="u"):
        self.vault.write("db", password, user=user)

    def rotate(self, password, user="u"):
        self.write(password, user)
        self.cycles_come_to_rest()

    def id_of(self, name):
        return self.look().secret_by_lower_name[name].id

    def version(self, name):
        return self.look().version_by_id[self.id_of(name)]

    def references(self):
        file = {"UID": "0", "GID": "0", "Mode": 0o444}
        return [
            {"File": {"Name": name, **file}, "SecretID": self.id_of(name), "SecretName": name}
            for _, name in self.aliases
        ]

    def deploy(self):
        references = self.references()  # once: after each edit it would read the swarm again

        def change(spec):
            spec["Labels"] = {}
            spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = deepcopy(references)

        for service_id in self.ids.values():
            self.swarm.edit(service_id, change)

    def deploy_every(self, seconds, times):
        for _ in range(times):
            self.seconds_pass(seconds)
            self.deploy()

    def ask(self, command, *arguments):
        getattr(Operator(self.swarm, self.desired, clock=self.clock), command)("db", *arguments, "")

    def adopt(self, version, *, may_remove=True):
        created = self.look_at_all().vault.result_for(KvPath("", "kv", "db")).versions[1].created
        adopted = [
            AdoptionMatch(self.id_of(name), version, created * version, may_remove=may_remove)
            for _, name in self.aliases
        ]
        Operator(self.swarm, self.desired, clock=self.clock).adopt({"db": adopted}, "")
        self.cycles_come_to_rest()

    @property
    def alias(self):
        return " ".join(self.swarm.value(self.id_of(name)) for _, name in self.aliases)

    @property
    def specs(self):
        templates = (raw["Spec"]["TaskTemplate"] for raw in self.swarm.services())
        return {ref["SecretName"] for template in templates for ref in secrets_of(template)}

    @property
    def task_ids(self):
        return {task["ID"] for task in self.swarm.tasks()}

    @property
    def condition(self):
        return self.plan.conditions[0]


def make_database(spec):
    mount = {"Type": "cluster", "Source": "db", "Target": "/var/lib/postgresql/data"}
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = [mount]
    spec["UpdateConfig"]["Order"] = "stop-first"

"""A swarm whose services mount single fields of a path with `files: all`."""

from bridge.decide.commands.selection import SecretSelection
from bridge.errors import Exit
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    Format,
    Tree,
)
from bridge.model.versions.documents import PathList
from bridge.report.status.exits import sync_exit_code
from bridge.sources.kv.source import KvPath, KvPrefix
from tests.model.harness.bench import Bench
from tests.support.fakes.store import secrets_of
from tests.support.rollout_rules import serial_rollout

ALL = Content(format=Format.FILES, every_field=True)
TREE = Tree(
    folder=KvPrefix("", "kv", "swarm"), name="shop_{path}", content=ALL, mirror_all=True, alias=True
)
ENTRY = TREE.secret("shop_api", KvPath("", "kv", "swarm/api"))


class Shop(Bench):
    """The path `api`, whose fields DB and KEY are mounted by the services `db` and `pay`."""

    def __init__(self, entry: DesiredSecret | None = None):
        super().__init__()
        self.vault.list_paths = self._list
        self.desired = Desired(
            instance="default",
            secrets=(entry,) if entry else (),
            trees=() if entry else (TREE,),
            rollout=serial_rollout(bake=3.0, skips_unchanged=True),
        )
        self.fields = {}
        self.holds = set()
        self.patch(DB="db-1", KEY="key-1")
        self.services = {"db": self.deploy("db", "DB"), "pay": self.deploy("pay", "KEY")}
        self.cycles_come_to_rest()

    def _list(self, _prefix, **_):
        return PathList(tuple(path.removeprefix("swarm/") for path in sorted(self.vault.documents)))

    def a_plan_is_made(self, world, plan):
        super().a_plan_is_made(world, plan)
        self.world = world
        self.holds |= {hold.reason for hold in plan.holds if not hold.waits}

    def deploy(self, name, field):
        alias = self.look().secret_by_lower_name[f"shop_api_{field}".lower()]
        file = {"Name": field, "UID": "0", "GID": "0", "Mode": 0o444}
        reference = {"SecretID": alias.id, "SecretName": alias.name, "File": file}
        return self.swarm.deploy(name, 1, "rollback", secrets=[reference])

    def patch(self, **fields):
        self.fields = self.fields | fields
        self.vault.put("swarm/api", self.fields)
        self.cycles_come_to_rest()

    def aliases(self):
        aliases = self.look().alias_by_id.values()
        return {alias.name: self.swarm.value(alias.id) for alias in aliases}

    def mounted(self, name):
        spec = self.swarm.service(self.look().service_by_name[name].id)["Spec"]
        references = secrets_of(spec["TaskTemplate"])
        return {ref["File"]["Name"]: self.swarm.value(ref["SecretID"]) for ref in references}

    def tasks(self, name):
        return {task.id for task in self.look().tasks_by_service[self.services[name]]}

    def sync(self, name):
        """Return the exit code of `sync NAME`; None while it waits."""
        selection = SecretSelection(self.desired, [name])
        if selection.unknown_names(self.plan, self.world):
            return Exit.USAGE
        plan = selection.filter_plan(self.plan, self.clock())
        return sync_exit_code(plan) if plan.finished else None

    def condition(self, name="shop_api"):
        return next(each for each in self.plan.conditions if each.name == name)

    @property
    def states(self):
        return {each.state for each in self.plan.conditions}

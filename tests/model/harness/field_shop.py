"""Services that mount some fields of one path: by `files: all`, or by an entry for each field."""

from dataclasses import replace

from bridge.cli.wait.follow import closing_lines, result_as_json, with_untested_values_held
from bridge.model.configuration.desired import Content, Desired, DesiredSecret, Format, Rollout
from bridge.model.versions.outcome import Version
from bridge.operate.requests import Operator
from bridge.report.vault_status.verdict import WaitGoal
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.model.harness.status import Status
from tests.support.commands import local_operator
from tests.support.fakes.store import secrets_of

FIRST = {"USER": "user-1", "DB": "db-one-1", "KEY": "key-one-1", "MAIL": "mail-one-1"}
MOUNTS = {
    "api": ("USER", "DB", "KEY"),
    "pay": ("KEY",),
    "mailer1": ("USER", "DB", "MAIL"),
    "mailer2": ("USER", "DB", "MAIL"),
}
ALL = DesiredSecret(
    name="shop",
    source=KvPath("", "kv", "app"),
    content=Content(format=Format.FILES, every_field=True),
    aliases=(("", "shop"),),
)


def entry_for(field):
    content, name = Content(format=Format.RAW, field=field), f"shop_{field}"
    return DesiredSecret(name=name, source=ALL.source, content=content, aliases=(("", name),))


def listing(*fields):
    files = tuple((field, Content(format=Format.RAW, field=field)) for field in fields)
    aliases = tuple((field, f"shop_{field}") for field in fields)
    return replace(ALL, content=Content(format=Format.FILES, files=files), aliases=aliases)


FORMS = {"all": (ALL,), "entries": tuple(map(entry_for, FIRST))}


class FieldShop(Bench):
    """The services of ``MOUNTS``, which name aliases, at rest on the first version of ``app``."""

    def __init__(self, secrets=(ALL,), first=FIRST, mounts=MOUNTS):
        super().__init__()
        self.desired = Desired(instance="default", secrets=secrets, rollout=Rollout(bake=3.0))
        self.mounts, self.fields = mounts, {}
        self.patch(**first)
        self.ids = {
            name: self.swarm.deploy(name, 1, "rollback", secrets=self._aliases_for(name))
            for name in mounts
        }
        self.settle()

    @property
    def operator(self) -> Operator:
        return local_operator(self)

    def settle(self):
        self.seconds_pass(600, rest=12)

    def write(self, **fields):
        self.tick()
        self.fields = {name: v for name, v in (self.fields | fields).items() if v is not None}
        return self.vault.put("app", self.fields)

    def patch(self, **fields):
        number = self.write(**fields)
        self.settle()
        return number

    def deploy(self, name):
        references = self._aliases_for(name)

        def name_aliases(spec):
            spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = references

        self.swarm.edit(self.ids[name], name_aliases)
        self.settle()

    def _aliases_for(self, name):
        aliases = {
            f: self.look().secret_by_lower_name[f"shop_{f}".lower()] for f in self.mounts[name]
        }
        file = {"UID": "0", "GID": "0", "Mode": 0o444}
        return [
            {"SecretID": alias.id, "SecretName": alias.name, "File": {"Name": field, **file}}
            for field, alias in aliases.items()
        ]

    def files(self, name):
        references = secrets_of(self.swarm.service(self.ids[name])["Spec"]["TaskTemplate"])
        return {ref["File"]["Name"]: self.swarm.value(ref["SecretID"]) for ref in references}

    def aliases(self):
        aliases = self.look().alias_by_id.values()
        return {alias.name.removeprefix("shop_"): self.swarm.value(alias.id) for alias in aliases}

    def tasks(self):
        return {task.id for task in self.look().tasks}

    def status(self):
        return Status(self.desired, self.former, self.plan)

    def wait(self, number=None, *, until_unused=True, fields=(), assumes_tested=True):
        """Return the JSON of `wait`, with its last lines as ``text``."""
        versions = self.vault.documents["app"]["versions"]
        current, wanted = (
            Version(n, versions[str(n)]["created_time"])
            for n in (self.vault.current("app"), number or self.vault.current("app"))
        )
        goal = WaitGoal("kv/app", wanted, current, until_unused, fields=fields)
        verdicts = {("default", name): v for name, v in self.status().verdicts(goal).items()}
        if not assumes_tested:
            verdicts = with_untested_values_held(goal, verdicts)
        return result_as_json(goal, verdicts) | {"text": "\n".join(closing_lines(goal, verdicts))}

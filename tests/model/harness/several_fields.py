"""A service on a path with three fields, in each way to map such a path."""

import pytest

from bridge.cli.wait.follow import closing_lines, result_as_json
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Mapping,
    Retain,
)
from bridge.model.versions.labels import FIELDS
from bridge.report.vault_status.verdict import WaitGoal
from bridge.servers.label_writes import write_labels
from bridge.sources.kv.source import KvPath
from tests.model.harness.fields import current_version, wait
from tests.model.harness.operated import Operated
from tests.model.harness.status import Status
from tests.support.rollout_rules import serial_rollout

FIRST = {"DB_PASSWORD": "db-1", "JWT_SECRET": "jwt-1", "STRIPE_KEY": "stripe-1"}
RAW = {name: Content(format=Format.RAW, field=name) for name in FIRST}
TEMPLATE = "{{ DB_PASSWORD }} {{ JWT_SECRET | default('') }} {{ STRIPE_KEY }}"
FORMS = {
    "field": {name.lower(): content for name, content in RAW.items()},
    "files": {"app": Content(format=Format.FILES, files=tuple(RAW.items()))},
    "all": {"app": Content(format=Format.FILES, every_field=True)},
    "json": {"app": Content(format=Format.JSON)},
    "dotenv": {"app": Content(format=Format.DOTENV)},
    "template": {"app": Content(format=Format.TEMPLATE, template=TEMPLATE)},
}
each_form = pytest.mark.parametrize("form", FORMS)


def secret(name, content, service="api"):
    services = (Mapping(service, (FileFields(),)),)
    return DesiredSecret(
        name=name, source=KvPath("", "kv", "app"), content=content, services=services
    )


class Waiting(Operated):
    """A bench on which `wait` asks about the path ``app``."""

    def goal(self, *fields, version=None):
        current = current_version(self, "app")
        return WaitGoal("kv/app", version or current, current, True, fields=fields)

    def answers(self, goal):
        verdicts = Status(self.desired, self.former, self.plan).verdicts(goal)
        return {("default", name): verdict for name, verdict in verdicts.items()}

    def wait(self, *fields, version=None):
        """Return the JSON of `wait --until unused`, with its last lines as ``text``."""
        goal = self.goal(*fields, version=version)
        verdicts = self.answers(goal)
        return result_as_json(goal, verdicts) | {"text": "\n".join(closing_lines(goal, verdicts))}


class App(Waiting):
    """The service ``api``, at rest on the first version of the path ``app``."""

    def __init__(self, form, *more, skips=True):
        super().__init__(app=FIRST)
        for each in more:
            self.swarm.deploy(each.services[0].service, 1, "pause")
        self.desired = Desired(
            instance="default",
            secrets=(*(secret(*item) for item in FORMS[form].items()), *more),
            rollout=serial_rollout(bake=1.0, skips_unchanged=skips),
            retain=Retain(3, 0.0),
        )
        self.settle()

    def settle(self):
        self.cycles_come_to_rest()

    def put(self, **fields):
        self.vault.put("app", fields)
        self.settle()

    def newest(self):
        names = {version.secret for version in self.look().versions}
        return [self.look().versions_of("default", name)[0] for name in names]

    def written(self):
        """Return the copies of Vault's current version; an unchanged field has none."""
        return [v for v in self.newest() if v.identity.version == self.vault.current("app")]

    def changed(self, change):
        return {name for version in self.written() for name in getattr(version.fields, change)}

    @property
    def is_rotation(self):
        return any(v.fields.former and not v.content_dates.unchanged for v in self.written())

    @property
    def revocable(self):
        """Each field that the status calls unused, with the number of its version."""
        listed = set()
        for condition in self.plan.conditions:
            listed |= {(f, name.number) for name, fields in condition.unused_fields for f in fields}
            for version in self.look().versions_of("default", condition.name):
                if version.identity.version in condition.unused:
                    fields = version.fields.dates if version.fields else ["all"]
                    listed |= {(name, version.identity.version) for name in fields}
        return listed

    def wait_until_unused(self):
        return wait(self, "app", until_unused=True)[0]

    def forget_records(self):
        """Leave the labels as a release without the record wrote them."""
        for version in self.look().versions:
            write_labels(self.swarm, version.id, {}, frozenset({FIELDS}))


def revocable(result):
    return {(name, value["version"]) for value in result["freed"] for name in value["fields"]}


def assert_frees_nothing(result):
    assert (result["exit_code"], result["may_revoke"], result["freed"]) == (3, [], [])

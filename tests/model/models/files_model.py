"""The model with several files and ``on_unchanged: skip``."""

from dataclasses import replace

from bridge.model.configuration.desired import Content, FileFields, Format, Mapping
from bridge.model.versions.labels import UNUSED
from tests.model.harness.runs import EITHER, step
from tests.model.judges.claims import Claims
from tests.model.judges.promises import held_by, ids, unmanaged_parts
from tests.model.judges.withdrawals import Withdrawals
from tests.model.models.kv_model import Model
from tests.model.models.machine import CANARY, Machine
from tests.support.fakes import LATE, POISON
from tests.support.fakes.cluster import has_finished
from tests.support.fakes.store import replicas_of, secrets_of

FILES = {"a": {"u": "user", "p": "password"}, "b": {"p": "password"}}
"""The files of ``db`` that each service has, by target."""

APART = {"a": {"u": "user"}, "b": {"p": "password"}}
"""A variant in which service ``a`` takes only the file that a rotation leaves unchanged."""


def content(*files):
    raw = tuple((file, Content(format=Format.RAW, field=file)) for file in files)
    return Content(format=Format.FILES, files=raw)


class Files(Claims, Withdrawals):
    """``db`` has two files, and ``key`` one; a new version may change any of their fields."""

    trouble_ends, services_recover = Model.trouble_ends, Model.services_recover
    is_updated_for_another_secret = Model.is_updated_for_another_secret
    crashes, current_value = Model.crashes, Model.current_value

    def __init__(self):
        super().__init__()
        self.fields = {"db": {"user": "first user"}, "key": {"user": "first user"}}

    @step(**Machine.begin.choices, skips=[True, True, False], apart=EITHER)
    def begin(self, skips, apart=False, **arguments):
        self.files = APART if apart else FILES
        super().begin(**arguments)
        db, key = self.desired.secrets
        services = tuple(
            Mapping(name, tuple(FileFields(target, file=file) for target, file in files.items()))
            for name, files in self.files.items()
        )
        db = replace(db, content=content("user", "password"), services=services)
        rollout = replace(self.desired.rollout, skips_unchanged=skips)
        self.desired = replace(self.desired, secrets=(db, key), rollout=rollout)

    def rotate(self, path, kind, field="password"):
        self.values += 1
        fields = self.fields[path]
        fields[field] = f"{CANARY}-{self.values}." if kind == "good" else kind
        self.ledger.write(path, fields)

    @step(path=["db", "key"], kind=["good", "good", POISON, LATE], seconds=[0, 3, 12])
    def the_other_field_is_patched(self, path, kind, seconds):
        self.rotate(path, kind, "user")
        self.time_passes(seconds)

    @step(reverse=EITHER)
    def configured_anew(self, reverse):
        """The order of the files decides which one has the labels."""
        db, key = self.desired.secrets
        files = ("password", "user") if reverse else ("user", "password")
        self.desired = replace(self.desired, secrets=(replace(db, content=content(*files)), key))

    def an_update_is_sent(self, service_id, before, after):
        """I2 and I3."""
        assert unmanaged_parts(before) == unmanaged_parts(after)
        self.ledger.update()
        files = [self.ledger.files[secret_id] for secret_id in ids(after)]
        held = {(file.write.path, file.write.number) for file in files}
        assert len(held) == len(dict(held)), after
        for ref in secrets_of(after["TaskTemplate"]):
            if file := self.files.get(after["Name"], {}).get(ref["File"]["Name"]):
                assert self.ledger.files[ref["SecretID"]].value.field == file

    def the_bridge_has_written(self):
        """No spec or task has a replaced file of a version that this cycle marked as unused."""
        used = frozenset().union(*(ids(raw["Spec"]) for raw in self.swarm.services()))
        used = used.union(*(held_by(task) for task in self.swarm.tasks() if not has_finished(task)))
        for action, *_ in self.plan.chains if self.alone else ():
            if UNUSED in getattr(action, "put", ()):
                view = self.former.swarm
                newest = view.versions_of("default", action.secret)[0]
                for name, file in view.version_by_id[action.secret_id].files.items():
                    if file.id in used:
                        current = self.swarm.value(newest.files[name].id)
                        assert self.swarm.value(file.id) == current, action

    def has_current_values(self, name):
        raw = self.swarm.service(self.ids[name])
        refs = secrets_of(raw["Spec"]["TaskTemplate"])
        has = {ref["File"]["Name"]: self.swarm.value(ref["SecretID"]) for ref in refs}
        wanted = {
            target: self.fields["db"][file] for target, file in self.files.get(name, {}).items()
        }
        wanted |= {} if name == "a" else {"key": self.fields["key"]["password"]}
        return has == wanted and len(self.up_to_date(raw)) == replicas_of(raw)

    def left_behind(self):
        """Return each service and secret that should have the current password, and lacks it."""
        takes_no_password = [("a", "db")] if self.files is APART else []
        return [pair for pair in Model.left_behind(self) if pair not in takes_no_password]

    def left_without_cause(self):
        """Return the pairs left behind although no task failed on a file of the newest version."""
        tried = {
            name
            for name in self.fields
            for newest in self.look().versions_of("default", name)[:1]
            if self.version_ids(self.failed)
            & {*newest.unchanged, *(file.id for file in newest.files.values())}
        }
        return [(service, name) for service, name in self.left_behind() if name not in tried]

    def teardown(self):
        self.trouble_ends()
        self.services_recover()
        for path in ("db", "key"):
            self.fields[path]["user"] = f"{CANARY}-last"
            self.rotate(path, "good")
        self.cycles_come_to_rest()
        self.crash_loops_run_out()
        self.all_is_current()
        for path in ("db", "key"):
            self.the_rotation_is_done(path)
        if self.desired.rollout.skips_unchanged:
            self.a_leak_is_cleared_up()

        def specs():
            services = (self.swarm.service(self.ids[name]) for name in "bc")
            return [ids(raw["Spec"]) for raw in services if replicas_of(raw)]

        before = specs()
        for path in ("db", "key", "db"):
            self.rotate(path, "good", "user")
            self.cycles_come_to_rest()
        self.all_is_current()
        assert (specs() == before) == (self.desired.rollout.skips_unchanged or not before)
        self.idle_cycles_write_nothing(10)
        assert not self.look().files_without_a_version

    def a_leak_is_cleared_up(self):
        """I15: the password alone is rotated, and its former version destroyed."""
        leaked = self.ledger.writes_to("db")[-1]
        self.rotate("db", "good")
        self.cycles_come_to_rest()
        self.the_rotation_is_done("db")
        self.vault.destroy("db", leaked.number)
        self.cycles_come_to_rest()
        if not self.wait_succeeds("db"):
            return  # no task has tried the new password
        needed = self.rollback_targets(deferred=True)
        for raw in self.swarm.services():
            needed |= ids(raw["Spec"]) | ids(raw.get("PreviousSpec"))
        files = (self.ledger.files[secret_id] for secret_id in self.ledger.present - needed)
        left = [file.name for file in files if file.write is leaked and file.value.field != "user"]
        assert not left, f"{left} is destroyed in Vault, and stays though nothing needs it"

    def all_is_current(self):
        assert all(map(self.has_current_values, self.ids)), self.plan
        assert all(map(self.is_reported_synced, ("db", "key"))), self.plan
        for condition in self.plan.conditions:
            assert {service.version for service in condition.services} == {condition.vault_version}

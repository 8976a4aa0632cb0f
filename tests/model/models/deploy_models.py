"""The models with aliases, and an unchanged stack that is deployed between all other steps."""

from dataclasses import replace

from bridge.model.stored.marks import QuarantineCause
from bridge.model.versions.labels import ALIAS_OF
from tests.model.harness.runs import step
from tests.model.judges.promises import held_by, ids
from tests.model.models.files_model import Files
from tests.model.models.kv_model import Model
from tests.model.models.leased import LEASED
from tests.model.models.leased_model import LeasedModel
from tests.model.models.stack import LONGEST_ROTATION, Stack
from tests.support.fakes import POISON
from tests.support.fakes.store import replicas_of


class KvStack(Stack):
    """The invariants for aliases of KV secrets, checked against the ledger."""

    def a_deploy_begins(self):
        super().a_deploy_begins()
        self.ledger.update()
        for file in self.ledger.aliases():
            assert not self.is_retired(file), f"{file.name} has a value that was declared unused"
        for path in ("db", "key"):
            values = {file.value for file in self.ledger.aliases() if file.value.secret == path}
            writes = self.ledger.writes_to(path)
            assert any(values <= write.values for write in writes), f"{values} are of two versions"

    def the_bridge_has_written(self):
        super().the_bridge_has_written()
        self.no_good_value_is_blamed()

    def no_good_value_is_blamed(self):
        """A version that failed has had a task that failed, or that a node or image kept down."""
        if self.swarm_was_impaired:
            return
        for version in self.look().versions:
            if any(
                mark.by in (QuarantineCause.FAILURE, QuarantineCause.SUSPECT)
                for mark in version.quarantines.values()
            ):
                files = {file.id for file in version.files.values()} | version.unchanged
                failed = self.failed_versions | self.version_ids(self.failed)
                assert (files | self.ids_with_value_of(version)) & failed, (
                    f"{version.docker_name} is blamed"
                )

    swarm_was_impaired = False
    failed_versions = frozenset()
    """Kept from tick to tick: an alias passes on to a later version with the same bytes."""

    def tick(self):
        super().tick()
        self.failed_versions |= self.version_ids(self.failed)
        if self.nodes_down() or self.swarm.unplaced or self.swarm.imageless:
            self.swarm_was_impaired = True

    def has_a_value_for(self, secret):
        """False if a version was withdrawn, has failed, or was made for another configuration."""
        self.ledger.update()
        own = [write for write in self.ledger.mirrored() if write.path == secret]
        (configured,) = (
            candidate for candidate in self.desired.secrets if candidate.name == secret
        )
        versions = self.look().versions_of("default", secret)
        is_paused = bool({"", secret} & self.look().pauses.keys())
        if is_paused and len(versions) > 1 and not any(version.good for version in versions):
            return False  # a deploy would take an unproven version past the pause
        writes = self.ledger.writes_to(secret)
        in_vault = {write.created for write in writes if self.ledger.fate(write) == "readable"}
        readable = [version for version in versions if version.identity.created in in_vault]
        return (
            all(self.ledger.fate(write) == "readable" for write in own)
            and all(version.shape == configured.content.shape for version in versions)
            and any(not (version.quarantines or version.declared_unused_at) for version in readable)
        )

    def left_behind(self):
        return [pair for pair in super().left_behind() if not self.runs_the_current_value(*pair)]

    def runs_the_current_value(self, service, secret):
        """A deploy that stops halfway leaves tasks on both an alias and its version."""
        self.ledger.update()
        raw = self.swarm.service(self.ids[service])
        in_spec = self.ledger.values_of(ids(raw["Spec"]))
        tasks = self.running(raw["ID"])
        return (
            any(self.current_value(secret) == value.text for value in in_spec)
            and len(tasks) >= replicas_of(raw)
            and all(self.ledger.values_of(held_by(task)) == in_spec for task in tasks)
        )

    def left_without_cause(self):
        return [pair for pair in super().left_without_cause() if not self.deploy_is_paused(*pair)]

    def deploy_is_paused(self, service, secret):
        """I5: Swarm has paused a deploy of the newest version, so there is nothing to send."""
        raw = self.swarm.service(self.ids[service])
        if raw.get("UpdateStatus", {}).get("State") != "paused":
            return False
        newest = {version.id for version in self.look().versions_of("default", secret)[:1]}
        named_aliases = ids(raw["Spec"]) & {alias["ID"] for alias in self.aliases().values()}
        return bool(newest & self.version_ids(named_aliases))

    def teardown(self):
        super().teardown()
        if all(map(self.is_reported_synced, ("db", "key"))):
            self.deploys_restart_nothing()
        if self.loop:
            self.a_rotation_ends_in_a_loop(self.loop)

    def a_rotation_ends_in_a_loop(self, every):
        """Only a service that has converged is verified, so ``verify`` needs a slow loop."""
        self.every = 15 if self.desired.verify else every
        failed = self.failed_deploys
        for path in ("db", "key"):
            self.rotate(path, "good")
        writes = (self.ledger.writes_to(path)[-1] for path in ("db", "key"))
        waiting = {w.path for w in writes if self.has_tasks_for_each_file(w)}
        tasks = {s.name for s in self.look().services if s.desired_tasks}
        waiting &= {"db"} if tasks & {"b"} else set()
        waiting |= {"key"} if tasks & {"b", "c"} else set()
        for _ in range(LONGEST_ROTATION):
            self.time_passes(1)
            waiting = {path for path in waiting if not self.wait_succeeds(path)}
            if not waiting:
                break
        assert not waiting, f"the rotation of {waiting} does not end: {self.plan.holds}"
        assert self.failed_deploys == failed


class Deploys(KvStack, Model):
    """Two KV secrets with one file each."""

    @step(path=["db", "key"], replicas=range(1, 3))
    def a_bad_value_comes_while_the_stack_is_removed(self, path, replicas):
        """No service is listed, as ``init`` writes it, so the alias takes the value untried."""
        names = {name for secret in self.desired.secrets for _, name in secret.aliases}
        listed, every = self.desired, self.every
        specs = [self.swarm.service(service_id)["Spec"] for service_id in self.ids.values()]
        self.every = 0
        unlisted = tuple(replace(secret, services=()) for secret in listed.secrets)
        self.desired = replace(listed, secrets=unlisted)
        for service_id in self.ids.values():
            self.swarm.remove_service(service_id)
        self.rotate(path, POISON)
        self.time_passes(4)

        self.desired, self.every = listed, every
        has_aliases = names <= self.aliases().keys()
        if has_aliases:
            self.a_deploy_begins()
        for spec in specs:
            name, action = spec["Name"], spec["UpdateConfig"]["FailureAction"]
            references = self._references(name) if has_aliases else []
            self.ids[name] = self.swarm.deploy(name, replicas, action, secrets=references)


class FileDeploys(KvStack, Files):
    """A KV secret with two files, mostly with ``skip``."""

    def trouble_ends(self):
        self.loop, self.every = self.every, 0
        Model.trouble_ends(self)

    def awaits_only_a_deploy(self, version_id):
        self.ledger.update()
        write = self.ledger.files[version_id].write
        if write.path != "db":
            return False
        idle_fields = set().union(*(files.values() for files in self.files.values()))
        running = {raw["ID"] for raw in self.swarm.services() if replicas_of(raw)}
        for name, files in self.files.items():
            service_id = self.ids[name]
            if service_id not in running:
                continue
            started = {secret for service, secret in self.swarm.started if service == service_id}
            needed = {value for value in write.values if value.field in files.values()}
            if not needed <= self.ledger.values_of(started):
                return False
            idle_fields -= set(files.values())
        return bool(idle_fields)


class LeasedDeploys(Stack, LeasedModel):
    """Leased secrets, whose values only the issuing process has."""

    @property
    def longest_gap(self):
        """Only a new generation can fill an alias, and repeated losses delay that."""
        return self.time_to_recover()

    def in_use(self, absent=()):
        """I4: an alias is a use."""
        aliases = (raw["ID"] for raw in self.aliases().values())
        return super().in_use(absent) | self.version_ids(aliases)

    def a_deploy_begins(self):
        for name in LEASED:
            for version_id in self.versions_in_aliases(name):
                leased = self.look().version_by_id[version_id].leased
                retired = leased.retiring and leased.at_once != "first"
                assert not retired or not self.is_valid(self.look().version_by_id[version_id]), (
                    f"the alias of {name} has a retired credential"
                )

    def is_unfit(self, version):
        generation = self.former.swarm.version_by_id[version["ID"]]
        has_ended = generation.leased and not self.is_valid(generation)
        return (
            has_ended
            or bool(generation.leased and generation.leased.is_retiring_or_invalid)
            or super().is_unfit(version)
        )

    def has_a_value_for(self, secret):
        if secret not in LEASED:
            return True
        if self.leases.database_away:
            return False  # Vault can issue nothing
        return not self.needs_people(secret) and self.calm_for(secret) > 0

    def the_swarm_is_away(self, times, standby):
        """No alias can be created meanwhile, so that time does not count."""
        super().the_swarm_is_away(times, standby)
        self._missing_since = {name: at + times for name, at in self._missing_since.items()}

    def spoil(self, version_id):
        super().spoil(version_id)
        for raw in self.aliases().values():
            if raw["Spec"]["Labels"][ALIAS_OF] == version_id:
                self.swarm.spoil(raw["ID"], POISON)

    def teardown(self):
        super().teardown()
        self.deploys_restart_nothing()
        if self.loop and all(service.desired_tasks for service in self.look().services):
            self.a_rotation_ends_in_a_loop(self.loop)

    def a_rotation_ends_in_a_loop(self, every):
        self.every = 15 if self.desired.verify else every
        failed = self.failed_deploys
        former = [self.look().versions_of("default", name)[0] for name in LEASED]
        for name in LEASED:
            self.rotate(name, "", "")
        for _ in range(LONGEST_ROTATION):
            self.time_passes(1)
            if not any(map(self.is_valid, former)):
                break
        assert not any(map(self.is_valid, former)), f"a rotation does not end: {self.plan.holds}"
        assert self.failed_deploys == failed


def on_the_alias(model_class=Deploys, *, bake=2.0, **more):
    """Return a model at rest whose services all name the aliases."""
    model = model_class()
    settings = {"in_flight": 1, "everybody": False, "lags": False, "keep": 1} | more
    model.begin(actions=("rollback",) * 3, replicas=(2, 2, 2), **settings)
    model.desired = replace(model.desired, rollout=replace(model.desired.rollout, bake=bake))
    model.cycles_come_to_rest()
    model.deployed()
    model.seconds_pass(30, rest=3)
    return model


def leased_on_the_alias(kind, model_class=LeasedDeploys):
    model = model_class()
    settings = {"in_flight": 1, "everybody": False, "lags": False, "every": None, "verified": False}
    model.begin(("rollback",) * 2, (2, 2), default=60.0, longest=1e5, kind=kind, **settings)
    model.seconds_pass(30, rest=3)
    model.deployed()
    model.seconds_pass(30, rest=3)
    return model

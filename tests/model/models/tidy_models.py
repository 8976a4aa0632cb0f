"""The models with aliases, in which an operator removes all that Docker calls unused."""

from contextlib import suppress

from bridge.errors import SwarmRefused
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import SECRET
from bridge.model.versions.labels import ACCESSOR, ALIAS_OF, LEASE, PREFIX
from tests.model.harness.runs import EITHER, step
from tests.model.models.deploy_models import Deploys, LeasedDeploys
from tests.model.models.leased import LEASED, NAMES
from tests.model.models.stack import Stack
from tests.support.fakes import POISON


class CleanUps(Stack):
    """Both clean-ups as steps."""

    @step(stopped=EITHER)
    def secrets_are_cleaned_up(self, stopped):
        """Docker protects only the secrets that a spec names."""
        self.aliases()
        self.swarm.remove_unused_secrets()
        if stopped:
            self.restart()

    @step(stopped=EITHER)
    def deployed_and_cleaned_up(self, stopped):
        self.deployed()
        self.time_passes(2)
        self.secrets_are_cleaned_up(stopped)

    @step(seconds=[1, 5], pauses_one=EITHER)
    def configs_are_cleaned_up(self, seconds, pauses_one=False):
        """Nothing is ``Synced`` until the operator follows the advice, whatever comes before."""
        self.swarm.remove_configs()
        self.time_passes(seconds)
        if self.former.swarm.versions and not self.former.swarm.has_state:
            assert Reason.STATE_LOST in {hold.reason for hold in self.plan.holds}
            assert State.SYNCED not in {condition.state for condition in self.plan.conditions}
            if pauses_one:
                self.operator.pause("db", "")
                self.time_passes(seconds)
                assert State.SYNCED not in {condition.state for condition in self.plan.conditions}
        self.operator.resume("", "")

    def edit_service(self, service_id, change):
        """The engine refuses any update of a spec that names a removed Docker secret."""
        with suppress(SwarmRefused):
            super().edit_service(service_id, change)

    def a_cycle_has_ended(self):
        super().a_cycle_has_ended()
        view = self.look()
        for name, raw in self.aliases().items():
            assert raw["Spec"]["Labels"][ALIAS_OF] in view.version_by_id, f"{name} is of no version"


class TidyDeploys(CleanUps, Deploys):
    """KV secrets."""

    def secrets_are_cleaned_up(self, stopped):
        self.ledger.update()
        super().secrets_are_cleaned_up(stopped)

    @step(path=["db", "key"], kind=["good", POISON], cycles=range(12), stopped=EITHER)
    def cleaned_up_during_a_rotation(self, path, kind, cycles, stopped):
        self.rotate(path, kind)
        self.time_passes(cycles)
        self.secrets_are_cleaned_up(stopped)


class TidyLeasedDeploys(CleanUps, LeasedDeploys):
    """Leased secrets.

    Attributes:
        numbers: The id of each generation that was ever seen, by its secret and number.
        forgotten: The leases and tokens whose every record a clean-up has removed.
    """

    def __init__(self):
        super().__init__()
        self.numbers = {}
        self.forgotten = set()

    def secrets_are_cleaned_up(self, stopped):
        """The state config keeps a record only once the bridge has seen the last service go."""
        before, seen = self.look(), self.former.swarm
        in_specs = {secret_id for service in seen.services for secret_id in service.docker_ids}
        protected = {s.labels[SECRET] for s in seen.secrets if s.id in in_specs and not s.removed}
        super().secrets_are_cleaned_up(stopped)
        for name in protected - {secret.labels[SECRET] for secret in self.look().secrets}:
            self.numbers = {key: id_ for key, id_ in self.numbers.items() if key[0] != name}
            for secret in before.secrets:
                if secret.labels[SECRET] == name:
                    self.forgotten |= {secret.labels.get(LEASE), secret.labels.get(ACCESSOR)}

    def note_trouble(self):
        """The engine refuses each update of a service whose paused secret has no value left."""
        super().note_trouble()
        view = self.look()
        for name, services in LEASED.items():
            has_value = any(
                version.available_files for version in view.versions_of("default", name)
            )
            if {"", name} & view.pauses.keys() and not has_value:
                users = filter(None, map(view.service_by_name.get, services))
                self.troubled(*(s.name for s in users if not all(map(view.exists, s.docker_ids))))

    def recorded_handles(self):
        return super().recorded_handles() | self.forgotten

    @step(name=NAMES, kind=["", "", POISON], cycles=range(12), stopped=EITHER)
    def cleaned_up_during_a_rotation(self, name, kind, cycles, stopped):
        self.rotate(name, kind, "")
        self.time_passes(cycles)
        self.secrets_are_cleaned_up(stopped)

    def a_plan_is_made(self, world, plan):
        """Numbers start again only if the engine has neither the state config nor any keeper."""
        super().a_plan_is_made(world, plan)
        if not self.state_labels():
            left = {raw["Spec"]["Labels"][f"{PREFIX}secret"] for raw in self.swarm.secrets()}
            self.numbers = {key: id_ for key, id_ in self.numbers.items() if key[0] in left}

    def a_service_is_moved(self, service_id, before, after):
        """No number reaches services twice."""
        super().a_service_is_moved(service_id, before, after)
        for secret in self.look().secrets:
            name = secret.labels[f"{PREFIX}secret"]
            if secret.id in after and name in NAMES and self.is_issued_by_us(name):
                key = name, secret.labels[f"{PREFIX}version"]
                assert self.numbers.setdefault(key, secret.id) == secret.id, key

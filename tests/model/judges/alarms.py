"""Either a service keeps a working credential, or the alarm came in time and is still on.

The danger is read from the fakes' specs, tasks and leases, whatever is configured.
"""

from collections.abc import Iterator

from bridge.errors import Exit
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.report.status.exits import exit_code
from tests.model.harness.bench import LONGEST_PAUSE
from tests.model.judges.promises import held_by, ids
from tests.model.models.leased import LOOKUPS, RECOVERY, LeasedMachine
from tests.support.fakes.store import replicas_of

ALARMS = (Reason.LEASE_ENDING, Reason.LEASE_UNSTABLE)

WARNING = 6.0
"""Seconds before an expiry at which the danger begins. Renewal is due with 13 or more left."""

REACTION = 3.0
"""Seconds in which the bridge confirms a danger, and issues a credential or raises the alarm."""


class Alarms(LeasedMachine):
    """A machine that checks the alarm in each cycle that reads both servers."""

    def __init__(self) -> None:
        super().__init__()
        self._silent_since: dict[tuple[str, str, bool], float] = {}
        self._next_cycle_by = 0.0

    def a_plan_is_made(self, world: World, plan: Plan) -> None:
        super().a_plan_is_made(world, plan)
        if self.reads_anew:
            self.verdicts.kept(self.no_credential_ends_unannounced)(plan)

    def no_credential_ends_unannounced(self, plan: Plan) -> None:
        """The alarm may await a recovery only if a replacement exists, or the loss is reported."""
        now = self.clock()
        if now > self._next_cycle_by:
            self._silent_since = {}  # no bridge could raise it
        may_sleep = plan.finished and not plan.doubtful
        self._next_cycle_by = now + (LONGEST_PAUSE if may_sleep else 1)
        alarmed = {hold.secret for hold in plan.holds if hold.reason in ALARMS and not hold.waits}
        lost = {condition.name for condition in plan.conditions if condition.has_lost_credential}
        if alarmed or lost:
            assert exit_code(plan) != Exit.DONE, f"exit 0 in spite of {alarmed | lost}"
        silent = [
            (service, version.docker_name, self._may_wait(service, version, lost))
            for service, version in self._held_credentials()
            if version.secret not in alarmed and self._is_in_danger(version)
            if not self._is_stuck_behind_alarm(service, version, alarmed, plan)
        ]
        self._silent_since = {key: self._silent_since.get(key, now) for key in silent}
        for (service, name, may_wait), since in self._silent_since.items():
            limit = RECOVERY if may_wait else REACTION
            assert now - since <= limit, f"{service} loses {name} without an alarm: {plan.holds}"

    def _is_stuck_behind_alarm(
        self, service: str, version: SecretVersion, alarmed: set[str], plan: Plan
    ) -> bool:
        """Return whether only old tasks have a credential, since new ones fail on another secret.

        That secret must have the alarm, and this one must be reported as degraded.
        """
        view = self.look()
        in_spec = view.service_by_name[service].secret_ids
        secrets = {view.version_by_id[i].secret for i in in_spec if i in view.version_by_id}
        states = {condition.name: condition.state for condition in plan.conditions}
        is_reported = states.get(version.secret) == State.DEGRADED
        return version.id not in in_spec and is_reported and not secrets.isdisjoint(alarmed)

    def _held_credentials(self) -> Iterator[tuple[str, SecretVersion]]:
        """Yield each service with the generations that its tasks have, or would start with."""
        versions = self.look().version_by_id
        for raw in filter(replicas_of, self.swarm.services()):
            tasks = (t for t in self.running(raw["ID"]) if t["Status"]["State"] == "running")
            held = self.version_ids(ids(raw["Spec"]).union(*map(held_by, tasks)))
            for version_id in sorted(held & versions.keys()):
                if versions[version_id].leased:
                    yield raw["Spec"]["Name"], versions[version_id]

    def _is_in_danger(self, version: SecretVersion) -> bool:
        """Return whether a credential ends or has ended, as far as a bridge can know that."""
        life = self.credential(version)
        if version.secret in self.removed or life.loss_reported:
            return True
        if life.by == "people":
            return not self.vault.away and self.leases.forbidden.isdisjoint(LOOKUPS)
        return life.ends <= self.clock() + WARNING

    def _may_wait(self, service: str, version: SecretVersion, lost: set[str]) -> bool:
        if self._has_replacement(version):
            return True
        now = self.clock()
        silent_since = self._silent_since.get((service, version.docker_name, False), now)
        expired_unannounced = silent_since < self.credential(version).ends <= now
        return version.secret in lost and not expired_unannounced

    def _has_replacement(self, version: SecretVersion) -> bool:
        own = self.look().versions_of("default", version.secret)
        return any(self.is_valid(other) and not self._is_in_danger(other) for other in own)

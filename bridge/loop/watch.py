"""Observes both servers for a cycle: the latest view of Vault, and the current swarm.

``VaultWatcher`` polls Vault in the background. Leases are looked up within the cycle, a share of
them in each period, because a renewal follows immediately.
"""

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from bridge.config import Configuration
from bridge.decide.commands.requested_version import rotation_path_of
from bridge.decide.credentials.lifetimes import former_roles_to_read
from bridge.decide.inputs.resolve import (
    ResolvedConfiguration,
    resolve_to_whole_paths,
    with_fields_as_secrets,
)
from bridge.decide.next_cycle.cadence import CONFIRMATION_DELAY, seconds_to_wait_for_unread_paths
from bridge.loop.wiring import Wiring
from bridge.model.cycle.actions import (
    CredentialStep,
    MintGeneration,
    TendGeneration,
    affected_names,
)
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.plan import Plan, is_renewal
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import NOT_READ_YET, VaultView
from bridge.model.versions.source import Source
from bridge.observe.swarm.watcher import SwarmWatcher
from bridge.observe.vault.fields import READ_SECONDS, FieldReader
from bridge.observe.vault.leases import REQUESTS_PER_LOOKUP, LeaseLookups
from bridge.observe.vault.schedule import LOOKUP_SHARE_OF_RPS
from bridge.observe.vault.watcher import VaultWatcher
from bridge.observe.verifier import Verifier
from bridge.runtime.clock import Clock
from bridge.sources.kv.digests import ValueDigests

CONFIRM_TIMEOUT = 2.0
"""Most seconds that an update waits for Vault to confirm that its version still exists."""

MAX_CONFIRM_TIMEOUT = 8.0
"""Most seconds of waiting for Vault to confirm hundreds of paths at the rate of ``max_rps``."""


class Observer:
    """Reads Vault and the swarm for the cycles of one bridge.

    Looking up many credentials' leases in Vault is slow, so the bridge renews its leadership
    between the look-ups. They stop if it is no longer the leader.

    Args:
        clock: Seconds since the epoch.

    Attributes:
        swarm: Reads the swarm.
    """

    def __init__(
        self, configuration: Configuration, wiring: Wiring, clock: Clock, digests: ValueDigests
    ) -> None:
        settings = configuration.settings
        self._configured = self._desired = configuration.desired
        self._vault = wiring.vault
        self.swarm = SwarmWatcher(
            wiring.swarm, self._desired.instance, clock, rollout=self._desired.rollout
        )
        self._stopping = lambda: wiring.cancellation.is_stop_requested
        self._clock = clock
        self._keep_leadership = wiring.lead.renew_if_due
        self._watcher = VaultWatcher(
            self._vault,
            lambda: self._vault.for_thread(wiring.cancellation.for_background_thread()),
            self._desired,
            settings,
            clock,
        )
        self._view = self._watcher.view()
        self._fields = FieldReader(self._vault, self._desired, digests, clock)
        self._former_roles: tuple[Source, ...] = ()
        self._verifier = Verifier()
        self._prechecks = wiring.prechecks
        self._lookups = LeaseLookups(self._vault, self._desired.instance)
        self._max_rps = settings.vault.max_rps
        self._lookups_due = 0.0
        self._commands: set[tuple[str, object]] = set()

    @contextmanager
    def watching(self, wake: Callable[[], object]) -> Iterator[None]:
        """Poll Vault and run ``verify`` probes and test logins in threads, until the block exits.

        Args:
            wake: Wakes the loop.
        """
        self._prechecks.runner.wake = wake
        with self._watcher.watching(wake), self._verifier.watching(wake):
            yield

    def wait_for_vault(self, seconds: float) -> None:
        """Wait until every path was read once, for at most ``seconds``."""
        self._watcher.wait_until_all_paths_are_read(seconds, self._stopping)

    def pause(self) -> None:
        """Stop polling Vault and running ``verify`` probes, because another bridge leads.

        The next call of ``observe`` resumes the polling.
        """
        self._watcher.pause()
        self._verifier.set_requested(())

    @property
    def poll_period(self) -> float:
        """Seconds between two polls of one Vault path, lengthened if ``max_rps`` requires that."""
        return self._watcher.period

    def vault_snapshot(self, timeout: float, refresh: Collection[Source] = ()) -> VaultView | None:
        """Return what this bridge has read from Vault, for a command on the same machine.

        Returns None while this bridge does not watch Vault. Leases are as of the latest cycle. Safe
        in any thread.

        Args:
            timeout: Timeout in seconds for Vault's answers.
            refresh: The paths and roles that must be read again first.
        """
        view = self._watcher.vault_snapshot(timeout, refresh)
        return view and replace(self._fields.described(view), generations=self._view.generations)

    @property
    def next_read_at(self) -> float:
        """When Vault, its leases or the swarm's tasks must next be polled, in epoch seconds."""
        vault_due = self._watcher.next_due_at
        leases_due = self._lookups_due if self._lookups.views else float("inf")
        tasks_due = self.swarm.cache.next_poll_at + self._clock.boot_offset
        return min(
            leases_due,
            self._fields.next_read_at,
            tasks_due,
            float("inf") if vault_due is None else vault_due + self._clock.boot_offset,
        )

    def observe(self, *, vault: bool = False) -> tuple[World, ResolvedConfiguration]:
        """Read Vault and the swarm; return what was read, and the resolved configuration.

        In the resolved configuration, trees and services' labels are expanded into secrets.

        Args:
            vault: Read all of Vault's paths and leases, even those that are not due.

        Raises:
            SwarmUnreachable: The swarm gives no usable answer.
        """
        self._vault.renew_token_if_due()
        if vault:
            self._watcher.forget_all()
            self._lookups_due = 0.0
        self._watcher.resume(self._stopping)
        view = self._watcher.view()
        triggered = view.triggered
        answers_trigger = triggered != self._view.triggered
        swarm = self.swarm.read_all() if answers_trigger else self.swarm.read_changes()
        requested = self.take_sources_with_new_commands(swarm)
        if outdated := [s for s in requested if not vault or view.result_for(s) == NOT_READ_YET]:
            self._watcher.read_again(outdated, CONFIRM_TIMEOUT)
            view = self._watcher.view()
        view, resolved = self._update_watched_sources(
            World(view, swarm), float("inf") if vault else READ_SECONDS
        )
        now = self._clock()
        if answers_trigger:
            sources = self._watcher.take_sources_read_for_trigger()
            self._lookups.forget(v.id for v in swarm.versions if v.identity.source in sources)
        if self._watcher.take_lookups_requested() or now >= self._lookups_due:
            pause = self._watcher.reserve_lookups_and_get_period(
                REQUESTS_PER_LOOKUP * len(self._view.generations)
            )
            self._lookups.drop_stale_answers(self._max_rps * pause * LOOKUP_SHARE_OF_RPS)
            self._lookups_due = now + pause
        self._lookups.look_up_missing(swarm, view, self._clock, self._keep_leadership)
        urgent_lookup_at = self._lookups.next_lookup_at(self._clock())
        if urgent_lookup_at is not None:
            self._lookups_due = min(self._lookups_due, urgent_lookup_at)
            self._watcher.retry_within(urgent_lookup_at - self._clock())
        self._view = view = replace(view, generations=self._lookups.views, triggered=triggered)
        refused = self._prechecks.issued.refusals(swarm.versions)
        return World(view, swarm, self._verifier.results(), refused_logins=refused), resolved

    def observe_once_all_paths_are_read(
        self, world: World, timeout: float
    ) -> tuple[World, ResolvedConfiguration] | None:
        """Wait up to ``timeout`` seconds until every Vault path was read once, then observe again.

        Return None without waiting if all paths were read, no time is left, or the swarm may have
        work to do. The caller then decides on ``world``.

        Raises:
            SwarmUnreachable: The swarm gives no usable answer.
        """
        pause = min(seconds_to_wait_for_unread_paths(self._desired, world, self._max_rps), timeout)
        if pause <= 0 or self.swarm.cache.has_services_to_poll:
            return None
        self.wait_for_vault(pause)
        self.swarm.cache.invalidate_all()  # no event reports a task that has failed meanwhile
        return self.observe()

    def take_sources_with_new_commands(self, swarm: SwarmView) -> set[Source]:
        """Return the Vault paths and roles of the secrets for which an operator has run a command.

        Only commands that are new since the last call count. The caller reads these paths again,
        because an operator often runs a command just after a write to Vault that no poll has seen
        yet.
        """
        commands = {
            *swarm.operator_requests.items(),
            *swarm.approvals.items(),
            *swarm.resumed.items(),
        }
        names = {name for name, _ in commands - self._commands}
        self._commands = commands
        if not names:
            return set()
        sources = set()
        for secret in self._desired.secrets:
            if not names.isdisjoint(("", secret.name, secret.field_of)):
                sources |= {secret.source, rotation_path_of(secret) or secret.source}
        self._watcher.retry_within(0.0)  # Vault may have just been unsealed
        return sources

    def read_again(self, world: World, sources: Collection[Source], *, delay: float = 0.0) -> World:
        """Read some Vault paths again; return the updated world, or ``world`` if none changed.

        The wait for answers is short, so that a Vault outage stops no rollout.

        Args:
            delay: Seconds to wait before reading; it applies only while background threads poll.
        """
        timeout = min(CONFIRM_TIMEOUT + len(sources) / self._max_rps, MAX_CONFIRM_TIMEOUT)
        self._watcher.read_again(sources, timeout, delay=delay)
        view = self._watcher.view()
        self._fields.read(self._desired.secrets, view, world.swarm)
        view = self._fields.described(view)
        changed = {
            source: view.result_for(source)
            for source in sources
            if view.result_for(source) != world.vault.result_for(source)
        }
        if not changed:
            return world
        return replace(world, vault=replace(world.vault, paths={**world.vault.paths, **changed}))

    def _update_watched_sources(
        self, world: World, seconds: float
    ) -> tuple[VaultView, ResolvedConfiguration]:
        """Update the set of Vault paths and roles that are polled.

        The set changes with the paths of trees, and with the roles that are no longer configured
        but whose credentials still exist. With background threads, answers for new paths arrive
        later and wake the loop.

        Args:
            seconds: For how long it may read the fields of paths with ``files: all``.

        Returns:
            The view of Vault, and the configuration with trees and labels expanded into secrets.
        """
        view, resolved = world.vault, resolve_to_whole_paths(self._configured, world)
        roles = former_roles_to_read(resolved.desired, world.swarm, self._vault.namespace)
        roles_changed = roles != self._former_roles
        self._former_roles = roles
        if self._configured.trees or roles_changed:
            lacks_answers = self._watcher.set_sources(resolved.sources + roles)
            if roles_changed:
                # Read the roles now: an expiry alarm is sent only once, and its date needs them.
                self._watcher.read_again(roles, CONFIRM_TIMEOUT)
            if lacks_answers or roles_changed:
                self._watcher.resume(self._stopping)
                view = self._watcher.view()
                resolved = resolve_to_whole_paths(self._configured, replace(world, vault=view))
        if resolved.desired.has_entry_with_every_field:
            self._fields.read(resolved.desired.secrets, view, world.swarm, seconds)
            view = self._fields.described(view)
            resolved = with_fields_as_secrets(resolved, replace(world, vault=view))
        self._desired = resolved.desired
        return view.with_former_roles(roles), resolved

    def schedule_reads(self, plan: Plan, *, leads: bool) -> None:
        """Schedule the Vault reads and the ``verify`` probes that a plan needs.

        If Vault's answer about a secret needs confirming (``plan.doubtful``), its path is read
        again soon. The paths of secrets in a rollout are read first. The probes run only if this
        bridge leads.
        """
        if plan.doubtful:
            # A path that was still unread is due anyway, and would be read twice.
            already_read = [
                source
                for source in self._sources_of_secrets(plan.doubtful)
                if self._view.result_for(source) != NOT_READ_YET
            ]
            self._watcher.read_within(already_read, CONFIRMATION_DELAY)
            self._lookups_due = min(self._lookups_due, self._clock() + CONFIRMATION_DELAY)
        rolling = (
            condition.name for condition in plan.conditions if condition.state == State.ROLLING
        )
        self._watcher.prioritize(self._sources_of_secrets(rolling))
        self._verifier.set_requested(plan.verifications if leads else ())

    def clear_cache(self) -> None:
        """Drop all cached state, so that the next observation reads Vault and the swarm in full."""
        self._watcher.forget_all()
        self.swarm.cache.invalidate_all()
        self._lookups.forget()

    def invalidate_cache_after_actions(self, outcomes: Iterable[Outcome]) -> None:
        """Drop the cached state that these outcomes have changed, so that it is read again."""
        for outcome in outcomes:
            missed_nothing = is_renewal(outcome.action) or outcome.reason == Reason.VERIFYING
            if outcome.result == Result.MOVED and not missed_nothing:
                self.swarm.cache.invalidate_all()  # a change was missed, and there may be more
            match outcome.action:
                case TendGeneration(step=CredentialStep.ROTATE) | MintGeneration(rotate=True):
                    # A static role's path holds the time of its last rotation.
                    self._watcher.forget(
                        self._sources_of_secrets(affected_names(outcome.action)[0])
                    )
                case TendGeneration(secret_id=secret_id):
                    self._lookups.forget([secret_id])
                case _:
                    pass

    def shift_times(self, shift: float) -> None:
        """Shift all stored times by ``shift`` seconds after the wall clock was set."""
        self.swarm.cache.invalidate_all()  # the cached view is dated by the old clock
        self._lookups.shift_times(shift)
        self._lookups_due += shift

    def _sources_of_secrets(self, names: Iterable[str]) -> list[Source]:
        wanted = set(names)
        return [source.source for source in self._desired.secrets if source.name in wanted]

"""Runs cycles, forever or until nothing is left to do, and waits between them.

A swarm event or a stop request cuts a wait short.

At ``max_rps: 50``, reading 400 paths takes 8 s. A cycle waits only 2 s for them, and a decision
with unread paths must be repeated. So the first cycle of ``sync`` waits for the rest, reads the
whole swarm again, and decides once. It waits for as long as ``max_rps`` needs, and a second more.
It stops waiting after a tenth of ``--timeout``, or when the leader's lease must be renewed, which
is after 10 s. If reading takes longer, a cycle runs every 10 s.

It does not wait if another bridge leads, or if the swarm shows possible work: a lease, a request, a
secret without a version, or a service that is changing.

``sync`` imports the code for plan files, templates and the status in Vault only if it uses them. It
always imports all rules and all kinds of sources, since the swarm may have versions of a secret
that is no longer configured.
"""

from collections.abc import Callable, Collection
from contextlib import AbstractContextManager, suppress
from dataclasses import replace
from math import inf

lazy import tenacity

from bridge.config import Configuration
from bridge.decide.commands.selection import SecretSelection
from bridge.decide.next_cycle.cadence import (
    SWARM_ELECTION_TIMEOUT,
    EventRateLimiter,
    pause_after_cycle,
    pause_after_error,
)
from bridge.errors import ELECTION_ERRORS, BridgeError, Cancelled, Exit, VaultError
from bridge.evidence.auditor import PendingEvidence
from bridge.health.endpoint import query_vault_snapshot
from bridge.health.heartbeat import Heartbeat
from bridge.loop.outage import LastSwarmRead
from bridge.loop.reconcile import CycleResult, Reconciler
from bridge.loop.wiring import Wiring
from bridge.model.cycle.leadership import LEADER_LEASE_TTL, leader_lease_config_name
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import CycleReport, Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.vitals import vault_problem_message
from bridge.model.stored.requests import FIELDS, FileFieldsRequest
from bridge.model.text.suggestions import closest_name
from bridge.model.text.times import timestamp
from bridge.model.vault.view import VaultView
from bridge.model.versions.labels import source_label
from bridge.model.versions.source import Source
from bridge.observe.swarm.cache import Json
from bridge.observe.swarm.events import EventListener
from bridge.report.log.changes import LifecycleLog
from bridge.runtime.clock import Clock
from bridge.runtime.logs import add_instance_and_bridge_to_logs, logger
from bridge.runtime.processes import this_account, this_host
from bridge.runtime.wakeup import Wakeup
from bridge.servers.label_writes import update_state_config_if_exists
from bridge.servers.precheck_runner import PrecheckRunner
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.kv.digests import ValueDigests
lazy from bridge.model.cycle.plan_file import PlanFile

CREDENTIAL_LOOKUP_INTERVAL = 3600.0
"""Seconds between look-ups of the expiry of the bridge's own credential, if `http` is set."""

CREDENTIAL_LOOKUP_RETRY = 60.0
"""Seconds until the look-up of the bridge's own credential is retried, if Vault did not answer."""

CREDENTIAL_FILE_INTERVAL = 5.0
"""Seconds between reads of a JWT's or a certificate's expiry, which may be only minutes away."""

LEADER_REFRESH_TIMEOUT = 0.2
"""Timeout in seconds for prompting the leader to read Vault; its answer is not needed."""


class LeaderConfigurationDiffers(BridgeError):
    """The leader is another bridge with a different configuration."""

    exit_code = Exit.HELD


class UnknownSecret(BridgeError):
    """A requested name matches no secret from the configuration, a tree or a service's label."""

    exit_code = Exit.USAGE


class Loop:
    """Runs the bridge's cycles with one configuration; a reload creates a new loop.

    Args:
        clock: Supplies the time, and detects when the wall clock was set.
        ttl: Duration of the leader's lease, in seconds.
        vault: An existing session, which outlives the loop.
        swarm: A connection to use instead of a new one.
        heartbeat: What health checks read.
        publish: Called with the report of each cycle of ``run``; must neither block nor raise.
        pending_evidence: Evidence for auditors that the previous loop could not write yet.
        last_swarm_read: The previous loop's latest read of the swarm.
        prechecks: Makes the tries of ``precheck``; taken over from the previous loop.
        digests: Those of the values that earlier loops have read.

    Attributes:
        is_stopped: Whether ``stop`` was called, as opposed to ``interrupt``.
    """

    def __init__(
        self,
        configuration: Configuration,
        *,
        clock: Clock | None = None,
        ttl: float = LEADER_LEASE_TTL,
        vault: Vault | None = None,
        swarm: Swarm | None = None,
        heartbeat: Heartbeat | None = None,
        publish: Callable[[CycleReport], object] | None = None,
        pending_evidence: PendingEvidence | None = None,
        last_swarm_read: LastSwarmRead | None = None,
        prechecks: PrecheckRunner | None = None,
        digests: ValueDigests | None = None,
    ) -> None:
        add_instance_and_bridge_to_logs(configuration.desired.instance, this_host())
        log = logger()
        self._desired = configuration.desired
        self._settings = configuration.settings
        self._clock = clock or Clock()
        self._wiring = Wiring(
            configuration, clock=self._clock, ttl=ttl, vault=vault, swarm=swarm, prechecks=prechecks
        )
        self._cancellation = self._wiring.cancellation
        self._reconciler = Reconciler(
            configuration,
            self._wiring,
            self._clock,
            log,
            pending_evidence,
            last_swarm_read,
            digests=digests,
        )
        self._outages = self._reconciler.outages
        self._lifecycle = LifecycleLog(log)
        self._wakeup = Wakeup()
        self._heartbeat = heartbeat or Heartbeat(self._clock.boot)
        self._heartbeat.track_progress(
            lambda: self._wiring.cycle_cancellation.progress, self._outages.outage
        )
        self._publish = publish or (lambda _: None)
        self._credential_lookup_due = 0.0 if configuration.settings.http else inf
        self._credential_expiry: float | None = None
        self._is_token_expiring = False
        self._event_pace = EventRateLimiter()
        self._resumed_at = self._clock.boot()
        self._failures = 0
        self._cannot_lead_reason = ""
        self.is_stopped = False

    @property
    def leads(self) -> bool:
        """Whether this bridge held the leader's lease after its latest attempt to take it."""
        return self._wiring.lead.leads

    @property
    def leader(self) -> str:
        """Host of the leader if that is another bridge; else empty."""
        return self._wiring.lead.leader

    def close(self) -> None:
        """Release the leader's lease, and close the connections to Vault and Docker."""
        self._wiring.close()

    def stop(self) -> None:
        """Stop the loop permanently after the current action; safe in a signal handler."""
        self.is_stopped = True
        self.interrupt()

    def interrupt(self) -> None:
        """End the loop after the current action, so that the configuration can be reloaded.

        Unlike ``stop``, this does not set ``is_stopped``. Safe in a signal handler.
        """
        self._cancellation.cancel()
        self._wakeup.wake()

    def credential_expiry(self) -> float | None:
        """Return when the bridge's own Vault credential expires, if Vault reports that."""
        try:
            return self._wiring.vault.credential_expiry()
        except VaultError:
            return None

    def vault_snapshot(self, timeout: float, refresh: Collection[Source] = ()) -> VaultView | None:
        """Return what this bridge has read from Vault, for a command on the same machine.

        Returns None while this bridge does not watch Vault: it is a standby, or no cycle has begun
        yet. Safe in any thread.

        Args:
            timeout: Timeout in seconds for Vault's answers.
            refresh: The paths and roles that must be read again first.
        """
        return self._reconciler.observer.vault_snapshot(timeout, refresh)

    @property
    def memory(self) -> Memory:
        """The state that the latest cycle left for the next one; safe to read in any thread."""
        return self._reconciler.memory

    # --- one cycle -------------------------------------------------------------------------------

    def plan(self) -> tuple[World, Plan]:
        """Read Vault and the swarm; return what was read and its plan, without applying that."""
        return self._reconciler.plan(self._pause)

    def try_to_lead(self) -> bool:
        """Take or keep the leader's lease if possible; return whether this bridge leads.

        Raises:
            SwarmError: The swarm gives no usable answer.
        """
        return self._reconciler.try_to_lead()

    def step(self, *, vault: bool = False) -> CycleResult:
        """Run one cycle; if another bridge leads, observe and decide without applying.

        Args:
            vault: Read all of Vault's paths, even those that are not due.

        Raises:
            SwarmError: The swarm gives no usable answer.
        """
        return self._reconciler.step(vault=vault)

    def step_or_stand_by(self) -> CycleResult | None:
        """Run one cycle; return None if another bridge leads.

        Raises:
            SwarmError: The swarm gives no usable answer.
        """
        leads = self.try_to_lead()
        self._cannot_lead_reason = "" if leads else self._reconciler.stand_by()
        return self.step() if leads else None

    def seconds_until_next_cycle(self, step: CycleResult | None, end: float | None = None) -> float:
        """Return the seconds until the next cycle is due.

        Args:
            step: The latest cycle; None if another bridge leads.
            end: The time at which `sync` must return, in seconds since the machine booted.
        """
        lease_pause = self._wiring.lease.seconds_until_due
        if step is None:
            return lease_pause
        if step.acted or step.is_comparing:
            return 0.0
        return pause_after_cycle(
            step.plan,
            self._clock(),
            vault_due=self._reconciler.observer.next_read_at,
            lease=lease_pause,
            login=self._wiring.vault.seconds_until_renewal,
            left=None if end is None else end - self._clock.boot(),
        )

    # --- many cycles -----------------------------------------------------------------------------

    def run(self) -> None:
        """Run cycles until ``stop`` is called, backing off after errors."""
        self._wiring.prechecks.keeps_running = True
        with (
            self.listening(),
            self._reconciler.watching(self._wakeup.wake),
            self._outages.watching(self._wiring.vault),
        ):
            while not self._cancellation.is_stop_requested:
                self._pause(self._run_cycle())

    def _run_cycle(self) -> float:
        """Run one cycle and handle its errors; return the seconds until the next one is due.

        This is a separate method so that the cycle's view and plan are freed before the next cycle
        builds new ones.
        """
        began = self._clock.boot()
        try:
            step = self.step_or_stand_by()
        except Cancelled as error:
            if not self._cancellation.is_stop_requested:
                self._outages.record_failure()
                self._lifecycle.log_cancelled_cycle(error)
            return 0.0
        except Exception as error:  # noqa: BLE001 - the service must survive any error
            self._outages.record_failure()
            self._failures += 1
            pause = pause_after_error(self._failures)
            message = self._lifecycle.log_cycle_error(error)
            self._heartbeat.record_failure(message, pause)
            self._publish(self._cycle_report(None, began, message))
            return pause
        if step is not None:
            self._failures = 0
            self._lifecycle.record_successful_cycle()
        pause = self.seconds_until_next_cycle(step)
        self._heartbeat.record_cycle(
            pause, self.leader, step.world if step else None, self._cannot_lead_reason
        )
        report = self._cycle_report(step, began)
        if step is not None:
            report = replace(report, login_expires_at=self._cached_credential_expiry(step.world))
        self._publish(report)
        return pause

    def _cycle_report(self, step: CycleResult | None, began: float, error: str = "") -> CycleReport:
        """Return the report of a cycle; ``began`` is its start, in seconds since boot."""
        return CycleReport(
            at=self._clock(),
            took=self._clock.boot() - began,
            leader=self.leader,
            error=error,
            holder=self._wiring.lead.holder,
            world=step.world if step else None,
            plan=step.plan if step else None,
            outcomes=step.outcomes if step else (),
            outage=self._outages.outage() if error else None,
        )

    def _cached_credential_expiry(self, world: World) -> float | None:
        """Return the expiry of the bridge's own credential, looked up about once an hour.

        If Vault does not answer, the cached value stays in use.
        """
        now = self._clock.boot()
        if self._is_token_expiring != self._wiring.vault.is_token_at_max_ttl:
            # Look up now: the token may expire within the hour, or a new token has replaced it.
            self._is_token_expiring = not self._is_token_expiring
            self._credential_lookup_due = now
        if now < self._credential_lookup_due:
            return self._credential_expiry
        if self._settings.vault.auth.states_its_expiry:  # known even while Vault refuses the login
            self._credential_lookup_due = now + CREDENTIAL_FILE_INTERVAL
            with suppress(Cancelled):
                self._credential_expiry = self._wiring.vault.credential_expiry()
        elif not vault_problem_message(world.vault):
            self._credential_lookup_due = now + CREDENTIAL_LOOKUP_RETRY
            with suppress(Cancelled, VaultError):
                self._credential_expiry = self._wiring.vault.credential_expiry()
                self._credential_lookup_due = now + CREDENTIAL_LOOKUP_INTERVAL
                if self._is_token_expiring and self._credential_expiry is not None:
                    self._lifecycle.log_token_expiry(self._credential_expiry)
        return self._credential_expiry

    def sync(
        self,
        timeout: float | None = None,
        progress: Callable[[CycleReport], None] | None = None,
        *,
        apply_fields: bool = False,
        reviewed: PlanFile | None = None,
        names: Collection[str] = (),
    ) -> tuple[Plan, bool]:
        """Run cycles until nothing is left to do.

        Args:
            names: The secrets to wait for; empty for all. If this bridge leads, it also finishes
                the rollouts of other secrets that are under way.
            reviewed: A reviewed plan; changes outside it are not made.
            apply_fields: Ask the leader to apply a changed target, uid, gid or mode to services at
                once.
            timeout: Seconds after which to return, even if work remains.
            progress: Called with the report of each cycle.

        Returns:
            The last plan, and whether everything was finished.

        Raises:
            SwarmError: The swarm gives no usable answer.
            LeaderConfigurationDiffers: Work remains, and the leader's configuration differs.
            PlanDiffers: The changes that are due differ from the reviewed plan.
            UnknownSecret: One of the names is unknown.
        """
        began = self._clock.boot()
        deadline = began + timeout if timeout is not None else None
        selection = SecretSelection(self._desired, names)
        if not selection.are_all_configured:
            # before a rollout is started and abandoned
            _require_known_secret_names(selection, *self.plan())
        if reviewed:
            self._reconciler.restrict_to_reviewed(reviewed, self._pause)
        with self.listening(), self._reconciler.watching(self._wakeup.wake):
            # Most of a timeout is left for the work that the first decision may find.
            self._reconciler.let_next_cycle_wait_for_vault(inf if timeout is None else timeout / 10)
            step = self._run_cycle_retrying_if_leadership_lost(vault=True)
            secrets = selection.secret_names(step.plan)
            if apply_fields and self._request_file_field_changes(step, secrets):
                step = self._run_cycle_retrying_if_leadership_lost()
            self._ask_leader_to_read_vault(step)
            while not (
                self._is_sync_finished(step, selection) or self._cancellation.is_stop_requested
            ):
                self._require_same_configuration(step)
                if progress:
                    progress(self._cycle_report(step, began))
                if deadline is not None and self._clock.boot() >= deadline:
                    break
                self._wait_for_unread_vault_paths(step, deadline)
                self._pause(self.seconds_until_next_cycle(step, deadline))
                began = self._clock.boot()
                with suppress(Cancelled):
                    step = self._run_cycle_retrying_if_unreachable(deadline)
        if progress:
            progress(self._cycle_report(step, began))
        # its tree may have been unreadable
        _require_known_secret_names(selection, step.world, step.plan)
        return step.plan, self._is_sync_finished(step, selection)

    def _is_sync_finished(self, step: CycleResult, selection: SecretSelection) -> bool:
        if step.is_comparing:
            return False
        return selection.is_finished(step.plan, self._clock(), leads=not step.leader)

    def _wait_for_unread_vault_paths(self, step: CycleResult, deadline: float | None) -> None:
        """Wait until every Vault path was read once, unless the latest plan has work to do.

        No cycle runs meanwhile. The wait ends early when a cycle is due for another reason, such as
        a renewal or the deadline.
        """
        if not (step.plan.chains or step.plan.rolling):
            idle = replace(step, plan=replace(step.plan, holds=()))
            self._reconciler.observer.wait_for_vault(self.seconds_until_next_cycle(idle, deadline))

    def _ask_leader_to_read_vault(self, step: CycleResult) -> None:
        """Ask a leader on this machine to read Vault now, instead of waiting for its next poll."""
        if self._settings.poll_interval is None and step.leader and not step.plan.finished:
            labels = [source_label(source) for source in step.world.vault.paths]
            query_vault_snapshot(self._desired.instance, labels, LEADER_REFRESH_TIMEOUT)

    def _require_same_configuration(self, step: CycleResult) -> None:
        """Raise ``LeaderConfigurationDiffers`` if the leader has a different configuration."""
        if step.leader and not self._wiring.lease.holder_has_same_config:
            raise LeaderConfigurationDiffers(
                f"the bridge on {step.leader} leads, and goes by another configuration",
                hint="let it read its own again (`systemctl reload`), or stop it while this"
                " command runs",
            )

    def _request_file_field_changes(
        self, step: CycleResult, selected_names: Collection[str]
    ) -> bool:
        """Ask the leader to apply a changed target, uid, gid or mode to services at once.

        The request is stored in the state config. Return whether there was any change to request.
        Raises ``LeaderConfigurationDiffers`` if the leader has another configuration, because it
        would see no change and drop the request.
        """
        names = {n.secret for n in step.plan.notices if n.reason == Reason.FIELDS_CHANGED}
        if selected_names:
            names.intersection_update(selected_names)
        if not names or not step.world.swarm.has_state:
            return False
        self._require_same_configuration(step)
        request = FileFieldsRequest(timestamp(self._clock()), by=this_account()).write()
        labels = {f"{FIELDS}{name}": request for name in names}
        update_state_config_if_exists(self._wiring.swarm, self._desired.instance, labels, {})
        self._reconciler.swarm_cache.invalidate_all()  # the write's event may miss the next cycle
        return True

    def _run_cycle_retrying_if_leadership_lost(self, *, vault: bool = False) -> CycleResult:
        """Run one cycle, and start it again if the leader's lease is lost midway.

        Raises ``Cancelled`` after a stop request.
        """
        while True:
            try:
                return self.step(vault=vault)
            except Cancelled:
                if self._cancellation.is_stop_requested:
                    raise

    def _run_cycle_retrying_if_unreachable(self, deadline: float | None) -> CycleResult:
        """Run one cycle, and retry while the swarm does not answer.

        It retries for ``SWARM_ELECTION_TIMEOUT`` seconds.
        """
        retry_until = min(
            self._clock.boot() + SWARM_ELECTION_TIMEOUT, inf if deadline is None else deadline
        )
        step = tenacity.Retrying(
            retry=tenacity.retry_if_exception_type(ELECTION_ERRORS),
            stop=lambda _: self._clock.boot() >= retry_until,
            before_sleep=self._log_failed_attempt,
            wait=tenacity.wait_fixed(pause_after_error(1)),
            sleep=self._pause,
            reraise=True,
        )(self._run_cycle_retrying_if_leadership_lost)
        self._lifecycle.record_successful_cycle()
        return step

    def _log_failed_attempt(self, state: tenacity.RetryCallState) -> None:
        if state.outcome and isinstance(error := state.outcome.exception(), ELECTION_ERRORS):
            self._lifecycle.log_cycle_error(error)

    # --- the wait between two cycles -------------------------------------------------------------

    def _pause(self, seconds: float) -> None:
        """Wait for ``seconds``, or until an event or a signal arrives.

        All pending wakeups are then discarded. The cycle that follows sees every change that those
        events announced, so they need no cycles of their own.
        """
        began = self._clock.boot()
        if seconds > 0 and self._wakeup.wait(seconds) and not self._cancellation.is_stop_requested:
            now = self._clock.boot()
            pause = self._event_pace.pause(now, took=began - self._resumed_at)
            with suppress(Cancelled):
                self._cancellation.sleep(min(began + seconds - now, pause))
        self._wakeup.clear()
        self._resumed_at = self._clock.boot()

    def listening(self) -> AbstractContextManager[None]:
        """Listen to the swarm's events in the background."""
        cache = self._reconciler.swarm_cache
        listener = EventListener(
            lambda: Swarm(self._settings.docker), self._wakeup, self._should_event_wake_loop, cache
        )
        return listener.listening()

    def _should_event_wake_loop(self, event: Json) -> bool:
        """Return whether an event should wake the loop; the leader's own heartbeats do not."""
        attributes = (event.get("Actor") or {}).get("Attributes") or {}
        lease_name = leader_lease_config_name(self._desired.instance)
        is_heartbeat = event.get("Type") == "config" and attributes.get("name") == lease_name
        return not (self.leads and is_heartbeat)


def _require_known_secret_names(selection: SecretSelection, world: World, plan: Plan) -> None:
    """Raise ``UnknownSecret`` if the user has named a secret that the bridge does not know."""
    for name in selection.unknown_names(plan, world):
        similar = closest_name(name, (condition.name for condition in plan.conditions))
        hint = f"did you mean {similar}?" if similar else "`vault-bridge status` lists them all"
        raise UnknownSecret(f"there is no secret {name}", hint=hint)

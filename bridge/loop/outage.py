"""Renews credentials in Vault while the swarm is unreachable, in a thread that never calls Docker.

A call to a manager without a quorum hangs for 20 s or more, and the cycle with it. The leader's
lease cannot be renewed then either, so both the leader and the standbys renew the credentials.

The thread takes over after a failed cycle, or after 1 s without an answer from the engine. It uses
the last read of the swarm.

- It renews the leases and custody tokens of the generations in use, of rollback targets, and of
  those that a service may yet get. It renews none that is retiring.
- The leader adds each generation that it stores to that last read. The thread can thus make a new
  custody token permanent, even if the outage begins just afterwards.
- A standby keeps reading the swarm for this purpose, if there are leases.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from math import inf

from bridge.decide.context import Context
from bridge.decide.credentials.lifetimes import last_known_credential_lifetimes
from bridge.decide.credentials.outage import (
    credential_status_in_outage,
    next_lookup_at,
    plan_renewals_in_swarm_outage,
    versions_to_keep_alive,
)
from bridge.decide.credentials.stage import remembered_expiry, times_leases_were_first_missing
from bridge.errors import Cancelled, VaultError
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.actions import CredentialStep, TendGeneration
from bridge.model.cycle.memory import Memory, Outcome, Result
from bridge.model.cycle.world import LastRead, World
from bridge.model.reporting.events import Event
from bridge.model.reporting.outage import Outage, describe_outage
from bridge.model.stored.leased import Leased
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Document, Unreadable
from bridge.model.versions.source import Source
from bridge.observe.vault.read import look_up_generation, read_vault_view
from bridge.report.log.actions import ActionLog
from bridge.runtime.cancellation import Cancellation
from bridge.runtime.clock import Clock
from bridge.runtime.logs import Log, describe_traceback
from bridge.servers.vault import Vault
from bridge.servers.vault.background import BackgroundWrites, WriteStillRunning
from bridge.sources.units import ReadUnits

CHECK_INTERVAL = 0.5
"""Seconds between two checks whether the swarm is unreachable, and between rounds of renewals."""

RENEW_AFTER_SILENCE = 1.0
"""Seconds without an answer of the engine after which renewals no longer wait for the cycle."""

REPORT_AFTER_SILENCE = 10.0
"""Seconds without an answer after which the outage is reported, although no cycle has failed."""


@dataclass(slots=True)
class LastSwarmRead:
    """Keeps the latest read of the swarm while the bridge reloads its configuration.

    Leases are renewed from that read if the swarm becomes unreachable.
    """

    last_read: LastRead | None = None


class OutageLeaseRenewer:
    """Renews the credentials' leases in Vault during one outage of the swarm.

    The last read of the swarm before the outage says which leases to renew. Not thread-safe.

    Args:
        writes: Runs the renewals in the background, so that a slow database does not delay the
            leases of other databases (I8).
    """

    def __init__(
        self,
        last_read: LastRead,
        desired: Desired,
        vault: Vault,
        writes: BackgroundWrites,
        clock: Callable[[], float],
        log: Log,
    ) -> None:
        self._swarm = last_read.swarm
        self._desired = desired
        self._vault = vault
        self._writes = writes
        self._clock = clock
        self._action_log = ActionLog(log, desired.instance)
        self._action_log.set_view(last_read.swarm)
        self._roles: dict[Source, Document | Unreadable] = {}
        self._generations = dict(last_read.generations)
        self._memory = Memory()
        self._next_lookup_at: dict[str, float] = {}
        self._update_memory()
        self._versions = sorted(
            versions_to_keep_alive(last_read, desired.instance),
            key=lambda version: remembered_expiry(version, self._memory) or inf,
        )

    def outage(self, since: float) -> Outage:
        """Return a report on the swarm's outage, with the last known state of each credential.

        Vault is not asked.
        """
        context = self._build_decision_context()
        credentials = tuple(
            credential_status_in_outage(version, context) for version in self._versions
        )
        return Outage(since=since, credentials=credentials)

    def renew(self, may_go_on: Callable[[], bool] = lambda: True) -> None:
        """Look up and renew the leases that are due, for as long as ``may_go_on`` is true."""
        self._vault.renew_token_if_due()
        for action, finish in self._writes.finished():
            if isinstance(action, TendGeneration):
                self._attempt_and_log_renewal(action, finish)
        for version in self._versions:
            if self._clock() < self._next_lookup_at.get(version.id, 0.0):
                continue
            if not may_go_on():
                return
            self._renew_if_due(version)

    def _renew_if_due(self, version: SecretVersion) -> None:
        # Read the role for its TTLs. After an error, Vault's last answer stays in use.
        source = version.lease_role or version.identity.source
        if source.leased:
            view = read_vault_view(self._vault, ReadUnits((source,)), self._clock())
            answer = view.result_for(source)
            if source not in self._roles or not isinstance(answer, Unreadable):
                self._roles[source] = answer
        # The lookup comes right before the renewal: it shows whether a leader has shortened it.
        self._look_up_lease(version)
        chains = plan_renewals_in_swarm_outage(version, self._build_decision_context()).chains
        for (action,) in chains:
            if isinstance(action, TendGeneration) and not self._writes.blocks(action):
                self._attempt_and_log_renewal(action, partial(self._send_renewal, action, version))
        if chains:
            self._look_up_lease(version)
        self._next_lookup_at[version.id] = next_lookup_at(version, self._build_decision_context())

    def _send_renewal(self, action: TendGeneration, version: SecretVersion) -> Outcome:
        leases, leased = self._writes.session.leases, version.leased
        assert leased  # noqa: S101 - only generations are kept
        if action.step == CredentialStep.RENEW_LEASE:
            write = partial(leases.renew, leased.lease)
        else:
            write = partial(leases.renew_token, leased.accessor)
        return self._writes.run(action, write, lambda _: Outcome(action, Result.DONE))

    def _attempt_and_log_renewal(
        self, action: TendGeneration, operation: Callable[[], Outcome]
    ) -> None:
        try:
            self._action_log.log_action(operation())
        except WriteStillRunning:
            pass  # a later round gets the result
        except VaultError as error:
            self._action_log.log_action(Outcome(action, Result.FAILED, str(error)))

    def _look_up_lease(self, version: SecretVersion) -> None:
        if version.leased and version.leased.is_tracked:
            self._generations[version.id] = look_up_generation(self._vault, version, self._clock())
            self._update_memory()

    def _update_memory(self) -> None:
        context = self._build_decision_context()
        self._memory = Memory(
            vanished=times_leases_were_first_missing(context),
            lives=last_known_credential_lifetimes(context),
        )

    def _build_decision_context(self) -> Context:
        now = self._clock()
        view = VaultView(as_of=now, paths=self._roles, generations=self._generations)
        return Context(self._desired, World(view, self._swarm), self._memory, now)


class SwarmOutageMonitor:
    """Detects that the swarm is unreachable, and renews leases in Vault until it answers again.

    Args:
        silent_since: Returns since when calls to the engine have gone unanswered, in seconds since
            the machine booted; None if the engine has answered.
        log: A structlog logger.
    """

    def __init__(
        self,
        desired: Desired,
        last_swarm_read: LastSwarmRead,
        silent_since: Callable[[], float | None],
        clock: Clock,
        log: Log,
    ) -> None:
        self._desired = desired
        self._last_swarm_read = last_swarm_read
        self._silent_since = silent_since
        self._clock = clock
        self._log = log
        self._failed_at: float | None = None
        self._is_logged = False
        self._state: tuple[LastRead | None, Outage] | None = None
        """The read of the swarm that the thread works from, and its latest report of the outage."""

    @property
    def must_standby_read_swarm(self) -> bool:
        """Whether a standby must read the swarm, to know which leases to renew in an outage.

        That is so if leased credentials are configured or still exist, and before the first read of
        the swarm.
        """
        last_read = self._last_swarm_read.last_read
        if last_read is None or self._is_any_secret_leased():
            return True
        return bool(versions_to_keep_alive(last_read, self._desired.instance))

    def record_read(self, last_read: LastRead) -> None:
        """Record a read of the swarm, which ends an outage."""
        self._last_swarm_read.last_read = last_read
        self.record_success()

    def record_outcome(self, outcome: Outcome) -> None:
        """If an action has stored a new credential, add its Docker secret to the last swarm read.

        Its lease is then renewed even if the swarm becomes unreachable before the next read.
        """
        last_read, created = self._last_swarm_read.last_read, outcome.created
        if last_read is None or created is None or Leased.read(created.labels) is None:
            return
        swarm = replace(last_read.swarm, secrets=(*last_read.swarm.secrets, created))
        self._last_swarm_read.last_read = replace(last_read, swarm=swarm)

    def record_success(self) -> None:
        """Record that a cycle has reached the swarm, which ends an outage."""
        self._failed_at = None

    def record_failure(self) -> None:
        """Record that a cycle has failed, which counts as the start of an outage of the swarm."""
        if self._failed_at is None:
            self._failed_at = self._silent_since() or self._clock.boot()

    def outage(self) -> Outage | None:
        """Return a report on the swarm's present outage; safe in any thread.

        The result is None if the swarm is reachable, or if there is no leased credential.
        """
        since = self._unreachable_since(REPORT_AFTER_SILENCE)
        if since is None:
            return None
        last_read, state = self._last_swarm_read.last_read, self._state
        if last_read is None:
            unknown = Outage(since=since + self._clock.boot_offset, informed=False)
            return unknown if self._is_any_secret_leased() else None
        if state is None or state[0] is not last_read or not state[1].credentials:
            return None
        return state[1]

    @contextmanager
    def watching(self, vault: Vault) -> Iterator[None]:
        """Run the thread that renews leases during outages, until the block exits.

        The thread uses its own connections to ``vault``.
        """
        stop, finished = Cancellation(), threading.Event()
        arguments = (vault, stop.for_background_thread(), finished)
        threading.Thread(
            target=self._watch_for_outages, args=arguments, name="outage", daemon=True
        ).start()
        try:
            yield
        finally:
            stop.cancel()
            finished.set()

    def _is_any_secret_leased(self) -> bool:
        return any(secret.leased or secret.content.lease for secret in self._desired.secrets)

    def _unreachable_since(self, timeout: float) -> float | None:
        """Return since when the swarm is unreachable, in seconds since boot; None if it answers.

        Args:
            timeout: Seconds for which a call may go unanswered.
        """
        failed_at, silent_since = self._failed_at, self._silent_since()
        if failed_at is not None:
            return failed_at
        if silent_since is not None and self._clock.boot() - silent_since >= timeout:
            return silent_since
        return None

    def _log_outage(self) -> None:
        """Log a warning about the present outage of the swarm, unless it was logged already."""
        outage = self.outage()
        if outage and not self._is_logged:
            self._log.warning(Event.KEEPING_LEASES, message=describe_outage(outage))
        self._is_logged = outage is not None

    def _watch_for_outages(
        self, vault: Vault, stop: Cancellation, finished: threading.Event
    ) -> None:
        has_crashed = False
        while not finished.wait(CHECK_INTERVAL):
            last_read, since = (
                self._last_swarm_read.last_read,
                self._unreachable_since(RENEW_AFTER_SILENCE),
            )
            if last_read is None or since is None:
                self._state = None
                self._log_outage()
                continue
            try:
                with closing(vault.for_thread(stop)) as session, suppress(Cancelled):
                    self._renew_until_swarm_answers(last_read, since, session, stop)
            except Exception as error:  # noqa: BLE001 - leases must survive any error
                if not has_crashed:
                    self._log.error(Event.VAULT_WATCH_FAILED, error=describe_traceback(error))
                has_crashed = True

    def _renew_until_swarm_answers(
        self, last_read: LastRead, since: float, vault: Vault, stop: Cancellation
    ) -> None:
        """Renew the leases in ``last_read`` until the swarm answers again. Raises ``Cancelled``."""

        def is_swarm_unreachable() -> bool:
            is_latest = self._last_swarm_read.last_read is last_read
            return is_latest and self._unreachable_since(RENEW_AFTER_SILENCE) is not None

        writes = BackgroundWrites(vault, stop, is_swarm_unreachable)
        renewer = OutageLeaseRenewer(
            last_read, self._desired, vault, writes, self._clock, self._log
        )
        began = since + self._clock.boot_offset
        with writes.enabled(lambda: None):
            while is_swarm_unreachable():
                # A round may take long, so its state is published before and after.
                self._state = last_read, renewer.outage(began)
                renewer.renew(is_swarm_unreachable)
                self._state = last_read, renewer.outage(began)
                self._log_outage()
                stop.sleep(CHECK_INTERVAL)

"""Polls Vault in the background, each path at its own pace, and provides the results.

The cycle takes the latest view and continues, however slow a read is. Nothing is decided here: an
answer that differs from the previous one only wakes the loop.
"""

import contextlib
import random
import threading
from collections.abc import Callable, Collection, Generator, Sequence
from dataclasses import replace
from math import inf

from bridge.errors import Cancelled, VaultError, VaultUnreachable
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import Settings
from bridge.model.reporting.events import Event
from bridge.model.vault.folder import ReadUnit, UnbatchedReason
from bridge.model.vault.throttle import PAUSE, Throttle
from bridge.model.vault.view import VaultView, means_vault_unavailable
from bridge.model.versions.documents import PathList
from bridge.model.versions.source import Source
from bridge.observe.vault import trigger
from bridge.observe.vault.cache import AnswersBySource, VaultAnswers
from bridge.observe.vault.read import is_vault_up_judging_by_answers, read_unit
from bridge.observe.vault.schedule import (
    MAX_POLL_SHARE_OF_RPS,
    PollLoad,
    RecentlyChangedPaths,
    VaultSchedule,
    idle_poll_period,
    poll_periods_for,
    seconds_between_tree_listings,
)
from bridge.runtime.clock import Clock
from bridge.runtime.logs import describe_traceback, logger
from bridge.servers.vault import Vault
from bridge.sources.units import ReadUnits

FIRST_READ_TIMEOUT = 2.0
"""Most seconds that a cycle waits for missing answers.

The first read of several hundred paths takes longer; meanwhile the bridge acts on those it has.
"""

FIRST_READ_WAKEUP_GAP = 1.0
"""Seconds between two wakeups of the loop for paths that are read for the first time."""

BACKUP_THREAD_DELAY = 0.25
"""Seconds a request must be overdue before a second thread sends it; twice that for a third."""

LONGEST_HOLD_BACK = 5.0
"""Most seconds for which a change that may be one of many is held back."""

PATH_RETRY_SECONDS = 2.0
"""Most seconds until a path is read again after its first transient error."""

TRIGGER_RETRY = 10.0
"""Most seconds between two reads of a trigger that cannot be read."""

_STOP_CHECK_SECONDS = 0.05
"""Seconds after which a wait checks whether to stop, since a signal handler cannot notify it."""


class VaultWatcher:
    """Keeps the latest answer for each configured path and role.

    Within ``watching`` it reads them in background threads; otherwise ``read_all_due`` reads them
    in the caller's thread.

    Args:
        vault: The session of the cycle.
        session_for_thread: Returns a session for another thread.
        clock: Requests are scheduled on its boot clock; views carry the time since the epoch.
    """

    def __init__(
        self,
        vault: Vault,
        session_for_thread: Callable[[], Vault],
        desired: Desired,
        settings: Settings,
        clock: Clock,
    ) -> None:
        self._vault = vault
        self._session_for_thread = session_for_thread
        self._settings = settings
        self._clock = clock

        # The sources to read, grouped into one unit for each request.
        self._units = ReadUnits(desired.sources)
        self._logins = 0  # the session's count when the grouping last changed
        units = self._units.units_at(clock.boot())

        # The pace, which leaves room for the listings of trees and the look-ups of leases.
        self._list_requests = 0
        self._lookups = 0
        self._pace = poll_periods_for(PollLoad.of(units), settings)
        offset = random.random()  # noqa: S311 - no secret depends on it
        self._schedule = VaultSchedule(
            units, self._pace.period, offset, self._pace.brisk, at_rest=idle_poll_period(settings)
        )
        self._recent = RecentlyChangedPaths()
        self._throttle = Throttle()

        # The answers.
        self._answers = VaultAnswers(self._units.sources, _hold_back_seconds(self._pace.brisk))
        self._failing: set[Source] = set()  # the first source of each unit whose last read failed
        self._stale: set[Source] = set()  # callers wait until these are read after _fresh_from
        self._fresh_from = 0.0
        self._confirming: frozenset[Source] = frozenset()  # an update waits for these

        # The trigger.
        self._trigger_writes = trigger.PendingTriggerWrites(desired)
        self._trigger_named: set[Source] = set()
        self._lookups_requested = False

        # The threads: pollers wait on _changed, callers on _answered.
        lock = threading.Lock()
        self._changed = threading.Condition(lock)
        self._answered = threading.Condition(lock)
        self._threads_running = False
        self._active = False

        # The loop's wakeups while paths are read for the first time.
        self._wake: Callable[[], object] = lambda: None
        self._woken_at = 0.0
        self._first_read_announced = False
        self._first_read_timeout = FIRST_READ_TIMEOUT

    # --- called by the cycle ----------------------------------------------------------------------

    @property
    def period(self) -> float:
        """Seconds between two requests for one path, as far as ``max_rps`` and Vault allow."""
        throttled = self._schedule.count * self._throttle.min_poll_gap(self._clock.boot())
        return max(self._pace.longest, throttled)

    @property
    def polls_slower_at_rest(self) -> bool:
        """Whether ``poll.at_rest`` lengthens the period of KV paths or roles."""
        return self._pace.longest > self._pace.period

    def reserve_lookups_and_get_period(self, requests: int) -> float:
        """Reserve rate for this many lease look-ups; return the seconds between their rounds."""
        with self._changed:
            if requests != self._lookups:
                self._lookups = requests
                self._rebuild_schedule(self._clock.boot())
            return self._pace.lookups

    def take_lookups_requested(self) -> bool:
        """Return whether the trigger has named a role since the previous call."""
        with self._changed:
            requested = self._lookups_requested
            self._lookups_requested = False
            return requested

    def take_sources_read_for_trigger(self) -> set[Source]:
        """Return the sources that were read for the trigger since the previous call."""
        with self._changed:
            return self._trigger_writes.take_sources_read_for_trigger()

    @property
    def next_due_at(self) -> float | None:
        """The time of the next request, on the boot clock; None while threads poll."""
        with self._changed:
            return None if self._threads_running else self._schedule.next_due_at()

    def view(self) -> VaultView:
        """Return the cached state of Vault."""
        with self._changed:
            ahead = self._clock.boot_offset
            retry_at = None
            if self._answers.down:
                retry_at = self._schedule.resumes_at + ahead
            view = self._answers.view(ahead, retry_at)
            self._trigger_writes.close_completed(self._answers.was_read_since)
            if self._trigger_writes.answered:
                return replace(view, triggered=self._trigger_writes.answered)
            return view

    def vault_snapshot(self, timeout: float, refresh: Collection[Source] = ()) -> VaultView | None:
        """Return a snapshot of Vault's state for a local command; None while no threads poll.

        If all paths can be read within the timeout, they are, since the command would have read
        them itself. Otherwise the cached answers are returned.

        Args:
            timeout: Most seconds to wait for answers.
            refresh: Sources that must be read again.
        """
        with self._changed:
            if not (self._active and self._threads_running):
                return None
            requests_in_time = timeout * self._settings.vault.max_rps * MAX_POLL_SHARE_OF_RPS
            can_read_all = self._schedule.count <= requests_in_time
            self._await_answers(self._units.sources if can_read_all else refresh, timeout)
        return self.view()

    def read_again(
        self, sources: Collection[Source], timeout: float, *, delay: float = 0.0
    ) -> None:
        """Read these sources, and wait for them unless Vault is down. Raises ``Cancelled``.

        Args:
            delay: Seconds to wait first, while threads poll. A one-off read follows its writes.
        """
        with self._changed:
            if self._threads_running:
                self._answered.wait_for(lambda: self._answers.down, delay)
                self._confirming = frozenset(sources)
                self._schedule.read_by(sources, -1.0)  # the earliest due time goes first
                self._await_answers(sources, timeout)
                self._confirming = frozenset()
                return
            self._schedule.read_by(sources, self._clock.boot())
        self.read_all_due()

    def _await_answers(self, sources: Collection[Source], timeout: float) -> None:
        """Have the threads read these sources now, and wait for them. Needs the lock."""
        began = self._clock.boot()
        self._fresh_from = began
        # Keep the sources that another caller may still be waiting for.
        self._stale = set(self._units.sources).intersection((*sources, *self._stale))
        self._schedule.read_by(self._stale, began)
        self._changed.notify_all()
        while self._stale and not self._answers.down:
            remaining = began + timeout - self._clock.boot()
            if remaining <= 0:
                break
            self._answered.wait(remaining)
        # The caller needs the answers now, including those that would be held back.
        if self._answers.release(inf):
            self._wake()

    def read_within(self, sources: Collection[Source], seconds: float) -> None:
        """Read these sources within ``seconds``, and wake the loop with the answers."""
        with self._changed:
            self._answers.expect(sources)
            self._schedule.read_by(sources, self._clock.boot() + seconds)
            self._changed.notify_all()

    def prioritize(self, rolling: Collection[Source]) -> None:
        """Give these sources priority among the due ones, since they are being rolled out."""
        with self._changed:
            self._schedule.prioritize(rolling)
            self._recent.keep_recent_while_rolling_out(rolling, self._clock.boot())

    def forget(self, forgotten: Sequence[Source]) -> None:
        """Drop the answers for some paths, and read them at once."""
        with self._changed:
            now = self._forget_answers(forgotten)
            self._answers.expect(forgotten)
            self._schedule.read_by(forgotten, now)

    def forget_all(self) -> None:
        """Drop all answers, and read everything at once."""
        with self._changed:
            self._schedule.make_all_due(self._forget_answers(self._units.sources))

    def _forget_answers(self, forgotten: Sequence[Source]) -> float:
        """Mark the answers for these sources as missing; return the time on the boot clock."""
        now = self._clock.boot()
        self._answers.forget(forgotten, now)
        # The next answers count as first reads again.
        self._first_read_timeout = FIRST_READ_TIMEOUT
        self._first_read_announced = False
        self._woken_at = now
        self._changed.notify_all()
        return now

    def retry_within(self, seconds: float) -> None:
        """During an outage, retry Vault within ``seconds``, as when a lease is about to expire."""
        with self._changed:
            self._schedule.retry_by(self._clock.boot() + seconds)
            self._changed.notify_all()

    def pause(self) -> None:
        """Send no requests until ``resume``, since another bridge leads."""
        with self._changed:
            self._active = False

    def resume(self, stopping: Callable[[], bool]) -> None:
        """Resume polling, and wait once for missing answers, at most ``FIRST_READ_TIMEOUT``.

        Without threads, read all due units in this one. Raises ``Cancelled``.
        """
        with self._changed:
            if not self._active:
                self._active = True
                self._changed.notify_all()
        if self._threads_running:
            timeout = self._first_read_timeout
            self._first_read_timeout = 0.0  # later cycles act on the answers they have
            self.wait_until_all_paths_are_read(timeout, stopping)
        else:
            self.read_all_due()

    def wait_until_all_paths_are_read(self, seconds: float, stopping: Callable[[], bool]) -> None:
        """Wait until the threads have read every path once, for at most ``seconds``."""
        with self._changed:
            deadline = self._clock.boot() + seconds
            while not self._answers.has_all_answers and not stopping():
                remaining = deadline - self._clock.boot()
                if remaining <= 0:
                    break
                self._answered.wait(min(remaining, _STOP_CHECK_SECONDS))

    def set_sources(self, sources: tuple[Source, ...]) -> bool:
        """Change the watched sources; return whether answers for some of them are missing.

        The answers for remaining sources are kept. New sources are read at once.
        """
        with self._changed:
            list_requests = self._answers.extra_list_requests
            if sources == self._units.sources and list_requests == self._list_requests:
                return False
            new = set(sources).difference(self._units.sources)
            self._list_requests = list_requests
            self._units.set_sources(sources)
            self._answers.set_sources(sources)
            self._answers.expect(new)
            self._rebuild_schedule(self._clock.boot())
            if new:
                self._first_read_announced = False
            self._changed.notify_all()
            return bool(new)

    # --- polling ----------------------------------------------------------------------------------

    @contextlib.contextmanager
    def watching(self, wake: Callable[[], object]) -> Generator[None]:
        """Poll in background threads until the block exits.

        Args:
            wake: Wakes the loop; called from any of the threads.
        """
        finished = threading.Event()
        with self._changed:
            self._wake = wake
            self._threads_running = True
            self._woken_at = self._clock.boot()
        for number in range(self._settings.vault.max_connections):
            delay = number * BACKUP_THREAD_DELAY
            threading.Thread(target=self._poll, args=(finished, delay), daemon=True).start()
        if path := self._settings.vault.trigger:
            reader = trigger.TriggerReader(path, self._settings.vault.namespace)
            threading.Thread(
                target=self._poll_trigger, args=(finished, reader), daemon=True
            ).start()
        try:
            yield
        finally:
            with self._changed:
                finished.set()
                self._threads_running = False
                self._changed.notify_all()

    def read_all_due(self) -> None:
        """Read everything that is due now, in this thread. Raises ``Cancelled``."""
        now = self._clock.boot()
        while True:
            with self._changed:
                self._retry_folder_listings_if_due(now)
                unit = self._schedule.take_due_unit(now)
                if unit is None:
                    self._answers.release(inf)  # no thread would do it later
                    return
            self._read_unit(self._vault, unit)

    def _poll(self, finished: threading.Event, delay: float) -> None:
        vault = self._session_for_thread()
        while unit := self._wait_for_next_due_unit(finished, delay):
            vault.is_urgent = not self._confirming.isdisjoint(unit)
            try:
                self._read_unit(vault, unit)
            except Cancelled:
                return
            except Exception as error:  # noqa: BLE001 - polling must survive any error
                logger().error(Event.VAULT_WATCH_FAILED, error=describe_traceback(error))
                finished.wait(FIRST_READ_WAKEUP_GAP)
        vault.close()

    def _wait_for_next_due_unit(self, finished: threading.Event, delay: float) -> ReadUnit | None:
        """Wait for the next unit that is due; return None once ``finished`` is set.

        Args:
            delay: Seconds for which a due request is left to other threads. One thread is enough
                while Vault answers quickly, and each further one that wakes costs as much as half a
                request.
        """
        with self._changed:
            while not finished.is_set():
                now = self._clock.boot()
                if self._answers.release(now):
                    self._wake()
                self._retry_folder_listings_if_due(now)
                # Slow down if any request of this bridge was answered with 429.
                if self._throttle.record_rate_limit(self._vault.take_rate_limited(), now):
                    self._schedule.pause_until(now + PAUSE)
                    message = f"each path is read every {self.period:.0f}s for now"
                    logger().warning(Event.VAULT_THROTTLED, message=message)
                due = threading.TIMEOUT_MAX  # while paused, only ``resume`` resumes polling
                if self._active:
                    due = self._schedule.next_due_at() + delay
                if due <= now and (unit := self._schedule.take_due_unit(now)):
                    # Keep the next request at the distance that a 429 has imposed.
                    self._throttle.record_poll(now)
                    if gap := self._throttle.min_poll_gap(now):
                        self._schedule.pause_until(now + gap)
                    return unit
                wait_until = min(due, self._answers.release_at)
                self._changed.wait(min(wait_until - now, threading.TIMEOUT_MAX))
        return None

    def _poll_trigger(self, finished: threading.Event, reader: trigger.TriggerReader) -> None:
        vault = self._session_for_thread()
        pause = 0.0
        reported = ""
        while not finished.wait(pause):
            with self._changed:
                self._changed.wait_for(lambda: self._active or finished.is_set())
            if finished.is_set():
                break
            # Back off, unless the read succeeds.
            pause = min(max(2 * pause, trigger.PERIOD), TRIGGER_RETRY)
            try:
                if writes := reader.poll(vault):
                    self._schedule_triggered_reads(writes)
            except Cancelled:
                break
            except VaultError as error:
                if isinstance(error, VaultUnreachable):
                    pause = max(pause, error.retry_after)
                # Log each error once, and not during an outage, which the cycle reports.
                if str(error) != reported and not self._answers.down:
                    reported = str(error)
                    logger().warning(Event.TRIGGER_UNREADABLE, message=reported)
            except Exception as error:  # noqa: BLE001 - polling must survive any error
                logger().error(Event.VAULT_WATCH_FAILED, error=describe_traceback(error))
            else:
                pause = max(trigger.PERIOD, self._throttle.min_poll_gap(self._clock.boot()))
                reported = ""
        vault.close()

    def _schedule_triggered_reads(self, writes: trigger.WritesToTriggerPath) -> None:
        """Schedule the reads that the trigger requests at once, the named paths first."""
        named = self._trigger_writes.with_rotated_roles(
            trigger.sources_named_by(writes.names, self._units.sources)
        )
        with self._changed:
            now = self._clock.boot()
            requested = self._units.sources if writes.everything else named
            self._schedule.read_by(requested, now, first=False)
            self._schedule.read_by(named, 0.0)  # the earliest due time goes first
            self._schedule.retry_by(now)
            self._trigger_named.update(named)
            if any(source.leased for source in requested):
                self._lookups_requested = True  # a role's leases may have been revoked
            self._trigger_writes.add(writes.created, requested, now)
            self._changed.notify_all()
        logger().info(
            Event.TRIGGERED, message=f"reading {len(requested)} of {len(self._units.sources)} paths"
        )
        self._wake()

    def _read_unit(self, vault: Vault, unit: ReadUnit) -> None:
        """Read one unit. After an error, it is read again in the next period."""
        started = self._clock.boot()
        try:
            answers = read_unit(vault, unit, with_retries=self._answers.may_retry_at_once)
            if isinstance(answers, UnbatchedReason):
                self._schedule_sources_separately(unit, answers, started)
                return
            up = is_vault_up_judging_by_answers(vault, answers)
        except BaseException:
            # Otherwise the unit would stay in flight, and never be read again.
            with self._changed:
                self._schedule.record_answer(unit, started)
            raise
        with self._changed:
            now = self._clock.boot()
            is_news = self._store_answers(unit, answers, started, up=up)
            caller_waits = bool(self._stale)
            if started >= self._fresh_from:
                self._stale.difference_update(unit)  # an earlier request is not fresh enough
            self._schedule_next_read(unit, answers, started, now)
            answers_trigger = self._trigger_writes.close_completed(self._answers.was_read_since)
            wakes = is_news or answers_trigger
            # Paths that are read for the first time share one cycle: the loop is woken at
            # intervals, and once more when the last answer has arrived.
            is_due = self._answers.has_all_answers or now - self._woken_at >= FIRST_READ_WAKEUP_GAP
            if not wakes and not self._first_read_announced and is_due:
                wakes = True
                self._woken_at = now
                self._first_read_announced = self._answers.has_all_answers
            if self._answers.has_all_answers or caller_waits:
                self._answered.notify_all()
        if wakes:
            self._wake()

    def _store_answers(
        self, unit: ReadUnit, answers: AnswersBySource, started: float, *, up: bool
    ) -> bool:
        """Store the answers of one unit; return whether they should wake the loop."""
        now = self._clock.boot()
        changed = self._answers.changed_sources(answers)
        held_back_before = 0
        if changed:
            held_back_before = self._answers.held_back_count  # counting is too slow for every poll
        is_news = self._answers.store(answers, started, now, up=up)
        if changed and self._settings.poll_interval is None:  # a configured interval is kept
            self._recent.add(changed, now)
            # Slowed polls would not come upon a second change while the first is held back.
            enough = 1 if self.polls_slower_at_rest else 2
            if held_back_before < enough <= self._answers.held_back_count:
                # A restore or a new policy? Read every path before the hold-back expires.
                self._schedule.read_by(self._units.sources, now, first=False)
                self._changed.notify_all()
        if not self._trigger_named.isdisjoint(unit):
            # Whoever wrote the trigger is waiting for this path, so nothing is held back.
            self._trigger_named.difference_update(unit)
            is_news |= self._answers.release(inf)
        return is_news

    def _schedule_next_read(
        self, unit: ReadUnit, answers: AnswersBySource, started: float, now: float
    ) -> None:
        retry_after = self._answers.retry_after
        if self._answers.down:
            self._schedule.record_outage(unit, now, retry_after)
            return
        pause = 0.0  # only the listing of a tree has a minimum pause
        if any(isinstance(answer, PathList) for answer in answers.values()):
            pause = seconds_between_tree_listings(
                self._answers.extra_list_requests,
                self._schedule.count,
                self._schedule.period,
                self._settings.vault.max_rps,
            )
        self._schedule.record_answer(unit, started, pause)
        if retry_after:
            # the request to wait applies to all paths
            self._schedule.pause_until(now + retry_after)

        # A source that was forgotten while the request was in flight still has no answer.
        outdated = [source for source in unit if self._answers.is_outdated(source, started)]
        self._schedule.read_by(outdated, now)

        self._bring_next_read_forward(unit, answers, started)

    def _bring_next_read_forward(
        self, unit: ReadUnit, answers: AnswersBySource, started: float
    ) -> None:
        """Bring a unit's next read forward if it has just failed or changed, or is urgent."""
        first = unit.sources[0]
        failed = any(map(means_vault_unavailable, answers.values()))
        failed_before = first in self._failing
        if failed:
            self._failing.add(first)
        else:
            self._failing.discard(first)

        period: float | None
        if failed and failed_before:
            period = None  # a lasting error gets no extra requests
        elif failed:
            period = PATH_RETRY_SECONDS  # a first error may be transient
        elif first.is_renewed_by_vault:
            period = self._pace.urgent  # logins fail from the moment Vault rotates the role
        else:
            period = self._recent.period(unit, started)  # a correction may follow a change

        if period is not None and period < self._schedule.period_of(unit):
            self._schedule.read_by(unit, started + period, first=False)
            self._changed.notify_all()

    def _schedule_sources_separately(
        self, unit: ReadUnit, reason: UnbatchedReason, started: float
    ) -> None:
        """Schedule separate, immediate reads of sources that cannot be read together."""
        with self._changed:
            now = self._clock.boot()
            self._logins = self._vault.login_count
            self._units.mark_unlistable(unit, reason, now)
            self._schedule.record_answer(unit, started)
            self._rebuild_schedule(now)
            self._schedule.read_by(unit, 0.0)
            self._changed.notify_all()

    def _retry_folder_listings_if_due(self, now: float) -> None:
        """Try reading folders in one request again when that is due, or after a new login."""
        if self._units.next_retry_at == inf:
            return  # no folder is waiting for another try
        if self._vault.login_count != self._logins:
            # A new token may have a policy that allows the listing.
            self._logins = self._vault.login_count
            self._units.retry_all_folders()
            self._rebuild_schedule(now)
        elif now >= self._units.next_retry_at:
            self._rebuild_schedule(now)

    def _rebuild_schedule(self, now: float) -> None:
        """Recompute the units and their pace, and pass them on to the schedule."""
        units = self._units.units_at(now)
        load = PollLoad.of(units, lists=self._list_requests, lookups=self._lookups)
        self._pace = poll_periods_for(load, self._settings)
        self._schedule.set_units(units, self._pace.period, self._pace.brisk)
        self._answers.hold_back = _hold_back_seconds(self._pace.brisk)


def _hold_back_seconds(period: float) -> float:
    """Return the seconds for which to hold a change back, so that other paths are read too."""
    return min(period * 1.25, LONGEST_HOLD_BACK)

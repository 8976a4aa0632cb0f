"""Has mirrored values tried at their prechecks, and adds the results to the plan as label writes.

``decide/watched.py`` says what is tried, and ``controls.py`` what the results mean. This
is also the last gate before a rollback: it leaves the plan until its target has a fresh result. If
that is a refusal, the next decision withholds the target.
"""

import time
from dataclasses import dataclass, replace
from functools import partial
from math import inf

from bridge.apply.order import MIRROR_SECONDS
from bridge.apply.presented_values import fields_that_a_pass_tests, values_of
from bridge.apply.unwritten_results import UnwrittenResults
from bridge.apply.version_reader import ReadVersion, version_reader
from bridge.decide.context import Context, backoff_of
from bridge.decide.next_cycle.remember import MAX_PRECHECK_POLL
from bridge.decide.versions.controls import (
    Attempt,
    result_after,
    result_of,
    try_former_value,
    try_issued_credential,
    try_value_in_use,
)
from bridge.decide.watched import (
    LONG_INTERVAL,
    LatestTry,
    Watched,
    next_try_at,
    secrets_to_try_before,
    stored_logins,
    was_accepted,
    watched_values,
)
from bridge.errors import VaultError
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.probe import Precheck, PrecheckFailure
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.plan import Plan
from bridge.model.logins import Values, can_lock_account
from bridge.model.reasons import Reason
from bridge.model.versions.source import Source
from bridge.model.versions.tried import Tried, TryResult
from bridge.servers.precheck_runner import Permit, PrecheckRunner
from bridge.servers.runner import Try
from bridge.servers.vault import Vault

CONFIRM_AFTER = 2.0
"""Seconds between a refusal and the try that must confirm it."""


@dataclass(frozen=True, slots=True)
class _Started:
    """A try that has begun, with the fields that its pass would test."""

    watched: Watched
    attempt: Try[tuple[Tried, bool]]
    tests: frozenset[str]
    at: float


class ValueWatcher:
    """Starts the tries that are due, and takes their results."""

    def __init__(self, vault: Vault, runner: PrecheckRunner) -> None:
        self._vault = vault
        self._runner = runner
        self._inputs: object = None
        self._watched: list[Watched] = []
        self._started: dict[tuple[str, str], _Started] = {}
        self._shared: dict[object, Try[tuple[Tried, bool]]] = {}
        self._latest: dict[tuple[str, str], LatestTry] = {}
        self._unwritten = UnwrittenResults()
        self._recalled: set[Source] = set()

    def forget_results(self) -> None:
        """Drop what another leader may have outdated."""
        self._inputs, self._started, self._latest = None, {}, {}
        self._unwritten = UnwrittenResults()
        self._recalled = set()
        self._runner.forget_accounts()

    def with_tries(self, plan: Plan, context: Context) -> Plan:
        """Start the due tries; return the plan with their results, less what must wait for one."""
        inputs = context.desired, context.swarm, plan.chains
        if inputs != self._inputs:  # an idle cycle must not build the list again
            self._inputs, self._watched = inputs, watched_values(plan, context)
            keys = {each.key for each in self._watched}
            self._latest = {key: latest for key, latest in self._latest.items() if key in keys}
            self._unwritten.drop_outdated(context)
        if not (self._watched or self._unwritten or self._started):
            return plan
        self._take_results(context)
        due_at = self._start_due_tries(context)
        writes = self._unwritten.take_label_writes(context)
        notes = [(note,) for note in writes if not backoff_of(note, context)]
        plan = self._without_chains_that_wait(plan, context)
        wake_at = min(plan.wake_at or inf, due_at)
        return replace(
            plan, chains=(*notes, *plan.chains), wake_at=None if wake_at == inf else wake_at
        )

    def _without_chains_that_wait(self, plan: Plan, context: Context) -> Plan:
        """Also give the plan a wait for each try that must end before `sync` does."""
        unfinished = [each for each in self._watched if self._is_unfinished(each, context)]
        gated = {each.secret.name for each in unfinished if each.is_urgent}
        chains = (c for c in plan.chains if gated.isdisjoint(secrets_to_try_before(c, context)))
        awaited = (each for each in unfinished if each.is_urgent or not self._runner.keeps_running)
        waits = dict.fromkeys(map(_wait_for, awaited))
        return replace(plan, chains=tuple(chains), holds=(*plan.holds, *waits))

    def _result_of(self, watched: Watched) -> Tried | None:
        version = watched.version
        if login := self._runner.issued.of(version):
            at = version.created  # so that it is first tried after one interval
            return replace(login.tried, at=at) if login.key == watched.precheck.key else None
        return self._unwritten.of(version).get(watched.precheck.key)

    def _due_at(self, watched: Watched, now: float) -> float:
        version = watched.version
        if version.leased and not self._runner.issued.of(version):
            return inf
        latest = self._latest.get(watched.key)
        repeats = self._runner.keeps_running
        return next_try_at(watched, self._result_of(watched), latest, now, repeats=repeats)

    def _is_unfinished(self, watched: Watched, context: Context) -> bool:
        # A rollback is decided by the label, but only a refusal matters to it.
        results = watched.version.tried.get(watched.precheck.key), self._result_of(watched)
        is_unwritten = len({bool(each and each.is_refused) for each in results}) > 1
        is_running = watched.key in self._started
        return (
            (is_unwritten and watched.is_urgent)
            or is_running
            or self._due_at(watched, context.now) <= context.now
        )

    # --- tries -----------------------------------------------------------------------------------

    def _start_due_tries(self, context: Context) -> float:
        """Return when to look again. A try that times out does not wake the loop."""
        read, clock = version_reader(self._vault), self._runner.runner.clock
        deadline, due_at = clock() + MIRROR_SECONDS, inf
        waiting = {id(started.attempt) for started in self._started.values()}
        self._shared = {key: each for key, each in self._shared.items() if id(each) in waiting}
        is_vault_away = any((context.vault.unreachable_message, context.vault.login_refused))
        for watched in self._watched:
            if watched.key in self._started:
                continue
            at = self._due_at(watched, context.now)
            if at > context.now or clock() >= deadline:
                due_at = min(due_at, at)
            elif watched.is_urgent or self._runner.has_room(watched.precheck):
                has_values = watched.version.leased or not is_vault_away
                if not (has_values and self._start(watched, context, read)):
                    # A sealed Vault is reported as such, and changes no result.
                    is_vault_away = is_vault_away or not self._vault.is_up()
                    self._note_try(watched, context.now, is_silent=True)
                    due_at = min(due_at, self._due_at(watched, context.now))
        return min(due_at, context.now + MAX_PRECHECK_POLL) if self._started else due_at

    def _start(self, watched: Watched, context: Context, read: ReadVersion) -> bool:
        """Begin a try; return False if Vault is away."""
        version, before = watched.version, self._result_of(watched)
        secret, login = watched.secret, self._runner.issued.of(version)
        try:
            self._recall_logins(watched.secret, context, read)
            values = login.values if login else values_of(watched.writes, secret, context, read)
            control = values_of(watched.control, secret, context, read)
            is_tested = before is not None and before.result == TryResult.PASSED
            tests = (
                frozenset[str]() if is_tested else fields_that_a_pass_tests(watched, context, read)
            )
        except VaultError:
            return False
        if values is None or (watched.is_former and control is None):
            found = Tried(result=TryResult.NO_ANSWER, message="a version cannot be read from Vault")
            self._store(watched, found, frozenset(), context.now)
            return True

        has_passed = bool(before and before.has_passed)
        may_lock = bool(before and before.may_lock)
        permit = Permit(values, watched.occasion or None, may_lock, not watched.is_former)
        digests = (self._runner.digest_of(watched.precheck, each) for each in (values, control))
        key = *digests, watched.is_former, has_passed, permit.occasion
        if key not in self._shared:
            experiment = partial(_experiment, watched, values, control, has_passed=has_passed)
            self._shared[key] = self._runner.start(
                watched.precheck, experiment, result_of, None if login else permit
            )
        self._started[watched.key] = _Started(watched, self._shared[key], tests, context.now)
        return True

    def _recall_logins(self, secret: DesiredSecret, context: Context, read: ReadVersion) -> None:
        if secret.source in self._recalled:
            return
        for entry, precheck, writes, is_refused in stored_logins(secret, context):
            if values := values_of(writes, entry, context, read):
                self._runner.assume_login(precheck, values, is_refused=is_refused)
        self._recalled.add(secret.source)

    def _take_results(self, context: Context) -> None:
        # Lost users are reported together, so that a service gets all replacements in one update.
        running = (each.watched for each in self._started.values() if each.attempt.is_running)
        queued = (
            each
            for each in self._watched
            if each.version.leased and each.key not in self._started
            if self._due_at(each, context.now) <= context.now
        )
        busy = {each.precheck for each in (*running, *queued) if each.version.leased}
        for key, started in tuple(self._started.items()):
            if not (started.attempt.is_running or started.watched.precheck in busy):
                del self._started[key]
                found, may_lock = started.attempt.result()
                version = context.swarm.version_by_id.get(key[0])
                if version and not version.is_gone:
                    watched = replace(started.watched, version=version)
                    found = replace(found, may_lock=may_lock)
                    self._store(watched, found, started.tests, started.at)

    def _store(self, watched: Watched, found: Tried, tests: frozenset[str], now: float) -> None:
        version, before = watched.version, self._result_of(watched)
        self._note_try(watched, now, is_silent=found.result == TryResult.NO_ANSWER)
        after = result_after(before, found, now, is_dated=watched.interval(found) >= LONG_INTERVAL)
        if login := self._runner.issued.of(version):
            login.key, login.tried = watched.precheck.key, after
            if before is None or before.result != after.result:
                self._runner.runner.wake()  # this cycle was decided without it
        elif after != before and not version.leased:
            self._unwritten.put(version, watched.precheck.key, after, tests)

    def _note_try(self, watched: Watched, now: float, *, is_silent: bool) -> None:
        key = watched.key
        earlier = self._latest[key].silences if key in self._latest else 0
        silences = earlier + 1 if is_silent else 0
        self._latest[key] = LatestTry(watched, now, silences)


def _experiment(
    watched: Watched, values: Values, control: Values | None, attempt: Attempt, *, has_passed: bool
) -> Tried:
    def confirm(precheck: Precheck, values: Values) -> PrecheckFailure | None:
        time.sleep(CONFIRM_AFTER)
        return attempt(precheck, values)

    precheck = watched.precheck
    if watched.version.leased:
        return try_issued_credential(precheck, values, attempt, confirm, has_passed=has_passed)
    if watched.is_former and control:
        return try_former_value(precheck, values, control, attempt)
    repeat = None if can_lock_account(precheck) else confirm
    return try_value_in_use(
        precheck,
        values,
        control,
        attempt,
        has_passed=has_passed,
        was_accepted=has_passed or was_accepted(watched.version, precheck),
        confirm=repeat,
    )


def _wait_for(watched: Watched) -> Hold:
    message = f"{watched.version.name} is being tried at {watched.precheck}"
    return Hold(secret=watched.secret.name, reason=Reason.VERIFYING, message=message, waits=True)

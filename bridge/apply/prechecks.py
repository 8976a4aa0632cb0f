"""Has a new KV version tried at its prechecks, before the action that mirrors it takes effect.

The action starts the tries, and ends without effect. It is repeated until it finds their results.
Only the threads keep the value. A precheck of unchanged fields is not run, and secrets share their
tries, since each failed login brings an account nearer to its lock-out.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial

from bridge.apply.damage import Fields
from bridge.apply.presented_values import tested_fields, values_of
from bridge.apply.version_reader import ReadVersion, read_kv_fields
from bridge.decide.context import Context
from bridge.decide.versions.controls import Attempt, differs, result_of, try_with_controls
from bridge.decide.versions.presented import values_as_delivered
from bridge.decide.versions.try_results import labels_of_results
from bridge.decide.watched import Writes
from bridge.errors import VaultRefused
from bridge.model.configuration.probe import Precheck, PrecheckFailure, digest_of_prechecks
from bridge.model.content.fields import leaves_of
from bridge.model.cycle.actions import CreateSecret, DuePrechecks
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.logins import Values, can_lock_account
from bridge.model.reasons import Reason
from bridge.model.stored.refusals import ContentVerdict, PrecheckTries
from bridge.model.versions.source import Identity
from bridge.model.versions.tried import Tried, TryResult
from bridge.servers.precheck_runner import Permit, PrecheckRunner
from bridge.servers.runner import Try

MAX_AGE = 120.0
"""Seconds from its start for which a try counts, if its action is not repeated meanwhile."""


@dataclass(frozen=True, slots=True)
class _SharedTry:
    """One experiment at one server. The secrets that read the same write and fields share it.

    Attributes:
        value: The keyed digest of the precheck and its fields.
        waiting: The secrets that have yet to take its result.
        answered: Those that have taken it, and need a new try when they ask again.
    """

    identity: Identity
    value: bytes
    attempt: Try[tuple[PrecheckFailure | None, bool]]
    waiting: set[str] = field(default_factory=set)
    answered: set[str] = field(default_factory=set)


class Prechecker:
    """Keeps the recent tries, and the keyed digests of the values that were refused.

    The stored verdict is about one write. The digests recognise its value in a later one, even if
    that write is deleted, or a damaged one has come in between.
    """

    def __init__(self, runner: PrecheckRunner) -> None:
        self._runner = runner
        self._tries: dict[tuple[Identity, bytes], _SharedTry] = {}
        self._refusals: dict[bytes, PrecheckFailure] = {}

    def outcome_while_waiting(self, action: CreateSecret) -> Outcome | None:
        """Return an outcome if the action's try is running or must queue, so Vault is not read."""
        if action.prechecks is None:
            return None
        oldest = self._runner.runner.clock() - MAX_AGE
        self._tries = {key: t for key, t in self._tries.items() if t.attempt.began >= oldest}
        tries = self._tries.values()
        own = [t for t in tries if t.identity == action.identity and action.secret in t.waiting]
        if own:
            must_wait = any(each.attempt.is_running for each in own)
        else:
            must_wait = not all(map(self._runner.has_room, action.prechecks.prechecks))
        return _waiting(action, action.prechecks.prechecks) if must_wait else None

    def labels_or_outcome(
        self, action: CreateSecret, fields: Fields, context: Context, read: ReadVersion
    ) -> dict[str, str] | Outcome:
        """Return the labels with which a version may be mirrored, or else the action's outcome.

        Raises ``VaultError``.
        """
        due = action.prechecks
        if due is None:
            return {}
        if verdict := _repeated_refusal(action, due, fields, read):
            return Outcome(action, Result.REFUSED, verdict.message, verdict)
        entries = context.desired.secrets_by_source[action.identity.source]
        secret = next(each for each in entries if each.name == action.secret)
        unchanged = _unchanged_fields(due, fields, action.content.shape, read)
        values = values_as_delivered(fields, secret, context.desired)
        in_use = values_of(Writes.of(due.control), secret, context, read)
        tries = {
            precheck: self._shared_or_new_try(action, due, precheck, values, in_use)
            for precheck in due.prechecks
            if not precheck.fields <= unchanged
        }
        if any(action.secret not in each.waiting for each in tries.values()):
            for each in tries.values():
                each.waiting.add(action.secret)
            return _waiting(action, tries)

        failures = {precheck: self._take(each, action) for precheck, each in tries.items()}
        if held := {
            p: failure for p, failure in failures.items() if failure and _holds(failure, due)
        }:
            return _held(action, due, held)
        passed = _passed(due, failures)
        tested = tested_fields(passed, fields, secret, due.worked, context, read)
        tested -= _fields_of(set(due.prechecks).difference(passed))
        return labels_of_results(_results(due, failures, context.now), tested)

    def _shared_or_new_try(
        self,
        action: CreateSecret,
        due: DuePrechecks,
        precheck: Precheck,
        values: Values,
        in_use: Values | None,
    ) -> _SharedTry:
        # Two secrets may deliver one field differently, as with `decode`.
        digest = self._runner.digest_of(precheck, values)
        key = action.identity, digest
        if key not in self._tries or action.secret in self._tries[key].answered:
            control = due.control.tried.get(precheck.key) if due.control else None
            experiment = partial(_experiment, precheck, values, in_use, control)
            permit = _permit(action, due, values)
            attempt = self._runner.start(precheck, experiment, lambda failure: failure, permit)
            self._tries[key] = _SharedTry(action.identity, digest, attempt)
        return self._tries[key]

    def _take(self, shared: _SharedTry, action: CreateSecret) -> PrecheckFailure | None:
        """Return why a try has failed. Only a passed try takes a value's refusal back."""
        shared.waiting.remove(action.secret)
        shared.answered.add(action.secret)
        failure, may_lock = shared.attempt.result()
        if failure is None or failure.is_blind:
            self._refusals.pop(shared.value, None)
            return failure
        if failure.is_refusal:
            self._refusals[shared.value] = failure
        return replace(self._refusals.get(shared.value, failure), may_lock=may_lock)


def _permit(action: CreateSecret, due: DuePrechecks, values: Values) -> Permit:
    """The write and `retry` each ask for one answered login. Further tries ask for none."""
    own = due.failure if due.failure and due.failure.identity == action.identity else None
    tries = own.tries if own else None
    if tries and tries.count and (tries.is_answered or tries.may_lock):
        return Permit(values, None, tries.may_lock)
    return Permit(values, (action.identity, tries and tries.at), was_refused=False)


def _experiment(
    precheck: Precheck, new: Values, in_use: Values | None, control: Tried | None, attempt: Attempt
) -> PrecheckFailure | None:
    def attempt_unless_known(precheck: Precheck, values: Values) -> PrecheckFailure | None:
        if values is in_use and control and control.fails and can_lock_account(precheck):
            return PrecheckFailure(control.message, is_refusal=True)
        return attempt(precheck, values)

    has_worked = control is not None and control.has_passed
    return try_with_controls(precheck, new, in_use, attempt_unless_known, has_worked=has_worked)


def _holds(failure: PrecheckFailure, due: DuePrechecks) -> bool:
    if failure.is_blind:
        return False  # the value goes out as untested, as it would without a precheck
    return failure.is_refusal or not (due.is_approved if failure.may_lock else due.may_go_untested)


def _equal_fields(fields: Fields, former: Fields | None) -> set[str]:
    new, old = ({**each, **leaves_of(each)} for each in (fields, former or {}))
    return {name for name, value in old.items() if new.get(name) == value}


def _unchanged_fields(due: DuePrechecks, fields: Fields, shape: str, read: ReadVersion) -> set[str]:
    """Return the fields that need no try, since services have worked with just these values.

    A version with other settings may have read other fields. And the server may have dropped the
    value that worked for that of the newest version.
    """
    if due.worked is None or due.newest is None or due.worked.shape != shape:
        return set()
    worked, newest = (read_kv_fields(each, read) for each in (due.worked, due.newest))
    return _equal_fields(fields, worked) & _equal_fields(fields, newest)


def _passed(
    due: DuePrechecks, failures: Mapping[Precheck, PrecheckFailure | None]
) -> list[Precheck]:
    """Return the prechecks that have accepted their fields, now or in the same value before."""
    earlier = due.worked.prechecked & due.newest.prechecked if due.worked and due.newest else set()
    return [
        precheck
        for precheck in due.prechecks
        if (failures[precheck] is None if precheck in failures else precheck.fields <= earlier)
    ]


def _results(
    due: DuePrechecks, failures: Mapping[Precheck, PrecheckFailure | None], now: float
) -> dict[str, Tried]:
    """A precheck of unchanged fields keeps the result of the version before."""
    results = {p.key: replace(result_of(failure), at=now) for p, failure in failures.items()}
    for key in (precheck.key for precheck in due.prechecks):
        if due.newest and (tried := due.newest.tried.get(key)) and tried.result != TryResult.DEAD:
            results.setdefault(key, replace(tried, has_control=False))
    return results


def _repeated_refusal(
    action: CreateSecret, due: DuePrechecks, fields: Fields, read: ReadVersion
) -> ContentVerdict | None:
    """Return an earlier write's verdict for this one, if it still has a value that was refused."""
    earlier = due.failure
    if not (earlier and earlier.tries) or earlier.identity == action.identity:
        return None
    try:
        former = read(earlier.identity)
    except VaultRefused:
        return None  # it is deleted, so the value counts as new
    if former is None:
        return None
    new, old = ({**each, **leaves_of(each)} for each in (fields, former))
    repeated = {
        position: precheck
        for position, precheck in enumerate(due.prechecks)
        if position in earlier.tries.refused and not differs(precheck, new, old)
    }
    if not repeated:
        return None
    message = earlier.message
    if tuple(repeated) != earlier.tries.refused:  # the message may be about a corrected field
        servers = ", ".join(map(str, repeated.values()))
        message = f"{servers} has refused the same value in version {earlier.identity.version}"
    tries = replace(earlier.tries, refused=tuple(repeated))
    return replace(earlier, identity=action.identity, message=message, tries=tries)


def _fields_of(prechecks: Iterable[Precheck]) -> set[str]:
    return {name for precheck in prechecks for name in precheck.fields}


def _waiting(action: CreateSecret, prechecks: Iterable[Precheck]) -> Outcome:
    servers = ", ".join(dict.fromkeys(map(str, prechecks)))
    message = f"version {action.identity.version} is being tried at {servers}"
    return Outcome(action, Result.MOVED, message, reason=Reason.VERIFYING)


def _refusing_positions(
    due: DuePrechecks, failures: Mapping[Precheck, PrecheckFailure], before: PrecheckTries
) -> tuple[int, ...]:
    return tuple(
        position
        for position, precheck in enumerate(due.prechecks)
        if precheck in failures and (failures[precheck].is_refusal or position in before.refused)
    )


def _held(
    action: CreateSecret, due: DuePrechecks, failures: Mapping[Precheck, PrecheckFailure]
) -> Outcome:
    """Return the outcome of a failed try. A server that goes away takes no refusal back."""
    earlier = due.failure if due.failure and due.failure.identity == action.identity else None
    tries = (earlier and earlier.tries) or PrecheckTries(digest=digest_of_prechecks(due.prechecks))
    refused = _refusing_positions(due, failures, tries)
    worst = max(failures.values(), key=lambda failure: (failure.is_refusal, failure.is_answer))
    message = earlier.message if earlier and refused and not worst.is_refusal else worst.message
    count = 0 if refused and not tries.refused else tries.count
    verdict = ContentVerdict(
        action.identity,
        action.content.shape,
        Reason.PRECHECK_FAILED,
        message,
        tries=replace(
            tries,
            count=count + 1,
            refused=refused,
            may_lock=any(f.may_lock for f in failures.values()),
            is_answered=bool(refused) or worst.says_no,
        ),
    )
    return Outcome(action, Result.REFUSED, message, verdict)

"""Runs the prechecks of new KV versions in threads, so that no cycle waits for a server (I8).

The action that mirrors a version starts them, and ends without effect. It is repeated until it
finds their results. Only the threads keep the value. A precheck of unchanged fields is not run, and
secrets share their tries, since each failed login brings an account nearer to its lock-out.
"""

import hmac
import json
import secrets
import threading
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field, replace

from bridge.apply.damage import Fields, RenderedVersion
from bridge.apply.version_reader import ReadVersion, read_kv_fields
from bridge.decide.versions.controls import try_with_controls
from bridge.errors import ContentRefused, VaultRefused
from bridge.model.configuration.desired import TrailingNewline
from bridge.model.configuration.probe import Engine, Precheck, PrecheckFailure, digest_of_prechecks
from bridge.model.content.fields import fields_as_strings, leaves_of
from bridge.model.content.payload import leaves_used, render_files
from bridge.model.cycle.actions import CreateSecret, DuePrechecks
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.refusals import ContentVerdict, PrecheckTries
from bridge.model.versions.labels import PRECHECKED
from bridge.model.versions.source import Identity
from bridge.runtime.cancellation import start_in_thread
from bridge.servers.prechecks import try_value
lazy from bridge.model.content.template import fields_trimmed_by_template

MAX_SECONDS = 30.0
"""Seconds after which a server that keeps the connection busy counts as not answering."""

MAX_AGE = 120.0
"""Seconds from its start for which a try counts, if its action is not repeated meanwhile."""

MAX_PARALLEL = 4
"""Most tries at one server at a time. A script may write hundreds of paths at once."""


@dataclass(frozen=True, slots=True)
class _Try:
    """One try at one server. The secrets that read the same write and fields share it.

    Attributes:
        value: The keyed digest of the precheck's fields.
        lock: That of the account which it logs in to.
        waiting: The secrets that have yet to take its result.
        answered: Those that have taken it, and need a new try when they ask again.
    """

    identity: Identity
    precheck: Precheck
    result: Future[PrecheckFailure | None]
    began: float
    value: bytes
    lock: threading.Lock = field(kw_only=True)
    waiting: set[str] = field(default_factory=set, kw_only=True)
    answered: set[str] = field(default_factory=set, kw_only=True)


class Prechecker:
    """Keeps the recent tries, and the keyed digests of the values that were refused.

    The stored verdict is about one write. The digests recognise its value in a later one, even if
    that write is deleted, or a damaged one has come in between.

    Args:
        clock: Monotonic seconds.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._key = secrets.token_bytes()
        self._tries: dict[tuple[Identity, Precheck, bytes], _Try] = {}
        self._accounts: dict[object, threading.Lock] = defaultdict(threading.Lock)
        self._refusals: dict[tuple[Precheck, bytes], PrecheckFailure] = {}

    def outcome_while_waiting(self, action: CreateSecret) -> Outcome | None:
        """Return an outcome if the action's try is running or must queue, so Vault is not read."""
        if action.prechecks is None:
            return None
        now = self._clock()
        self._tries = {key: t for key, t in self._tries.items() if now <= t.began + MAX_AGE}
        tries = self._tries.values()
        own = [t for t in tries if t.identity == action.identity and action.secret in t.waiting]
        if own:
            must_wait = any(map(self._is_running, own))
        else:
            busy = [(t.precheck.host, t.precheck.port) for t in tries if self._is_running(t)]
            servers = ((p.host, p.port) for p in action.prechecks.prechecks)
            must_wait = max(map(busy.count, servers)) >= MAX_PARALLEL
        return _waiting(action, action.prechecks.prechecks) if must_wait else None

    def labels_or_outcome(
        self, action: CreateSecret, version: RenderedVersion, read: ReadVersion
    ) -> dict[str, str] | Outcome:
        """Return the labels with which a version may be mirrored, or else the action's outcome.

        Raises ``VaultError``.
        """
        due = action.prechecks
        if due is None:
            return {}
        if verdict := _repeated_refusal(action, due, version.fields, read):
            return Outcome(action, Result.REFUSED, verdict.message, verdict)
        unchanged = _unchanged_fields(due, version, read)
        values, in_use = _values_as_delivered(version), _values_in_use(due, version, read)
        tries = {
            precheck: self._shared_or_new_try(action, precheck, values, in_use)
            for precheck in due.prechecks
            if not precheck.fields <= unchanged
        }
        if any(action.secret not in each.waiting for each in tries.values()):
            for each in tries.values():
                each.waiting.add(action.secret)
            return _waiting(action, tries)

        failures = {}
        for precheck, each in tries.items():
            each.waiting.remove(action.secret)
            each.answered.add(action.secret)
            if failure := self._failure_or_earlier_refusal(each):
                failures[precheck] = failure
        if held := {p: failure for p, failure in failures.items() if _holds(failure, due)}:
            return _held(action, due, held)
        passed = _passed_fields(due, tries, failures)
        is_testable = _differs_only_in_values(due, version, passed, read)
        return {PRECHECKED: json.dumps(sorted(passed))} if passed and is_testable else {}

    def _shared_or_new_try(
        self,
        action: CreateSecret,
        precheck: Precheck,
        values: Mapping[str, str],
        in_use: Mapping[str, str] | None,
    ) -> _Try:
        # Two secrets may deliver one field differently, as with `decode`.
        text = json.dumps([values.get(name) for name in sorted(precheck.fields)])
        key = (action.identity, precheck, hmac.digest(self._key, text.encode(), "sha256"))
        if key not in self._tries or action.secret in self._tries[key].answered:
            account = precheck.host, precheck.port, precheck.user or values.get(precheck.user_field)
            # Two secrets' refused logins must not follow each other either.
            lock = threading.Lock() if precheck.engine == Engine.HTTP else self._accounts[account]
            ahead = [
                t.result
                for t in self._tries.values()
                if t.lock is lock and t.identity == action.identity and not t.answered
            ]

            def run() -> PrecheckFailure | None:
                for failure in (each.result() for each in ahead if not each.exception()):
                    if failure and failure.may_lock:
                        return replace(failure, is_refusal=False)
                with lock:
                    return try_with_controls(precheck, values, in_use, try_value)

            result = start_in_thread(run)
            self._tries[key] = _Try(
                action.identity, precheck, result, self._clock(), key[-1], lock=lock
            )
        return self._tries[key]

    def _failure_or_earlier_refusal(self, attempt: _Try) -> PrecheckFailure | None:
        """Return why a try has failed. Only a passed try takes a value's refusal back."""
        key = attempt.precheck, attempt.value
        failure = _failure_of(attempt.precheck, attempt.result)
        if failure is None or failure.is_blind:
            self._refusals.pop(key, None)
            return failure
        if failure.is_refusal:
            self._refusals[key] = failure
        return replace(self._refusals.get(key, failure), may_lock=failure.may_lock)

    def _is_running(self, attempt: _Try) -> bool:
        return not attempt.result.done() and self._clock() <= attempt.began + MAX_SECONDS


def _holds(failure: PrecheckFailure, due: DuePrechecks) -> bool:
    if failure.is_blind:
        return False  # the value goes out as untested, as it would without a precheck
    return failure.is_refusal or not (due.is_approved if failure.may_lock else due.may_go_untested)


def _values_in_use(
    due: DuePrechecks, version: RenderedVersion, read: ReadVersion
) -> dict[str, str] | None:
    fields = read_kv_fields(due.worked, read) if due.worked else None
    with suppress(ContentRefused):  # it was made with other settings
        if fields:
            files = render_files(fields, version.content)
            return _values_as_delivered(replace(version, fields=fields, files=files))
    return None


def _equal_fields(fields: Fields, former: Fields | None) -> set[str]:
    new, old = ({**each, **leaves_of(each)} for each in (fields, former or {}))
    return {name for name, value in old.items() if new.get(name) == value}


def _unchanged_fields(due: DuePrechecks, version: RenderedVersion, read: ReadVersion) -> set[str]:
    """Return the fields that need no try, since services have worked with just these values.

    A version with other settings may have read other fields. And the server may have dropped the
    value that worked for that of the newest version.
    """
    if due.worked is None or due.worked.shape != version.content.shape:
        return set()
    worked, newest = (read_kv_fields(each, read) for each in (due.worked, due.newest))
    return _equal_fields(version.fields, worked) & _equal_fields(version.fields, newest)


def _passed_fields(
    due: DuePrechecks, tried: Collection[Precheck], failed: Collection[Precheck]
) -> set[str]:
    """Return the fields that all their prechecks have accepted, now or in the same value before."""
    earlier = due.worked.prechecked & due.newest.prechecked if due.worked else frozenset()
    skipped = _fields_of(precheck for precheck in due.prechecks if precheck not in tried)
    return _fields_of(due.prechecks) - _fields_of(failed) - (skipped - earlier)


def _differs_only_in_values(
    due: DuePrechecks, version: RenderedVersion, passed: Collection[str], read: ReadVersion
) -> bool:
    """Return False for a format that has not worked yet, or a removed field: no try tests those."""
    worked, content = due.worked, version.content
    if worked is None:
        return content.field in passed  # the file is that field alone
    if worked.shape not in ("", content.shape):
        return False
    had = worked.fields.dates if worked.fields else leaves_of(read_kv_fields(worked, read) or {})
    return leaves_used(content, had) <= {*version.fields, *leaves_of(version.fields)}


def _has_same_values(precheck: Precheck, fields: Fields, former: Fields) -> bool:
    new, old = ({**each, **leaves_of(each)} for each in (fields, former))
    return all(new.get(name) == old.get(name) for name in precheck.fields)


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
    repeated = {
        position: precheck
        for position, precheck in enumerate(due.prechecks)
        if position in earlier.tries.refused and _has_same_values(precheck, fields, former)
    }
    if not repeated:
        return None
    message = earlier.message
    if tuple(repeated) != earlier.tries.refused:  # the message may be about a corrected field
        servers = ", ".join(map(str, repeated.values()))
        message = f"{servers} has refused the same value in version {earlier.identity.version}"
    tries = replace(earlier.tries, refused=tuple(repeated))
    return replace(earlier, identity=action.identity, message=message, tries=tries)


def _values_as_delivered(version: RenderedVersion) -> dict[str, str]:
    """Return the fields, decoded and without a newline where the secret's settings say so."""
    values = fields_as_strings({**version.fields, **leaves_of(version.fields)})
    if version.content.field and version.content.trailing_newline == TrailingNewline.STRIP:
        # The entry of a user tries its password too, which another entry strips in the same way.
        values = {name: text.rstrip("\r\n") for name, text in values.items()}
    for file, content in version.content.by_file.items():
        if content.field and (content.decode or content.trailing_newline != TrailingNewline.KEEP):
            text = version.files[file].reveal().decode(errors="replace")
            is_kept = content.trailing_newline == TrailingNewline.KEEP
            values[content.field] = text if is_kept else text.rstrip("\r\n")
        if content.template:
            trimmed = fields_trimmed_by_template(content.template) & values.keys()
            values |= {name: values[name].strip() for name in trimmed}
    return values


def _failure_of(
    precheck: Precheck, result: Future[PrecheckFailure | None]
) -> PrecheckFailure | None:
    if result.done() and not result.exception():
        return result.result()
    # The text of an unexpected error may have the value.
    cause = type(result.exception()).__name__ if result.done() else "it did not answer in time"
    return PrecheckFailure(f"it could not be tried at {precheck}: {cause}", is_refusal=False)


def _fields_of(prechecks: Iterable[Precheck]) -> set[str]:
    return {name for precheck in prechecks for name in precheck.fields}


def _waiting(action: CreateSecret, prechecks: Iterable[Precheck]) -> Outcome:
    servers = ", ".join(dict.fromkeys(map(str, prechecks)))
    message = f"version {action.identity.version} is being tried at {servers}"
    return Outcome(action, Result.MOVED, message, reason=Reason.VERIFYING)


def _held(
    action: CreateSecret, due: DuePrechecks, failures: Mapping[Precheck, PrecheckFailure]
) -> Outcome:
    """Return the outcome of a failed try. A server that goes away takes no refusal back."""
    earlier = due.failure if due.failure and due.failure.identity == action.identity else None
    tries = (earlier and earlier.tries) or PrecheckTries(digest=digest_of_prechecks(due.prechecks))
    refused = tuple(
        position
        for position, precheck in enumerate(due.prechecks)
        if precheck in failures and (failures[precheck].is_refusal or position in tries.refused)
    )
    worst = max(failures.values(), key=lambda failure: failure.is_refusal)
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
        ),
    )
    return Outcome(action, Result.REFUSED, message, verdict)

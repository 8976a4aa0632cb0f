"""Runs the prechecks of new KV versions in threads, so that no cycle waits for a server (I8).

The action that mirrors a version starts them, and ends without effect. It is repeated until it
finds their results. Only the threads keep the value.
"""

import json
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from dataclasses import dataclass, replace
from functools import partial

from bridge.apply.damage import Fields, RenderedVersion
from bridge.apply.version_reader import ReadVersion, read_kv_fields
from bridge.model.configuration.desired import TrailingNewline
from bridge.model.configuration.probe import Precheck, digest_of_prechecks
from bridge.model.content.fields import fields_as_strings
from bridge.model.cycle.actions import CreateSecret, DuePrechecks
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.refusals import ContentVerdict, PrecheckTries
from bridge.model.versions.labels import PRECHECKED
from bridge.model.versions.source import Identity
from bridge.runtime.cancellation import start_in_thread
from bridge.servers.prechecks import PrecheckFailure, try_value

MAX_SECONDS = 30.0
"""Seconds after which a server that keeps the connection busy counts as not answering."""

MAX_AGE = 120.0
"""Seconds from its start for which a try counts, if its action is not repeated meanwhile."""

MAX_PARALLEL = 4
"""Most tries at one server at a time. A script may write hundreds of paths at once."""


@dataclass(frozen=True, slots=True)
class _Try:
    identity: Identity
    results: Mapping[Precheck, Future[PrecheckFailure | None]]
    began: float


class Prechecker:
    """Keeps the running try of each secret.

    Args:
        clock: Monotonic seconds.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._tries: dict[str, _Try] = {}

    def outcome_while_waiting(self, action: CreateSecret) -> Outcome | None:
        """Return an outcome if the action's try is running or must queue, so Vault is not read."""
        if action.prechecks is None:
            return None
        if own := self._try_of(action, action.prechecks):
            must_wait = bool(self._unanswered(own))
        else:
            busy = [(p.host, p.port) for t in self._tries.values() for p in self._unanswered(t)]
            servers = ((p.host, p.port) for p in action.prechecks.prechecks)
            must_wait = max(map(busy.count, servers)) >= MAX_PARALLEL
        return _waiting(action, action.prechecks) if must_wait else None

    def labels_or_outcome(
        self, action: CreateSecret, version: RenderedVersion, read: ReadVersion
    ) -> dict[str, str] | Outcome:
        """Return the labels with which a version may be mirrored, or else the action's outcome.

        Raises ``VaultError``.
        """
        due = action.prechecks
        if due is None:
            return {}
        own = self._try_of(action, due)
        if own is None:
            values = _values_as_delivered(version)
            results = {p: start_in_thread(partial(try_value, p, values)) for p in due.prechecks}
            self._tries[action.secret] = _Try(action.identity, results, self._clock())
            return _waiting(action, due)

        answers = ((precheck, _failure_of(precheck, r)) for precheck, r in own.results.items())
        failures = {precheck: failure for precheck, failure in answers if failure}
        former = read_kv_fields(due.in_use, read) if failures else None
        del self._tries[action.secret]
        if failure := _failure_that_holds(failures, due, version.fields, former or {}):
            return _held(action, due, failure)
        passed = _fields_of(due.prechecks) - _fields_of(failures)
        has_same_rules = due.in_use.shape in ("", action.content.shape)  # none tests a new template
        return {PRECHECKED: json.dumps(sorted(passed))} if passed and has_same_rules else {}

    def _try_of(self, action: CreateSecret, due: DuePrechecks) -> _Try | None:
        own = self._tries.get(action.secret)
        if own is None or self._clock() > own.began + MAX_AGE:
            return None
        is_same = own.identity == action.identity and own.results.keys() == set(due.prechecks)
        return own if is_same else None

    def _unanswered(self, attempt: _Try) -> list[Precheck]:
        if self._clock() > attempt.began + MAX_SECONDS:
            return []
        return [precheck for precheck, result in attempt.results.items() if not result.done()]


def _values_as_delivered(version: RenderedVersion) -> dict[str, str]:
    """Return the fields, decoded and without a newline where the secret's settings say so."""
    values = fields_as_strings(version.fields)
    for file, content in version.content.by_file.items():
        if content.field and (content.decode or content.trailing_newline != TrailingNewline.KEEP):
            text = version.files[file].reveal().decode(errors="replace")
            is_kept = content.trailing_newline == TrailingNewline.KEEP
            values[content.field] = text if is_kept else text.rstrip("\r\n")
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


def _failure_that_holds(
    failures: Mapping[Precheck, PrecheckFailure], due: DuePrechecks, fields: Fields, former: Fields
) -> PrecheckFailure | None:
    """Return the worst failure of a precheck whose fields differ from those in use."""
    unchanged = {name for name, value in former.items() if fields.get(name) == value}
    holding = (
        failure
        for precheck, failure in failures.items()
        if (failure.is_refusal or not due.may_go_untested) and not precheck.fields <= unchanged
    )
    return max(holding, key=lambda failure: failure.is_refusal, default=None)


def _waiting(action: CreateSecret, due: DuePrechecks) -> Outcome:
    servers = ", ".join(dict.fromkeys(map(str, due.prechecks)))
    message = f"version {action.identity.version} is being tried at {servers}"
    return Outcome(action, Result.MOVED, message, reason=Reason.VERIFYING)


def _held(action: CreateSecret, due: DuePrechecks, failure: PrecheckFailure) -> Outcome:
    """Return the outcome of a failed try. A server that goes away takes no refusal back."""
    earlier = due.failure
    tries = (earlier and earlier.tries) or PrecheckTries(digest=digest_of_prechecks(due.prechecks))
    message = failure.message
    if earlier and tries.refused and not failure.is_refusal:
        message = earlier.message
    elif failure.is_refusal and not tries.refused:
        tries = replace(tries, count=0, refused=True)
    verdict = ContentVerdict(
        action.identity,
        action.content.shape,
        Reason.PRECHECK_FAILED,
        message,
        tries=replace(tries, count=tries.count + 1),
    )
    return Outcome(action, Result.REFUSED, message, verdict)

"""Answers the requests that operators write to Vault, oldest first, before a cycle acts.

Say that version 7 of the request path asks for a pause. The leader stores the pause and its answer
to version 7 in the state config, where a log lists the answers.

A request's labels and its answer are one compare-and-set write to the state config. It succeeds
only while the log is as it was read, so neither a crash nor a second leader repeats a request.

The state config also records how far the leader has got. That position is not kept in Vault,
because a restore would move it back. It is normally the last answered version. If Vault no longer
has that version, the position is a time on Vault's clock, because Vault reuses version numbers
after a restore.
"""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import partial

from bridge.config import Configuration
from bridge.decide.commands.vault_requests import (
    VAULT_OPERATOR_PREFIX,
    BadRequest,
    request_numbers_dropped_by_vault,
    unanswered_request_numbers,
)
from bridge.errors import VaultError, VaultRefused
from bridge.loop.wiring import Wiring
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.stored.state_size import shortened
from bridge.model.stored.vault_requests import (
    VAULT_REQUESTS,
    RequestAnswer,
    RequestLog,
    RequestResult,
)
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_nanoseconds, timestamp
from bridge.model.vault.view import writer_of
from bridge.model.versions.documents import KvDocument
from bridge.observe.vault.requests import RequestPathWatcher, read_kv_version_metadata
from bridge.operate.from_vault import LabelChanges, OperatorForVaultRequests, RequestOrigin
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import NoSuchSecret, ReasonTooLong
from bridge.runtime.logs import Log
from bridge.servers.label_writes import write_state_config_labels
from bridge.sources.kv.source import KvPath
from bridge.sources.pki.requests import current_vault_time

MAX_MESSAGE_LENGTH = 1500
MAX_WRITER_LENGTH = 120
MAX_ANSWERS_PER_CYCLE = 25
"""Answers in one cycle, so that a flood of requests delays no renewal."""

_REFUSALS = (BadRequest, RequestRefused, NoSuchSecret, ReasonTooLong)

_LogUpdate = tuple[RequestLog, LabelChanges]


class VaultRequestHandler:
    """Polls the Vault path for operators' requests, and answers them while this bridge leads.

    Args:
        clock: Seconds since the epoch.
        log: A structlog logger.
    """

    def __init__(
        self, configuration: Configuration, wiring: Wiring, clock: Callable[[], float], log: Log
    ) -> None:
        self._desired = configuration.desired
        self._wiring = wiring
        self._clock = clock
        self._log = log
        self._path: KvPath | None = None
        self._watcher: RequestPathWatcher | None = None
        vault = configuration.settings.vault
        if vault.requests:
            request_path = vault.requests.path(self._desired.instance)
            self._path = KvPath(vault.namespace, vault.requests.mount, request_path)
            self._watcher = RequestPathWatcher(
                self._path,
                self._wiring.vault,
                lambda: self._wiring.vault.for_thread(wiring.cancellation.for_background_thread()),
            )

    def watching(self, wake: Callable[[], object]) -> AbstractContextManager[None]:
        """Poll the request path in a thread until the block exits."""
        return self._watcher.watching(wake) if self._watcher else nullcontext()

    def pause(self) -> None:
        """Stop polling for requests, because another bridge leads.

        The next call of ``answer`` resumes the polling.
        """
        if self._watcher:
            self._watcher.pause()

    def answer(self, view: SwarmView, read_swarm: Callable[[], SwarmView], *, fresh: bool) -> bool:
        """Carry out and answer the new requests that operators have written to Vault.

        One call answers at most ``MAX_ANSWERS_PER_CYCLE`` requests.

        Args:
            read_swarm: Reads the whole swarm.
            fresh: Read the request path now instead of using its latest poll. If an operator asks
                for a pause and then writes a version, the pause is thus seen in time.

        Returns:
            Whether the swarm may have changed, so that ``view`` is outdated.

        Raises:
            SwarmError: The swarm gives no usable answer.
        """
        # Writing would create a state config that was lost, and so lift the hold for that.
        if not view.has_state:
            return False
        latest = self._watcher.latest(fresh=fresh) if self._watcher else None
        if not self._request_log_needs_update(view.vault_requests, latest):
            return False
        for _ in range(MAX_ANSWERS_PER_CYCLE):
            view = read_swarm()
            before = view.vault_requests
            if self._wiring.must_not_act() or not self._request_log_needs_update(before, latest):
                break
            log, changes = self._next_request_log_update(view, latest)
            if log == before:
                break
            written = write_state_config_labels(
                self._wiring.swarm,
                self._desired.instance,
                {**changes.put, VAULT_REQUESTS: log.write()},
                dict.fromkeys(changes.drop),
                only_if={VAULT_REQUESTS: before.read_from},
            )
            if not written:
                break
            self._log_new_answer_or_error(before, log)
        return True

    def _request_log_needs_update(
        self, log: RequestLog, latest: KvDocument | VaultError | None
    ) -> bool:
        if log.path != str(self._path or ""):
            return True
        if isinstance(latest, VaultRefused):
            return log.problem != _shortened_error_text(latest)
        if not isinstance(latest, KvDocument):
            return False  # the cycle reports an outage
        return bool(log.problem or not log.after or unanswered_request_numbers(log, latest))

    def _next_request_log_update(
        self, view: SwarmView, latest: KvDocument | VaultError | None
    ) -> _LogUpdate:
        """Return the next state of the log of answered requests, and the labels to write with it.

        Each call does one of these things: it answers the next request, starts a new log because
        the request path has changed, or records or clears an error in reading that path. ``latest``
        is the latest result of reading the path from Vault.
        """
        log, path = view.vault_requests, self._path
        if path is None or log.path != str(path):
            return RequestLog(path=str(path or "")), LabelChanges()
        if not isinstance(latest, KvDocument):
            return replace(log, problem=_shortened_error_text(latest)), LabelChanges()
        try:
            if not log.after:
                return self._new_request_log(path), LabelChanges()
            return self._answer_next_request(path, latest, view)
        except VaultRefused as error:
            return replace(log, problem=_shortened_error_text(error)), LabelChanges()
        except VaultError:
            return log, LabelChanges()  # a later cycle reads it

    def _new_request_log(self, path: KvPath) -> RequestLog:
        """Return a new log of answered requests; requests already in ``path`` are skipped."""
        now = current_vault_time(self._wiring.vault)
        document = read_kv_version_metadata(self._wiring.vault, path)
        log = RequestLog(path=str(path), after=now)
        if not document.versions:
            return log
        latest = max(
            (version.created for version in document.versions.values()), key=parse_nanoseconds
        )
        log = replace(log, after=max(now, latest, key=parse_nanoseconds))
        message = "It was written before the bridge began to read requests: write it again."
        answer = self._build_answer(
            document, max(document.versions), RequestResult.SKIPPED, message
        )
        return log.with_answer(answer, document.path_created)

    def _answer_next_request(
        self, path: KvPath, document: KvDocument, view: SwarmView
    ) -> _LogUpdate:
        log, changes = view.vault_requests, LabelChanges()
        numbers = unanswered_request_numbers(log, document)
        if not numbers:
            return replace(log, problem=""), changes
        answer: RequestAnswer | None
        if lost := request_numbers_dropped_by_vault(log, document):
            message = (
                f"Vault dropped {len(lost)} of the versions up to this one before the bridge read"
                " them (`max_versions`): write them again."
            )
            answer = RequestAnswer(
                version=lost[-1],
                created="",
                result=RequestResult.SKIPPED,
                message=message,
                at=timestamp(self._clock()),
            )
        else:
            answer, changes = self._answer_request_in_kv_version(path, document, numbers[0], view)
        return log.with_answer(answer, document.path_created) if answer else log, changes

    def _answer_request_in_kv_version(
        self, path: KvPath, document: KvDocument, number: int, view: SwarmView
    ) -> tuple[RequestAnswer | None, LabelChanges]:
        """Carry out the request that an operator wrote as version ``number`` of a KV path.

        Return the answer, and the changes to the state config's labels. The answer is None if Vault
        has reused the version's number meanwhile. Raises ``VaultError``.
        """
        answer = partial(self._build_answer, document, number)
        created = document.versions[number].created
        try:
            version = self._wiring.vault.kv.read_version(path, number)
        except VaultRefused as error:
            if error.reason != Reason.VERSION_DELETED:
                raise
            message = "It was deleted before the bridge read it."
            return answer(RequestResult.SKIPPED, message), LabelChanges()
        if version["metadata"].get("created_time") != created:
            return None, LabelChanges()  # the number was used again since the metadata was read

        writer = _writer_name(document, number)
        origin = RequestOrigin(
            by=f"{VAULT_OPERATOR_PREFIX}{path} v{number}" + (f" ({writer})" if writer else ""),
            written=created,
            read_versions=partial(read_kv_version_metadata, self._wiring.vault),
            vault=self._wiring.vault,
        )
        operator = OperatorForVaultRequests(
            self._wiring.swarm, self._desired, view, origin, self._clock
        )
        text = ""
        try:
            request = operator.parse_request(version["data"])
            text = request.text
            reply = operator.carry_out(request)
        except (*_REFUSALS, VaultError) as error:
            # Refuse even if Vault only failed to answer: a pause may be queued behind this request.
            return answer(RequestResult.REFUSED, str(error), text), LabelChanges()
        return answer(RequestResult.DONE, reply, text), operator.changes

    def _build_answer(
        self, document: KvDocument, number: int, result: str, message: str, request: str = ""
    ) -> RequestAnswer:
        return RequestAnswer(
            version=number,
            created=document.versions[number].created,
            result=result,
            message=shortened(" ".join(message.splitlines()), MAX_MESSAGE_LENGTH),
            request=request,
            by=_writer_name(document, number),
            at=timestamp(self._clock()),
        )

    def _log_new_answer_or_error(self, before: RequestLog, log: RequestLog) -> None:
        if log.problem:
            self._log.warning(Event.REQUESTS_UNREADABLE, message=log.problem)
        elif log.after and not before.after:
            self._log.info(Event.REQUESTS_FOLLOWED, message=f"requests are read at {log.path}")
        if log.answers and log.answers != before.answers:
            answer = log.answers[-1]
            subject = f"version {answer.version} of {log.path}"
            if answer.result == RequestResult.DONE:
                message = f"{subject} ({answer.request}): {answer.message}"
                self._log.info(Event.REQUEST_DONE, message=message)
            else:
                message = f"{subject} is {answer.result}: {answer.message}"
                self._log.warning(Event.REQUEST_REFUSED, message=message)


def _shortened_error_text(error: VaultError | None) -> str:
    return shortened(str(error), MAX_MESSAGE_LENGTH)


def _writer_name(document: KvDocument, number: int) -> str:
    return shortened(writer_of(dict(document.versions[number].created_by)), MAX_WRITER_LENGTH)

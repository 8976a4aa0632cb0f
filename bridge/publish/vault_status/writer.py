"""Brings the status in Vault up to date, a few requests at a time.

Each write is check-and-set, and a leader writes the heartbeat first. So a former leader cannot
overwrite its successor, and the heartbeat's version shows whether anybody else has written.
"""

import uuid
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict, replace
from math import ceil, inf

from bridge.config import Configuration
from bridge.errors import LoginRefused, VaultError, VaultUnreachable
from bridge.model.backoff import backoff_delay
from bridge.model.configuration.settings import StatusSettings
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reporting.events import Event
from bridge.model.reporting.outage import Outage, describe_outage
from bridge.model.text.times import timestamp
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.labels import PREFIX
from bridge.model.versions.source import Source
from bridge.publish.vault_status.copies import CachedDocument, DocumentCache
from bridge.report.vault_status.documents import (
    ALL,
    HEARTBEAT,
    HEARTBEAT_INTERVAL,
    INDEX,
    SECRETS,
    HeartbeatDocument,
    Index,
    RowPage,
    SecretStatus,
    TriggerEntry,
    pack_as_string,
    parse_status_document,
)
from bridge.report.vault_status.projection import StatusDocumentBuilder, StatusDocuments
from bridge.report.vault_status.requests import RequestsStatus
from bridge.report.vault_status.verdict import HEARTBEAT_LEEWAY
from bridge.runtime.clock import boot_clock
from bridge.runtime.logs import Log
from bridge.runtime.processes import this_host
from bridge.servers.vault.documents import (
    CheckAndSetFailed,
    JsonLimitExceeded,
    KvDocumentStore,
    StoredDocument,
)
from bridge.servers.vault.session import Session

WRITE_SLICE_SECONDS = 0.5
"""Seconds of writing after which the writer checks for a newer cycle."""

MAX_BACKOFF = 15.0
MAX_OUTDATED = 20
"""The most documents that a heartbeat lists, since each item goes into Vault's audit log."""

MAX_OUTDATED_NAMES = 1000
"""The most documents that it names in one string instead, so that it vouches for the others."""

_CONFLICT = "bridges of two swarms write this status: give each swarm its own `instance`"
_Document = Index | SecretStatus | RequestsStatus | RowPage


class _WriteRetryQueue[K]:
    """Tries each new write once, and retries failed ones in turn until one fails again.

    So a thousand refused writes cost one request for each backoff, and hold up no other write.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._failed: dict[K, tuple[object, str]] = {}
        self._failures = 0
        self._retry_at = self._quiet_until = 0.0

    @property
    def error(self) -> str:
        return min((error for _, error in self._failed.values()), default="")

    def attempt_due_writes(self, due: Mapping[K, object], write: Callable[[K], None]) -> bool:
        """Write for a slice of time; return whether more can be written at once."""
        now = self._clock()
        failed = self._failed = {
            key: failure for key, failure in self._failed.items() if key in due
        }
        if now < self._quiet_until:
            return False
        if not failed:
            self._failures = 0
        new = {key: None for key in due if key not in failed or failed[key][0] != due[key]}
        for written, key in enumerate(new | dict.fromkeys(failed if now >= self._retry_at else ())):
            # at least one, on the busiest machine
            if written and self._clock() > now + WRITE_SLICE_SECONDS:
                return True
            failed.pop(key, None)
            try:
                write(key)
            except VaultError as error:
                failed[key] = due[key], str(error)
                if self._back_off(error) or key not in new:
                    break
        return False

    def _back_off(self, error: VaultError) -> bool:
        """Delay the retries; return whether new writes must wait too."""
        self._failures += 1
        pause = backoff_delay(self._failures, 1.0, MAX_BACKOFF)
        self._retry_at = self._clock() + max(pause, getattr(error, "retry_after", 0.0))
        everywhere = isinstance(error, VaultUnreachable | LoginRefused) and error.everywhere
        self._quiet_until = self._retry_at if everywhere else 0.0
        return everywhere


class StatusWriter:
    """Maintains the status documents of one instance. Not thread-safe.

    Args:
        clock: Monotonic seconds.

    Attributes:
        poll_period: Seconds between two reads of a KV path at rest; 0 while it is not known.
    """

    def __init__(
        self,
        session: Session,
        settings: StatusSettings,
        instance: str,
        log: Log,
        clock: Callable[[], float] = boot_clock,
    ) -> None:
        self._session, self._log, self._clock = session, log, clock
        self._store = KvDocumentStore(session, settings.mount)
        self._folder = f"{settings.prefix}/{instance}/"
        self._annotation_key = PREFIX + instance if settings.annotate else ""
        self.poll_period = 0.0
        self._id = uuid.uuid4().hex
        self._projector = StatusDocumentBuilder(annotates=settings.annotate)
        self._projection = StatusDocuments({}, {})
        self._view = VaultView(as_of=0.0, paths={})
        self._trigger: TriggerEntry | None = None
        self._copies = DocumentCache(clock)
        self._listed = False
        self._unannotated: dict[Source, object] = {}
        self._patched: dict[Source, tuple[str, float]] = {}
        self._sent_heartbeat: HeartbeatDocument | None = None
        self._has_resigned_failing = False
        self._stored_heartbeat = StoredDocument()
        self._heartbeat_due = self._conflict_until = 0.0
        self._heartbeats, self._documents, self._removals = (
            _WriteRetryQueue[str](clock) for _ in range(3)
        )
        self._pages = _WriteRetryQueue[str](clock)  # they do not queue behind a thousand documents
        self._annotations = _WriteRetryQueue[Source](clock)
        self._errors: list[str] = []

    def update_from_cycle(
        self, configuration: Configuration, world: World, plan: Plan, now: float
    ) -> None:
        """Project a cycle that this bridge led; ``now`` is on the clock of its Vault view."""
        at, requests = self._clock(), configuration.settings.vault.requests
        projection = self._projector.build(configuration.desired, world, plan, requests=requests)
        patched = {
            source: patch
            for source, patch in self._patched.items()
            if world.vault.queried_at(source) <= patch[1] + now - at
        }
        is_new = projection is not self._projection
        has_polled_a_patch = len(patched) < len(self._patched)
        self._projection, self._view, self._patched = projection, world.vault, patched
        if is_new:
            self._copies.set_wanted_documents({**projection.documents, **projection.pages})
        if is_new or has_polled_a_patch:
            self._unannotated = {
                source: text
                for source, text in projection.annotations.items()
                if text != self._summary_stored_in_kv_metadata(source)
            }
        trigger = configuration.settings.vault.trigger
        triggered = world.vault.triggered
        self._trigger = TriggerEntry(trigger.mount, trigger.path, triggered) if trigger else None

    def write(self) -> bool:
        """Perform some of the due writes; return whether to call again at once."""
        if self._sent_heartbeat is None:
            self._write_heartbeat_if_due()
        elif self._clock() >= self._heartbeat_due and not self._heartbeats.error:
            self._copies.force_reread_of_oldest_document()  # somebody may have deleted it
        if not self._listed:
            self._removals.attempt_due_writes({SECRETS: None}, self._remove_or_list_documents)
        wanted = self._projection.documents
        due = {key: wanted[key] for key in self._copies.outdated() if wanted.get(key)}
        has_more = self._documents.attempt_due_writes(due, self._write_document_if_changed)
        has_more = (
            self._pages.attempt_due_writes(
                self._row_pages_to_write(), self._write_document_if_changed
            )
            or has_more
        )
        self._write_heartbeat_if_due()
        has_more = has_more or self._annotations.attempt_due_writes(
            dict(self._unannotated), self._write_summary_to_kv_metadata
        )
        # A surplus page stays: the policy allows no deletion there, and readers ignore it.
        obsolete = (key for key in self._copies.unwanted_keys() if key.startswith(SECRETS))
        has_more = has_more or self._removals.attempt_due_writes(
            dict.fromkeys(obsolete if self._listed else [SECRETS]), self._remove_or_list_documents
        )
        self._log_errors()
        return has_more

    def withdraw_heartbeat(self, state: str, message: str) -> None:
        """Withdraw the heartbeat, unless another bridge has written one since."""
        # `deploy` may stop the engine's proxy just before the bridge. That error must not stay.
        stops_after_error = self._has_resigned_failing and state == "Stopped"
        if self._sent_heartbeat is None and not stops_after_error:
            return
        self._has_resigned_failing = state == "Failing"
        heartbeat = replace(self._heartbeat(), state=state, message=message)
        self._sent_heartbeat = None
        with suppress(VaultError):  # then it expires
            self._stored_heartbeat = self._store.write(
                self._folder + HEARTBEAT, asdict(heartbeat), self._stored_heartbeat.version
            )

    def report_outage(self, error: str, outage: Outage, now: float) -> None:
        """Write a heartbeat that vouches for nothing and has the deadline, even as a standby.

        Args:
            now: Seconds since the epoch.
        """
        heartbeat = replace(
            self._heartbeat(),
            state="Failing",
            message=f"{error}. {describe_outage(outage)}",
            deadline=timestamp(outage.deadline) if outage.deadline else None,
        )
        self._sent_heartbeat = None
        self._has_resigned_failing = False  # the deadline outlasts this bridge
        path = self._folder + HEARTBEAT
        with suppress(VaultError):  # the next failed cycle tries again
            stored = self._store.read(path)
            other = parse_status_document(HeartbeatDocument, stored.data)
            if other and other.writer != self._id:
                is_recent = now - stored.created <= other.interval + HEARTBEAT_LEEWAY
                if other.state in ("Running", "Conflict") and is_recent:
                    return  # this bridge may be cut off alone, while that one leads
                if not outage.informed and other.state == "Failing" and is_recent:
                    return  # that one may know the deadline
                self._forget_documents()  # it may have written documents too
            self._stored_heartbeat = self._store.write(path, asdict(heartbeat), stored.version)

    def _log_errors(self) -> None:
        backlogs = self._heartbeats, self._documents, self._annotations, self._removals, self._pages
        errors = [backlog.error for backlog in backlogs]
        errors.append(_CONFLICT if self._clock() < self._conflict_until else "")
        previous = self._errors or [""] * len(errors)
        for message in {
            error
            for error, previous_error in zip(errors, previous, strict=True)
            if error and not previous_error
        }:
            self._log.warning(Event.STATUS_WRITE_FAILED, message=message)
        if any(previous) and not any(errors):
            self._log.info(Event.STATUS_WRITE_RESUMED)
        self._errors = errors

    # --- the heartbeat ---------------------------------------------------------------------------

    def _heartbeat(self) -> HeartbeatDocument:
        documents = self._projection.documents
        outdated = sorted(key for key in self._copies.outdated() if key in documents)
        in_one_string = MAX_OUTDATED < len(outdated) <= MAX_OUTDATED_NAMES
        conflict = self._clock() < self._conflict_until
        return HeartbeatDocument(
            state="Conflict" if conflict else "Running",
            message=_CONFLICT if conflict else self._documents.error,
            host=this_host(),
            writer=self._id,
            interval=HEARTBEAT_INTERVAL,
            outdated=(ALL,) if len(outdated) > MAX_OUTDATED else tuple(outdated),
            outdated_names=" ".join(outdated) if in_one_string else None,
            index_version=self._copies.get(INDEX).version,
            trigger=self._trigger,
            pages=0 if self._row_pages_to_write() else len(self._projection.pages),
            poll_period=ceil(self.poll_period) or None,
        )

    def _write_heartbeat_if_due(self) -> None:
        heartbeat = self._heartbeat()
        if (
            heartbeat != self._sent_heartbeat
            or self._clock() >= self._heartbeat_due
            or self._heartbeats.error
        ):
            self._heartbeats.attempt_due_writes(
                {self._folder + HEARTBEAT: heartbeat}, self._write_heartbeat_and_detect_conflict
            )

    def _write_heartbeat_and_detect_conflict(self, path: str) -> None:
        if self._stored_heartbeat.version:
            with suppress(CheckAndSetFailed):
                self._put_heartbeat_with_cas(path, self._stored_heartbeat.version)
                return
        stored = self._store.read(path)
        other = parse_status_document(HeartbeatDocument, stored.data)
        is_ours, is_later = (
            other and other.writer == self._id,
            stored.created > self._stored_heartbeat.created,
        )
        is_leader = other and other.state != "Failing"  # a standby that is cut off writes too
        if self._sent_heartbeat and is_leader and is_later and not is_ours:
            # This bridge has led its swarm throughout, so the other writer leads another swarm.
            self._conflict_until = self._clock() + 2.5 * HEARTBEAT_INTERVAL
        if stored.created != self._stored_heartbeat.created and not (is_ours and is_later):
            self._forget_documents()  # another leader, or Vault was restored
        self._stored_heartbeat = stored
        self._put_heartbeat_with_cas(path, stored.version)

    def _put_heartbeat_with_cas(self, path: str, cas: int) -> None:
        heartbeat = self._heartbeat()
        self._stored_heartbeat = self._store.write(path, asdict(heartbeat), cas)
        self._sent_heartbeat, self._heartbeat_due = heartbeat, self._clock() + HEARTBEAT_INTERVAL

    # --- documents -------------------------------------------------------------------------------

    def _forget_documents(self) -> None:
        self._copies.clear()
        self._listed = False

    def _row_pages_to_write(self) -> dict[str, object]:
        pages, outdated = self._projection.pages, self._copies.outdated()
        return {key: pages[key] for key in outdated if key in pages}

    def _write_document_if_changed(self, key: str) -> None:
        wanted = self._projection.documents.get(key) or self._projection.pages.get(key)
        path = self._folder + key
        assert wanted  # noqa: S101 - only those are due
        is_new = self._listed and key.startswith(SECRETS) and key not in self._copies
        copy = CachedDocument(until=inf) if is_new else self._copies.get(key)
        # a write without an answer may have been carried out
        self._copies.put(key, CachedDocument())
        if copy.until <= self._clock():
            stored = self._store.read(path)
            # The remainder of a limited lifetime is unknown, so such a document is rewritten.
            document = (
                parse_status_document(type(wanted), stored.data) if stored.lifetime == inf else None
            )
            copy = CachedDocument(stored.version, document, inf)
        if copy.document != wanted:
            stored = self._put_document_with_cas(path, wanted, copy.version)
            copy = CachedDocument(stored.version, wanted, self._clock() + 0.9 * stored.lifetime)
        # Keep the projection's own object, which is quick to compare and takes no further memory.
        self._copies.put(key, replace(copy, document=wanted))

    def _put_document_with_cas(self, path: str, document: _Document, cas: int) -> StoredDocument:
        if isinstance(document, RowPage):
            rows = [vars(row) for row in document.rows]  # `asdict` would copy each value
            return self._store.write(
                path, pack_as_string({"pages": document.pages, "rows": rows}), cas
            )
        data = asdict(document)
        with suppress(JsonLimitExceeded):  # plain if possible, for people
            return self._store.write(path, data, cas)
        return self._store.write(path, pack_as_string(data), cas)

    def _remove_or_list_documents(self, key: str) -> None:
        if key != SECRETS:
            self._copies.put(key, CachedDocument())
            self._store.delete(self._folder + key)
            self._copies.drop(key)
            return
        for name in self._store.names(self._folder + SECRETS):
            if not name.endswith("/"):
                self._copies.note_document_exists(SECRETS + name)
        self._listed = True

    # --- annotations -----------------------------------------------------------------------------

    def _summary_stored_in_kv_metadata(self, source: Source) -> str | None:
        """Return a path's annotation from the last poll, or from our patch if that came later."""
        if source in self._patched:
            return self._patched[source][0]
        document = self._view.result_for(source)
        annotations = document.annotations if isinstance(document, KvDocument) else ()
        return dict(annotations).get(self._annotation_key)

    def _write_summary_to_kv_metadata(self, source: Source) -> None:
        text = self._projection.annotations[source]
        KvDocumentStore(self._session, source.mount).annotate(
            source.vault_path, self._annotation_key, text
        )
        self._patched[source] = text, self._clock()
        del self._unannotated[source]

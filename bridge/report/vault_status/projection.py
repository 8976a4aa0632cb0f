"""Builds from one cycle the status documents and KV annotations that the bridge writes to Vault.

An annotation is a one-line summary in the custom metadata of a secret's KV path.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import RequestSettings
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import group_by_key
from bridge.model.vault.view import NOT_READ_YET
from bridge.model.versions.documents import Document, KvDocument, Unreadable
from bridge.model.versions.source import Identity, Source
from bridge.report.instance_holds import (
    condition_from_instance_hold,
    instance_holds_not_in_conditions,
)
from bridge.report.vault_status import pages
from bridge.report.vault_status.advice import RequestPath
from bridge.report.vault_status.documents import (
    INDEX,
    SECRETS,
    Index,
    RowPage,
    SecretStatus,
    TreeEntry,
)
from bridge.report.vault_status.paths import joined_status
from bridge.report.vault_status.requests import REQUESTS, RequestsStatus, requests_status
from bridge.report.vault_status.secret import secret_status
from bridge.sources.static.source import StaticRoles

MAX_ANNOTATION_BYTES = 512
"""Bytes that Vault allows in a value of custom metadata."""


@dataclass(frozen=True, slots=True)
class StatusDocuments:
    """The status that the bridge should publish in Vault after a cycle.

    Attributes:
        documents: The documents by their path below the instance's folder. A secret's document is
            None if the bridge has not read its source, as after a restart. Its stored document is
            then left as it is, and the heartbeat lists it as outdated. This avoids rewriting every
            document after each restart.
        annotations: For each KV source that exists, the summary to write into its metadata.
        pages: The documents that hold the rows of ``list``, by their path below the instance's
            folder; empty until the bridge has read every source.
    """

    documents: Mapping[str, Index | SecretStatus | RequestsStatus | None]
    annotations: Mapping[Source, str]
    pages: Mapping[str, RowPage] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True, slots=True)
class _Entry:
    """One name's part of the status.

    Attributes:
        status, row: None as long as the bridge has not read the secret's source.
        paths: Its Vault paths; None for a name without a secret, which has only a row.
        annotated: The KV path whose custom metadata gets the secret's summary, if it exists.
    """

    row: pages.MeasuredRow | None
    status: SecretStatus | None = None
    paths: tuple[str, ...] | None = None
    annotated: Source | None = None


class StatusDocumentBuilder:
    """Builds the status documents cycle after cycle.

    The planner reuses a secret's condition as long as nothing that concerns the secret has changed.
    So a document is built again only if its condition is another object.

    Args:
        annotates: Whether to also build the summaries for the metadata of the KV sources.
    """

    def __init__(self, *, annotates: bool = True) -> None:
        self._annotates = annotates
        self._inbox: RequestPath | None = None
        self._entries: dict[str, tuple[Condition, _Entry]] = {}
        self._joined: dict[str, tuple[Mapping[str, _Entry], _Entry]] = {}
        self._latest: tuple[object, StatusDocuments] = None, StatusDocuments({}, {})

    def build(
        self, desired: Desired, world: World, plan: Plan, *, requests: RequestSettings | None = None
    ) -> StatusDocuments:
        """Return the status documents after a cycle. What has not changed stays the same object."""
        inbox = RequestPath(requests, desired.instance) if requests else None
        known = self._entries if inbox == self._inbox else {}
        entries = {}
        for condition in plan.conditions:
            built_from, entry = known.get(condition.name, (None, None))
            if built_from is not condition or entry is None:
                versions = world.swarm.versions_of(desired.instance, condition.name)
                new = _entry_of(condition, versions, world, inbox)
                entry = entry if entry is not None and entry == new else new
            entries[condition.name] = entry
        self._inbox = inbox
        self._entries = {c.name: (c, entries[c.name]) for c in plan.conditions}
        entries = self._with_fields_joined(plan.conditions, entries)

        answers = requests_status(world.swarm, configured=requests is not None)
        inputs = list(entries.items()), answers, desired.trees, plan.holds
        if inputs != self._latest[0]:
            self._latest = (
                inputs,
                _assemble(desired, plan, entries, answers, annotates=self._annotates),
            )
        return self._latest[1]

    def _with_fields_joined(
        self, conditions: Iterable[Condition], entries: dict[str, _Entry]
    ) -> dict[str, _Entry]:
        """Return the entries with one for each path of ``files: all``, in place of its fields."""
        fields = group_by_key((c.delivery.field_of, c.name) for c in conditions)
        known, self._joined = self._joined, {}
        for name in filter(None, fields):
            # The path's own name has an entry if some of its fields are left out.
            parts = {each: entries.pop(each) for each in (*fields[name], name) if each in entries}
            made_of, entry = known.get(name, (None, None))
            if entry is None or made_of != parts:
                entry = _joined_entry(name, parts)
            entries[name], self._joined[name] = entry, (parts, entry)
        return entries


def _joined_entry(name: str, parts: Mapping[str, _Entry]) -> _Entry:
    fields = {each: entry for each, entry in parts.items() if entry.paths is not None}
    paths = tuple(dict.fromkeys(path for entry in fields.values() for path in entry.paths or ()))
    statuses = {each: entry.status for each, entry in fields.items() if entry.status}
    if len(statuses) < len(fields):
        return _Entry(row=None, paths=paths)
    status = joined_status(statuses)
    row = pages.measure_row(pages.row_of(name, status))
    if name in parts.keys() - fields.keys() and row.row.state == State.SYNCED:
        row = parts[name].row or row
    annotated = next(filter(None, (entry.annotated for entry in fields.values())), None)
    return _Entry(row=row, status=status, paths=paths, annotated=annotated)


def _entry_of(
    condition: Condition, versions: Sequence[SecretVersion], world: World, inbox: RequestPath | None
) -> _Entry:
    source, is_configured = condition.source, bool(condition.kind)
    if source is None or not (is_configured or versions):
        return _Entry(row=pages.measure_row(pages.row_for_unresolved_name(condition)))
    paths = tuple(dict.fromkeys(_paths_of(condition, versions)))
    document = world.vault.result_for(source)
    is_unread = document == NOT_READ_YET or (
        isinstance(document, Unreadable) and document.everywhere
    )
    # The fields of `files: all` are read a moment after the metadata.
    is_unread |= bool(condition.delivery.field_of) and _lacks_fields(source, document, world)
    if is_configured and is_unread:
        return _Entry(row=None, paths=paths)
    status = secret_status(condition, source, versions, world, inbox)
    return _Entry(
        row=pages.measure_row(pages.row_of(condition.name, status)),
        status=status,
        paths=paths,
        annotated=source if is_configured and isinstance(document, KvDocument) else None,
    )


def _lacks_fields(source: Source, document: Document | Unreadable, world: World) -> bool:
    if not isinstance(document, KvDocument) or document.fields:
        return False
    return isinstance(source.current(document, world.vault.as_of)[1], Identity)


def _paths_of(condition: Condition, versions: Sequence[SecretVersion]) -> Iterator[str]:
    """Yield the secret's Vault paths, including former paths whose value is still in use."""
    sources = [v.identity.source for v in versions if v.id in condition.delivery.in_use]
    if condition.kind:
        sources += filter(None, (condition.source, condition.delivery.rotate_on))
    for source in sources:
        if isinstance(source, StaticRoles):
            yield from (f"{source.mount}/static-creds/{role}" for role in source.roles)
        else:
            yield source.full_path


def _assemble(
    desired: Desired,
    plan: Plan,
    entries: Mapping[str, _Entry],
    answers: RequestsStatus | None,
    *,
    annotates: bool,
) -> StatusDocuments:
    documents: dict[str, SecretStatus | None] = {}
    summaries: defaultdict[Source, dict[str, SecretStatus]] = defaultdict(dict)
    for name, entry in entries.items():
        if entry.paths is not None:
            documents[SECRETS + name] = entry.status
        if annotates and entry.status and entry.annotated:
            summaries[entry.annotated][name] = entry.status
    holds = instance_holds_not_in_conditions(plan.conditions, plan.holds)
    of_instance = map(pages.row_for_unresolved_name, map(condition_from_instance_hold, holds))
    rows = [*map(pages.measure_row, of_instance), *(e.row for e in entries.values() if e.row)]
    return StatusDocuments(
        {
            INDEX: _index(desired, plan, entries),
            **({REQUESTS: answers} if answers else {}),
            **documents,
        },
        {source: _summary_for_kv_metadata(by_name) for source, by_name in summaries.items()},
        pages.paginate_measured(rows) if all(documents.values()) else {},
    )


def _index(desired: Desired, plan: Plan, entries: Mapping[str, _Entry]) -> Index:
    return Index(
        paths=group_by_key((path, name) for name, e in entries.items() for path in e.paths or ()),
        trees=tuple(
            TreeEntry(tree.folder.full_path, tree.name, tree.include, tree.exclude, tree.mirror_all)
            for tree in desired.trees
        ),
        unresolved={
            c.name: c.reason
            for c in plan.conditions
            if c.name in entries and entries[c.name].paths is None
        },
        refused={
            source.full_path: f"{hold.reason}: {hold.message}"
            for hold in plan.holds
            for source in hold.refused
        },
    )


def _summary_for_kv_metadata(statuses: Mapping[str, SecretStatus]) -> str:
    text, *others = {status.summary for status in statuses.values()}
    if others:
        # Secrets without a problem come last, since the size limit cuts the end.
        settled = {
            name: (status.state, status.rollout) == (State.SYNCED, "idle")
            and status.former != "in use"
            and not status.overdue
            for name, status in statuses.items()
        }
        ordered = sorted(statuses.items(), key=lambda item: settled[item[0]])
        text = " | ".join(f"{name}: {status.summary}" for name, status in ordered)
    if len(text.encode()) <= MAX_ANNOTATION_BYTES:
        return text
    return text.encode()[: MAX_ANNOTATION_BYTES - 3].decode(errors="ignore") + "..."

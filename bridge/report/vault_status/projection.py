"""Builds from one cycle the status documents and KV annotations that the bridge writes to Vault.

An annotation is a one-line summary in the custom metadata of a secret's KV path.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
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
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.model.versions.source import Source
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

        answers = requests_status(world.swarm, configured=requests is not None)
        inputs = list(entries.items()), answers, desired.trees, plan.holds
        if inputs != self._latest[0]:
            self._latest = (
                inputs,
                _assemble(desired, plan, entries, answers, annotates=self._annotates),
            )
        return self._latest[1]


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
    if is_configured and is_unread:
        return _Entry(row=None, paths=paths)
    status = secret_status(condition, source, versions, world, inbox)
    return _Entry(
        row=pages.measure_row(pages.row_of(condition.name, status)),
        status=status,
        paths=paths,
        annotated=source if is_configured and isinstance(document, KvDocument) else None,
    )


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
        unresolved={c.name: c.reason for c in plan.conditions if entries[c.name].paths is None},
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

"""Builds from one cycle the status documents and KV annotations that the bridge writes to Vault.

An annotation is a one-line summary in the custom metadata of a secret's KV path.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import filterfalse

from bridge.decide.commands.pending_work import secrets_awaiting_update_or_quarantine
from bridge.decide.credentials.due import unanswered_rotation_request
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.decide.versions.aliases import alias_removal_step, leftover_aliases
from bridge.decide.versions.use import have_services_tested
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.settings import RequestSettings
from bridge.model.content.payload import fields_used
from bridge.model.cycle.actions import CreateSecret, MintGeneration
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.findings import failures_of
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import NOT_CONFIGURED, Reason, ReasonFamily, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.links import LinkedObjects, changed_keys, secret_key
from bridge.model.swarm.view import group_by_key
from bridge.model.text.times import timestamp, timestamp_or_none
from bridge.model.vault.view import NOT_READ_YET
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.model.versions.source import InvalidatedBy, Source
from bridge.report.instance_holds import (
    condition_from_instance_hold,
    instance_holds_not_in_conditions,
)
from bridge.report.vault_status import advice, obstacles, pages, wording
from bridge.report.vault_status.changes import ChangeTracker
from bridge.report.vault_status.completion import (
    former_value_state,
    fully_rolled_out_version,
    is_failure_report_awaiting_rollback,
    replaced_version_number,
    state_of_value_before_rotation,
    values_made_revocable_by,
    versions_not_yet_revocable,
)
from bridge.report.vault_status.documents import (
    INDEX,
    SECRETS,
    Certificate,
    Index,
    RolloutState,
    RowPage,
    SecretStatus,
    ServiceStatus,
    TreeEntry,
    Version,
)
from bridge.report.vault_status.obstacles import Obstacle
from bridge.report.vault_status.outcome import outcomes_of_credentials, outcomes_of_writes
from bridge.report.vault_status.requests import REQUESTS, RequestsStatus, requests_status
from bridge.report.vault_status.wording import VaultNumbering
from bridge.sources.static.source import StaticRoles

MAX_ANNOTATION_BYTES = 512
"""Bytes that Vault allows in a value of custom metadata."""

_MAX_OBSTACLES = 5
_TEMPORARY = (Reason.TRIED_ALONE, Reason.SERVICE_BUSY, Reason.TRYING_AGAIN)
_HOLD_NO_UPDATE = (Reason.RELEASE_ROLLED_BACK, Reason.KIND_UNKNOWN, Reason.HAND_MADE_IN_USE)
_BLOCKED = {reason for reason in Reason if reason.family == ReasonFamily.BLOCKED}
_LEASE_ID = re.compile(r"(/creds/[^/\s]+/)[\w.-]{20,}")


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
class _SecretStatusParts:
    """One secret's part of the status: its document, its row for ``list``, and its Vault paths.

    Attributes:
        status, row: None as long as the bridge has not read the secret's source.
        annotated: The KV path whose custom metadata gets the secret's summary; None unless the
            source is a KV path that exists.
    """

    status: SecretStatus | None
    row: pages.MeasuredRow | None
    paths: tuple[str, ...]
    annotated: Source | None


class StatusDocumentBuilder:
    """Builds the status documents cycle after cycle, and rebuilds only those that may change.

    Args:
        annotates: Whether to also build the summaries for the metadata of the KV sources.
    """

    def __init__(self, *, annotates: bool = True) -> None:
        self._annotates = annotates
        self._changes = ChangeTracker()
        self._entries: dict[str, _SecretStatusParts] = {}
        self._latest: _LatestBuild | None = None

    def build(
        self,
        configured: Desired,
        world: World,
        plan: Plan,
        *,
        requests: RequestSettings | None = None,
    ) -> StatusDocuments:
        """Return the status documents after a cycle, reusing those that have not changed.

        The result equals that of a full build with ``build_status_documents``. An unaffected
        document is the same object as in the previous call. If no document is affected, the whole
        result is the same object.
        """
        latest, self._latest = self._latest, None  # after an error, nothing is reused
        if latest is None or latest.requests != requests:
            latest, self._changes = None, ChangeTracker()
        resolved_from = configured, world.swarm, world.vault.paths
        if latest and latest.resolved_from == resolved_from:
            desired = latest.desired
        else:
            desired = resolve_trees_and_labels(configured, world).desired

        causes, holds = _reasons_not_mirrored(plan), _lasting_holds_by_secret(plan)
        pending = secrets_awaiting_update_or_quarantine(plan)
        names: list[str] = []
        if latest:
            names = changed_keys(latest.causes, causes) + changed_keys(latest.holds, holds)
            names += latest.pending ^ pending
        group = self._changes.changed_objects(desired, world, plan, set(map(secret_key, names)))
        if group is None:
            self._entries = _status_parts_by_secret(desired, world, plan, plan.conditions, requests)
        elif group.keys:
            self._rebuild_documents_of_changed_secrets(group, desired, world, plan, requests)

        of_requests = requests_status(world.swarm, configured=requests is not None)
        is_untouched = group is not None and not group.keys
        assembled_from = plan.conditions, of_requests, holds.get("")
        if latest and is_untouched and latest.assembled_from == assembled_from:
            projection = latest.projection
        else:
            projection = _assemble_documents(
                desired, plan, self._entries, of_requests, annotates=self._annotates
            )
        self._latest = _LatestBuild(
            projection=projection,
            assembled_from=assembled_from,
            desired=desired,
            resolved_from=resolved_from,
            requests=requests,
            causes=causes,
            holds=holds,
            pending=pending,
        )
        return projection

    def _rebuild_documents_of_changed_secrets(
        self,
        group: LinkedObjects,
        desired: Desired,
        world: World,
        plan: Plan,
        requests: RequestSettings | None,
    ) -> None:
        names = group.secrets
        for name in names:
            self._entries.pop(name, None)
        conditions = [condition for condition in plan.conditions if condition.name in names]
        # A shared secret links most of the swarm, so selecting a part would save nothing.
        if not group.shared_secrets:
            basis = self._changes.dependencies_of(group)
            linked = basis.secrets
            secrets = tuple(secret for secret in desired.secrets if secret.name in linked)
            desired = replace(desired, secrets=secrets)
            world = replace(world, swarm=basis.view_of(world.swarm))
        self._entries.update(_status_parts_by_secret(desired, world, plan, conditions, requests))


@dataclass(frozen=True, kw_only=True, slots=True)
class _LatestBuild:
    """The status documents that were built last, and some inputs that they were built from.

    The builder compares these inputs itself, because ``ChangeTracker`` does not watch them.
    """

    projection: StatusDocuments
    assembled_from: object
    desired: Desired
    resolved_from: object
    requests: RequestSettings | None
    causes: Mapping[str, Reason]
    holds: Mapping[str, tuple[Hold, ...]]
    pending: frozenset[str]


def _status_parts_by_secret(
    desired: Desired,
    world: World,
    plan: Plan,
    conditions: Sequence[Condition],
    requests: RequestSettings | None,
) -> dict[str, _SecretStatusParts]:
    """Build each secret's status document, row for ``list`` and Vault paths, by secret name.

    A secret is included if it is configured, or still has versions in the swarm.
    """
    inbox = advice.RequestPath(requests, desired.instance) if requests else None
    secrets = {secret.name: secret for secret in desired.secrets}
    causes, holds = _reasons_not_mirrored(plan), _lasting_holds_by_secret(plan)
    pending = secrets_awaiting_update_or_quarantine(plan)
    entries = {}
    for condition in conditions:
        name = condition.name
        versions = world.swarm.versions_of(desired.instance, name)
        if name in secrets or versions:
            secret = _SecretStatusBuilder(
                condition,
                secrets.get(name),
                versions,
                world,
                causes.get(name),
                holds=holds.get(name, ()),
                requests=inbox,
                configured=secrets.keys(),
                configuration=desired,
                has_pending_step=name in pending,
            )
            entries[name] = secret.status_parts(plan)
    return entries


def _assemble_documents(
    desired: Desired,
    plan: Plan,
    entries: Mapping[str, _SecretStatusParts],
    of_requests: RequestsStatus | None,
    *,
    annotates: bool,
) -> StatusDocuments:
    documents: dict[str, SecretStatus | None] = {}
    paths: defaultdict[str, tuple[str, ...]] = defaultdict(tuple)
    summaries: defaultdict[Source, dict[str, SecretStatus]] = defaultdict(dict)
    unresolved: dict[str, str] = {}
    instance_holds = instance_holds_not_in_conditions(plan.conditions, plan.holds)
    rows = [
        pages.measure_row(pages.row_for_unresolved_name(c))
        for c in map(condition_from_instance_hold, instance_holds)
    ]
    for condition in plan.conditions:
        name = condition.name
        entry = entries.get(name)
        if entry is None:
            unresolved[name] = condition.reason
            rows.append(pages.measure_row(pages.row_for_unresolved_name(condition)))
            continue
        documents[SECRETS + name] = entry.status
        if entry.row:
            rows.append(entry.row)
        for path in entry.paths:
            paths[path] += (name,)
        if annotates and entry.status and entry.annotated:
            summaries[entry.annotated][name] = entry.status
    trees = tuple(
        TreeEntry(_vault_path(tree.folder), tree.name, tree.include, tree.exclude, tree.mirror_all)
        for tree in desired.trees
    )
    refused = {
        _vault_path(source): f"{hold.reason}: {hold.message}"
        for hold in plan.holds
        for source in hold.refused
    }
    answers = {REQUESTS: of_requests} if of_requests else {}
    return StatusDocuments(
        {INDEX: Index(dict(paths), trees, unresolved, refused), **answers, **documents},
        {source: _summary_for_kv_metadata(by_name) for source, by_name in summaries.items()},
        pages.paginate_measured(rows) if all(documents.values()) else {},
    )


def _lasting_holds_by_secret(plan: Plan) -> dict[str, tuple[Hold, ...]]:
    lasting = (h for h in plan.holds if not h.waits and h.reason not in _HOLD_NO_UPDATE)
    return group_by_key((hold.secret, hold) for hold in lasting)


def _reasons_not_mirrored(plan: Plan) -> dict[str, Reason]:
    """Return for each secret why its current version is not mirrored yet.

    The secret's condition may not say so, because it shows an earlier failure instead.
    """
    causes = {h.secret: h.reason for h in plan.holds if not (h.service or h.waits)}
    actions = (action for chain in plan.chains for action in chain)
    new = (a.secret for a in actions if isinstance(a, CreateSecret | MintGeneration))
    return causes | dict.fromkeys(new, Reason.NEW_VERSION)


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


@dataclass(frozen=True, slots=True)
class _SecretStatusBuilder:
    """Derives one secret's status document from one cycle.

    ``desired`` is None if the secret was removed from the configuration. ``world`` may be reduced
    to the services and secrets that are linked to this secret.

    A document is rebuilt only when ``ChangeTracker`` finds a change. So if you make this class read
    something new from ``world``, make ``ChangeTracker`` compare it too.
    """

    condition: Condition
    desired: DesiredSecret | None
    versions: Sequence[SecretVersion]
    world: World
    cause: Reason | None
    holds: Sequence[Hold] = field(kw_only=True)
    requests: advice.RequestPath | None = field(kw_only=True)
    configured: Collection[str] = field(kw_only=True)
    configuration: Desired = field(kw_only=True)
    has_pending_step: bool = field(kw_only=True)

    @property
    def source(self) -> Source:
        return self.desired.source if self.desired else self.versions[0].identity.source

    @property
    def rotate_on(self) -> Source | None:
        return self.desired.lease.rotate_on if self.desired else None

    @property
    def numbering(self) -> VaultNumbering:
        document = self.world.vault.result_for(self.source)
        prefix = f"{self.condition.name}_" if self.rotate_on else ""
        return VaultNumbering(self.source, document, self.versions, prefix)

    def status_parts(self, plan: Plan) -> _SecretStatusParts:
        document = self.world.vault.result_for(self.source)
        is_unread = isinstance(document, Unreadable) and (
            document == NOT_READ_YET or document.everywhere
        )
        status = None if self.desired and is_unread else self.status(plan)
        exists = self.desired and isinstance(document, KvDocument)
        return _SecretStatusParts(
            status=status,
            row=pages.measure_row(pages.row_of(self.condition.name, status)) if status else None,
            paths=tuple(dict.fromkeys(self.paths())),
            annotated=self.source if exists else None,
        )

    def paths(self) -> Iterator[str]:
        """Yield the secret's Vault paths, including former paths whose value is still in use."""
        sources = [
            v.identity.source for v in self.versions if v.id in self.world.swarm.used_secret_ids
        ]
        sources += filter(None, (self.source, self.rotate_on)) if self.desired else ()
        for source in sources:
            if isinstance(source, StaticRoles):
                yield from (f"{source.mount}/static-creds/{role}" for role in source.roles)
            else:
                yield _vault_path(source)

    def status(self, plan: Plan) -> SecretStatus:
        """Return the secret's status document, including the advice on what to do next."""
        condition, swarm = self.condition, self.world.swarm

        # Find Vault's current version, and the version that all tasks have.
        writes, latest = _writes_of(self.world.vault.result_for(self.rotate_on or self.source))
        copies = [v for v in self.versions if self.source.leased or _as_write(v) == latest]
        current = next(iter(copies), None)
        complete = fully_rolled_out_version(condition, self.versions, swarm, plan.rollouts)
        if complete and complete.id in plan.unconfirmed:
            complete = None  # somebody may have revoked its credential
        reached = complete if complete in copies else None

        waits_for = self._obstacles(current, reached)
        status = self._facts(latest, current, complete, self._rollout_state(waits_for))
        status = self._with_failures(status, current, plan)
        status = self._with_former_value(status, reached)
        status = self._with_docker_names(status, current)

        awaits_hand_made = condition.hand_made and status.rollout == "idle"
        if awaits_hand_made:
            waits_for = [obstacles.obstacle_from_hand_made_secrets(condition)]
            status = replace(status, rollout="held" if waits_for[0].holds else "idle")
        status = self._with_outcomes(status, writes)
        summary = (
            waits_for[0].text if awaits_hand_made else self._summary(status, current, waits_for)
        )
        status = replace(status, summary=summary, tested=self._is_tested(complete, status))
        return self._with_advice(status, waits_for)

    def _with_outcomes(self, status: SecretStatus, writes: Sequence[Version]) -> SecretStatus:
        if self.source.leased:
            return replace(status, outcomes=tuple(outcomes_of_credentials(status, writes)))
        in_vault = filterfalse(self.numbering.is_outside_vault, reversed(self.versions))
        records = {v.identity.version: v.fields for v in in_vault if v.fields}
        outcomes = tuple(outcomes_of_writes(status, writes, records))
        if any(o.fields and o.fields.moved and not o.fields.replaced for o in outcomes):
            # The former version is unused, but the present one has all its values.
            former = "unchanged" if status.former == "unused" else status.former
            before = "unchanged" if status.before_since == "unused" else status.before_since
            status = replace(status, former=former, before_since=before, freed=())
        return replace(status, outcomes=outcomes)

    def _facts(
        self,
        latest: Version | None,
        current: SecretVersion | None,
        complete: SecretVersion | None,
        rollout: RolloutState,
    ) -> SecretStatus:
        """Return the parts of the status document that need no judgement.

        Args:
            latest: The current version of the KV path in ``source`` or ``rotate_on``.
            current: The mirrored copy of ``latest``, or the newest generation.
            complete: The version that all tasks have, and are healthy on.
        """
        condition, swarm = self.condition, self.world.swarm
        since = current.since if current else None
        fields = fields_used(self.desired.content) if self.desired else None
        return SecretStatus(
            source=_vault_path(self.source),
            rotate_on=_vault_path(self.rotate_on) if self.rotate_on else None,
            state=condition.state,
            reason=condition.reason,
            message=self._redacted_message(),
            vault_version=condition.vault_version,
            running_version=condition.running_version,
            unused=condition.unused,
            services=tuple(
                ServiceStatus(s.name, s.version, s.state, s.reason) for s in condition.services
            ),
            rollout=rollout,
            seen=latest,
            complete=_as_write(complete) if complete else None,
            failed=(),
            former="in use",
            kind=condition.kind,
            since=Version(since.version, since.created) if since else None,
            through=since.through if since else None,
            fields=() if self.source.leased else tuple(sorted(fields or ())),
            resumes=self._resume_time(current),
            certificates=self._valid_certificates(),
            created=timestamp_or_none(condition.created),
            overdue=condition.overdue,
            overdue_at=timestamp_or_none(condition.overdue_at),
            expires=timestamp_or_none(_credential_expiry(condition, swarm.as_of)),
            cause=condition.root_reason,
            answers=tuple(self._fulfilled_rotation_requests(complete, current)),
            lost=condition.has_lost_credential,
            failing=condition.failing_services,
            unrevoked=tuple(credential.version for credential in condition.unrevoked),
            kept_users=tuple(user.name for user in condition.unconfirmed_users if user.has_access),
            unchecked=condition.unchecked,
        )

    def _valid_certificates(self) -> tuple[Certificate, ...]:
        """Return the certificates that clients still accept, whether or not a task has them."""
        return tuple(
            Certificate(
                v.identity.version, leased.serial, leased.expires, leased.is_retiring_or_invalid
            )
            for v in self.versions
            if (leased := v.leased) and leased.serial and not leased.gone_at
        )

    def _is_tested(self, version: SecretVersion | None, status: SecretStatus) -> bool:
        if version is None:
            return False
        if self.desired and self.desired.precheck and not self.condition.unchecked:
            return True
        # A later write with the same values replaces nothing, and must not hide an untested field.
        changes = (outcome.fields for outcome in status.outcomes or () if outcome.fields)
        replaced = [name for fields in changes for name in fields.replaced]
        return have_services_tested(version, self.configuration.verify, self.world.swarm, replaced)

    def _with_failures(
        self, status: SecretStatus, current: SecretVersion | None, plan: Plan
    ) -> SecretStatus:
        failed = [version for version in self.versions if version.failed_service_ids]
        if current and current in failed:
            failed_on = (s for s in self.condition.services if s.reason == Reason.ROLL_FAILED)
            # Otherwise the message has more to say: that the service has not recovered.
            if not any(s.tasks and s.tasks[0] < s.tasks[1] for s in failed_on):
                status = replace(status, error=failures_of(current, self.world.swarm)[0].quoted)
            if is_failure_report_awaiting_rollback(current, self.world.swarm, plan):
                failed.remove(current)
                status = replace(status, rollout="in progress")
        return replace(status, failed=tuple(map(_as_write, failed)))

    def _with_former_value(
        self, status: SecretStatus, reached: SecretVersion | None
    ) -> SecretStatus:
        """Add whether the former value may be revoked, once all tasks have Vault's version."""
        condition, swarm, versions = self.condition, self.world.swarm, self.versions
        outside = {version.id for version in filter(self.numbering.is_outside_vault, versions)}
        former = former_value_state(reached, versions, swarm)
        before_since = state_of_value_before_rotation(reached, versions, swarm)
        if condition.hand_made:  # such a Docker secret may hold the former value
            former = "in use"
            before_since = "in use" if before_since == "unused" else before_since
        if any(use.services for use in condition.hand_made if use.secret == condition.name):
            status = replace(status, complete=None)
        if reached and "unused" in (former, before_since):
            freed = values_made_revocable_by(reached, versions, swarm, outside)
            status = replace(status, freed=freed)
        replaced = replaced_version_number(reached, versions, outside)
        return replace(status, former=former, before_since=before_since, replaced=replaced)

    def _with_docker_names(
        self, status: SecretStatus, current: SecretVersion | None
    ) -> SecretStatus:
        running = self.condition.running_name
        running_outside = (
            version.docker_name
            for version in reversed(self.versions)
            if version.identity.version == status.running_version
            and version.id in self.world.swarm.secret_ids_of_live_tasks
            and self.numbering.is_outside_vault(version)
        )
        return replace(
            status,
            vault_name=current.name.docker_name if current else None,
            running_name=running.docker_name if running else None,
            running_outside_vault=next(running_outside, None),
        )

    def _with_advice(self, status: SecretStatus, waits_for: Sequence[Obstacle]) -> SecretStatus:
        reader = advice.VaultUserAdviser(
            self.condition, self.desired, self._restorable_version(), self.requests
        )
        awaited = [obstacle.steps for obstacle in waits_for[:_MAX_OBSTACLES]]
        steps = reader.advice({hold.reason for hold in self.holds}, awaited)
        aliases = [] if self.desired else leftover_aliases(self.versions, self.world.swarm)
        if aliases and self.condition.reason in NOT_CONFIGURED:
            summary = f"only the leftover alias {', '.join(aliases)} has this path's value"
            status = replace(status, summary=summary, cause=Reason.ALIAS_UNMANAGED)
            steps = reader.advice_from_steps((alias_removal_step(aliases),))
        return replace(status, to_do=steps.to_do, next_step=steps.next_step, steps=steps.steps)

    def _summary(
        self, status: SecretStatus, current: SecretVersion | None, waits_for: Sequence[Obstacle]
    ) -> str:
        condition, numbering = self.condition, self.numbering
        # Once the version is mirrored, the hold has the name that `status` gives it.
        shown = self._hold_reason() if current else None
        reason = condition.cause or shown or self.cause or self._hold_reason() or condition.reason
        is_due = self.cause == Reason.NEW_VERSION or reason == Reason.RETIRING
        is_known_invalid = status.lost and not condition.may_lost_credential_work
        summary = wording.secret_summary(
            replace(status, lost=is_known_invalid),
            reason,
            current,
            numbering,
            self.world.swarm,
            is_issuing=self.source.leased and is_due,
        )
        parts = [summary, *wording.summary_warnings(status, condition, current, numbering)]
        parts += [obstacle.text for obstacle in waits_for[:_MAX_OBSTACLES]]
        if hidden := waits_for[_MAX_OBSTACLES:]:
            parts.append(f"and {len(hidden)} more")
        return "; ".join(parts)

    def _fulfilled_rotation_requests(
        self, complete: SecretVersion | None, newest: SecretVersion | None
    ) -> Iterator[Version]:
        """Yield which write to the KV path in ``rotate_on`` each relevant credential fulfils.

        Such a write requests a new credential. The relevant credentials are the newest one, the
        fully rolled out one (``complete``), and those that failed. Each result has the credential's
        number, and the ``created_time`` of the latest write that it fulfils.

        The bridge uses the same rule to decide when to issue a credential, so ``wait`` cannot
        disagree with the bridge.
        """
        path = self.rotate_on
        document = self.world.vault.result_for(path) if path else None
        if path is None or not isinstance(document, KvDocument):
            return
        for version in (
            v for v in self.versions if v in (complete, newest) or v.failed_service_ids
        ):
            for number in sorted(document.versions, reverse=True):
                if (
                    unanswered_rotation_request(path, replace(document, current=number), version)
                    is None
                ):
                    yield Version(version.identity.version, document.versions[number].created)
                    break

    def _obstacles(
        self, current: SecretVersion | None, reached: SecretVersion | None
    ) -> list[Obstacle]:
        swarm = self.world.swarm
        waits_for = list(obstacles.service_obstacles(self.condition))
        if current and self.desired and self.condition.state == State.SYNCED:
            name = self.numbering.name_of(current)
            waits_for += obstacles.obstacles_from_zero_replicas(current, name, self.desired, swarm)
            waits_for += obstacles.crash_loop_obstacles(current, swarm)
        if reached and (former := versions_not_yet_revocable(reached, self.versions, swarm)):
            waits_for += obstacles.former_version_obstacles(reached, former, swarm, self.configured)
        if reached and self.configuration.rollout.guesses_workers:
            waits_for += obstacles.notes_on_guessed_workers(reached, swarm)
        return [*waits_for, *obstacles.notes_on_jobs_scaled_to_zero(self.condition, swarm)]

    def _resume_time(self, current: SecretVersion | None) -> str | None:
        temporary = {Reason.WINDOW_CLOSED}
        if current and not current.blocked:
            temporary |= _BLOCKED  # the backoff of an earlier version, which this one may cure
        times = [hold.until for hold in self.holds if hold.until and hold.reason in temporary]
        if not times or len(times) < len(self.holds):
            return None
        return timestamp(min(times))

    def _redacted_message(self) -> str:
        """Return the message without lease ids and accessors, which Vault's errors may quote."""
        message = _LEASE_ID.sub(r"\1...", self.condition.message)
        for leased in filter(None, (version.leased for version in self.versions)):
            for hidden in filter(None, (leased.lease, leased.accessor)):
                message = message.replace(hidden, "...")
        return message

    def _hold_reason(self) -> Reason | None:
        # A release that Swarm rolled back needs attention, but holds up no rotation. A hand-made
        # Docker secret is reported as an obstacle instead, which names its services.
        is_apart = self.condition.reason in (Reason.RELEASE_ROLLED_BACK, Reason.HAND_MADE_IN_USE)
        if self.condition.state in (State.HELD, State.DEGRADED) and not is_apart:
            return self.condition.reason
        reasons = (service.reason for service in self.condition.services)
        return Reason.SERVICE_UNHEALTHY if Reason.SERVICE_UNHEALTHY in reasons else None

    def _rollout_state(self, waits_for: Sequence[Obstacle]) -> RolloutState:
        parts: list[Condition | ServiceCondition] = [self.condition, *self.condition.services]
        moving = any(part.state == State.ROLLING or part.reason in _TEMPORARY for part in parts)
        if moving or self.has_pending_step or self.cause == Reason.NEW_VERSION:
            return "in progress"
        held = self._hold_reason() or any(obstacle.holds for obstacle in waits_for)
        return "held" if held else "idle"

    def _restorable_version(self) -> int | None:
        """Return the number of a version that ``vault kv rollback`` could restore; None if none.

        It is a good version that is readable in Vault and still in use, so its value is unlikely to
        be revoked. It must be the one before the current: the command restores all fields of the
        path, so it would undo each write in between.
        """
        vault, used = self.world.vault, self.world.swarm.used_secret_ids
        document = vault.result_for(self.source)
        if self.condition.state == State.SYNCED or not isinstance(document, KvDocument):
            return None
        readable = self.source.versions(document, vault.as_of)
        sound = (
            v for v in self.versions if v.confirmed and not (v.quarantined or v.declared_unused_at)
        )
        good = (version.identity for version in sound if version.id in used)
        return next(
            (v.version for v in good if v in readable and v.version == document.current - 1), None
        )


def _writes_of(document: object) -> tuple[list[Version], Version | None]:
    """Return the versions of a KV path, oldest first, and its current version."""
    if not isinstance(document, KvDocument):
        return [], None
    writes = {n: Version(n, version.created) for n, version in sorted(document.versions.items())}
    return list(writes.values()), writes.get(document.current)


def _credential_expiry(condition: Condition, now: float) -> float | None:
    """Return when the credential in use expires even if it is renewed; None if that is unknown."""
    lease = condition.running_lease
    if lease is None:
        return None
    if condition.has_lost_credential and (lease.max_expiry or now) > now:
        return None  # it has stopped working early, at an unknown time
    if lease.invalidated_by == InvalidatedBy.EXPIRY:
        return lease.max_expiry or lease.lease_expires_at
    # Round down: each lookup gives a slightly different time, which would cause a write to Vault.
    return lease.max_expiry and lease.max_expiry // 60 * 60


def _as_write(version: SecretVersion) -> Version:
    return Version(version.identity.version, version.identity.created)


def _vault_path(source: Source) -> str:
    return f"{source.mount}/{source.vault_path}"

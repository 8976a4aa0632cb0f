"""Builds the records of actions and of operators' requests. Pure.

A record contains names, numbers, times and the log's messages, but no value, lease id or accessor.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from math import inf
from typing import Any

from bridge.decide.credentials.orphaned_users import (
    may_revocation_keep_user,
    why_user_survives_revocation,
)
from bridge.decide.status.answer import current_outcome
from bridge.decide.status.subjects import ActionSubject, subjects_of
from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CreateSecret,
    CredentialStep,
    MintGeneration,
    RollService,
    TendGeneration,
)
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.plan import Plan, is_renewal
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.stored.history import VersionHistory
from bridge.model.stored.leased import Gone
from bridge.model.stored.requests import Approval, OperatorRequest, RotationRequest
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.documents import KvDocument, Life
from bridge.model.versions.labels import REQUESTED, TRIED
from bridge.report.log.actions import event_of

RecordBody = dict[str, Any]

_ROLLS = frozenset((Event.ROLLING, Event.ROLLING_BACK, Event.CONVERGED, Event.GOOD))
_BY_REQUEST = frozenset(
    (
        Reason.WISHED,
        Reason.WISH_REFUSED,
        Reason.SET_ASIDE,
        Reason.FORGOTTEN,
        Reason.ADOPTED,
        Reason.ROTATION_ASKED,
        Reason.CONTENT_CHANGED,
    )
)
_BY_TIME = frozenset((Reason.ROTATION_DUE, Reason.FORCED_BY_EXPIRY, Reason.OUTDATED))
_BY_VAULT = frozenset(
    (Reason.NEW_VERSION, Reason.ROLLING, Reason.CONVERGED, Reason.CUSTODY_PROVISIONAL)
)
_RETIREMENT = frozenset((Reason.RETIRING, Reason.CREDENTIAL_ENDED))
_ACTS_FOLLOWING_COMMAND = frozenset(
    (Event.CUSTODY_PERMANENT, Event.ROLLING, Event.CONVERGED, Event.GOOD)
)
"""Acts that are attributed to the command that let services move to a version, if any."""


@dataclass(frozen=True, slots=True)
class RecordAuthor:
    """The bridge that writes records.

    Attributes:
        instance: Name of the bridge's instance.
        bridge: Host of the bridge.
    """

    instance: str
    bridge: str

    def body(self, at: float, act: str, **more: object) -> RecordBody:
        """Return the body of a record, without empty fields."""
        head = {"at": timestamp(at), "instance": self.instance, "bridge": self.bridge, "act": act}
        return head | {key: value for key, value in more.items() if value not in ("", None, [])}


def is_outcome_recorded_as_evidence(outcome: Outcome) -> bool:
    """Return whether an outcome is recorded.

    Not recorded are changes that only the bridge reads, renewals, which happen every few minutes,
    and actions that were skipped because the situation had changed.
    """
    action = outcome.action
    if is_renewal(action):
        return outcome.result in (Result.REFUSED, Result.FAILED)
    if outcome.result == Result.DONE:
        return event_of(action) != Event.NOTED
    return outcome.result != Result.MOVED


def records_of_outcome(
    outcome: Outcome, author: RecordAuthor, world: World, at: float
) -> Iterator[RecordBody]:
    """Yield the record bodies of an outcome, one for each secret that it concerns.

    Args:
        world: The observation on which the action was decided.
        at: When the action finished, in seconds since the epoch.
    """
    if not is_outcome_recorded_as_evidence(outcome):
        return
    action, message = outcome.action, outcome.message
    done = outcome.result == Result.DONE
    event = Event.ALREADY_MIRRORED if done and message else event_of(action)
    reason = outcome.verdict.reason if outcome.verdict else action.reason
    # The tasks' versions are listed for rollouts and forced revocations.
    lists_tasks = event_of(action) in _ROLLS or (
        isinstance(action, TendGeneration) and action.even_used
    )
    for subject in subjects_of(action, author.instance, world.swarm):
        versions = world.swarm.versions_of(author.instance, subject.secret)
        body = author.body(
            at,
            str(event),
            outcome=str(outcome.result),
            reason=str(reason),
            message=message or action.why,
            secret=subject.secret,
            service=subject.service,
            version=subject.version,
            former=subject.former,
            rotation=subject.rotation,
            docker_secret=subject.docker_secret,
            created=_vault_creation_time(action) if done else "",
            **_content_date_fields(outcome, world.swarm),
            **_changed_fields(outcome, world.swarm),
            asked_by=_who_requested_action(action, subject, versions, world),
            approved_by=_who_approved_version(subject, versions, world)
            if event == Event.ROLLING
            else None,
            tasks=task_counts_by_node(subject.service, versions, world.swarm)
            if lists_tasks
            else None,
        )
        yield body | credential_validity_fields(action, versions, world) if done else body
        if outcome.set_aside:
            yield author.body(
                at,
                str(Event.SET_ASIDE),
                outcome=str(outcome.result),
                reason=str(Reason.SET_ASIDE),
                message=f"precheck: {outcome.set_aside}",
                asked_by={"kind": "bridge"},
                **subject.fields,
            )


def with_test_of_successor(body: RecordBody, condition: Condition | None) -> RecordBody:
    """Add to the record that a KV version is unused whether the one in its place was tested."""
    outcome = current_outcome(condition) if condition and body["act"] == Event.UNUSED else None
    if not (outcome and outcome.fields and outcome.has_reached_all_tasks):
        return body
    return body | {"successor": outcome.version, "successor_tested": outcome.tested}


def failed_revocation_record(
    author: RecordAuthor, version: SecretVersion, message: str, at: float
) -> RecordBody:
    """Return the record body for a lease that Vault fails to revoke."""
    return author.body(
        at,
        str(Event.LEASE_REVOKED),
        outcome=str(Result.FAILED),
        reason=str(Reason.REVOCATION_FAILED),
        message=message,
        secret=version.secret,
        version=version.identity.version,
        rotation=version.rotation,
        docker_secret=version.docker_name,
        asked_by=operator_requester(version.revocation_request)
        if version.revocation_request
        else {"kind": "bridge"},
    )


def _who_requested_action(
    action: Action, subject: ActionSubject, versions: tuple[SecretVersion, ...], world: World
) -> Mapping[str, object]:
    """Return who requested an action: an operator, a Vault version, a schedule, or the bridge."""
    if operator := _requesting_operator(action, subject, versions, world.swarm):
        return operator
    if isinstance(action, MintGeneration):
        if rotate_on := RotationRequest.read(action.labels.get(REQUESTED, "")):
            return _requester_fields_for_rotation_request(rotate_on)
    elif action.reason in _BY_VAULT:
        version = next((m for m in versions if m.docker_name == subject.docker_secret), None)
        return _requester_fields_for_vault_write(action, version, world)
    if action.reason in (Reason.STALE_DEPLOY, Reason.RELEASE_ROLLED_BACK):
        return {"kind": "others"}
    return {"kind": "schedule" if action.reason in _BY_TIME else "bridge"}


def _requesting_operator(
    action: Action, subject: ActionSubject, versions: tuple[SecretVersion, ...], view: SwarmView
) -> Mapping[str, object] | None:
    """Return the operator whose command an action carries out or results from, if any."""
    request = view.operator_requests.get(subject.secret)
    if request is not None and action.reason in _BY_REQUEST:
        # The action carries out the pending request.
        return operator_requester(request)
    if action.reason == Reason.GOING_BACK:
        # A service leaves a version that an operator set aside for all services.
        left = (m for m in versions if m.identity.version == subject.former)
        return next(filter(None, map(_requester_of_bridge_rollback_command, left)), None)
    follows = event_of(action) in _ACTS_FOLLOWING_COMMAND and action.reason != Reason.DRIFTED
    if follows and (command := _operator_request_causing_version_change(subject, versions)):
        # A service moves to a version, or stays on it, because of a command. That no longer holds
        # once somebody else has moved the service away.
        return operator_requester(command)
    fields = view.fields.get(subject.secret)
    if fields is not None and action.reason == Reason.FIELDS_CHANGED:
        # An operator had changed file fields applied at once.
        return _requester_fields("sync --apply-fields", fields.by, "", fields.at)
    if action.reason in _RETIREMENT and (
        revocation := _revocation_request(action, subject, versions)
    ):
        # An operator's `rotate` had the credential revoked at once.
        return operator_requester(revocation)
    if isinstance(action, Annotate) and action.rolled_back_at:
        # An operator has rolled back one service without the bridge, which only records it.
        return _requester_fields("docker service rollback", "", "", action.rolled_back_at)
    return None


def _operator_request_causing_version_change(
    subject: ActionSubject, versions: tuple[SecretVersion, ...]
) -> OperatorRequest | None:
    """Return the command by which services go to a version, or leave a newer one."""
    for version in versions:
        if version.docker_name == subject.docker_secret and version.operator_request:
            return version.operator_request
        if version.identity.version > (subject.version or 0) and version.rolled_back:
            return version.operator_request
    return None


def _revocation_request(
    action: Action, subject: ActionSubject, versions: tuple[SecretVersion, ...]
) -> OperatorRequest | None:
    """Return the request to revoke a credential at once, even if this action first stores it."""
    if isinstance(action, Annotate) and action.revocation_request:
        return action.revocation_request
    return next(
        (m.revocation_request for m in versions if m.docker_name == subject.docker_secret), None
    )


def _requester_of_bridge_rollback_command(version: SecretVersion) -> Mapping[str, object] | None:
    rollback = VersionHistory(version).operator_rollback
    if rollback is None:
        return None
    return (
        operator_requester(version.operator_request)
        if version.operator_request
        else _requester_fields("rollback", "", rollback.why, rollback.at)
    )


def _who_approved_version(
    subject: ActionSubject, versions: tuple[SecretVersion, ...], world: World
) -> Mapping[str, object] | None:
    """Return who approved the version that a service is rolled to, if anybody did."""
    approval = world.swarm.approvals.get(subject.secret)
    to = next((m for m in versions if m.docker_name == subject.docker_secret), None)
    return (
        approval_requester(approval) if approval and to and approval.covers(to.identity) else None
    )


def _requester_fields_for_rotation_request(rotate_on: RotationRequest) -> Mapping[str, object]:
    fields: dict[str, object] = {
        "kind": "vault",
        "through": "lease.rotate_on",
        "source": rotate_on.path,
        "version": rotate_on.version,
        "created": rotate_on.created,
    }
    return fields | ({"created_by": dict(rotate_on.by)} if rotate_on.by else {})


def _requester_fields_for_vault_write(
    action: Action, version: SecretVersion | None, world: World
) -> Mapping[str, object]:
    """Return the version in Vault that caused an act, with its author if Vault reports one."""
    if version and version.requested:
        return _requester_fields_for_rotation_request(version.requested)
    written = action if isinstance(action, CreateSecret) else version
    if written is None or written.identity.source.leased:
        return {"kind": "bridge"}
    identity = written.identity
    fields: dict[str, object] = {
        "kind": "vault",
        "source": str(identity.source),
        "version": identity.version,
        "created": identity.created,
    }
    document = world.vault.paths.get(identity.source)
    metadata = document.versions.get(identity.version) if isinstance(document, KvDocument) else None
    if metadata and metadata.created_by:
        fields["created_by"] = dict(metadata.created_by)
    return fields


def _vault_creation_time(action: Action) -> str:
    """Return when Vault created the version that a Docker secret is created or adopted for."""
    if isinstance(action, CreateSecret):
        return action.identity.created
    return (
        action.adopted_identity.created
        if isinstance(action, Annotate) and action.adopted_identity
        else ""
    )


def _content_date_fields(outcome: Outcome, view: SwarmView) -> dict[str, object]:
    """Return the fields that date a version's content; none if it is as old as the version."""
    action, dates = outcome.action, outcome.content_dates
    if isinstance(action, Annotate):
        dates = action.content_dates
        version = view.version_by_id.get(action.secret_id)
        if version and action.log_event == Event.GOOD:
            dates = version.dated  # a create whose answer was lost has no record of them
    if dates is None or outcome.result != Result.DONE:
        return {}
    return {
        "content_created": dates.created,
        "oldest_file": dates.oldest,
        "oldest_field": dates.field,
        "unchanged": dates.unchanged or None,
    }


def _changed_fields(outcome: Outcome, view: SwarmView) -> dict[str, object]:
    """Return the names of the fields that a version changes, for the record that it is good."""
    action = outcome.action
    if not isinstance(action, Annotate) or action.log_event != Event.GOOD:
        return {}
    version = view.version_by_id.get(action.secret_id)
    record = version.fields if version else None
    if record is None or record.former is None:
        return {}
    if len(record.dates) == 1 and not (record.added or record.removed):
        return {}  # the secret is that field
    changes = {
        "replaced": [name for name in record.replaced if name not in record.uncompared],
        "uncompared": [name for name in record.replaced if name in record.uncompared],
        "added": record.added,
        "removed": record.removed,
    }
    return {f"{change}_fields": list(names) for change, names in changes.items() if names}


def operator_requester(request: OperatorRequest) -> Mapping[str, object]:
    """Return an operator's request as a record's ``asked_by``."""
    return _requester_fields(str(request.do), request.by, request.why, request.at)


def approval_requester(approval: Approval) -> Mapping[str, object]:
    """Return an operator's approval in the form that records use."""
    by = _requester_fields("approve", approval.by, approval.why, approval.at)
    windows = {"outside_windows": True} if approval.outside_windows else {}
    return {**by, "version": approval.version, **windows}


def _requester_fields(command: str, name: str, reason: str, at: str) -> Mapping[str, object]:
    fields = {"kind": "operator", "command": command, "name": name, "reason": reason, "at": at}
    return {key: value for key, value in fields.items() if value}


def task_counts_by_node(
    name: str, versions: tuple[SecretVersion, ...], view: SwarmView
) -> list[RecordBody]:
    """Return how many tasks have which version on which node.

    Args:
        name: Name of the service; empty for all of them.
    """
    numbers = {version.id: version.identity.version for version in versions}
    counts: Counter[tuple[str, str, int]] = Counter()
    for task in view.tasks:
        service = view.service_by_id.get(task.service_id)
        if not task.live or service is None or name not in ("", service.name):
            continue
        for secret_id in task.secret_ids & numbers.keys():
            counts[service.name, task.node, numbers[secret_id]] += 1
    return [
        {"service": service, "node": node, "version": number, "tasks": count}
        for (service, node, number), count in sorted(counts.items())
    ]


def new_request_records(
    author: RecordAuthor, former: SwarmView | None, view: SwarmView, at: float, since: str = ""
) -> Iterator[RecordBody]:
    """Yield record bodies for the requests that operators made since the previous view.

    Args:
        former: The previous view; None if there is none.
        since: Without a previous view, requests after this RFC 3339 time are new. If it is empty,
            none is.
    """
    before = None if former is None else _operator_commands(former)
    for key, by in _operator_commands(view).items():
        new = (
            parse_seconds(str(by.get("at", ""))) > parse_seconds(since, inf)
            if before is None
            else key not in before
        )
        if new:
            yield author.body(at, str(Event.ASKED), secret=key[0], asked_by=by)
    lifted = set() if former is None else former.pauses.keys() - view.pauses.keys()
    lifted -= view.resumed.keys()  # those name who lifted the pause, and are recorded above
    for secret in sorted(lifted):
        resumed = {"kind": "operator", "command": "resume"}
        yield author.body(at, str(Event.ASKED), secret=secret, asked_by=resumed)


def _operator_commands(view: SwarmView) -> dict[tuple[str, object], Mapping[str, object]]:
    """Return operators' commands as ``asked_by`` values, keyed by secret and value.

    A `resume` that is stored for both a pause and a rollback thus counts as one command.
    """
    commands = (
        *(
            (name, operator_requester(request))
            for name, first in view.operator_requests.items()
            for request in (first, *first.then)
        ),
        *((name, _requester_fields("pause", p.by, p.why, p.at)) for name, p in view.pauses.items()),
        *((name, approval_requester(approval)) for name, approval in view.approvals.items()),
        *(
            (name, _requester_fields("sync --apply-fields", f.by, "", f.at))
            for name, f in view.fields.items()
        ),
        *(
            (name, _requester_fields("resume", p.by, p.why, p.at))
            for name, p in view.resumed.items()
        ),
    )
    return {(name, frozenset(by.items())): by for name, by in commands}


def credential_validity_fields(
    action: Action, versions: Iterable[SecretVersion], world: World
) -> dict[str, object]:
    """Return the fields on validity for the record of an action that was carried out.

    Args:
        versions: Those of the secret that the record is about.
    """
    if isinstance(action, MintGeneration | RollService):
        invalid = sorted(
            v.identity.version for v in versions if _is_credential_known_invalid(v, action, world)
        )
        # Without the field, a reader takes this reason for the end of the previous generation.
        return {"invalid": invalid} if invalid or action.reason == Reason.LEASE_VANISHED else {}
    if isinstance(action, TendGeneration) and action.step == CredentialStep.RELEASE:
        version = world.swarm.version_by_id.get(action.secret_id)
        if version and _database_user_may_outlive_lease(version, world):
            return {"unconfirmed": True}
    if isinstance(action, Annotate) and action.reason == Reason.CREDENTIAL_ENDED:
        return _fields_of_ended_credential(action, world)
    return {}


def _fields_of_ended_credential(action: Annotate, world: World) -> dict[str, object]:
    if TRIED in action.put:
        return {"refused": True}  # a former KV value, by its precheck
    version = world.swarm.version_by_id.get(action.secret_id)
    if version and (
        _database_user_may_outlive_lease(version, world)
        or _may_be_valid_although_labelled_invalid(version, world)
    ):
        return {"unconfirmed": True}
    return {}


def _is_credential_known_invalid(
    version: SecretVersion, action: MintGeneration | RollService, world: World
) -> bool:
    """Return whether a credential that is not marked as ended is known not to work."""
    leased = version.leased
    if leased is None or leased.gone_at or _database_user_may_outlive_lease(version, world):
        return False
    own_role = version.identity.source, leased.role
    if (
        isinstance(action, MintGeneration)
        and action.role
        and own_role == (action.source, action.role)
    ):
        return True  # a static role has one password
    # A certificate of a revoked issuer is dead too, but only some clients refuse it.
    if (leased.dead and not leased.serial) or version.id in world.refused_logins:
        return True
    lookup = world.vault.generations.get(version.id)
    return lookup is not None and isinstance(lookup.lease, Gone)


def _database_user_may_outlive_lease(version: SecretVersion, world: World) -> bool:
    """Return whether the end of a lease says nothing of its database user."""
    return bool(
        (version.leased and version.leased.user_left)
        or why_user_survives_revocation(version, world.vault)
        or may_revocation_keep_user(version, world)
    )


def _may_be_valid_although_labelled_invalid(version: SecretVersion, world: World) -> bool:
    """Return whether a credential is marked as ended although it may be valid.

    That is one which another secret has taken over, or a lease that is not the bridge's.
    """
    swarm = world.swarm
    lookup = world.vault.generations.get(version.id)
    if lookup and isinstance(lookup.lease, Gone):
        return False
    own = swarm.versions_of(version.instance, version.secret)
    if any(
        other.id != version.id and set(other.credential_keys) & set(version.credential_keys)
        for other in own
    ):
        return False  # it is the credential of the later version, whose records show its end
    has_lease = version.leased is not None and bool(version.leased.lease)
    return has_lease or swarm.is_credential_shared(version.id)


def leases_failing_revocation(
    plan: Plan, world: World, now: float
) -> Iterator[tuple[SecretVersion, str]]:
    """Yield each version whose lease Vault fails to revoke, with the message.

    No action fails then: Vault has accepted the request, and tries by itself.
    """
    for hold in plan.holds:
        version = world.swarm.version_by_id.get(hold.version_id)
        if hold.reason != Reason.REVOCATION_FAILED or version is None:
            continue
        lookup = world.vault.generations.get(version.id)
        lease = lookup.lease if lookup else None
        is_stuck = isinstance(lease, Life) and (lease.failed or lease.expires_at <= now)
        if is_stuck or _database_user_may_outlive_lease(version, world):
            yield version, hold.message

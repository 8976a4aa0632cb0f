"""Carry out or refuse the requests that operators' commands have stored in the swarm.

Say that an operator runs `rollback db` while services have `db_v2`. The command only stores that
request in a Docker config. In its next cycle the leading bridge sets `db_v2` aside with a label,
and removes the request. The usual rules then move the services back to `db_v1`.

`retry` and `resume` likewise only drop labels. A refused request stays stored, with the reason.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.decision import Decision, each_action_in_own_chain
from bridge.decide.inputs.trees import tree_that_provides_secret
from bridge.decide.versions.adoption import (
    plan_adoption,
    request_refused_by_guard,
)
from bridge.decide.versions.commands import (
    quarantines_lifted_by,
    updates_held_by_failed_release,
    versions_manually_replaced,
)
from bridge.decide.versions.late_writes import (
    rollback_reason,
    rollback_with_corrected_target,
    unmirrored_vault_versions,
)
from bridge.decide.versions.prechecks import plan_precheck_retry
from bridge.decide.versions.rollback_targets import (
    destroyed_version_message,
    requested_rollback_target,
)
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Command, Step, Steps
from bridge.model.advice.table import ROTATE, USUAL_STEPS, rollback_to_withheld_step
from bridge.model.cycle.actions import Annotate, Chain, NoteState, RemoveSecret
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import UNREACHABLE, Reason
from bridge.model.stored.leased import REVOKE_BEFORE_ROLLOUT, REVOKE_WITHOUT_GRACE
from bridge.model.stored.marks import (
    FAILURE_CAUSES,
    Quarantine,
    QuarantineCause,
    quarantine_label_name,
)
from bridge.model.stored.requests import REQUEST_PREFIX, OperatorRequest, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.documents import Deletion
from bridge.model.versions.labels import (
    ALLOWED,
    BLOCKED,
    FAILED,
    OPERATOR_REQUEST,
    PREFIX,
    RETIRED,
    RETIRING,
    REVOCATION_REQUESTED,
    REVOKE_AT_ONCE,
    ROLL,
    ROLLBACK,
    UNUSED,
)


@dataclass(frozen=True, slots=True)
class RequestDecision:
    """The actions and holds that result from operators' pending requests.

    Attributes:
        names: The secrets whose request is carried out or refused in this cycle.
    """

    names: frozenset[str]
    decision: Decision


def plan_operator_requests(targets: Iterable[SecretTarget], context: Context) -> RequestDecision:
    """Return the actions for pending requests, and a hold for each refused one."""
    chains: dict[str, Chain] = {}
    holds: list[Hold] = []
    for target in targets:
        name = target.secret.name
        request = context.swarm.operator_requests.get(name)
        if request is None:
            continue
        if request.refused:
            # The hold lasts until a new request for the secret replaces the refused one.
            message = f"{request.do} was refused: {request.refused}"
            steps = _advice_for_refused_request(target, request)
            holds.append(
                Hold(secret=name, reason=Reason.WISH_REFUSED, message=message, steps=steps)
            )
        elif chain := _plan_request(target, request, context):
            chains[name] = chain
    decision = Decision(chains=tuple(chains.values()), holds=tuple(holds))
    return RequestDecision(frozenset(chains), decision)


def _plan_request(target: SecretTarget, request: OperatorRequest, context: Context) -> Chain:
    """Return the actions that carry out or refuse a secret's request; empty if none is due."""
    name = target.secret.name
    tree = tree_that_provides_secret(name, target.secret.source, context.desired.trees)
    if tree and request.do == RequestCommand.FORGET:
        if target.hold and target.hold.reason in (Reason.LOOKING_AGAIN, *UNREACHABLE):
            return ()  # the listing has deleted paths too, so only a read shows that it is back
        # `forget` lapses if the tree still provides the secret in a listing after the request.
        # The path may have been deleted just before the request, whose time has only whole seconds.
        if context.vault.queried_at(tree.folder) <= parse_seconds(request.at) + 1:
            return ()
        why = f"forget has lapsed: {name} is mirrored from {tree.folder}"
        return (_replace_request_action(name, request, request.next, Reason.SUPERSEDED, why),)
    document = context.vault.result_for(target.secret.source)
    # A version that is deleted or refused may be days old, and no reason to overrule the command.
    is_unusable = target.hold is not None and not target.hold.waits
    missed = [] if is_unusable else unmirrored_vault_versions(document, target.versions)
    if corrected := rollback_with_corrected_target(request, target.versions, missed):
        why = f"Vault had a newer version than the command knew, so it is a {corrected.text}"
        correction = _replace_request_action(name, request, corrected, Reason.SUPERSEDED, why)
        return (correction, *_complete_or_refuse_request(target, corrected, context))
    return _complete_or_refuse_request(target, request, context)


def _complete_or_refuse_request(
    target: SecretTarget, request: OperatorRequest, context: Context
) -> Chain:
    name = target.secret.name
    result = _evaluate_request(target, request.without_queue, context)
    if result is None:
        return ()
    if isinstance(result, str):
        marked = replace(request, refused=result)
        return (_replace_request_action(name, request, marked, Reason.WISH_REFUSED, result),)
    if refused := request_refused_by_guard(target.secret, request, result, context):
        return (
            _replace_request_action(name, request, refused, Reason.WISH_REFUSED, refused.refused),
        )
    if request.do == RequestCommand.ROTATE and result:
        return result  # the request stays until the new generation exists
    retry = plan_precheck_retry(target, context) if request.do == RequestCommand.RETRY else ()
    return (*result, *retry, _complete_request_action(name, request))


def _replace_request_action(
    name: str, stored: OperatorRequest, new: OperatorRequest | None, reason: Reason, why: str
) -> NoteState:
    """Return the write that replaces a secret's stored request; None as ``new`` only removes it."""
    label = f"{REQUEST_PREFIX}{name}"
    put = {label: new.write()} if new else {}
    return NoteState(name, put, {label: stored.stored_text}, reason, why)


def _evaluate_request(
    target: SecretTarget, request: OperatorRequest, context: Context
) -> tuple[Annotate, ...] | str | None:
    """Return the label writes that carry out an operator's request.

    If the request is refused, the result is the reason. It is None while the request must wait.
    """
    match request.do:
        case RequestCommand.ROLLBACK:
            return _plan_rollback(target, request, context)
        case RequestCommand.RETRY:
            return _plan_retry(target, request, context.swarm)
        case RequestCommand.RESUME:
            return _plan_resume(target, request)
        case RequestCommand.ROTATE:
            return _plan_rotate(target, request)
        case RequestCommand.RESYNC:
            return _check_resync_request(target, request)
        case RequestCommand.ADOPT:
            return plan_adoption(target, request, context)
        case RequestCommand.FORGET:
            return f"{target.secret.name} is in the configuration: take it out there first"


def plan_requests_for_unconfigured_secrets(context: Context) -> list[Chain]:
    """Return the actions for operators' requests about secrets that are not in the configuration.

    `forget` removes the versions of such a secret. Once no version is left, any request is dropped,
    except `adopt`: that may come before the bridge has read the secret's new entry.
    """
    unmapped = context.unconfigured_versions
    actions: list[RemoveSecret | Annotate | NoteState] = []
    for name in sorted(unmapped):
        actions += _plan_forget(name, unmapped[name], context)
    configured = {secret.name for secret in context.desired.secrets}
    for name, request in sorted(context.swarm.operator_requests.items()):
        if name in configured or name in unmapped:
            continue
        if request.do == RequestCommand.ADOPT:
            continue  # it is requested before the bridge reads the new entry
        actions.append(_complete_request_action(name, request))  # nothing is left of the secret
    return list(each_action_in_own_chain(*actions))


def _plan_forget(
    name: str, versions: Sequence[SecretVersion], context: Context
) -> tuple[RemoveSecret | Annotate, ...]:
    """Return the actions that carry out ``forget`` for a secret that is no longer configured.

    They remove the versions that nothing refers to. An adopted version whose value is not in Vault
    is never removed; it only loses the bridge's labels.
    """
    swarm = context.swarm
    if not swarm.pending_request(RequestCommand.FORGET, name):
        return ()
    needed = swarm.needed_secret_ids
    needed |= {
        v.id for v in versions if v.leased and v.leased.is_tracked and v.identity.source.revokes
    }
    why = "an operator ran `forget`, and nothing refers to it"
    by_hand = (version for version in versions if version.identity.is_hand_made)
    label_removals = (
        Annotate.for_version(
            version,
            reason=Reason.FORGOTTEN,
            why="an operator ran `forget`, and it was made by hand",
            drop=frozenset(
                label for label in swarm.secret_by_id[version.id].labels if label.startswith(PREFIX)
            ),
        )
        for version in by_hand
    )
    removed = (
        RemoveSecret(
            secret=name,
            secret_id=version.id,
            docker_name=version.docker_name,
            reason=Reason.FORGOTTEN,
            why=why,
        )
        for version in versions
        if version.id not in needed and not version.identity.is_hand_made
    )
    return (*label_removals, *removed)


def _advice_for_refused_request(target: SecretTarget, request: OperatorRequest) -> Steps:
    """Return advice for an operator whose request was refused.

    The result is empty if the standard advice for a refused request applies.
    """
    match request.do:
        case RequestCommand.ROLLBACK:
            steps = USUAL_STEPS[Reason.NO_WAY_BACK]
            version = requested_rollback_target(target.versions, request)
            if version and target.facts_of(version).is_refused:
                stay = Step("end this report", Command("retry"), when="the services work")
                return stay, *steps
            if version and version.id not in target.retired_ids:
                steps += (rollback_to_withheld_step(version.docker_name),)
            return steps
        case RequestCommand.RESYNC:
            return (
                Step("use the version that is set aside", Command("retry")),
                Step("undo its rollback", Command("resume")),
                ROTATE,
                Step("correct what the message names, and ask again", Command("resync")),
            )
        case RequestCommand.ADOPT:
            return (Step("correct what the message names, and ask again", Command("adopt")),)
        case _:
            return ()


def _plan_rollback(
    target: SecretTarget, request: OperatorRequest, context: Context
) -> tuple[Annotate, ...] | str:
    rollback_target = requested_rollback_target(target.versions, request)
    if rollback_target is None:
        return f"version {request.to} is not mirrored (any more)"
    if rollback_target.id in target.retired_ids:
        return f"{Reason.CREDENTIAL_ENDED}: the credential of v{request.to} is retired or invalid"
    if target.facts_of(rollback_target).is_refused:
        return f"{Reason.CREDENTIAL_ENDED}: its precheck refuses the value of v{request.to}"
    # The command goes by the labels, so the operator may not have known of a recent deletion.
    deletion = target.deletion_of(rollback_target)
    if deletion == Deletion.DESTROYED and request.deletion != Deletion.DESTROYED:
        return destroyed_version_message(rollback_target)
    if deletion == Deletion.DELETED and not request.deletion:
        return f"version {request.to} is deleted in Vault"
    why = rollback_reason(request)
    notes: list[Annotate] = []
    if withheld := target.why_withheld(rollback_target):
        # The bridge by itself gives such a version to no service, but an operator may (I15).
        notes.append(
            Annotate.for_version(
                rollback_target,
                reason=Reason.SUPERSEDED,
                why=f"an operator chose it, although {withheld}",
                put={ALLOWED: request.deletion} if request.deletion else {},
                drop=frozenset({UNUSED, RETIRED}),
            )
        )
    notes += _store_rollback_request_on_version(rollback_target, request, target)
    notes += [
        _quarantine_action(version, why, request, context.now)
        for version in target.versions
        if rollback_target.order < version.order
        and not _is_already_quarantined_by_operator(version, why, request)
    ]
    if rollback_target.quarantines:
        notes.append(
            _lift_quarantine_action(
                rollback_target,
                frozenset(rollback_target.quarantines),
                "an operator chose it",
                request,
            )
        )
    return tuple(notes)


def _store_rollback_request_on_version(
    version: SecretVersion, request: OperatorRequest, target: SecretTarget
) -> Iterator[Annotate]:
    """Yield the write that stores a rollback request in a label of the version to return to.

    Vault may have versions that were written before the rollback, but are not mirrored yet. The
    label makes the bridge quarantine them when it mirrors them.
    """
    # A second rollback takes over from the first, whose target may now be pruned.
    earlier = (newer.rollback for newer in target.versions if newer.order > version.order)
    rollback = request if request.written_until else next(filter(None, earlier), None)
    if rollback and version.rollback != rollback:
        why = f"what was written to Vault by {rollback.written_until} stays out"
        put = {ROLLBACK: rollback.write()}
        yield Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, put=put)


def _plan_resume(target: SecretTarget, request: OperatorRequest) -> tuple[Annotate, ...]:
    why = "an operator has undone the rollback to it"
    undone = tuple(
        Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, drop=frozenset({ROLLBACK}))
        for version in target.versions
        if version.rollback
    )
    return undone + _lift_quarantine_actions(target, "an operator asked for it", request)


_TRANSIENT = UNREACHABLE | {Reason.TRYING_AGAIN}


def _check_resync_request(
    target: SecretTarget, request: OperatorRequest
) -> tuple[Annotate, ...] | str | None:
    """Return the state of a ``resync`` request: () if done, a message if refused, None if waiting.

    The request is done once Vault's current version is mirrored with the format and other content
    settings that are configured now.
    """
    obstacle, shape = target.secret.source.not_remade, target.secret.content.shape
    if obstacle:
        return obstacle
    if request.shape != shape:
        return (
            f"the bridge has another configuration of {target.secret.name} than `resync` did:"
            " let it read its own again (`systemctl reload`), then repeat this"
        )
    if target.hold:
        is_transient = target.hold.waits or target.hold.reason in _TRANSIENT
        is_tried_again = target.hold.reason == Reason.PRECHECK_FAILED
        return None if is_transient or is_tried_again else target.hold.message
    if target.not_remade:
        return target.not_remade.message
    if target.create or target.lost_in_restore:
        return None
    return _resync_result(target, shape)


def _resync_result(target: SecretTarget, shape: str) -> tuple[Annotate, ...] | str | None:
    """Return the outcome of `resync`, which mirrors Vault's current version with new settings.

    The result is () if the new Docker secret exists and is usable, an error message if it is
    quarantined, and None if it does not exist yet.

    Args:
        shape: The format and other content settings that the Docker secret must have been made
            with.
    """
    copies = [v for v in target.versions if v.identity == target.current and v.shape == shape]
    if any(version == target.newest_usable and not version.quarantines for version in copies):
        return ()
    failed = next((version for version in copies if version.quarantines), None)
    if failed is None:
        return None
    mark = next(iter(failed.quarantines.values()))
    return (
        f"{failed.docker_name} was made as the configuration is now and is set aside ({mark.why})"
    )


def _plan_rotate(
    target: SecretTarget, request: OperatorRequest
) -> tuple[Annotate, ...] | str | None:
    """Return what a `rotate` request needs next, or the reason why it is refused.

    - Label writes: `--now` or `--revoke-first` was given, and former generations have yet to be
      labelled for early revocation.
    - None: nothing is left to write, but the new generation is not issued yet.
    - An empty tuple: the new generation exists, so the request is done.
    """
    if not target.secret.leased:
        name, source = target.secret.name, target.secret.source
        return f"{name} is not a leased credential: write a new version to {source}"
    if request.at_once and not target.secret.source.revokes:
        return f"nothing of {target.secret.name} is revoked: set `revoke: true` for it first"
    if target.hold and target.hold.reason == Reason.SHARED_USER:
        return None  # `--revoke-first` would retire a password that nothing can replace
    # Every generation up to the request is marked, also those of a former role: nobody can tell
    # which one leaked, and during a rollout or after a rollback services are not on the newest.
    successor = next((v for v in reversed(target.versions) if v.was_issued_after(request)), None)
    former = [
        version for version in target.versions if not successor or version.order < successor.order
    ]
    former += target.others
    notes = tuple(
        note for version in former if (note := _early_revocation_action(version, request))
    )
    if notes:
        return notes
    return () if successor else None


def _early_revocation_action(version: SecretVersion, request: OperatorRequest) -> Annotate | None:
    """Return the write that labels a generation for revocation without grace.

    The result is None unless the request has `--now` or `--revoke-first`. It is also None if the
    generation is labelled already, has expired or was revoked.
    """
    leased = version.leased
    if leased is None or leased.gone_at:
        return None
    if request.first:
        if leased.at_once == REVOKE_BEFORE_ROLLOUT and leased.retiring:
            return None  # it is marked already
        put = {
            REVOKE_AT_ONCE: REVOKE_BEFORE_ROLLOUT,
            REVOCATION_REQUESTED: request.write(),
            RETIRING: request.at,
        }
        why = "an operator wants it revoked before services leave it"
    elif request.at_once:
        if leased.at_once in (REVOKE_WITHOUT_GRACE, REVOKE_BEFORE_ROLLOUT):
            return None  # it is marked already, and `--now` must not weaken `--revoke-first`
        put = {REVOKE_AT_ONCE: REVOKE_WITHOUT_GRACE, REVOCATION_REQUESTED: request.write()}
        why = "an operator wants it revoked at once"
    else:
        return None
    if request.why:
        why += f": {request.why}"
    return Annotate.for_version(version, reason=Reason.RETIRING, why=why, put=put)


def _is_already_quarantined_by_operator(
    version: SecretVersion, why: str, request: OperatorRequest
) -> bool:
    """Return whether an operator has already quarantined a version for all services.

    The result is False if the request gives a new reason, so that the label is written again.
    """
    mark = version.quarantines.get("")
    return (
        mark is not None
        and mark.by == QuarantineCause.OPERATOR
        and (not request.why or mark.why == why)
    )


def _quarantine_action(
    version: SecretVersion, why: str, request: OperatorRequest, now: float
) -> Annotate:
    mark = Quarantine(QuarantineCause.OPERATOR, timestamp(now), why)
    return Annotate.for_version(
        version,
        reason=Reason.SET_ASIDE,
        why=f"set aside for all services: {why}",
        put={
            quarantine_label_name(): mark.write(),
            OPERATOR_REQUEST: request.write(),
            **_label_recording_past_failure(version, {""}, request),
        },
    )


def _label_recording_past_failure(
    version: SecretVersion, service_ids: Collection[str], request: OperatorRequest
) -> dict[str, str]:
    """Return the label that records that a version once failed, if a request would erase that fact.

    An operator's request may drop or replace a quarantine that a failure caused. The bridge must
    still know of the failure, since the version may fail again. The dict is empty if none of the
    quarantines for ``service_ids`` comes from a failure.
    """
    marks = (version.quarantines.get(service_id) for service_id in service_ids)
    return {FAILED: request.at} if any(mark and mark.by in FAILURE_CAUSES for mark in marks) else {}


def _lift_quarantine_actions(
    target: SecretTarget, why: str, request: OperatorRequest
) -> tuple[Annotate, ...]:
    liftable = (
        (version, quarantines_lifted_by(version, request.do)) for version in target.versions
    )
    return tuple(
        _lift_quarantine_action(version, service_ids, why, request)
        for version, service_ids in liftable
        if service_ids
    )


def _plan_retry(
    target: SecretTarget, request: OperatorRequest, swarm: SwarmView
) -> tuple[Annotate, ...]:
    """Return the label writes that carry out an operator's `retry`.

    - Quarantines that come from failures are lifted.
    - Rollouts that are labelled as blocked continue at once.
    - If somebody moved a service off a version by hand, the rollout record is dropped, so that the
      bridge updates the service again.
    - Updates that waited because of a service's failed release may go ahead.
    """
    why = "an operator wants it tried again"
    blocked = (version for version in target.versions if version.blocks)
    at_once = (
        Annotate.for_version(
            version,
            reason=Reason.WISHED,
            why=f"rolls to it that were blocked go on: {why}",
            put={OPERATOR_REQUEST: request.write()},
            drop=frozenset(f"{BLOCKED}{service_id}" for service_id in version.blocks),
        )
        for version in blocked
    )
    moved = (
        Annotate.for_version(
            version,
            reason=Reason.WISHED,
            why="services that somebody moved away from it are moved back: an operator wants it",
            put={OPERATOR_REQUEST: request.write()},
            drop=frozenset(f"{ROLL}{service_id}" for service_id in service_ids),
        )
        for version, service_ids in versions_manually_replaced(target.versions, swarm)
    )
    held = {
        version.id: version for version, _ in updates_held_by_failed_release(target.versions, swarm)
    }
    resumed = (
        Annotate.for_version(
            version,
            reason=Reason.WISHED,
            why="a failed release is resumed with it: an operator wants it",
            put={OPERATOR_REQUEST: request.write()},
        )
        for version in held.values()
    )
    released = (
        replace(
            note,
            drop=note.drop
            | _label_names_of_failed_rollouts(swarm.version_by_id[note.secret_id], swarm),
        )
        for note in _lift_quarantine_actions(target, why, request)
    )
    return (*released, *at_once, *moved, *resumed)


def _label_names_of_failed_rollouts(version: SecretVersion, swarm: SwarmView) -> set[str]:
    """Return the label names of a version's rollout records for services that were rolled back.

    Only services that failed on the version count. ``retry`` drops their records together with the
    quarantine. Otherwise the bridge would take Swarm's old rollback for a new failure, instead of
    trying the version again.
    """
    labels = set()
    for service_id, mark in version.quarantines.items():
        service = swarm.service_by_id.get(service_id)
        if service is None or mark.tried or mark.by not in FAILURE_CAUSES:
            continue
        if version.is_rolling_to(service_id) and version.id not in service.secret_ids:
            labels.add(f"{ROLL}{service_id}")
    return labels


def _lift_quarantine_action(
    version: SecretVersion, service_ids: frozenset[str], why: str, request: OperatorRequest
) -> Annotate:
    """Return the write that lifts a version's quarantine for the given services.

    If somebody had rolled a service back by hand, the write also drops its rollout record.
    Otherwise the bridge would detect the same manual rollback again.
    """
    by_hand = (
        service_id
        for service_id in service_ids
        if service_id and version.quarantines[service_id].by == QuarantineCause.OPERATOR
    )
    records = frozenset(
        f"{ROLL}{service_id}" for service_id in by_hand if service_id in version.records
    )
    return Annotate.for_version(
        version,
        reason=Reason.WISHED,
        why=f"no longer set aside: {why}",
        put={
            OPERATOR_REQUEST: request.write(),
            **_label_recording_past_failure(version, service_ids, request),
        },
        drop=frozenset(quarantine_label_name(service_id) for service_id in service_ids) | records,
    )


def _complete_request_action(name: str, request: OperatorRequest) -> NoteState:
    why = f"{request.do} is carried out"
    return _replace_request_action(name, request, request.next, Reason.WISHED, why)

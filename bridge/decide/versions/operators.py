"""Carry out or refuse operators' requests.

Rollback, retry and resume only set or drop marks; the usual rules decide what follows from those. A
refused request stays stored, with the reason.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.decision import Decision, one_by_one
from bridge.decide.inputs.trees import tree_of
from bridge.decide.versions.adoption import adoption, released
from bridge.decide.versions.commands import (
    chosen,
    destroyed_message,
    left_by_hand,
    lifted,
)
from bridge.decide.versions.held_by_release import held_by_release
from bridge.decide.versions.kept_out import corrected_rollback, rollback_reason, unmirrored_writes
from bridge.decide.versions.refused_adoptions import refused_by_guard
from bridge.decide.versions.target import Target
from bridge.model.advice.step import Command, Step, Steps
from bridge.model.advice.table import ROTATE, USUAL_STEPS, return_by_name
from bridge.model.configuration.desired import Tree
from bridge.model.cycle.actions import Annotate, Chain, NoteState, RemoveSecret
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import UNREACHABLE, Reason
from bridge.model.stored.leased import END_FIRST, END_NOW
from bridge.model.stored.marks import FAILURES, By, Quarantine, aside_label
from bridge.model.stored.requests import WISH, Do, OperatorRequest
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import moment, timestamp
from bridge.model.versions.documents import Deletion
from bridge.model.versions.labels import (
    ALLOWED,
    ASKED,
    AT_ONCE,
    BLOCKED,
    END_ASKED,
    FAILED,
    RETIRED,
    RETIRING,
    ROLL,
    ROLLBACK,
    UNUSED,
)


@dataclass(frozen=True, slots=True)
class Wishes:
    """The result of handling operators' requests.

    Attributes:
        names: The secrets whose request is carried out or refused in this cycle.
    """

    names: frozenset[str]
    decision: Decision


def carry_out_wishes(targets: Iterable[Target], context: Context) -> Wishes:
    """Return the actions for pending requests, and a hold for each refused one."""
    targets = tuple(targets)
    answered = {t.secret.name: chain for t in targets if (chain := _carry_out(t, context))}
    refusals = (_refusal_hold(target, context.swarm) for target in targets)
    decision = Decision(
        chains=tuple(answered.values()),
        holds=tuple(refusal for refusal in refusals if refusal),
    )
    return Wishes(frozenset(answered), decision)


def _carry_out(target: Target, context: Context) -> Chain:
    """Return the actions that carry out or refuse a secret's request; empty if none is due."""
    name = target.secret.name
    request = context.swarm.wishes.get(name)
    if request is None or request.refused:
        return ()
    tree = tree_of(name, target.secret.source, context.desired.trees)
    if tree and request.do == Do.FORGET:
        return _lapse_of_forget(name, request, tree, context)
    document = context.vault.at(target.secret.source)
    # A version that is deleted or refused may be days old, and no reason to overrule the command.
    is_unusable = target.hold is not None and not target.hold.waits
    missed = [] if is_unusable else unmirrored_writes(document, target.mirrors)
    if corrected := corrected_rollback(request, target.mirrors, missed):
        why = f"Vault had a newer version than the command knew, so it is a {corrected.text}"
        label = f"{WISH}{name}"
        put, drop = {label: corrected.write()}, {label: request.written}
        correction = NoteState(name, put, drop, Reason.SUPERSEDED, why)
        return (correction, *_answer(target, corrected, context))
    return _answer(target, request, context)


def _answer(target: Target, request: OperatorRequest, context: Context) -> Chain:
    name = target.secret.name
    answer = _evaluate_request(target, request.alone, context)
    if answer is None:
        return ()
    if isinstance(answer, str):
        return (_refusal_note(name, request, replace(request, refused=answer)),)
    if refused := refused_by_guard(target.secret, request, answer, context):
        return (_refusal_note(name, request, refused),)
    if request.do == Do.ROTATE and answer:
        return answer  # the request stays until the new generation exists
    return (*answer, _completion_note(name, request))


def _lapse_of_forget(name: str, request: OperatorRequest, tree: Tree, context: Context) -> Chain:
    """Drop a `forget` of a tree's secret that is still needed, or again, as by the next preview."""
    # The path may have been deleted just before the request, whose time has only whole seconds.
    if context.vault.asked_at(tree.place) <= moment(request.at) + 1:
        return ()
    why = f"forget has lapsed: {name} is mirrored from {tree.place}"
    return (replace(_completion_note(name, request), reason=Reason.SUPERSEDED, why=why),)


def _refusal_note(name: str, request: OperatorRequest, refused: OperatorRequest) -> NoteState:
    label = f"{WISH}{name}"
    put, drop = {label: refused.write()}, {label: request.written}
    return NoteState(name, put, drop, Reason.WISH_REFUSED, refused.refused)


def _evaluate_request(
    target: Target, request: OperatorRequest, context: Context
) -> tuple[Annotate, ...] | str | None:
    """Return the label writes for a request, why it is refused, or None while it must wait."""
    match request.do:
        case Do.ROLLBACK:
            return _rollback(target, request, context)
        case Do.RETRY:
            return _retry(target, request, context.swarm)
        case Do.RESUME:
            return _resume(target, request)
        case Do.ROTATE:
            return _rotate(target, request)
        case Do.RESYNC:
            return _resync(target, request)
        case Do.ADOPT:
            return adoption(target, request, context)
        case Do.FORGET:
            return f"{target.secret.name} is in the configuration: take it out there first"


def let_go(context: Context) -> list[Chain]:
    """Carry out the requests for secrets that the configuration does not have."""
    unmapped = context.unmapped
    actions: list[RemoveSecret | Annotate | NoteState] = []
    for name in sorted(unmapped):
        actions += _forget(name, unmapped[name], context)
    configured = {secret.name for secret in context.desired.secrets}
    for name, request in sorted(context.swarm.wishes.items()):
        if name in configured or name in unmapped:
            continue
        if request.do == Do.ADOPT:
            continue  # it is requested before the bridge reads the new entry
        actions.append(_completion_note(name, request))  # nothing is left of the secret
    return list(one_by_one(*actions))


def _forget(
    name: str, versions: Sequence[SecretVersion], context: Context
) -> tuple[RemoveSecret | Annotate, ...]:
    """Return the removals for a ``forget`` request on a secret that left the configuration.

    A version stays while anything refers to it. A hand-made one that Vault lacks is never removed;
    it only loses the bridge's labels.
    """
    swarm = context.swarm
    if not swarm.wish_to(Do.FORGET, name):
        return ()
    needed = swarm.needed_ids
    needed |= {
        v.id for v in versions if v.leased and v.leased.is_tracked and v.identity.source.revokes
    }
    why = "an operator ran `forget`, and nothing refers to it"
    by_hand = (version for version in versions if version.identity.by_hand)
    given_back = (
        Annotate.on(
            version,
            reason=Reason.FORGOTTEN,
            why="an operator ran `forget`, and it was made by hand",
            drop=released(swarm.secret_by_id[version.id].labels),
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
        if version.id not in needed and not version.identity.by_hand
    )
    return (*given_back, *removed)


def _refusal_hold(target: Target, swarm: SwarmView) -> Hold | None:
    """Return the hold that reports a refused request, until another one replaces it."""
    name = target.secret.name
    request = swarm.wishes.get(name)
    if request is None or not request.refused:
        return None
    return Hold(
        secret=name,
        reason=Reason.WISH_REFUSED,
        message=f"{request.do} was refused: {request.refused}",
        steps=_steps_after_refusal(target, request),
    )


def _steps_after_refusal(target: Target, request: OperatorRequest) -> Steps:
    """Return other ways to the goal of a refused request; none if the usual steps fit."""
    match request.do:
        case Do.ROLLBACK:
            steps = USUAL_STEPS[Reason.NO_WAY_BACK]
            version = chosen(target.mirrors, request)
            if version and version.id not in target.ended:
                steps += (return_by_name(version.docker_name),)
            return steps
        case Do.RESYNC:
            return (
                Step("use the version that is set aside", Command("retry")),
                Step("undo its rollback", Command("resume")),
                ROTATE,
                Step("correct what the message names, and ask again", Command("resync")),
            )
        case Do.ADOPT:
            return (Step("correct what the message names, and ask again", Command("adopt")),)
        case _:
            return ()


def _rollback(
    target: Target, request: OperatorRequest, context: Context
) -> tuple[Annotate, ...] | str:
    rollback_target = chosen(target.mirrors, request)
    if rollback_target is None:
        return f"version {request.to} is not mirrored (any more)"
    if rollback_target.id in target.ended:
        return f"{Reason.CREDENTIAL_ENDED}: the credential of v{request.to} is no longer valid"
    # The command goes by the labels, so the operator may not have known of a recent deletion.
    deletion = target.deletion_of(rollback_target)
    if deletion == Deletion.DESTROYED and request.deletion != Deletion.DESTROYED:
        return destroyed_message(rollback_target)
    if deletion == Deletion.DELETED and not request.deletion:
        return f"version {request.to} is deleted in Vault"
    why = rollback_reason(request)
    notes = list(_allow_withheld(target, rollback_target, request))
    notes += _keep_out(rollback_target, request, target)
    notes += [
        _quarantine_note(version, why, request, context.now)
        for version in target.mirrors
        if rollback_target.order < version.order
        and not _is_already_quarantined(version, why, request)
    ]
    if rollback_target.asides:
        notes.append(
            _release_note(
                rollback_target, frozenset(rollback_target.asides), "an operator chose it", request
            )
        )
    return tuple(notes)


def _keep_out(
    version: SecretVersion, request: OperatorRequest, target: Target
) -> Iterator[Annotate]:
    """Leave a rollback on its target, for the writes before it that are not mirrored yet."""
    # A second rollback takes over from the first, whose target may now be pruned.
    earlier = (newer.rollback for newer in target.mirrors if newer.order > version.order)
    rollback = request if request.written_until else next(filter(None, earlier), None)
    if rollback and version.rollback != rollback:
        why = f"what was written to Vault by {rollback.written_until} stays out"
        put = {ROLLBACK: rollback.write()}
        yield Annotate.on(version, reason=Reason.SUPERSEDED, why=why, put=put)


def _resume(target: Target, request: OperatorRequest) -> tuple[Annotate, ...]:
    why = "an operator has undone the rollback to it"
    undone = tuple(
        Annotate.on(version, reason=Reason.SUPERSEDED, why=why, drop=frozenset({ROLLBACK}))
        for version in target.mirrors
        if version.rollback
    )
    return undone + _drop_marks(target, "an operator asked for it", request)


def _allow_withheld(
    target: Target, version: SecretVersion, request: OperatorRequest
) -> Iterator[Annotate]:
    """Let services have a withheld version that an operator chose (I15)."""
    if withheld := target.why_withheld(version):
        yield Annotate.on(
            version,
            reason=Reason.SUPERSEDED,
            why=f"an operator chose it, although {withheld}",
            put={ALLOWED: request.deletion} if request.deletion else {},
            drop=frozenset({UNUSED, RETIRED}),
        )


_TRANSIENT = UNREACHABLE | {Reason.TRYING_AGAIN}


def _resync(target: Target, request: OperatorRequest) -> tuple[Annotate, ...] | str | None:
    """Return () once the current version is recreated, why it cannot be, or None meanwhile."""
    obstacle, shape = target.secret.source.not_remade, target.secret.content.shape
    if obstacle:
        return obstacle
    if request.shape != shape:
        return (
            f"the bridge has another configuration of {target.secret.name} than `resync` did:"
            " let it read its own again (`systemctl reload`), then repeat this"
        )
    if target.hold:
        passes = target.hold.waits or target.hold.reason in _TRANSIENT
        return None if passes else target.hold.message
    if target.not_remade:
        return target.not_remade.message
    if target.create or target.outlived:
        return None
    return _resync_result(target, shape)


def _resync_result(target: Target, shape: str) -> tuple[Annotate, ...] | str | None:
    """Return () if the recreated copy is usable, an error if it is quarantined, else None."""
    copies = [v for v in target.mirrors if v.identity == target.current and v.shape == shape]
    if any(version == target.usable and not version.asides for version in copies):
        return ()
    failed = next((version for version in copies if version.asides), None)
    if failed is None:
        return None
    mark = next(iter(failed.asides.values()))
    return (
        f"{failed.docker_name} was made as the configuration is now and is set aside ({mark.why})"
    )


def _rotate(target: Target, request: OperatorRequest) -> tuple[Annotate, ...] | str | None:
    """Return the marks that revoke former generations early, or why ``rotate`` is refused.

    Once no mark is left to write, the result is None until the new generation exists, and then ().
    """
    if not target.secret.leased:
        name, source = target.secret.name, target.secret.source
        return f"{name} is not a leased credential: write a new version to {source}"
    if request.at_once and not target.secret.source.revokes:
        return f"nothing of {target.secret.name} is revoked: set `revoke: true` for it first"
    # Every generation up to the request is marked, also those of a former role: nobody can tell
    # which one leaked, and during a rollout or after a rollback services are not on the newest.
    answer = next((v for v in reversed(target.mirrors) if v.answers(request)), None)
    former = [version for version in target.mirrors if not answer or version.order < answer.order]
    former += target.others
    notes = tuple(note for version in former if (note := _early_revocation_note(version, request)))
    if notes:
        return notes
    return () if answer else None


def _early_revocation_note(version: SecretVersion, request: OperatorRequest) -> Annotate | None:
    """Return the mark that revokes a generation without grace; None if none is needed."""
    leased = version.leased
    if leased is None or leased.ended:
        return None
    if request.first:
        if leased.at_once == END_FIRST and leased.retiring:
            return None  # it is marked already
        put = {AT_ONCE: END_FIRST, END_ASKED: request.write(), RETIRING: request.at}
        why = "an operator wants it revoked before services leave it"
    elif request.at_once:
        if leased.at_once in (END_NOW, END_FIRST):
            return None  # it is marked already, and `--now` must not weaken `--revoke-first`
        put = {AT_ONCE: END_NOW, END_ASKED: request.write()}
        why = "an operator wants it revoked at once"
    else:
        return None
    if request.why:
        why += f": {request.why}"
    return Annotate.on(version, reason=Reason.RETIRING, why=why, put=put)


def _is_already_quarantined(version: SecretVersion, why: str, request: OperatorRequest) -> bool:
    """Return whether an operator has quarantined a version, and a request gives no new reason."""
    mark = version.asides.get("")
    return mark is not None and mark.by == By.OPERATOR and (not request.why or mark.why == why)


def _quarantine_note(
    version: SecretVersion, why: str, request: OperatorRequest, now: float
) -> Annotate:
    mark = Quarantine(By.OPERATOR, timestamp(now), why)
    return Annotate.on(
        version,
        reason=Reason.SET_ASIDE,
        why=f"set aside for all services: {why}",
        put={
            aside_label(): mark.write(),
            ASKED: request.write(),
            **_failed_label(version, {""}, request),
        },
    )


def _failed_label(
    version: SecretVersion, service_ids: Collection[str], request: OperatorRequest
) -> dict[str, str]:
    """Return the label that remembers a failure whose mark is dropped: it may fail again."""
    marks = (version.asides.get(service_id) for service_id in service_ids)
    return {FAILED: request.at} if any(mark and mark.by in FAILURES for mark in marks) else {}


def _drop_marks(target: Target, why: str, request: OperatorRequest) -> tuple[Annotate, ...]:
    liftable = ((version, lifted(version, request.do)) for version in target.mirrors)
    return tuple(
        _release_note(version, service_ids, why, request)
        for version, service_ids in liftable
        if service_ids
    )


def _retry(target: Target, request: OperatorRequest, swarm: SwarmView) -> tuple[Annotate, ...]:
    """Return the label writes that retry failed versions, and resume blocked rollouts at once.

    A service that somebody moved away loses its rollout record, and so is updated again.
    """
    why = "an operator wants it tried again"
    blocked = (version for version in target.mirrors if version.blocks)
    at_once = (
        Annotate.on(
            version,
            reason=Reason.WISHED,
            why=f"rolls to it that were blocked go on: {why}",
            put={ASKED: request.write()},
            drop=frozenset(f"{BLOCKED}{service_id}" for service_id in version.blocks),
        )
        for version in blocked
    )
    moved = (
        Annotate.on(
            version,
            reason=Reason.WISHED,
            why="services that somebody moved away from it are moved back: an operator wants it",
            put={ASKED: request.write()},
            drop=frozenset(f"{ROLL}{service_id}" for service_id in service_ids),
        )
        for version, service_ids in left_by_hand(target.mirrors, swarm)
    )
    held = {version.id: version for version, _ in held_by_release(target.mirrors, swarm)}
    resumed = (
        Annotate.on(
            version,
            reason=Reason.WISHED,
            why="a failed release is resumed with it: an operator wants it",
            put={ASKED: request.write()},
        )
        for version in held.values()
    )
    released = (
        replace(note, drop=note.drop | _judged_records(swarm.mirror_by_id[note.secret_id], swarm))
        for note in _drop_marks(target, why, request)
    )
    return (*released, *at_once, *moved, *resumed)


def _judged_records(version: SecretVersion, swarm: SwarmView) -> set[str]:
    """Return the labels of the failed rollouts that services have been rolled back from.

    If one outlived its mark, Swarm's rollback would be judged again in place of a new try.
    """
    labels = set()
    for service_id, mark in version.asides.items():
        service = swarm.service_by_id.get(service_id)
        if service is None or mark.tried or mark.by not in FAILURES:
            continue
        if version.is_rolling_to(service_id) and version.id not in service.secret_ids:
            labels.add(f"{ROLL}{service_id}")
    return labels


def _release_note(
    version: SecretVersion, service_ids: frozenset[str], why: str, request: OperatorRequest
) -> Annotate:
    """Return the write that drops quarantine marks, and the records of manual rollbacks.

    If such a record stayed, the same traces would be read as a manual rollback again.
    """
    by_hand = (
        service_id
        for service_id in service_ids
        if service_id and version.asides[service_id].by == By.OPERATOR
    )
    records = frozenset(
        f"{ROLL}{service_id}" for service_id in by_hand if service_id in version.records
    )
    return Annotate.on(
        version,
        reason=Reason.WISHED,
        why=f"no longer set aside: {why}",
        put={ASKED: request.write(), **_failed_label(version, service_ids, request)},
        drop=frozenset(aside_label(service_id) for service_id in service_ids) | records,
    )


def _completion_note(name: str, request: OperatorRequest) -> NoteState:
    label, following = f"{WISH}{name}", request.next
    put = {label: following.write()} if following else {}
    return NoteState(
        name, put, {label: request.written}, Reason.WISHED, f"{request.do} is carried out"
    )

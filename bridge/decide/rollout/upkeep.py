"""Write the marks that are due, drop outdated ones, and prune versions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from bridge.decide.context import Context
from bridge.decide.decision import Decision, one_by_one, total
from bridge.decide.hand_made import name_marks
from bridge.decide.rollout.assessing.first_tasks import failed_alias_marks, first_task_marks
from bridge.decide.rollout.assessing.proof import proved_version
from bridge.decide.rollout.binding.chosen import chosen_marks
from bridge.decide.rollout.confirmation import (
    services_in_doubt,
    why_withheld,
    withhold_confirmation,
)
from bridge.decide.rollout.judging.records import blocks_over, records_over
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.placement import has_had_no_node
from bridge.decide.rollout.step import Services
from bridge.decide.versions.approvals import is_spent
from bridge.decide.versions.choose import Versions
from bridge.decide.versions.damaged import is_lifted
from bridge.decide.versions.marks import (
    deletion_marks,
    failing_marks,
    removed_service_marks,
    restore_marks,
    unused_marks,
)
from bridge.decide.versions.operators import let_go
from bridge.decide.versions.prune import prune
from bridge.decide.versions.stack_owned import stack_releases
from bridge.decide.versions.target import Target
from bridge.model.cycle.actions import Annotate, Chain, NoteState
from bridge.model.reasons import Reason
from bridge.model.stored.marks import masked_marks
from bridge.model.stored.requests import APPROVED, Approval, Do
from bridge.model.stored.unconfirmed import Unconfirmed
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.labels import ASKED, GOOD, REFUSED, UNCONFIRMED


def keep_up(versions: Versions, services: Services, context: Context) -> Decision:
    """Return the label writes and removals for all secrets, including unconfigured ones."""
    cleanup = Decision(
        chains=(*let_go(context), *removed_service_marks(context.instance, context.swarm))
    )
    releases = Decision(chains=one_by_one(*stack_releases(context.instance, context.swarm)))
    per_secret = (
        _upkeep_of_secret(
            target, services.users[target.secret.name], context, frozen=versions.frozen
        )
        for target in versions.targets
    )
    return total((releases, *per_secret, cleanup))


def _upkeep_of_secret(
    target: Target, rollouts: Sequence[ServiceRollout], context: Context, *, frozen: bool
) -> Decision:
    """Return the label writes and removals for one secret.

    Args:
        rollouts: The services that use the secret or should get it.
    """
    swarm = context.swarm
    hand_made = context.hand_made_of(target.secret.source)
    good = list(good_mark(target, rollouts, context))
    marks = (
        *good,
        *first_task_marks(target, rollouts, context),
        *failed_alias_marks(target, rollouts, context),
        *records_over(target, rollouts, context),
        *commands_over(target, rollouts, context),
        *restore_marks(target, context.now),
        *failing_marks(target, context.now),
        *unused_marks(target, swarm, context.now, has_hand_made=bool(hand_made)),
        *name_marks(target.own, hand_made),
        *blocks_over(target, rollouts),
        *chosen_marks(target, context),
        *_unmasked_marks(target, context),
    )
    pruning = prune(target, swarm, context.desired.retain, context.now)
    chains = one_by_one(*marks)
    if not frozen:
        chains += one_by_one(*deletion_marks(target), *pruning.removals)
    chains += (*_verdict_notes(target, context), *approvals_over(target, swarm.approvals, swarm))
    wake = (*pruning.wake, *_deletion_times(target, context))
    withheld = withhold_confirmation(target, rollouts, context, [mark.secret_id for mark in good])
    return (Decision(chains=chains, wake=wake) + withheld).about(target.secret.name)


def _unmasked_marks(target: Target, context: Context) -> Iterator[Annotate]:
    """Rewrite the marks in which an earlier release has stored a part of a value (I6).

    The action has no labels of its own, since every write masks the marks that it finds. So it
    cannot bring back one that another action of this cycle drops.
    """
    for version in target.own:
        secret = context.swarm.secret_by_id.get(version.id)
        if secret and masked_marks(secret.labels):
            why = "a label quoted part of a value, which is now masked"
            yield Annotate.on(version, reason=Reason.SUPERSEDED, why=why)


def _verdict_notes(target: Target, context: Context) -> tuple[Chain, ...]:
    """Store a verdict on refused content in the swarm, or drop one that is outdated.

    A restarted process must know the verdict, or it would read the value again.
    """
    if context.has_lost_state:
        return ()
    name = target.secret.name
    stored = context.swarm.verdicts.get(name)
    remembered = context.memory.verdicts.get(name)
    if remembered and is_lifted(remembered, name, target.own, context.swarm):
        remembered = None
    if remembered and remembered != stored and remembered.identity == target.current:
        put = {f"{REFUSED}{name}": remembered.write()}
        why = f"{name} is refused: {remembered.message}"
        return one_by_one(NoteState(name, put, {}, remembered.reason, why))
    if stored is None or target.current is None:
        return ()
    why = f"{name} has something newer than what was refused"
    if is_lifted(stored, name, target.own, context.swarm):
        why = f"version {stored.identity.version} of {name} is approved"
    elif stored.identity == target.current and stored.shape == target.secret.content.shape:
        return ()  # it still applies
    drop = {f"{REFUSED}{name}": stored.write()}
    return one_by_one(NoteState(name, {}, drop, Reason.SUPERSEDED, why))


def _deletion_times(target: Target, context: Context) -> list[float]:
    """Return the times at which Vault deletes versions (``delete_version_after``)."""
    document = context.vault.at(target.secret.source)
    if not isinstance(document, KvDocument):
        return []
    return [v.deletion_time for v in document.versions.values() if v.deletion_time is not None]


def good_mark(
    target: Target, rollouts: Sequence[ServiceRollout], context: Context
) -> Iterator[Annotate]:
    """Mark the newest version good once its services have proved it."""
    if version := proved_version(target, rollouts, context):
        why = "it is good: every service runs it and has stayed up"
        if absent := [r.service.name for r in rollouts if has_had_no_node(r, version)]:
            why += f", apart from {', '.join(absent)}, which cannot be scheduled"
        put = {GOOD: timestamp(context.now)}
        reason = Reason.CONVERGED
        names = services_in_doubt(version, rollouts)
        drop = frozenset({UNCONFIRMED} if version.unconfirmed and not names else ())
        if names:
            # One write has both labels, so that no crash leaves the version confirmed (I10).
            put[UNCONFIRMED] = Unconfirmed(names).write()
            reason = Reason.KIND_UNKNOWN
            why = why_withheld(names)
        yield Annotate.on(version, reason=reason, why=why, put=put, drop=drop)


def commands_over(
    target: Target, rollouts: Sequence[ServiceRollout], context: Context
) -> Iterator[Annotate]:
    """Drop the commands that all services have followed; until then evidence names the operator."""
    commanded = [version for version in target.own if version.asked]
    if not commanded or context.swarm.blind:
        return
    if context.swarm.wish_to(Do.ROTATE, target.secret.name):
        return  # the label may be the answer to that request
    if all(r.reruns or _has_settled(r, target) for r in rollouts):
        why = "what an operator asked for is done"
        for version in commanded:
            yield Annotate.on(version, reason=Reason.SUPERSEDED, why=why, drop=frozenset({ASKED}))


def _has_settled(rollout: ServiceRollout, target: Target) -> bool:
    service_id, files = rollout.service.id, rollout.bindings[target.secret.name].files
    wanted = target.for_service(service_id)
    has_wanted = wanted is None or all(ref.secret_id == wanted.id for ref in files.references)
    return has_wanted and not any(version.is_rolling_to(service_id) for version in target.own)


def approvals_over(
    target: Target, approvals: Mapping[str, Approval], swarm: SwarmView | None = None
) -> Iterator[Chain]:
    """Drop an approval that is spent. Without ``swarm``, no service counts as waiting for it."""
    swarm = swarm or SwarmView(as_of=0.0, secrets=(), services=(), tasks=())
    name, approval = target.secret.name, approvals.get(target.secret.name)
    if approval and is_spent(approval, target.mirrors, swarm):
        why = f"the approval of version {approval.version} of {name} no longer applies"
        yield (NoteState(name, {}, {APPROVED + name: approval.write()}, Reason.SUPERSEDED, why),)

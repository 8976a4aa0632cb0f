"""Write the marks that are due, drop outdated ones, and prune versions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from bridge.decide.context import Context
from bridge.decide.decision import Decision, one_by_one, total
from bridge.decide.first_tasks import failed_alias_marks, first_task_marks
from bridge.decide.rollout.records import blocks_over, records_over
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.step import Services
from bridge.decide.versions.approvals import is_spent
from bridge.decide.versions.choose import Versions
from bridge.decide.versions.failing import fails_after_all
from bridge.decide.versions.marks import (
    deletion_marks,
    failing_marks,
    gone_marks,
    outlived_marks,
    unused_marks,
)
from bridge.decide.versions.operators import let_go
from bridge.decide.versions.prune import prune
from bridge.decide.versions.stack_owned import stack_releases
from bridge.decide.versions.target import Target
from bridge.decide.versions.use import has_run_on, untried_by
from bridge.model.cycle.actions import Annotate, Chain, NoteState
from bridge.model.reasons import Reason
from bridge.model.stored.marks import masked_marks
from bridge.model.stored.requests import APPROVED, Approval
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.labels import ASKED, GOOD, REFUSED


def keep_up(versions: Versions, services: Services, context: Context) -> Decision:
    """Return the label writes and removals for all secrets, including unconfigured ones."""
    cleanup = Decision(chains=(*let_go(context), *gone_marks(context.instance, context.swarm)))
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
    marks = (
        *good_mark(target, rollouts, context),
        *first_task_marks(target, rollouts, context),
        *failed_alias_marks(target, rollouts, context),
        *records_over(target, rollouts, context),
        *commands_over(target, rollouts, context),
        *outlived_marks(target, context.now),
        *failing_marks(target, context.now),
        *unused_marks(target, swarm, context.now),
        *blocks_over(target, rollouts),
        *_unmasked_marks(target, context),
    )
    pruning = prune(target, swarm, context.desired.retain, context.now)
    chains = one_by_one(*marks)
    if not frozen:
        chains += one_by_one(*deletion_marks(target), *pruning.removals)
    chains += (*_verdict_notes(target, context), *approvals_over(target, swarm.approvals, swarm))
    wake = (*pruning.wake, *_deletion_times(target, context))
    return Decision(chains=chains, wake=wake).about(target.secret.name)


def _unmasked_marks(target: Target, context: Context) -> Iterator[Annotate]:
    """Rewrite the marks in which an earlier release has stored a part of a value (I6).

    The action has no labels of its own, since every write masks the marks that it finds. So it
    cannot bring back one that another action of this cycle drops.
    """
    for version in target.own:
        secret = context.swarm.secret_by_id.get(version.id)
        if secret and masked_marks(secret.labels):
            why = "a label quoted content, and is masked now"
            yield Annotate.on(version, reason=Reason.SUPERSEDED, why=why)


def _verdict_notes(target: Target, context: Context) -> tuple[Chain, ...]:
    """Store a verdict on refused content in the swarm, or drop one that is outdated.

    A restarted process must know the verdict, or it would read the value again.
    """
    name = target.secret.name
    stored = context.swarm.verdicts.get(name)
    remembered = context.memory.verdicts.get(name)
    if remembered and remembered != stored and remembered.identity == target.current:
        put = {f"{REFUSED}{name}": remembered.write()}
        why = f"{name} is refused: {remembered.message}"
        return one_by_one(NoteState(name, put, {}, remembered.reason, why))
    if stored is None or target.current is None:
        return ()
    if stored.identity == target.current and stored.shape == target.secret.content.shape:
        return ()  # it still applies
    drop = {f"{REFUSED}{name}": stored.write()}
    why = f"{name} has something newer than what was refused"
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
    """Mark the newest version good once all services but jobs are done, and each file has run."""
    newest = target.mirrors[0] if target.mirrors and not context.swarm.blind else None
    if newest is None or newest.good or newest.quarantined or newest.id in target.ended:
        return
    if not all(rollout.reruns or _is_done(rollout, newest) for rollout in rollouts):
        return
    if _is_proved(newest, rollouts) and not untried_by(newest, target.secret, context.swarm):
        why = "it is good: every service has converged and baked on it"
        put = {GOOD: timestamp(context.now)}
        yield Annotate.on(newest, reason=Reason.CONVERGED, why=why, put=put)


def _is_proved(version: SecretVersion, rollouts: Sequence[ServiceRollout]) -> bool:
    """Return whether a server has run a version; a job counts only where there is no server."""
    servers = [rollout for rollout in rollouts if not rollout.reruns]
    if servers:
        return any(has_run_on(server.service, version, server.context.swarm) for server in servers)
    return any(_job_has_proved(rollout, version) for rollout in rollouts)


def _job_has_proved(rollout: ServiceRollout, version: SecretVersion) -> bool:
    if version.leased or version.id not in rollout.service.secret_ids:
        return False
    tasks = (task for task in rollout.observed.tasks if version.id in task.secret_ids)
    return any(task.state == "complete" or (task.running and rollout.baked) for task in tasks)


def _is_done(rollout: ServiceRollout, version: SecretVersion) -> bool:
    """Return whether a service has baked on a version, and has not failed on it since.

    After such a failure, marking the version good would revoke the service's rollback target.
    """
    service, context = rollout.service, rollout.context
    binding = rollout.bindings[version.secret]
    ids = {ref.secret_id for ref in binding.files.references}
    sent_back = binding.on_alias and version.rolled(service.id)  # by a deploy: its proof stands
    if (ids != {version.id} and not sent_back) or version.is_rolling_to(service.id):
        return False
    baked = version.rolled(service.id) or rollout.baked
    return baked and not fails_after_all(service, version, context.swarm, context.now)


def commands_over(
    target: Target, rollouts: Sequence[ServiceRollout], context: Context
) -> Iterator[Annotate]:
    """Drop the commands that all services have followed; until then evidence names the operator."""
    commanded = [version for version in target.own if version.asked]
    if (
        commanded
        and not context.swarm.blind
        and all(r.reruns or _has_settled(r, target) for r in rollouts)
    ):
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

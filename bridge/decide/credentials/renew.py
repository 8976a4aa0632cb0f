"""Renew leases and custody tokens, and report the next step of each generation.

A lease is renewed as long as anything may use its credential; ``revoke`` decides when nothing can.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.credentials.due import Due
from bridge.decide.credentials.left_users import after_lease, miss_of, missed_user, record_place
from bridge.decide.credentials.revoke import (
    absent_users,
    clear_up,
    end_of,
    ended,
    is_revocation_requested,
    may_end,
    retire,
    revokes,
    rules_of,
)
from bridge.decide.credentials.stage import (
    Generation,
    Need,
    Stage,
    renew_lease,
    tending,
    why_vanished,
)
from bridge.decide.credentials.unrevoked import unattempted_revocation
from bridge.decide.decision import NOTHING, Decision, one_by_one, total
from bridge.decide.versions.target import Target
from bridge.model.cycle.actions import Annotate, Tend, TendGeneration
from bridge.model.cycle.conditions import Hold, LeaseCondition
from bridge.model.reasons import Reason
from bridge.model.stored.requests import pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Life
from bridge.model.versions.labels import DEAD
from bridge.model.versions.source import Ending

RENEW_AT = 2 / 3
"""Share of the granted TTL that is left at a renewal; the jitter adds to it.

Vault or the bridge can thus be down for more than half a TTL before a credential expires.
"""

JITTER = 0.1

NEVER_MORE_OFTEN = 1.0
"""Minimum seconds between two renewals of one lease, however little Vault grants."""

_CLEARLY_LATER = 2.0
"""Seconds by which a renewal must follow an event to be seen as later; TTLs are whole seconds."""

_CREDENTIAL_NAMES = {
    Ending.LEASE: "lease",
    Ending.ROTATION: "password",
    Ending.EXPIRY: "certificate",
}

Kept = tuple[Decision, tuple[LeaseCondition, ...]]
"""The decision about one secret's generations, and their conditions, oldest first."""


def tend(
    target: Target | None,
    generations: Sequence[Generation],
    due: Due | None,
    context: Context,
    *,
    frozen: bool,
) -> Kept:
    """Return the renewals and revocations of one secret's generations, with their conditions.

    Args:
        target: None if the secret left the configuration; its leases are still renewed.
        generations: All its generations, newest first, including those of a former role.
        frozen: Whether revocations are suspended (I9), except those that an operator requested.
    """
    due_ids = frozenset[str]()
    if not context.swarm.torn:
        due_ids = may_end(generations[0].mirror.secret, target, generations, context)
    decisions: list[Decision] = []
    conditions: list[LeaseCondition] = []
    for generation in generations:
        if generation.stage == Stage.ENDED:
            continue
        version = generation.mirror
        is_frozen = frozen and not is_revocation_requested(version, context.swarm)
        miss = miss_of(version, context.vault) if generation.lease else None
        # A revocation that is sure to miss its user would spend the lease for nothing.
        is_suspended = is_frozen or bool(miss and miss.correction)
        may_retire = version.id in due_ids and not is_suspended
        if left := after_lease(generation, context):
            need = left
        elif generation.stage == Stage.ALIVE and not may_retire:
            need = _keep_alive(generation, generations[0], target, due, context)
        else:
            need = _need_by_stage(generation, target, context, ends=may_retire, frozen=is_suspended)
        decisions.append(need.decision)
        hold = unattempted_revocation(generation, target, due_ids, context, frozen=is_frozen)
        if miss and _is_due_to_end(generation, due_ids):
            hold = missed_user(version, miss)
        if hold:
            decisions.append(Decision(holds=(hold,)))
            need = Need("its revocation is held up")
        conditions.append(_condition(generation, need))
    return total(decisions), tuple(reversed(conditions))


def _is_due_to_end(generation: Generation, due_ids: frozenset[str]) -> bool:
    return generation.mirror.id in due_ids or generation.stage == Stage.RETIRING


def _keep_alive(
    generation: Generation,
    newest: Generation,
    target: Target | None,
    due: Due | None,
    context: Context,
) -> Need:
    """Return the next step of a valid generation that is not retired in this cycle."""
    is_newest = generation is newest
    issue_reason = target.create.why if is_newest and target and target.create else ""
    need = _keep(generation, due, newest=is_newest, issue_reason=issue_reason, context=context)
    if not is_newest and context.swarm.is_lost(generation.mirror.id):
        need = replace(need, why="only tasks on nodes that are down have it")
    return replace(need, decision=need.decision + record_place(generation, context))


def _need_by_stage(
    generation: Generation, target: Target | None, context: Context, *, ends: bool, frozen: bool
) -> Need:
    """Return the next step of a generation that needs more than a renewal."""
    version, rules = generation.mirror, rules_of(target)
    match generation.stage:
        case Stage.PROVISIONAL:
            why = f"{version.docker_name} is kept in the swarm"
            step, reason = Tend.MAKE_PERMANENT, Reason.CUSTODY_PROVISIONAL
            permanent = tending(version, step, reason, why, patience=2.0)
            decision = Decision(chains=one_by_one(permanent))
            return Need("the bridge extends its lifetime", decision=decision)
        case Stage.RETIRING:
            absent = absent_users(version, target, context)
            return end_of(
                generation, absent, rules, context, frozen=frozen, revoke=revokes(version, target)
            )
        case Stage.VANISHED if generation.dead:
            return _dispose_of_dead(generation, target, context, may_retire=ends)
        case Stage.VANISHED:
            return clear_up(generation, context.now, ends=ends)
        case Stage.ALIVE:
            return retire(generation, absent_users(version, target, context), rules, context)
        case _:
            return _leave_untouched(generation, context.now, ends=ends)


def _dispose_of_dead(
    generation: Generation, target: Target | None, context: Context, *, may_retire: bool
) -> Need:
    """Mark a dead credential, and revoke what Vault has of it once nothing uses it."""
    version, now = generation.mirror, context.now
    if version.leased and not version.leased.dead:
        # The evidence is only in memory, and a restart must not bring the credential back.
        why, put = why_vanished(generation), {DEAD: generation.dead}
        mark = Annotate.on(version, reason=Reason.LEASE_VANISHED, why=why, put=put)
        return Need("services leave it", why=why, decision=Decision(chains=one_by_one(mark)))
    if generation.unknown:
        return Need("it is looked up again")
    if may_retire:
        return retire(generation, absent_users(version, target, context), rules_of(target), context)
    # Open connections may still work, and the expiry of the lease would close them (I4).
    _, renewal = _keep_lease(generation, now)
    decision = _keep_custody(generation, now) + renewal
    return Need("services leave it", why=why_vanished(generation), decision=decision)


def _condition(generation: Generation, need: Need) -> LeaseCondition:
    lease, custody, leased = generation.lease, generation.custody, generation.mirror.leased
    ends = 0.0
    if lease:
        ends = lease.ends
    elif generation.unknown:
        ends = generation.unknown.ends
    return LeaseCondition(
        version=generation.mirror.identity.version,
        lease_ends=ends or None,
        custody_ends=custody.ends if custody else None,
        hard_end=generation.promised_expiry(generation.hard_end),
        next=need.following,
        next_at=need.at,
        because=need.why,
        by_expiry=need.by_expiry,
        retiring=bool(leased and leased.retiring),
        role=leased.role if leased else "",
        user=leased.user if leased else "",
        static=generation.mirror.identity.source.ending == Ending.ROTATION,
        serial=leased.serial if leased else "",
    )


# --- Renewal --------------------------------------------------------------------------------------


def _keep(
    generation: Generation, due: Due | None, context: Context, *, newest: bool, issue_reason: str
) -> Need:
    """Return the renewals of a valid generation that may be in use, and its next step.

    Args:
        issue_reason: Why another generation is issued in this cycle; empty if none is.
    """
    now = context.now
    lease_at, renewals = _keep_lease(generation, now)
    decision = _keep_custody(generation, now) + renewals
    if generation.ready_at:
        decision += Decision(wake=(generation.ready_at,))
    ending = generation.mirror.identity.source.ending
    fixed_end = _fixed_end(generation)
    if not newest:
        return Need(
            f"its {_CREDENTIAL_NAMES[ending]} is kept until no task uses it", decision=decision
        )
    if due:
        moments = (due.at, due.forced_at)
        decision += Decision(wake=tuple(at for at in moments if at and at > now))
        if issue_reason:
            return Need("a new credential is issued", why=issue_reason, decision=decision)
        # Without renewals, the next rotation is the next step even while this one is unfinished.
        if due.at is not None and (not due.open or (fixed_end and due.at > now)):
            rotation = _next_rotation(generation, due, due.at, context)
            return replace(rotation, why=due.why, by_expiry=due.by_expiry, decision=decision)
    if ending == Ending.ROTATION:
        return Need("nothing, its password stays valid", decision=decision)
    if fixed_end:
        return Need("its credential expires", fixed_end, decision=decision)
    return Need("its lease is renewed", lease_at, decision=decision)


def _fixed_end(generation: Generation) -> float | None:
    """Return the expiry of a credential that cannot be renewed; None for any other."""
    lease = generation.lease
    return lease.ends if lease and not lease.renewable else None


def _next_rotation(generation: Generation, due: Due, due_at: float, context: Context) -> Need:
    """Return when the next generation is issued.

    A pause delays it. So does a closed window, unless the one in use expires earlier.
    """
    if due_at <= context.now and pause_of(context.swarm.pauses, generation.mirror.secret):
        return Need("a new credential is issued after the pause")
    at = max(due_at, context.now)
    at = due.after_window(context.rollout.windows, at) or at
    if due.forced_at is not None:
        at = min(at, max(due.forced_at, context.now))
    return Need("a new credential is issued", at)


def _keep_custody(generation: Generation, now: float) -> Decision:
    version, custody = generation.mirror, generation.custody
    if custody and custody.foreign:
        message = (
            f"the lease of {version.docker_name} ends with its token, which is not a custody token"
            " of this bridge: see whether `vault.custody` was changed"
        )
        hold = Hold(secret=version.secret, reason=Reason.FOREIGN_LEASE, message=message)
        return Decision(holds=(hold,))
    if custody and custody.period:
        retry_pause, why = _longest_retry_pause(custody, now), "the token is due for renewal"
        renew = tending(version, Tend.RENEW_CUSTODY, Reason.LEASE_KEPT, why, patience=retry_pause)
        return _renewal_if_due(renew, _renew_at(version, custody), now)
    return NOTHING


def _keep_lease(generation: Generation, now: float) -> tuple[float | None, Decision]:
    """Return the time of the lease's next renewal, and the renewal itself if it is due."""
    version, lease = generation.mirror, generation.lease
    renew_at: float | None = None
    decision = NOTHING
    renewable = lease and lease.renewable and version.identity.source.has_lease
    if (
        lease
        and renewable
        and (generation.trouble or not _is_at_max_ttl(lease, generation.longest))
    ):
        renew_at = _renew_at(version, lease)
        if generation.doubted_at is not None:
            renew_at = min(renew_at, generation.doubted_at + _CLEARLY_LATER)
        if generation.trouble:
            renew_at = min(renew_at, now)  # only another try shows that the cause is gone
        decision = _renewal_if_due(
            renew_lease(version, _longest_retry_pause(lease, now)), renew_at, now
        )
    if generation.trouble:
        message = f"the lease of {version.docker_name} is not renewed: {generation.trouble}"
        hold = Hold(secret=version.secret, reason=Reason.RENEWAL_FAILED, message=message)
        decision += Decision(holds=(hold,))
    return renew_at, decision


def _renewal_if_due(renewal: TendGeneration, at: float, now: float) -> Decision:
    return Decision(chains=one_by_one(renewal)) if now >= at else Decision(wake=(at,))


def _longest_retry_pause(life: Life, now: float) -> float:
    """Return the longest pause between two attempts to renew a lease or token."""
    return max(1.0, (life.ends - now) / 8)


def _is_at_max_ttl(lease: Life, longest: float | None) -> bool:
    """Return whether a renewal cannot extend a lease, and might shorten it.

    One short renewal is no proof: the role's limit may have been raised since.
    """
    return longest is not None and lease.ends >= longest - NEVER_MORE_OFTEN


def _renew_at(version: SecretVersion, life: Life) -> float:
    """Return the time of the next renewal, jittered by id so that renewals spread out."""
    digest = hashlib.sha256(version.id.encode()).digest()
    share = RENEW_AT + JITTER * digest[0] / 255
    granted_at = life.ends - life.granted
    return max(life.ends - life.granted * share, granted_at + NEVER_MORE_OFTEN)


def _leave_untouched(generation: Generation, now: float, *, ends: bool) -> Need:
    """Neither renew nor revoke a lease that is unconfirmed, or not this bridge's."""
    version = generation.mirror
    if generation.stage != Stage.FOREIGN:
        return Need("it is looked up again")
    if ends:
        why = "its lease is not this bridge's, and nothing uses it"
        mark_ended = Decision(chains=one_by_one(ended(version, now, why)))
        return Need("its Docker secret is removed", decision=mark_ended)
    message = (
        f"{version.docker_name} is neither renewed nor revoked: its token is not a custody token of"
        " this bridge"
    )
    if generation.unknown:
        message = generation.unknown.message
    hold = Hold(secret=version.secret, reason=Reason.FOREIGN_LEASE, message=message)
    return Need("nothing, since this bridge does not own it", decision=Decision(holds=(hold,)))

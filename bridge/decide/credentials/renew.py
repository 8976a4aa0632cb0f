"""Renew the Vault leases of credentials, and say for `status` what happens next to each of them.

Each credential that Vault has issued is a *generation*. It ends with its lease, or with the token
that owns the lease, the *custody token*. So both are renewed as long as anything may use the
credential; ``revoke`` decides when nothing can.
"""

import hashlib
from collections.abc import Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.credentials.due import RotationSchedule
from bridge.decide.credentials.orphaned_users import (
    hold_for_undropped_db_user,
    next_step_for_undropped_db_user,
    next_step_to_note_unconfirmed_user,
    plan_recording_location_of_db_user,
    why_user_survives_revocation,
)
from bridge.decide.credentials.revoke import (
    clean_up_after_lease,
    hold_for_recorded_failure,
    hold_if_due_revocation_is_skipped,
    ids_safe_to_retire,
    is_revocation_requested,
    plan_end_of_credential,
    plan_label_of_failed_revocation,
    plan_retirement,
    step_for_retiring_generation,
)
from bridge.decide.credentials.shared_user import (
    hold_for_leases_of_one_user,
    is_rotation_of_role_unsafe,
    needed_lease_of_same_user,
)
from bridge.decide.credentials.stage import (
    Generation,
    GenerationStage,
    NextStep,
    lease_action,
    plan_label_write,
    why_credential_was_lost,
)
from bridge.decide.credentials.usable import may_still_work
from bridge.decide.decision import (
    EMPTY_DECISION,
    Decision,
    each_action_in_own_chain,
    merge_decisions,
)
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.actions import CredentialStep
from bridge.model.cycle.conditions import Hold, LeaseCondition
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Life
from bridge.model.versions.labels import DEAD
from bridge.model.versions.source import InvalidatedBy

RENEW_AT_TTL_SHARE = 2 / 3
"""The share of the granted TTL that is left when a renewal is due; ``JITTER`` adds to it.

Vault or the bridge can thus be down for more than half a TTL before a credential expires.
"""

JITTER = 0.1

MIN_RENEWAL_INTERVAL = 1.0
"""Minimum seconds between two renewals of one lease, however little Vault grants."""

_TTL_ROUNDING_MARGIN = 2.0
"""Seconds that a renewal waits after a failure to issue, so that it is seen to be later.

Vault reports TTLs in whole seconds.
"""

_CREDENTIAL_NAMES = {
    InvalidatedBy.LEASE: "lease",
    InvalidatedBy.ROTATION: "password",
    InvalidatedBy.EXPIRY: "certificate",
}


def plan_renewals_and_revocations(
    target: SecretTarget | None,
    generations: Sequence[Generation],
    due: RotationSchedule | None,
    context: Context,
    *,
    frozen: bool,
) -> tuple[Decision, tuple[LeaseCondition, ...]]:
    """Plan the renewals and revocations of one secret's generations, and return each one's status.

    The statuses are listed oldest first.

    Args:
        target: The secret; None if it is no longer configured. Its leases are then still renewed.
        generations: All its generations, newest first, including those of a former role.
        frozen: Whether revocations are suspended because many secrets or leases are missing in
            Vault (I9). Those that an operator has requested still go ahead.
    """
    due_ids = frozenset[str]()
    if not context.swarm.is_inconsistent:
        due_ids = ids_safe_to_retire(generations[0].stored.secret, target, generations, context)
    decisions: list[Decision] = []
    conditions: list[LeaseCondition] = []
    for generation in generations:
        if generation.stage == GenerationStage.ENDED:
            continue
        is_frozen = frozen and not is_revocation_requested(generation.stored, context.swarm)
        is_suspended = is_frozen or _would_revocation_do_harm(
            generation, generations, due_ids, context
        )
        may_retire = generation.stored.id in due_ids and not is_suspended
        # Its database user may have outlived the lease.
        undropped = next_step_for_undropped_db_user(generation, context)
        if left := undropped or next_step_to_note_unconfirmed_user(
            generation, generations[0].stored, context
        ):
            next_step = left
        elif generation.stage == GenerationStage.ALIVE and not may_retire:
            next_step = _next_step_for_valid_generation(
                generation, generations[0], target, due, context
            )
        else:
            next_step = _next_step_depending_on_stage(
                generation, target, context, may_retire=may_retire, frozen=is_suspended
            )
        decisions += next_step.decision, plan_label_of_failed_revocation(generation, context)
        hold = (
            _hold_if_revocation_misses_user(generation, due_ids, context)
            or hold_if_due_revocation_is_skipped(
                generation, target, due_ids, context, frozen=is_frozen
            )
            or hold_for_recorded_failure(generation, next_step, context)
            or hold_for_leases_of_one_user(generation, generations, due_ids)
        )
        if hold:
            decisions.append(Decision(holds=(hold,)))
            next_step = NextStep("its revocation is held up")
        conditions.append(_lease_condition(generation, next_step, context))
    return merge_decisions(decisions), tuple(reversed(conditions))


def _would_revocation_do_harm(
    generation: Generation,
    generations: Sequence[Generation],
    due_ids: frozenset[str],
    context: Context,
) -> bool:
    miss = (
        why_user_survives_revocation(generation.stored, context.vault) if generation.lease else None
    )
    if miss and miss.correction:
        return True  # it is sure to miss its user, and would only end the lease
    # It would invalidate another generation too (I4).
    same_user = needed_lease_of_same_user(generation, generations, due_ids)
    return same_user is not None or is_rotation_of_role_unsafe(generation, context)


def _hold_if_revocation_misses_user(
    generation: Generation, due_ids: frozenset[str], context: Context
) -> Hold | None:
    version = generation.stored
    is_due = version.id in due_ids or generation.stage == GenerationStage.RETIRING
    if not (is_due and generation.lease):
        return None
    miss = why_user_survives_revocation(version, context.vault)
    return hold_for_undropped_db_user(version, miss) if miss else None


def _next_step_for_valid_generation(
    generation: Generation,
    newest: Generation,
    target: SecretTarget | None,
    due: RotationSchedule | None,
    context: Context,
) -> NextStep:
    """Return the next step of a valid generation that is not retired in this cycle."""
    is_newest = generation is newest
    issue_reason = target.create.why if is_newest and target and target.create else ""
    next_step = _renewals_and_next_step(
        generation, due, newest=is_newest, issue_reason=issue_reason, context=context
    )
    if not is_newest and context.swarm.is_only_on_down_nodes(generation.stored.id):
        next_step = replace(next_step, why="only tasks on nodes that are down have it")
    return replace(
        next_step,
        decision=next_step.decision + plan_recording_location_of_db_user(generation, context),
    )


def _next_step_depending_on_stage(
    generation: Generation,
    target: SecretTarget | None,
    context: Context,
    *,
    may_retire: bool,
    frozen: bool,
) -> NextStep:
    """Return what happens next to a generation that needs more than routine renewals.

    It may be newly issued, due to be retired, being retired, lost, somebody else's, or not
    confirmed by Vault.

    Args:
        may_retire: Whether nothing needs the credential any more, and its revocation is not
            suspended.
        frozen: Whether its revocation is suspended.
    """
    version = generation.stored
    match generation.stage:
        case GenerationStage.PROVISIONAL:
            why = f"{version.docker_name} is kept in the swarm"
            step, reason = CredentialStep.MAKE_PERMANENT, Reason.CUSTODY_PROVISIONAL
            permanent = lease_action(version, step, reason, why, max_retry_delay=2.0)
            decision = Decision(chains=each_action_in_own_chain(permanent))
            return NextStep("the bridge extends its lifetime", decision=decision)
        case GenerationStage.RETIRING:
            return step_for_retiring_generation(generation, target, context, frozen=frozen)
        case GenerationStage.VANISHED if generation.dead:
            return _next_step_for_non_working_credential(
                generation, target, context, may_retire=may_retire
            )
        case GenerationStage.VANISHED:
            return clean_up_after_lease(generation, context, is_allowed=may_retire)
        case GenerationStage.ALIVE:
            return plan_retirement(generation, target, context)
        case _:
            return _next_step_for_unconfirmed_or_foreign_lease(
                generation, context.now, may_retire=may_retire
            )


def _next_step_for_non_working_credential(
    generation: Generation, target: SecretTarget | None, context: Context, *, may_retire: bool
) -> NextStep:
    """Return what happens next to a credential that no longer works, but may still be in Vault.

    Examples are a certificate whose issuer is revoked, and a lease whose login the database
    refuses. The bridge first records the evidence in the version's label ``dead``. It then renews
    the lease while services use the credential, and retires it afterwards.
    """
    version, now = generation.stored, context.now
    why = why_credential_was_lost(generation)
    if version.leased and not version.leased.dead:
        # The evidence is only in memory, and a restart must not bring the credential back.
        mark = plan_label_write(version, Reason.LEASE_VANISHED, why, put={DEAD: generation.dead})
        return NextStep("services leave it", why=why, decision=mark)
    if generation.unknown:
        return NextStep("it is looked up again")
    if may_retire:
        return plan_retirement(generation, target, context)
    # Open connections may still work, and the expiry of the lease would close them (I4).
    _, renewal = _plan_lease_renewal(generation, now)
    decision = _plan_custody_token_renewal(generation, now) + renewal
    return NextStep("services leave it", why=why, decision=decision)


def _lease_condition(
    generation: Generation, next_step: NextStep, context: Context
) -> LeaseCondition:
    lease, custody, leased = generation.lease, generation.custody, generation.stored.leased
    last_answer = lease or generation.unknown
    return LeaseCondition(
        version=generation.stored.identity.version,
        lease_expires_at=(last_answer.expires_at or None) if last_answer else None,
        custody_expires_at=custody.expires_at if custody else None,
        max_expiry=generation.expiry_to_report(generation.max_expiry),
        next=next_step.following,
        next_at=next_step.at,
        because=next_step.why,
        by_expiry=next_step.by_expiry,
        retiring=bool(leased and leased.retiring),
        role=leased.role if leased else "",
        user=leased.user if leased else "",
        static=generation.stored.identity.source.invalidation == InvalidatedBy.ROTATION,
        serial=leased.serial if leased else "",
        may_still_work=may_still_work(generation, context),
        unconfirmed_users=leased.unconfirmed_users if leased else (),
    )


# --- Renewal --------------------------------------------------------------------------------------


def _renewals_and_next_step(
    generation: Generation,
    due: RotationSchedule | None,
    context: Context,
    *,
    newest: bool,
    issue_reason: str,
) -> NextStep:
    """Plan the renewals of a valid generation, and say what will happen to it next.

    Args:
        due: When the secret's next generation is due; None if none is being scheduled.
        newest: Whether this is the secret's newest generation.
        issue_reason: Why a newer generation is issued in this cycle; empty if none is.
    """
    now = context.now
    lease_at, renewals = _plan_lease_renewal(generation, now)
    decision = _plan_custody_token_renewal(generation, now) + renewals
    if generation.ready_at:
        decision += Decision(wake=(generation.ready_at,))
    ending = generation.stored.identity.source.invalidation
    unrenewable_expiry = _expiry_if_not_renewable(generation)
    if not newest:
        is_used = generation.stored.id in context.swarm.used_secret_ids
        until = "no task uses it" if is_used else "a newer one is confirmed"
        return NextStep(f"its {_CREDENTIAL_NAMES[ending]} is kept until {until}", decision=decision)
    if due:
        moments = (due.at, due.forced_at)
        decision += Decision(wake=tuple(at for at in moments if at and at > now))
        if issue_reason:
            return NextStep("a new credential is issued", why=issue_reason, decision=decision)
        # Without renewals, the next rotation is the next step even while this one is unfinished.
        if due.at is not None and (not due.open or (unrenewable_expiry and due.at > now)):
            rotation = _next_step_announcing_rotation(generation, due, due.at, context)
            return replace(rotation, why=due.why, by_expiry=due.by_expiry, decision=decision)
    if ending == InvalidatedBy.ROTATION:
        return NextStep("nothing, its password stays valid", decision=decision)
    if unrenewable_expiry:
        return NextStep("its credential expires", unrenewable_expiry, decision=decision)
    return NextStep("its lease is renewed", lease_at, decision=decision)


def _expiry_if_not_renewable(generation: Generation) -> float | None:
    """Return the expiry of a credential that cannot be renewed; None for any other."""
    lease = generation.lease
    return lease.expires_at if lease and not lease.renewable else None


def _next_step_announcing_rotation(
    generation: Generation, due: RotationSchedule, due_at: float, context: Context
) -> NextStep:
    """Return the status text and the time that announce when the next generation will be issued.

    A pause of the secret delays that time. A closed rollout window delays it too, but only until
    the credential in use is about to expire.
    """
    if due_at <= context.now and context.swarm.pause_of(generation.stored.secret):
        return NextStep("a new credential is issued after the pause")
    at = max(due_at, context.now)
    at = due.delayed_by_windows_until(context.rollout.windows, at) or at
    if due.forced_at is not None:
        at = min(at, max(due.forced_at, context.now))
    return NextStep("a new credential is issued", at)


def _plan_custody_token_renewal(generation: Generation, now: float) -> Decision:
    version, custody = generation.stored, generation.custody
    if custody and custody.foreign:
        message = (
            f"the lease of {version.docker_name} ends with its token, which is not a custody token"
            " of this bridge: see whether `vault.custody` was changed"
        )
        hold = Hold(secret=version.secret, reason=Reason.FOREIGN_LEASE, message=message)
        return Decision(holds=(hold,))
    if custody and custody.period:
        renew_at = _next_renewal_time(version, custody)
        return _renewal_if_due(CredentialStep.RENEW_CUSTODY, version, custody, renew_at, now)
    return EMPTY_DECISION


def _plan_lease_renewal(generation: Generation, now: float) -> tuple[float | None, Decision]:
    """Return the time of the lease's next renewal, and the renewal itself if it is due."""
    version, lease = generation.stored, generation.lease
    renew_at: float | None = None
    decision = EMPTY_DECISION
    renewable = lease and lease.renewable and version.identity.source.has_lease
    # A renewal cannot extend a lease beyond its role's `max_ttl`, and might shorten it. A short TTL
    # from the last renewal does not prove that limit: somebody may have raised `max_ttl` since.
    limit = generation.longest
    at_max_ttl = lease and limit is not None and lease.expires_at >= limit - MIN_RENEWAL_INTERVAL
    if lease and renewable and (generation.renewal_error or not at_max_ttl):
        renew_at = _next_renewal_time(version, lease)
        if generation.renewals_in_doubt_since is not None:
            renew_at = min(renew_at, generation.renewals_in_doubt_since + _TTL_ROUNDING_MARGIN)
        if generation.renewal_error:
            renew_at = min(renew_at, now)  # only another try shows that the cause is gone
        decision = _renewal_if_due(CredentialStep.RENEW_LEASE, version, lease, renew_at, now)
    if generation.renewal_error:
        message = f"the lease of {version.docker_name} is not renewed: {generation.renewal_error}"
        hold = Hold(secret=version.secret, reason=Reason.RENEWAL_FAILED, message=message)
        decision += Decision(holds=(hold,))
    return renew_at, decision


def _renewal_if_due(
    step: CredentialStep, version: SecretVersion, life: Life, at: float, now: float
) -> Decision:
    """Return the renewal of a lease or token, or else a wake-up for its time ``at``."""
    if now < at:
        return Decision(wake=(at,))
    why = f"the {'lease' if step == CredentialStep.RENEW_LEASE else 'token'} is due for renewal"
    longest_pause = max(1.0, (life.expires_at - now) / 8)
    renewal = lease_action(version, step, Reason.LEASE_KEPT, why, max_retry_delay=longest_pause)
    return Decision(chains=each_action_in_own_chain(renewal))


def _next_renewal_time(version: SecretVersion, life: Life) -> float:
    """Return when to next renew a lease or token.

    The time varies a little with the version's id, so that renewals do not all come at once.
    """
    digest = hashlib.sha256(version.id.encode()).digest()
    share = RENEW_AT_TTL_SHARE + JITTER * digest[0] / 255
    granted_at = life.expires_at - life.granted
    return max(life.expires_at - life.granted * share, granted_at + MIN_RENEWAL_INTERVAL)


def _next_step_for_unconfirmed_or_foreign_lease(
    generation: Generation, now: float, *, may_retire: bool
) -> NextStep:
    """Return the next step for a lease that Vault has not confirmed, or that somebody else owns.

    The bridge neither renews nor revokes such a lease.
    """
    version = generation.stored
    if generation.stage != GenerationStage.FOREIGN:
        return NextStep("it is looked up again")
    if may_retire:
        why = "its lease is not this bridge's, and nothing uses it"
        decision = plan_end_of_credential(version, now, why, is_awaited=False)
        return NextStep("its Docker secret is removed", decision=decision)
    message = (
        f"{version.docker_name} is neither renewed nor revoked: its token is not a custody token of"
        " this bridge"
    )
    if generation.unknown:
        message = generation.unknown.message
    hold = Hold(secret=version.secret, reason=Reason.FOREIGN_LEASE, message=message)
    return NextStep("nothing, since this bridge does not own it", decision=Decision(holds=(hold,)))

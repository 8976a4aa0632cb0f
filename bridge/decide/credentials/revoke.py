"""Retire and revoke the credentials that nothing uses any more.

Say that `db_v4` is good, and the last task with `db_v3` has stopped. The bridge marks `db_v3` as
``retiring`` and shortens its lease once, to ``grace``. Vault then expires the lease even if the
bridge dies. The bridge confirms the expiry before it revokes the custody token and removes the
Docker secret. If Vault cannot shorten a credential, the bridge revokes it after the grace.

The last credential that worked stays valid until a successor is confirmed (I4). That may never
happen, if services are of unknown kind or scaled to 0. So rotations go on meanwhile, and each
retires the unconfirmed credential that it replaces.

A credential whose Docker secret and alias were removed is retired once it is unused, since no
service could return to it.

A revocation that is skipped or fails gets the hold ``RevocationFailed``.
An attempt that the bridge never makes leaves no error. There are three causes:

- An operator has asked for the revocation, but an alias that is no longer configured has the value.
- The lease cannot be looked up, and the bridge revokes only what it knows to be its own.
- Many secrets are missing at once, which suspends revocations.

An attempt that fails shows only in a lookup in Vault, or to the leader that made it. A command such
as `rotate --wait` has neither, so the failure is recorded in a label of the version. The one
refused write that the leader stores for each secret would not do: while the database is away, that
place is taken by the failure to issue the next credential.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.credentials.orphaned_users import may_revocation_keep_user
from bridge.decide.credentials.stage import (
    Generation,
    GenerationStage,
    NextStep,
    failure_of,
    lease_action,
    plan_label_write,
)
from bridge.decide.credentials.usable import (
    has_generation_failed,
    is_rolled_back_by_operator,
    is_suspect,
    last_working_credential,
)
from bridge.decide.decision import EMPTY_DECISION, Decision, each_action_in_own_chain
from bridge.decide.versions.aliases import alias_removal_step, leftover_aliases
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import LeaseRules
from bridge.model.cycle.actions import (
    Chain,
    CredentialStep,
    TendGeneration,
)
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.leased import REVOCATION_FAILED, REVOKE_BEFORE_ROLLOUT
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.documents import Life, Unknown
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, UNREVOCABLE
from bridge.model.versions.source import InvalidatedBy

GRACE_TOLERANCE = 2.0
"""Seconds by which a lease may outlast its grace before it counts as not shortened."""

MAX_WAIT_FOR_EXPIRY = 60.0
"""The most seconds that a run waits for a lease to expire, if it waits for all work to finish."""

REVOCATION_OVERDUE_AFTER = 15.0
"""Seconds after a lease's expiry that Vault may take to revoke it."""

VAULT_RETRY_PERIOD = 120.0
"""Seconds after a lease's expiry in which Vault retries a failed revocation twice."""

MAX_UNUSED_CREDENTIALS = 2
"""The most credentials of one secret that are kept valid while nothing uses them (I14)."""

SHARED_CREDENTIAL_MESSAGE = "a newer version has the same credential"

_RETIRABLE_STAGES = frozenset(
    (
        GenerationStage.ALIVE,
        GenerationStage.VANISHED,
        GenerationStage.FOREIGN,
        GenerationStage.UNKNOWN,
    )
)
_UNUSED_MESSAGE = "nothing uses it any more"
_WHY_INVALID_MESSAGES = {
    InvalidatedBy.LEASE: "its lease and its custody token are gone",
    InvalidatedBy.ROTATION: "its static role was rotated",
    InvalidatedBy.EXPIRY: "its certificate is revoked or has expired",
}


# --- Choosing the generations to retire -----------------------------------------------------------


def ids_safe_to_retire(
    name: str, target: SecretTarget | None, generations: Sequence[Generation], context: Context
) -> frozenset[str]:
    """Return the ids of the generations that are unused, and will never be needed again.

    Only these may be retired, since no credential is revoked while it is in use (I4).

    A generation that cannot be looked up in Vault is included. The bridge does not revoke it, but
    reports that the revocation is due .
    """
    swarm = context.swarm
    unused: list[SecretVersion] = []
    for generation in generations:
        version = generation.stored
        if generation.stage not in _RETIRABLE_STAGES or version.id in swarm.rollback_target_ids:
            continue
        if not swarm.is_used(version.id, ignorable_lost_task_ids(version, target, context)):
            unused.append(version)
    if target is None:
        # A secret that left the configuration keeps its credentials until `forget`.
        if swarm.pending_request(RequestCommand.FORGET, name):
            return frozenset(version.id for version in unused)
        return frozenset()
    if rollback := swarm.pending_request(RequestCommand.ROLLBACK, name):
        # The generation that an operator wants to return to is about to be used again.
        unused = [
            v for v in unused if v not in target.versions or v.identity.version != rollback.to
        ]
    return _obsolete_or_surplus_generation_ids(unused, generations, target, swarm)


def _obsolete_or_surplus_generation_ids(
    unused: Sequence[SecretVersion],
    generations: Sequence[Generation],
    target: SecretTarget,
    swarm: SwarmView,
) -> frozenset[str]:
    """Return the ids of the unused generations that have no future use, or exceed the limit."""
    alive = [g.stored for g in generations if g.stage == GenerationStage.ALIVE]
    valid_ids = {g.stored.id for g in generations if not g.is_retired_or_lost}
    last_working = last_working_credential(v for v in target.all_versions if v.id in valid_ids)
    obsolete = frozenset(
        version.id
        for version in unused
        if version != last_working and _is_unused_generation_obsolete(version, alive, target, swarm)
    )
    if not target.secret.leased:
        return obsolete  # no limit: the bridge could not replace a credential that came from KV

    # Keep the newest that services may get, and the last that worked, even of a former role (I4).
    ranked = sorted(
        (v for v in unused if v in alive and v.id not in obsolete),
        key=lambda v: (
            v != target.newest_usable,
            v != last_working,
            is_rolled_back_by_operator(v),
            not v.is_rollout_complete,
        ),
    )
    return obsolete | {version.id for version in ranked[MAX_UNUSED_CREDENTIALS:]}


def is_revocation_requested(version: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether an operator has asked for a credential to be revoked.

    The commands that do so are `forget`, `rotate --now` and `rotate --revoke-first`.
    """
    if version.leased and version.leased.at_once:
        return True
    return swarm.pending_request(RequestCommand.FORGET, version.secret) is not None


def _is_unused_generation_obsolete(
    version: SecretVersion, alive: Iterable[SecretVersion], target: SecretTarget, swarm: SwarmView
) -> bool:
    """Return whether an unused generation has no future use either, so that it may be retired."""
    # An operator wants it revoked at once, so it does not wait for a successor to become good.
    if version.leased and version.leased.at_once:
        return True
    # Somebody removed its Docker secrets, so no service can get it. KV is mirrored again instead.
    if version.is_gone and target.secret.leased:
        return True
    if version not in target.versions:
        return _is_former_source_credential_obsolete(version, target, swarm)
    newer = [v for v in alive if version.order < v.order and v in target.versions]
    # A newer generation is good and no operator rolled it back. Or all its services are scaled
    # to 0, and may stay so for ever.
    if any(
        _is_good_or_scaled_to_zero(other, target, swarm) and not is_rolled_back_by_operator(other)
        for other in newer
    ):
        return True
    # An operator may ask to retry a version of a KV path.
    if not target.secret.leased:
        return False
    # Once no service has a failed generation, its successor is tried instead (I11).
    if has_generation_failed(version):
        return True
    return bool(newer) and not _may_become_rollback_target(version, newer)


def _is_former_source_credential_obsolete(
    version: SecretVersion, target: SecretTarget, swarm: SwarmView
) -> bool:
    if target.secret.leased and version.quarantined and not version.is_rollout_complete:
        return True  # neither `retry` nor `resume` lifts the quarantine of a former source
    # The generation stays until the configured source has a good version that is still valid.
    # After a return to an earlier role, that role's good version may have expired.
    newest = target.newest
    if newest is None or newest.id in target.retired_ids or newest.id in target.unproven:
        return False
    return _is_good_or_scaled_to_zero(newest, target, swarm)


def _may_become_rollback_target(version: SecretVersion, newer: Iterable[SecretVersion]) -> bool:
    """Return whether services may be rolled back to a generation if a newer one fails.

    A good generation is always a possible rollback target. One that is not good is too, except in
    three cases:

    - It was never rolled out.
    - It is a suspect. Only the newest generation gets a second try.
    - An operator has rolled back from both it and a newer one. `resume` returns only to the newest.
    """
    if version.is_rollout_complete:
        return True
    if is_rolled_back_by_operator(version) and any(
        is_rolled_back_by_operator(other) for other in newer
    ):
        return False
    return (version.has_any_rollout or version.quarantined) and not is_suspect(version)


def _is_good_or_scaled_to_zero(
    version: SecretVersion, target: SecretTarget, swarm: SwarmView
) -> bool:
    """Return whether a generation is good, or all its services are scaled to 0.

    In the second case, the result is still False while another service has tasks and waits for its
    first version of the secret.
    """
    if version.is_rollout_complete:
        return True
    if not swarm.is_used_only_at_zero_tasks(version.id):
        return False
    own_ids = {other.id for other in target.all_versions}
    for mapping in target.secret.services:
        service = swarm.service_by_name.get(mapping.service)
        if service is None or service.is_job_never_updated:
            continue
        if service.desired_tasks and own_ids.isdisjoint(service.secret_ids):
            return False  # it has no version of the secret yet, and will get one
    return True


def ignorable_lost_task_ids(
    version: SecretVersion, target: SecretTarget | None, context: Context
) -> frozenset[str]:
    """Return the ids of the tasks on down nodes that no longer delay a generation's revocation.

    A node that is briefly cut off still runs its tasks. So a task is ignored only if both of these
    happened at least ``lease.overlap_max`` ago:

    - A newer generation became good.
    - The bridge first saw that the task's node is down.
    """
    newer = [
        v
        for v in (target.versions if target else ())
        if version.order < v.order and v.is_rollout_complete
    ]
    memory, now = context.memory, context.now
    baked = (memory.event_time(v.id, parse_seconds(v.good, float("inf")), now) for v in newer)
    good_since, overlap_max = min(baked, default=None), lease_rules_of(target).overlap_max
    if good_since is None or now < good_since + overlap_max:
        return frozenset()
    lost = context.swarm.lost_tasks
    return frozenset(
        task for task in lost if memory.first_observed_at(task, now) + overlap_max <= now
    )


def lease_rules_of(target: SecretTarget | None) -> LeaseRules:
    """Return the rules for a secret's leases; the defaults where it is no longer configured."""
    return target.secret.lease if target else LeaseRules()


def is_revoked_by_bridge(version: SecretVersion, target: SecretTarget | None) -> bool:
    """Return whether the bridge revokes a version's credential, instead of letting it expire.

    That normally depends on the secret's configured source. If the secret is no longer configured,
    or now has another kind of source, it depends on the source in the version's labels.
    """
    issued_by = version.identity.source
    configured = target.secret.source if target else issued_by
    return (configured if configured.invalidation == issued_by.invalidation else issued_by).revokes


# --- Revocation -----------------------------------------------------------------------------------


def plan_retirement(
    generation: Generation, target: SecretTarget | None, context: Context
) -> NextStep:
    """Plan the first step in revoking an unused credential: label its version as ``retiring``.

    A retiring generation is never renewed again. If it has a renewable lease, that lease is also
    shortened to the grace period, or revoked if there is no grace.

    If another version holds the same credential, the credential must stay valid. This version is
    then only labelled as ``ended``.
    """
    version = generation.stored
    if context.swarm.is_credential_shared(version.id):
        return _retire_without_revoking(version, context.now)
    why = (
        "it failed, and nothing uses it any more"
        if has_generation_failed(version)
        else _UNUSED_MESSAGE
    )
    absent = ignorable_lost_task_ids(version, target, context)
    mark = lease_action(
        version, CredentialStep.RETIRE, Reason.RETIRING, why, at=context.now, absent=absent
    )
    chain: Chain = (mark,)
    if version.identity.source.has_lease and generation.lease and generation.lease.renewable:
        grace = _grace_seconds(version, lease_rules_of(target))
        chain = (mark, _action_to_shorten_or_revoke_lease(version, grace, why, absent))
    return NextStep(
        "it is being revoked", decision=Decision(chains=(chain,), is_credential_retiring=True)
    )


def _retire_without_revoking(version: SecretVersion, now: float) -> NextStep:
    """Plan to label a version as ``ended`` without revoking its credential.

    The credential must stay valid, because another version holds it too.
    """
    decision = plan_end_of_credential(version, now, SHARED_CREDENTIAL_MESSAGE)
    return NextStep(SHARED_CREDENTIAL_MESSAGE, decision=decision)


def _grace_seconds(version: SecretVersion, rules: LeaseRules) -> float:
    if version.leased and (version.leased.at_once or version.leased.dead):
        return 0.0  # an operator wants it revoked at once, or it no longer works
    if has_generation_failed(version):
        return 0.0
    return rules.grace


def _grace_deadline(version: SecretVersion, rules: LeaseRules, context: Context) -> float:
    """Return when a generation's grace runs out, counted from when it was labelled ``retiring``."""
    marked = parse_seconds(version.leased.retiring if version.leased else "", float("inf"))
    return context.memory.event_time(version.id, marked, context.now) + _grace_seconds(
        version, rules
    )


def _action_to_shorten_or_revoke_lease(
    version: SecretVersion, grace: float, why: str, absent: frozenset[str]
) -> TendGeneration:
    at_once = version.leased.at_once if version.leased else ""
    step = CredentialStep.SHORTEN if grace else CredentialStep.REVOKE
    even_used = at_once == REVOKE_BEFORE_ROLLOUT
    return lease_action(
        version, step, Reason.RETIRING, why, grace=grace, absent=absent, even_used=even_used
    )


def step_for_retiring_generation(
    generation: Generation, target: SecretTarget | None, context: Context, *, frozen: bool
) -> NextStep:
    """Return what happens next to a generation that is already labelled ``retiring``.

    Args:
        frozen: Whether revocations are suspended.
    """
    version, lease = generation.stored, generation.lease
    if generation.unknown:
        return NextStep("it is looked up again")
    if lease is None:
        return clean_up_after_lease(generation, context, is_allowed=not frozen)
    is_unrevocable = version.leased and version.leased.unrevocable
    if is_unrevocable or not is_revoked_by_bridge(version, target):
        why = "nothing uses it, and `revoke` is not set"
        if is_unrevocable:
            why = "Vault has not stored it, and cannot revoke it"
        return NextStep("it expires", lease.expires_at, why, Decision(wake=(lease.expires_at,)))
    absent = ignorable_lost_task_ids(version, target, context)
    rules = lease_rules_of(target)
    if not version.identity.source.has_lease:
        return _revoke_or_rotate_after_grace(version, absent, rules, context, frozen=frozen)
    if is_revocation_stuck(lease, context.now):
        return _next_step_for_stuck_revocation(version, lease, context.now)
    return _next_step_for_retiring_lease(version, lease, absent, rules, context, frozen=frozen)


def _next_step_for_retiring_lease(
    version: SecretVersion,
    lease: Life,
    absent: frozenset[str],
    rules: LeaseRules,
    context: Context,
    *,
    frozen: bool,
) -> NextStep:
    """Shorten or revoke a retiring lease that would otherwise outlast its grace."""
    now = context.now
    grace_deadline = _grace_deadline(version, rules, context)
    # A bridge that is cut off from the swarm does not see the mark, and may undo each shortening.
    is_kept_alive = lease.renewed and lease.expires_at - lease.granted > grace_deadline
    # Shortening is a renewal, which needs the role and the database user to exist. A revocation
    # needs neither, so it takes over if Vault refuses, or keeps failing until the grace is over.
    failure = failure_of(CredentialStep.SHORTEN, version, context)
    gave_up = failure and (failure.reason == Reason.VAULT_REFUSED or grace_deadline <= now)
    if lease.renewable and not gave_up and not is_kept_alive:
        grace = _grace_seconds(version, rules)
        deadline = now + grace
    elif now < grace_deadline < lease.expires_at:
        # Vault cannot shorten it, so the bridge waits out the grace and then revokes it.
        waiting = Decision(
            wake=(grace_deadline,),
            is_credential_retiring=grace_deadline <= now + MAX_WAIT_FOR_EXPIRY,
        )
        return NextStep("its lease is revoked", grace_deadline, decision=waiting)
    else:
        grace = 0.0
        deadline = max(grace_deadline, now)
    action = None
    if lease.expires_at > deadline + GRACE_TOLERANCE and not frozen:
        why = _why_revoked_before_rollout(version, context.swarm) or "it is marked for revocation"
        action = _action_to_shorten_or_revoke_lease(version, grace, why, absent)
    wake = (lease.expires_at + 0.5, grace_deadline) if action else (lease.expires_at + 0.5,)
    decision = Decision(
        chains=each_action_in_own_chain(action),
        wake=wake,
        is_credential_retiring=lease.expires_at <= now + MAX_WAIT_FOR_EXPIRY,
    )
    return NextStep("its credential expires", lease.expires_at, decision=decision)


def _revoke_or_rotate_after_grace(
    version: SecretVersion,
    absent: frozenset[str],
    rules: LeaseRules,
    context: Context,
    *,
    frozen: bool,
) -> NextStep:
    """Revoke a certificate or rotate a static role, once the grace has run out."""
    leased, now = version.leased, context.now
    assert leased  # noqa: S101 - it is marked as retiring
    revoke_first = leased.at_once == REVOKE_BEFORE_ROLLOUT
    if not revoke_first and context.swarm.is_credential_shared(version.id):
        return _retire_without_revoking(version, now)  # a renamed secret has taken it over since
    grace_deadline = _grace_deadline(version, rules, context)
    if version.identity.source.invalidation == InvalidatedBy.ROTATION:
        step, following = CredentialStep.ROTATE, f"the static role {leased.role} is rotated"
        why = "nothing uses its password any more"
    else:
        step, following = CredentialStep.REVOKE_CERTIFICATE, "its certificate is revoked"
        why = _UNUSED_MESSAGE
    why = _why_revoked_before_rollout(version, context.swarm) or why
    revocation = lease_action(
        version, step, Reason.RETIRING, why, absent=absent, even_used=revoke_first
    )
    failure = failure_of(step, version, context)
    if failure and failure.reason == Reason.REVOCATION_FAILED:
        put = {UNREVOCABLE: timestamp(now)}
        note = plan_label_write(
            version, failure.reason, failure.message, put=put, is_credential_retiring=True
        )
        return NextStep("it expires", decision=note)
    due = now >= grace_deadline and not frozen
    ending = failure is None or failure.passes  # else it is held until somebody acts
    decision = Decision(
        chains=each_action_in_own_chain(revocation if due else None),
        wake=(grace_deadline,),
        is_credential_retiring=ending,
    )
    return NextStep(following, max(grace_deadline, now), decision=decision)


def _why_revoked_before_rollout(version: SecretVersion, swarm: SwarmView) -> str:
    """Return the explanation for a revocation by `rotate --revoke-first`; empty for any other."""
    if version.leased is None or version.leased.at_once != REVOKE_BEFORE_ROLLOUT:
        return ""
    used = version.id in swarm.used_secret_ids and not swarm.has_unparsed_objects
    return "an operator wants it revoked at once" + (", and services still use it" if used else "")


def is_revocation_stuck(lease: Life, now: float) -> bool:
    """Return whether Vault still has a lease that it should have revoked by now."""
    return bool(lease.failed) or lease.expires_at + REVOCATION_OVERDUE_AFTER < now


def _next_step_for_stuck_revocation(version: SecretVersion, lease: Life, now: float) -> NextStep:
    """Return the next step, with a hold, for a lease that Vault fails to revoke.

    Retrying is left to Vault. The failure goes through three stages:

    1. One try has failed, for example because the database timed out. Vault waits 14 to 30 s before
       the second try, 50 s before the third, and longer each time. The second or third usually
       succeeds, so the bridge waits for them.
    2. Those tries have failed too, for example because the database user owns objects. An operator
       must act.
    3. Vault has given up, after six tries in 10 to 20 minutes (``revoke_error``).
    """
    following = "Vault tries again to revoke it"
    outlook = ". Vault gives up some 10 minutes after its first try"
    if lease.failed:
        following = "somebody must revoke it"
        outlook = f". Vault has given up ({lease.failed})"
    hold = failed_revocation_hold(version, outlook)
    vault_retries = not lease.failed and now < lease.expires_at + VAULT_RETRY_PERIOD
    return NextStep(
        following, decision=Decision(holds=(hold,), is_credential_retiring=vault_retries)
    )


def failed_revocation_hold(version: SecretVersion, suffix: str = "") -> Hold:
    """Return the hold for a credential that Vault has tried to revoke, without success."""
    user = version.leased.user if version.leased else ""
    danger = f"the user {user} may still log in" if user else "it may still be valid"
    return Hold(
        secret=version.secret,
        reason=Reason.REVOCATION_FAILED,
        message=f"Vault cannot revoke the credential of {version.docker_name}: {danger}{suffix}",
        version_id=version.id,
    )


def clean_up_after_lease(generation: Generation, context: Context, *, is_allowed: bool) -> NextStep:
    """Return the next step for a generation whose credential is gone in Vault.

    The bridge revokes the custody token, and then labels the version as ``ended``. If the lease has
    expired but Vault fails to revoke it, that is reported instead.

    Args:
        is_allowed: Whether the clean-up may happen now; false while the version is still needed, or
            while revocations are suspended.
    """
    version, now = generation.stored, context.now
    if generation.lease and is_revocation_stuck(generation.lease, now):
        return _next_step_for_stuck_revocation(version, generation.lease, now)
    if not is_allowed:
        return NextStep("it is gone in Vault; services leave it")
    foreign = generation.custody is not None and generation.custody.foreign
    decision = Decision(is_credential_retiring=True)
    if generation.lease_gone and generation.custody and not foreign:
        action = lease_action(version, CredentialStep.RELEASE, Reason.RETIRING, "its lease is gone")
        decision += Decision(chains=each_action_in_own_chain(action))
    elif generation.lease_gone and (generation.custody_gone or foreign):
        why = _WHY_INVALID_MESSAGES[version.identity.source.invalidation]
        if may_revocation_keep_user(version, context.world):
            why += ", but its user may still log in"
        decision += plan_end_of_credential(version, now, why)
    return NextStep("its Docker secret is removed", decision=decision)


def plan_end_of_credential(
    version: SecretVersion, now: float, why: str, *, is_awaited: bool = True
) -> Decision:
    """Plan to label a version as ``ended``, so that its Docker secret can be removed.

    Args:
        is_awaited: Whether `sync` waits for that.
    """
    put = {EXPIRED_OR_REVOKED: timestamp(now)}
    return plan_label_write(
        version, Reason.CREDENTIAL_ENDED, why, put=put, is_credential_retiring=is_awaited
    )


# --- Reporting a credential that should be revoked by now, but may still be valid -----------------


_SUSPENDED_MESSAGE = (
    "revocations are suspended, since many secrets are missing in Vault at once"
    f" ({Reason.MANY_MISSING})"
)


def hold_if_due_revocation_is_skipped(
    generation: Generation,
    target: SecretTarget | None,
    due_ids: Collection[str],
    context: Context,
    *,
    frozen: bool,
) -> Hold | None:
    """Return a hold if a revocation is due or requested, but is not attempted; else None.

    Args:
        generation: The credential to revoke.
        target: The generation's secret; None if the secret is no longer configured.
        due_ids: Ids of the generations that are due for revocation, from ``ids_safe_to_retire``.
        frozen: Whether its revocation is suspended because many secrets or leases are missing in
            Vault (I9).
    """
    version = generation.stored
    if not is_revoked_by_bridge(version, target):
        return None  # this source's credentials are left to expire
    is_due = version.id in due_ids or generation.stage == GenerationStage.RETIRING
    if not is_due:
        return _leftover_alias_hold(generation, target, context)
    if generation.unknown:
        return _failed_lookup_hold(version, generation.unknown, target, context)
    if (
        frozen
        and generation.lease
        and generation.stage in (GenerationStage.ALIVE, GenerationStage.RETIRING)
    ):
        return _revocation_failed_hold(version, Reason.MANY_MISSING, _SUSPENDED_MESSAGE)
    return None


def _failed_lookup_hold(
    version: SecretVersion, error: Unknown, target: SecretTarget | None, context: Context
) -> Hold | None:
    """Return the hold for a credential that is not revoked because Vault's lookup of it failed.

    The result is None if no operator needs to act, or if the secret's status already shows the
    error.
    """
    if error.foreign:
        return None  # somebody else's lease is never revoked
    if error.reason == Reason.LOOKING_AGAIN:
        return None  # the answer is still to come
    if error.is_vault_unavailable and target:
        return None  # the secret itself reports the outage
    is_tracked = version.leased is not None and version.leased.is_tracked
    if not is_tracked and (target is None or version not in target.versions):
        return None  # a leftover with no lease or certificate to revoke
    # A former namespace or static role is out of the bridge's reach, by the operator's own edit.
    is_unconfigured = error.reason == Reason.UNMAPPED
    if is_unconfigured and not is_revocation_requested(version, context.swarm):
        return None
    return _revocation_failed_hold(version, error.reason, error.message)


def _leftover_alias_hold(
    generation: Generation, target: SecretTarget | None, context: Context
) -> Hold | None:
    """Return a hold if a requested revocation waits for an alias that is no longer configured.

    Such an alias still holds the credential, and the bridge will never switch it to a newer one.
    """
    version = generation.stored
    if generation.is_retired_or_lost or not is_revocation_requested(version, context.swarm):
        return None
    # A configured alias will be switched to a newer version, which frees this one.
    switched = {name for _, name in target.secret.aliases} if target else set()
    names = [name for name in leftover_aliases([version], context.swarm) if name not in switched]
    if not names:
        return None
    why = f"the leftover alias {', '.join(names)} still has it"
    hold = _revocation_failed_hold(version, Reason.ALIAS_UNMANAGED, why)
    return replace(hold, steps=(alias_removal_step(names),))


def _revocation_failed_hold(version: SecretVersion, cause: Reason, why: str) -> Hold:
    user = version.leased.user if version.leased else ""
    subject = f"the user {user}" if user else "the credential"
    return Hold(
        secret=version.secret,
        reason=Reason.REVOCATION_FAILED,
        message=f"{subject} of {version.docker_name} is not revoked: {why}",
        cause=cause,
        version_id=version.id,
        steps=USUAL_STEPS.get(cause, ()),
    )


# --- the label that records a failing revocation --------------------------------------------------


FAILED_ROTATIONS_TO_REPORT = 4
"""Tries to rotate a static role, within some seconds, after which its database counts as away."""


def plan_label_of_failed_revocation(generation: Generation, context: Context) -> Decision:
    """Return the action that records a failing revocation, or that removes an outdated record."""
    version, leased = generation.stored, generation.stored.leased
    if leased is None or context.vault.inferred:
        return EMPTY_DECISION
    reason = Reason.REVOCATION_FAILED
    if not leased.revocation_failed and _is_revocation_failing(generation, context):
        put = {REVOCATION_FAILED: timestamp(context.now)}
        return plan_label_write(version, reason, "its revocation fails", put=put)
    if leased.revocation_failed and _has_revocation_stopped_failing(generation):
        drop = frozenset((REVOCATION_FAILED,))
        return plan_label_write(version, reason, "its revocation no longer fails", drop=drop)
    return EMPTY_DECISION


def hold_for_recorded_failure(
    generation: Generation, next_step: NextStep, context: Context
) -> Hold | None:
    """Return the hold for a generation whose label says that its revocation fails; else None."""
    leased = generation.stored.leased
    if leased is None or not leased.revocation_failed:
        return None
    if next_step.decision.holds:
        return None  # Vault was asked, and that step says more
    if not context.vault.inferred and _has_revocation_stopped_failing(generation):
        return None
    return failed_revocation_hold(generation.stored)


def _is_revocation_failing(generation: Generation, context: Context) -> bool:
    version = generation.stored
    if generation.lease is None or not generation.is_retired_or_lost:
        return False
    if version.leased and version.leased.lease:
        return is_revocation_stuck(generation.lease, context.now)
    failure = failure_of(CredentialStep.ROTATE, version, context)
    if failure is None or failure.reason != Reason.DATABASE_UNREACHABLE:
        return False  # a refusal has a hold of its own, and so has an outage of Vault
    return failure.tries >= FAILED_ROTATIONS_TO_REPORT


def _has_revocation_stopped_failing(generation: Generation) -> bool:
    return generation.lease_gone or generation.live  # a restore of Vault may revive a lease

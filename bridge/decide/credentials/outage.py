"""Decide which leases to renew while the swarm is unavailable, and when it must be back.

Say that the managers lose their quorum, while the tasks of `api` go on using `db_v3`. The bridge
keeps renewing that lease, from its last read of the swarm and fresh answers of Vault. It does
nothing but renew: renewals need no leader, because repeating one does no harm. The first renewal of
a custody token makes it permanent, which is safe once its Docker secret is known to exist.

There are three limits:

- The last read is only in memory. A bridge that is renewing always reports itself healthy, so that
  no health check restarts it.
- A bridge cannot tell a lost quorum from being cut off alone. It may renew a lease that another
  leader has retired since. To avoid that, it looks each lease up first, and skips one that was
  shortened. It cannot see the shortening if ``lease.grace`` is nearly a whole TTL or more. The
  leader then revokes the lease, once it finds it renewed after its grace.
- Another bridge may still be leading. A bridge writes the deadline into the heartbeat in Vault
  only when no other bridge has written ``Running`` there for 75 s.
"""

from bridge.decide.context import Context
from bridge.decide.credentials.renew import plan_renewals_and_revocations
from bridge.decide.credentials.revoke import GRACE_TOLERANCE
from bridge.decide.credentials.stage import (
    Generation,
    GenerationStage,
    generation_of,
    remembered_expiry,
)
from bridge.decide.decision import Decision, actions_in
from bridge.model.configuration.desired import LeaseRules
from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CredentialStep,
    TendGeneration,
)
from bridge.model.cycle.plan import Plan, only_keeps_credentials_valid
from bridge.model.cycle.world import LastRead
from bridge.model.reporting.outage import CredentialDuringOutage
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, RETIRING
from bridge.model.versions.source import InvalidatedBy

RENEWAL_OVERDUE_SHARE = 1 / 2
"""A renewal counts as failed once less than this share of the granted TTL is left.

A renewal is due when two thirds are left.
"""

MIN_LOOKUP_PAUSE = 1.0
MAX_LOOKUP_PAUSE = 60.0
"""Bounds, in seconds, of the pause between two lookups while no renewal is scheduled."""


def ids_retired_by(plan: Plan) -> frozenset[str]:
    """Return the ids of the generations that a plan marks as retiring or ended."""
    ids: set[str] = set()
    for action in actions_in(plan.chains):
        match action:
            case TendGeneration(step=CredentialStep.RETIRE):
                ids.add(action.secret_id)
            case Annotate() if RETIRING in action.put or EXPIRED_OR_REVOKED in action.put:
                ids.add(action.secret_id)
    return frozenset(ids)


def versions_to_keep_alive(last_read: LastRead, instance: str) -> list[SecretVersion]:
    """Return the generations to renew while the swarm cannot be read.

    These are the generations that services had at the last read, or may get by a rollout or
    rollback. A retiring or invalid generation is left out.
    """
    swarm = last_read.swarm
    needed_ids = swarm.used_secret_ids | swarm.rollback_target_ids
    kept: list[SecretVersion] = []
    for version in swarm.versions:
        leased = version.leased
        if version.instance != instance or leased is None:
            continue
        if leased.is_retiring_or_invalid or version.id in last_read.retired:
            continue  # retiring is final
        newer = (v for v in swarm.versions_of(instance, version.secret) if version.order < v.order)
        is_replaced = any(other.is_proved and not other.quarantined for other in newer)
        if version.id in needed_ids or not (is_replaced or version.is_quarantined_for_all):
            kept.append(version)
    return kept


def plan_renewals_in_swarm_outage(version: SecretVersion, context: Context) -> Decision:
    """Plan a generation's renewals while the swarm cannot be read.

    The result has the renewals that are due, and the times of the later ones.
    """
    generation = generation_of(version, context)
    decision, _ = plan_renewals_and_revocations(None, [generation], None, context, frozen=True)
    chains = [chain for chain in decision.chains if only_keeps_credentials_valid(chain)]
    if _is_lease_shortened_to_grace(generation, context):
        # Let the lease expire, but still renew its custody token, which would end it earlier.
        chains = [chain for chain in chains if not _renews_lease(chain[0])]
    return Decision(chains=tuple(chains), wake=decision.wake)


def _renews_lease(action: Action) -> bool:
    return isinstance(action, TendGeneration) and action.step == CredentialStep.RENEW_LEASE


def _is_lease_shortened_to_grace(generation: Generation, context: Context) -> bool:
    """Return whether a lease's TTL was cut to the grace period, as when a credential is retired.

    This bridge cannot read the swarm, so another bridge may have become the leader and retired the
    credential.
    """
    version, lease = generation.stored, generation.lease
    if lease is None or generation.max_expiry is None or generation.max_expiry > lease.expires_at:
        return False  # its last renewal granted the usual TTL
    # A longer grant has another cause, such as a role whose TTL was raised since.
    configured = (s.lease for s in context.desired.secrets if s.name == version.secret)
    return lease.granted <= next(configured, LeaseRules()).grace + GRACE_TOLERANCE


def next_lookup_at(version: SecretVersion, context: Context) -> float:
    """Return when to next look up a credential in Vault while the swarm cannot be read.

    A renewal that is due follows that lookup.
    """
    decision, now = plan_renewals_in_swarm_outage(version, context), context.now
    generation, times = generation_of(version, context), list(decision.wake)
    if (
        decision.chains
        or not times
        or generation.max_expiry == _time_of_expiry_or_loss(generation, context)
    ):
        # A renewal has failed, Vault does not answer, or no renewal helps unless the role changes.
        expiries = [life.expires_at for life in (generation.lease, generation.custody) if life]
        expiry = min(expiries, default=remembered_expiry(version, context.memory))
        pause = MAX_LOOKUP_PAUSE
        if expiry is not None and expiry > now:
            pause = min(max(MIN_LOOKUP_PAUSE, (expiry - now) / 8), MAX_LOOKUP_PAUSE)
        elif expiry is None and generation.unknown and generation.unknown.is_vault_unavailable:
            pause = MIN_LOOKUP_PAUSE  # it may expire at any moment
        times.append(now + pause)
    return min(times)


def credential_status_in_outage(version: SecretVersion, context: Context) -> CredentialDuringOutage:
    """Return a credential's status while the swarm cannot be read.

    The status has the credential's expiry times. It also has the time by which the swarm must work
    again, so that the bridge can replace the credential.
    """
    generation, source = generation_of(version, context), version.identity.source
    expires = _time_of_expiry_or_loss(generation, context)
    lives = [life for life in (generation.lease, generation.custody) if life]
    deadlines = [generation.max_expiry]
    if generation.stage != GenerationStage.ALIVE or not source.has_lease:
        deadlines.append(expires)  # nothing renews it
    else:
        deadlines += [
            life.expires_at
            for life in lives
            if life.expires_at - context.now < life.granted * RENEWAL_OVERDUE_SHARE
        ]
    deadline = min((at for at in deadlines if at is not None), default=None)
    return CredentialDuringOutage(
        secret=version.secret,
        version=version.identity.version,
        renewed=source.has_lease,
        static=source.invalidation == InvalidatedBy.ROTATION,
        expires=expires,
        custody_expires=generation.custody.expires_at if generation.custody else None,
        max_expiry=generation.max_expiry,
        deadline=deadline if version.id in context.swarm.used_secret_ids else None,
    )


def _time_of_expiry_or_loss(generation: Generation, context: Context) -> float | None:
    """Return when a credential expires, or when it was lost; None if that is unknown.

    If Vault no longer reports the lease, the time comes from the bridge's memory.
    """
    if generation.lease:
        return generation.lease.expires_at
    version_id, memory = generation.stored.id, context.memory
    times = (remembered_expiry(generation.stored, memory), memory.vanished.get(version_id))
    return min((at for at in times if at is not None), default=generation.max_expiry)

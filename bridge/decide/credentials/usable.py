"""Select the credentials that services may get, and say why the others are held back.

Each credential that Vault has issued is a *generation*. Say that `db_v3` and `db_v4` each hold a
database user. Services get `db_v4` once Vault has confirmed its lease. If somebody revokes that
lease, no further service gets `db_v4`, and none is rolled back to it.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.credentials.orphaned_users import (
    may_revocation_keep_user,
    why_user_survives_revocation,
)
from bridge.decide.credentials.stage import Generation, GenerationStage, expires_soon
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp


def with_usable_generation(target: SecretTarget, generations: Sequence[Generation]) -> SecretTarget:
    """Return a copy of ``target`` that says which of a leased secret's generations services get.

    The current version is the newest generation that is neither retired nor lost. The copy also
    lists the generations that services must not get.
    """
    usable = [g for g in generations if not g.is_retired_or_lost]
    former = {v.id for v in target.others if v.leased and v.leased.gone_at}
    target = _with_unusable_generations_marked(target, generations)
    return replace(
        target,
        vault_version=target.versions[0].identity.version if target.versions else None,
        current=usable[0].stored.identity if usable else None,
        destroyed=target.destroyed | former,
    )


def with_former_role_generations(
    target: SecretTarget, former: Sequence[Generation]
) -> SecretTarget:
    """Return a copy of ``target`` that lists the unusable credentials of the secret's former roles.

    A credential is unusable if it is retired or lost, or if the latest lookup did not find it. No
    service is then rolled back to it.
    """
    withheld_ids = {g.stored.id for g in former if g.is_withheld}
    doubtful = {
        g.stored.id: _not_yet_usable_hold(g) for g in former if g.stage == GenerationStage.DOUBTFUL
    }
    return replace(
        target,
        retired_ids=target.retired_ids | withheld_ids,
        unproven={**target.unproven, **doubtful},
    )


def _with_unusable_generations_marked(
    target: SecretTarget, generations: Sequence[Generation]
) -> SecretTarget:
    """Return a copy of ``target`` that records which generations services must not get.

    Three of its fields are set:

    - ``ended``: the generations that no service may ever get again.
    - ``unproven``: the generations that no service may get yet, each with its hold.
    - ``destroyed``: the generations whose Docker secret may be removed.
    """
    removable_ids = {g.stored.id for g in generations[1:] if g.stage == GenerationStage.ENDED}
    return replace(
        target,
        retired_ids=frozenset(g.stored.id for g in generations if g.is_withheld),
        unproven={
            g.stored.id: _not_yet_usable_hold(g)
            for g in generations
            if not g.is_retired_or_lost
            and (g.stage != GenerationStage.ALIVE or g.ready_at or g.rejected)
        },
        destroyed=target.destroyed | removable_ids,
    )


def with_leases_from_kv_checked(
    target: SecretTarget, generations: Sequence[Generation], context: Context
) -> SecretTarget:
    """Check the leases of credentials that somebody else issues and writes to a KV path.

    That is typically a CI pipeline. The result is ``target``, with a hold if the newest lease is
    unusable or expires soon. The bridge can report such a credential, but cannot replace it.
    """
    target = _with_unusable_generations_marked(target, generations)
    newest = generations[0] if generations else None
    if newest is None or target.hold or target.create:
        return target
    name, version = target.secret.name, newest.stored
    if newest.stage == GenerationStage.FOREIGN:
        message = (
            f"{version.docker_name} names a lease or a token that is not this bridge's: its token"
            f" needs the metadata bridge={context.instance} and secret={name}"
        )
        return replace(target, hold=Hold(secret=name, reason=Reason.FOREIGN_LEASE, message=message))
    if newest.stage == GenerationStage.VANISHED:
        state = "has ended" if may_still_work(newest, context) else "is no longer valid"
        message = (
            f"the lease of {version.docker_name} {state}: {target.secret.source} needs another"
        )
        return replace(
            target, hold=Hold(secret=name, reason=Reason.LEASE_VANISHED, message=message)
        )
    if newest.stage in (GenerationStage.DOUBTFUL, GenerationStage.UNKNOWN):
        return replace(target, hold=_not_yet_usable_hold(newest))
    if expires_soon(newest, context) and newest.max_expiry is not None:
        message = (
            f"the lease of {version.docker_name} expires at"
            f" {timestamp(newest.max_expiry)} and cannot be renewed:"
            f" {target.secret.source} needs another"
        )
        return replace(target, hold=Hold(secret=name, reason=Reason.LEASE_ENDING, message=message))
    return target


def _not_yet_usable_hold(generation: Generation) -> Hold:
    """Return the hold that says why no service may get a generation yet."""
    version = generation.stored
    unknown = None if generation.stage == GenerationStage.DOUBTFUL else generation.unknown
    if generation.stage == GenerationStage.PROVISIONAL:
        message = (
            f"{version.docker_name} was just issued; the bridge extends its lifetime, then goes on"
        )
        return Hold(
            secret=version.secret, reason=Reason.CUSTODY_PROVISIONAL, message=message, waits=True
        )
    if generation.rejected:
        message = f"clients refuse {version.docker_name}: {generation.rejected}"
        return Hold(secret=version.secret, reason=Reason.CERTIFICATE_INVALID, message=message)
    if generation.ready_at:
        message = (
            f"{version.docker_name} is ready at {timestamp(generation.ready_at)} (`ready_after`)"
        )
        reason, until = Reason.SETTLING, generation.ready_at
        return Hold(secret=version.secret, reason=reason, message=message, until=until, waits=True)
    if unknown is None:
        message = (
            f"the lease of {version.docker_name} was not found; the bridge looks again to be sure"
        )
        return Hold(secret=version.secret, reason=Reason.LOOKING_AGAIN, message=message, waits=True)
    waits = unknown.reason == Reason.LOOKING_AGAIN
    message = f"{version.docker_name} waits, since its lease cannot be looked up: {unknown.message}"
    return Hold(secret=version.secret, reason=unknown.reason, message=message, waits=waits)


def has_generation_failed(version: SecretVersion) -> bool:
    """Return whether a generation is quarantined because a service failed on it.

    The result is False for a good generation. A failure on that is blamed on the service.
    """
    return not version.is_rollout_complete and bool(failed_service_ids(version))


def failed_service_ids(version: SecretVersion) -> set[str]:
    """Return the ids of the services for which a version is quarantined after a failure.

    An empty string in the result means that it is quarantined for all services. A quarantine does
    not count if the version is only a suspect.
    """
    return set(version.quarantine_messages(QuarantineCause.FAILURE, QuarantineCause.SERVICE))


def quarantines_caused_by_failures(version: SecretVersion) -> list[Quarantine]:
    """Return a version's quarantines, except those that an operator set."""
    return [mark for mark in version.quarantines.values() if mark.by != QuarantineCause.OPERATOR]


def is_suspect(version: SecretVersion) -> bool:
    """Return whether a generation is quarantined as only one possible cause of a failure.

    For example, the failed update also brought a new version of another secret.
    """
    return bool(version.quarantine_messages(QuarantineCause.SUSPECT))


def is_rolled_back_by_operator(version: SecretVersion) -> bool:
    """Return whether an operator has quarantined a generation, for any service."""
    return bool(version.quarantine_messages(QuarantineCause.OPERATOR))


def last_working_credential(valid: Iterable[SecretVersion]) -> SecretVersion | None:
    """Return the last credential that worked, which stays valid until a successor is confirmed.

    That is the newest confirmed one. A service of unknown kind may never have confirmed any, and
    the oldest good one is then the likeliest to work. The result is None if none is good.

    Args:
        valid: A secret's generations that are neither retired nor lost, newest first.
    """
    good = []
    for version in sorted(valid, key=is_rolled_back_by_operator):
        if version.is_gone or (version.leased and version.leased.at_once):
            continue  # no service can return to it, or an operator wants it revoked
        if version.is_proved:
            return version
        if version.is_rollout_complete:
            good.append(version)
    return min(good, key=lambda v: (is_rolled_back_by_operator(v), v.order), default=None)


def credential_kept_for_confirmation(
    valid: Sequence[SecretVersion], swarm: SwarmView
) -> SecretVersion | None:
    """Return the last credential that worked, if a rollout has replaced it without a confirmation.

    The confirmation may never come, since the services are of unknown kind or scaled to 0.

    Args:
        valid: A secret's generations that are neither retired nor lost, newest first.
    """
    kept = last_working_credential(valid)
    if kept is None or kept == valid[0]:
        return None
    if kept.id in swarm.used_secret_ids or kept.id in swarm.rollback_target_ids:
        return None
    newest = valid[0]
    is_rolled_out = newest.is_rollout_complete or swarm.is_used_only_at_zero_tasks(newest.id)
    return kept if is_rolled_out else None


def usable_generations(generations: Iterable[Generation]) -> list[Generation]:
    """Return the valid generations that have not failed.

    Generations that an operator has rolled back are included only if there is no other.
    """
    live = [g for g in generations if g.live and not has_generation_failed(g.stored)]
    return [g for g in live if not is_rolled_back_by_operator(g.stored)] or live


# --- whether a retired or lost credential is known to be invalid ----------------------------------


def may_still_work(generation: Generation, context: Context) -> bool:
    """Return whether a generation is retired or lost, but is not known to be invalid.

    Decisions treat such a credential as unusable from the start. Messages must not: Vault may still
    fail to revoke it, or may revoke its lease and leave the user.
    """
    version, leased = generation.stored, generation.stored.leased
    if leased is None or not generation.is_retired_or_lost or generation.dead or leased.dead:
        return False
    if not _is_gone_in_vault(generation):
        return True
    if generation.stage != GenerationStage.ENDED and (
        leased.user_left or why_user_survives_revocation(version, context.vault)
    ):
        return True
    return may_revocation_keep_user(version, context.world)


def invalidity_text(generation: Generation, context: Context) -> str:
    """Return what is known of a credential that services must leave, as "is no longer valid"."""
    if not may_still_work(generation, context):
        return "is no longer valid"
    if _is_gone_in_vault(generation):
        return "has lost its lease"
    return "is not yet revoked, but may stop working at any moment"


def _is_gone_in_vault(generation: Generation) -> bool:
    return generation.lease_gone or generation.stage == GenerationStage.ENDED

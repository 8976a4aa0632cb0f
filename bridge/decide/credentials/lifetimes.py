"""Work out when a credential that Vault has issued will stop working, even while Vault is down.

A lease that is being renewed lasts until its maximum TTL, and any other until its present TTL is
over. A static role's password lasts until Vault rotates it, and a certificate until its expiry. If
Vault does not answer, its last answer counts. The alarms in ``deadlines.py`` rest on these times.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.credentials.stage import (
    Generation,
    GenerationStage,
    failure_of,
    vault_role_of_lease,
)
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.actions import CredentialStep
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.versions.documents import CredentialState, Life, RoleDocument, Unknown
from bridge.model.versions.source import InvalidatedBy, Source

INVALID_STAGES = frozenset(
    (GenerationStage.VANISHED, GenerationStage.RETIRING, GenerationStage.ENDED)
)


@dataclass(frozen=True, kw_only=True, slots=True)
class Lifetime:
    """How long a credential will keep working, unless an operator intervenes.

    Attributes:
        expires_at: Seconds since the epoch; None if unknown.
        length: The seconds from its issue to its expiry. For a lease that is not being renewed,
            this is the TTL that Vault last granted.
        is_invalid: Whether the credential no longer works.
        lookup_failure: Why the bridge cannot look it up or renew it; None if it can.
    """

    expires_at: float | None = None
    length: float = 0.0
    is_invalid: bool = False
    lookup_failure: Unknown | None = None


def lifetime_of(generation: Generation, context: Context) -> Lifetime:
    """Return how long a generation's credential will keep working.

    If Vault does not answer, the lifetime that it last reported is used.
    """
    version = generation.stored
    if generation.stage in INVALID_STAGES:
        return Lifetime(is_invalid=True)
    if version.identity.source.invalidation == InvalidatedBy.EXPIRY:
        # A certificate's expiry is in its labels.
        lifetime = _lifetime_until(generation.max_expiry, generation.lease, context)
        return replace(lifetime, is_invalid=lifetime.is_invalid or bool(generation.rejected))
    if context.vault.inferred:
        return Lifetime()  # Vault was not queried, so the times in this view are made up
    if version.identity.source.invalidation == InvalidatedBy.ROTATION:
        state = _static_password_state(version, context)
        if state.is_invalid:
            return Lifetime(is_invalid=True)
        life = state.life or context.memory.lives.get(version.id)
        failure = None if state.life else state.unknown
        # The clock proves nothing: Vault rotates late while it is sealed, or its database is down.
        return replace(_lifetime_without_renewal(life, failure, context), is_invalid=False)
    return _lease_lifetime(generation, context)


def generation_ids_presumed_expired(
    generations: Iterable[Generation], context: Context
) -> frozenset[str]:
    """Return the ids of the generations that have expired while they could not be looked up."""
    unknown = (
        generation for generation in generations if generation.stage == GenerationStage.UNKNOWN
    )
    return frozenset(g.stored.id for g in unknown if lifetime_of(g, context).is_invalid)


def _lifetime_until(expires_at: float | None, life: Life | None, context: Context) -> Lifetime:
    if expires_at is None or life is None:
        return Lifetime()
    return Lifetime(
        expires_at=expires_at,
        length=expires_at - life.started,
        is_invalid=expires_at <= context.now,
    )


def _static_password_state(version: SecretVersion, context: Context) -> CredentialState:
    source = version.identity.source
    started = context.memory.event_time(
        version.id, parse_seconds(version.identity.created), context.now
    )
    return source.state_of(version, context.vault.role(source), started, is_document_fresh=True)


def _lease_lifetime(generation: Generation, context: Context) -> Lifetime:
    version = generation.stored
    if not generation.live:
        # Only a lease that Vault has just confirmed is renewed.
        life = generation.lease or context.memory.lives.get(version.id)
        return _lifetime_without_renewal(life, generation.unknown, context)
    lifetime = _lifetime_until(
        _maximum_expiry_if_reliable(generation, context), generation.lease, context
    )
    renewals = (
        (CredentialStep.RENEW_LEASE, generation.lease),
        (CredentialStep.RENEW_CUSTODY, generation.custody),
    )
    for step, life in renewals:
        backoff = failure_of(step, version, context)
        if (
            backoff
            and life
            and (lifetime.expires_at is None or life.expires_at < lifetime.expires_at)
        ):
            lifetime = _lifetime_without_renewal(
                life, Unknown(backoff.reason, backoff.message), context
            )
    return lifetime


def _lifetime_without_renewal(
    life: Life | None, failure: Unknown | None, context: Context
) -> Lifetime:
    if life is None:
        return Lifetime(lookup_failure=failure)
    return Lifetime(
        expires_at=life.expires_at,
        length=life.granted,
        is_invalid=life.expires_at <= context.now,
        lookup_failure=failure,
    )


def _maximum_expiry_if_reliable(generation: Generation, context: Context) -> float | None:
    """Return the maximum expiry of a lease that is being renewed; None if it is unknown.

    If the role shows no ``max_ttl``, ``generation.max_expiry`` may be only the limit of the custody
    token, and the lease may expire much earlier. That time is then returned only if it is at most
    one TTL after the lease's present expiry.
    """
    lease, max_expiry = generation.lease, generation.max_expiry
    role = vault_role_of_lease(generation.stored, context.vault)
    if isinstance(role, RoleDocument) and role.max_ttl:
        return max_expiry
    if lease and max_expiry is not None and max_expiry <= lease.expires_at + lease.granted:
        return max_expiry  # no further renewal is needed to reach it
    return None


def last_known_credential_lifetimes(context: Context) -> dict[str, Life]:
    """Return the last known lifetime of each lease and static password, by version id."""
    lives: dict[str, Life] = {}
    for version in context.own_versions:
        if version.leased is None or version.leased.gone_at:
            continue
        life = _lifetime_reported_by_vault(version, context) or context.memory.lives.get(version.id)
        if life:
            lives[version.id] = life
    return lives


def _lifetime_reported_by_vault(version: SecretVersion, context: Context) -> Life | None:
    if version.identity.source.invalidation == InvalidatedBy.ROTATION:
        return _static_password_state(version, context).life
    view = context.vault.generations.get(version.id)
    if view is None or not isinstance(view.lease, Life):
        return None
    if isinstance(view.custody, Life) and view.custody.expires_at < view.lease.expires_at:
        return view.custody  # a lease ends with its token
    return view.lease


def former_roles_to_read(desired: Desired, swarm: SwarmView, namespace: str) -> tuple[Source, ...]:
    """Return the Vault roles that are no longer configured, but that the bridge must still read.

    A role must be read while one of its credentials is in use, or while a database user that it
    created has yet to be dropped.
    """
    roles: dict[Source | None, None] = {}
    for version in swarm.versions:
        if version.leased is None or version.leased.gone_at or version.instance != desired.instance:
            continue
        source = version.identity.source
        # Only its role shows whether the revocation of a database user will reach it.
        is_needed = version.id in swarm.used_secret_ids or bool(version.leased.user_location)
        if source.namespace != namespace or not is_needed:
            continue
        if source.invalidation == InvalidatedBy.ROTATION:
            roles[source] = None
        elif version.leased.lease:
            roles[version.lease_role] = None
    configured_sources = set(desired.sources) if roles else ()
    return tuple(role for role in roles if role and role not in configured_sources)

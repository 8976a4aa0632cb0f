"""Says whether each credential that Vault has issued still works, and its maximum expiry.

One such credential is a *generation*. Say that `db_v3` holds a database user. Vault drops that user
when its lease ends, or when the token that owns the lease ends: the *custody token*. The version's
labels name both, and the bridge looks both up:

1. At first the token has a short TTL, so that a crash leaves no user behind: ``PROVISIONAL``.
2. Once the bridge has renewed the token, `db_v3` is ``ALIVE``.
3. After its services have moved to `db_v4`, it is ``RETIRING``, and then ``ENDED``.

If somebody revokes the lease before that, the first lookup that misses it makes it ``DOUBTFUL``,
and the second ``VANISHED``. A static password or a certificate has no lease, so its source says
whether it is valid. Start at ``generation_of``; the other modules act on its result.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from bridge.decide.context import Context
from bridge.decide.decision import EMPTY_DECISION, Decision
from bridge.model.cycle.actions import (
    Annotate,
    CredentialStep,
    TendGeneration,
    backoff_key_for_issuing,
    backoff_key_of,
)
from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.reasons import Reason
from bridge.model.stored.leased import GenerationView, Gone, Leased
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds, parse_seconds, timestamp
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import (
    CredentialState,
    Document,
    Life,
    RoleDocument,
    Unknown,
    Unreadable,
)
from bridge.model.versions.source import InvalidatedBy

CAPPED_TTL_SHARE = 0.9
"""Share of the usual TTL; a renewal that grants less has reached the lease's maximum TTL."""


class GenerationStage(StrEnum):
    """The life cycle stage of a generation."""

    PROVISIONAL = "provisional"  # its custody token is not permanent yet
    ALIVE = "alive"
    RETIRING = "retiring"  # it is being revoked, or left to expire
    VANISHED = "vanished"  # it is gone or dead, and the bridge did not revoke it
    DOUBTFUL = "doubtful"  # one lookup missed it
    UNKNOWN = "unknown"  # Vault did not answer
    FOREIGN = "foreign"  # its labels name another party's lease or token, which is never touched
    ENDED = "ended"


@dataclass(frozen=True, kw_only=True, slots=True)
class Generation:
    """One credential that Vault has issued, with its present state in Vault.

    Times are seconds since the epoch.

    Attributes:
        stored: The version whose Docker secret holds the credential.
        lease, custody: The lifetimes of its lease and of its custody token, if Vault found them.
        lease_gone, custody_gone: Whether Vault answered that the lease or the token does not exist.
        max_expiry: Its maximum expiry: the earliest of all limits on its lifetime, such as those of
            its lease and of its custody token; None if unknown.
        longest: When the lease reaches its role's ``max_ttl``, which is one limit on
            ``max_expiry``; None if unknown.
        unknown: Why the credential could not be looked up; None if it could.
        renewal_error: The error with which Vault refuses to renew its lease; empty if there is
            none.
        ready_at: The time from which its credential works; None once that has passed.
        outdated: Why it must be replaced now although it is valid; else empty.
        final: Why no new credential would last longer than this one; else empty.
        rejected: Why clients reject it although it is neither expired nor revoked; else empty.
        revoked_issuer: The subject of a revoked issuer in a certificate's chain; else empty.
        dead: The evidence that its credential no longer works, although Vault may still have it.
        renewals_in_doubt_since: The time since which Vault has failed to issue new credentials for
            this secret, which suggests that renewals fail too. None if issuing works, or if a
            renewal has succeeded since.
    """

    stored: SecretVersion
    stage: GenerationStage
    lease: Life | None = None
    custody: Life | None = None
    lease_gone: bool = False
    custody_gone: bool = False
    max_expiry: float | None = None
    longest: float | None = None
    unknown: Unknown | None = None
    renewal_error: str = ""
    ready_at: float | None = None
    outdated: str = ""
    final: str = ""
    rejected: str = ""
    revoked_issuer: str = ""
    dead: str = ""
    renewals_in_doubt_since: float | None = None

    @property
    def live(self) -> bool:
        """Whether its credential is known to be valid, and is not being retired."""
        return self.stage in (GenerationStage.PROVISIONAL, GenerationStage.ALIVE)

    @property
    def is_retired_or_lost(self) -> bool:
        """Whether the credential is retired, lost or somebody else's, so no service may get it."""
        return self.stage in (
            GenerationStage.RETIRING,
            GenerationStage.VANISHED,
            GenerationStage.FOREIGN,
            GenerationStage.ENDED,
        )

    @property
    def is_withheld(self) -> bool:
        """Whether no further service may get it: it is retired or lost, or clients reject it."""
        return self.is_retired_or_lost or bool(self.rejected)

    def expiry_to_report(self, expected: float | None) -> float | None:
        """Return the expiry to show to operators, which is normally ``expected``.

        If renewals may be failing, the lease's present expiry is returned if that is earlier.
        """
        if self.renewals_in_doubt_since is None or self.lease is None:
            return expected
        return self.lease.expires_at if expected is None else min(self.lease.expires_at, expected)


def generation_of(version: SecretVersion, context: Context) -> Generation:
    """Return a version's credential as a ``Generation``, with its stage and its state in Vault."""
    generation = _generation_from_labels_and_vault(version, context)
    if generation.is_retired_or_lost:
        return generation
    # Vault goes on calling a credential valid whose user is lost, or whose issuer is revoked.
    if evidence := _why_credential_no_longer_works(generation, context):
        return replace(generation, stage=GenerationStage.VANISHED, dead=evidence)
    return generation


def _why_credential_no_longer_works(generation: Generation, context: Context) -> str | None:
    """Return the evidence that a credential no longer works; None without any.

    Examples are a refused login and a revoked issuer. An outage does not count as evidence.
    """
    version = generation.stored
    if version.leased and version.leased.dead:
        return version.leased.dead
    if generation.revoked_issuer:
        return f"its issuer {generation.revoked_issuer} is revoked"
    renewal = failure_of(CredentialStep.RENEW_LEASE, version, context)
    if renewal and renewal.reason == Reason.LEASE_VANISHED:
        return renewal.message
    return context.world.refused_logins.get(version.id)


def why_credential_was_lost(generation: Generation) -> str:
    """Return a message that says how a credential became invalid without the bridge revoking it."""
    version = generation.stored
    if generation.dead:
        return f"the credential of {version.docker_name} no longer works: {generation.dead}"
    return version.identity.source.vanished(version.docker_name, version.leased)


def _generation_from_labels_and_vault(version: SecretVersion, context: Context) -> Generation:
    """Build a version's ``Generation``, judging its stage by its labels and by Vault's answers."""
    leased, view = version.leased, context.vault.generations.get(version.id)
    if leased is None or leased.gone_at:
        return Generation(stored=version, stage=GenerationStage.ENDED)
    if not version.identity.source.has_lease:
        return _generation_without_lease(version, leased, context)
    generation = _generation_from_latest_lookup(version, view)
    # Retiring is final, whatever Vault answers.
    if leased.retiring:
        return replace(generation, stage=GenerationStage.RETIRING)
    if _does_lease_belong_to_somebody_else(generation):
        return replace(generation, stage=GenerationStage.FOREIGN)
    # Without Vault's answer, nothing is concluded. If the lease is gone, its token is irrelevant.
    if view is None or (generation.unknown and not generation.lease_gone):
        return replace(generation, stage=GenerationStage.UNKNOWN)
    # One miss may come from a standby that lags; a later lookup must confirm it.
    if generation.lease_gone or generation.custody_gone:
        confirmed = context.memory.vanished.get(version.id, view.as_of) < view.as_of
        return replace(
            generation, stage=GenerationStage.VANISHED if confirmed else GenerationStage.DOUBTFUL
        )
    lease = generation.lease
    if lease and (lease.expires_at <= context.now or lease.failed):
        return replace(generation, stage=GenerationStage.VANISHED)
    return _with_expiry_and_renewal_state(generation, context)


def _generation_from_latest_lookup(
    version: SecretVersion, view: GenerationView | None
) -> Generation:
    """Build a ``Generation`` from the latest lookup of a version's lease and custody token.

    Its stage is always ``ALIVE``; the caller works out the real one.
    """
    not_yet = Unknown(Reason.LOOKING_AGAIN, "it has yet to be looked up")
    results = (view.lease, view.custody) if view else (not_yet, not_yet)
    lease, custody = (result if isinstance(result, Life) else None for result in results)
    lease_gone, custody_gone = (isinstance(result, Gone) for result in results)
    return Generation(
        stored=version,
        stage=GenerationStage.ALIVE,
        lease=lease,
        custody=custody,
        lease_gone=lease_gone,
        custody_gone=custody_gone,
        unknown=next((result for result in results if isinstance(result, Unknown)), None),
    )


def _does_lease_belong_to_somebody_else(generation: Generation) -> bool:
    """Return whether a version's labels name a lease or token that is not this bridge's.

    A custody token that does not fit the present configuration is normally no proof of that. It is
    proof if somebody else issued the credential and wrote it to KV, because nothing else then shows
    whose token it is.
    """
    custody, unknown = generation.custody, generation.unknown
    foreign_custody = (
        custody is not None and custody.foreign and not generation.stored.identity.source.leased
    )
    return foreign_custody or (unknown is not None and unknown.foreign)


def _with_expiry_and_renewal_state(generation: Generation, context: Context) -> Generation:
    """Return a copy of a valid generation with its maximum expiry and renewal problems filled in.

    The stage becomes ``PROVISIONAL`` if the custody token was never renewed.
    """
    version, lease, custody = generation.stored, generation.lease, generation.custody
    backoff = failure_of(CredentialStep.RENEW_LEASE, version, context)
    if backoff and not backoff.passes:
        generation = replace(generation, renewal_error=backoff.message)
    role = vault_role_of_lease(version, context.vault)
    if lease and isinstance(role, RoleDocument) and role.max_ttl:
        generation = replace(generation, longest=lease.started + role.max_ttl)

    delay = version.identity.source.ready_after
    ready_at = context.memory.event_time(version.id, version.created, context.now) + delay
    generation = replace(
        generation,
        max_expiry=_max_expiry(generation, role),
        ready_at=ready_at if delay and context.now < ready_at else None,
        renewals_in_doubt_since=_renewals_in_doubt_since(generation, context),
    )
    # A token that was never renewed keeps its short TTL, so a crash leaves no credential behind.
    if custody and not (custody.renewed or custody.period or custody.foreign):
        return replace(generation, stage=GenerationStage.PROVISIONAL)
    return generation


def _renewals_in_doubt_since(generation: Generation, context: Context) -> float | None:
    """Return since when a lease's renewals may be failing; None if nothing suggests that.

    The sign is that Vault fails to issue new credentials for the secret. Renewals need the same
    login of Vault to the database, so they may fail too. A successful renewal ends the doubt.
    """
    lease = generation.lease
    failure = context.memory.backoffs.get(backoff_key_for_issuing(generation.stored.secret))
    if lease is None or failure is None or failure.since is None:
        return None
    if failure.reason not in (Reason.VAULT_REFUSED, Reason.DATABASE_UNREACHABLE):
        return None
    granted_at = lease.expires_at - lease.granted
    return failure.since if granted_at < failure.since else None


def _generation_without_lease(
    version: SecretVersion, leased: Leased, context: Context
) -> Generation:
    """Build the ``Generation`` of a static password or a certificate, which have no lease.

    If Vault shows the credential to be invalid, it counts as lost at once. Only a missing lease
    must be confirmed by a second lookup.
    """
    state = _password_or_certificate_state(version, context)
    generation = Generation(
        stored=version,
        stage=GenerationStage.ALIVE,
        lease=state.life,
        lease_gone=state.is_invalid,
        custody_gone=state.is_invalid,
        max_expiry=state.max_expiry,
        unknown=state.unknown,
        outdated=state.outdated,
        final=state.final,
        rejected=state.rejected,
        revoked_issuer=state.revoked_issuer,
    )
    if leased.retiring:
        return replace(generation, stage=GenerationStage.RETIRING)
    if state.unknown:
        return replace(generation, stage=GenerationStage.UNKNOWN)
    return replace(generation, stage=GenerationStage.VANISHED) if state.is_invalid else generation


def _password_or_certificate_state(version: SecretVersion, context: Context) -> CredentialState:
    """Return whether a static role's password or a certificate is still valid, and until when.

    The version's ``Source`` works that out from the role or issuer that was read in Vault. For a
    certificate, two more checks apply. The certificate itself is looked up in Vault. And its expiry
    is compared with the clock, which works even while Vault is down.
    """
    source, memory, now = version.identity.source, context.memory, context.now
    document, queried_at = context.vault.paths.get(source), context.vault.queried_at(source)
    started = memory.event_time(version.id, parse_nanoseconds(version.identity.created) / 1e9, now)
    if source.invalidation == InvalidatedBy.ROTATION:
        is_fresh = queried_at > memory.first_observed_at(version.id, now)
        state = source.state_of(version, document, started, is_document_fresh=is_fresh)
        # If Vault does not answer, a newer password of the same role shows that this one is gone.
        role = version.leased.role if version.leased else ""
        others = context.swarm.versions_of_static_role(source, role)
        replaced = state.unknown and any(map(version.was_created_in_vault_before, others))
        return CredentialState(None, is_invalid=True) if replaced else state
    is_fresh = queried_at > memory.event_time(version.id, version.created, now)
    state = source.state_of(version, document, started, is_document_fresh=is_fresh)
    observed = _generation_from_latest_lookup(version, context.vault.generations.get(version.id))
    if observed.lease_gone or (state.life and state.life.expires_at <= now):
        return CredentialState(None, state.max_expiry, is_invalid=True)
    if observed.lease and observed.lease.revoked_issuer:
        state = replace(state, revoked_issuer=observed.lease.revoked_issuer)
    if state.max_expiry is not None and state.max_expiry <= now:
        state = replace(state, rejected=f"its chain expired at {timestamp(state.max_expiry)}")
    return replace(state, unknown=state.unknown or observed.unknown)


def did_missing_credential_expire(version: SecretVersion, context: Context) -> bool:
    """Return whether a credential that is gone from Vault expired, rather than being revoked.

    It expired if its expiry had passed when a lookup first failed to find it, as after an outage of
    Vault.
    """
    view = context.vault.generations.get(version.id)
    expiry: float | None
    if version.leased and version.leased.expires:
        # A certificate's expiry is known without any lookup.
        expiry = parse_seconds(version.leased.expires)
    elif view and isinstance(view.lease, Life):
        expiry = view.lease.expires_at
    else:
        expiry = remembered_expiry(version, context.memory)
    first_missed = context.memory.vanished.get(version.id, context.now)
    return expiry is not None and expiry <= first_missed


def times_leases_were_first_missing(context: Context) -> dict[str, float]:
    """Return when each missing lease or custody token was first found missing, by version id."""
    return {
        secret_id: context.memory.vanished.get(secret_id, view.as_of)
        for secret_id, view in context.vault.generations.items()
        if isinstance(view.lease, Gone) or isinstance(view.custody, Gone)
    }


def _max_expiry(generation: Generation, role: Document | Unreadable | None) -> float | None:
    """Return the time beyond which a generation's lease or custody token cannot be renewed.

    The earlier of the two limits counts. The result is None if neither is known.
    """
    lease, custody = generation.lease, generation.custody
    expiries: list[float] = []
    if generation.longest is not None:
        expiries.append(generation.longest)  # the role's max_ttl
    if lease and (generation.renewal_error or not lease.renewable):
        expiries.append(lease.expires_at)  # Vault refuses to renew it
    elif lease and _did_renewal_grant_shorter_ttl(generation.stored, lease, role):
        expiries.append(lease.expires_at)  # the latest renewal has reached a maximum
    if custody and custody.foreign:
        expiries.append(custody.expires_at)  # the bridge never renews it
    elif custody and custody.longest:
        expiries.append(custody.started + custody.longest)  # the token's explicit maximum
    elif custody and custody.renewed and not custody.period:
        expiries.append(custody.expires_at)  # only a periodic token is renewed again
    return min(expiries, default=None)


def _did_renewal_grant_shorter_ttl(
    version: SecretVersion, lease: Life, role: Document | Unreadable | None
) -> bool:
    """Return whether a lease's last renewal granted a shorter TTL than usual.

    With some secrets engines, that is the only sign that the lease has reached its maximum TTL. The
    usual TTL is the one that the lease was issued with, or the role's present ``default_ttl`` if
    that is shorter.
    """
    first_ttl = version.leased.ttl if version.leased else 0
    role_ttl = role.default_ttl if isinstance(role, RoleDocument) else 0.0
    usual_ttl = min(filter(None, (first_ttl, role_ttl)), default=0.0)
    return lease.renewed and lease.granted < usual_ttl * CAPPED_TTL_SHARE


def forced_rotation_time(generation: Generation, timeout: float) -> float | None:
    """Return from when a credential is so close to expiry that windows and limits are ignored.

    From then on, its services get a new credential without waiting. The time is twice
    ``rollout.timeout`` before the maximum expiry; None if that is unknown.

    It is never in the first half of the credential's lifetime. Otherwise a short-lived credential
    would be replaced as soon as it was issued, again and again.
    """
    if generation.max_expiry is None or generation.lease is None:
        return None
    half = (generation.lease.started + generation.max_expiry) / 2
    return max(generation.max_expiry - 2 * timeout, half)


def expires_soon(generation: Generation, context: Context) -> bool:
    """Return whether a credential's ``forced_rotation_time`` has come."""
    forced_at = forced_rotation_time(generation, context.rollout.timeout)
    return forced_at is not None and forced_at <= context.now


def failure_of(step: CredentialStep, version: SecretVersion, context: Context) -> Backoff | None:
    """Return how the latest try of a step for a generation has failed; None if it has not."""
    action = lease_action(version, step, Reason.LEASE_KEPT, why="")
    return context.memory.backoffs.get(backoff_key_of(action))


@dataclass(frozen=True, slots=True)
class NextStep:
    """What will happen next to a generation, as the status shows it, and this cycle's actions.

    Attributes:
        following: What will happen, as text for operators, such as "its lease is renewed".
        at: When it will happen, in seconds since the epoch; None if unknown.
        why: Why it will happen, as text for operators.
        decision: The actions of this cycle, and the times to decide again.
        by_expiry: Whether it will happen because the generation nears its maximum expiry.
    """

    following: str
    at: float | None = None
    why: str = ""
    decision: Decision = EMPTY_DECISION
    by_expiry: bool = False


def lease_action(
    version: SecretVersion,
    step: CredentialStep,
    reason: Reason,
    why: str,
    *,
    grace: float = 0.0,
    max_retry_delay: float = 0.0,
    absent: frozenset[str] = frozenset(),
    even_used: bool = False,
    at: float = 0.0,
) -> TendGeneration:
    """Return the action for one step in renewing or revoking a generation.

    Args:
        grace: When shortening a lease: the seconds that it has left afterwards.
        max_retry_delay: When renewing: the longest delay before a retry, in seconds.
        absent: Ids of the tasks on down nodes that no longer count as using the credential.
        even_used: When revoking: whether to do so even while the credential is in use.
        at: When retiring: the time to write into the label, in seconds since the epoch.
    """
    return TendGeneration(
        secret=version.secret,
        secret_id=version.id,
        docker_name=version.docker_name,
        step=step,
        reason=reason,
        why=why,
        grace=grace,
        max_retry_delay=max_retry_delay,
        absent=absent,
        even_used=even_used,
        at=at,
    )


def plan_label_write(
    version: SecretVersion,
    reason: Reason,
    why: str,
    *,
    put: Mapping[str, str] | None = None,
    drop: frozenset[str] = frozenset(),
    is_credential_retiring: bool = False,
) -> Decision:
    """Return the decision whose only action changes labels of a version."""
    action = Annotate.for_version(version, reason=reason, why=why, put=put, drop=drop)
    return Decision(chains=((action,),), is_credential_retiring=is_credential_retiring)


def remembered_expiry(version: SecretVersion, memory: Memory) -> float | None:
    """Return the expiry that Vault last reported for a version's lease; None if not in memory."""
    life = memory.lives.get(version.id)
    # The end of a static password is only a schedule, which Vault may miss.
    if life and version.leased and version.leased.is_tracked:
        return life.expires_at
    return None


def vault_role_of_lease(version: SecretVersion, vault: VaultView) -> Document | Unreadable | None:
    """Return the latest read of the Vault role that issued a version's lease; None without one."""
    source = version.lease_role
    return vault.role(source) if source else None

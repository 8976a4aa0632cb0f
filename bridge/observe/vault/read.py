"""Reads Vault and converts its answers; an error of one path becomes data."""

from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from bridge.errors import PARSE_ERRORS, LoginRefused, VaultError, VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.stored.leased import (
    GenerationView,
    Gone,
    Leased,
    LookupResult,
    custody_token_metadata,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import NANO, parse_nanoseconds
from bridge.model.vault.folder import ReadUnit, UnbatchedReason
from bridge.model.vault.view import VaultView, means_vault_unavailable
from bridge.model.versions.documents import Document, IssuerDocument, Life, Unknown, Unreadable
from bridge.model.versions.source import InvalidatedBy, Source
from bridge.observe.vault.cache import VaultAnswers
from bridge.servers.vault import Vault
from bridge.sources.kinds import kind_of
from bridge.sources.units import ReadUnits

_FOR_EVER = 10 * 365 * 86400.0

Json = Mapping[str, Any]


def read_vault_view(vault: Vault, units: ReadUnits, now: float) -> VaultView:
    """Read every path and role once, and return the view.

    If Vault as a whole does not answer, the remaining reads are skipped.

    Args:
        units: The units to read; updated with those that cannot be read together.
    """
    answers = VaultAnswers(units.sources)
    pending = deque(units.units_at(now))
    while pending and not answers.down:
        unit = pending.popleft()
        unit_answers = read_unit(vault, unit, with_retries=answers.may_retry_at_once)
        if isinstance(unit_answers, UnbatchedReason):
            units.mark_unlistable(unit, unit_answers, now)
            unread = {source for other in (unit, *pending) for source in other}
            pending = deque(other for other in units.units_at(now) if other.sources[0] in unread)
        else:
            answers.store(
                unit_answers, now, now, up=is_vault_up_judging_by_answers(vault, unit_answers)
            )
    return answers.view(0.0)


def is_vault_up_judging_by_answers(
    vault: Vault, answers: Mapping[Source, Document | Unreadable]
) -> bool:
    """Return whether Vault as a whole is up; query it only if an answer suggests an outage."""
    suspects_outage = any(
        isinstance(answer, Unreadable) and answer.everywhere for answer in answers.values()
    )
    return not suspects_outage or vault.is_up()


def read_unit(
    vault: Vault, unit: ReadUnit, *, with_retries: bool
) -> Mapping[Source, Document | Unreadable] | UnbatchedReason:
    """Return the answer for each source of a unit, or why they cannot be read together.

    Args:
        with_retries: Whether to retry after transient errors.
    """
    first = unit.sources[0]
    if unit.folder is None:
        return {first: _read_source(vault, first, retry=with_retries)}
    try:
        listed = kind_of(first).read_metadata_together(vault, unit, with_retries=with_retries)
    except VaultUnreachable, LoginRefused:
        # Read one source alone. If that fails too, Vault is unavailable, not only the list.
        answer = _read_source(vault, first, retry=False)
        if means_vault_unavailable(answer):
            return dict.fromkeys(unit, answer)
        return UnbatchedReason.NO_ANSWER
    if isinstance(listed, UnbatchedReason):
        return listed
    answers: dict[Source, Document | Unreadable] = {}
    for source in unit:
        # A source that the list omits or garbles is read alone: only the path's own answer proves
        # that it is missing (I9), or shows what is wrong (I8).
        answers[source] = listed.get(source) or _read_source(vault, source, retry=with_retries)
    return answers


def unreadable_for(error: VaultError) -> Unreadable:
    """Return the result of a read that has failed."""
    if isinstance(error, VaultUnreachable):
        reason, message = Reason.VAULT_UNREACHABLE, str(error)
        return Unreadable(reason, message, error.everywhere, error.hung, error.retry_after)
    if isinstance(error, VaultRefused):
        return Unreadable(Reason(error.reason), str(error))
    is_everywhere = isinstance(error, LoginRefused) and error.everywhere
    return Unreadable(Reason.LOGIN_REFUSED, str(error), is_everywhere)


def _read_source(vault: Vault, source: Source, *, retry: bool) -> Document | Unreadable:
    try:
        return kind_of(source).read_metadata(vault, source, with_retries=retry)
    except VaultError as error:
        return unreadable_for(error)
    except PARSE_ERRORS:
        return Unreadable(
            Reason.VAULT_UNREACHABLE, f"Vault's metadata of {source} is not understood"
        )


def look_up_generation(
    vault: Vault, version: SecretVersion, now: float, polled: Document | Unreadable | None = None
) -> GenerationView:
    """Look up a generation's lease, and the custody token that holds it.

    Vault reports times by its own clock. They are converted through the remaining TTL, so that
    clock skew does not matter.

    Args:
        polled: The latest answer for its source. A certificate's issuer is read too, unless that
            answer is about the same one.
    """
    leased = version.leased
    assert leased  # noqa: S101 - only generations are looked up
    source = version.identity.source
    expires = source.invalidation == InvalidatedBy.EXPIRY
    if version.lease_role is None and not expires:
        message = f"the lease that {version.docker_name} names is not one of {leased.role}"
        foreign = Unknown(Reason.FOREIGN_LEASE, message, foreign=True)
        return GenerationView(now, foreign, foreign)
    if source.namespace != vault.namespace:
        message = f"{version.docker_name} belongs to another namespace than `vault.namespace`"
        elsewhere = Unknown(Reason.UNMAPPED, message)
        return GenerationView(now, elsewhere, elsewhere)
    if expires:
        certificate = _lookup_result_or_unknown(
            lambda: _look_up_certificate(vault, version, leased, now, polled)
        )
        return GenerationView(now, certificate, certificate)
    lease = _lookup_result_or_unknown(lambda: _look_up_lease(vault, leased, now))
    if isinstance(lease, Unknown):
        return GenerationView(now, lease, lease)
    custody = _lookup_result_or_unknown(lambda: _look_up_custody_token(vault, version, leased, now))
    return GenerationView(now, lease, custody)


def _look_up_certificate(
    vault: Vault,
    version: SecretVersion,
    leased: Leased,
    now: float,
    polled: Document | Unreadable | None,
) -> LookupResult:
    source = version.identity.source
    started, expiry = (
        parse_nanoseconds(at) / NANO for at in (version.identity.created, leased.expires)
    )
    if expiry <= now or kind_of(source).is_revoked(vault, source, leased):
        return Gone()
    life = Life(
        started=started, expires_at=expiry, granted=expiry - started, renewed=False, renewable=False
    )
    is_polled = isinstance(polled, IssuerDocument) and polled.issuer == leased.issuer
    if is_polled or leased.retiring:
        return life
    return replace(life, revoked_issuer=kind_of(source).revoked_issuer(vault, source, leased) or "")


def _look_up_lease(vault: Vault, leased: Leased, now: float) -> LookupResult:
    lease = vault.leases.lease(leased.lease)
    return Gone() if lease is None else parse_lifetime(lease, now)


def _look_up_custody_token(
    vault: Vault, version: SecretVersion, leased: Leased, now: float
) -> LookupResult:
    token = vault.leases.token(leased.accessor)
    if token is None:
        return Gone()
    is_ours = vault.leases.is_ours(token, custody_token_metadata(version.instance, version.secret))
    return replace(parse_lifetime(token, now), foreign=not is_ours)


def _lookup_result_or_unknown(read: Callable[[], LookupResult]) -> LookupResult:
    try:
        return read()
    except VaultUnreachable as error:
        return Unknown(Reason.VAULT_UNREACHABLE, str(error))
    except LoginRefused as error:
        return Unknown(Reason.LOGIN_REFUSED, str(error))
    except VaultRefused as error:
        return Unknown(Reason(error.reason), str(error))
    except PARSE_ERRORS:
        return Unknown(Reason.VAULT_UNREACHABLE, "Vault's answer on a lease is not understood")


def parse_lifetime(raw: Json, now: float) -> Life:
    """Parse Vault's answer for a lease or a token, which use the same fields for their times."""
    ttl = float(raw["ttl"])
    if not raw.get("expire_time"):  # such as a root token, which has no issue_time either
        return Life(
            started=now,
            expires_at=now + _FOR_EVER,
            granted=_FOR_EVER,
            renewed=True,
            period=_FOR_EVER,
        )
    issued, revoke_error = parse_nanoseconds(raw["issue_time"]), str(raw.get("revoke_error") or "")
    expiry = parse_nanoseconds(raw["expire_time"])
    renewal = raw.get("last_renewal")
    granted_at = parse_nanoseconds(renewal) if renewal else issued
    return Life(
        started=now + ttl - (expiry - issued) / NANO,
        expires_at=now + ttl,
        granted=(expiry - granted_at) / NANO,
        renewed=bool(renewal),
        period=float(raw.get("period") or 0),
        longest=float(raw.get("explicit_max_ttl") or 0),
        failed=revoke_error,
        renewable=raw.get("renewable") is not False,
    )

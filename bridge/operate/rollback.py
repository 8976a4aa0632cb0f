"""Gives an operator's `rollback` its target, or refuses it with the way out."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bridge.decide.versions.pairs import secrets_paired_with
from bridge.decide.versions.rollback_targets import (
    advice_without_rollback_target,
    default_rollback_target,
    destroyed_version_message,
    hint_to_force_rollback,
    previous_unfailed_version,
    requested_rollback_target,
    rollback_argument_for,
    rollback_targets,
)
from bridge.decide.versions.withheld import HandoutPurpose, VersionFacts
from bridge.model.reasons import Reason
from bridge.model.stored.requests import (
    OperatorRequest,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Deletion
from bridge.operate.refusal import RequestRefused


def choose_rollback_target(
    request: OperatorRequest,
    name: str,
    to: int | str | None,
    versions: Sequence[SecretVersion],
    pending: OperatorRequest | None,
    *,
    vault_is_ahead: bool,
) -> tuple[OperatorRequest, SecretVersion]:
    """Return the request with its target, and that version. Raises ``RequestRefused``.

    Args:
        to: As for ``Operator.rollback``.
        vault_is_ahead: As for ``default_rollback_target``.
    """
    if to is None:
        former = default_rollback_target(versions, pending, vault_is_ahead=vault_is_ahead)
        # Without a usable one, take the withheld version, so that the refusal below names it.
        former = former or previous_unfailed_version(
            versions, pending, vault_is_ahead=vault_is_ahead
        )
        if former is None:
            message = f"there is no earlier version of {name} that can be used"
            if len(versions) > 1:
                message += " and has other content"
            raise RequestRefused(message, hint=advice_without_rollback_target(name, versions))
        request = replace(request, to=former.identity.version, secret=former.docker_name)
    elif isinstance(to, str):
        named = next((version for version in versions if version.docker_name == to), None)
        if named is None:
            available = ", ".join(version.docker_name for version in versions) or "none"
            raise RequestRefused(f"{to} is no version of {name}; there are: {available}")
        request = replace(request, to=named.identity.version, secret=to)
    else:
        request = replace(request, to=to)

    target = _require_usable_rollback_target(request, name, versions)
    if target.deletion and to is None:
        version = target.name.with_version_word()
        message = f"{version} is deleted in Vault, and no earlier one is usable"
        if target.deletion == Deletion.DESTROYED:
            message = destroyed_version_message(target)
        raise RequestRefused(message, hint=_rollback_hint_for_deleted_version(target, versions))
    if target.deletion:
        request = replace(request, deletion=target.deletion.value)
    return request, target


def rollback_targets_of_pair(
    target: SecretVersion, of_login: Iterable[SecretVersion], swarm: SwarmView, now: float
) -> list[SecretVersion]:
    """Return a rollback's target, and then those of the other halves that must go along.

    Args:
        of_login: The versions of other fields that a precheck has tried with ``target``.

    Raises:
        RequestRefused: A certificate has expired, or another half is deleted or does not fit.
    """
    targets = [target, *(_unless_deleted(half, target) for half in of_login)]
    # A key that goes along may in turn take a second certificate with it.
    for chosen in targets:
        _require_valid_certificate(chosen, swarm, now)
        for name in sorted(secrets_paired_with(chosen, swarm) - {v.secret for v in targets}):
            versions = swarm.versions_of(chosen.instance, name)
            if half := _version_that_fits(chosen, versions):
                targets.append(_unless_deleted(half, chosen))
    return targets


def _unless_deleted(half: SecretVersion, chosen: SecretVersion) -> SecretVersion:
    # Only an operator who has named a deleted version gets one (I15).
    if half.deletion and not chosen.deletion:
        raise RequestRefused(
            f"{chosen.docker_name} needs {half.docker_name}, which is deleted in Vault",
            hint=hint_to_force_rollback(half),
        )
    return half


def _require_valid_certificate(version: SecretVersion, swarm: SwarmView, now: float) -> None:
    if version.id in swarm.services_by_secret:
        return  # to stay on it installs nothing
    for keys in (version.keys or {}).values():
        if keys.expires is not None and keys.expires < now:
            raise RequestRefused(
                f"the certificate in {version.docker_name} expired at {timestamp(keys.expires)}",
                hint="write a valid certificate and its key to Vault",
            )


def _version_that_fits(
    chosen: SecretVersion, versions: Sequence[SecretVersion]
) -> SecretVersion | None:
    """Return the version of another half to go back to; None if its newest fits, or may."""
    usable = [version for version in versions if not version.is_gone]
    newest = next((version for version in usable if not version.rolled_back), None)
    if chosen.keys is None or newest is None or newest.keys is None:
        return None
    wanted = _public_keys_of(chosen)
    fitting = [version for version in usable if wanted & _public_keys_of(version)]
    if newest in fitting:
        return None
    fitting.sort(key=lambda v: (bool(v.deletion), v.has_failed, not v.counts_as_working_anywhere))
    if not fitting:
        raise RequestRefused(
            f"no version of {newest.secret} in the swarm makes a pair with {chosen.docker_name}",
            hint="write a certificate and its key to Vault",
        )
    return fitting[0]


def _public_keys_of(version: SecretVersion) -> set[str]:
    return {key for in_file in (version.keys or {}).values() for key in in_file.public_keys}


def with_alternative_rollback_target(
    request: OperatorRequest, versions: Sequence[SecretVersion], pending: OperatorRequest | None
) -> OperatorRequest:
    """Let the leader correct a target that was chosen without Vault.

    See ``rollback_with_corrected_target``.
    """
    target = default_rollback_target(versions, pending, vault_is_ahead=True)
    if target is None or target.docker_name == request.secret:
        return request
    newest = versions[0]
    return replace(request, newest_known=newest.docker_name, target_if_newer=target.docker_name)


def target_may_be_revoked_error(
    target: SecretVersion,
    versions: Sequence[SecretVersion],
    pending: OperatorRequest | None,
    cause: str,
) -> RequestRefused:
    """Return the refusal of a default target that may be revoked, while Vault may be ahead."""
    message = (
        f"{cause}, and {target.name.with_version_word()} was declared unused, "
        "so its value may be revoked."
        " Nothing was requested"
    )
    hint = f"if that value is still valid, {_rollback_command_text(target, versions)} returns to it"
    current = default_rollback_target(versions, pending, vault_is_ahead=True)
    if current and current != target:
        stay = (
            f"{_rollback_command_text(current, versions)} stays on "
            f"{current.name.with_version_word()}"
        )
        hint = f"{stay}, and keeps a recent write out; or, {hint}"
    return RequestRefused(message, hint=hint)


def _rollback_command_text(target: SecretVersion, versions: Sequence[SecretVersion]) -> str:
    return f"`vault-bridge rollback {target.secret} --to {rollback_argument_for(target, versions)}`"


def _require_usable_rollback_target(
    request: OperatorRequest, name: str, versions: Sequence[SecretVersion]
) -> SecretVersion:
    to = request.to
    copies = [version for version in versions if version.identity.version == to]
    if not copies:
        available = ", ".join(str(version.name) for version in versions) or "none"
        raise RequestRefused(f"version {to} of {name} is not mirrored; there are: {available}")
    if any(copy.leased and copy.leased.is_retiring_or_invalid for copy in copies):
        raise RequestRefused(
            f"{Reason.CREDENTIAL_ENDED}: the credential of v{to} of {name} is retired or invalid",
            hint=f"`vault-bridge rotate {name}` makes a new credential",
        )
    target = requested_rollback_target(versions, request)
    if target is None:
        message = f"version {to} of {name} was removed from the swarm"
        raise RequestRefused(message, hint=advice_without_rollback_target(name, versions[:1]))
    return target


def _rollback_hint_for_deleted_version(
    deleted: SecretVersion, versions: Sequence[SecretVersion]
) -> str:
    """Name an earlier version if there is one: the deleted one may have leaked."""
    facts = VersionFacts(is_directly_previous=True)
    older = rollback_targets(versions, deleted, HandoutPurpose.COMMAND, lambda _: facts)
    earlier = [
        version for version in older if version.declared_unused_at and not version.has_failed
    ]
    if not earlier:
        return hint_to_force_rollback(deleted)
    number = earlier[0].identity.version
    return (
        f"{earlier[0].name.with_version_word()} was declared unused; "
        "if its value has not been revoked"
        f" since, `vault-bridge rollback {deleted.secret} --to {number}` returns to it"
    )

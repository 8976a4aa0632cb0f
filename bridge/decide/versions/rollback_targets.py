"""Choose the version that a rollback returns to.

Say that services have `db_v4`, that `db_v3` has failed, and that `db_v2` has worked. A rollback
then returns to `db_v2`. It skips a version that is deleted in Vault, or whose credential is
revoked.

Automatic rollbacks, the command `rollback` and the advice to run it all choose from
``rollback_targets``. ``default_rollback_target`` is the command's choice without `--to`. The
command stores its choice in its request, and ``requested_rollback_target`` finds that version
again.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from bridge.decide.versions.commands import quarantines_lifted_by
from bridge.decide.versions.withheld import HandoutPurpose, VersionFacts, is_usable
from bridge.model.stored.history import without_quarantines_from_adoption
from bridge.model.stored.requests import OperatorRequest
from bridge.model.stored.same_content import versions_with_other_bytes
from bridge.model.stored.secret_version import SecretVersion


def rollback_targets(
    versions: Iterable[SecretVersion],
    current: SecretVersion | None,
    purpose: HandoutPurpose,
    facts_of: Callable[[SecretVersion], VersionFacts],
) -> list[SecretVersion]:
    """Return the usable versions that are older than ``current``, in order of preference.

    Newer versions come first, as in ``versions``. Versions that have failed are moved to the end. A
    failed version keeps its place if the service that is being rolled back has baked on it.

    Args:
        current: The version to roll back from; None if it is not mirrored yet.
        facts_of: A function that returns a version's ``VersionFacts``. These also name the service
            that is being rolled back.
    """
    sound, failed = [], []
    for version in versions:
        facts = facts_of(version)
        if current and version.order >= current.order:
            continue
        if not is_usable(version, purpose, facts):
            continue
        if version.is_baked_or_never_failed(facts.service_id or ""):
            sound.append(version)
        else:
            failed.append(version)
    return sound + failed


def default_rollback_target(
    versions: Sequence[SecretVersion],
    pending: OperatorRequest | None = None,
    *,
    facts_of: Callable[[SecretVersion], VersionFacts] = lambda _: VersionFacts(),
    vault_is_ahead: bool = False,
) -> SecretVersion | None:
    """Return the version that ``rollback`` chooses without ``--to``; None if none is usable.

    Args:
        versions: The mirrored versions of a secret, newest first.
        pending: The request that the leader has not carried out yet.
        facts_of: A function that says whether a version is deleted in Vault or has an invalid
            credential. By default only the version's labels are consulted.
        vault_is_ahead: Whether Vault has a newer version that is not mirrored yet. The rollback
            then leaves that version, and may choose the newest mirrored one.
    """
    current, earlier = _current_version_and_rollback_choices(
        versions, pending, vault_is_ahead=vault_is_ahead
    )
    # An adoption's quarantine for a forgotten service says nothing against a version.
    rejected_ids = {v.id for v in without_quarantines_from_adoption(versions) if v.quarantined}
    last_good = next((v for v in earlier if v.counts_as_working and v.id not in rejected_ids), None)

    def facts(version: SecretVersion) -> VersionFacts:
        return replace(
            facts_of(version),
            is_directly_previous=last_good is None or version.order >= last_good.order,
            is_quarantine_being_lifted=_does_request_lift_quarantine(pending, version),
        )

    targets = rollback_targets(earlier, current, HandoutPurpose.COMMAND, facts)
    # A version that is quarantined for some service, as after a manual rollback, comes last.
    return min(targets, key=lambda version: version.id in rejected_ids, default=None)


def previous_unfailed_version(
    versions: Sequence[SecretVersion],
    pending: OperatorRequest | None = None,
    *,
    vault_is_ahead: bool = False,
) -> SecretVersion | None:
    """Return the version that ``rollback`` would choose if no version were withheld; or None.

    This is the newest version before the current one that meets all of these conditions:

    - Its content differs from that of the current version.
    - It has not failed, and still exists in the swarm.
    - It has worked on some service. This is not required if no version has run at all.
    """
    _, earlier = _current_version_and_rollback_choices(
        versions, pending, vault_is_ahead=vault_is_ahead
    )
    return next(iter(earlier), None)


def _current_version_and_rollback_choices(
    versions: Sequence[SecretVersion], pending: OperatorRequest | None, *, vault_is_ahead: bool
) -> tuple[SecretVersion | None, list[SecretVersion]]:
    """Return the version that a rollback would leave, and the earlier ones that it could choose.

    The first is None if the version to leave is not mirrored yet, or if every version is
    quarantined for all services.
    """
    # A version that is quarantined for all services is neither in use nor a rollback target,
    # unless the pending request is about to release it.
    unquarantined = [
        v
        for v in versions
        if not v.is_quarantined_for_all or _does_request_lift_quarantine(pending, v)
    ]
    current = None
    if unquarantined and not vault_is_ahead:
        current = unquarantined.pop(0)
        # Patching another field also creates a version. Skip the versions with the current bytes,
        # since a rollback to them would change nothing.
        others = {
            v.id
            for v in versions_with_other_bytes(current, versions[versions.index(current) + 1 :])
        }
        unquarantined = [version for version in unquarantined if version.id in others]
    # A failure of one service rules a version out, even after a retry, until it is good.
    earlier = [version for version in unquarantined if not (version.has_failed or version.is_gone)]
    return current, _only_versions_that_worked(earlier, unquarantined)


def _only_versions_that_worked(
    earlier: list[SecretVersion], unquarantined: Sequence[SecretVersion]
) -> list[SecretVersion]:
    """Return the versions in ``earlier`` that have worked on some service.

    If all services are jobs, for example, none of the ``unquarantined`` versions may ever have run.
    All of ``earlier`` is returned then.
    """
    if not any(
        version.counts_as_working_anywhere or version.unconfirmed for version in unquarantined
    ):
        return earlier
    return [version for version in earlier if version.counts_as_working_anywhere]


def _does_request_lift_quarantine(pending: OperatorRequest | None, version: SecretVersion) -> bool:
    requests = (pending, *pending.then) if pending else ()
    return any("" in quarantines_lifted_by(version, request.do) for request in requests)


def requested_rollback_target(
    versions: Sequence[SecretVersion], request: OperatorRequest
) -> SecretVersion | None:
    """Return the version that a rollback request names; None if it does not exist.

    After ``resync``, several Docker secrets may mirror the same Vault version. The latest one
    without a quarantine is then preferred.
    """
    copies = [version for version in versions if version.identity.version == request.to]
    copies = [version for version in copies if not version.is_gone]
    if request.secret:
        copies = [version for version in copies if version.docker_name == request.secret]
    return min(copies, key=lambda version: version.quarantined, default=None)


def rollback_argument_for(version: SecretVersion, versions: Iterable[SecretVersion]) -> int | str:
    """Return the value to pass to ``rollback --to`` in order to select a version.

    This is normally the version's number. It is the name of its Docker secret if the version is
    hand-made, or if several versions have that number.
    """
    number = version.identity.version
    is_unique = sum(other.identity.version == number for other in versions) == 1
    return number if is_unique and not version.identity.is_hand_made else version.docker_name


def advice_without_rollback_target(name: str, versions: Sequence[SecretVersion]) -> str:
    """Return advice for an operator who has no version to roll back to."""
    advice = "write a corrected value to Vault"
    if any(version.identity.source.leased for version in versions):
        advice = f"`vault-bridge rotate {name}` makes a new credential"
    failed = next(
        (version.identity.version for version in versions[1:] if version.has_failed), None
    )
    if failed is not None:
        advice += f"; `--to {failed}` goes back to a version that a service has failed on"
    return advice


def destroyed_version_message(version: SecretVersion) -> str:
    """Return why a rollback to a destroyed version is refused."""
    number = version.identity.version
    return f"version {number} is destroyed in Vault, so its credential counts as revoked"


def hint_to_force_rollback(version: SecretVersion) -> str:
    """Return a hint that names the command which forces a rollback to a deleted version.

    The same command works for a destroyed version.
    """
    command = f"vault-bridge rollback {version.secret} --to {version.docker_name}"
    return f"only if its value is still valid and safe, `{command}` returns to it"

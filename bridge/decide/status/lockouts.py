"""Finds the services that a dead credential or a damaged spec keeps from working."""

from __future__ import annotations

from itertools import pairwise

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.stored.secret_version import SecretVersion


def is_broken_until_updated(rollout: ServiceRollout, secret: str) -> bool:
    """Return whether a service is known not to work until it gets another version of a secret.

    That is so in these cases:

    - Its spec is damaged, or names a Docker secret that was removed.
    - Its credential no longer works, or is presumed to have expired.

    If the service crashes in any other case, a bug in its image or settings is the likelier cause.
    """
    binding = rollout.bindings[secret]
    if binding.damage:
        return True
    if (
        binding.current
        and binding.current.id
        in _invalid_credential_ids(binding, rollout) | binding.target.presumed_expired_ids
    ):
        return True
    # Swarm starts no task while any of the spec's secrets is removed.
    return any(other.names_removed_secret for other in rollout.bindings.values())


def invalid_credential_of_service(rollout: ServiceRollout, secret: str) -> SecretVersion | None:
    """Return the credential that no longer works and still affects a service; None if none does.

    Either the service still has that credential, or it is being updated to the replacement and
    still lacks tasks.
    """
    binding = rollout.bindings[secret]
    if binding.current is None or binding.current.leased is None:
        return None
    if binding.current.id in _invalid_credential_ids(binding, rollout):
        return binding.current
    if not rollout.status.lacks_tasks:
        return None
    # Its tasks may have crashed, so that neither they nor the updated spec show the loss.
    change = next((c for c in rollout.status.changes if c.secret == secret), None)
    if change is None or change.began_without_tasks:
        return None  # the former credential of a service at 0 is revoked without harm
    dead_ids = change.baseline_ids & _invalid_credential_ids(binding, rollout)
    return next(
        (version for version in binding.target.all_versions if version.id in dead_ids), None
    )


def _invalid_credential_ids(binding: Binding, rollout: ServiceRollout) -> set[str]:
    """Return the ids of a secret's credentials that no longer work."""
    dead_ids = set(binding.target.retired_ids)
    if not rollout.context.vault.inferred:
        return dead_ids
    # A command cannot ask Vault. It infers a lost lease from the next generation, whose label then
    # has a new entry in ``vanished``.
    for newer, older in pairwise(binding.target.versions):
        if newer.leased and older.leased and newer.identity.version == older.identity.version + 1:
            is_replacement = not set(newer.leased.vanished) <= set(older.leased.vanished)
            if is_replacement:
                dead_ids.add(older.id)
    return dead_ids

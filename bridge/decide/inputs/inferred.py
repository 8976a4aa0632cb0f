"""Infer the state of Vault from the swarm alone.

The leader mirrors each version as soon as Vault has it, and records the reason when it cannot. So
the swarm answers most of a command's questions about Vault, without a login.
"""

from collections.abc import Mapping
from dataclasses import replace

from bridge.decide.inputs.fields import expand_fields
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.decide.inputs.trees import expand_trees
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.world import World
from bridge.model.stored.leased import GenerationView
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import ALL_SECRETS, NOT_QUERIED, VaultErrors, VaultView
from bridge.model.versions.documents import Document, KvDocument, Life, RoleDocument, Unreadable
from bridge.model.versions.source import Source

_A_DAY = 86400.0


def infer_vault_view(
    desired: Desired, swarm: SwarmView, now: float, vault_errors: VaultErrors | None = None
) -> VaultView:
    """Infer Vault's state from the swarm, for a command that does not query Vault.

    This assumes that nothing changed in Vault since the leader's last write. The swarm does not
    show when a lease expires, so every generation counts as valid unless it is marked as ended.

    Args:
        vault_errors: The errors that the leader got from Vault, by secret name; None if the command
            has not asked for them.
    """
    desired = resolve_without_vault(desired, swarm)
    paths = _infer_metadata_by_path(desired, swarm, vault_errors or {})
    if vault_errors is not None:
        paths = _with_roles_assumed_readable(paths, desired, swarm)
    vault_errors = vault_errors or {}
    alive = Life(started=now, expires_at=now + _A_DAY, granted=_A_DAY, renewed=True)
    generations = {v.id: GenerationView(now, alive, alive) for v in swarm.versions if v.leased}
    names = {secret.name for secret in desired.secrets}
    return VaultView(
        as_of=now,
        paths=paths,
        generations=generations,
        inferred=True,
        unmet={
            name: why for name, why in vault_errors.items() if name not in names | {ALL_SECRETS}
        },
        unusable={name: why for name, why in vault_errors.items() if name in names},
    )


def _infer_metadata_by_path(
    desired: Desired, swarm: SwarmView, vault_errors: VaultErrors
) -> Mapping[Source, Document | Unreadable]:
    """Return what a read of each Vault path would probably give: its metadata, or an error.

    The metadata is inferred from the mirrored versions, and the errors are those that the leader
    reports. If several secrets share a path, KV metadata wins over an error, and a higher current
    version over a lower one.
    """
    paths: dict[Source, Document | Unreadable] = dict.fromkeys(desired.sources, NOT_QUERIED)
    for secret in desired.secrets:
        versions = swarm.versions_of(desired.instance, secret.name)
        of_source = [version for version in versions if version.identity.source == secret.source]
        verdict = swarm.verdicts.get(secret.name)
        refused = verdict.identity if verdict else None
        leader_error = vault_errors.get(secret.name) or vault_errors.get(ALL_SECRETS)
        document = leader_error or secret.source.inferred(of_source, refused)
        known = paths[secret.source]
        is_newer = (
            isinstance(document, KvDocument)
            and isinstance(known, KvDocument)
            and document.current > known.current
        )
        if document and (is_newer or not isinstance(known, KvDocument)):
            paths[secret.source] = document
    return paths


def _with_roles_assumed_readable(
    paths: Mapping[Source, Document | Unreadable], desired: Desired, swarm: SwarmView
) -> Mapping[Source, Document | Unreadable]:
    """Return ``paths`` with a made-up successful read of each role that has issued a credential.

    A role for which the leader reports an error keeps that error. The made-up reads have no TTLs,
    and no rule waits for those.
    """
    working = {
        secret.source: RoleDocument(0.0, 0.0)
        for secret in desired.secrets
        if secret.leased and paths.get(secret.source) == NOT_QUERIED
        if swarm.versions_of(desired.instance, secret.name)
    }
    return {**paths, **working}


def resolve_without_vault(configured: Desired, swarm: SwarmView) -> Desired:
    """Return the configured secrets plus those from trees and service labels, without Vault.

    A tree cannot be listed then, so it adds only the paths that are already mirrored and still
    needed.
    """
    return resolve_trees_and_labels(
        configured, World(_empty_vault_view(swarm.as_of), swarm)
    ).desired


def with_mirrored_tree_secrets(configured: Desired, swarm: SwarmView) -> Desired:
    """Return the configuration plus every already mirrored secret of its trees, even if unused."""
    names = {v.field_of or v.secret for v in swarm.versions if v.instance == configured.instance}
    world = World(_empty_vault_view(swarm.as_of), swarm)
    secrets = (*configured.secrets, *expand_trees(configured, world, names).secrets)
    return expand_fields(replace(configured, secrets=secrets), world)[0]


def _empty_vault_view(now: float) -> VaultView:
    return VaultView(as_of=now, paths={}, inferred=True)

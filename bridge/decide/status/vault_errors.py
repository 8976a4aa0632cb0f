"""Chooses the errors of the leader's reads from Vault that go into its heartbeat.

A command such as `status` has no Vault login. It learns from the heartbeat that a path is missing
or forbidden, or that its value is unusable. The heartbeat is a label, so the list has a limit.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice

from bridge.decide.context import Context
from bridge.decide.inputs.trees import tree_that_provides_secret
from bridge.decide.versions.target import SecretTarget
from bridge.model.reasons import Reason
from bridge.model.stored.requests import RequestCommand
from bridge.model.vault.view import ALL_SECRETS, Unusable, VaultErrors, advice_for_vault_error
from bridge.model.versions.documents import Unreadable

MAX_PUBLISHED_ERRORS = 200
"""Most secrets that the leader's heartbeat lists one by one; about 30 kB."""

MAX_PUBLISHED_TEXT_LENGTH = 400
"""Longest name or message in the heartbeat for a requested name that has no secret."""


def vault_errors_to_publish(targets: Sequence[SecretTarget], context: Context) -> VaultErrors:
    """Return the errors that keep secrets from using their values in Vault, by secret name.

    The leader publishes them in its heartbeat, for commands that do not ask Vault. The heartbeat's
    size is limited, so the configured secrets come first. The remaining room goes to names that a
    tree or a service's label asks for, but for which there is no secret.

    If Vault as a whole is unreachable, or if there are too many errors, a single error stands for
    all secrets.
    """
    # The configured secrets come first.
    errors: dict[str, Unreadable] = {}
    for target in targets:
        if target.hold is None or target.hold.waits:
            continue  # nothing is wrong, or the hold ends by itself
        document = context.vault.paths.get(target.secret.source)
        if isinstance(document, Unreadable) and document.everywhere:
            return {ALL_SECRETS: replace(document, retry_after=0.0)}
        # The hold's own message may name the time of the next read, which changes each time.
        message = document.message if isinstance(document, Unreadable) else target.hold.message
        errors[target.secret.name] = Unusable(
            target.hold.reason, message, version=target.vault_version, steps=target.hold.steps
        )
    if len(errors) > MAX_PUBLISHED_ERRORS:
        first = next(iter(errors.values()))
        message = f"{first.message}, and {len(errors)} more"
        return {ALL_SECRETS: Unusable(first.reason, message, steps=advice_for_vault_error(first))}

    # Unresolved names from trees and service labels take the room that is left.
    configured = {target.secret.name for target in targets}
    for hold in context.unmet:
        if hold.waits or hold.secret in configured:
            continue
        # Paths in Vault and labels of services may be of any length, and the heartbeat may not.
        if len(hold.secret) <= MAX_PUBLISHED_TEXT_LENGTH and len(errors) < MAX_PUBLISHED_ERRORS:
            errors[hold.secret] = Unreadable(hold.reason, hold.message[:MAX_PUBLISHED_TEXT_LENGTH])

    # So do the former secrets of trees.
    for name in islice(_secrets_deleted_from_trees(context), MAX_PUBLISHED_ERRORS - len(errors)):
        errors.setdefault(name, Unreadable(Reason.UNMAPPED, "its path is deleted"))
    return errors


def _secrets_deleted_from_trees(context: Context) -> Iterator[str]:
    """Yield the names of the secrets whose path was deleted from a tree.

    Commands such as `status` do not ask Vault, and would assume that these secrets still exist.
    A secret is included only if it has an alias, or if its tree mirrors all its paths.
    """
    swarm = context.swarm
    for name, versions in sorted(context.unconfigured_versions.items()):
        tree = tree_that_provides_secret(name, versions[0].identity.source, context.desired.trees)
        if tree is None or swarm.pending_request(RequestCommand.FORGET, name):
            continue
        if tree.mirror_all or swarm.aliases_of(context.instance, name):
            yield name

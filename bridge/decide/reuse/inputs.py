"""Compares the inputs of two decisions, apart from the objects that ``Links`` follows."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import fields

from bridge.decide.context import Context
from bridge.model.configuration.window import opening_of
from bridge.model.swarm.links import Key, changed_keys, docker_name_key, secret_key

_LINKED = frozenset(("secrets", "services", "tasks"))
_BY_SECRET = ("verdicts", "wishes", "pauses", "resumed", "approvals", "refusals", "fields")
_BY_ID = ("standing_in", "standing_in_files", "needed_files", "unclear")
_UNUSED_BY_RULES = frozenset(("as_of", "vault_requests", "reads", "audit", "copies"))


def changes_everything(before: Context, after: Context) -> bool:
    """Return whether an input has changed that may concern any secret.

    A field that is not listed above counts as such an input, so a new one is safe by default.
    """
    if after.now < before.now:
        return True
    for field in fields(after.desired):
        if field.name != "secrets" and _differs(before.desired, after.desired, field.name):
            return True
    for field in fields(after.swarm):
        is_listed = field.name in _LINKED or field.name in (*_BY_SECRET, *_BY_ID, *_UNUSED_BY_RULES)
        if not is_listed and _differs(before.swarm, after.swarm, field.name):
            return True
    return _shared_holds(before) != _shared_holds(after)


def _differs(before: object, after: object, name: str) -> bool:
    return bool(getattr(before, name) != getattr(after, name))


def _shared_holds(context: Context) -> tuple[object, ...]:
    """Return the global pause, the hold for unwritable evidence, and the next window."""
    audit = context.swarm.audit
    return (
        context.swarm.pauses.get(""),
        audit.trouble if audit and audit.holds else None,
        opening_of(context.rollout.windows, context.now),
    )


def changed_inputs(before: Context, after: Context) -> Iterator[Key]:
    """Yield the keys of the secrets and objects that the other changes concern."""
    for name in _BY_SECRET:
        names = changed_keys(getattr(before.swarm, name), getattr(after.swarm, name))
        yield from map(secret_key, names)
    for name in _BY_ID:
        if _differs(before.swarm, after.swarm, name):
            yield from getattr(before.swarm, name) ^ getattr(after.swarm, name)
    yield from _changed_in_vault(before, after)
    yield from _changed_in_memory(before, after)


def _changed_in_vault(before: Context, after: Context) -> Iterator[Key]:
    yield from changed_keys(before.vault.generations, after.vault.generations)
    yield from changed_keys(before.world.refused_logins, after.world.refused_logins)
    if before.vault.former_roles != after.vault.former_roles:
        yield from (version.id for version in after.mirrors if version.leased)
    sources = changed_keys(before.vault.paths, after.vault.paths)
    if not sources:
        return
    yield from sources
    # These paths link no secrets to each other, so they are no keys.
    changed = set(sources)
    for secret in after.desired.secrets:
        lease, rotate_on = secret.content.lease, secret.lease.rotate_on
        if (rotate_on and rotate_on in changed) or (lease and lease.role in changed):
            yield secret_key(secret.name)


def _changed_in_memory(before: Context, after: Context) -> Iterator[Key]:
    """Yield the keys of changed memories.

    The others need no comparison: a secret with a backoff or a running trial is decided in every
    cycle, and a time that is not remembered yet counts as now.
    """
    former, memory = before.memory, after.memory
    yield from map(secret_key, changed_keys(former.seen, memory.seen))
    yield from map(secret_key, changed_keys(former.verdicts, memory.verdicts))
    yield from map(secret_key, changed_keys(former.second_looks, memory.second_looks))
    yield from changed_keys(former.vanished, memory.vanished)
    yield from changed_keys(former.lease_ends, memory.lease_ends)
    yield from changed_keys(former.lives, memory.lives)
    yield from map(docker_name_key, former.values ^ memory.values)

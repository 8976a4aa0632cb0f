"""Finds what has changed between the inputs of two decisions, so that the rest can be reused.

A change is of one of three kinds:

- A Docker secret, service, task or configured secret has changed. ``LinkIndex`` follows those.
- Another input about one secret or object has changed, such as its pause or its path in Vault.
  ``keys_of_changed_inputs`` yields its key, and all that is linked to that key is decided again.
- Anything else has changed, such as a node or a setting. Then ``must_decide_all_secrets`` is true.

A new field of ``SwarmView`` or ``Desired`` is of the last kind, which is slow but safe.
"""

from collections.abc import Iterator
from dataclasses import replace

from bridge.decide.context import Context
from bridge.model.configuration.window import next_window_opening
from bridge.model.stored.vault_requests import RequestLog
from bridge.model.swarm.links import Key, changed_keys, docker_name_key, secret_key
from bridge.model.swarm.view import SwarmView


def must_decide_all_secrets(before: Context, after: Context) -> bool:
    """Return whether all secrets must be decided again, since an input that they share has changed.

    Examples are a setting, a node, and the pause of all secrets.
    """
    if after.now < before.now:
        return True  # a deadline that had passed may lie ahead again
    if replace(before.desired, secrets=()) != replace(after.desired, secrets=()):
        return True  # a setting
    if _state_affecting_all_secrets(before.swarm) != _state_affecting_all_secrets(after.swarm):
        return True
    if before.swarm.whole_view != after.swarm.whole_view:
        return True  # the comparison of two views leaves this field out
    return _inputs_that_can_hold_all_secrets(before) != _inputs_that_can_hold_all_secrets(after)


def _state_affecting_all_secrets(swarm: SwarmView) -> SwarmView:
    """Return the view of the swarm with only the fields whose change may affect every secret.

    If the result differs between two cycles, all secrets are decided again. A field is emptied only
    if it is known that its change affects just particular secrets, or no secret at all.
    """
    return replace(
        swarm,
        # ``LinkIndex`` follows these.
        secrets=(),
        services=(),
        tasks=(),
        # ``_keys_changed_in_swarm`` compares these.
        verdicts={},
        operator_requests={},
        pauses={},
        resumed={},
        approvals={},
        refusals={},
        fields={},
        standing_in=frozenset(),
        standing_in_files=frozenset(),
        needed_files=frozenset(),
        unclear=frozenset(),
        # ``_inputs_that_can_hold_all_secrets`` has the only part of this that a rule reads.
        audit=None,
        # No reused result depends on these.
        as_of=0.0,
        vault_requests=RequestLog(),
        reads={},
        copies={},
    )


def _inputs_that_can_hold_all_secrets(context: Context) -> tuple[object, ...]:
    """Return the inputs that can hold every secret at once, to compare them between cycles.

    These are the pause of all secrets, the error that keeps audit evidence from being written, and
    the time at which the next rollout window opens.
    """
    audit = context.swarm.audit
    return (
        context.swarm.pauses.get(""),
        audit.error if audit and audit.holds else None,
        next_window_opening(context.rollout.windows, context.now),
    )


def keys_of_changed_inputs(before: Context, after: Context) -> Iterator[Key]:
    """Yield the id or name of each secret, path or swarm object whose inputs have changed.

    ``before`` and ``after`` are the inputs of two decisions. Examples of a change are a secret's
    pause, Vault's answer for a path, and an entry in the memory. The planner uses each id or name
    as a key to find the group that it must decide again.
    """
    yield from _keys_changed_in_swarm(before.swarm, after.swarm)
    yield from _keys_changed_in_vault(before, after)
    # Some fields of the memory need no comparing. A secret with a backoff, or with a version that
    # is still being tried, is decided in every cycle anyway. And a newly remembered time changes
    # nothing, since the previous decision used the current time in its place.
    former, memory = before.memory, after.memory
    yield from map(secret_key, changed_keys(former.first_observed, memory.first_observed))
    yield from map(secret_key, changed_keys(former.verdicts, memory.verdicts))
    yield from map(
        secret_key, changed_keys(former.pending_confirmations, memory.pending_confirmations)
    )
    yield from changed_keys(former.vanished, memory.vanished)
    yield from changed_keys(former.lives, memory.lives)
    yield from map(docker_name_key, former.values ^ memory.values)


def _keys_changed_in_swarm(before: SwarmView, after: SwarmView) -> Iterator[Key]:
    # The entries of the state config, by secret name.
    for former_entries, entries in (
        (before.verdicts, after.verdicts),
        (before.operator_requests, after.operator_requests),
        (before.pauses, after.pauses),
        (before.resumed, after.resumed),
        (before.approvals, after.approvals),
        (before.refusals, after.refusals),
        (before.fields, after.fields),
    ):
        yield from map(secret_key, changed_keys(former_entries, entries))

    for name in changed_keys(before.pauses, after.pauses):  # it may be that of a `files: all`
        yield from (version.id for version in after.versions if name and version.field_of == name)

    # Sets of ids. The id of a Docker secret or service is its key.
    for former_ids, ids in (
        (before.standing_in, after.standing_in),
        (before.standing_in_files, after.standing_in_files),
        (before.needed_files, after.needed_files),
        (before.unclear, after.unclear),
    ):
        if former_ids != ids:  # quicker than an empty difference
            yield from former_ids ^ ids


def _keys_changed_in_vault(before: Context, after: Context) -> Iterator[Key]:
    yield from changed_keys(before.vault.generations, after.vault.generations)
    yield from changed_keys(before.world.refused_logins, after.world.refused_logins)
    if before.vault.former_roles != after.vault.former_roles:
        yield from (version.id for version in after.own_versions if version.leased)
    sources = changed_keys(before.vault.paths, after.vault.paths)
    if not sources:
        return
    yield from sources

    # A `rotate_on` path and the role of a pipeline's lease are no keys, so find their secrets.
    changed = set(sources)
    for secret in after.desired.secrets:
        lease = secret.content.lease
        rotate_on = secret.lease.rotate_on
        if (rotate_on and rotate_on in changed) or (lease and lease.role in changed):
            yield secret_key(secret.name)

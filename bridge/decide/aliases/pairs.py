"""Applies the rule for pairs of certificate and key to aliases, which the next deploy hands out."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence

from bridge.decide.context import Context
from bridge.decide.decision import Decision
from bridge.decide.rollout.step import RolloutDecision
from bridge.decide.versions.pairs import holds_to_keep_pairs
from bridge.decide.versions.target import SecretTarget
from bridge.model.content.public_keys import lone_halves
from bridge.model.cycle.actions import SwitchAlias
from bridge.model.cycle.conditions import Hold
from bridge.model.swarm.view import SwarmView, group_by_key


def without_switches_that_break_pairs(
    switches: Mapping[str, Decision],
    targets: Sequence[SecretTarget],
    services: RolloutDecision,
    holds_so_far: Sequence[Hold],
    context: Context,
) -> dict[str, Decision]:
    """Return the decision on each secret's switch, with a hold in place of one that must wait."""
    result = dict(switches)
    aliased = (t for t in targets if t.secret.aliases and any(v.keys for v in t.all_versions))
    groups = group_by_key((key, t) for t in aliased for key in _group_keys(t, services))
    while True:
        held = {
            hold.secret: Decision(holds=(hold,))
            for group in groups.values()
            for hold in _holds_in_group(group, result, services, holds_so_far, context.swarm)
        }
        if not held:
            return result
        result |= held  # that may leave a half alone in another group


def _holds_in_group(
    group: Sequence[SecretTarget],
    switches: Mapping[str, Decision],
    services: RolloutDecision,
    holds: Sequence[Hold],
    swarm: SwarmView,
) -> list[Hold]:
    targets = {target.secret.name: target for target in group}
    due = [name for name in targets if name in switches]
    actions = (action for name in due for chain in switches[name].chains for action in chain)
    files = {
        (name, alias.file): version
        for name in targets
        for alias in services.aliases[name].present
        if (version := swarm.version_by_id.get(alias.version_id or ""))
    }
    return holds_to_keep_pairs(
        files,
        {action.secret: action.version for action in actions if isinstance(action, SwitchAlias)},
        upcoming={name: services.aliases[name].due for name in due},
        targets=targets,
        holds=holds,
        swarm=swarm,
    )


def _group_keys(target: SecretTarget, services: RolloutDecision) -> Iterator[Hashable]:
    """Yield what suggests that a deploy uses two secrets together: a service, or a path."""
    yield target.secret.source
    listed = (mapping.service for mapping in target.secret.services)
    users = (rollout.service.name for rollout in services.users[target.secret.name])
    if names := dict.fromkeys((*listed, *users)):
        yield from names
    elif held := services.aliases[target.secret.name].held:
        # Its stack is removed, so only the keys show what the next deploy will use together.
        yield from (("public key", key) for key in sorted(lone_halves(held.keys)))

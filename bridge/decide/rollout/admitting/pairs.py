"""Applies the rule for pairs of certificate and key to a service's next update."""

from __future__ import annotations

from collections.abc import Iterable

from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.versions.pairs import files_of_service, holds_to_keep_pairs, split_pairs
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason

_ONLY_ORDER_CHANGES = (Reason.WAITING_FOR_TURN, Reason.TRIED_ALONE)


def hold_changes_that_break_pairs(rollout: ServiceRollout) -> None:
    """Hold each ready change that would leave the service without a pair that it has."""
    if not any(binding.current and binding.current.keys for binding in rollout.ready):
        return
    bindings, swarm = rollout.bindings, rollout.context.swarm
    holds = holds_to_keep_pairs(
        files_of_service(rollout.service, swarm),
        {binding.name: binding.wanted for binding in rollout.ready},
        upcoming={name: binding.wanted for name, binding in bindings.items() if binding.swap},
        targets={name: binding.target for name, binding in bindings.items()},
        holds=rollout.holds,
        swarm=swarm,
        service=rollout.service.name,
    )
    rollout.defer_changes(holds)


def without_holds_on_other_halves(rollout: ServiceRollout, holds: Iterable[Hold]) -> list[Hold]:
    """Return the holds, except those that make half of a pair take its turn after the other half.

    So a certificate and its key are tried alone as one.
    """
    holds = list(holds)
    if not holds:
        return holds
    held = {hold.secret for hold in holds}
    going = {binding.name: binding.wanted for binding in rollout.ready if binding.name not in held}
    files = files_of_service(rollout.service, rollout.context.swarm)
    needed = {name for split in split_pairs(files, going) for name in split.secrets}
    return [h for h in holds if h.secret not in needed or h.reason not in _ONLY_ORDER_CHANGES]

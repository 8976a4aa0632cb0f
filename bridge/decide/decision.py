"""The result of one step of a cycle. The plan is the sum of all steps' results."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from bridge.model.cycle.actions import Action, Chain, RollService
from bridge.model.cycle.conditions import Hold


@dataclass(frozen=True, kw_only=True, slots=True)
class Decision:
    """The result of one step of a cycle: its actions, holds, notices and wakeup times.

    Each of them is listed in the order in which it was decided.

    Attributes:
        chains: Sequences of actions. A failed action ends only its own sequence.
        holds: Changes that are wanted and not made now, with the reasons.
        notices: Information that needs no action.
        wake: Times at which to decide again even if nothing has changed, in seconds since the
            epoch.
        is_credential_retiring: Whether a credential is being revoked or is expiring, and `sync`
            should wait for that.
        wake_by_secret: ``(secret name, time)`` for each time in ``wake`` that concerns one secret.
    """

    chains: tuple[Chain, ...] = ()
    holds: tuple[Hold, ...] = ()
    notices: tuple[Hold, ...] = ()
    wake: tuple[float, ...] = ()
    is_credential_retiring: bool = False
    wake_by_secret: tuple[tuple[str, float], ...] = field(default=(), compare=False)

    def with_wakeups_assigned_to(self, secret: str) -> Decision:
        """Return the decision with a note that all its wakeup times concern only ``secret``.

        Results are cached between cycles. When such a time comes, only the cached result for that
        secret is discarded.
        """
        if not self.wake:
            return self
        return replace(self, wake_by_secret=tuple((secret, at) for at in self.wake))

    def __add__(self, other: Decision) -> Decision:
        return self if other is EMPTY_DECISION else merge_decisions((self, other))


EMPTY_DECISION = Decision()


def merge_decisions(decisions: Iterable[Decision]) -> Decision:
    """Concatenate the actions, holds, notices and wakeup times of many decisions.

    This takes linear time, whereas repeated ``+`` would take quadratic time.
    """
    decisions = tuple(decisions)
    return Decision(
        chains=tuple(chain for decision in decisions for chain in decision.chains),
        holds=tuple(hold for decision in decisions for hold in decision.holds),
        notices=tuple(notice for decision in decisions for notice in decision.notices),
        wake=tuple(at for decision in decisions for at in decision.wake),
        is_credential_retiring=any(decision.is_credential_retiring for decision in decisions),
        wake_by_secret=tuple(pair for decision in decisions for pair in decision.wake_by_secret),
    )


def actions_in(chains: Iterable[Chain]) -> list[Action]:
    """Return the actions of all chains, in order."""
    return [action for chain in chains for action in chain]


def service_updates_in(chains: Iterable[Chain]) -> list[RollService]:
    """Return the actions of all chains that give a service other versions, in order."""
    return [action for chain in chains for action in chain if isinstance(action, RollService)]


def each_action_in_own_chain(*actions: Action | None) -> tuple[Chain, ...]:
    """Wrap each action in a sequence of its own, so that its failure stops no other action.

    A failed action aborts the rest of its sequence, or *chain*. Arguments that are None are
    skipped.
    """
    return tuple((action,) for action in actions if action is not None)

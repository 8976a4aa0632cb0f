"""Presents the holds that apply to all secrets of an instance, and not to a single secret."""

from collections.abc import Collection, Iterable, Iterator

from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.reasons import State
from bridge.report.next_step import next_step


def instance_holds_not_in_conditions(
    conditions: Collection[Condition], holds: Iterable[Hold]
) -> Iterator[Hold]:
    """Yield the holds that apply to all secrets of the instance, and that need an operator.

    A hold is left out if a secret's condition already shows the same reason and message.
    """
    for hold in (each for each in holds if not (each.secret or each.waits)):
        if not any((c.reason, c.message) == (hold.reason, hold.message) for c in conditions):
            yield hold


def condition_from_instance_hold(hold: Hold) -> Condition:
    """Turn a hold that applies to the whole instance into a condition with an empty name.

    The code that displays secrets can then display this hold too.
    """
    return Condition(
        name="",
        state=State.HELD,
        reason=hold.reason,
        message=hold.message,
        vault_version=None,
        running_version=None,
    )


def instance_holds_json(holds: Iterable[Hold]) -> dict[str, list[dict[str, str]]]:
    """Return ``{"holds": [...]}`` with the holds of the whole instance that need an operator."""
    conditions = map(condition_from_instance_hold, instance_holds_not_in_conditions((), holds))
    entries = [
        {"reason": str(c.reason), "message": c.message, "to_do": next_step(c)} for c in conditions
    ]
    return {"holds": entries}

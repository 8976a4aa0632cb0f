"""What is asked for and cannot be had: conditions of services, of trees, and of single names."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from bridge.decide.context import Context
from bridge.model.configuration.desired import AskedBy
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.reasons import Reason, State


def services_without(
    holds: Iterable[Hold], known: Context
) -> dict[str, Sequence[ServiceCondition]]:
    """Return the conditions of services that do not get what is asked for, by secret's name.

    They are not in the swarm, or their own label asks for what is not to be had.

    Args:
        holds: All that were found.
    """
    absent = (hold for hold in holds if hold.reason == Reason.SERVICE_MISSING)
    labels = (hold for hold in known.unmet if hold.service)
    found: dict[str, Sequence[ServiceCondition]] = {}
    for asked_by, each in ((AskedBy.FILE, absent), (AskedBy.LABEL, labels)):
        for hold in each:
            condition = ServiceCondition(
                name=hold.service,
                version=None,
                state=State.ROLLING if hold.waits else State.HELD,
                reason=hold.reason,
                message=hold.message,
                asked_by=asked_by,
            )
            found[hold.secret] = (*found.get(hold.secret, ()), condition)
    return found


def notices_of(names: Iterable[str], known: Context) -> dict[str, Hold]:
    """Return what is wrong with a path that would have the name of a secret that there is."""
    secrets = set(names)
    return {
        hold.secret: hold for hold in known.unmet if hold.secret in secrets and not hold.service
    }


def no_secrets(
    names: Iterable[str], without: Mapping[str, Sequence[ServiceCondition]], known: Context
) -> Iterator[Condition]:
    """Yield a condition for each tree, path and label from which there is no secret.

    Args:
        names: Those that have a condition already.
        without: The services that ask for what is not to be had.
    """
    told = set(names)
    for hold in sorted(known.unmet, key=lambda hold: (hold.secret, bool(hold.service))):
        if hold.secret not in told:
            told.add(hold.secret)
            yield Condition(
                name=hold.secret,
                state=State.ROLLING if hold.waits else State.HELD,
                reason=hold.reason,
                message=hold.message,
                vault_version=None,
                running_version=None,
                services=tuple(without.get(hold.secret, ())),
            )

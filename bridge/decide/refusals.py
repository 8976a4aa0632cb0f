"""Publish the leader's failures to processes that have not seen them.

Commands run in their own processes. Without this, `status` would show a change that a server keeps
refusing as in progress, and would need a Vault login to learn what the leader already knows.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.versions.refused_adoptions import ends_an_adoption
from bridge.decide.versions.target import Target
from bridge.model.cycle.actions import Chain, concerns
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason, State
from bridge.model.stored.verdicts import Refusal
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.vault.view import EVERYTHING, Seen, Unusable
from bridge.model.versions.documents import Unreadable

OFTEN = 4
"""Consecutive failures after which even a transient error is published."""


def refusals(
    names: frozenset[str], chains: Iterable[Chain], context: Context
) -> Mapping[str, Refusal]:
    """Return the servers' refusals by secret name, each with the time of its first occurrence.

    Args:
        names: Names of the configured secrets.
        chains: This cycle's actions. A stored refusal stays while its action is about to be
            retried.
    """
    stored = context.swarm.refusals
    current: dict[str, Refusal] = {}
    for name, refusal in _refused(names, context.memory).items():
        earlier = stored.get(name)
        if earlier and replace(earlier, at="") == refusal:
            current[name] = earlier  # the same refusal keeps its time
        else:
            current[name] = replace(refusal, at=timestamp(context.now))
    retried = {name for chain in chains for action in chain for name in concerns(action)[0]}
    return {name: refusal for name, refusal in stored.items() if name in retried} | current


def _refused(names: frozenset[str], memory: Memory) -> dict[str, Refusal]:
    """Return the refusals behind the current backoffs, by secret name.

    A transient error is usually gone by the next try. If it persists, as while a database is down,
    somebody may have to act.
    """
    by_name: dict[str, Refusal] = {}
    for key, backoff in memory.backoffs.items():
        if backoff.passes and backoff.tries < OFTEN:
            continue
        if backoff.reason == Reason.REVOCATION_FAILED:
            continue  # it is final, so it is recorded on the version and not retried
        if ends_an_adoption(key, backoff):
            continue  # it would show the rollouts of the next minutes as held
        services = (backoff.service,) if backoff.service else ()
        for name in names & set(backoff.secrets):
            earlier = by_name.get(name)
            if earlier and earlier.services and services:
                by_name[name] = replace(
                    earlier, services=tuple(sorted({*earlier.services, *services}))
                )
            elif earlier is None or not services:
                by_name[name] = Refusal(backoff.reason, backoff.message, "", services)
    return by_name


def show_refusals(
    conditions: Iterable[Condition], holds: Sequence[Hold], swarm: SwarmView, *, inferred: bool
) -> tuple[list[Condition], list[Hold]]:
    """Return the conditions with the refusals stored in the swarm, and the holds to add.

    Args:
        inferred: Whether Vault was not queried, so that a refused version is unknown.
    """
    shown: list[Condition] = []
    new_holds: list[Hold] = []
    held = {hold.secret for hold in holds if not hold.waits}
    for condition in conditions:
        refusal = swarm.refusals.get(condition.name)
        unknown = inferred and condition.vault_version is None
        if refusal is None or not (unknown or condition.state == State.ROLLING):
            shown.append(condition)
            continue
        shown.append(_with_refusal(condition, refusal))
        if condition.name not in held:
            service = refusal.services[0] if refusal.services else ""
            new_holds.append(
                Hold(
                    secret=condition.name,
                    reason=refusal.reason,
                    message=refusal.text,
                    service=service,
                )
            )
    return shown, new_holds


def _with_refusal(condition: Condition, refusal: Refusal) -> Condition:
    """Report a secret as held, and also the services whose update a server refuses."""
    services = list(condition.services)
    for index, service in enumerate(services):
        if service.name in refusal.services and service.state == State.ROLLING:
            services[index] = replace(
                service, state=State.HELD, reason=refusal.reason, message=refusal.message
            )
    return replace(
        condition,
        state=State.HELD,
        reason=refusal.reason,
        message=refusal.text,
        services=tuple(services),
    )


def seen_in_vault(targets: Sequence[Target], context: Context) -> Seen:
    """Return why Vault's current version is not the target, for each secret where it is not.

    Requested names that have no secret are included as far as there is room. One entry stands for
    all secrets if Vault as a whole is unreachable, or if there are too many.
    """
    errors: dict[str, Unreadable] = {}
    for target in targets:
        if target.hold is None or target.hold.waits:
            continue
        document = context.vault.paths.get(target.secret.source)
        if isinstance(document, Unreadable) and document.everywhere:
            return {EVERYTHING: replace(document, retry_after=0.0)}
        # The hold's own message may name the time of the next read, which changes each time.
        message = document.message if isinstance(document, Unreadable) else target.hold.message
        number = target.vault_version
        errors[target.secret.name] = Unusable(target.hold.reason, message, version=number)
    if len(errors) > MOST_SEEN:
        first = next(iter(errors.values()))
        return {EVERYTHING: Unreadable(first.reason, f"{first.message}, and {len(errors)} more")}
    secrets = {target.secret.name for target in targets}
    for hold in context.unmet:
        # Paths in Vault and labels of services may be of any length, and the heartbeat may not.
        short = len(hold.secret) <= LONGEST_SEEN and len(errors) < MOST_SEEN
        if short and not hold.waits and hold.secret not in secrets:
            errors[hold.secret] = Unreadable(hold.reason, hold.message[:LONGEST_SEEN])
    return errors


MOST_SEEN = 200
"""Most secrets that the leader's heartbeat lists one by one; about 30 kB."""

LONGEST_SEEN = 400
"""Longest name or message in the heartbeat for a requested name that has no secret."""

"""Publish the leader's failures to processes that have not seen them.

Commands run in their own processes. Without this, `status` would show a change that a server keeps
refusing as in progress, and would need a Vault login to learn what the leader already knows.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice

from bridge.decide.context import Context
from bridge.decide.inputs.trees import tree_of
from bridge.decide.versions.refused_adoptions import ends_an_adoption
from bridge.decide.versions.target import Target
from bridge.model.advice.step import Step
from bridge.model.cycle.actions import Chain, TendGeneration, action_key, concerns
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason
from bridge.model.stored.requests import Do
from bridge.model.stored.verdicts import Refusal
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.vault.view import EVERYTHING, Seen, Unusable
from bridge.model.versions.documents import Unreadable

OFTEN = 4
"""Consecutive failures after which even a transient error is published."""


def refusals(
    names: frozenset[str], chains: Iterable[Chain], context: Context, holds: Iterable[Hold] = ()
) -> Mapping[str, Refusal]:
    """Return the servers' refusals by secret name, each with the time of its first occurrence.

    Args:
        names: Names of the configured secrets.
        chains: This cycle's actions. A stored refusal stays while its action is about to be
            retried.
        holds: This cycle's holds, of which the revocations that are held up are published too.
    """
    chains = tuple(chains)
    unrevoked = [hold for hold in holds if hold.reason == Reason.REVOCATION_FAILED and hold.cause]
    refused = {hold.secret: Refusal(hold.reason, hold.message, "", ()) for hold in unrevoked}
    refused |= _refused(names, _without_backoffs_of(unrevoked, chains, context.memory))
    stored = context.swarm.refusals
    current: dict[str, Refusal] = {}
    for name, refusal in refused.items():
        earlier = stored.get(name)
        if earlier and replace(earlier, at="") == refusal:
            current[name] = earlier  # the same refusal keeps its time
        else:
            current[name] = replace(refusal, at=timestamp(context.now))
    retried = {name for chain in chains for action in chain for name in concerns(action)[0]}
    kept = {
        name: refusal
        for name, refusal in stored.items()
        if name in retried and refusal.reason != Reason.REVOCATION_FAILED
    }
    return kept | current


def _without_backoffs_of(
    unrevoked: Iterable[Hold], chains: Iterable[Chain], memory: Memory
) -> Memory:
    """Drop the backoffs that holds report already; they keep no new version away."""
    version_ids = {hold.version_id for hold in unrevoked}
    backoffs = dict(memory.backoffs)
    for *_, action in chains:
        if isinstance(action, TendGeneration) and action.secret_id in version_ids:
            backoffs.pop(action_key(action), None)
    return replace(memory, backoffs=backoffs)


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


def stored_revocation_holds(holds: Iterable[Hold], swarm: SwarmView) -> Iterator[Hold]:
    """Yield a hold for each revocation that fails at the leader, unless ``holds`` has one."""
    reported = {hold.secret for hold in holds if hold.reason == Reason.REVOCATION_FAILED}
    for name, stored in swarm.refusals.items():
        if stored.reason == Reason.REVOCATION_FAILED and name not in reported:
            steps = (Step("remove the cause that the message names"),)
            yield Hold(secret=name, reason=stored.reason, message=stored.text, steps=steps)


def refusal_hold(name: str, refusal: Refusal) -> Hold:
    """Return the hold that reports a secret's stored refusal."""
    service = refusal.services[0] if refusal.services else ""
    return Hold(secret=name, reason=refusal.reason, message=refusal.text, service=service)


def obstructing_refusal(name: str, swarm: SwarmView) -> Refusal | None:
    """Return the stored refusal that holds up a secret's next version; a revocation's does not."""
    refusal = swarm.refusals.get(name)
    return refusal if refusal and refusal.reason != Reason.REVOCATION_FAILED else None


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
    for name in islice(_deleted_from_trees(context), MOST_SEEN - len(errors)):
        errors.setdefault(name, Unreadable(Reason.UNMAPPED, "its path is deleted"))
    return errors


def _deleted_from_trees(context: Context) -> Iterator[str]:
    """Yield the unmapped names that a command without Vault would take for secrets of a tree."""
    swarm = context.swarm
    for name, versions in sorted(context.unmapped.items()):
        tree = tree_of(name, versions[0].identity.source, context.desired.trees)
        if tree is None or swarm.wish_to(Do.FORGET, name):
            continue
        if tree.mirror_all or swarm.aliases_of(context.instance, name):
            yield name


MOST_SEEN = 200
"""Most secrets that the leader's heartbeat lists one by one; about 30 kB."""

LONGEST_SEEN = 400
"""Longest name or message in the heartbeat for a requested name that has no secret."""

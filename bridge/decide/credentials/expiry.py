"""Raise an alarm for services that will still use a credential when it expires.

The more certain that is, the earlier the alarm (``LeaseEnding``) comes.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from bridge.decide.context import Context
from bridge.decide.credentials.due import standby_of
from bridge.decide.credentials.stage import Generation, Stage, forced_from
from bridge.decide.decision import NOTHING, Decision, total
from bridge.model.advice.step import (
    Step,
    Steps,
)
from bridge.model.configuration.desired import LeaseRules
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Expiry, Owner, Reason
from bridge.model.text.times import timestamp
from bridge.model.versions.source import Ending

_EXPIRED = frozenset((Stage.VANISHED, Stage.RETIRING, Stage.ENDED))
_ALARMS = frozenset((Reason.LEASE_ENDING, Reason.LEASE_UNSTABLE))


@dataclass(frozen=True, slots=True)
class _Cause:
    """Why a service cannot escape an expiry without an operator."""

    text: str
    reason: Reason | None
    steps: Steps = ()


def expiry_alarms(
    generations: Mapping[str, Sequence[Generation]], decided: Decision, context: Context
) -> Decision:
    """Return an alarm for each service that the cycle's other decisions leave in danger."""
    if not generations:
        return NOTHING
    alarmed = {hold.secret for hold in decided.holds if hold.reason in _ALARMS}
    causes = _blocking_holds(decided.holds)
    rules_by_name = {secret.name: secret.lease for secret in context.desired.secrets}
    moving = _moving_services(decided)
    alarms: list[Decision] = []
    for name, of_secret in generations.items():
        if name in alarmed:
            continue  # the secret as a whole has an alarm already
        rules = rules_by_name.get(name, LeaseRules())
        for generation in of_secret:
            for service in context.swarm.services_by_secret.get(generation.mirror.id, ()):
                if (name, service.id) in moving:
                    continue  # it leaves the credential in this cycle
                alarms.append(_alarm(generation, service.name, causes, rules, context).about(name))
    return total(alarms)


def _moving_services(decided: Decision) -> set[tuple[str, str]]:
    """Return the secret's name and the service's id for each swap of this cycle."""
    moving: set[tuple[str, str]] = set()
    for chain in decided.chains:
        action = chain[-1]
        if isinstance(action, RollService):
            moving.update((swap.secret, action.service_id) for swap in action.swaps)
    return moving


def _blocking_holds(holds: Iterable[Hold]) -> dict[tuple[str, str], _Cause]:
    """Return the holds that neither time nor an expiry lifts, by secret and service."""
    return {
        (hold.secret, hold.service): _Cause(
            f"{hold.reason}: {hold.message}", hold.cause or hold.reason
        )
        for hold in holds
        if not hold.waits and hold.reason.expiry == Expiry.STAYS
    }


def _alarm(
    generation: Generation,
    service: str,
    causes: Mapping[tuple[str, str], _Cause],
    rules: LeaseRules,
    context: Context,
) -> Decision:
    version = generation.mirror
    cause = _why_stuck(generation, service, causes, context)
    forced_at = forced_from(generation, context.rollout.timeout)
    if cause and version.leased and generation.stage in _EXPIRED:
        expiry_text = "is no longer valid"  # whatever its expiry would have been
        alarm_at = context.now
    elif forced_at and generation.hard_end and generation.lease:
        expiry = generation.hard_end
        expiry_text = f"{'expires' if context.now < expiry else 'expired'} at {timestamp(expiry)}"
        if cause:
            # Only an operator can free the service: warn once half of `rotate_before` is left.
            lifetime = expiry - generation.lease.started
            alarm_at = min(forced_at, expiry - rules.rotate_before * lifetime / 2)
        else:
            # The forced rollout may still succeed: give it half of its time.
            alarm_at = (forced_at + expiry) / 2
    else:
        return NOTHING
    if context.now < alarm_at:
        return Decision(wake=(alarm_at,))
    message = f"the credential of {version.docker_name} {expiry_text}, and {service} still has it"
    if cause:
        message += f"; {cause.text}"
    alarm = Hold(
        secret=version.secret,
        reason=Reason.LEASE_ENDING,
        message=message,
        service=service,
        cause=cause.reason if cause else None,
        steps=cause.steps if cause else (),
    )
    return Decision(holds=(alarm,))


def _why_stuck(
    generation: Generation, service: str, causes: Mapping[tuple[str, str], _Cause], context: Context
) -> _Cause | None:
    """Return why a service cannot escape an expiry without an operator; None if it can."""
    standby = standby_of(generation, context)
    if standby and standby.collides:
        text = f"Vault rotates {standby.role} at the same time"
        step = Step("give both roles a long `rotation_period`", by=Owner.VAULT)
        return _Cause(text, None, (step,))
    if generation.final:  # no successor would last longer
        is_certificate = generation.mirror.identity.source.ending == Ending.EXPIRY
        return _Cause(generation.final, Reason.CERTIFICATE_INVALID if is_certificate else None)
    # What keeps a successor from being issued lies behind any hold of the service.
    name = generation.mirror.secret
    return causes.get((name, "")) or causes.get((name, service))

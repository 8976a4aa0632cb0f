"""The entry point of ``decide``: one cycle's actions, holds and next wakeup.

Each step takes values and returns a value, without I/O. The plan is the sum of their results.
"""

from __future__ import annotations

from dataclasses import dataclass

from bridge.decide.aliases.stale_deploys import stale_deploys
from bridge.decide.aliases.switch import switch_aliases
from bridge.decide.context import Context
from bridge.decide.credentials.deadlines import deadlines_of
from bridge.decide.credentials.expiry import alarms_of
from bridge.decide.credentials.generations import (
    Credentials,
    generations_by_name,
    look_after_leases,
    spare,
    with_leases,
)
from bridge.decide.decision import Decision, total
from bridge.decide.inputs.resolve import Asked, resolved
from bridge.decide.rollout.step import Services, move_services
from bridge.decide.rollout.upkeep import keep_up
from bridge.decide.status.hand_made import report_hand_made
from bridge.decide.status.summary import summarise
from bridge.decide.versions.choose import Versions, choose_versions, find_targets
from bridge.decide.versions.operators import carry_out_wishes
from bridge.decide.versions.refused_adoptions import with_revived_adoptions
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World


@dataclass(frozen=True, kw_only=True, slots=True)
class Decided:
    """A plan, with the results of the steps that it sums up."""

    plan: Plan
    context: Context
    versions: Versions
    credentials: Credentials
    services: Services
    decision: Decision


def decide(desired: Desired | Asked, world: World, memory: Memory, now: float) -> Plan:
    """Return the plan of one cycle; the same arguments always give the same plan."""
    return decide_in_steps(desired, world, memory, now).plan


def decide_in_steps(desired: Desired | Asked, world: World, memory: Memory, now: float) -> Decided:
    """Return the plan of ``decide`` together with what led to it."""
    # 0. Expand trees and service labels into a plain list of secrets.
    resolution = resolved(desired, world)
    world = with_revived_adoptions(world, resolution.desired)
    context = Context(resolution.desired, world, memory, now, resolution.holds)

    # 1. Choose each secret's version, or generation for a leased credential.
    targets, frozen = find_targets(context)
    generations = generations_by_name(context)
    targets = with_leases(targets, generations, context)
    versions = choose_versions(targets, context, frozen=frozen)

    # 2. Renew or revoke leased credentials.
    credentials = look_after_leases(versions.targets, generations, context, frozen=frozen)

    # 3. Carry out operators' requests.
    requests = carry_out_wishes(versions.targets, context)

    # 4. Judge each service's rollout, and choose the next updates.
    services = move_services(versions.targets, requests.names, context)
    credentials = spare(credentials, services.decision)

    # 5. Switch aliases, write marks, prune, and record stale deploys.
    aliases = switch_aliases(versions.targets, services, context)
    upkeep = keep_up(versions, services, context)
    stale = stale_deploys(versions.targets, services, context)

    # 6. Combine the results into the plan, with each secret's condition.
    steps = (credentials.decision, requests.decision, versions.decision, services.decision, upkeep)
    # A stale deploy is recorded before its repair and pruning remove the traces of it.
    decided = total((aliases, stale, *steps, Decision(holds=context.unmet)))
    deadlines = deadlines_of(generations, decided, context)
    decided += alarms_of(deadlines, decided, context)
    decided += report_hand_made(context.hand_made, context.instance, context.swarm)
    return Decided(
        plan=summarise(
            decided,
            versions,
            services,
            credentials,
            context,
            aliases=aliases,
            generations=generations,
            deadlines=deadlines,
        ),
        context=context,
        versions=versions,
        credentials=credentials,
        services=services,
        decision=decided,
    )

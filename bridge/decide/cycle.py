"""Decides what the bridge does in one cycle, from the configuration and reads of Vault and Swarm.

The result is a *plan*. It has actions, such as creating `db_v2` or updating a service, and *holds*,
which say why a change must wait. It also says when to decide again. Each step takes values and
returns a value, without I/O, and the plan is the sum of their results.
"""

from dataclasses import dataclass

from bridge.decide.aliases.stale_deploys import plan_stale_deploy_reports
from bridge.decide.aliases.switch import plan_alias_switches
from bridge.decide.context import Context
from bridge.decide.credentials.deadlines import credential_deadlines, plan_expiry_alarms
from bridge.decide.credentials.generations import (
    LeaseDecision,
    generations_by_name,
    keep_rollout_targets,
    plan_lease_actions,
    with_credentials_to_issue,
)
from bridge.decide.decision import Decision, merge_decisions
from bridge.decide.inputs.resolve import ResolvedConfiguration, ensure_resolved
from bridge.decide.inputs.trees import holds_and_warnings
from bridge.decide.rollout.step import RolloutDecision, plan_rollouts
from bridge.decide.rollout.upkeep import plan_labels_and_pruning
from bridge.decide.status.hand_made import report_hand_made_secrets_in_use
from bridge.decide.status.summary import assemble_plan
from bridge.decide.versions.adoption import with_adoptions_retried
from bridge.decide.versions.choose import VersionDecision, choose_versions, find_targets
from bridge.decide.versions.operators import plan_operator_requests
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World


@dataclass(frozen=True, kw_only=True, slots=True)
class PlanWithSteps:
    """A plan, together with its inputs and the result of each step of the decision."""

    plan: Plan
    context: Context
    versions: VersionDecision
    credentials: LeaseDecision
    services: RolloutDecision
    decision: Decision


def decide(
    desired: Desired | ResolvedConfiguration, world: World, memory: Memory, now: float
) -> Plan:
    """Return the plan of one cycle; the same arguments always give the same plan."""
    return decide_with_steps(desired, world, memory, now).plan


def decide_with_steps(
    desired: Desired | ResolvedConfiguration, world: World, memory: Memory, now: float
) -> PlanWithSteps:
    """Return the same plan as ``decide``, together with the result of each step."""
    # 0. Expand trees and service labels into a plain list of secrets.
    resolution = ensure_resolved(desired, world)
    world = with_adoptions_retried(world, resolution.desired)
    context = Context(resolution.desired, world, memory, now, resolution.holds)

    # 1. Choose each secret's version, or generation for a leased credential.
    targets, frozen = find_targets(context)
    generations = generations_by_name(context)
    targets = with_credentials_to_issue(targets, generations, context)
    versions = choose_versions(targets, context, frozen=frozen)

    # 2. Renew or revoke leased credentials.
    credentials = plan_lease_actions(versions.targets, generations, context, frozen=frozen)

    # 3. Carry out operators' requests.
    requests = plan_operator_requests(versions.targets, context)

    # 4. Judge each service's rollout, and choose the next updates.
    services = plan_rollouts(versions.targets, requests.names, context)
    credentials = keep_rollout_targets(credentials, services.decision)

    # 5. Switch aliases, write marks, prune, and record stale deploys.
    aliases = plan_alias_switches(versions.targets, services, context)
    upkeep = plan_labels_and_pruning(versions, services, context)
    stale = plan_stale_deploy_reports(versions.targets, services, context)

    # 6. Combine the results into the plan, with each secret's condition.
    steps = (credentials.decision, requests.decision, versions.decision, services.decision, upkeep)
    holds, warnings = holds_and_warnings(context.unmet)
    # A stale deploy is recorded before its repair and pruning remove the traces of it.
    decided = merge_decisions((aliases, stale, *steps, Decision(holds=holds, notices=warnings)))
    deadlines = credential_deadlines(generations, decided, context)
    decided += plan_expiry_alarms(deadlines, decided, context)
    decided += report_hand_made_secrets_in_use(context.hand_made, context.instance, context.swarm)
    return PlanWithSteps(
        plan=assemble_plan(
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

"""Says whether a service will reach a secret's version without an operator's help.

The rules that wait for a service ask this, such as waves and the switch of an alias.
"""

from bridge.decide.rollout.assessing.health import failures_of, tasks_without
from bridge.decide.rollout.assessing.set_aside import (
    failure_on_operators_choice,
    quarantine_of_newest_version,
)
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging.records import REASON_BY_QUARANTINE_CAUSE
from bridge.decide.rollout.service import Assessment, Fault, ServiceRollout
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import ReasonFamily
from bridge.model.stored.marks import QuarantineCause


def obstacle_of(rollout: ServiceRollout, secret: str) -> Fault | Hold | None:
    """Return the failure or hold that keeps a service from a secret's version until somebody acts.

    A crash loop without a verdict is none, since the rollout may yet get one.
    """
    binding = rollout.bindings[secret]
    if rollout.update and secret in rollout.ready_names:
        return None
    hold = next(iter(rollout.change_holds_by_secret.get(secret, ())), None)
    failure = _failure_of(rollout, binding)
    if failure and (hold is None or may_be_down_during_hold(rollout, hold)):
        return failure  # unless it is up again, and only its next change is held
    if hold:
        return None if hold.waits else hold  # a change that waits its turn also ends a block
    return next(iter(rollout.obstacles_to(secret)), None) or hold_for_lack_of_version(binding)


def _failure_of(rollout: Assessment, binding: Binding) -> Fault | None:
    mark = quarantine_of_newest_version(binding)
    if mark is None or mark.by == QuarantineCause.OPERATOR:
        mark = failure_on_operators_choice(binding)
    if mark:
        return Fault(binding.name, REASON_BY_QUARANTINE_CAUSE[mark.by], mark.why)
    return next(failures_of(rollout, binding), None)


def lacks_version(binding: Binding) -> bool:
    """Return whether there is no version to give the service."""
    return binding.wanted is None or not (binding.current or binding.swap)


def hold_for_lack_of_version(binding: Binding) -> Hold | None:
    """Return why there is no version to give the service; None if there is, or soon will be."""
    return (binding.target.hold or binding.hold) if lacks_version(binding) else None


def is_advancing(rollout: ServiceRollout, secret: str) -> bool:
    """Return whether a service is on its way to a secret's version, and nothing obstructs that."""
    binding = rollout.bindings[secret]
    is_due = binding.swap or binding.hold or lacks_version(binding)
    return bool(is_due or are_tasks_on_their_way(rollout, binding)) and not obstacle_of(
        rollout, secret
    )


def are_tasks_on_their_way(rollout: Assessment, binding: Binding) -> bool:
    """Return whether tasks have yet to get the version in the service's spec, or to bake on it.

    That includes a candidate which a deploy or Swarm's rollback has brought, without a rollout.
    """
    service, version, baked_at = rollout.service, binding.current, rollout.observed.baked_at
    if binding.name in rollout.advancing:
        return True
    if version is None or service.update_would_rerun:
        return False
    has_baked = baked_at is not None and baked_at <= rollout.context.now
    must_bake = service.desired_tasks and not has_baked and rollout.has_yet_to_prove(version)
    return bool(must_bake or tasks_without(rollout, version))


def may_be_down_during_hold(rollout: Assessment, hold: Hold) -> bool:
    """Return whether the service lacks tasks, or may fail while the hold lasts."""
    if rollout.status.lacks_tasks:
        return True
    if hold.waits and hold.reason.family != ReasonFamily.GATE:
        return False  # all tasks are up, and the change follows shortly
    bindings = rollout.bindings.values()
    if rollout.service.desired_tasks and any(b.names_removed_secret for b in bindings):
        return True  # no new task can start
    loop = rollout.health.loop
    if loop is None:
        return False
    # With `start-first`, the old tasks stay up while nodes refuse one new task after another.
    return not (hold.reason.family == ReasonFamily.BLOCKED and loop.latest.failed_to_start)

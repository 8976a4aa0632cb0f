"""Chooses the versions that ``render`` names for a deploy, by asking the cycle's own rules.

Say that `api` has `db_v2`, and `store` is held on `db_v1`. A stack has one name under each key, so
if both take `db` by one key, the deploy gets `db_v1`. That returns `api` to a value which is still
in use, as a deploy with an alias does. Whatever the same write changed for `api` goes back too.

A key gets no version if the deploy would then cost data, or a cluster's majority.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from bridge.decide.commands.deploy_harm import would_deploy_do_harm
from bridge.decide.context import Context
from bridge.decide.cycle import decide_with_steps
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.harmful_restart import is_restart_held
from bridge.decide.rollout.units import unit_of
from bridge.decide.services.clusters import siblings_of
from bridge.decide.versions.databases import databases_against_deploy_of
from bridge.decide.versions.pairs import would_break_pair
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.withheld import HandoutPurpose, VersionFacts, withholding_cause
from bridge.decide.versions.writes import writes_between
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, ReasonFamily
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView

_ENDED_BY_DEPLOY = (Reason.WOULD_RERUN, Reason.RELEASE_FAILED, Reason.SERVICE_BUSY, Reason.DRIFTED)
"""The holds that are about the bridge's own update, and say nothing against the version."""

type _Limits = dict[tuple[str, str], SecretVersion | None]
"""By the names of a service and a secret, the newest version that the service may get."""


@dataclass(frozen=True, slots=True)
class StackKey:
    """A key below a stack's ``secrets``.

    Attributes:
        services: The names of the services that take it. If none has the secret yet, all of the
            secret's services count. With None none does, as for a key that names an alias.
    """

    secret: str
    services: Collection[str] | None = ()


def versions_for_deploy(
    keys: Mapping[str, StackKey], desired: Desired, swarm: SwarmView
) -> dict[str, SecretVersion]:
    """Return the version for each key that has one.

    Args:
        desired: The configuration, with the secrets of its trees among the others.
    """
    desired, now = replace(desired, trees=()), swarm.as_of
    world = World(infer_vault_view(desired, swarm, now, {}), swarm)
    steps = decide_with_steps(desired, world, Memory(), now)
    targets = {target.secret.name: target for target in steps.versions.targets}
    users = {
        name: _users_of(key, steps.services.users[key.secret])
        for name, key in keys.items()
        if key.secret in targets
    }
    limits: _Limits = {
        (rollout.service.name, binding.name): _version_from_bridge(rollout, binding)
        for rollout in set[ServiceRollout]().union(*users.values())
        for binding in rollout.bindings.values()
        if binding.files.references
    }
    # A lower limit for one secret may lower that of another, so repeat until none changes.
    chosen: dict[str, SecretVersion] = {}
    former_limits = None
    while limits != former_limits:
        chosen, former_limits = {}, dict(limits)
        for name, rollouts in users.items():
            if version := _newest_within(limits, targets[keys[name].secret], rollouts, swarm):
                chosen[name] = version
                for rollout in rollouts:
                    limits |= dict(_lowered_limits(limits, rollout, version))
    return {
        name: version
        for name, version in chosen.items()
        if not _would_do_harm(version, users[name], steps.context)
    }


def _users_of(key: StackKey, rollouts: Sequence[ServiceRollout]) -> Sequence[ServiceRollout]:
    if key.services is None:
        return ()
    return [rollout for rollout in rollouts if rollout.service.name in key.services] or rollouts


def _version_from_bridge(rollout: ServiceRollout, binding: Binding) -> SecretVersion | None:
    """Return the version that the bridge gives a service without an operator, or leaves it with."""
    context = rollout.context
    if binding.swap is None or is_restart_held(rollout, binding):
        return binding.current
    if rollout.update and binding.name in rollout.ready_names:
        return binding.wanted
    if rollout.health.running and siblings_of(rollout.service, context.desired, context.swarm):
        return binding.current  # it is not its turn
    for hold in rollout.change_holds_by_secret.get(binding.name, ()):
        is_brief = hold.waits and hold.reason.family != ReasonFamily.GATE
        cannot_start = hold.reason.family == ReasonFamily.BLOCKED
        if not (is_brief or cannot_start or hold.reason in _ENDED_BY_DEPLOY):
            return binding.current
    return binding.wanted


def _newest_within(
    limits: _Limits, target: SecretTarget, rollouts: Sequence[ServiceRollout], swarm: SwarmView
) -> SecretVersion | None:
    """Return the newest version that may be handed out, and that exceeds no service's limit."""
    places = [(rollout.service.name, target.secret.name) for rollout in rollouts]
    own_limits = [limits[place] for place in places if place in limits]
    allowed = [
        version
        for version in _versions_not_withheld(target, swarm)
        if all(limit and version.order <= limit.order for limit in own_limits)
    ]
    # As for a service that the bridge gives its first file. A guess leaves no stack without a name.
    accepted = [
        version
        for version in allowed
        if not databases_against_deploy_of(version, target.databases, swarm)
        if own_limits or not would_break_pair(version, swarm)
    ]
    return next(iter(accepted or allowed), None)


def _versions_not_withheld(target: SecretTarget, swarm: SwarmView) -> Iterator[SecretVersion]:
    if target.unread:
        return  # that may be the newest version, and the others outdated
    versions = [v for v in target.all_versions if v.identity.source == target.secret.source]
    in_specs = {version.id for version in versions if version.id in swarm.services_by_secret}
    for version in versions:
        facts = VersionFacts(all_services_have_it=in_specs == {version.id})
        if withholding_cause(version, HandoutPurpose.RENDER, facts) is None:
            yield version


def _lowered_limits(
    limits: _Limits, rollout: ServiceRollout, chosen: SecretVersion
) -> Iterator[tuple[tuple[str, str], SecretVersion]]:
    """Yield the limits that keep a service's files and units whole, if it gets ``chosen``."""
    name, binding = rollout.service.name, rollout.bindings[chosen.secret]
    skipped = binding.wanted
    if skipped is None or skipped.order <= chosen.order:
        return
    lower = [chosen]
    wanted = [b.wanted for b in rollout.bindings.values() if b.wanted and b is not binding]
    unit = unit_of(rollout, skipped, wanted)
    writes = writes_between(chosen, skipped, binding.target.all_versions)
    for version in wanted:
        other = rollout.bindings[version.secret]
        versions = other.target.all_versions
        # Its rollout may be over, and the version before it retired. The key then gets none.
        before = next((v for v in versions if v.identity.order <= chosen.identity.order), None)
        if before and writes & writes_between(before, version, versions):
            lower.append(before)
        elif version.secret in unit:
            lower += filter(None, [other.version_before(version)])
    for version in lower:
        limit = limits.get((name, version.secret))
        if limit and version.order < limit.order:
            yield (name, version.secret), version


def _would_do_harm(
    version: SecretVersion, rollouts: Sequence[ServiceRollout], context: Context
) -> bool:
    changed = [r for r in rollouts if r.bindings[version.secret].current not in (version, None)]
    restarted = [rollout.service for rollout in changed if rollout.health.running]
    return would_deploy_do_harm(restarted, context.desired, context.swarm)

"""Narrow a cycle's plan to the secrets that ``sync NAME...`` waits for and reports on.

A plan has the actions, the holds and the status of all secrets. But `sync db_password` should not
fail because another secret is held. A name may also be that of a file or an alias of a secret.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from bridge.decide.commands.deploy_harm import would_deploy_do_harm
from bridge.decide.credentials.revoke import MAX_WAIT_FOR_EXPIRY
from bridge.decide.inputs.inferred import resolve_without_vault
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.decide.inputs.trees import expand_trees, is_about_empty_tree
from bridge.decide.services.clusters import is_due_back_on_alias
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.cycle.actions import CreateSecret, affected_names
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Owner, State
from bridge.model.swarm.view import SwarmView


@dataclass(frozen=True, slots=True)
class SecretSelection:
    """The secrets that an operator has named in ``sync NAME...``.

    Attributes:
        names: The names of secrets, or of their files or aliases; empty for all secrets. A secret
            may come from an entry of the configuration, from a tree, or from a service's label.
    """

    desired: Desired
    names: Collection[str] = ()

    @property
    def are_all_configured(self) -> bool:
        """Whether each selected secret has its own entry in the configuration.

        The bridge then need not list any tree in Vault to find them.
        """
        return {secret.name for secret in self.desired.secrets}.issuperset(self.names)

    def secret_names(self, plan: Plan) -> set[str]:
        """Return the selected names, with that of its secret in place of a file's or alias's."""
        return {secret for name in self.names for secret in self._secrets_called(name, plan)}

    def _secrets_called(self, name: str, plan: Plan) -> list[str]:
        """Return the secrets that a name may stand for.

        A secret with ``files: all`` stands for its fields. So does a name that begins like theirs,
        since it may be that of a field which is yet to be read.
        """
        known = [condition.name for condition in plan.conditions]
        if fields := [c.name for c in plan.conditions if c.delivery.field_of == name]:
            return fields + [name] * (name in known)
        if secrets := [s for s in (name, self.desired.secret_called(name)) if s in known]:
            return secrets
        paths = {c.name: c.delivery.field_of or c.name for c in plan.conditions}
        alike = [s for s, path in paths.items() if name.startswith(f"{path}_")]
        return [secret for secret in alike if self._has_every_field(paths[secret])] or [name]

    def _has_every_field(self, name: str) -> bool:
        entries = [secret for secret in self.desired.secrets if secret.name == name]
        trees = [tree for tree in self.desired.trees if tree.could_produce_name(name)]
        return any(each.content.every_field for each in entries or trees)

    def names_without_status(self, plan: Plan) -> list[str]:
        """Return the selected names that a plan reports nothing about.

        A name counts as reported if the plan has a status for that secret, or one that says why
        there is no such secret. An empty tree is known to provide no secret.
        """
        reported = {c.name for c in plan.conditions if not is_about_empty_tree(c.name, c.reason)}
        return [
            name
            for name in sorted(self.secret_names(plan))
            if reported.isdisjoint((name, *self._subjects_that_may_explain_absence(name, plan)))
        ]

    def unknown_names(self, plan: Plan, world: World) -> list[str]:
        """Return the names that match no secret, file or alias, and no path in a tree."""
        names = self.names_without_status(plan)
        # A field may yet come with a version that is held, or still to be mirrored.
        pending = {hold.secret for hold in plan.holds}
        pending.update(a.secret for c in plan.chains for a in c if isinstance(a, CreateSecret))
        for name in self.names:
            secrets = self._secrets_called(name, plan)
            if name not in secrets and pending.isdisjoint(secrets):
                resolved = resolve_trees_and_labels(self.desired, world).desired
                is_known = resolved.secret_called(name) != name or resolved.fields_of(name)
                names += [] if is_known else [name]
        if not names:
            return []
        expanded_trees = expand_trees(self.desired, world, ())
        return [name for name in names if not expanded_trees.has_path_for_name(name)]

    def filter_plan(self, plan: Plan, now: float) -> Plan:
        """Return a plan with only the actions, holds and conditions of the selected secrets.

        Those that concern the instance as a whole are kept too.
        """
        if not self.names:
            return plan
        # A tree's hold concerns only the names that have no secret because of it.
        names = self.secret_names(plan)
        subjects = {"", *names}
        for name in names.difference(condition.name for condition in plan.conditions):
            subjects.update(self._subjects_that_may_explain_absence(name, plan))

        conditions = tuple(c for c in plan.conditions if c.name in subjects)
        chains = (
            chain
            for chain in plan.chains
            if any(not subjects.isdisjoint(affected_names(action)[0]) for action in chain)
        )
        moving = plan.moving and _has_rollout_in_progress(plan, conditions)
        is_retiring = plan.rolling and any(_may_retire_credential_soon(c, now) for c in conditions)
        return replace(
            plan,
            chains=tuple(chains),
            holds=tuple(hold for hold in plan.holds if hold.secret in subjects),
            conditions=conditions,
            rolling=moving or is_retiring,
            moving=moving,
        )

    def without_holds_that_leave_deploys_safe(self, plan: Plan, swarm: SwarmView) -> Plan:
        """Return the plan without the holds that wait for an operator, where the aliases exist.

        Pipelines run `sync NAME` before a deploy, and that deploy may be the cure. A fault in Vault
        or in the value stays, since no deploy mends it. So does any hold while that deploy would
        lose data or a cluster's majority, by returning services to the alias.
        """
        desired = resolve_without_vault(self.desired, swarm)
        # A name that is not known yet may be that of a new field, which has no alias.
        called = set(map(desired.secret_called, desired.with_fields_for_paths(self.names)))
        if not called <= {secret.name for secret in desired.secrets}:
            return plan
        aliased = {
            s.name for s in desired.secrets if _are_aliases_safe_to_deploy(s, desired, swarm)
        }
        operators = (Owner.BRIDGE, Owner.SERVICE)
        holds = (h for h in plan.holds if not (h.secret in aliased and h.reason.owner in operators))
        return replace(plan, holds=tuple(holds))

    def is_finished(self, plan: Plan, now: float, *, leads: bool) -> bool:
        """Return whether ``sync`` may exit.

        All work on the selected secrets must be finished. If the ``sync`` process is the leader, it
        also waits for the rollouts and revocations of all other secrets, since no other bridge
        would watch them. It does not wait to retry failed actions of those other secrets.
        """
        if not self.filter_plan(plan, now).finished:
            return False
        if not leads or plan.finished:
            return True
        is_revoking = plan.rolling and not plan.moving
        return not (
            plan.chains or is_revoking or _has_pending_service_updates(plan, plan.conditions)
        )

    def _subjects_that_may_explain_absence(self, name: str, plan: Plan) -> Iterator[str]:
        """Yield the trees that could provide a name, and its spelling in the hold for a clash."""
        yield from (tree.name for tree in self.desired.trees if tree.could_produce_name(name))
        yield from (h.secret for h in plan.holds if h.refused and h.secret.lower() == name.lower())


def _are_aliases_safe_to_deploy(secret: DesiredSecret, desired: Desired, swarm: SwarmView) -> bool:
    aliases = swarm.aliases_of(desired.instance, secret.name)
    present = {(a.file, a.name) for a in aliases if a.version_id in swarm.version_by_id}
    if not (secret.aliases and present.issuperset(secret.aliases)):
        return False
    versions = swarm.versions_of(desired.instance, secret.name)
    users = (s for version in versions for s in swarm.services_by_secret.get(version.id, ()))
    off_alias = (s for s in users if s.docker_ids.isdisjoint(alias.id for alias in aliases))
    returning = [service for service in off_alias if is_due_back_on_alias(service, versions)]
    return not would_deploy_do_harm(returning, desired, swarm)


def _has_rollout_in_progress(plan: Plan, conditions: Collection[Condition]) -> bool:
    is_rolling = any(condition.state == State.ROLLING for condition in conditions)
    return is_rolling or _has_pending_service_updates(plan, conditions)


def _has_pending_service_updates(plan: Plan, conditions: Collection[Condition]) -> bool:
    """Return whether a rollout is due, running or baking for any secret in ``conditions``."""
    if any(service.is_rolling for condition in conditions for service in condition.services):
        return True
    # A failure or a hold may be shown instead, as during a rollback.
    names = {condition.name for condition in conditions}
    for rollout in plan.rollouts.values():
        is_under_way = rollout.in_flight or rollout.baked_at is not None
        if is_under_way and any(change.secret in names for change in rollout.changes):
            return True
    return False


def _may_retire_credential_soon(condition: Condition, now: float) -> bool:
    """Return whether a former credential of a secret may be revoked or expire soon."""
    former = (lease for lease in condition.leases if lease.version != condition.running_version)
    return any(
        lease.next_at is None or lease.next_at <= now + MAX_WAIT_FOR_EXPIRY for lease in former
    )

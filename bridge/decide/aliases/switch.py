"""Switch a secret's aliases once no spec names them, or report why the switch waits.

Say that the alias `db` holds `db_v1`, and that `db_v2` has become good. A Docker secret cannot be
changed, so the switch removes `db` and creates it again. Docker refuses the removal while a
service's spec names `db`, so the switch waits until the rollout has moved all services off it.
``versions/aliases.py`` chooses the version.
"""

from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain

from bridge.decide.context import Context, backoff_of, hold_for_backoff
from bridge.decide.decision import (
    EMPTY_DECISION,
    Decision,
    each_action_in_own_chain,
    merge_decisions,
)
from bridge.decide.rollout.labels import put_label
from bridge.decide.rollout.outlook import is_advancing, obstacle_of
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.failed_release import failed_release_of
from bridge.decide.rollout.situations.harmful_restart import hold_that_no_service_reports
from bridge.decide.rollout.step import RolloutDecision
from bridge.decide.versions.aliases import AliasState, services_using_aliases, why_value_unavailable
from bridge.decide.versions.approvals import is_approved_outside_windows
from bridge.decide.versions.databases import databases_against_deploy_of
from bridge.decide.versions.docker_names import report_taken_alias_names
from bridge.decide.versions.pairs import holds_to_keep_pairs
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.use import services_with_untried_files
from bridge.decide.versions.writes import Write, writes_between
from bridge.model.advice.step import (
    Shell,
    Step,
)
from bridge.model.configuration.window import next_window_opening
from bridge.model.content.public_keys import lone_halves
from bridge.model.cycle.actions import Annotate, RollService, SwitchAlias, WakeUpdater
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.alias import Alias, alias_labels, former_aliases_label
from bridge.model.stored.marks import FAILURE_CAUSES, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.releases import failed_release
from bridge.model.swarm.service import PAUSED, UPDATE_IN_PROGRESS, Service, ServiceMode
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import ALIASED, MAY_REMOVE


def plan_alias_switches(
    targets: Sequence[SecretTarget], services: RolloutDecision, context: Context
) -> Decision:
    """Return the alias switches to do now, and a hold for each secret whose switch has to wait."""
    actions = chain.from_iterable(services.decision.chains)
    # Waking an updater replaces the previous spec too, so the switch need not write that label.
    updated = {a.service_id for a in actions if isinstance(a, RollService | WakeUpdater)}
    decisions = [Decision(notices=tuple(_former_alias_warnings(targets, context)))]
    switches: dict[str, Decision] = {}
    for target in targets:
        if hold := hold_that_no_service_reports(
            target, services.users[target.secret.name], context
        ):
            decisions.append(Decision(holds=(hold,)))
        if target.secret.aliases:
            decisions.append(
                report_taken_alias_names(target.secret, context.desired, context.swarm)
            )
        aliases = services.aliases.get(target.secret.name)
        if aliases is None or target.unread:
            continue
        labels = (
            *_add_aliases_to_version_labels(target, context),
            *_label_adopted_version_as_alias(target, context),
        )
        decisions.append(Decision(chains=each_action_in_own_chain(*labels)))
        if aliases.due and (aliases.missing or aliases.outdated or aliases.unchanged):
            rollouts = {
                rollout.service.id: rollout for rollout in services.users[target.secret.name]
            }
            switch = _AliasSwitch(target, aliases, aliases.due, rollouts, context)
            switches[target.secret.name] = switch.decide(updated)
        elif hold := _outdated_alias_hold(target, aliases, services, context):
            decisions.append(Decision(holds=(hold,)))
        decisions.append(Decision(holds=tuple(_holds_for_interrupted_rollouts(target, context))))
    if switches:
        holds = merge_decisions((*decisions, *switches.values(), services.decision)).holds
        switches = without_switches_that_break_pairs(switches, targets, services, holds, context)
    return merge_decisions((*decisions, *switches.values()))


def _aliases_missing_from_version_label(version: SecretVersion, swarm: SwarmView) -> dict[str, str]:
    """Return the aliases that hold a version, but are not yet listed in the version's label.

    The result maps each alias's id to the name of its file.
    """
    return {
        alias.id: alias.file
        for alias in swarm.aliases_of(version.instance, version.secret)
        if alias.version_id == version.id and not alias.is_a_version
        if alias.id not in version.former_aliases
    }


def _add_aliases_to_version_labels(target: SecretTarget, context: Context) -> Iterator[Annotate]:
    """Yield the writes that add missing aliases to the label in which a version lists its aliases.

    A clean-up of the swarm may remove an alias while tasks still have it. The label then shows
    which version those tasks have. An alias may be missing from it after an upgrade of the bridge,
    or after an interrupted switch.
    """
    for version in target.all_versions:
        if unrecorded := _aliases_missing_from_version_label(version, context.swarm):
            text = former_aliases_label(version.former_aliases, unrecorded)
            why = "it records the alias that holds it"
            yield put_label(version, ALIASED, text, why, Reason.ALIAS_SWITCHING)


def _holds_for_interrupted_rollouts(target: SecretTarget, context: Context) -> Iterator[Hold]:
    """Yield a hold for each service whose rollout keeps being interrupted by deploys.

    Each deploy moves the service back to the alias before it has proved the newest version.
    """
    newest = target.newest
    for (service_id, version_id), trial in context.memory.trials.items():
        service = context.swarm.service_by_id.get(service_id)
        if not (service and newest and newest.id == version_id) or newest.finished_rollout_to(
            service_id
        ):
            continue
        proof = context.rollout.bake_and_proof_seconds(service.may_be_unhealthy_after)
        if trial.earlier > max(proof, service.monitor) + context.rollout.timeout:
            message = (
                f"deploys send {service.name} back to the alias before it is verified on"
                f" {newest.docker_name}: stop them for one rollout"
            )
            yield Hold(secret=target.secret.name, reason=Reason.ALIAS_OUTDATED, message=message)


def _outdated_alias_hold(
    target: SecretTarget, aliases: AliasState, services: RolloutDecision, context: Context
) -> Hold | None:
    """Return the hold that says why a secret's aliases do not have the newest version; or None.

    This is for aliases that are not due to be switched, as while that version is not good yet.
    """
    if hold := _hold_until_version_is_good(target, aliases, services, context):
        return hold
    if services.users[target.secret.name]:
        return None  # a service's own hold reports a quarantine
    newest = target.newest
    if newest is None or newest == aliases.held or target.create:
        return None
    why = newest.quarantine_messages(*QuarantineCause).get("")  # the quarantine for all services
    if why is None:
        return None
    names = ", ".join(alias for _, alias in target.secret.aliases)
    message = f"the alias {names} does not have {newest.name}, which is set aside"
    reason = Reason.SET_ASIDE if newest.rolled_back else Reason.ALIAS_OUTDATED
    return Hold(secret=target.secret.name, reason=reason, message=f"{message}: {why}")


def _hold_until_version_is_good(
    target: SecretTarget, aliases: AliasState, services: RolloutDecision, context: Context
) -> Hold | None:
    """Return a hold if the aliases will get the newest version as soon as it is good; or None.

    All services must have that version already.
    """
    name = target.secret.name
    if aliases.held is None or not target.versions or target.hold or target.create:
        return None
    newest = target.versions[0]
    all_have_it = not any(
        obstacle_of(rollout, name) or is_advancing(rollout, name)
        for rollout in services.users[name]
    )
    if (
        newest == aliases.held
        or newest.is_rollout_complete
        or newest.quarantined
        or not all_have_it
        or databases_against_deploy_of(newest, target.databases, context.swarm)
    ):
        return None
    names = ", ".join(alias for _, alias in target.secret.aliases)
    message = f"the alias {names} does not have {newest.name.short} yet"
    if untried := services_with_untried_files(newest, target.secret, context.swarm):
        message += f": no task of {', '.join(untried)} has tried it"
        return Hold(secret=name, reason=Reason.ALIAS_OUTDATED, message=message)
    message += ", and gets it once all services have stayed up"
    return Hold(secret=name, reason=Reason.ALIAS_SWITCHING, message=message, waits=True)


class _AliasSwitch:
    """The checks and the action for switching one secret's aliases to a version."""

    def __init__(
        self,
        target: SecretTarget,
        aliases: AliasState,
        version: SecretVersion,
        rollouts: Mapping[str, ServiceRollout],
        context: Context,
    ) -> None:
        self._target = target
        self._aliases = aliases
        self._version = version
        self._rollouts = rollouts
        self._context = context
        self._swarm = context.swarm
        self._outdated_alias_ids = frozenset(alias.id for alias in aliases.outdated)

    def decide(self, updated: set[str]) -> Decision:
        """Return the action that switches the aliases, or the hold that says why the switch waits.

        Args:
            updated: Ids of the services that the bridge updates in this cycle.
        """
        hold = (
            self._missing_value_hold()
            or self._pause_or_window_hold()
            or self._hold_if_alias_in_use(updated)
            or self._hold_if_alias_is_only_copy()
        )
        if hold is None:
            aliases = self._aliases
            return self._plan_switch(self._version, aliases.outdated, aliases.unchanged)
        return (
            Decision(holds=(hold,), wake=(hold.until,) if hold.until else ())
            + self._recreate_missing_aliases()
        )

    def _missing_value_hold(self) -> Hold | None:
        target, lacking = self._target, self._aliases.lacking
        if unproven := target.unproven.get(self._version.id):
            return self._make_hold(unproven.message, waits=unproven.waits)
        if lacking and target.secret.leased:
            return self._make_hold(
                f"{lacking}; a new credential follows", waits=target.hold is None
            )
        if lacking:
            return self._make_hold(lacking, waits=False)
        needs_vault = self._aliases.missing or self._aliases.outdated
        document = self._context.vault.result_for(target.secret.source)
        if needs_vault and isinstance(document, Unreadable):
            return self._make_hold(document.message, waits=document.reason == Reason.LOOKING_AGAIN)
        return None

    def _pause_or_window_hold(self) -> Hold | None:
        """Return a hold if a pause or a closed rollout window delays the switch.

        Both apply to a switch as they do to a rollout, since the next deploy gives services the
        alias's new value.
        """
        is_first = len(self._target.all_versions) == 1
        if self._aliases.urgent and (self._version.is_rollout_complete or is_first):
            return None
        name, context = self._target.secret.name, self._context
        if pause := self._swarm.pause_of(name):
            return Hold(secret=name, reason=Reason.PAUSED, message=pause.text)
        opening = next_window_opening(context.rollout.windows, context.now)
        if opening is None or self._aliases.urgent or self._must_replace_alias_version_now():
            return None
        if is_approved_outside_windows(self._version, self._swarm):
            return None
        if self._version.is_rollout_complete and self._version.former_aliases:
            return None  # it only undoes a rollback, whose target may be revoked
        message = f"its alias is switched at {timestamp(opening)} (rollout.windows)"
        return Hold(secret=name, reason=Reason.WINDOW_CLOSED, message=message, until=opening)

    def _must_replace_alias_version_now(self) -> bool:
        held = self._aliases.held
        return held is not None and held.id in self._target.urgent

    def _hold_if_alias_in_use(self, updated: set[str]) -> Hold | None:
        if not self._outdated_alias_ids:
            return None
        if self._swarm.may_miss_references:
            return self._make_hold(
                "it waits for another read of the swarm", waits=not self._swarm.has_unparsed_objects
            )
        if users := services_using_aliases(self._aliases.outdated, self._swarm):
            held = [service for service in users if not self._is_rollout_advancing(service)]
            message = f"it is in the spec of {_service_names(held or users)}"
            return self._make_hold(message, waits=not held)
        hold = (
            self._hold_if_rollback_needs_alias(updated) or self._hold_if_tasks_have_adopted_alias()
        )
        if hold:
            return hold
        for version in self._target.all_versions:
            unrecorded = _aliases_missing_from_version_label(version, self._swarm)
            if self._outdated_alias_ids & unrecorded.keys():
                message = "the bridge has yet to label its present version"
                return self._make_hold(message, waits=True)
        return None

    def _hold_if_alias_is_only_copy(self) -> Hold | None:
        """Return a hold if the switch would remove a hand-made value that Vault may not have.

        `adopt` refuses such an alias. But an entry can get its `alias` after the adoption.
        """
        for alias in self._aliases.outdated:
            version = self._swarm.version_by_id.get(alias.id)
            is_unmatched = version and version.identity.is_hand_made and not version.same
            may_remove = MAY_REMOVE in self._swarm.secret_by_id[alias.id].labels
            if (is_unmatched or alias.version_id is None) and not may_remove:
                why = (
                    f"the switch would remove the hand-made {alias.name}, which Vault may not have"
                )
                remove = Shell(("docker", "secret", "rm", alias.name))
                steps = (
                    Step("give the entry another `alias`, and name that in the stack files"),
                    Step("remove it", remove, when="nobody needs its value any more"),
                )
                return replace(self._make_hold(why, waits=False), steps=steps)
        return None

    def _hold_if_rollback_needs_alias(self, updated: set[str]) -> Hold | None:
        services = self._services_with_alias_in_previous_spec()
        if busy := [s for s in services if s.id in updated or self._is_in_unrelated_update(s)]:
            overdue = [service for service in busy if self._has_update_timed_out(service)]
            message = f"Swarm may roll the update of {_service_names(overdue or busy)} back to it"
            return self._make_hold(message, waits=not overdue)
        if self._aliases.urgent or self._must_replace_alias_version_now():
            return None
        if failed := list(filter(self._has_failed_release, services)):
            message = f"the rollback of the failed release of {_service_names(failed)} needs it"
            return self._make_hold(message, waits=False)
        return None

    def _has_failed_release(self, service: Service) -> bool:
        if rollout := self._rollouts.get(service.id):
            return failed_release_of(rollout) is not None
        return failed_release(service, self._swarm, self._context.now) is not None

    def _hold_if_tasks_have_adopted_alias(self) -> Hold | None:
        """Return a hold if tasks still have a hand-made Docker secret that was adopted as an alias.

        The switch removes that Docker secret, and then nothing would show that those tasks still
        use its value. Once the new version is good, only tasks on a node that is down still delay
        the switch.
        """
        for alias in self._aliases.outdated:
            tasks = self._swarm.tasks_by_secret.get(alias.id, ())
            if not tasks or not (alias.is_a_version or self._swarm.is_hand_made_alias(alias.id)):
                continue
            is_on_down_node = any(task.lost for task in tasks)
            # A good version does not wait, since each deploy may start further such tasks.
            if is_on_down_node or not self._version.is_rollout_complete:
                return self._make_hold(
                    "tasks still have the adopted secret", waits=not is_on_down_node
                )
        return None

    def _is_rollout_advancing(self, service: Service) -> bool:
        rollout = self._rollouts.get(service.id)
        name = self._target.secret.name
        return rollout is not None and is_advancing(rollout, name)

    def _services_with_alias_in_previous_spec(self) -> list[Service]:
        """Return the services whose previous spec names an alias that the switch will remove.

        A rollback to that spec would fail afterwards. So the switch writes a label to each of these
        services, which makes Swarm overwrite the previous spec. A service is left out if that write
        would disturb its tasks.
        """
        by_id: dict[str, Service] = {}
        for alias_id in sorted(self._outdated_alias_ids):
            for service in self._swarm.services_by_previous_secret.get(alias_id, ()):
                by_id[service.id] = service
        return [
            service for service in by_id.values() if _is_safe_to_label_service(service, self._swarm)
        ]

    def _is_in_unrelated_update(self, service: Service) -> bool:
        """Return whether a service is in an update other than the rollout of the new version.

        The switch must wait for that update. The switch overwrites the service's previous spec, so
        Swarm could no longer roll the update back.
        """
        rollout = self._rollouts.get(service.id)
        changes = rollout.status.changes if rollout else ()
        is_ours = any(
            change.version == self._version and change.matches_task_template(service)
            for change in changes
        )
        return service.update in UPDATE_IN_PROGRESS and not is_ours

    def _has_update_timed_out(self, service: Service) -> bool:
        rollout = self._rollouts.get(service.id)
        return rollout is not None and rollout.update_overdue_at <= self._context.now

    def _recreate_missing_aliases(self) -> Decision:
        """Plan to recreate the aliases that an interrupted switch has removed.

        This is for a switch that cannot continue now. The missing aliases get the version that the
        secret's remaining aliases still hold. The alias of a field that this version lacks waits.
        """
        held = self._aliases.held
        if held is None or held == self._version or not self._missing_aliases_of(held):
            return EMPTY_DECISION
        if self._target.why_withheld(held) or why_value_unavailable(
            held, self._target, self._context
        ):
            return EMPTY_DECISION
        return self._plan_switch(held, (), ())

    def _missing_aliases_of(self, version: SecretVersion) -> list[tuple[str, str]]:
        files = version.as_stored_in_labels.files
        return [(file, name) for file, name in self._aliases.missing if file in files]

    def _plan_switch(
        self, version: SecretVersion, outdated: tuple[Alias, ...], unchanged: tuple[Alias, ...]
    ) -> Decision:
        secret = self._target.secret
        missing = self._missing_aliases_of(version)
        created = (*missing, *((alias.file, alias.name) for alias in outdated))
        names = ", ".join((*(name for _, name in created), *(alias.name for alias in unchanged)))
        why = (
            f"the alias {names} gets {version.name.docker_name or version.name.with_version_word()}"
        )
        action = SwitchAlias(
            secret=secret.name,
            version=version,
            write=self._target.readable_write_of(version, self._context.vault, self._context.now),
            content=secret.content.for_files(version.as_stored_in_labels.files),
            removes=outdated,
            creates=created,
            relabels=unchanged,
            previous_of=tuple(
                service.id for service in self._services_with_alias_in_previous_spec() if outdated
            ),
            urgent=self._aliases.urgent,
            reason=Reason.ALIAS_SWITCHING,
            why=why,
        )
        hold = Hold(secret=secret.name, reason=Reason.ALIAS_SWITCHING, message=why, waits=True)
        if backoff := backoff_of(action, self._context):
            hold = hold_for_backoff(secret.name, "", backoff)
        return Decision(chains=((action,),), holds=(hold,))

    def _make_hold(self, why: str, *, waits: bool) -> Hold:
        secret = self._target.secret
        names = ", ".join(name for _, name in secret.aliases)
        message = f"the alias {names} does not have {self._version.name.short} yet: {why}"
        if self._version.identity.is_hand_made:  # it has no number, and Docker gives no value back
            hand_made = self._version.docker_name
            message = f"the alias {names} cannot get the value of the hand-made {hand_made}: {why}"
        return Hold(
            secret=secret.name,
            reason=Reason.ALIAS_SWITCHING if waits else Reason.ALIAS_OUTDATED,
            message=message,
            waits=waits,
        )


def _is_safe_to_label_service(service: Service, swarm: SwarmView) -> bool:
    """Return whether the bridge can write a label to a service without disturbing its tasks.

    Such a write is a service update. It could run a job again, or disturb tasks that are waiting
    for a node or a health check. For a service in one of Swarm's job modes, the result is always
    False.
    """
    if swarm.has_no_node_for(service):
        return False  # after that write, Swarm would never place the tasks that wait for a node
    if swarm.history_of(service).is_start_first_awaiting_health():
        return False  # after that write, Swarm would stop the old task before the new one is up
    if service.is_job:
        return not service.update_would_rerun and service.kind != ServiceMode.JOB
    # It may be a server that exited with 0. A label starts no task, but resumes a paused update.
    return not (service.update_would_rerun and service.update in PAUSED)


def _service_names(services: Sequence[Service]) -> str:
    return ", ".join(sorted(service.name for service in services))


def _label_adopted_version_as_alias(target: SecretTarget, context: Context) -> Iterator[Annotate]:
    """Yield the write that labels an adopted version as an alias, if it has that alias's name."""
    names = {name for _, name in target.secret.aliases}
    for version in target.all_versions:
        is_alias = version.adopted and version.docker_name in names
        if is_alias and version.id not in context.swarm.alias_by_id:
            put = alias_labels(context.instance, version.secret, "", version.id)
            why = "it is the alias from now on"
            yield Annotate.for_version(version, reason=Reason.ALIAS_SWITCHING, why=why, put=put)


def _former_alias_warnings(targets: Sequence[SecretTarget], context: Context) -> Iterator[Hold]:
    """Yield a warning for each alias that is no longer configured, and so is never switched."""
    for secret in (target.secret for target in targets):
        for alias in context.swarm.aliases_of(context.instance, secret.name):
            if (alias.file, alias.name) not in secret.aliases:
                message = (
                    f"{alias.name} is no longer configured as an alias,"
                    " and keeps its version in use"
                )
                remove = Shell(("docker", "secret", "rm", alias.name))
                steps = (Step("remove it", remove, when="no stack names it"),)
                yield Hold(
                    secret=alias.secret, reason=Reason.ALIAS_UNMANAGED, message=message, steps=steps
                )


# --- a certificate and its key switch together (I18) ----------------------------------------------


def without_switches_that_break_pairs(
    switches: Mapping[str, Decision],
    targets: Sequence[SecretTarget],
    services: RolloutDecision,
    holds_so_far: Sequence[Hold],
    context: Context,
) -> dict[str, Decision]:
    """Return the decision on each secret's switch, with a hold in place of one that must wait."""
    result = dict(switches)
    aliased = (t for t in targets if t.secret.aliases and any(v.keys for v in t.all_versions))
    groups = group_by_key((key, t) for t in aliased for key in _group_keys(t, services))
    while True:
        held = {
            hold.secret: Decision(holds=(hold,))
            for group in groups.values()
            for hold in _holds_in_group(group, result, services, holds_so_far, context.swarm)
        }
        for hold in _holds_to_keep_writes_whole(result, services):
            held.setdefault(hold.secret, Decision(holds=(hold,)))
        if not held:
            return result
        result |= held  # that may leave a half alone in another group


def _holds_to_keep_writes_whole(
    switches: Mapping[str, Decision], services: RolloutDecision
) -> Iterator[Hold]:
    """Hold a switch while a service's other field of the same write must keep its former alias.

    A deploy would otherwise give that service a new user with the old password.
    """
    going = {name for name, decision in switches.items() if decision.chains}
    for name in sorted(going):
        if services.aliases[name].urgent:
            continue
        for rollout in services.users[name]:
            writes = _writes_lacking_in_alias(name, rollout, services)
            waits = any(
                h.secret == name and h.reason == Reason.WAITING_FOR_TURN for h in rollout.holds
            )
            for other in sorted(rollout.bindings.keys() - going):
                if writes and writes & _writes_lacking_in_alias(
                    other, rollout, services, is_awaited=waits
                ):
                    yield _hold_for_other_alias(name, other, switches, services)


def _writes_lacking_in_alias(
    name: str, rollout: ServiceRollout, services: RolloutDecision, *, is_awaited: bool = False
) -> set[Write]:
    """Include a write that is set aside, if it has failed or the service waits for it."""
    aliases, binding = services.aliases.get(name), rollout.bindings[name]
    if not (aliases and aliases.held and binding.wanted):
        return set()
    newest = next(iter(binding.target.versions), binding.wanted)
    counts = is_awaited or newest.is_quarantined_for(rollout.service.id, *FAILURE_CAUSES)
    return writes_between(
        aliases.held, newest if counts else binding.wanted, binding.target.all_versions
    )


def _hold_for_other_alias(
    name: str, other: str, switches: Mapping[str, Decision], services: RolloutDecision
) -> Hold:
    is_held = other in switches and not all(hold.waits for hold in switches[other].holds)
    is_stuck = any(obstacle_of(r, other) for r in services.users[other])
    message = f"its alias is switched together with that of {other}, which the same write changed"
    if not (is_held or is_stuck):
        return Hold(secret=name, reason=Reason.ALIAS_SWITCHING, message=message, waits=True)
    status = Shell(("vault-bridge", "status", other), only_shows=True)
    steps = (Step(f"see what holds {other}", status),)
    return Hold(secret=name, reason=Reason.ALIAS_OUTDATED, message=message, steps=steps)


def _holds_in_group(
    group: Sequence[SecretTarget],
    switches: Mapping[str, Decision],
    services: RolloutDecision,
    holds: Sequence[Hold],
    swarm: SwarmView,
) -> list[Hold]:
    targets = {target.secret.name: target for target in group}
    due = [name for name in targets if name in switches]
    actions = (action for name in due for chain in switches[name].chains for action in chain)
    files = {
        (name, alias.file): version
        for name in targets
        for alias in services.aliases[name].present
        if (version := swarm.version_by_id.get(alias.version_id or ""))
    }
    return holds_to_keep_pairs(
        files,
        {action.secret: action.version for action in actions if isinstance(action, SwitchAlias)},
        upcoming={name: services.aliases[name].due for name in due},
        targets=targets,
        holds=holds,
        swarm=swarm,
    )


def _group_keys(target: SecretTarget, services: RolloutDecision) -> Iterator[Hashable]:
    """Yield what suggests that a deploy uses two secrets together: a service, or a path."""
    yield target.secret.source
    listed = (mapping.service for mapping in target.secret.services)
    users = (rollout.service.name for rollout in services.users[target.secret.name])
    if names := dict.fromkeys((*listed, *users)):
        yield from names
    elif held := services.aliases[target.secret.name].held:
        # Its stack is removed, so only the keys show what the next deploy will use together.
        yield from (("public key", key) for key in sorted(lone_halves(held.keys)))

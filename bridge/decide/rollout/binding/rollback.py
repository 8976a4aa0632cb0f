"""Chooses the rollback target for a service that must leave its version.

Say that `api` was rolled from `db_v1` to `db_v2`, and fails. The rollout record on `db_v2` holds
the former references, the baseline, so `api` returns to `db_v1`. Swarm's PreviousSpec is not used:
Swarm's own rollback clears it, and any write replaces it.

A retired or expired credential is never a rollback target, nor is a version that was destroyed or
declared unused (I15).
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from bridge.decide.versions.rollback_targets import rollback_argument_for, rollback_targets
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.withheld import HandoutPurpose, VersionFacts, withholding_cause
from bridge.model.advice.step import (
    Command,
    Step,
    Steps,
)
from bridge.model.advice.table import (
    ROTATE,
    USUAL_STEPS,
    rollback_to_withheld_step,
    steps_to_fix_service_first,
)
from bridge.model.reasons import Reason
from bridge.model.stored.marks import (
    FAILURE_CAUSES,
    VERSION_ID_KEY,
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    RollRecord,
    version_ids_in_references,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView

References = tuple[Mapping[str, Any], ...]


@dataclass(frozen=True, slots=True)
class Rollback:
    """A rollback that a service needs, with its reason and its target.

    If both ``version`` and ``restore`` are None, there is nothing to roll back to.

    Attributes:
        why: The reason why the service must leave its version.
        version: The rollback target, if that is a version.
        restore: The secret references from before the rollout, if the rollback returns to them.
            They are restored exactly, because Swarm keeps the old tasks running only if the
            service's spec equals their spec again.
    """

    why: str
    version: SecretVersion | None = None
    restore: References | None = None


@dataclass(frozen=True, slots=True)
class _RollbackInput:
    """The input of the rules that choose a rollback target for one secret of one service.

    ``record`` is that of the rollout which is to be undone, if it has one.
    """

    service: Service
    target: SecretTarget
    current: SecretVersion
    swarm: SwarmView
    record: RollRecord | None

    def runs_on(self, version: SecretVersion) -> bool:
        """Return whether a task of the service runs on a version."""
        tasks = self.swarm.tasks_by_service.get(self.service.id, ())
        return any(task.running and version.id in task.secret_ids for task in tasks)

    def quarantine_cause(self, version: SecretVersion) -> QuarantineCause | None:
        mark = version.quarantines.get(self.service.id)
        return mark.by if mark else None

    def older_usable_versions(self) -> list[SecretVersion]:
        """Return the older versions that the service may be rolled back to, best first.

        Newer versions come before older ones, and versions that have failed come last.
        """
        return rollback_targets(
            self.target.versions, self.current, HandoutPurpose.ROLLBACK, self.facts_of
        )

    def facts_of(self, version: SecretVersion) -> VersionFacts:
        """Return what is known about a version and this service, such as whether it had it before.

        The rules for withheld versions use this to decide whether a rollback may go there.
        """
        was_baseline = self.record is not None and version.id in self.record.baseline_ids
        return replace(
            self.target.facts_of(version),
            service_id=self.service.id,
            service_had_it=was_baseline or version.has_baked(self.service.id),
            is_newer=version in self.target.versions and self.current.order < version.order,
        )


def _usable_baseline(case: _RollbackInput) -> References | None:
    """Return the secret references from before the open rollout, if the service may have them.

    An empty tuple is a valid result: the service had no file of the secret before the rollout.

    Return None if the open rollout is itself a rollback, or if the references cannot be restored.
    Also return None if their version is ruled out: it is withheld or invalid, it was blamed for a
    failure of the service, or an operator has rolled it back.
    """
    target = case.target
    record = case.record
    if record is None or record.is_rollback or record.baseline_ids & target.retired_ids:
        return None
    unusable = (version for version in target.versions if version.id in target.retired_ids)
    if not record.before and any(version.has_baked(case.service.id) for version in unusable):
        return None  # it has run with the file since, and a rollback must not take that away (I3)
    for version in target.versions:
        is_blamed = case.quarantine_cause(version) not in (None, QuarantineCause.SERVICE)
        if version.id in record.baseline_ids and (is_blamed or version.rolled_back):
            return None
    return _restorable_references(record.before, case)


def _restorable_references(recorded: References, case: _RollbackInput) -> References | None:
    """Return the references in ``recorded``, adjusted so that each names an existing secret.

    A reference to a removed Docker secret is pointed at another Docker secret with the same value.
    Return None if there is no such substitute. Also return None if the service's spec already has
    the substitute, since the rollback would then change nothing.
    """
    references = tuple(_redirect_reference_if_secret_removed(ref, case.swarm) for ref in recorded)
    ids = {reference["SecretID"] for reference in references}
    if not all(map(case.swarm.exists, ids)):
        return None
    if references != recorded and ids <= case.service.docker_ids:
        return None  # the rollout replaced a removed Docker secret by this very one
    return references


def _redirect_reference_if_secret_removed(
    reference: Mapping[str, Any], swarm: SwarmView
) -> Mapping[str, Any]:
    """Return the reference; if its Docker secret was removed, point it at one with the same value.

    A reference to an alias that has since been switched gets the version that the alias held. A
    reference to a removed version gets the alias that still holds its value.
    """
    secret_id = reference["SecretID"]
    version = swarm.version_by_id.get(reference.get(VERSION_ID_KEY, secret_id))
    if version is None or swarm.exists(secret_id):
        return reference
    file_of = {stored.id: file for file, stored in version.files.items()}
    file = version.available_files.get({**file_of, **version.former_aliases}.get(secret_id, ""))
    if file is None:
        return reference
    return {**reference, "SecretID": file.id, "SecretName": file.name, VERSION_ID_KEY: version.id}


def _baseline_if_vault_lacks_its_versions(case: _RollbackInput) -> References | None:
    """Return the baseline as the rollback target if Vault no longer has its versions; else None.

    That happens after a restore of Vault, or after the secret's path has changed. The baseline is
    then safer than the older versions that Vault does have, which may have been revoked long ago.
    """
    baseline, gone = _usable_baseline(case), {version.id for version in case.target.others}
    return baseline if baseline and version_ids_in_references(baseline) <= gone else None


def _older_version_still_running(case: _RollbackInput) -> SecretVersion | None:
    """Return an older version that some tasks still run, as the rollback target; else None.

    This is for a service whose new tasks cannot start. A rollback to any other version would need
    new tasks too.
    """
    return next(filter(case.runs_on, case.older_usable_versions()), None)


def _baseline_version(case: _RollbackInput) -> SecretVersion | None:
    ids = version_ids_in_references(_usable_baseline(case) or ())
    return next((version for version in case.older_usable_versions() if version.id in ids), None)


def _older_version_if_baseline_unusable(case: _RollbackInput) -> SecretVersion | None:
    """Return the best older version as the rollback target, if the baseline is not suitable.

    The baseline is not suitable if ``_usable_baseline`` rejects it, or if it would take away a file
    that the service has had before. Return None if the baseline is suitable, or if the open rollout
    is already a rollback.
    """
    service_id, baseline = case.service.id, _usable_baseline(case)
    if baseline:
        return None
    had_file = any(
        v.finished_rollout_to(service_id) or v.has_baked(service_id)
        for v in case.target.all_versions
    )
    if baseline == () and not had_file:
        return None  # the service has never had the file, so it can go without
    if case.current.records[service_id].is_rollback:
        return None  # a blocked rollback goes no further
    return next(iter(case.older_usable_versions()), None)


def _newest_allowed_version(case: _RollbackInput) -> SecretVersion | None:
    return case.target.version_for_service(case.service.id)


def _older_good_version(case: _RollbackInput) -> SecretVersion | None:
    return case.target.good_version_before(case.current, case.service.id)


def _good_version_quarantined_for_service_fault(case: _RollbackInput) -> SecretVersion | None:
    """Return a good version that is set aside only because the service itself seemed at fault.

    Say that `api` fails on `db_v2`, and the bridge rolls it back to the good `db_v1`. Tasks fail
    there too, so Swarm undoes that update, and `api` has `db_v2` again. `db_v1` is now set aside
    for `api`, but is still its rollback target. Return None if there is no such version.
    """
    current = case.current
    mark = current.quarantine_for(case.service.id)
    if mark and mark.by == QuarantineCause.OPERATOR:
        return None  # the version that the operator chose would fail again
    if mark and mark.by == QuarantineCause.SERVICE and current.is_rollout_complete:
        return None  # the service would alternate between two such versions for ever
    others = (
        v for v in case.target.versions if v != current and v.id not in case.target.retired_ids
    )
    good = (v for v in others if v.is_rollout_complete and not v.is_quarantined_for_all)
    return next((v for v in good if case.quarantine_cause(v) == QuarantineCause.SERVICE), None)


_Rules = Iterable[Callable[[_RollbackInput], SecretVersion | References | None]]

TARGET_RULES_WHEN_BLOCKED: _Rules = (
    _baseline_if_vault_lacks_its_versions,
    _older_version_still_running,
    _baseline_version,
    _older_version_if_baseline_unusable,
    _usable_baseline,
)
TARGET_RULES_WHEN_QUARANTINED: _Rules = (
    _baseline_if_vault_lacks_its_versions,
    _newest_allowed_version,
    _good_version_quarantined_for_service_fault,
    _usable_baseline,
)
_TARGET_RULES_WHEN_FAILED_ELSEWHERE: _Rules = (
    _baseline_if_vault_lacks_its_versions,
    _baseline_version,
    _older_good_version,
    _usable_baseline,
)


def rollback_target(
    service: Service, target: SecretTarget, current: SecretVersion, swarm: SwarmView
) -> Rollback | None:
    """Return the rollback that the service needs; None if it may stay, or roll forward.

    The first rule that finds a rollback target decides. If the service must leave a quarantined
    version and has nowhere to go, the ``Rollback`` has no target.
    """
    if not (current.quarantined or current.blocked) or current not in target.versions:
        return None
    block = current.blocked_rollout_to(service.id)
    mark = current.quarantine_for(service.id)
    if mark and current.id in target.ids_quarantined_by_adoption(service.id):
        mark = None  # somebody has given the service this version on purpose
    if mark is None and (failure := _failure_elsewhere_to_avoid(service, current, swarm)):
        record = current.record_of_unproved_rollout(service.id)  # without tasks, it closed at once
        case = _RollbackInput(service, target, current, swarm, record)
        return _rollback_from_version_that_failed_elsewhere(
            _without_withheld_versions(case), failure
        )
    if not (block or mark):
        return None
    record = current.open_rollout_record(service.id)
    case = _without_withheld_versions(_RollbackInput(service, target, current, swarm, record))
    return _rollback_from_blocked_or_quarantined_version(case, block, mark)


def rollback_to_baseline(
    service: Service, target: SecretTarget, current: SecretVersion, swarm: SwarmView
) -> Rollback | None:
    """Return the rollback that undoes an open rollout without a verdict, if there is a way back."""
    case = _RollbackInput(service, target, current, swarm, current.open_rollout_record(service.id))
    why = "no task has come up on it yet, and a newer version is waiting"
    return _rollback_from_first_matching_rule(
        [_baseline_version], _without_withheld_versions(case), why
    )


def _rollback_from_blocked_or_quarantined_version(
    case: _RollbackInput, block: BlockedRollout | None, mark: Quarantine | None
) -> Rollback | None:
    service, target, current = case.service, case.target, case.current
    if block and block.is_rollback and case.record:
        rollback = _rollback_from_first_matching_rule(TARGET_RULES_WHEN_BLOCKED, case, block.why)
        # If only some new tasks cannot start, the others must not get an expiring credential.
        is_expiring = rollback and rollback.version and rollback.version.id in target.urgent
        if rollback and not (is_expiring and case.runs_on(current)):
            return rollback
    if (
        mark is None
        or is_suspect_being_tried_alone(current, service.id)
        or _may_stay_or_roll_forward(case)
    ):
        return None
    if rollback := _rollback_from_first_matching_rule(
        TARGET_RULES_WHEN_QUARANTINED, case, mark.why
    ):
        return rollback
    if target.suspect_version_to_try(service.id) not in (None, current):
        return None  # without a rollback target, the suspect may be the only cure
    return Rollback(mark.why)  # the service must leave its version, and cannot


def _without_withheld_versions(case: _RollbackInput) -> _RollbackInput:
    """Add the withheld versions to the ids in ``ended``, which the rules skip (I15)."""
    service_id, target, current = case.service.id, case.target, case.current
    others = [version for version in target.all_versions if version != current]
    ids = {v.id for v in others if withholding_cause(v, HandoutPurpose.ROLLBACK, case.facts_of(v))}
    # A service at 0 may have had a failed version in its spec, but has not shown that it works.
    ids |= {v.id for v in others if _failure_elsewhere_to_avoid(case.service, v, case.swarm)}
    wanted = target.suspect_version_to_try(service_id) or target.version_for_service(service_id)
    if wanted and wanted.id in ids:
        # No rollout takes the service forward, and a rollback to a candidate would pass no gate.
        ids |= {
            v.id
            for v in target.versions
            if current.order < v.order and not v.is_quarantined_for_all
        }
    return replace(case, target=replace(target, retired_ids=target.retired_ids | ids))


def _failure_elsewhere_to_avoid(
    service: Service, current: SecretVersion, swarm: SwarmView
) -> str | None:
    """Describe the failure on another service for which a service at 0 must leave its version.

    Only a service that has baked on a failed version keeps it. One that has tasks gets a verdict of
    its own. The result is None for a job that an update would run.
    """
    if service.desired_tasks or service.update_would_rerun:
        return None
    if current.is_rollout_complete or current.has_baked(service.id):
        return None
    for service_id, why in current.quarantine_messages(QuarantineCause.FAILURE).items():
        other = swarm.service_by_id.get(service_id)
        return f"it failed on {other.name if other else 'another service'}: {why}"
    return None


def _rollback_from_version_that_failed_elsewhere(case: _RollbackInput, why: str) -> Rollback | None:
    newest = _newest_allowed_version(case)
    has_newer = newest is not None and case.current.order < newest.order
    if has_newer and case.current.keys:
        return None  # the other half of a pair may have no way back, so the newer version is first
    # This restarts no task, so it does not wait to see whether a newer version may follow at once.
    rollback = _rollback_from_first_matching_rule(_TARGET_RULES_WHEN_FAILED_ELSEWHERE, case, why)
    if rollback or has_newer:
        return rollback
    return Rollback(why)


def _rollback_from_first_matching_rule(
    rules: _Rules, case: _RollbackInput, why: str
) -> Rollback | None:
    for rule in rules:
        choice = rule(case)
        if isinstance(choice, SecretVersion):
            baseline = _usable_baseline(case)
            return Rollback(
                why,
                choice,
                baseline if version_ids_in_references(baseline or ()) == {choice.id} else None,
            )
        if choice is not None:
            return Rollback(why, restore=choice)
    return None


def _may_stay_or_roll_forward(case: _RollbackInput) -> bool:
    """Return whether the service needs no rollback: it may keep its version, or get a newer one.

    It may keep even a quarantined version in one case. An operator rolled back from v2 to v1, the
    service failed on v1, and so it has returned to v2.
    """
    newest = _newest_allowed_version(case)
    newer = (
        newest is not None
        and newest.order >= case.current.order
        and not newest.is_quarantined_for_all
    )
    return newer or newest == case.current


def is_suspect_being_tried_alone(version: SecretVersion, service_id: str) -> bool:
    """Return whether the service is right now trying this suspect version, with no other change.

    A suspect gets only one such try, and any further update of the service would cut it short.
    """
    mark = version.quarantine_for(service_id)
    return bool(
        mark
        and mark.by == QuarantineCause.SUSPECT
        and mark.tried
        and version.open_rollout_record(service_id)
    )


def awaits_verdict_on_suspect(version: SecretVersion, service: Service) -> bool:
    """Return whether the service is trying a suspect alone, and that try can still give a verdict.

    It cannot once somebody else has changed the service's task template, because that change could
    be the cause of a failure too. A newer version then need not wait for the try to end.
    """
    record = version.open_rollout_record(service.id)
    is_intact = record is not None and service.matches_template_hash(record.template_hash)
    return is_intact and is_suspect_being_tried_alone(version, service.id)


def no_rollback_target_message(
    service: Service, target: SecretTarget, current: SecretVersion, why: str
) -> str:
    """Return the message for a service that must leave its version, but has no rollback target."""
    message = f"{current.docker_name} is set aside ({why}), and there is no other version"
    for version in target.versions:
        mark = version.quarantines.get(service.id)
        if version != current and mark and mark.by != QuarantineCause.OPERATOR:
            message += f" that works: {service.name} failed on {version.docker_name} ({mark.why})"
            break
    if former := _withheld_former_version(target, current):
        message += f"; {target.why_withheld(former)}"
    return message


def steps_without_rollback_target(
    service: Service, target: SecretTarget, current: SecretVersion
) -> Steps:
    """Return the advice for a service that must leave its version, and has no rollback target."""
    remedies = USUAL_STEPS[Reason.NO_WAY_BACK]
    if may_service_itself_be_at_fault(service.id, target, current):
        # Another value would restart the other services, and end the same way.
        remedies = steps_to_fix_service_first(service.name)
    steps = (*steps_to_undo_rollback(target, service.id), *remedies)
    if former := _withheld_former_version(target, current):
        steps += (rollback_to_withheld_step(former.docker_name),)
    return tuple(dict.fromkeys(steps))


def may_service_itself_be_at_fault(
    service_id: str, target: SecretTarget, version: SecretVersion
) -> bool:
    """Return whether the service failed on this version, but may itself be at fault.

    Another version would then probably fail too.
    """
    mark = version.quarantines.get(service_id)
    if mark is None or mark.by not in FAILURE_CAUSES:
        return False
    if mark.by != QuarantineCause.FAILURE:
        return True  # the verdict itself doubts that the version is the cause
    for other in (other for other in target.versions if other != version):
        if other.is_quarantined_for(service_id, QuarantineCause.SERVICE):
            return True  # it has not worked since a failure that was probably its own
        if other.has_baked(service_id):
            return False
    return True  # it has never worked


def _withheld_former_version(target: SecretTarget, current: SecretVersion) -> SecretVersion | None:
    """Return an older version that is withheld but has not failed; None if there is none.

    The bridge does not roll back to such a version by itself, but an operator may.
    """
    older = (v for v in target.versions if v.order < current.order and target.why_withheld(v))
    sound = (v for v in older if not (v.quarantined or v.id in target.retired_ids or v.is_gone))
    return next(sound, None)


def step_to_restore_former_version(target: SecretTarget, service_id: str) -> Step | None:
    """Return the advice to undo an operator's rollback with `rollback --to <former version>`.

    The usual way to undo a rollback is `resume`, but that may also let a newer version roll out.
    `rollback --to` brings back just the version that was in use before the rollback. Return None if
    `resume` is enough, or if there is no version to return to.
    """
    good = (v for v in target.rolled_back if v.is_rollout_complete and not target.why_withheld(v))
    former = target.version_before_rollback(service_id) or next(good, None)
    if former is None:
        return None
    # A rollback keeps out earlier writes too, which may not be mirrored yet.
    may_hide_a_write = any(version.rollback for version in target.versions)
    if former == target.rolled_back[0] and not may_hide_a_write:
        return None
    text = f"keep all services on {former.docker_name}, and newer versions out"
    return Step(text, Command("rollback", to=rollback_argument_for(former, target.versions)))


def steps_to_undo_rollback(target: SecretTarget, service_id: str) -> Steps:
    """Return the advice on how to undo an operator's rollback, if there was one."""
    if step := step_to_restore_former_version(target, service_id):
        return (step,)
    for version in target.versions:
        mark = version.quarantines.get(service_id)
        if version.rolled_back or (mark and mark.by == QuarantineCause.OPERATOR):
            if version.id in target.retired_ids:
                return (ROTATE,)
            return (
                Step(f"let it have {version.docker_name} again", Command("resume")),
                Step("give it another version", Command("rollback", to="N")),
            )
    return ()

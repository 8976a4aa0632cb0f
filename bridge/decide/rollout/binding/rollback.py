"""The rollback target: where a service goes when it must leave its version.

No PreviousSpec is needed: Swarm's own rollback leaves none, and any write replaces it. The baseline
is the references in the roll record. A retired or expired credential is never a target, nor is a
version that was destroyed or declared unused (I15).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from bridge.decide.versions.commands import to_option
from bridge.decide.versions.rollback_targets import rollback_targets
from bridge.decide.versions.target import Target
from bridge.decide.versions.withheld import Facts, Purpose, withheld
from bridge.former_paths import retired_names
from bridge.model.advice.step import (
    Command,
    Step,
    Steps,
)
from bridge.model.advice.table import ROTATE, USUAL_STEPS, return_by_name, service_first
from bridge.model.reasons import Reason
from bridge.model.stored.marks import FAILURES, OF, By, Quarantine, versions_in
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView

References = tuple[Mapping[str, Any], ...]


@dataclass(frozen=True, slots=True)
class Rollback:
    """A rollback that is due. Without ``version`` and ``restore`` the service has nowhere to go.

    Attributes:
        why: The reason why the service must leave its version.
        version: The rollback target, if that is a version.
        restore: The recorded references. The engine keeps tasks only if their whole spec returns.
    """

    why: str
    version: SecretVersion | None = None
    restore: References | None = None


@dataclass(frozen=True, slots=True)
class _Case:
    service: Service
    target: Target
    current: SecretVersion
    swarm: SwarmView

    @property
    def service_id(self) -> str:
        return self.service.id

    def marked_by(self, version: SecretVersion) -> By | None:
        mark = version.asides.get(self.service_id)
        return mark.by if mark else None

    def older(self) -> list[SecretVersion]:
        """Return the older versions that the service may have: newest first, failed ones last."""
        return rollback_targets(self.target.mirrors, self.current, Purpose.ROLLBACK, self.facts_of)

    def facts_of(self, version: SecretVersion) -> Facts:
        """Return the facts about a version as this service's rollback target."""
        record = self.current.open_record(self.service_id)
        was_baseline = record is not None and version.id in record.before_ids
        return replace(
            self.target.facts_of(version),
            service_id=self.service_id,
            had_it=was_baseline or version.has_baked(self.service_id),
            is_newer=version in self.target.mirrors and self.current.order < version.order,
        )


def ids_of(references: References | None) -> frozenset[str]:
    """Return the ids of the versions that references name."""
    return versions_in(references or ())


def _baseline(case: _Case) -> References | None:
    """Choose the recorded references, unless the service or an operator has rejected them since.

    An empty tuple is a target too: the service had no file before the rollout.
    """
    target = case.target
    record = case.current.open_record(case.service_id)
    if record is None or record.back or record.before_ids & target.ended:
        return None
    unusable = (version for version in target.mirrors if version.id in target.ended)
    if not record.before and any(version.has_baked(case.service_id) for version in unusable):
        return None  # it has run with the file since, and a rollback must not take that away (I3)
    for version in target.mirrors:
        if version.id not in record.before_ids:
            continue
        if version.rolled_back or case.marked_by(version) not in (None, By.SERVICE):
            return None  # it was rejected; a mark that blames the service does not count
    return _restorable(record.before, case)


def _restorable(recorded: References, case: _Case) -> References | None:
    """Return recorded references as the engine accepts them now; None if they are no way back."""
    references = tuple(_existing_reference(ref, case.swarm) for ref in recorded)
    ids = {reference["SecretID"] for reference in references}
    if not all(map(case.swarm.exists, ids)):
        return None
    if references != recorded and ids <= case.service.docker_ids:
        return None  # the rollout replaced a removed Docker secret by this very one
    return references


def _existing_reference(reference: Mapping[str, Any], swarm: SwarmView) -> Mapping[str, Any]:
    """Point a recorded reference to a removed Docker secret at another one with the same bytes.

    That is the version after a switch of its alias, and the alias after a removal of the version.
    """
    secret_id = reference["SecretID"]
    version = swarm.mirror_by_id.get(reference.get(OF, secret_id))
    if version is None or swarm.exists(secret_id):
        return reference
    file_of = {stored.id: file for file, stored in version.files.items()}
    file = version.available.get({**file_of, **version.former_aliases}.get(secret_id, ""))
    if file is None:
        return reference
    return {**reference, "SecretID": file.id, "SecretName": file.name, OF: version.id}


def _baseline_gone_from_vault(case: _Case) -> References | None:
    """Choose a baseline that Vault has lost to a restore, or that came from a former path.

    The older versions that Vault does have may have been revoked long ago.
    """
    baseline, gone = _baseline(case), {version.id for version in case.target.others}
    return baseline if baseline and ids_of(baseline) <= gone else None


def _running_version(case: _Case) -> SecretVersion | None:
    """Choose a version that tasks still run on: any other needs new tasks, which cannot start."""
    tasks = case.swarm.tasks_by_service.get(case.service_id, ())
    for version in case.older():
        if any(task.running and version.id in task.secret_ids for task in tasks):
            return version
    return None


def _baseline_version(case: _Case) -> SecretVersion | None:
    ids = ids_of(_baseline(case))
    return next((version for version in case.older() if version.id in ids), None)


def _older_version(case: _Case) -> SecretVersion | None:
    """Choose the best older version if the baseline is unusable, or lacks the file."""
    service_id, baseline = case.service_id, _baseline(case)
    if baseline:
        return None
    had_file = any(v.rolled(service_id) or v.has_baked(service_id) for v in case.target.own)
    if baseline == () and not had_file:
        return None  # the service has never had the file, so it can go without
    if case.current.records[service_id].back:
        return None  # a blocked rollback goes no further
    return next(iter(case.older()), None)


def _newest_allowed(case: _Case) -> SecretVersion | None:
    return case.target.for_service(case.service_id)


def _good_version_it_was_unhealthy_on(case: _Case) -> SecretVersion | None:
    """Choose a good version on which only the service was at fault.

    Swarm may take the bridge's rollback for a failed update, and return to the version that failed.
    """
    current = case.current
    mark = current.aside_for(case.service_id)
    if mark and mark.by == By.OPERATOR:
        return None  # the version that the operator chose would fail again
    if mark and mark.by == By.SERVICE and current.may_be_followed:
        return None  # the service would alternate between two such versions for ever
    for version in case.target.mirrors:
        if version == current or version.withdrawn or version.id in case.target.ended:
            continue
        if version.may_be_followed and case.marked_by(version) == By.SERVICE:
            return version
    return None


_Rules = Iterable[Callable[[_Case], SecretVersion | References | None]]

WHEN_BLOCKED: _Rules = (
    _baseline_gone_from_vault,
    _running_version,
    _baseline_version,
    _older_version,
    _baseline,
)
WHEN_QUARANTINED: _Rules = (
    _baseline_gone_from_vault,
    _newest_allowed,
    _good_version_it_was_unhealthy_on,
    _baseline,
)


def rollback_target(
    service: Service, target: Target, current: SecretVersion, swarm: SwarmView
) -> Rollback | None:
    """Return the rollback that is due, by the first rule that has a target.

    None if the service may stay, or move forward.
    """
    block, mark = current.block_for(service.id), _quarantine_to_follow(current, service, target)
    if not (block or mark) or current not in target.mirrors:
        return None
    # The rules skip the ids in ``ended``, so the withheld versions are added there (I15).
    case = _Case(service, target, current, swarm)
    target = replace(target, ended=target.ended | _withheld_ids(case))
    case = replace(case, target=target)
    is_open = current.is_rolling_to(service.id)
    if block and block.back and is_open:
        rollback = _first_match(WHEN_BLOCKED, case, block.why)
        if rollback and not _would_lock_out(rollback, case):
            return rollback
    if mark is None or is_tried_alone(current, service.id) or _may_move_forward(case):
        return None
    if rollback := _first_match(WHEN_QUARANTINED, case, mark.why):
        return rollback
    if target.suspect_for(service.id) not in (None, current):
        return None  # without a rollback target, the suspect may be the only cure
    return Rollback(mark.why)  # the service must leave its version, and cannot


def _quarantine_to_follow(
    current: SecretVersion, service: Service, target: Target
) -> Quarantine | None:
    """Return the quarantine because of which a service must leave its version, if any."""
    mark = current.aside_for(service.id)
    if mark and current.id in target.adoption_marks_for(service.id):
        return None  # somebody has given the service this version on purpose
    return mark


def _would_lock_out(rollback: Rollback, case: _Case) -> bool:
    """Return whether a rollback moves running tasks to a credential that is about to expire.

    One node may lack the room or the image, while the others work on the new credential.
    """
    if rollback.version is None or rollback.version.id not in case.target.urgent:
        return False
    tasks = case.swarm.tasks_by_service.get(case.service_id, ())
    return any(task.running and case.current.id in task.secret_ids for task in tasks)


def _withheld_ids(case: _Case) -> set[str]:
    """Return the ids of the versions to which a service may not be rolled back."""
    service_id, target, current = case.service_id, case.target, case.current
    others = (version for version in target.own if version != current)
    ids = {v.id for v in others if withheld(v, Purpose.ROLLBACK, case.facts_of(v))}
    wanted = target.suspect_for(service_id) or target.for_service(service_id)
    if wanted and wanted.id in ids:
        # No rollout takes the service forward, and a rollback to a candidate would pass no gate.
        ids |= {v.id for v in target.mirrors if current.order < v.order and not v.withdrawn}
    return ids


def _first_match(rules: _Rules, case: _Case, why: str) -> Rollback | None:
    for rule in rules:
        choice = rule(case)
        if isinstance(choice, SecretVersion):
            baseline = _baseline(case)
            return Rollback(why, choice, baseline if ids_of(baseline) == {choice.id} else None)
        if choice is not None:
            return Rollback(why, restore=choice)
    return None


def _may_move_forward(case: _Case) -> bool:
    """Return whether the service has a newer version to go to, or may stay on its own.

    It may stay if it has returned to that version after an operator's rollback failed.
    """
    newest = _newest_allowed(case)
    newer = newest is not None and newest.order >= case.current.order and not newest.withdrawn
    return newer or newest == case.current


def is_tried_alone(version: SecretVersion, service_id: str) -> bool:
    """Return whether a suspect's one try is running; any write would replace that update."""
    mark = version.aside_for(service_id)
    return bool(mark and mark.by == By.SUSPECT and mark.tried and version.open_record(service_id))


def awaits_verdict_of_try(version: SecretVersion, service: Service) -> bool:
    """Return whether a suspect is being tried alone, and that can still end in a verdict.

    Once somebody has changed the service, no failure counts. A newer version must not wait for one.
    """
    record = version.open_record(service.id)
    is_intact = record is not None and service.has_frame(record.frame)
    return is_intact and is_tried_alone(version, service.id)


def no_target_message(service: Service, target: Target, current: SecretVersion, why: str) -> str:
    """Explain that a service has no rollback target."""
    message = f"{current.docker_name} is set aside ({why}), and there is no other version"
    for version in target.mirrors:
        mark = version.asides.get(service.id)
        if version != current and mark and mark.by != By.OPERATOR:
            message += f" that works: {service.name} failed on {version.docker_name} ({mark.why})"
            break
    if former := _withheld_former(target, current):
        message += f"; {target.why_withheld(former)}"
    return message


def steps_without_target(service: Service, target: Target, current: SecretVersion) -> Steps:
    """Return the steps for a service that must leave its version, and has no rollback target."""
    remedies = USUAL_STEPS[Reason.NO_WAY_BACK]
    if may_be_broken(service.id, target, current):
        # Another value would restart the other services, and end the same way.
        remedies = service_first(service.name)
    steps = (*undo_steps(target, service.id), *remedies)
    if former := _withheld_former(target, current):
        steps += (return_by_name(former.docker_name),)
    return tuple(dict.fromkeys(steps))


def may_be_broken(service_id: str, target: Target, version: SecretVersion) -> bool:
    """Return whether a service has failed on a version, and may well fail on any other."""
    mark = version.asides.get(service_id)
    if mark is None or mark.by not in FAILURES:
        return False
    if mark.by != By.FAILURE:
        return True  # the verdict itself doubts that the version is the cause
    for other in target.mirrors:
        if other == version:
            continue
        if other.is_quarantined_for(service_id, By.SERVICE):
            return True  # it has not worked since a failure that was probably its own
        if other.has_baked(service_id):
            return False
    return True  # it has never worked


def _withheld_former(target: Target, current: SecretVersion) -> SecretVersion | None:
    """Return the former version that only an operator may roll back to, if there is one."""
    for version in target.mirrors:
        sound = not (version.quarantined or version.id in target.ended or version.is_gone)
        if sound and version.order < current.order and target.why_withheld(version):
            return version
    return None


def return_without_resume(target: Target, service_id: str) -> Step | None:
    """Return the step back to a service's former version, if `resume` would release a newer one."""
    good = (v for v in target.rolled_back if v.may_be_followed and not target.why_withheld(v))
    former = target.before_rollback(service_id) or next(good, None)
    if former is None:
        return None
    # A rollback keeps out earlier writes too, which may not be mirrored yet.
    may_hide_a_write = any(version.rollback for version in target.mirrors)
    if former == target.rolled_back[0] and not may_hide_a_write:
        return None
    text = f"keep all services on {former.docker_name}, and newer versions out"
    return Step(text, Command("rollback", to=to_option(former, target.mirrors)))


def undo_steps(target: Target, service_id: str) -> Steps:
    """Return the steps that undo an operator's rollback, if there was one."""
    if step := return_without_resume(target, service_id):
        return (step,)
    for version in target.mirrors:
        mark = version.asides.get(service_id)
        if version.rolled_back or (mark and mark.by == By.OPERATOR):
            if version.id in target.ended:
                return (ROTATE,)
            return (
                Step(f"let it have {version.docker_name} again", Command("resume")),
                Step("give it another version", Command("rollback", to="N")),
            )
    return ()


__getattr__ = retired_names(__name__)

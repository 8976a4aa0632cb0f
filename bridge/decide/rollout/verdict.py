"""The verdict on a failed rollout, whether the bridge saw the failure or Swarm rolled it back."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto

from bridge.decide.rollout import records, recovery
from bridge.decide.rollout.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.unchanged import has_proven_bytes
from bridge.decide.services.hung import ended_with_its_node, run_has_ended
from bridge.decide.services.observed import is_own
from bridge.decide.services.outage import fails_without
from bridge.decide.services.progress import last_error
from bridge.decide.services.trials import (
    awaits_a_whole_run,
    has_baked_between_deploys,
    irregular_exits,
)
from bridge.decide.services.unstarted import (
    AFTER_SHORT_RUN,
    WITHIN_MONITOR,
    Hindrance,
    block_reason,
    swarmed_back,
)
from bridge.decide.versions.failing import fails_after_all
from bridge.model.configuration.desired import ServiceKind
from bridge.model.configuration.probe import probe_for
from bridge.model.cycle.rollout import SecretChange
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import By, Quarantine
from bridge.model.stored.requests import pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import LATELY, Task
from bridge.model.swarm.task_history import CRASHES, RECOVERED
from bridge.model.text.times import moment


class Blameless(Enum):
    """The verdicts that do not blame a version. All others are values of ``By``."""

    NODE_LOST = auto()
    NEVER_STARTED = auto()
    TEMPLATE_CHANGED = auto()
    LOCKED_OUT = auto()
    BYSTANDER = auto()
    PROVEN = auto()


@dataclass(frozen=True, slots=True)
class Failure:
    """A failed update.

    Attributes:
        changes: The secrets that the update changed.
        why: The message that describes the failure.
        reverted: Whether Swarm has already rolled the update back, or a deploy has undone it.
        start_error: The engine's error, if Swarm rolled back for a task that never started, or
            ``WITHIN_MONITOR``.
        short_run: See ``Blocked``.
    """

    rollout: ServiceRollout
    changes: Sequence[SecretChange]
    why: str
    reverted: bool = False
    start_error: str = ""
    short_run: bool = field(default=False, kw_only=True)


def _node_lost(failure: Failure, _: SecretVersion) -> bool:
    rollout = failure.rollout
    return failure.reverted and ended_with_its_node(rollout.service, rollout.observed)


def _never_started(failure: Failure, _: SecretVersion) -> bool:
    return bool(failure.start_error)


def _template_changed(failure: Failure, _: SecretVersion) -> bool:
    service = failure.rollout.service
    return not (failure.reverted or all(change.is_intact(service) for change in failure.changes))


def _locked_out(failure: Failure, version: SecretVersion) -> bool:
    return _dead_credential(failure, version) is not None


def _dead_credential(failure: Failure, version: SecretVersion) -> SecretVersion | None:
    """Return another secret's credential that the failed tasks had, and that is or may be dead."""
    updated = {change.secret: change.version for change in failure.changes}
    for name, binding in failure.rollout.bindings.items():
        # After Swarm's rollback the spec no longer has the versions of the failed tasks.
        credential = updated.get(name, binding.current)
        if name == version.secret or credential is None:
            continue
        if credential.id in binding.target.ended | binding.target.lapsed:
            return credential
        if credential == binding.current and binding.may_be_lost:
            return credential
    return None


def _proven(failure: Failure, version: SecretVersion) -> bool:
    if version.is_proved_for(failure.rollout.service.id):
        return True
    # Unchanged bytes are no suspect. Alone they get a verdict, as file fields may have changed.
    service_id = failure.rollout.service.id
    updated = {change.secret for change in failure.changes}
    updated |= {v.secret for v in failure.rollout.versions if v.is_rolling_to(service_id)}
    has_company = bool(updated - {version.secret})
    return has_company and has_proven_bytes(failure.rollout, version)


def _reverted_with_a_candidate(failure: Failure, version: SecretVersion) -> bool:
    return failure.reverted and _proven(failure, version) and _other_candidate(failure, version)


def _cure_may_be_waiting(failure: Failure, version: SecretVersion) -> bool:
    """Match if the service was unhealthy or had never baked before, while another secret waits.

    That secret may be the cause although its version is good: a value can fail after ``bake``.
    """
    rollout, service_id = failure.rollout, failure.rollout.service.id
    mark = version.asides.get(service_id)
    if mark and (mark.tried or mark.by != By.SUSPECT):
        return False  # a version gets one try alone, and no more (I11)
    versions = rollout.bindings[version.secret].target.mirrors
    never_baked = any(v.open_record(service_id) for v in versions if v.order < version.order)
    failed_before = _unhealthy_before(failure, version) or crashed_before(rollout, failure.changes)
    if not (never_baked or failed_before):
        return False
    return _other_secret_waits(rollout, version)


def _other_secret_waits(rollout: ServiceRollout, version: SecretVersion) -> bool:
    for name, binding in rollout.bindings.items():
        is_waiting = (binding.swap or _may_have_ended(binding)) and name != version.secret
        if is_waiting and not pause_of(rollout.context.swarm.pauses, name):
            return True
    return False


def _unhealthy_before(failure: Failure, _: SecretVersion) -> bool:
    return any(change.record.unhealthy for change in failure.changes)


def crashed_before(rollout: ServiceRollout, changes: Sequence[SecretChange]) -> bool:
    """Return whether a task has lately crashed on the baseline: between crashes, all may be up."""
    for change in changes:
        baseline, since = change.record.before_ids, moment(change.record.at) - RECOVERED
        if baseline and any(rollout.history.ended(CRASHES, after=since, having=baseline)):
            return True
    return False


def _fails_without_it(failure: Failure, version: SecretVersion) -> bool:
    rollout = failure.rollout
    sent_at = version.sent_at(rollout.service.id)
    if version.leased or sent_at is None:
        return False  # a failed generation gets a successor either way
    return fails_without(version, rollout.service, sent_at, rollout.context)


def _may_have_ended(binding: Binding) -> bool:
    return binding.has_ended or binding.may_be_lost


def _tried_alone(failure: Failure, version: SecretVersion) -> bool:
    mark = version.asides.get(failure.rollout.service.id)
    return mark is not None and mark.tried


def _other_candidate(failure: Failure, version: SecretVersion) -> bool:
    others = (change.version for change in failure.changes if change.version.id != version.id)
    return not all(_proven(failure, other) for other in others)


def _doubtful_version_in_spec(failure: Failure, version: SecretVersion) -> bool:
    """Match if another version in the service's spec may have caused the failure."""
    service_id = failure.rollout.service.id
    for other in failure.rollout.versions:
        if other.id == version.id:
            continue
        record = other.open_record(service_id)
        if service_id in other.asides:
            return True  # it is quarantined for this service
        if record and record.back:
            return True  # the credential that the service was rolled back to may have expired
        if not record and other.secret == version.secret:
            continue  # a stack deploy brought it, and the failed tasks did not have it
        if not (_proven(failure, other) or other.rolled(service_id)):
            return True  # it has yet to bake
    return False


RULES: Sequence[tuple[Callable[[Failure, SecretVersion], bool], Blameless | By]] = (
    (_node_lost, Blameless.NODE_LOST),
    (_never_started, Blameless.NEVER_STARTED),
    (_template_changed, Blameless.TEMPLATE_CHANGED),
    (_locked_out, Blameless.LOCKED_OUT),
    (_reverted_with_a_candidate, Blameless.BYSTANDER),
    (_proven, Blameless.PROVEN),
    (_cure_may_be_waiting, By.SUSPECT),
    (_unhealthy_before, By.SERVICE),
    (_fails_without_it, By.SERVICE),
    (_tried_alone, By.FAILURE),
    (_other_candidate, By.SUSPECT),
    (_doubtful_version_in_spec, By.SUSPECT),
)


def verdict(failure: Failure, version: SecretVersion) -> Blameless | By:
    """Return the verdict of the first rule that matches; if none does, the version has failed."""
    for matches, outcome in RULES:
        if matches(failure, version):
            return outcome
    return By.FAILURE


def judge(failure: Failure) -> None:
    """Record and report the verdict on each version of a failed update."""
    rollout, service = failure.rollout, failure.rollout.service
    verdicts = [(verdict(failure, change.version), change) for change in failure.changes]
    # Blame is written last: after a crash in between, a bystander would seem to have failed alone.
    for outcome, change in sorted(verdicts, key=lambda pair: isinstance(pair[0], By)):
        version = change.version
        binding = rollout.bindings[version.secret]
        if failure.reverted and outcome != Blameless.NODE_LOST:
            rollout.reverted.add(binding.name)
        match outcome:
            case Blameless.NODE_LOST:
                why = f"Swarm rolled {service.name} back for a task that was lost with its node"
                records.start_over(rollout, version, Reason.NODE_LOST, why)
            case Blameless.BYSTANDER:
                why = f"Swarm rolled {service.name} back for another version, and this one comes"
                records.start_over(rollout, version, Reason.SUPERSEDED, f"{why} again")
            case Blameless.NEVER_STARTED:
                reason = block_reason(failure.start_error)
                why = f"Swarm rolled the service back ({failure.start_error})"
                cause = Hindrance(reason, why, short_run=failure.short_run)
                records.block(rollout, version, cause, back=True)
                steps = AFTER_SHORT_RUN if failure.short_run else ()
                rollout.hold(binding.held(reason, why, steps=steps))
            case Blameless.TEMPLATE_CHANGED:
                why = f"somebody else changed {service.name} during its roll ({failure.why})"
                rollout.hold(binding.held(Reason.CHANGED_MEANWHILE, why))
            case Blameless.LOCKED_OUT:
                _await_credential(failure, version)
            case Blameless.PROVEN:
                _blame_service(failure, change)
            case _:
                _quarantine(failure, version, outcome)


def _await_credential(failure: Failure, version: SecretVersion) -> None:
    """Blame nothing: the version is judged once the service has a working credential."""
    rollout, credential = failure.rollout, _dead_credential(failure, version)
    assert credential  # noqa: S101 - its rule has matched
    message = (
        f"{failure.why}; that says nothing about {version.docker_name} while the credential of"
        f" {credential.docker_name} does not work"
    )
    rollout.report(version.secret, State.DEGRADED, Reason.SERVICE_UNHEALTHY, message)
    if not failure.reverted:
        return  # the replacement of the credential joins the open rollout
    dead = rollout.bindings[credential.secret]
    binding = rollout.bindings[version.secret]
    is_replaced = dead.current != credential or dead.swap
    # A pipeline may never write another, and a pause may never end. An expiring credential cannot
    # wait for either (I17).
    is_paused = pause_of(rollout.context.swarm.pauses, dead.name) is not None
    is_from_pipeline = dead.target.secret.content.lease is not None
    cannot_wait = binding.is_expiring and (is_paused or is_from_pipeline)
    if is_replaced or cannot_wait or binding.wanted != version:
        # The record must go first, or the next update's failure would count against it too.
        records.start_over(rollout, version, Reason.SUPERSEDED, message)


def _quarantine(failure: Failure, version: SecretVersion, by: By) -> None:
    rollout, why = failure.rollout, failure.why
    if _unhealthy_before(failure, version):
        why += "; the service was unhealthy before"
    rollout.report(version.secret, State.DEGRADED, records.REASONS[by], why)
    everywhere = rollout.context.rollout.all_go_back and by == By.FAILURE
    existing = version.asides.get("" if everywhere else rollout.service.id)
    if existing is None or existing.by != by:
        records.quarantine(
            rollout, version, by, why, everywhere=everywhere, undecided=by != By.FAILURE
        )


def _blame_service(failure: Failure, change: SecretChange) -> None:
    """Leave the service on a proven version, unless it has a former one to return to."""
    rollout, service, version = failure.rollout, failure.rollout.service, change.version
    if failure.reverted:
        # Without a mark the version would be rolled out again.
        is_newest = version in rollout.bindings[version.secret].target.mirrors[:1]
        undecided = is_newest and _unhealthy_before(failure, version)
        records.quarantine(rollout, version, By.SERVICE, failure.why, undecided=undecided)
        return

    message = failure.why
    if change.record.untried:
        message += (
            f"; they are the first ones of {service.name} on {version.docker_name}, which works on"
            " others"
        )
    rollout.report(version.secret, State.DEGRADED, Reason.SERVICE_UNHEALTHY, message)
    acquit_newer(rollout, version, failure.why)
    former = rollout.bindings[version.secret].target.before_rollback(service.id)
    if former and version.order < former.order:
        # An operator's rollback led here. The mark lets the service return to its former version.
        records.quarantine(rollout, version, By.SERVICE, failure.why)
    elif _was_proved_without(rollout, change):
        records.quarantine(rollout, version, By.SERVICE, failure.why)


def _was_proved_without(rollout: ServiceRollout, change: SecretChange) -> bool:
    """Return whether a version became good while the service, as for want of a node, stayed behind.

    It has kept its former version in use, so nobody was told to revoke that.
    """
    version, record, service = change.version, change.record, rollout.service
    if record.back or record.baked or record.untried or record.repairs:
        return False
    if not 0 < service.created < moment(version.good):
        return False
    target = rollout.bindings[change.secret].target
    baseline = (v for v in target.mirrors if v.id in record.before_ids and v.order < version.order)
    return any(v.good and not v.quarantined and not target.why_withheld(v) for v in baseline)


def acquit_newer(rollout: ServiceRollout, proven: SecretVersion, failure: str) -> None:
    """Blame the service instead of newer versions, since it fails on a proven version too."""
    for version in rollout.bindings[proven.secret].target.mirrors:
        mark = version.asides.get(rollout.service.id)
        if mark and (mark.by == By.FAILURE or mark.tried) and proven.order < version.order:
            why = f"{mark.why}; the service fails on {proven.docker_name} too: {failure}"
            # After an old verdict the former version has worked, and this is another failure.
            age = rollout.context.now - moment(mark.at)
            is_recent = age < rollout.context.rollout.timeout + LATELY
            undecided = mark.is_undecided or (is_recent and mark.tries is not None)
            records.quarantine(rollout, version, By.SERVICE, why, undecided=undecided)


def review(rollout: ServiceRollout) -> None:
    """Withdraw a verdict if the former version fails too, and give up after the last try."""
    service = rollout.service
    for binding in rollout.bindings.values():
        for version in binding.target.mirrors[:1]:
            mark = version.aside_for(service.id)
            if mark is None or version.leased or service.exits:
                continue
            if any(note.secret_id == version.id for note in rollout.notes):
                continue  # this cycle has judged it already
            if mark.is_undecided:
                is_spent = binding.alone and recovery.has_spent_its_tries(version, rollout)
                if is_spent and recovery.has_stayed_up(rollout):
                    why = f"{mark.why}; no try has given a verdict, and only `retry` starts another"
                    records.quarantine(rollout, version, By.SERVICE, why)
            elif _is_refuted(mark, version, rollout):
                why = f"{mark.why}; the service fails on its former value too"
                records.quarantine(rollout, version, By.SERVICE, why, undecided=True)


def _is_refuted(mark: Quarantine, version: SecretVersion, rollout: ServiceRollout) -> bool:
    """Return whether a service has failed on its former value just after it left a version."""
    was_reverted = mark.by == By.SERVICE and version.good
    is_revisable = mark.by == By.FAILURE and mark.tries is not None
    if not (is_revisable or was_reverted):
        return False
    if version.withdrawn and not any(rollout.history.ended(CRASHES, having=[version.id])):
        return False  # the verdict is another service's
    return fails_without(version, rollout.service, moment(mark.at), rollout.context)


def acquit_recovered(rollout: ServiceRollout) -> None:
    """Call off the rollback from versions without a verdict that have now baked.

    Swarm undoes a rollback to a revoked value, and each further one would stop healthy tasks.
    """
    service = rollout.service
    for version in rollout.versions:
        is_new = version.has_a_try_left(service.id) and version.came_without_rollout(service.id)
        if not (is_new or version.is_undecided_for(service.id)):
            continue
        if record := version.open_record(service.id):
            records.close(rollout, SecretChange(version, record))
        else:
            records.lift_quarantine(
                rollout, version, f"{service.name} has stayed up on it after all"
            )
        rollout.reverted.add(version.secret)


def retry_after_cure(rollout: ServiceRollout, change: SecretChange) -> None:
    """Give one try to the versions that the service failed on while it lacked a working value.

    This concerns only those that get no try otherwise, such as an earlier release has set aside.

    Args:
        change: A rollout that has just baked.
    """
    if not _is_cure(rollout, change):
        return
    for binding in rollout.bindings.values():
        if binding.target.secret.leased or not binding.target.mirrors:
            continue  # a failed generation is followed by a new one instead
        newest = binding.target.mirrors[0]
        mark = newest.aside_for(rollout.service.id)
        if mark and mark.by == By.SERVICE and not mark.is_undecided and newest != binding.current:
            why = f"{mark.why}; the service has recovered on {change.version.docker_name}"
            records.quarantine(rollout, newest, By.SUSPECT, why)


def _is_cure(rollout: ServiceRollout, change: SecretChange) -> bool:
    """Return whether a rollout has replaced a value on which the service did not work."""
    leased, record = change.version.leased, change.record
    if record.back:
        return False
    if leased is None:
        # A change waits for the bake of a rollback, so one that is still open had failed.
        had_failed = record.unhealthy or any(other.record.back for other in rollout.status.changes)
        return had_failed and not record.baked  # a value that it had before is nothing new
    replaces_lost = not record.before_ids.isdisjoint(rollout.bindings[change.secret].target.ended)
    return bool(replaces_lost or leased.crashes or record.unhealthy)


def judge_swarm_rollback(rollout: ServiceRollout) -> None:
    """Judge the versions that Swarm rolled back; without a mark they would be rolled out again."""
    service, tasks = rollout.service, rollout.observed.tasks
    changes = [
        change
        for change in _changes_that_left_spec(rollout)
        if not change.record.done and change.was_sent(service)
    ]
    if not changes:
        return
    ids = frozenset(change.version.id for change in changes)
    why = f"Swarm rolled the service back ({service.update_message})"
    if error := last_error(tasks, ids, service):
        why += f"; a task reported: {error}"
    start_error = swarmed_back(tasks, ids)
    has_had_runs = any(change.record.run for change in changes)
    is_worker = has_had_runs or service.declared == ServiceKind.WORKER
    short_run = is_worker and run_has_ended(service, rollout.observed)
    if short_run:
        start_error = WITHIN_MONITOR  # no task has failed, and Swarm would roll any version back
    if not start_error:
        changes += _excused_until(rollout, changes)
    judge(
        Failure(rollout, changes, why, reverted=True, start_error=start_error, short_run=short_run)
    )


def _excused_until(rollout: ServiceRollout, reverted: Sequence[SecretChange]) -> list[SecretChange]:
    """Return the open rollouts whose verdict waited for a credential that has now been tried.

    Swarm's rollback returns to the dead credential, which would excuse them for ever.
    """
    if not any(rollout.bindings[change.secret].has_ended for change in reverted):
        return []
    secrets = {change.secret for change in reverted}
    others = (change for change in rollout.status.changes if change.secret not in secrets)
    return [change for change in others if not (change.record.back or change.version.good)]


def judge_cut_short(rollout: ServiceRollout) -> None:
    """Judge the rollouts that a deploy has undone by naming the alias.

    The deploy itself blames no version; two tasks that exited on the version do.
    """
    if not any(binding.on_alias for binding in rollout.bindings.values()):
        return
    failed: list[SecretChange] = []
    failed_tasks: list[Task] = []
    for change in _changes_that_left_spec(rollout):
        if not (rollout.bindings[change.secret].on_alias and _is_cut_short(rollout, change)):
            continue
        rollout.cut_short = change.is_intact(rollout.service)
        if change.version.good:
            continue
        exited_tasks = _exits_with_working_credentials(rollout, change.version)
        if len(exited_tasks) > 1:
            failed.append(change)
            failed_tasks += exited_tasks
        else:
            _judge_trial(rollout, change)
    if failed:
        # Deploys may come too often for Swarm's verdict, or erase it.
        failed_ids = frozenset(change.version.id for change in failed)
        error = last_error(failed_tasks, failed_ids, rollout.service)
        why = f"its tasks failed between deploys; a task reported: {error}"
        judge(Failure(rollout, failed, why, reverted=True))


def _exits_with_working_credentials(rollout: ServiceRollout, version: SecretVersion) -> list[Task]:
    """Return the irregular exits on a version that no other secret's dead credential explains."""
    ended_ids: set[str] = set()
    for binding in rollout.bindings.values():
        if binding.name != version.secret:
            ended_ids |= binding.target.ended
    exits = irregular_exits(rollout.service, version, rollout.context)
    return [task for task in exits if ended_ids.isdisjoint(task.secret_ids)]


def _is_cut_short(rollout: ServiceRollout, change: SecretChange) -> bool:
    """Return whether the rollout was sent and still open, or the service failed after the bake."""
    service, context, version = rollout.service, rollout.context, change.version
    later = (other.record for other in rollout.status.changes if other.secret == change.secret)
    if any(record.back and record.index > change.record.index for record in later):
        return False  # the bridge's own rollback led to the alias, and `retry` lifted the verdict
    if not change.record.done:
        return change.record.index != service.index
    return not version.good and fails_after_all(service, version, context.swarm, context.now)


def _judge_trial(rollout: ServiceRollout, change: SecretChange) -> None:
    """Close a rollout that has baked between deploys; otherwise let it start again."""
    service, version, context = rollout.service, change.version, rollout.context
    has_baked = has_baked_between_deploys(service, version, context)
    if has_baked and awaits_a_whole_run(service, version, context):
        return  # the rollout stays open, and goes on with the switch of the alias
    # Only a service that has converged is verified, and only Vault proves the bridge's own login.
    needs_verification = probe_for(service.name, context.desired.verify) or is_own(service, context)
    if has_baked and not needs_verification and rollout.bindings[change.secret].wanted == version:
        records.close(rollout, change)
        rollout.reverted.add(change.secret)
        rollout.report(
            change.secret,
            State.ROLLING,
            Reason.CONVERGED,
            "its tasks stayed up on it between deploys",
        )
        return
    if version.has_a_try_left(service.id):
        return  # without its record, a suspect would count as having had its one try
    why = f"a deploy has sent {service.name} back to the alias"
    records.start_over(rollout, version, Reason.SUPERSEDED, why)


def follow_manual_rollback(rollout: ServiceRollout, previous: frozenset[str]) -> None:
    """Take ``docker service rollback`` as an instruction, which a second one withdraws.

    Args:
        previous: Ids of the secrets in the PreviousSpec, which the rollback has replaced.
    """
    for version in rollout.versions:
        mark = version.asides.get(rollout.service.id)
        if mark and mark.by == By.OPERATOR and version.id not in previous:
            # A second rollback has brought back the version that the first one quarantined.
            for restored in (version, *_skipped_versions(version, rollout)):
                records.release(rollout, restored)
            rollout.reverted.add(version.secret)

    for change in _changes_that_left_spec(rollout):
        if _is_rejected_by_operator(rollout, change, previous):
            version, binding = change.version, rollout.bindings[change.secret]
            why = "an operator rolled the service back"
            records.quarantine(rollout, version, By.OPERATOR, why)
            rollout.hold(binding.held(Reason.SET_ASIDE, f"{version.docker_name}: {why}"))
            rollout.reverted.add(version.secret)


def _is_rejected_by_operator(
    rollout: ServiceRollout, change: SecretChange, previous: frozenset[str]
) -> bool:
    """Return whether a manual rollback is an instruction to stay away from a version.

    Not every one is, because a rollback restores whatever the last write replaced.
    """
    binding = rollout.bindings[change.secret]
    current, target = binding.current, binding.target
    if change.record.repairs:
        return False  # it only undid the bridge's repair of a stack deploy
    if current and current.id in target.ended:
        return False  # it led to a retired credential, on which the service would stay broken
    if binding.dangling and (current is None or current.is_gone):
        return False  # it led to a Docker secret that was removed, so no task can start
    if current and current in target.mirrors and change.version.order < current.order:
        return False  # it led to a newer version
    return _was_in_previous_spec(previous, change.version, rollout)


def _was_in_previous_spec(
    previous: frozenset[str], version: SecretVersion, rollout: ServiceRollout
) -> bool:
    """Return whether the previous spec had a version, or an earlier one that stood in for it."""
    for other in rollout.bindings[version.secret].target.mirrors:
        if other.id not in previous:
            continue
        if other == version or version in _skipped_versions(other, rollout):
            return True
    return False


def _skipped_versions(version: SecretVersion, rollout: ServiceRollout) -> list[SecretVersion]:
    """Return the later versions for which the service kept this version's Docker secrets."""
    kept_ids = {file.id for file in version.files.values()}
    skipped = []
    for other in rollout.bindings[version.secret].target.mirrors:
        record = other.records.get(rollout.service.id)
        if record and record.skipped and other.unchanged & kept_ids:
            skipped.append(other)
    return skipped


def _changes_that_left_spec(rollout: ServiceRollout) -> list[SecretChange]:
    """Return the recorded rollouts to versions that have left the spec, and have no verdict."""
    service = rollout.service
    changes = []
    for binding in rollout.bindings.values():
        for version in binding.target.mirrors:
            record = version.records.get(service.id)
            if record is None or version.id in service.secret_ids:
                continue
            mark = version.aside_for(service.id)
            if mark and not mark.tried:
                continue  # it has its verdict; a suspect that was tried alone needs another
            if not version.is_blocked_for(service.id):
                changes.append(SecretChange(version, record))
    return changes

"""Orders the admitted updates, and sends as many as ``max_in_flight`` allows (I7).

Say that the limit is 1, and `api` is getting a new password. The routine update of `web` waits. The
rollback of `pay` does not, because a repair waits only for other repairs. Replacing a leaked
credential is queued as a repair too.

The limit protects healthy tasks. So a service that is down is updated at once, and its repair does
not count towards the limit. A service whose tasks all run the new version gives up its place
without waiting for Swarm to call the update completed.

With ``start_with_one``, an update of a service that works may also wait although a place is free:
see ``FirstServices``. So does a cluster's member, while another one is being updated: see
``services/clusters.py``.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from bridge.decide.context import Context, backoff_of, hold_for_backoff
from bridge.decide.rollout.binding.bindings import waves_for
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.judging.records import label_writes_before_update
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.jobs import update_to_start_forced_job
from bridge.decide.rollout.situations.missing_member import is_missing
from bridge.decide.services.clusters import siblings_of
from bridge.decide.services.observed import is_bridge_service
from bridge.decide.services.trials import has_baked_between_deploys
from bridge.decide.versions.databases import seems_database
from bridge.model.configuration.desired import wave_index_of
from bridge.model.cycle.actions import Chain, RollService, service_id_in_backoff_key
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import PAUSED, UpdateState

LOST_WRITE_WINDOW = 20.0
"""Seconds for which a write whose answer was lost may still take effect (observed: 10 to 16)."""


def schedule_updates(
    admitted: Sequence[ServiceRollout], context: Context
) -> tuple[list[ServiceRollout], tuple[Chain, ...]]:
    """Return each service with its update or the hold until its turn, and the updates to send now.

    Each update is a ``Chain``: a sequence of actions that first writes the rollout records, and
    then updates the service.
    """
    rollouts = {rollout.service.id: _with_count_if_forced_job(rollout) for rollout in admitted}
    chains: list[Chain] = [(job.update,) for job in rollouts.values() if job.update]
    places = _Places(rollouts.values(), context)
    own, earlier = _bridge_service_and_services_due_before_it(rollouts.values(), context)
    first = set(earlier)
    positions = {r: _update_priority(r, first) for r in rollouts.values() if r.ready}

    for rollout in sorted(positions, key=positions.__getitem__):
        if rollout is own and (awaited := _names_awaited_by_bridge(own, earlier)):
            why = f"it is the bridge's own service, and comes after {', '.join(awaited)}"
            scheduled = rollout.holding_update(Reason.WAITING_FOR_TURN, why, waits=True)
        elif why := places.why_waiting(rollout):
            scheduled = rollout.holding_update(Reason.WAITING_FOR_TURN, why, waits=True)
            if rollout.service.id not in places.in_flight:
                scheduled = replace(scheduled, queue_position=positions[rollout])
        else:
            scheduled = _with_update(rollout)
        if scheduled.update:
            chains.append((*label_writes_before_update(rollout), scheduled.update))
            places.take(rollout)
        rollouts[rollout.service.id] = scheduled
    rollouts |= {
        id_: replace(rollouts[id_], counts_towards_limits=True) for id_ in places.shared_by
    }
    return list(rollouts.values()), tuple(chains)


def _with_count_if_forced_job(job: ServiceRollout) -> ServiceRollout:
    action = update_to_start_forced_job(job)
    if action is None:
        return job
    # It stops no task, so it waits for none. Any other write would hide the `--force`.
    return replace(
        job.holding_update(Reason.WAITING_FOR_TURN, action.why, waits=True), update=action
    )


class _Places:
    """The updates that are in flight, including those that this decision sends.

    Attributes:
        in_flight: Ids of the services that count towards ``max_in_flight``.
        shared_by: Ids of the services of which ``max_in_flight`` is a share, if it is one.
    """

    def __init__(self, rollouts: Collection[ServiceRollout], context: Context) -> None:
        # An update that got no answer may yet take effect (I13).
        unanswered = {
            service_id_in_backoff_key(key)
            for key, backoff in context.memory.backoffs.items()
            if backoff.unknown and context.now < backoff.until + LOST_WRITE_WINDOW
        }
        counted = [rollout for rollout in rollouts if _is_in_flight(rollout, unanswered)]
        self.in_flight = {rollout.service.id for rollout in counted}
        self._repairs = {
            r.service.id
            for r in counted
            if _is_running_update_a_repair(r) or _is_replacing_leaked_credential(r)
        }
        # The limit may be a share of the services that a rollout concerns, as it is by default.
        candidates = rollouts if context.rollout.part_in_flight else ()
        self.shared_by = [
            r.service.id for r in candidates if _counts_towards_max_in_flight_percentage(r)
        ]
        self._limit = context.rollout.max_services_in_flight(len(self.shared_by))
        self._restarting_members = _restarting_members(rollouts, self.in_flight)
        self._first_services: FirstServices | None = None
        if context.rollout.starts_with_one:
            self._first_services = FirstServices(rollouts, self.in_flight, unanswered)

    def why_waiting(self, rollout: ServiceRollout) -> str:
        """Return why a service's next update waits for other updates; empty if it does not."""
        if _has_no_working_task(rollout) or (rollout.rolls_back and rollout.status.lacks_tasks):
            return ""
        service = rollout.service
        for other in siblings_of(service, rollout.context.desired, rollout.context.swarm):
            if other.id in self._restarting_members and rollout.context.rollout.members_take_turns:
                return f"waiting for {other.name}, which has the same image and a writable mount"
        if rollout.frees_alias:
            return ""  # all services leave the alias in one cycle
        counted = self._repairs if _is_next_update_a_repair(rollout) else self.in_flight
        message = f"waiting for other services to finish, since max_in_flight is {self._limit}"
        if rollout.service.id not in counted and len(counted) >= self._limit:
            return message
        if len(counted) > self._limit:
            # An urgent rollback, or a blocked update that starts after all, can exceed the limit.
            return f"{message}, and {len(counted)} services are under way"
        if self._first_services is None or _does_next_update_mend_a_fault(rollout):
            return ""
        return self._first_services.why_waiting(rollout) or ""

    def take(self, rollout: ServiceRollout) -> None:
        """Count the update that this decision sends to a service."""
        if rollout.service.id in rollout.context.desired.unreviewed:
            return  # the update will be dropped, and must not keep a place for ever (I8)
        self.in_flight.add(rollout.service.id)
        self._restarting_members.add(rollout.service.id)
        if _is_next_update_a_repair(rollout):
            self._repairs.add(rollout.service.id)
        if self._first_services:
            self._first_services.add_update(rollout)


def _restarting_members(rollouts: Iterable[ServiceRollout], in_flight: Collection[str]) -> set[str]:
    return {rollout.service.id for rollout in rollouts if _is_restarting_member(rollout, in_flight)}


def _is_restarting_member(rollout: ServiceRollout, in_flight: Collection[str]) -> bool:
    """Return whether a service has its turn. For a missing member, a gate says who waits."""
    service, context = rollout.service, rollout.context
    if service.restart_risks.image is None or is_missing(service, context):
        return False
    if service.id in in_flight or rollout.status.in_flight:
        return True
    if rollout.updating and not rollout.status.changes:
        return True  # a deploy, or its return to the alias
    if not seems_database(service, context.swarm):
        return False
    # A database's task runs long before it has caught up with the others, so its bake counts.
    started = max((task.state_at for task in rollout.health.running), default=0.0)
    return rollout.is_in_progress or context.now < started + context.rollout.bake


def _is_next_update_a_repair(rollout: ServiceRollout) -> bool:
    """Return whether the service's next update is queued as a repair.

    When ``max_in_flight`` is applied to a repair, only the other repairs are counted.
    """
    replaces_leak = any(binding.has_leaked_credential for binding in rollout.ready)
    return replaces_leak or _does_next_update_mend_a_fault(rollout)


def _does_next_update_mend_a_fault(rollout: ServiceRollout) -> bool:
    """Return whether the service fails now, or may, unless it gets its next update.

    That holds for any update if the service's tasks fail in every slot. It also holds for an update
    that rolls back, mends a broken spec, retries a version that may end an outage, or replaces an
    invalid credential. A leaked credential still works, so a wrong successor would do the harm.
    """
    if rollout.health.fails_in_every_slot:
        return True
    return any(
        b.is_rollback or b.damage or b.may_end_outage or b.has_invalid_credential
        for b in rollout.ready
    )


def _is_running_update_a_repair(rollout: ServiceRollout) -> bool:
    """Return whether the service's running update is a repair, or is about to be rolled back."""
    previous_ids = rollout.service.previous or ()
    for change in rollout.status.changes:
        target = rollout.bindings[change.secret].target
        # The record of a service that had no file at first does not show a rollback.
        goes_back = any(
            v.id in previous_ids and v.order > change.version.order for v in target.all_versions
        )
        if change.is_repair or goes_back or change.baseline_ids & target.retired_ids:
            return True
    return rollout.rolls_back or not rollout.status.changes


def _is_replacing_leaked_credential(rollout: ServiceRollout) -> bool:
    """Return whether the service's running update replaces a leaked credential.

    Such an update is queued with the repairs, but it began on healthy tasks. So, unlike a repair,
    it still counts towards ``max_in_flight`` if the service goes down.
    """
    ids = {version_id for change in rollout.status.changes for version_id in change.baseline_ids}
    baseline = filter(None, map(rollout.context.swarm.version_by_id.get, ids))
    return any(version.leased and version.leased.at_once for version in baseline)


def _is_in_flight(rollout: ServiceRollout, unanswered: set[str]) -> bool:
    """Return whether a service counts towards ``max_in_flight``."""
    unwritten_failure = rollout.status.changes and rollout.verdict_pending
    is_replacing_tasks = rollout.status.in_flight and not _has_replaced_its_tasks(rollout)
    if not (is_replacing_tasks or unwritten_failure or rollout.service.id in unanswered):
        return False
    # An ordinary rollout that takes a service down keeps counting until it has a verdict.
    return not (_is_running_update_a_repair(rollout) and rollout.health.is_down)


def _has_replaced_its_tasks(rollout: ServiceRollout) -> bool:
    """Return whether all tasks run the update, and one has done so for the ``monitor`` period.

    Swarm calls the update completed only after a further ``delay`` and ``monitor``, but stops no
    more tasks in that time. If a task fails meanwhile, the service takes its place again.
    """
    service, progress, watch = rollout.service, rollout.observed.progress, rollout.observed.watch
    if service.is_inconsistent or service.update not in (
        UpdateState.UPDATING,
        UpdateState.COMPLETED,
    ):
        return False
    if progress.lacks_tasks or progress.stale or progress.failed or watch.vanished:
        return False
    running = [task for task in progress.starts.tasks if task.running]
    # An update that leaves an alias or changes a file's mode replaces tasks that have the version.
    if not running or any(task.created < service.update_started for task in running):
        return False
    return min(watch.up_since.values()) + service.monitor <= rollout.context.now


def _counts_towards_max_in_flight_percentage(rollout: ServiceRollout) -> bool:
    """Return whether the service is part of the total of which the limit may be a share.

    It is if it waits for an update, or has had one to a version that is not yet good. Services that
    are held or keep their tasks do not count, or they would widen the rollouts of other secrets.
    """
    service_id = rollout.service.id
    held = {hold.secret for hold in rollout.holds if not hold.waits}
    for binding in rollout.bindings.values():
        if binding.swap and binding.name not in held:
            return True
        wanted = binding.wanted
        if (
            wanted
            and not wanted.is_rollout_complete
            and wanted.service_updated_at(service_id) is not None
            and not wanted.is_unproved_for_lack_of_tasks(service_id)
        ):
            return True  # the version is still being rolled out
    return False


def _bridge_service_and_services_due_before_it(
    rollouts: Collection[ServiceRollout], context: Context
) -> tuple[ServiceRollout | None, list[ServiceRollout]]:
    """Return the bridge's own Swarm service, and the services to update before it.

    The update restarts the bridge, which may not become leader again at once. So other services go
    first if their new version is as old as the one that the bridge gets, or older. The list also
    includes the bridge's own service.

    Return None and an empty list if the bridge's service has no change ready, or is to be rolled
    back.
    """
    own = next((r for r in rollouts if r.ready and is_bridge_service(r.service, context)), None)
    if own is None or own.rolls_back:
        return None, []
    since = max(binding.wanted.created for binding in own.ready if binding.wanted)
    return own, [
        rollout for rollout in rollouts if _gets_version_created_no_later_than(rollout, since)
    ]


def _names_awaited_by_bridge(own: ServiceRollout, earlier: Iterable[ServiceRollout]) -> list[str]:
    # The bridge does not wait for a service whose update was refused, and is retried with backoff.
    refused = set(map(service_id_in_backoff_key, own.context.memory.backoffs))
    return [r.service.name for r in earlier if r is not own and r.service.id not in refused]


def _gets_version_created_no_later_than(rollout: ServiceRollout, at: float) -> bool:
    """Return whether the service gets a version that was created at or before the time ``at``.

    Both the running update and the changes that are ready for the next one count.
    """
    versions = [change.version for change in rollout.status.changes if rollout.status.in_flight]
    versions += [binding.wanted for binding in rollout.ready if binding.wanted]
    return any(version.created <= at for version in versions)


def _update_priority(rollout: ServiceRollout, first: set[ServiceRollout]) -> tuple[int, ...]:
    """Return the sort key that decides which service is updated first.

    Rollbacks come first, and then other repairs. Next come the services in ``first``, which are due
    before the bridge's own service, and then earlier waves. Within a wave, a service that lacks
    tasks goes first, because the update may fix it.
    """
    orders = (waves_for(b.target.secret, rollout.context.desired) for b in rollout.ready)
    wave = min(wave_index_of(rollout.service.name, waves) for waves in orders)
    is_intact = not _is_next_update_a_repair(rollout)
    has_tasks = not rollout.status.lacks_tasks
    return not rollout.rolls_back, is_intact, rollout not in first, wave, has_tasks


def _has_no_working_task(rollout: ServiceRollout) -> bool:
    """Return whether the service is down, counting a server whose tasks have exited with 0.

    Exits with 0 count if no task runs, and the service is unhealthy. A worker
    between two runs is not down. This weak evidence is enough here, because the answer only affects
    the order of updates, and neither confirms nor blames a version.
    """
    if rollout.health.is_down:
        return True
    tasks = rollout.observed.tasks
    if any(task.running and not task.lost for task in tasks) or rollout.status.resting:
        return False
    return rollout.status.unhealthy and any(task.exited_with_0 for task in tasks)


def _with_update(rollout: ServiceRollout) -> ServiceRollout:
    """Return the service with the one update that carries all its ready changes.

    If an earlier attempt has failed and its backoff has not passed, it gets a hold instead.
    """
    service, (reason, why) = rollout.service, _update_reason(rollout)
    if service.update in PAUSED and not rollout.status.changes:
        why += f"; that ends the pause of somebody else's update ({service.update_message})"
    scales_to_zero = rollout.is_treated_as_job  # admission lets no other job pass
    if scales_to_zero:
        why += "; it has finished, and is scaled to 0 so that it does not run again"
    action = RollService(
        service_id=service.id,
        service_name=service.name,
        template=service.template,
        swaps=tuple(binding.swap for binding in rollout.ready if binding.swap),
        reason=reason,
        why=why,
        job_index=service.index if scales_to_zero or service.is_job else None,
        count=0 if scales_to_zero else None,
    )
    if backoff := backoff_of(action, rollout.context):
        hold = hold_for_backoff(rollout.ready[0].name, service.name, backoff)
        return replace(rollout, change_holds=(*rollout.change_holds, hold))
    return replace(rollout, update=action)


def _update_reason(rollout: ServiceRollout) -> tuple[Reason, str]:
    ready = rollout.ready
    if rollout.rolls_back:
        blocked = any(b.current and b.current.is_blocked_for(rollout.service.id) for b in ready)
        what = "cannot be started" if blocked else "is set aside"
        why = next(filter(None, (binding.rollback_reason for binding in ready)))
        return Reason.GOING_BACK, f"its version {what}: {why}"
    if ready[0].alone:
        return Reason.TRIED_ALONE, "its failure may have had another cause, so it is tried alone"
    if any(binding.names_removed_secret for binding in ready):
        return Reason.DRIFTED, "its spec names a Docker secret that was removed"
    if any(binding.is_repair and binding.postponed for binding in ready):
        return Reason.DRIFTED, "it gets the last good version again, since the newest one is held"
    return _reason_to_roll_forward(rollout)


def _reason_to_roll_forward(rollout: ServiceRollout) -> tuple[Reason, str]:
    service_id = rollout.service.id
    moves = [(b.current, b.wanted) for b in rollout.ready if b.wanted and b.wanted != b.current]
    if not moves and any(binding.returns_to_alias for binding in rollout.ready):
        return Reason.ALIAS_SWITCHING, "it returns to the alias, so that no deploy restarts it"
    if not moves:
        return Reason.FIELDS_CHANGED, "the configuration has changed a file's name, owner or mode"
    # it returns to a version that it had
    if any(new.finished_rollout_to(service_id) for _, new in moves):
        return _reason_to_return_to_version_it_had(rollout, [new for _, new in moves])
    if all(old and old.identity == new.identity for old, new in moves):
        return Reason.CONTENT_CHANGED, "its version was recreated as the configuration is now"
    return Reason.NEW_VERSION, "a newer version is mirrored"


def _reason_to_return_to_version_it_had(
    rollout: ServiceRollout, versions: Sequence[SecretVersion]
) -> tuple[Reason, str]:
    for version in versions:
        if request := version.pending_request_for(rollout.service.id):
            return Reason.WISHED, f"an operator asked for it by `{request.do}`"
    if any(binding.on_alias for binding in rollout.ready):
        return Reason.ALIAS_SWITCHING, "it leaves the alias, which is about to be switched"
    if any(binding.has_lost_file for binding in rollout.ready):
        return Reason.DRIFTED, "somebody has taken its file away"
    return Reason.DRIFTED, "it was moved away from the newest version"


class FirstServices:
    """``rollout.start_with_one``: one service at a time gets a version, until one has tried it.

    Say that ten services are due for `db_v2`. `api` is updated alone, so a typo reaches only `api`.
    Once `api` has given up its place, and one of its tasks has run `db_v2` for the bake,
    ``max_in_flight`` alone limits the other nine. They do not wait for that bake if the value is
    known to be right, or if their change is urgent.

    Unlike a canary, the first service is not chosen. A service waits only for one whose tasks are
    trying the version, never for one that is merely due. So two cannot wait for each other.

    Args:
        in_flight: Ids of the services that count towards ``max_in_flight``.
        unanswered: Ids of the services whose update got no answer, and may still take effect.
    """

    def __init__(
        self,
        rollouts: Iterable[ServiceRollout],
        in_flight: Collection[str],
        unanswered: Collection[str],
    ) -> None:
        self._updating: defaultdict[str, list[str]] = defaultdict(list)
        self._updated: defaultdict[str, list[ServiceRollout]] = defaultdict(list)
        self._has_been_tried: dict[str, bool] = {}
        for rollout in rollouts:
            service = rollout.service
            for change in rollout.status.changes:
                if service.id in in_flight:
                    self._updating[change.version.id].append(service.name)
                elif _has_finished_update_to(change.version, rollout):
                    self._updated[change.version.id].append(rollout)
            if service.id in unanswered and service.id in in_flight:
                # Its spec may not show the version yet, but the record precedes the update.
                for binding in rollout.bindings.values():
                    if binding.wanted and binding.wanted.is_rolling_to(service.id):
                        self._updating[binding.wanted.id].append(service.name)

    def add_update(self, rollout: ServiceRollout) -> None:
        """Count the update that this decision sends to a service."""
        for binding in rollout.ready:
            if binding.wanted:
                self._updating[binding.wanted.id].append(rollout.service.name)

    def why_waiting(self, rollout: ServiceRollout) -> str | None:
        """Return why the service's next update waits for a first service; None if it need not."""
        for binding in rollout.ready:
            version = binding.candidate
            if version is None or self._has_any_service_tried(version):
                continue
            updated = [first.service.name for first in self._updated[version.id]]
            is_urgent = is_exempt_from(Gate.BAKE, binding)
            if updated and (is_urgent or binding.is_known_to_be_right(version)):
                continue
            for name in (*updated, *self._updating[version.id]):
                if name != rollout.service.name:
                    return f"waiting for {name}, the first service to get {version.docker_name}"
        return None

    def _has_any_service_tried(self, version: SecretVersion) -> bool:
        if version.id not in self._has_been_tried:
            # A service that was skipped has kept its tasks, and may not take the file that changed.
            has_baked = any(
                version.has_baked(service_id) and version.service_updated_at(service_id) is not None
                for service_id in version.about
            )
            self._has_been_tried[version.id] = has_baked or any(
                _has_a_task_run_for_the_bake(version, first) for first in self._updated[version.id]
            )
        return self._has_been_tried[version.id]


def _has_finished_update_to(version: SecretVersion, rollout: ServiceRollout) -> bool:
    """Return whether a service that is not in flight has finished its update, with a task up."""
    service, status = rollout.service, rollout.status
    if status.phase not in (Phase.PROGRESSING, Phase.BAKING) or service.is_job:
        return False
    if version.is_quarantined_for(service.id) or rollout.health.is_down:
        return False
    return rollout.runs_on(version) or bool(status.resting and rollout.observed.progress.good)


def _has_a_task_run_for_the_bake(version: SecretVersion, rollout: ServiceRollout) -> bool:
    context, watch = rollout.context, rollout.observed.watch
    # No task of a worker gets that old, but its regular runs do not interrupt the watch.
    if min((watch.since, *watch.up_since.values())) + context.rollout.bake <= context.now:
        return True
    return has_baked_between_deploys(rollout.service, version, context)

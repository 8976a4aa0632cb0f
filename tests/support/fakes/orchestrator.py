"""The orchestrator of a swarm in memory: it keeps services at their specs, slot by slot.

It imitates the engine's own, as far as ``UpdateStatus`` and the tasks show that:

- An *updater* brings the tasks of a service to one spec. Another spec supersedes it; the same spec
  written once more does not, and since every write clears ``UpdateStatus``, the updater then
  reports nothing. The tasks that a superseded one has created still start.
- An updater takes each outdated slot once, in any order. The next slot begins when the previous
  slot's new task runs or has ended, and ``Delay`` has passed. A slot that has begun is finished
  even if the update has been stopped by then.
- Without a delay, the next slot may begin before the failure of the previous one is handled.
- Once the last slot has begun, failures wait until it is finished. A task that is older than
  ``Monitor`` by then no longer counts. Without a seed and a delay, the fake handles them at once.
- A rollback at once refills the slots whose tasks are not restarted, and does not monitor those.
- With ``start-first`` a task that fails before it runs leaves the old one of its slot alone.
- An updater waits for the tasks that it has begun, however long: on a node that is down, for ever.
- A restart waits for the policy's delay, unless the node was drained. An update does not wait.
- ``MaxAttempts`` counts the restarts of a slot since the latest write of the spec.
- A replicated job has no updater. Each write of it begins a new iteration.
"""

from collections import Counter
from dataclasses import dataclass, field
from math import inf

from tests.support.fakes.cluster import Cluster, has_finished, is_restarted
from tests.support.fakes.store import Json, Store, copied, desired_tasks_of, is_global, replicas_of

_NANO = 1_000_000_000
_MOVING = ("updating", "rollback_started")


@dataclass(slots=True, kw_only=True)
class Updater:
    """One update under way.

    Attributes:
        spec: The target spec.
        config: The service's UpdateConfig, or its RollbackConfig in a rollback.
        queue: The slots that it has yet to begin.
        waiting: Tasks that must run before another slot is begun, each with those that must end
            before it starts.
        made: All tasks that it has created, with the time at which each was seen to run.
        failed: Those of them that have failed.
        delays: The end of the delay after each finished slot, until it has passed.
        stopped: Whether it only finishes the slots that it has begun.
        watching: The start of the final monitoring period.
    """

    spec: Json
    config: Json
    queue: list[int]
    waiting: dict[str, list[str]] = field(default_factory=dict)
    made: dict[str, float | None] = field(default_factory=dict)
    failed: set[str] = field(default_factory=set)
    delays: list[float] = field(default_factory=list)
    stopped: bool = False
    watching: float | None = None

    @property
    def monitor(self) -> float:
        """Seconds for which a failure of a new task counts."""
        monitor = float(self.config["Monitor"]) / _NANO
        if not self.queue and self.delay >= monitor:
            return self.delay + 1  # or the last slot's failure would never count
        return monitor

    @property
    def delay(self) -> float:
        """Seconds for which it waits after each slot, also after the last."""
        return float(self.config.get("Delay", 0)) / _NANO

    @property
    def under_way(self) -> int:
        """The number of slots that count towards ``Parallelism``."""
        return len(self.waiting) + len(self.delays)

    @property
    def start_first(self) -> bool:
        """Whether a new task runs before the old one is stopped."""
        return bool(self.config["Order"] == "start-first")


class Orchestrator:
    """Keeps services at their specs.

    Attributes:
        hasty: Whether a failed update is rolled back before the failed task is replaced. Then the
            new task has the former spec, and the rollback completes before it runs. The real engine
            does either.
    """

    def __init__(self, store: Store, cluster: Cluster) -> None:
        self._store = store
        self._cluster = cluster
        self._updaters: dict[str, Updater] = {}
        self._written: set[str] = set()
        self._delayed: dict[str, float] = {}
        self._left_waiting: dict[str, list[str]] = {}
        self._restarts: Counter[tuple[str, int, int]] = Counter()
        self.hasty = False

    def written(self, service: Json) -> None:
        """Record a write of a service, so that the next tick reconciles it."""
        self._store.touch(service)
        if "ReplicatedJob" in service["Spec"]["Mode"]:
            self._begin_iteration(service)
        self._written.add(service["ID"])

    def forget(self, service_id: str) -> None:
        """Let go of a service that was removed."""
        self._updaters.pop(service_id, None)
        self._written.discard(service_id)

    def tick(self) -> None:
        """Let a second pass."""
        for service in self._store.services.values():
            if "ReplicatedJob" in service["Spec"]["Mode"]:
                self._run_job(service)
                continue
            for step in (
                (self._handle_failure, self._restart)
                if self.hasty
                else (self._restart, self._handle_failure)
            ):
                step(service)
            if service["ID"] in self._written:
                self.reconcile(service)
            elif is_global(service):
                self._fill_nodes(service)
            self._advance(service)

    def reconcile(self, service: Json) -> None:
        """Bring a service to the number of its tasks, and begin to bring them to its spec."""
        self._written.discard(service["ID"])
        if "ReplicatedJob" in service["Spec"]["Mode"]:
            self._run_job(service)
            return
        if _state(service) == "rollback_started":
            self._refill_dead_slots(service)
        if is_global(service):
            self._begin(service)
            self._fill_nodes(service)
            return
        slots, wanted = self._cluster.slots(service), replicas_of(service)
        kept = sorted(slots, key=lambda slot: (not _runs(slots[slot]), slot))[:wanted]
        for slot in slots.keys() - set(kept):
            for task in slots[slot]:
                task["DesiredState"] = "remove"
        self._begin(service)
        free = (slot for slot in range(1, 2 * wanted + 1) if slot not in kept)
        for _ in range(wanted - len(kept)):
            self._cluster.start(service, next(free))

    def say(self, service: Json, state: str, message: str, *, anew: bool = False) -> None:
        """Write UpdateStatus."""
        before, now = service.get("UpdateStatus") or {}, self._store.clock.text
        started = now if anew else before.get("StartedAt", now)
        service["UpdateStatus"] = {"State": state, "StartedAt": started, "Message": message}
        if state.endswith("completed"):
            service["UpdateStatus"]["CompletedAt"] = now
        self.written(service)

    # --- tasks -----------------------------------------------------------------------------------

    def _restart(self, service: Json) -> None:
        """Replace tasks that failed, and those that must leave their nodes; by the present spec."""
        for tasks in self._cluster.slots(service).values():
            for task in tasks:
                if has_finished(task) or self._cluster.must_leave(task):
                    task["DesiredState"] = "shutdown"
                    if is_restarted(task) and self._counts_an_attempt(service, task):
                        self._start_successor(service, task)
                elif self._may_start(task["ID"]):
                    task["DesiredState"] = "running"

    def _fill_nodes(self, service: Json) -> None:
        for slot in sorted(self._cluster.slots_of_nodes() - self._cluster.slots(service).keys()):
            self._cluster.start(service, slot)

    def _refill_dead_slots(self, service: Json) -> None:
        for slot, tasks in self._cluster.slots(service).items():
            has_no_node = is_global(service) and slot not in self._cluster.slots_of_nodes()
            if tasks[0]["DesiredState"] == "shutdown" and not has_no_node:
                self._cluster.start(service, slot)

    def _counts_an_attempt(self, service: Json, task: Json) -> bool:
        """Count the restart of a task; return False if it gets none."""
        if is_global(service) and self._cluster.must_leave(task):
            return False
        slot = service["ID"], task["Slot"]
        limit = task["Spec"]["RestartPolicy"].get("MaxAttempts") or inf
        if self._restarts[*slot, self._cluster.spec_versions[task["ID"]]] >= limit:
            self._cluster.given_up.add(task["ID"])
            return False
        self._restarts[*slot, self._store.spec_versions[service["ID"]]] += 1
        return True

    def _may_start(self, task_id: str) -> bool:
        if task_id in self._left_waiting:
            old_tasks = map(self._cluster.find, self._left_waiting[task_id])
            return all(old is None or has_finished(old) for old in old_tasks)
        return self._delayed.get(task_id, inf) <= self._store.clock()

    def _start_successor(self, service: Json, former: Json) -> None:
        delay = former["Spec"]["RestartPolicy"]["Delay"] / _NANO
        if self._cluster.must_leave(former) and not self._cluster.is_down(former):
            delay = 0  # its node is drained
        task = self._cluster.start(service, former["Slot"], desired="ready" if delay else "running")
        if delay:
            self._delayed[task["ID"]] = self._store.clock() + delay

    def _begin_iteration(self, service: Json) -> None:
        index = service["JobStatus"]["JobIteration"]["Index"] + 1 if "JobStatus" in service else 0
        now = self._store.clock.text
        service["JobStatus"] = {"JobIteration": {"Index": index}, "LastExecution": now}

    def _run_job(self, service: Json) -> None:
        """Start tasks of a job's present iteration until enough have completed."""
        if "JobStatus" not in service:
            self._begin_iteration(service)
        iteration, job = service["JobStatus"]["JobIteration"], service["Spec"]["Mode"]
        completed, running = set(), set()
        for task in self._cluster.of(service):
            if task["JobIteration"] != iteration:
                if not has_finished(task):
                    task["DesiredState"] = "remove"
            elif task["Status"]["State"] == "complete":
                completed.add(task["Slot"])
            elif has_finished(task) or self._cluster.must_leave(task):
                task["DesiredState"] = "shutdown"
            elif task["DesiredState"] == "complete":
                running.add(task["Slot"])
        slots = range(job["ReplicatedJob"]["TotalCompletions"])
        free = [slot for slot in slots if slot not in completed | running]
        for slot in free[: desired_tasks_of(service) - len(running)]:
            task = self._cluster.start(service, slot, desired="complete")
            task["JobIteration"] = dict(iteration)

    def _dirty_slots(self, service: Json) -> list[int]:
        """Return the slots that are not as the spec says."""
        template = service["Spec"]["TaskTemplate"]
        slots = self._cluster.slots(service)
        return sorted(s for s, tasks in slots.items() if [t["Spec"] for t in tasks] != [template])

    # --- updates ---------------------------------------------------------------------------------

    def _begin(self, service: Json) -> None:
        updater = self._updaters.get(service["ID"])
        if updater and updater.spec == service["Spec"]:
            return
        if updater:
            self._left_waiting |= self._updaters.pop(service["ID"]).waiting
        state = _state(service)
        dirty = self._dirty_slots(service)
        if not dirty:
            if state in _MOVING:
                self._complete(service)
            return
        if state is None:
            self.say(service, "updating", "update in progress", anew=True)
        config = service["Spec"][
            "RollbackConfig" if state == "rollback_started" else "UpdateConfig"
        ]
        queue = self._cluster.races.shuffled(dirty, service["Spec"]["Name"])
        updater = Updater(spec=copied(service["Spec"]), config=dict(config), queue=queue)
        self._updaters[service["ID"]] = updater
        self._begin_slots(service, updater)

    def _advance(self, service: Json) -> None:
        updater = self._updaters.get(service["ID"])
        if updater is None:
            return
        self._finish_slots(service, updater)
        if updater.stopped:
            if not updater.under_way:
                del self._updaters[service["ID"]]
            return
        self._begin_slots(service, updater)
        now = self._store.clock()
        if updater.under_way:
            updater.watching = None
        elif updater.watching is None:
            updater.watching = now
        elif now - updater.watching >= updater.monitor:
            self._complete(service)

    def _finish_slots(self, service: Json, updater: Updater) -> None:
        updater.delays = [end for end in updater.delays if end > self._store.clock()]
        for task_id in list(updater.waiting):
            self._await(service, updater, task_id)

    def _begin_delay(self, updater: Updater) -> None:
        if updater.delay:
            updater.delays.append(self._store.clock() + updater.delay)

    def _await(self, service: Json, updater: Updater, task_id: str) -> None:
        """Advance a new task that the updater waits for."""
        task = self._cluster.find(task_id)
        old_tasks = [self._cluster.find(old) for old in updater.waiting[task_id]]
        if any(old and not has_finished(old) for old in old_tasks):
            return
        if task and task["DesiredState"] == "ready":
            task["DesiredState"] = "running"
        elif task is None or has_finished(task) or _runs([task]):
            del updater.waiting[task_id]
            updater.made[task_id] = self._store.clock()
            self._begin_delay(updater)
            if task and updater.start_first and _runs([task]):
                self._shut_down_slot(service, task["Slot"], but=task_id)

    def _begin_slots(self, service: Json, updater: Updater) -> None:
        """Begin as many slots as may be under way at once."""
        if updater.config["FailureAction"] == "continue":
            # It returns to a slot whose new task has failed beside the old one. The engine leaves
            # that to a further updater.
            busy = {task["Slot"] for task in map(self._cluster.find, updater.waiting) if task}
            updater.queue = [slot for slot in self._dirty_slots(service) if slot not in busy]
        while updater.queue and updater.under_way < (updater.config["Parallelism"] or inf):
            slot = updater.queue.pop(0)
            if slot in self._dirty_slots(service):
                self._begin_slot(service, updater, slot)

    def _begin_slot(self, service: Json, updater: Updater, slot: int) -> None:
        tasks = self._cluster.slots(service)[slot]
        clean = [task for task in tasks if task["Spec"] == service["Spec"]["TaskTemplate"]]
        if clean:  # an up-to-date task stays, and the others are shut down
            clean[0]["DesiredState"] = "running"
            self._shut_down_slot(service, slot, but=clean[0]["ID"])
            self._begin_delay(updater)
        elif updater.start_first:
            task_id = self._cluster.start(service, slot)["ID"]
            updater.made[task_id], updater.waiting[task_id] = None, []
        else:
            old_tasks = self._shut_down_slot(service, slot)
            task_id = self._cluster.start(service, slot, desired="ready")["ID"]
            updater.made[task_id], updater.waiting[task_id] = None, old_tasks

    def _shut_down_slot(self, service: Json, slot: int, *, but: str = "") -> list[str]:
        """Shut down the tasks of a slot; return their ids."""
        tasks = self._cluster.slots(service).get(slot, [])
        old_tasks = [task for task in tasks if task["ID"] != but]
        for task in old_tasks:
            task["DesiredState"] = "shutdown"
        return [task["ID"] for task in old_tasks]

    def _complete(self, service: Json) -> None:
        """Complete an update; silently if a write has cleared its status."""
        state = _state(service)
        if state == "updating":
            self.say(service, "completed", "update completed")
        elif state == "rollback_started":
            self.say(service, "rollback_completed", "rollback completed")
        self._updaters.pop(service["ID"], None)

    # --- failures --------------------------------------------------------------------------------

    def _handle_failure(self, service: Json) -> None:
        """Pause an update, or roll it back, if one of its new tasks did not stay up."""
        updater = self._updaters.get(service["ID"])
        if updater is None or updater.stopped or updater.config["FailureAction"] == "continue":
            return
        updater.failed.update(filter(self._has_failed, updater.made))
        failed = self._monitored_failure(updater)
        if failed is None or self._defers_failure(service, updater, failed):
            return
        action, state = updater.config["FailureAction"], _state(service)
        updater.stopped = True
        why = f"due to failure or early termination of task {failed}"
        if state == "rollback_started":
            self.say(service, "rollback_paused", f"update paused {why}")
        elif state == "updating" and action == "pause":
            self.say(service, "paused", f"update paused {why}")
        elif state == "updating":
            service["Spec"] = service.pop("PreviousSpec")
            self._store.spec_versions[service["ID"]] += 1
            self.say(service, "rollback_started", f"update rolled back {why}")

    def _defers_failure(self, service: Json, updater: Updater, task_id: str) -> bool:
        """Do the work that comes before a failure; return whether some of it is still under way."""
        if self._cluster.races.seed is None and not updater.delay:
            return False
        # One event tells the updater that a slot is finished, and that its task has failed.
        is_race = task_id in updater.waiting and updater.queue
        if is_race and self._cluster.races.happens("next slot", service["Spec"]["Name"]):
            self._finish_slots(service, updater)
            self._begin_slots(service, updater)
        if updater.queue:
            return False
        self._finish_slots(service, updater)
        return updater.under_way > 0

    def _monitored_failure(self, updater: Updater) -> str | None:
        """Return the first failed task that is still young enough to count."""
        for task_id, ran in updater.made.items():
            in_time = ran is None or self._store.clock() - ran <= updater.monitor
            if in_time and task_id in updater.failed:
                return task_id
        return None

    def _has_failed(self, task_id: str) -> bool:
        """Return whether a new task has failed, or was ended by a node that is drained."""
        task = self._cluster.find(task_id)
        if task is None:
            return False
        failed = task["Status"]["State"] in ("failed", "rejected", "complete")
        return failed or (has_finished(task) and self._cluster.must_leave(task))


def _state(service: Json) -> str | None:
    state: str | None = (service.get("UpdateStatus") or {}).get("State")
    return state


def _runs(tasks: list[Json]) -> bool:
    return any(task["Status"]["State"] == "running" for task in tasks)

"""The nodes of a swarm in memory and the tasks on them: they start, run, fail and end."""

from collections import Counter
from enum import StrEnum
from math import inf

from tests.support.fakes.application import EXIT, Application, Container
from tests.support.fakes.races import Races
from tests.support.fakes.store import Clock, Json, Store, copied, is_global, secrets_of

POISON = "poison"
DUD = "dud"
LATE = "late"
FIRST = "first"
HASTY = "hasty"
FATAL = "fatal"
FLAWED = "flawed"
"""Contents on which tasks fail.

``POISON``: at once. ``DUD``: before they are seen to run, as the engine can miss a short life.
``LATE``: after three seconds. ``FIRST``: at once, in slot 1 only.
``HASTY``: after two seconds, with exit code 0.
``FLAWED``: at the end of a run, in place of exit code 0.
``FATAL``: at once, with the exit code 255 that the tasks of a rebooted node have too.
"""

BROKEN_IMAGE = "broken"
"""An image whose tasks fail at once, whatever they hold."""

LARGE_IMAGE = "large"
PULL = 120
"""An image, and the seconds for which tasks are ``preparing`` until their node has pulled it."""

SLOW_START = 5.0
"""Seconds for which tasks of a slow service are ``starting``."""

_ENDED = frozenset(("shutdown", "failed", "rejected", "complete"))
_LATE_AGE = 3.0
_HASTY_AGE = 2.0

_FATAL_EXIT = "task: non-zero exit (255)"
_GONE = "starting container failed: unable to get secret from secret store: secret {} not found"
_OWNER = 'starting container failed: strconv.Atoi: parsing "{}": invalid syntax'


class Failing(StrEnum):
    """The ways in which an application with a health check fails. Any other one crashes."""

    CRASH = "crash"
    HEALTH_STOP = "health stop"  # it turns unhealthy, and exits with 0 when the engine stops it
    NEVER_HEALTHY = "never healthy"  # the same, without having reached ``running``


class Cluster:
    """Nodes, with agents that bring their tasks to the desired state.

    A node that is down does and reports nothing: its tasks keep their last status.

    Attributes:
        sick: Names of services whose new tasks all fail, whatever they hold.
        unplaced: Names of services whose new tasks no node takes.
        imageless: Names of services whose image is on no node.
        slow: Names of services whose tasks take long to start.
        workers: Seconds after which tasks exit with 0, by the name of their service.
        runs: The same for the next tasks of a service, one each; ``workers`` applies after these.
        history: The number of tasks that are kept of each slot (``--task-history-limit``).
        rejected: Contents on which tasks fail from now on, also those that have run for long.
        started: Ids of each service and Docker secret with which a process was started.
        failed: Ids of the Docker secrets that a task had when it failed, even a forgotten one.
        crashed: Ids of the tasks whose application failed, in any of the ways of ``Failing``.
        applications: The programs that run in real seconds, by the name of their service.
        containers: Their runs, by the id of the task.
        given_up: Ids of the ended tasks whose slot has used up ``MaxAttempts``.
        spec_versions: The version of the spec from which each task was created, by its id.
    """

    def __init__(self, store: Store, nodes: int) -> None:
        self._store = store
        self._clock: Clock = store.clock
        self.nodes = {f"n{number}": _node(number) for number in range(1, nodes + 1)}
        self.tasks: list[Json] = []
        self.sick: set[str] = set()
        self.unplaced: set[str] = set()
        self.imageless: set[str] = set()
        self.slow: set[str] = set()
        self.workers: dict[str, float] = {}
        self.runs: dict[str, list[float]] = {}
        self.history = 5
        self.rejected: set[str] = set()
        self.started: set[tuple[str, str]] = set()
        self.failed: set[str] = set()
        self.crashed: set[str] = set()
        self.failing = Failing.CRASH
        self.applications: dict[str, Application] = {}
        self.containers: dict[str, Container] = {}
        self.given_up: set[str] = set()
        self.spec_versions: dict[str, int] = {}
        self.races = Races()
        self._pulled_for: Counter[str] = Counter()
        self._since: dict[str, float] = {}
        self._run_lengths: dict[str, float] = {}
        self._secrets_on_nodes: set[tuple[str, str]] = set()
        self._networks_on_nodes: set[tuple[str, str]] = set()

    # --- what the orchestrator does --------------------------------------------------------------

    def start(self, service: Json, slot: int, *, desired: str = "running") -> Json:
        """Create a task with a service's present spec; one desired ``ready`` waits to start."""
        task: Json = {
            "ID": self._store.new_id("t"),
            "CreatedAt": self._clock.text,
            "ServiceID": service["ID"],
            "Slot": slot,
            "Spec": copied(service["Spec"]["TaskTemplate"]),
            "DesiredState": desired,
        }
        self.tasks.append(task)
        self.spec_versions[task["ID"]] = self._store.spec_versions[service["ID"]]
        self._place(task)
        self._attach_networks()
        return task

    def find(self, task_id: str) -> Json | None:
        """Return a task, as long as it is remembered."""
        return next((task for task in self.tasks if task["ID"] == task_id), None)

    def of(self, service: Json) -> list[Json]:
        """Return the tasks of a service."""
        return [task for task in self.tasks if task["ServiceID"] == service["ID"]]

    def slots(self, service: Json) -> dict[int, list[Json]]:
        """Return a service's tasks that are desired to be ready or running, by slot.

        A task that is not restarted keeps its slot, so that only an update runs it again.
        """
        by_slot: dict[int, list[Json]] = {}
        for task in self.of(service):
            if task["DesiredState"] in ("ready", "running"):
                by_slot.setdefault(task["Slot"], []).append(task)
        for slot, last in {task["Slot"]: task for task in self.of(service)}.items():
            stays_ended = not is_restarted(last) or last["ID"] in self.given_up
            if last["DesiredState"] == "shutdown" and stays_ended:
                by_slot.setdefault(slot, [last])
        return by_slot

    def slots_of_nodes(self) -> set[int]:
        """Return the slots of a global service: the numbers of the nodes that take tasks."""
        return {int(name[1:]) for name, node in self.nodes.items() if _takes_tasks(node)}

    def is_down(self, task: Json) -> bool:
        """Return whether a task's node is down."""
        node = self.nodes.get(task.get("NodeID", ""))
        return bool(node and node["Status"]["State"] == "down")

    def must_leave(self, task: Json) -> bool:
        """Return whether a task's node is down or drained: it is replaced by one elsewhere."""
        node = self.nodes.get(task.get("NodeID", ""))
        return bool(node and not _takes_tasks(node))

    # --- what agents do --------------------------------------------------------------------------

    def tick(self) -> None:
        """Let a second pass on every node that is up."""
        for task in self.tasks:
            if not has_finished(task) and not self.is_down(task):
                self._advance(task)
        self._attach_networks()
        self.forget()

    def _attach_networks(self) -> None:
        """Rewrite each node where an overlay network has got its first task, or lost its last."""
        attached = {
            (task["NodeID"], network["Target"])
            for task in self.tasks
            for network in task["Spec"].get("Networks", ())
            if "NodeID" in task and not has_finished(task)
        }
        for node_id, _ in attached ^ self._networks_on_nodes:
            self._store.touch(self.nodes[node_id])
        self._networks_on_nodes = attached

    def run(self, task: Json) -> None:
        """Let a task run."""
        self._since[task["ID"]] = self._clock()
        if lengths := self.runs.get(self._name(task)):
            self._run_lengths[task["ID"]] = lengths.pop(0)
        self._started(task)
        self._set_status(task, "running")

    def _advance(self, task: Json) -> None:
        state = task["Status"]["State"]
        if task["DesiredState"] in ("shutdown", "remove"):
            self._set_status(task, "shutdown")
        elif state == "pending":
            self._place(task)
        elif state != "running" and self._name(task) in self.imageless:
            self._set_status(task, "rejected", "No such image: i")
        elif self._name(task) in self.applications:
            self._run_application(task)
        elif state == "running":
            if FATAL in self._contents(task):
                self._set_status(task, "failed", _FATAL_EXIT)
            elif self._fails(task) or (self._completes(task) and FLAWED in self._contents(task)):
                self._fail(task)
            elif self._completes(task):
                self._set_status(task, "complete")
        elif task["DesiredState"] != "ready" and not self._is_starting(task):
            self._start_process(task)

    def _awaits_image(self, task: Json) -> bool:
        is_large = task["Spec"]["ContainerSpec"]["Image"] == LARGE_IMAGE
        return is_large and self._pulled_for[task["NodeID"]] < PULL

    def _pull(self, task: Json) -> None:
        self._pulled_for[task["NodeID"]] += 1
        if task["Status"]["State"] != "preparing":
            self._set_status(task, "preparing")

    def _run_application(self, task: Json) -> None:
        if self._awaits_image(task):
            self._pull(task)
            return
        if task["DesiredState"] == "ready":
            return
        spec = task["Spec"]["ContainerSpec"]
        if task["ID"] not in self.containers:
            if error := self._refusal(task):
                self._set_status(task, "failed", error)
                return
            application = self.applications[self._name(task)]
            if spec["Image"] == BROKEN_IMAGE:
                application = Application(logs_in=lambda _: False)
            container = Container(application, self._contents(task), spec.get("Healthcheck"))
            self.containers[task["ID"]] = container
        state, error = self.containers[task["ID"]].tick()
        # The agent takes an exit with 0 for a successful start, and may report that before the end.
        was_never_healthy = (task["Status"]["State"], state) == ("starting", "complete")
        if was_never_healthy and self.races.happens("reported as running", self._name(task)):
            state = "running"
        if state != task["Status"]["State"]:
            self._set_status(task, state, error)

    def kill(self, task: Json) -> None:
        """End a task's process with SIGKILL."""
        self._set_status(task, "failed", "task: non-zero exit (137)")

    def stop(self, task: Json) -> None:
        """End a task's process with SIGTERM, on which it exits with 0."""
        if container := self.containers.get(task["ID"]):
            container.works = False
            container.has_completed = True
        self._set_status(task, "complete")

    def _start_process(self, task: Json) -> None:
        error = self._refusal(task)
        if error:
            self._set_status(task, "failed", error)
        elif self._failing(task) == Failing.NEVER_HEALTHY and self._fails(task, age=0):
            self._stay_unhealthy(task)
        else:
            self.run(task)

    def _failing(self, task: Json) -> Failing:
        return self.failing if "Healthcheck" in task["Spec"]["ContainerSpec"] else Failing.CRASH

    def _stay_unhealthy(self, task: Json) -> None:
        self._started(task)
        if task["Status"]["State"] != "starting":
            self._set_status(task, "starting")
        if self._clock() > self._since.setdefault(task["ID"], self._clock()):
            self._fail(task)

    def _fail(self, task: Json) -> None:
        if self._failing(task) == Failing.CRASH:
            self._set_status(task, "failed", EXIT)
        else:
            self.crashed.add(task["ID"])
            self._set_status(task, "complete")

    def report_ended_tasks_again(self) -> None:
        """Date the ended tasks anew, as an engine does that restarts."""
        for task in filter(has_finished, self.tasks):
            if not self.is_down(task):
                task["Status"]["Timestamp"] = task["UpdatedAt"] = self._clock.text

    def _is_starting(self, task: Json) -> bool:
        if self._name(task) not in self.slow:
            return False
        if task["Status"]["State"] != "starting":
            self._set_status(task, "starting")
        return self._clock() - self._since.setdefault(task["ID"], self._clock()) < SLOW_START

    def _refusal(self, task: Json) -> str:
        """Return why a task does not start; empty if it does."""
        for ref in secrets_of(task["Spec"]):
            if (task["NodeID"], ref["SecretID"]) not in self._secrets_on_nodes:
                return _GONE.format(ref["SecretID"])
            for owner in (ref["File"]["UID"], ref["File"]["GID"]):
                if not owner.isdigit():
                    return _OWNER.format(owner)
            if self._store.data[ref["SecretID"]].decode() == DUD:
                self._started(task)
                return EXIT
        return ""

    def _started(self, task: Json) -> None:
        self.started |= {(task["ServiceID"], ref["SecretID"]) for ref in secrets_of(task["Spec"])}

    def _name(self, task: Json) -> str:
        service = self._store.services.get(task["ServiceID"])
        return str(service["Spec"]["Name"]) if service else ""

    def _contents(self, task: Json) -> set[str]:
        texts = {self._store.data[ref["SecretID"]].decode() for ref in secrets_of(task["Spec"])}
        return texts.union(map(kind_of_value, texts))

    def _fails(self, task: Json, age: float | None = None) -> bool:
        if age is None:
            age = self._clock() - self._since[task["ID"]]
        held = self._contents(task)
        service = self._store.services.get(task["ServiceID"])
        ill = service is not None and service["Spec"]["Name"] in self.sick and age <= 1
        bad = POISON in held or (FIRST in held and task["Slot"] == 1) or bool(held & self.rejected)
        is_broken = task["Spec"]["ContainerSpec"]["Image"] == BROKEN_IMAGE
        return ill or is_broken or bad or (LATE in held and age >= _LATE_AGE)

    def _completes(self, task: Json) -> bool:
        age = self._clock() - self._since[task["ID"]]
        if HASTY in self._contents(task) and age >= _HASTY_AGE:
            return True
        return age >= self._run_lengths.get(task["ID"], self.workers.get(self._name(task), inf))

    def _keep(self, task: Json) -> None:
        """Hand a node the secrets of a task: it keeps them until the last task with them ends."""
        held = {ref["SecretID"] for ref in secrets_of(task["Spec"])}
        self._secrets_on_nodes |= {
            (task["NodeID"], secret) for secret in held & self._store.secrets.keys()
        }

    def _place(self, task: Json) -> None:
        """Give a task the node with the fewest tasks; its predecessor counts until it has ended."""
        available = [name for name, node in self.nodes.items() if _takes_tasks(node)]
        load = {name: 0 for name in available if self._fits(task, name)}
        service = self._store.services.get(task["ServiceID"])
        if service and is_global(service):
            load = {f"n{task['Slot']}": 0}
        for other in self.tasks:
            if not has_finished(other) and other.get("NodeID") in load:
                load[other["NodeID"]] += 1
        if self._name(task) in self.unplaced:
            count = len(load)
            why = f"insufficient resources on {count} node{'s' * (count != 1)}"
            self._set_status(task, "pending", f"no suitable node ({why})")
        elif load:
            task["NodeID"] = min(load, key=lambda name: load[name])
            self._keep(task)
            self._set_status(task, "ready" if task["DesiredState"] == "ready" else "starting")
        elif available:
            self._set_status(task, "pending", "no suitable node (its placement fits no node)")
        else:
            self._set_status(
                task, "pending", f"no suitable node ({len(self.nodes)} nodes not available)"
            )

    def _fits(self, task: Json, node_id: str) -> bool:
        """Return whether a node meets a task's constraints on host names, and ``MaxReplicas``."""
        placement = task["Spec"].get("Placement")
        if not placement:
            return True
        hostname = self.nodes[node_id]["Description"]["Hostname"]
        for _, operator, name in map(str.split, placement.get("Constraints", ())):
            if (name == hostname) != (operator == "=="):
                return False
        replicas = sum(
            other["ServiceID"] == task["ServiceID"] and other.get("NodeID") == node_id
            for other in self.tasks
            if other["DesiredState"] in ("ready", "running")
        )
        return replicas < (placement.get("MaxReplicas") or inf)

    def _set_status(self, task: Json, state: str, error: str = "") -> None:
        task["Status"] = {"Timestamp": self._clock.text, "State": state}
        task["UpdatedAt"] = self._clock.text
        if error:
            task["Status"]["Err"] = error
        if error == EXIT:
            self.crashed.add(task["ID"])
        if state == "failed" or task["ID"] in self.crashed:
            self.failed.update(ref["SecretID"] for ref in secrets_of(task["Spec"]))

    def forget(self) -> None:
        """Forget the ended tasks that are to be removed, or exceed their slot's history limit."""
        by_slot: dict[tuple[str, int], list[Json]] = {}
        for task in self.tasks:
            by_slot.setdefault((task["ServiceID"], task["Slot"]), []).append(task)
        gone = {task["ID"] for tasks in by_slot.values() for task in self._reaped(tasks)}
        kept = self.tasks = [task for task in self.tasks if task["ID"] not in gone]
        self._secrets_on_nodes &= {
            (task.get("NodeID", ""), ref["SecretID"])
            for task in kept
            if not has_finished(task)
            for ref in secrets_of(task["Spec"])
        }
        held = {secret for _, secret in self._secrets_on_nodes}
        for secret_id in self._store.data.keys() - self._store.secrets.keys() - held:
            del self._store.data[secret_id]

    def _reaped(self, slot: list[Json]) -> list[Json]:
        """Return the tasks that Swarm drops from a slot. Its live tasks count towards the limit."""
        ended = [task for task in slot if has_finished(task)]
        if not ended:
            return []
        removed = [task for task in ended if task["DesiredState"] == "remove"]
        attempts = slot[-1]["Spec"]["RestartPolicy"].get("MaxAttempts")
        excess = len(slot) - len(removed) - (attempts + 1 if attempts else self.history)
        # The orchestrator has yet to replace a task that should still run.
        replaced = [task for task in ended if task["DesiredState"] == "shutdown"]
        replaced.sort(key=lambda task: task["Status"]["Timestamp"])
        return removed + replaced[: max(0, excess)]


def kind_of_value(text: str) -> str:
    """Return a value without the suffix by which two typos of one kind differ, as in `late~2`."""
    return text.partition("~")[0]


def has_finished(task: Json) -> bool:
    """Return whether a task is in a terminal state."""
    return task.get("Status", {}).get("State") in _ENDED


def is_restarted(task: Json) -> bool:
    """Return whether a task that has ended gets a successor."""
    condition = task["Spec"]["RestartPolicy"]["Condition"]
    if condition == "on-failure":
        return bool(task["Status"]["State"] != "complete")
    return bool(condition != "none")


def _takes_tasks(node: Json) -> bool:
    return bool(node["Status"]["State"] == "ready" and node["Spec"]["Availability"] == "active")


def _node(number: int) -> Json:
    return {
        "ID": f"n{number}",
        "Version": {"Index": 9},
        "Spec": {
            "Labels": {},
            "Role": "manager" if number == 1 else "worker",
            "Availability": "active",
        },
        "Description": {"Hostname": f"node{number}", "Engine": {"EngineVersion": "20.10.24"}},
        "Status": {"State": "ready", "Addr": f"10.123.0.{number}"},
    }

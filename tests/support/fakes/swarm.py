"""One manager of a swarm in memory, with the bridge's calls and the operators' actions.

Time passes by ``tick``, a second each.
"""

import functools
import marshal
import re
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any

from bridge.errors import NameTaken, OutOfSequence, SwarmRefused
from bridge.model.content.payload import Concealed
from tests.support.fakes.cluster import Cluster, Failing, has_finished
from tests.support.fakes.orchestrator import Orchestrator
from tests.support.fakes.store import (
    Clock,
    Json,
    Store,
    copied,
    desired_tasks_of,
    frozen,
    is_global,
    references,
)

_NAME = re.compile(r"[a-zA-Z0-9]([a-zA-Z0-9._-]{0,62}[a-zA-Z0-9])?")
_MAX_SECRET_BYTES = 512_000


class Crash(BaseException):
    """The bridge is killed here."""


def _changes[T](method: Callable[..., T]) -> Callable[..., T]:
    """Mark a method after which ``contents`` is outdated; the models ask for that very often."""

    @functools.wraps(method)
    def changing(swarm: FakeSwarm, *args: Any, **kwargs: Any) -> T:
        try:
            return method(swarm, *args, **kwargs)
        finally:
            swarm._contents = None  # noqa: SLF001 - it decorates the methods of that class

    return changing


class FakeSwarm:
    """One manager with its orchestrator and some nodes.

    Attributes:
        trouble: Called before and after each write with its description; may raise.
        seen_update: Called with each update that the bridge sends: the service's id, its present
            spec and the new one.
        seen_removal: Called with the id of each Docker secret that the bridge removes.
        lags: Whether the orchestrator handles a write of a service only at the next tick: until
            then ``UpdateStatus`` is absent. The real one is usually quicker than the next read.
        sick: Names of services whose new tasks all fail, whatever they hold.
        unplaced: Names of services whose new tasks no node takes.
        imageless: Names of services whose image is on no node.
        slow: Names of services whose tasks take long to start.
        workers: Seconds after which tasks exit with 0, by the name of their service.
        runs: The same for the next tasks of a service, one each.
        asked: The kinds of the reads, in order.
        rejected: Contents on which tasks fail from now on, also those that have run for long.
        started: The Docker secrets with which processes were started; see ``Cluster``.
        failed: Those with which tasks have failed.
        applications: The programs that run in real seconds, by the name of their service.
    """

    def __init__(self, clock: Clock, nodes: int = 1) -> None:
        self._clock = clock
        self._store = Store(clock)
        self._cluster = Cluster(self._store, nodes)
        self._orchestrator = Orchestrator(self._store, self._cluster)
        self.trouble: Callable[[str, bool], None] = lambda _what, _after: None
        self.asked: list[str] = []
        self.silent_since: float | None = None
        self._cleaned_up: dict[str, bytes] = {}
        self._config_names: dict[str, str] = {}
        self._reported: dict[tuple[str, str], bytes] = {}
        self._contents: bytes | None = None
        self.writes: list[str] = []
        self.seen_update: Callable[[str, Json, Json], None] = lambda _service, _before, _after: None
        self.seen_removal: Callable[[str], None] = lambda _secret: None
        self.removed: list[str] = []
        self.lags = False
        self.sick = self._cluster.sick
        self.unplaced = self._cluster.unplaced
        self.imageless = self._cluster.imageless
        self.slow = self._cluster.slow
        self.workers = self._cluster.workers
        self.runs = self._cluster.runs
        self.rejected = self._cluster.rejected
        self.started = self._cluster.started
        self.failed = self._cluster.failed
        self.crashed = self._cluster.crashed
        self.applications = self._cluster.applications

    def contents(self) -> bytes:
        """Serialize all state that the bridge can read; equal bytes mean equal answers."""
        if self._contents is None:
            store, cluster = self._store, self._cluster
            objects = [store.services, store.secrets, store.configs]
            self._contents = frozen([*objects, cluster.tasks, cluster.nodes])
        return self._contents

    def stored_secrets(self) -> Mapping[str, Json]:
        """Return the Docker secrets by id, without a copy, and without counting as a read."""
        return self._store.secrets

    def as_it_was(self, contents: bytes) -> FakeSwarm:
        """Return a manager that answers reads from earlier ``contents``."""
        earlier = FakeSwarm(self._clock)
        store, cluster = earlier._store, earlier._cluster
        store.services, store.secrets, store.configs, cluster.tasks, cluster.nodes = marshal.loads(
            contents
        )
        return earlier

    def take_events(self) -> list[Json]:
        """Return the engine's events since the previous call.

        As in the real engine, there are events for all kinds of objects except tasks.
        """
        store = self._store
        kinds = {
            "service": store.services,
            "secret": store.secrets,
            "config": store.configs,
            "node": self._cluster.nodes,
        }
        now = {
            (kind, key): frozen(raw)
            for kind, objects in kinds.items()
            for key, raw in objects.items()
        }
        names = self._config_names  # the event of a removal has the name too
        names.update((key, raw["Spec"]["Name"]) for key, raw in store.configs.items())
        events: list[Json] = []
        for object_key in sorted(now.keys() | self._reported.keys()):
            if now.get(object_key) != self._reported.get(object_key):
                action = "remove" if object_key not in now else "update"
                action = "create" if object_key not in self._reported else action
                actor = {"ID": object_key[1], "Attributes": {"name": names.get(object_key[1], "")}}
                events.append({"Type": object_key[0], "Action": action, "Actor": actor})
        self._reported = now
        return events

    # --- what the bridge calls -------------------------------------------------------------------

    def services(self, ids: Collection[str] = ()) -> list[Json]:
        self.asked.append("services")
        services = copied([s for s in self._store.services.values() if not ids or s["ID"] in ids])
        for service in services:
            service["ServiceStatus"] = {"DesiredTasks": self._desired_tasks(service)}
        return services

    def _desired_tasks(self, service: Json) -> int:
        if is_global(service):
            return sum(task["DesiredState"] == "running" for task in self._cluster.of(service))
        return desired_tasks_of(service)

    def tasks(self, services: Collection[str] = ()) -> list[Json]:
        """List tasks; a missing service is an error, as in the real engine."""
        self.asked.append("tasks")
        for service_id in services:
            self._store.one(self._store.services, service_id)
        tasks = self._cluster.tasks
        tasks = copied([task for task in tasks if not services or task["ServiceID"] in services])
        without_slots = {key for key, raw in self._store.services.items() if is_global(raw)}
        for task in tasks:
            if task["ServiceID"] in without_slots:
                del task["Slot"]
        return tasks

    def nodes(self) -> list[Json]:
        self.asked.append("nodes")
        return copied(list(self._cluster.nodes.values()))

    def secrets(self) -> list[Json]:
        self.asked.append("secrets")
        return copied(list(self._store.secrets.values()))

    def config(self, name: str) -> Json | None:
        self.asked.append("config")
        matches = (c for c in self._store.configs.values() if c["Spec"]["Name"] == name)
        return copied(next(matches, None))

    def service(self, service_id: str) -> Json:
        return copied(self._store.one(self._store.services, service_id))

    def secret(self, secret_id: str) -> Json:
        self.asked.append("secret")
        return copied(self._store.one(self._store.secrets, secret_id))

    def create_secret(
        self, name: str, data: Concealed, labels: Mapping[str, str], template_driver: str = ""
    ) -> str:
        """Create a Docker secret; names are unique regardless of case."""
        driver = {"Templating": {"Name": template_driver}} if template_driver else {}
        secret_id = self._write(f"create {name}", lambda: self._create(name, data, labels, driver))
        return str(secret_id)

    def holds(self, secret_id: str, _name: str, data: Concealed) -> bool:
        self._store.one(self._store.secrets, secret_id)
        return self._store.data[secret_id] == data.reveal()

    def set_secret_labels(
        self, secret_id: str, index: int, name: str, labels: Mapping[str, str]
    ) -> None:
        """Replace a secret's labels by compare-and-set."""
        where = self._store.secrets
        self._write(f"label {name}", lambda: self._label(where, secret_id, index, labels))

    def remove_secret(self, secret_id: str) -> None:
        """Remove a Docker secret. Only a Spec prevents that, not a PreviousSpec or a task."""

        def act() -> None:
            self.seen_removal(secret_id)
            self._remove(secret_id)

        self._write(f"remove {secret_id}", act)

    def create_config(self, name: str, _data: bytes, labels: Mapping[str, str]) -> str:
        config_id = self._write(f"config {name}", lambda: self._create_config(name, labels))
        return str(config_id)

    def set_config_labels(self, config: Json, labels: Mapping[str, str]) -> None:
        """Replace a config's labels by compare-and-set."""
        index, name, where = config["Version"]["Index"], config["Spec"]["Name"], self._store.configs
        self._write(f"config {name}", lambda: self._label(where, config["ID"], index, labels))

    def update_service(self, service_id: str, index: int, spec: Json) -> None:
        """Write a spec by compare-and-set; any write makes the old spec the previous one."""

        def act() -> None:
            service = self._store.one(self._store.services, service_id)
            self._check(service, index, spec)
            self.seen_update(service_id, copied(service["Spec"]), copied(spec))
            self._put(service, copied(spec))

        self._write(f"update {service_id}", act)

    def _write(self, what: str, act: Callable[[], Any]) -> Any:
        self.trouble(what, False)
        done = act()
        self._contents = None
        self.writes.append(what)
        self.trouble(what, True)
        return done

    def _create(self, name: str, data: Concealed, labels: Mapping[str, str], more: Json) -> str:
        if not _NAME.fullmatch(name):
            raise SwarmRefused("invalid name, only 64 [a-zA-Z0-9-_.] characters allowed")
        if not 0 < len(data.reveal()) < _MAX_SECRET_BYTES:
            raise SwarmRefused("secret data must be larger than 0 and less than 512000 bytes")
        if any(s["Spec"]["Name"].lower() == name.lower() for s in self._store.secrets.values()):
            raise NameTaken(f"secret {name} already exists")
        spec = {"Name": name, "Labels": dict(labels), **more}
        secret_id = self._store.new(self._store.secrets, "s", spec)
        self._store.data[secret_id] = data.reveal()
        return secret_id

    def _create_config(self, name: str, labels: Mapping[str, str]) -> str:
        if any(c["Spec"]["Name"].lower() == name.lower() for c in self._store.configs.values()):
            raise NameTaken(f"config {name} already exists")
        return self._store.new(self._store.configs, "c", {"Name": name, "Labels": dict(labels)})

    def _label(
        self, where: dict[str, Json], object_id: str, index: int, labels: Mapping[str, str]
    ) -> None:
        raw = self._store.one(where, object_id)
        if raw["Version"]["Index"] != index:
            raise OutOfSequence("update out of sequence")
        raw["Spec"]["Labels"] = dict(labels)
        self._store.touch(raw)

    def _remove(self, secret_id: str) -> None:
        self._store.one(self._store.secrets, secret_id)
        for service in self._store.services.values():
            if any(ref["SecretID"] == secret_id for ref in references(service["Spec"])):
                name = service["Spec"]["Name"]
                raise SwarmRefused(f"secret is in use by the following service: {name}")
        del self._store.secrets[secret_id]  # its content stays on nodes whose tasks have it
        self.removed.append(secret_id)

    # --- what people do --------------------------------------------------------------------------

    @_changes
    def deploy(
        self,
        name: str,
        replicas: int | None,
        action: str,
        *,
        secrets: Iterable[Json] = (),
        restart: Json | None = None,
        job: bool = False,
        labels: Mapping[str, str] | None = None,
        **update: Any,
    ) -> str:
        """Deploy a service; its tasks run at once, if a node takes them.

        Args:
            replicas: None for a global service.
            action: Its FailureAction.
            secrets: References to Docker secrets.
            restart: Fields of its restart policy.
            job: Whether it is a replicated job, with as many completions as ``replicas``.
            update: Further fields of its update configuration.
        """
        quick = {"Parallelism": 1, "Monitor": 1_000_000_000, "Order": "start-first"}
        rollback_config = {
            **quick,
            "Parallelism": 0,
            "FailureAction": "pause",
            "Order": "stop-first",
        }
        spec: Json = {
            "Name": name,
            "Labels": dict(labels or {}),
            "TaskTemplate": {
                "ContainerSpec": {"Image": "i", "Env": [], "Secrets": list(secrets)},
                "RestartPolicy": {"Condition": "any", "Delay": 0, **(restart or {})},
            },
            "Mode": {"Replicated": {"Replicas": replicas}},
            "UpdateConfig": {**quick, "FailureAction": action, **update},
            "RollbackConfig": rollback_config,
        }
        if self._cluster.failing != Failing.CRASH:
            spec["TaskTemplate"]["ContainerSpec"]["Healthcheck"] = {"Test": ["CMD", "probe"]}
        if replicas is None:
            spec["Mode"] = {"Global": {}}
        if job:
            del spec["UpdateConfig"], spec["RollbackConfig"]
            spec["Mode"] = {
                "ReplicatedJob": {"MaxConcurrent": replicas, "TotalCompletions": replicas}
            }
        service_id = self.create(spec)
        for task in self._cluster.of(self._store.services[service_id]):
            if "NodeID" in task:  # the others stay pending
                self._cluster.run(task)
        return service_id

    @_changes
    def create(self, spec: Json) -> str:
        """Create a service whose tasks start in their own time; return its id."""
        self._check_references(spec)
        service_id = self._store.new(self._store.services, "v", spec)
        self._orchestrator.reconcile(self._store.services[service_id])
        return service_id

    @_changes
    def kill(self, task_id: str) -> None:
        """Do as ``docker kill``."""
        self._cluster.kill(self._cluster.find(task_id))

    @_changes
    def stop(self, task_id: str) -> None:
        """Do as ``docker stop``, to a process that then exits with 0."""
        self._cluster.stop(self._cluster.find(task_id))

    def live_tasks(self) -> list[Json]:
        """Return the unfinished tasks of the nodes that are up, without a copy."""
        return [t for t in self._cluster.tasks if not (has_finished(t) or self._cluster.is_down(t))]

    def works(self, task: Json) -> bool:
        """Return whether a task of an ``Application`` gets requests, and can serve them."""
        return task["Status"]["State"] == "running" and self._cluster.containers[task["ID"]].works

    def has_completed(self, task: Json) -> bool:
        """Return whether a task's ``Application`` has exited with 0, whatever the task reports."""
        container = self._cluster.containers.get(task["ID"])
        return container is not None and container.has_completed

    @_changes
    def edit(self, service_id: str, change: Callable[[Json], None]) -> None:
        """Write a service as somebody else does."""
        service = self._store.one(self._store.services, service_id)
        spec = copied(service["Spec"])
        change(spec)
        self._check_references(spec)
        self._put(service, spec)

    def value(self, secret_id: str) -> str:
        """Return the content of a Docker secret, even if a clean-up has removed it."""
        return (self._store.data.get(secret_id) or self._cleaned_up[secret_id]).decode()

    def spoil(self, secret_id: str, content: str) -> None:
        """Replace a secret's content, to simulate a credential that has become invalid."""
        self._store.data[secret_id] = content.encode()

    @_changes
    def remove_unused_secrets(self) -> None:
        """Do as ``docker secret rm $(docker secret ls -q)``: the engine refuses those in a spec."""
        for secret_id in list(self._store.secrets):
            with suppress(SwarmRefused):
                self._remove(secret_id)
                self._cleaned_up[secret_id] = self._store.data[secret_id]

    @_changes
    def remove_configs(self) -> None:
        """Do as ``docker config rm $(docker config ls -q)``."""
        self._store.configs.clear()

    @_changes
    def remove_service(self, service_id: str) -> None:
        """Remove a service; its tasks end in their own time, and are forgotten then."""
        del self._store.services[service_id]
        self._orchestrator.forget(service_id)
        for task in self._cluster.tasks:
            if task["ServiceID"] == service_id:
                task["DesiredState"] = "remove"

    @_changes
    def roll_back(self, service_id: str) -> None:
        """Do as ``docker service rollback``: Spec and PreviousSpec change places.

        The engine checks that the secrets of the Spec exist, but not those of the PreviousSpec.
        """
        service = self._store.one(self._store.services, service_id)
        self._check_references(service["Spec"])
        if "PreviousSpec" not in service:
            raise SwarmRefused(f"service {service_id} does not have a previous spec")
        service["PreviousSpec"], service["Spec"] = service["Spec"], service["PreviousSpec"]
        self._orchestrator.say(
            service, "rollback_started", "manually requested rollback", anew=True
        )
        self._orchestrator.reconcile(service)

    @_changes
    def node_down(self, node_id: str) -> None:
        """Take a node down: its tasks stay listed as running, and are replaced elsewhere."""
        self._cluster.nodes[node_id]["Status"]["State"] = "down"

    @_changes
    def drain(self, node_id: str) -> None:
        """Let a node end all its tasks and take no new ones, as ``--availability drain`` does."""
        self._cluster.nodes[node_id]["Spec"]["Availability"] = "drain"

    @_changes
    def node_up(self, node_id: str) -> None:
        """Bring a node back: it stops its obsolete tasks, and takes new ones again."""
        self._cluster.nodes[node_id]["Status"]["State"] = "ready"
        self._cluster.nodes[node_id]["Spec"]["Availability"] = "active"

    def keep_history(self, limit: int) -> None:
        """Do as ``docker swarm update --task-history-limit``."""
        self._cluster.history = limit

    def fail_by(self, failing: Failing) -> None:
        """Choose how the tasks fail that have a health check; later services get one for it."""
        self._cluster.failing = failing

    def has_failed(self, task: Json) -> bool:
        """Return whether a task has failed, even if it then exited with 0."""
        return task["Status"]["State"] == "failed" or task["ID"] in self.crashed

    @_changes
    def report_ended_tasks_again(self) -> None:
        """Rewrite the times of ended tasks, as an engine does that restarts."""
        self._cluster.report_ended_tasks_again()

    def seed_races(self, seed: str | None) -> None:
        """Let a seed decide the order of slots and the engine's races; see ``Races``."""
        self._cluster.races.seed = seed

    def roll_back_at_once(self) -> None:
        """Roll back failed updates before their failed tasks are replaced."""
        self._orchestrator.hasty = True

    @_changes
    def tick(self) -> None:
        """Let a second pass."""
        self._clock.now += 1
        self._cluster.tick()
        self._orchestrator.tick()
        if self._cluster.history < 2:
            self._cluster.forget()  # the engine does so within a moment of the replacement

    def _check(self, service: Json, index: int, spec: Json) -> None:
        if service["Version"]["Index"] != index:
            raise OutOfSequence("update out of sequence")
        self._check_references(spec)

    def _check_references(self, spec: Json) -> None:
        targets: dict[str, str] = {}
        for ref in references(spec):
            name, target = ref["SecretName"], ref["File"]["Name"]
            secret = self._store.secrets.get(ref["SecretID"])
            if secret is None or secret["Spec"]["Name"] != name:
                raise SwarmRefused(f"secret not found: {name}")
            if target in targets:
                both = f"'{targets[target]}' and '{name}'"
                raise SwarmRefused(
                    f"secret references {both} have a conflicting target: '{target}'"
                )
            targets[target] = name

    def _put(self, service: Json, spec: Json) -> None:
        service["PreviousSpec"], service["Spec"] = service["Spec"], spec
        service.pop("UpdateStatus", None)
        self._store.spec_versions[service["ID"]] += 1
        self._orchestrator.written(service)
        if not self.lags:
            self._orchestrator.reconcile(service)

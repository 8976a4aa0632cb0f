"""Services and tasks of the swarm, as the engine lists them.

A service is a declaration: its Spec says what its tasks run and which secrets they get. The
orchestrator starts tasks from it. Each task keeps the secrets of the Spec that it was created from,
so a changed reference takes effect through an update that replaces the tasks in turn.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property, lru_cache
from posixpath import join, normpath
from typing import Any

from bridge.model.configuration.desired import ServiceKind
from bridge.model.stored.marks import VERSION_ID_KEY
from bridge.model.swarm.restart_risks import NO_RISKS, RestartRisks
from bridge.model.versions.names import hand_made_base_names


@dataclass(frozen=True, kw_only=True, slots=True)
class Reference:
    """A service's reference to a Docker secret, which its containers get as a file.

    Attributes:
        secret_id: The version id (see ``by_version``), or the Docker secret's id if it is not a
            version.
        file_name: The engine's ``File.Name``, spelled as in the Spec.
        uid, gid: Owner of the file, as digits.
        mode: Permission bits of the file.
        file: The entry of the secret's ``files`` that the Docker secret holds; empty without
            ``files``.
        docker_id: The Docker secret's id, if it differs from ``secret_id``.
    """

    secret_id: str
    secret_name: str
    file_name: str
    uid: str = "0"
    gid: str = "0"
    mode: int = 0o444
    file: str = ""
    docker_id: str = ""

    @property
    def target(self) -> str:
        """The file name in the container, without a leading ``/run/secrets/``."""
        return short_target(self.file_name)

    @classmethod
    def read(cls, raw: Mapping[str, Any]) -> Reference:
        """Parse a secret reference from the Engine API."""
        file = raw.get("File") or {}
        return cls(
            secret_id=raw["SecretID"],
            secret_name=raw["SecretName"],
            file_name=file.get("Name") or "",
            uid=file.get("UID") or "",
            gid=file.get("GID") or "",
            mode=file.get("Mode") or 0,
        )

    def write(self) -> dict[str, Any]:
        """Return the reference in the Engine API's form."""
        return {
            "File": {"Name": self.file_name, "UID": self.uid, "GID": self.gid, "Mode": self.mode},
            "SecretID": self.docker_id or self.secret_id,
            "SecretName": self.secret_name,
        }

    def recorded(self) -> dict[str, Any]:
        """Return the reference in the form that a rollout record stores."""
        return self.write() | ({VERSION_ID_KEY: self.secret_id} if self.docker_id else {})


STACK_LABEL = "com.docker.stack.namespace"
"""The label in which `docker stack deploy` records a service's stack."""

CRONJOB_LABEL = "swarm.cronjob.enable"
"""Label of a service that swarm-cronjob starts. That tool sets the replicas for each run."""

GUARD_LABEL = "vault-bridge-guard"
"""Label of a service that runs the guard. No guard updates such a service."""

SECRETS_DIRECTORY = "/run/secrets"
"""Folder in the container for files whose target is relative."""


@lru_cache(maxsize=16_384)
def mount_path_of(target: str) -> str:
    """Return the absolute path at which the engine mounts a file in the container."""
    return normpath("/" + join(SECRETS_DIRECTORY, target).lstrip("/"))


@lru_cache(maxsize=16_384)
def short_target(target: str) -> str:
    """Return a target in its short form: ``/run/secrets/x``, ``./x`` and ``x`` are one file."""
    return mount_path_of(target).removeprefix(f"{SECRETS_DIRECTORY}/")


def targets_conflict(target: str, other: str) -> bool:
    """Return whether two targets conflict: they are one path, or one lies below the other."""
    a, b = mount_path_of(target), mount_path_of(other)
    return a == b or a.startswith(f"{b}/") or b.startswith(f"{a}/")


class ServiceMode(StrEnum):
    """The mode of a Swarm service: how many tasks the orchestrator runs, and for how long."""

    REPLICATED = "replicated"
    GLOBAL = "global"
    JOB = "job"


class UpdateState(StrEnum):
    """The state of a service's latest update (``UpdateStatus.State``)."""

    UPDATING = "updating"
    PAUSED = "paused"
    COMPLETED = "completed"
    ROLLBACK_STARTED = "rollback_started"
    ROLLBACK_PAUSED = "rollback_paused"
    ROLLBACK_COMPLETED = "rollback_completed"


UPDATE_IN_PROGRESS = frozenset((UpdateState.UPDATING, UpdateState.ROLLBACK_STARTED))
"""The states of an update that is still in progress."""

PAUSED = frozenset((UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED))
"""The states of an update that failed and that the engine has stopped."""

UNFINISHED = UPDATE_IN_PROGRESS | PAUSED


@dataclass(frozen=True, kw_only=True)
class Service:
    """One service of the swarm, with its Spec and the state of its latest update.

    Attributes:
        index: The engine's version index. An update that names an older one is refused.
        references: The Spec's secret references, in order.
        previous: Ids of the secrets in the PreviousSpec, which ``docker service rollback``
            restores. None without a PreviousSpec: before the first update, and after a rollback by
            Swarm itself.
        desired_tasks: Number of tasks that the orchestrator wants running.
        runs_once: Whether its tasks are never restarted (RestartPolicy ``none``).
        update: State of the latest update; None before the first one, and after any write that
            restarts no task.
        update_started: When the latest update started, seconds since the epoch; 0 if unknown.
        update_completed: When the engine marked it completed, by the swarm leader's clock; 0 if it
            has not.
        monitor: Seconds for which the engine watches each new task (``UpdateConfig.Monitor``).
        delay: Seconds that the engine waits between two tasks (``UpdateConfig.Delay``).
        stops_first: Whether an update stops each task before it starts the next.
        template: Fingerprint of the TaskTemplate, see ``fingerprint``.
        template_hash: The template hash: a fingerprint of the TaskTemplate without its secrets, see
            ``TemplateHashes``.
        forced_template_hash: That hash with the counter of ``--force``, as releases up to 0.6.0
            store it.
        other_template_hashes: The further hashes that a label may have for the same template, see
            ``template_hashes_by_engine``.
        woken: The value of the label that the bridge changes to resume a hung update (``WOKEN``);
            empty if the bridge never wrote that label.
        written: When the swarm leader last wrote the service, by the leader's clock; 0 if unknown.
        is_inconsistent: Whether the read is inconsistent: the service changed while the swarm was
            read, so its tasks prove nothing.
        setup: Fingerprint of its mode, ports and update settings, see ``service_settings_hash``.
        stack: The name of the stack that deployed it; empty if none did.
        secret_requests: The values of the labels by which it requests secrets, by secret name.
        may_complete: Whether it may be a job: Swarm restarts its tasks only ``on-failure``, and
            neither a health check nor a published port marks it as a server.
        completed: Whether all its tasks have exited with 0. That is true of a finished migration,
            but also of a server that the engine has stopped.
        restart_delay: Seconds before a task that exited is replaced (``RestartPolicy.Delay``).
        always_restarts: Whether its tasks are replaced after exit code 0 too (condition ``any``).
        looks_like_server: Whether a health check or a published port marks it as a server.
        unhealthy_after: The most seconds that its spec's health check needs to stop a task that was
            healthy; 0 without a check.
        may_be_unhealthy_after: ``unhealthy_after``, or else the seconds assumed for a check in its
            image; 0 if the spec disables the check.
        start_period: The health check's start period in seconds. Stopping a task that was never
            healthy takes that much longer than ``unhealthy_after``.
        has_health_test: Whether its spec has a health check's test, and not only timings.
        probe_interval: The seconds between two probes of the health check.
        first_probe_delay: The seconds before a new task's first probe.
        counts_as: Its kind by ``kind_of``.
        parallelism: How many tasks an update replaces at once; 0 for all.
        replicated_job: Whether its mode is ``replicated-job``.
        completions: A replicated job's ``TotalCompletions``.
        was_ever_forced: Whether it was ever updated with ``--force``. A deploy keeps that mark.
        last_write_forced: Whether its latest write was an update with ``--force``.
        started_by_cronjob: Whether swarm-cronjob starts it.
        created: When it was created, by the swarm leader's clock; 0 if unknown.
        last_write_scaled: Whether its latest write changed its count.
        configured_kind: Its configured ``kind``.
        scales_to_zero: Whether it is a job that is updated and scaled to 0 once it has finished.
        restart_risks: The signs in its spec that a restart may destroy something.
        constraints: Its placement constraints.
        previous_as_named: ``previous`` before ``with_version_ids`` mapped it to version ids; empty
            if it was not mapped.
        variables: The digests of its variables' names and its commands, see ``place_digests``.
    """

    id: str
    name: str
    index: int
    kind: ServiceMode
    references: tuple[Reference, ...]
    previous: frozenset[str] | None
    desired_tasks: int
    runs_once: bool = False
    update: UpdateState | None = None
    update_message: str = ""
    update_started: float = 0.0
    update_completed: float = 0.0
    monitor: float = 5.0
    delay: float = 0.0
    template: str = ""
    template_hash: str = ""
    woken: str = ""
    written: float = 0.0
    is_inconsistent: bool = False
    setup: str = ""
    stack: str = ""
    secret_requests: Mapping[str, str] = field(default_factory=dict)
    may_complete: bool = False
    completed: bool = False
    restart_delay: float = 5.0
    always_restarts: bool = False
    looks_like_server: bool = False
    replicated_job: bool = False
    created: float = 0.0
    last_write_scaled: bool = False
    configured_kind: ServiceKind | None = None
    scales_to_zero: bool = False
    completions: int = 0
    was_ever_forced: bool = False
    last_write_forced: bool = False
    started_by_cronjob: bool = False
    restart_risks: RestartRisks = NO_RISKS
    stops_first: bool = False
    constraints: tuple[str, ...] = ()
    unhealthy_after: float = 0.0
    may_be_unhealthy_after: float = 0.0
    forced_template_hash: str = ""
    start_period: float = 0.0
    has_health_test: bool = False
    probe_interval: float = 0.0
    parallelism: int = 1
    counts_as: ServiceKind = ServiceKind.SERVER
    previous_as_named: tuple[str, ...] = field(default=(), compare=False)
    other_template_hashes: tuple[str, ...] = ()
    first_probe_delay: float = 0.0
    variables: str = ""

    def matches_template_hash(self, stored: str) -> bool:
        """Return whether only secrets have changed in the TaskTemplate since ``stored`` was taken.

        ``stored`` is a hash of the TaskTemplate without its secrets. An empty hash always matches.
        """
        return stored in (
            "",
            self.template_hash,
            self.forced_template_hash,
            *self.other_template_hashes,
        )

    @cached_property
    def secret_ids(self) -> frozenset[str]:
        """Ids of the Docker secrets that the Spec refers to."""
        return frozenset(self._references_by_id)

    @property
    def docker_ids(self) -> frozenset[str]:
        """Ids of the Docker secrets in the Spec, as the engine has them.

        ``secret_ids`` may hold version ids instead: see ``with_version_ids``.
        """
        return frozenset(ref.docker_id or ref.secret_id for ref in self.references)

    @property
    def previous_docker_ids(self) -> frozenset[str]:
        """Ids of the Docker secrets in the PreviousSpec, as the engine has them; may be empty."""
        return frozenset(self.previous_as_named or self.previous or ())

    def references_to(self, secret_ids: Iterable[str]) -> tuple[Reference, ...]:
        """Return the references to the given Docker secrets, in the order of the Spec."""
        held = self.secret_ids.intersection(secret_ids)
        if len(held) > 1:
            return tuple(ref for ref in self.references if ref.secret_id in held)
        return self._references_by_id[next(iter(held))] if held else ()

    def references_named_like(self, name: str) -> tuple[Reference, ...]:
        """Return the references to Docker secrets called ``name`` or ``name_vN``."""
        return self._references_by_base_name.get(name, ())

    @cached_property
    def _references_by_base_name(self) -> Mapping[str, tuple[Reference, ...]]:
        grouped: dict[str, tuple[Reference, ...]] = {}
        for reference in self.references:
            # Most secrets have one reference, so their id and names can share one tuple.
            by_id = self._references_by_id[reference.secret_id]
            alone = by_id if len(by_id) == 1 else (reference,)
            for name in hand_made_base_names(reference.secret_name):
                grouped[name] = grouped.get(name, ()) + alone
        return grouped

    @cached_property
    def _references_by_id(self) -> Mapping[str, tuple[Reference, ...]]:
        grouped: dict[str, tuple[Reference, ...]] = {}
        for reference in self.references:
            grouped[reference.secret_id] = (*grouped.get(reference.secret_id, ()), reference)
        return grouped

    @property
    def rollback_secret_ids(self) -> frozenset[str]:
        """Ids of the secrets that Swarm would restore if the running or paused update rolled back.

        Swarm may roll back by itself, or an operator may if the update is paused. The result is
        empty once the update has finished. Otherwise the secrets would count until the next update,
        which may be years away, since the engine keeps the PreviousSpec for that long.
        """
        unfinished = self.update in {UpdateState.UPDATING, UpdateState.PAUSED}
        return (self.previous or frozenset()) if unfinished else frozenset()

    @property
    def is_job(self) -> bool:
        """Whether the service's mode, restart condition ``none`` or ``kind`` makes it a job.

        Unlike ``runs_to_completion``, this does not look at how its tasks have ended.
        """
        return (
            self.kind == ServiceMode.JOB
            or self.runs_once
            or self.configured_kind == ServiceKind.JOB
        )

    @property
    def is_server(self) -> bool:
        """Whether the service counts as a server, so that even an exit with 0 is a failure."""
        return self.counts_as == ServiceKind.SERVER and not self.runs_to_completion

    @property
    def is_rolled_as_worker(self) -> bool:
        """Whether the service is a worker, or may be one because its kind is unknown."""
        return not (self.is_server or self.runs_to_completion)

    @property
    def runs_to_completion(self) -> bool:
        """Whether the service is a job, or looks like one because all its tasks have exited with 0.

        That is enough to hold an update. But the bridge scales a service, or lets its finished
        tasks prove a version, only if ``is_job`` is true.
        """
        return self.is_job or self.completed

    @property
    def may_be_a_server(self) -> bool:
        """Whether the service has a health check or a port, and is not declared to be a job.

        A job is declared by its mode or its ``kind``. ``restart: none`` is not enough, since a
        server may have that too. The engine stops an unhealthy task, and if the task then exits
        with 0, the server looks like a finished job.
        """
        return (
            self.looks_like_server
            and self.kind != ServiceMode.JOB
            and self.configured_kind != ServiceKind.JOB
        )

    @property
    def is_scaled_up_for_each_run(self) -> bool:
        """Whether the tool that starts this job sets its replica count for each run.

        The job then runs again even after the bridge has scaled it to 0. swarm-cronjob sets the
        count of a replicated service, and so does a stack deploy. ``--force`` does not, so a
        stack's job counts only if it was never updated with ``--force``.
        """
        if self.started_by_cronjob and self.kind == ServiceMode.REPLICATED:
            return True
        return bool(self.stack) and not self.was_ever_forced

    @property
    def count(self) -> int:
        """The number that ``docker service scale`` sets."""
        return self.completions or self.desired_tasks

    @property
    def is_scalable(self) -> bool:
        """Whether its mode is ``replicated`` or ``replicated-job``, so that it can be scaled."""
        return self.kind == ServiceMode.REPLICATED or self.replicated_job

    @property
    def update_would_rerun(self) -> bool:
        """Whether the service is or looks like a job, and an update would run it again.

        An update starts no task of a service that is scaled to 0.
        """
        return self.runs_to_completion and (self.desired_tasks > 0 or not self.is_scalable)

    @property
    def is_job_never_updated(self) -> bool:
        """Whether it is a job that the bridge will not update, even once it has finished."""
        return self.update_would_rerun and not self.scales_to_zero


LIVE_STATES = frozenset(
    ("new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running")
)


START_FAILED = "starting container failed"
"""The prefix of the engine's error when a task's process could not be started."""

RECENT_FAILURE_SECONDS = 600.0
"""Seconds for which a task's failure counts. A service that runs this long has recovered."""

_EVICTED = (
    "assigned node no longer meets constraints",
    "attached to volume which is being drained",
)
_UNHEALTHY = "dockerexec: unhealthy container"
_CONTAINER_GONE = ("No such container", "dockerexec: container destroyed")


@dataclass(frozen=True, kw_only=True, slots=True)
class Task:
    """One task of a service: a container on a node, or the order to run one.

    Attributes:
        state: The actual state (``Status.State``), as its node last reported.
        desired_state: The state that the orchestrator wants: ``running``, or a final one.
        secret_ids: Ids of the Docker secrets that its own copy of the Spec refers to. That copy
            never changes.
        error: The engine's error: why the task stopped or does not start.
        node: The id of its node; empty until it is scheduled.
        lost: Whether that node is down or removed.
        state_at: When it reached its state, seconds since the epoch: see
            ``with_finish_times_corrected``.
        written: When the swarm leader last wrote its actual or desired state, by the leader's
            clock; 0 if unknown.
        container: Id of its container; empty before there is one.
        slot: Its replica number, from 1; 0 for a task of a global service.
        created: When the swarm leader created it, by the leader's clock; 0 if unknown.
        rebooted: Whether it ended because its machine lost power or crashed.
        exit_code: The exit code of its container, also if it was told to stop; 0 without one.
        on_paused_node: Whether its node keeps its tasks, and takes no new ones.
        release: Fingerprint of its copy of the Spec, see ``release_hash_ignoring_force``.
        force_counter: The ``--force`` counter in its copy of the Spec.
        variables: As for a service.
    """

    id: str
    service_id: str
    state: str
    desired_state: str
    secret_ids: frozenset[str]
    error: str = ""
    node: str = ""
    lost: bool = False
    state_at: float = 0.0
    written: float = 0.0
    container: str = ""
    slot: int = 0
    created: float = 0.0
    rebooted: bool = False
    exit_code: int = 0
    on_paused_node: bool = False
    release: str = ""
    force_counter: int = 0
    variables: str = ""

    @property
    def slot_key(self) -> tuple[int, str]:
        """The key that the task shares with its replacement: its slot, or its node if global."""
        return self.slot, "" if self.slot else self.node

    def has_spec_of(self, other: Task) -> bool:
        """Return whether two tasks have equal secrets, image, settings and ``--force`` count."""
        is_same_update = self.release == other.release and self.force_counter == other.force_counter
        return is_same_update and self.secret_ids == other.secret_ids

    @property
    def live(self) -> bool:
        """Whether the task is pending, starting or running, so that it has or gets its secrets."""
        return self.state in LIVE_STATES

    @property
    def unfinished(self) -> bool:
        """Whether the task may need its secrets: it has not ended, or Swarm wants it to run."""
        return self.state in LIVE_STATES or self.desired_state == "running"

    @property
    def should_stop(self) -> bool:
        """Whether the orchestrator wants the task stopped."""
        return self.desired_state in {"shutdown", "remove"}

    @property
    def is_stranded_on_lost_node(self) -> bool:
        """Whether the task should stop, but its node is lost and will never report the stop."""
        return self.lost and self.should_stop

    @property
    def was_stopped_externally(self) -> bool:
        """Whether the task was stopped from outside, through no fault of its process.

        - ``shutdown``: it was told to stop, for example because its node is drained.
        - ``orphaned``: its node was removed from the swarm.
        - ``rejected`` after it ran: its node no longer fits, or its cluster volume is drained.
        - ``failed`` with a missing container: its node's engine restarted, for example in a package
          update, or somebody removed the container.
        - ``failed`` because its machine went down, see ``rebooted``.
        """
        return (
            self.rebooted
            or self.state in {"shutdown", "orphaned"}
            or (self.state == "rejected" and self.error in _EVICTED)
            or (self.state == "failed" and self.error.startswith(_CONTAINER_GONE))
        )

    @property
    def failed(self) -> bool:
        """Whether the task stopped with an error of its own."""
        return self.state in {"failed", "rejected"} and not self.was_stopped_externally

    @property
    def exited_with_0(self) -> bool:
        """Whether the task's process exited with 0. For a server, that may still be a failure."""
        return self.state == "complete"

    @property
    def was_unhealthy(self) -> bool:
        """Whether the engine reports that it stopped the task for failing its health check.

        The engine does not report this if the process then exited with 0.
        """
        return self.error.endswith(_UNHEALTHY)

    @property
    def unplaced(self) -> bool:
        """Whether no node accepts the task. ``error`` has the engine's reason."""
        return self.state in {"new", "pending"} and bool(self.error) and not self.should_stop

    @property
    def unstarted(self) -> bool:
        """Whether the task's process has yet to start."""
        early_states = {"new", "pending", "assigned", "accepted", "preparing", "ready"}
        return self.state in early_states and not self.should_stop

    @property
    def prepared(self) -> bool:
        """Whether the task is ``ready``, ``starting`` or ``running``, and is not to be stopped."""
        return self.state in {"ready", "starting", "running"} and not self.should_stop

    @property
    def is_starting(self) -> bool:
        """Whether the task is on its way to ``running``.

        A task does not count if no node accepts it, or if Swarm wants it stopped.
        """
        return self.live and self.state != "running" and not (self.should_stop or self.unplaced)

    @property
    def failed_to_start(self) -> bool:
        """Whether the task failed before its process started.

        - ``rejected``: the node could not prepare it, for lack of an image, network or secret.
        - ``failed`` with ``START_FAILED``: the node prepared it, but the start itself failed.

        Any other failed task has run.
        """
        return self.failed and (self.state == "rejected" or self.error.startswith(START_FAILED))

    @property
    def exited_by_itself(self) -> bool:
        """Whether the task's process started and then exited without being stopped."""
        return self.exited_with_0 or (self.failed and not self.failed_to_start)

    @property
    def running(self) -> bool:
        """Whether the task is running and should keep running."""
        return self.state == "running" and self.desired_state == "running"

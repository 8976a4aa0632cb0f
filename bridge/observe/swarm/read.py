"""Reads the swarm and converts the engine's answers into the model's classes.

An object that is not understood becomes ``UnparsedObject``, and blocks only the secrets it
concerns.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial
from sys import intern
from typing import Any, TypeVar

from bridge.errors import PARSE_ERRORS, NotFound, SwarmUnreachable
from bridge.model.configuration.desired import Rollout
from bridge.model.stored.audit_head import AUDIT, AuditHead
from bridge.model.stored.copies import copies_in_state, latest_copies, removed_versions
from bridge.model.stored.docker_secret import SECRET, DockerSecret, intern_secret
from bridge.model.stored.refusals import ContentVerdict, RefusedWrite
from bridge.model.stored.requests import (
    RESUMED,
    read_approvals,
    read_file_fields_requests,
    read_operator_requests,
    read_pauses,
)
from bridge.model.stored.vault_reads import READ, VaultRead
from bridge.model.stored.vault_requests import VAULT_REQUESTS, RequestLog
from bridge.model.swarm.file_fields import secret_request_labels
from bridge.model.swarm.fingerprint import (
    TEMPLATE_HASH_KEY,
    fingerprint,
    release_hash_ignoring_force,
    scheduler_inputs_hash,
    service_settings_hash,
    template_hash_ignoring_force,
    template_hash_without_secrets,
)
from bridge.model.swarm.finished_tasks import (
    with_completed_marked,
    with_finish_times_corrected,
    with_nodes_counted,
)
from bridge.model.swarm.health_check import probe_interval, start_period, time_to_fail
from bridge.model.swarm.nodes import Node
from bridge.model.swarm.reboots import may_be_lost_in_reboot, rebooted_ids
from bridge.model.swarm.service import (
    CRONJOB_LABEL,
    STACK_LABEL,
    Reference,
    Service,
    ServiceMode,
    Task,
    UpdateState,
)
from bridge.model.swarm.spec import parallelism_of
from bridge.model.swarm.vault_server import seems_a_vault_server
from bridge.model.swarm.view import SwarmView, UnparsedObject
from bridge.model.text.masking import mask_engine_text
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import (
    REFUSED,
    REFUSED_WRITE,
    WOKEN,
    NewerLayout,
    read_by_name,
    require_known_layout,
)
from bridge.model.versions.names import state_config_name
from bridge.observe.swarm.cache import MAX_SERVICES_READ_BY_ID, ObjectsToRefresh, SwarmObservation
from bridge.observe.swarm.parsed import ParseCache
from bridge.servers.swarm import Swarm

_NANO = 1_000_000_000
_DEFAULT_MONITOR = 5.0
_DEFAULT_RESTART_DELAY = 5.0
_MAX_READS = 3
_TRUE = frozenset(("1", "t", "true"))

Json = Mapping[str, Any]
_T = TypeVar("_T")


def read_swarm_view(
    swarm: Swarm, instance: str, now: float, *, rollout: Rollout | None = None
) -> SwarmView:
    """Return services, tasks, secrets, nodes and the state config as one view.

    See ``observe_whole_swarm``.

    An inconsistent read is repeated, since a command has no next cycle to correct its answer.

    Args:
        rollout: The rules that configure the kinds of services; without them, all are guessed.

    Raises:
        SwarmUnreachable: The swarm gives no usable answer, or only part of one.
    """
    for _ in range(_MAX_READS):
        observation = observe_whole_swarm(swarm, instance, now)
        if not observation.view.is_inconsistent:
            break
    return replace(observation, rollout=rollout or Rollout()).by_version


def observe_whole_swarm(
    swarm: Swarm, instance: str, now: float, *, parsed: ParseCache | None = None
) -> SwarmObservation:
    """Read the whole swarm once.

    1. Services are listed before and after everything else. If a service's version index changes in
       between, its read is inconsistent (``torn``): its tasks may not belong to its spec, since the
       engine lists each kind of object separately.
    2. An object that is not understood is reported as ``UnparsedObject``, and blocks only the
       secrets it may concern (I8). A task that is not understood makes its service inconsistent.

    Args:
        parsed: The objects of the previous full read.

    Raises:
        SwarmUnreachable: The swarm gives no usable answer, or only part of one.
    """
    try:
        return _read_swarm(swarm, instance, now, parsed or ParseCache())
    except PARSE_ERRORS as error:
        kind = type(error).__name__
        raise SwarmUnreachable(f"the engine's answer is not understood ({kind})") from None


def _read_swarm(swarm: Swarm, instance: str, now: float, parsed: ParseCache) -> SwarmObservation:
    parsed.begin_read()
    services, unread_services = _parse_each("service", swarm.services(), parsed.cached(_service))
    raw_tasks = swarm.tasks()
    raw_nodes = swarm.nodes()
    nodes, unread_nodes = _parse_each("node", raw_nodes, _node_id_and_is_down)
    down = frozenset(node for node, is_down in nodes if is_down)
    # With a node that is not understood the list is incomplete, so no task may count as one whose
    # node was removed.
    node_ids = None if unread_nodes else frozenset(node for node, _ in nodes)
    tasks, unread_tasks = _parse_each("task", raw_tasks, lambda raw: _task(raw, down, node_ids))
    del raw_tasks  # thousands of raw tasks take far more memory than the parsed ones
    nodes_written = dict(_parse_each("node", raw_nodes, _node_update_time)[0])
    tasks = _with_reboots(tasks, rebooted_ids(tasks))
    all_nodes = _all_nodes(raw_nodes)
    tasks = _with_paused_nodes(with_finish_times_corrected(tasks), all_nodes)
    raw_secrets = swarm.secrets()
    parse_secret = parsed.cached(partial(_secret, instance=instance))
    secrets, unread_secrets = _parse_each("secret", raw_secrets, parse_secret)
    secret_indexes, _ = _parse_each("secret", raw_secrets, _id_and_index)
    del raw_secrets
    state = _state_fields(swarm.config(state_config_name(instance)))
    secrets += removed_versions(secrets, dict(secret_indexes), state["copies"])
    indexes, _ = _parse_each("service", swarm.services(), _id_and_index)
    after = dict(indexes)
    services = with_completed_marked(with_nodes_counted(services, tasks), tasks)
    consistent = after.copy()
    for unread in unread_tasks:
        consistent.pop(unread.service_id, None)
    view = SwarmView(
        as_of=now,
        secrets=tuple(secrets),
        services=tuple(_marked_if_changed(service, consistent) for service in services if service),
        tasks=tuple(tasks),
        **state,
        unread=(*unread_secrets, *unread_services, *unread_tasks, *unread_nodes),
        nodes=scheduler_inputs_hash(raw_nodes),
        node_names=dict(_parse_each("node", raw_nodes, _node_name)[0]),
        all_nodes=all_nodes,
        unclear=frozenset(after) - {service.id for service in services if service},
    )
    return SwarmObservation(view, down, node_ids, after | dict(secret_indexes), nodes_written)


def refresh_observation(
    swarm: Swarm, observation: SwarmObservation, refresh: ObjectsToRefresh, instance: str
) -> SwarmObservation | None:
    """Read some of the swarm's objects again, and assume that the others have not changed.

    The view keeps the ``as_of`` of the full read, which dates its oldest part. Services are listed
    before and after their tasks here too, to detect inconsistent reads.

    Returns:
        None if a full read is needed: a service is gone, but its tasks may still run; an object
            is older than before, so the swarm was restored or this manager lags; or something is
            not understood. So it is, too, if a node has changed or may have rebooted, or if a spec
            names a Docker secret whose creation was missed.

    Raises:
        SwarmError: The swarm gives no usable answer, or refuses requests for single objects.
    """
    refreshed: SwarmObservation | None = observation
    try:
        if refresh.nodes and not _has_same_nodes(swarm, observation):
            return None
        if refresh.services:
            refreshed = _refresh_services(swarm, observation, refresh.services)
        if refreshed and refresh.secrets:
            refreshed = _refresh_secrets(swarm, refreshed, refresh.secrets, instance)
        if refreshed and refresh.config:
            refreshed = _refresh_state(swarm, refreshed, instance)
    except PARSE_ERRORS:
        return None
    if refreshed and _names_unknown_secret(refreshed, refresh.services):
        return None
    return refreshed


def _has_same_nodes(swarm: Swarm, observation: SwarmObservation) -> bool:
    raws = swarm.nodes()
    down = {node for node, is_down in map(_node_id_and_is_down, raws) if is_down}
    return down == observation.down and scheduler_inputs_hash(raws) == observation.view.nodes


def _names_unknown_secret(observation: SwarmObservation, service_ids: Collection[str]) -> bool:
    """Return whether a spec names a Docker secret that the view lacks, though it exists."""
    for service_id in service_ids:
        service = observation.view.service_by_id.get(service_id)
        if service and not service.secret_ids <= observation.indexes.keys():
            return True
    return False


def _refresh_services(
    swarm: Swarm, observation: SwarmObservation, ids: Collection[str]
) -> SwarmObservation | None:
    raws: list[Json] = []
    raw_tasks: list[Json] = []
    after: dict[str, int] = {}
    ordered = sorted(ids)
    for start in range(0, len(ordered), MAX_SERVICES_READ_BY_ID):
        batch = ordered[start : start + MAX_SERVICES_READ_BY_ID]
        listed = swarm.services(batch)
        raws += listed
        raw_tasks += swarm.tasks([_text(raw["ID"]) for raw in listed]) if listed else []
        after.update(map(_id_and_index, swarm.services(batch)))
    if after.keys() != set(ids) or _has_older_index(after, observation.indexes):
        return None
    tasks = [_task(raw, observation.down, observation.known) for raw in raw_tasks]
    judged = _lost_containers(observation.view, ids)
    if any(may_be_lost_in_reboot(task) and task.id not in judged for task in tasks):
        return None  # only the other tasks of its node show whether it has crashed
    tasks = _with_reboots(tasks, {task.id for task in judged.values() if task.rebooted})
    tasks = _with_paused_nodes(with_finish_times_corrected(tasks), observation.view.all_nodes)
    services = [service and _marked_if_changed(service, after) for service in map(_service, raws)]
    services = with_nodes_counted(services, tasks)
    view = _with_services(observation.view, ids, with_completed_marked(services, tasks), tasks)
    return replace(observation, view=view, indexes={**observation.indexes, **after})


def _lost_containers(view: SwarmView, service_ids: Iterable[str]) -> dict[str, Task]:
    """Return the tasks of some services that may have ended with their machine, by id."""
    tasks = (task for id_ in service_ids for task in view.tasks_by_service.get(id_, ()))
    return {task.id: task for task in tasks if may_be_lost_in_reboot(task)}


def _refresh_secrets(
    swarm: Swarm, observation: SwarmObservation, ids: Collection[str], instance: str
) -> SwarmObservation | None:
    """Read some Docker secrets again, and drop those that no longer exist."""
    raws = [raw for raw in (_secret_or_none(swarm, secret_id) for secret_id in sorted(ids)) if raw]
    after = dict(map(_id_and_index, raws))
    if _has_older_index(after, observation.indexes):
        return None
    secrets, indexes = dict(observation.view.secret_by_id), dict(observation.indexes)
    for removed_id in set(ids) - after.keys():
        secrets.pop(removed_id, None)
        indexes.pop(removed_id, None)
    for raw in raws:
        secret = _secret(raw, instance)
        secrets[secret.id] = secret
    indexes |= after
    reads = (observation.view.secret_by_id, secrets)
    touched = (by_id[secret_id] for by_id in reads for secret_id in ids if secret_id in by_id)
    names = {secret.labels.get(SECRET) for secret in touched}
    view = _with_removed(observation.view, secrets, names, indexes)
    return replace(observation, view=view, indexes=indexes)


def _refresh_state(swarm: Swarm, observation: SwarmObservation, instance: str) -> SwarmObservation:
    before = observation.view
    view = replace(before, **_state_fields(swarm.config(state_config_name(instance))))
    if view.copies != before.copies:
        names = {secret.labels.get(SECRET) for secret in view.secrets}
        names.update(copy.labels.get(SECRET) for copy in latest_copies([view.copies]).values())
        view = _with_removed(view, dict(view.secret_by_id), names, observation.indexes)
    return replace(observation, view=view)


def _with_removed(
    view: SwarmView,
    secrets: dict[str, DockerSecret],
    names: Collection[str | None],
    existing_ids: Collection[str],
) -> SwarmView:
    """Return the view with other Docker secrets, and the removed versions of some found anew."""
    siblings = []
    for secret in [each for each in secrets.values() if each.labels.get(SECRET) in names]:
        if secret.removed:
            del secrets[secret.id]
        else:
            siblings.append(secret)
    removed = removed_versions(siblings, existing_ids, view.copies)
    secrets.update((copy.id, copy) for copy in removed if copy.labels.get(SECRET) in names)
    return view.with_secrets(secrets)


def _has_older_index(after: Mapping[str, int], before: Mapping[str, int]) -> bool:
    return any(index < before.get(key, 0) for key, index in after.items())


def _secret_or_none(swarm: Swarm, secret_id: str) -> Json | None:
    with suppress(NotFound):
        return swarm.secret(secret_id)
    return None


def _with_services(
    view: SwarmView, ids: Collection[str], services: Iterable[Service | None], tasks: Iterable[Task]
) -> SwarmView:
    """Return the view with the current services; None is a service that takes no secrets."""
    by_id = dict(view.service_by_id)
    by_id.update((service.id, service) for service in services if service)
    return replace(
        view,
        services=tuple(by_id.values()),
        tasks=(*(task for task in view.tasks if task.service_id not in ids), *tasks),
        unclear=view.unclear.union(ids).difference(by_id),
    )


def _state_fields(config: Json | None) -> dict[str, Any]:
    """Return the parts of a view that come from the state config."""
    labels = _state_labels(config)
    state = labels or {}
    return {
        "has_state": labels is not None,
        "verdicts": read_by_name(state, REFUSED, ContentVerdict.read),
        "wishes": read_operator_requests(state),
        "pauses": read_pauses(state),
        "resumed": read_pauses(state, RESUMED),
        "approvals": read_approvals(state),
        "refusals": read_by_name(state, REFUSED_WRITE, RefusedWrite.read),
        "fields": read_file_fields_requests(state),
        "copies": copies_in_state(state),
        "vault_requests": RequestLog.read(state.get(VAULT_REQUESTS)),
        "reads": read_by_name(state, READ, VaultRead.read),
        "audit": AuditHead.read(state[AUDIT]) if AUDIT in state else None,
    }


def _parse_each(
    kind: str, raws: Iterable[Json], read: Callable[[Json], _T]
) -> tuple[list[_T], list[UnparsedObject]]:
    """Parse each object separately; return the results, and the objects not understood."""
    parsed: list[_T] = []
    unread: list[UnparsedObject] = []
    for raw in raws:
        try:
            parsed.append(read(raw))
        except PARSE_ERRORS as error:
            unread.append(_unparsed_object(kind, raw, error))
    return parsed, unread


def _unparsed_object(kind: str, raw: Json, error: Exception) -> UnparsedObject:
    """Describe an object that is not understood, using whichever text fields it has."""

    def text(*keys: str) -> str:
        value: Any = raw
        for key in keys:
            value = value.get(key) if isinstance(value, Mapping) else None
        return value if isinstance(value, str) else ""

    object_id, name = text("ID"), text("Spec", "Name")
    message = str(error) if isinstance(error, NewerLayout) else type(error).__name__
    return UnparsedObject(
        kind, object_id, name, text("ServiceID"), message, secret=text("Spec", "Labels", SECRET)
    )


def _text(value: Any) -> str:
    """Return a string, interned because ids and names repeat; raise ``TypeError`` otherwise."""
    if not isinstance(value, str):
        raise TypeError("no text")
    return intern(value)


def _message(value: Any) -> str:
    """Return an engine message, masked because it may quote a value (I6)."""
    return _text(mask_engine_text(value)) if value else ""


def _labels(value: Any) -> Mapping[str, str]:
    return {_text(key): _text(text) for key, text in (value or {}).items()}


def _id_and_index(raw: Json) -> tuple[str, int]:
    return _text(raw["ID"]), _index(raw)


def _index(raw: Json) -> int:
    index = raw["Version"]["Index"]
    if not isinstance(index, int):
        raise TypeError("no number")
    return index


def _state_labels(config: Json | None) -> Mapping[str, str] | None:
    """Read the state config's labels; None if it is gone or damaged, which has the same effect."""
    if config is None:
        return None
    try:
        return _labels(config["Spec"].get("Labels"))
    except PARSE_ERRORS:
        return None


def _node_id_and_is_down(raw: Json) -> tuple[str, bool]:
    """Return a node's id, and whether it is down."""
    return _text(raw["ID"]), _text(raw["Status"]["State"]) == "down"


def _all_nodes(raws: Iterable[Json]) -> tuple[Node, ...]:
    nodes, unread = _parse_each("node", raws, _without_address)
    return () if unread else tuple(sorted(nodes, key=lambda node: node.id))


def _without_address(raw: Json) -> Node:
    """Parse a node as the guard shows it, so that decisions do not depend on a guard."""
    return Node.read({**raw, "Status": {"State": raw["Status"].get("State")}})


def _node_name(raw: Json) -> tuple[str, str]:
    return _text(raw["ID"]), _text(raw["Description"]["Hostname"])


def _node_update_time(raw: Json) -> tuple[str, float]:
    return _text(raw["ID"]), _seconds(raw.get("UpdatedAt"))


def _with_reboots(tasks: Iterable[Task], ids: Collection[str]) -> list[Task]:
    return [replace(task, rebooted=True) if task.id in ids else task for task in tasks]


def _with_paused_nodes(tasks: Iterable[Task], nodes: Iterable[Node]) -> list[Task]:
    paused = {node.id for node in nodes if node.unavailable == "paused"}
    return [replace(task, on_paused_node=True) if task.node in paused else task for task in tasks]


def _secret(raw: Json, instance: str) -> DockerSecret:
    spec = raw["Spec"]
    created = parse_nanoseconds(raw["CreatedAt"]) / _NANO
    labels = _labels(spec.get("Labels"))
    require_known_layout(labels, instance)
    driver = _text((spec.get("Templating") or {}).get("Name") or "")
    return intern_secret(
        DockerSecret(_text(raw["ID"]), _text(spec["Name"]), created, labels, driver)
    )


def _references(spec: Json) -> Iterable[Reference]:
    container = (spec.get("TaskTemplate") or {}).get("ContainerSpec") or {}
    for ref in container.get("Secrets") or ():
        if ref.get("File"):
            reference = Reference.read(ref)
            yield Reference(
                secret_id=_text(reference.secret_id),
                secret_name=_text(reference.secret_name),
                file_name=_text(reference.file_name),
                uid=_text(reference.uid),
                gid=_text(reference.gid),
                mode=int(reference.mode),
            )


def _marked_if_changed(service: Service, after: Mapping[str, int]) -> Service:
    """Mark a service that has changed since it was listed; ``after`` has the later indexes."""
    return service if after.get(service.id) == service.index else replace(service, torn=True)


def _service(raw: Json) -> Service | None:
    """Read a service; None for one without containers, as a plugin, which takes no secrets."""
    if "ContainerSpec" not in (raw["Spec"].get("TaskTemplate") or {}):
        return None
    spec, status = raw["Spec"], raw.get("UpdateStatus") or {}
    index = _index(raw)
    previous = raw.get("PreviousSpec") or {}
    mode = spec.get("Mode") or {}
    policy = spec["TaskTemplate"].get("RestartPolicy") or {}
    restart = policy.get("Condition")
    config, labels = spec.get("UpdateConfig") or {}, _labels(spec.get("Labels"))
    return Service(
        id=_text(raw["ID"]),
        name=_text(spec["Name"]),
        index=index,
        kind=_service_mode(spec),
        references=tuple(_references(spec)),
        previous=frozenset(ref.secret_id for ref in _references(previous)) if previous else None,
        desired_tasks=_desired_tasks(raw),
        runs_once=restart == "none",
        update=_update_state(status.get("State")),
        update_message=_message(status.get("Message")),
        update_started=_seconds(status.get("StartedAt")),
        update_completed=_seconds(status.get("CompletedAt")),
        stops_first=config.get("Order") != "start-first",
        parallelism=parallelism_of(config),
        monitor=_duration(config.get("Monitor") or 0) or _DEFAULT_MONITOR,
        delay=_duration(config.get("Delay") or 0),
        template=fingerprint(spec),
        frame=template_hash_ignoring_force(spec),
        forced_template_hash=template_hash_without_secrets(spec),
        woken=labels.get(WOKEN, ""),
        written=_seconds(raw.get("UpdatedAt")),
        setup=intern(service_settings_hash(spec)),
        stack=labels.get(STACK_LABEL, ""),
        asks=secret_request_labels(labels),
        may_complete=restart == "on-failure" and not _is_server(spec),
        restart_delay=_duration(policy.get("Delay", _DEFAULT_RESTART_DELAY * _NANO)),
        always_restarts=_always_restarts(spec, restart),
        looks_like_server=_is_server(spec),
        unhealthy_after=time_to_fail(spec["TaskTemplate"]["ContainerSpec"]),
        probe_interval=probe_interval(spec["TaskTemplate"]["ContainerSpec"]),
        start_period=start_period(spec["TaskTemplate"]["ContainerSpec"]),
        seems_vault=seems_a_vault_server(spec),
        replicated_job="ReplicatedJob" in mode,
        created=_seconds(raw.get("CreatedAt")),
        last_write_scaled=previous.get("Mode", mode) != mode,
        completions=_completions(spec, 0),
        was_ever_forced=_may_be_forced(spec),
        last_write_forced=_was_just_forced(spec, previous),
        started_by_cronjob=labels.get(CRONJOB_LABEL, "").lower() in _TRUE,
        constraints=_constraints(spec["TaskTemplate"]),
    )


def _constraints(template: Json) -> tuple[str, ...] | None:
    if TEMPLATE_HASH_KEY in template and "Placement" not in template:
        return None  # the guards up to 0.3.0 hide it
    return tuple(map(_text, (template.get("Placement") or {}).get("Constraints") or ()))


def _desired_tasks(raw: Json) -> int:
    if _completions(raw["Spec"], 1) == 0:
        return 0  # the engine gives a job's ``MaxConcurrent``, even if nothing is to run
    return int((raw.get("ServiceStatus") or {}).get("DesiredTasks", 0))


def _completions(spec: Json, default: int) -> int:
    job = (spec.get("Mode") or {}).get("ReplicatedJob") or {}
    return int(job.get("TotalCompletions", default))


def _may_be_forced(spec: Json) -> bool:
    template = spec["TaskTemplate"]
    # by the guard of 0.2.0
    is_hidden = TEMPLATE_HASH_KEY in template and "ForceUpdate" not in template
    return is_hidden or _force_counter(spec) > 0


def _was_just_forced(spec: Json, previous: Json) -> bool:
    return bool(previous) and _force_counter(spec) > _force_counter(previous)


def _force_counter(spec: Json) -> int:
    return int((spec.get("TaskTemplate") or {}).get("ForceUpdate") or 0)


def _always_restarts(spec: Json, condition: str | None) -> bool:
    """Return whether exit code 0 restarts a task. For a job, Swarm takes ``any`` as on-failure."""
    return _service_mode(spec) != ServiceMode.JOB and condition not in ("none", "on-failure")


def _is_server(spec: Json) -> bool:
    """Return whether a service has a health check or publishes a port.

    A server may exit with 0 too, when the engine stops it for being unhealthy. It is then down, not
    completed.
    """
    has_check = time_to_fail(spec["TaskTemplate"]["ContainerSpec"]) > 0
    return has_check or bool((spec.get("EndpointSpec") or {}).get("Ports"))


def _service_mode(spec: Json) -> ServiceMode:
    mode = spec.get("Mode") or {}
    if "ReplicatedJob" in mode or "GlobalJob" in mode:
        return ServiceMode.JOB
    return ServiceMode.GLOBAL if "Global" in mode else ServiceMode.REPLICATED


@lru_cache(maxsize=64)
def _duration(nanoseconds: float) -> float:
    """Return seconds, as one object for the many services that have the same setting."""
    return nanoseconds / _NANO


def _seconds(text: str | None) -> float:
    """Parse a time as seconds since the epoch; 0 if it is absent."""
    return parse_nanoseconds(text) / _NANO if text else 0.0


def _update_state(text: str | None) -> UpdateState | None:
    """Read the state of an update; an unknown state counts as an update in progress."""
    try:
        return UpdateState(text) if text else None
    except ValueError:
        return UpdateState.UPDATING


def _task(raw: Json, down: Collection[str], node_ids: Collection[str] | None) -> Task:
    """Parse a task.

    Args:
        node_ids: Ids of all nodes; None if some are not known.
    """
    container = (raw.get("Spec") or {}).get("ContainerSpec") or {}
    status = raw["Status"]
    container_status = status.get("ContainerStatus") or {}
    node = _text(raw.get("NodeID") or "")
    gone = node_ids is not None and node not in node_ids
    return Task(
        id=_text(raw["ID"]),
        service_id=_text(raw.get("ServiceID") or ""),
        state=_text(status["State"]),
        desired_state=_text(raw["DesiredState"]),
        secret_ids=frozenset(_text(ref["SecretID"]) for ref in container.get("Secrets") or ()),
        error=_message(status.get("Err")),
        node=node,
        lost=bool(node) and (node in down or gone),
        seen=_seconds(status.get("Timestamp")),
        written=_seconds(raw.get("UpdatedAt")),
        container=_text(container_status.get("ContainerID") or ""),
        exit_code=int(container_status.get("ExitCode") or 0),
        slot=int(raw.get("Slot") or 0),
        release=intern(release_hash_ignoring_force(raw.get("Spec") or {})),  # many tasks share one
        force_counter=_force_counter({"TaskTemplate": raw.get("Spec")}),
        created=_seconds(raw.get("CreatedAt")),
    )


# Former names, which are released.
look_at_swarm = read_swarm_view
see_swarm = observe_whole_swarm
see_again = refresh_observation

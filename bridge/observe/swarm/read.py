"""Reads the swarm and converts the engine's answers into the model's classes.

An object that is not understood becomes ``UnparsedObject``, and blocks only the secrets it
concerns.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial
from sys import intern
from typing import Any

from bridge.errors import PARSE_ERRORS, NotFound, SwarmUnreachable
from bridge.model.configuration.desired import Rollout
from bridge.model.stored.audit_head import AUDIT, AuditHead
from bridge.model.stored.copies import (
    label_copies_in_state_config,
    latest_label_copies,
    removed_versions,
)
from bridge.model.stored.docker_secret import SECRET, DockerSecret, intern_secret
from bridge.model.stored.refusals import ContentVerdict, RefusedWrite
from bridge.model.stored.requests import (
    APPROVED,
    FIELDS,
    RESUMED,
    Approval,
    FileFieldsRequest,
    read_operator_requests,
    read_pauses,
)
from bridge.model.stored.vault_reads import READ, VaultRead
from bridge.model.stored.vault_requests import VAULT_REQUESTS, RequestLog
from bridge.model.swarm.by_version import with_version_ids
from bridge.model.swarm.file_fields import secret_request_labels
from bridge.model.swarm.fingerprint import (
    TemplateHashes,
    fingerprint,
    release_hash_ignoring_force,
    scheduler_inputs_hash,
    service_settings_hash,
    template_hashes_as_printed,
    template_hashes_by_engine,
)
from bridge.model.swarm.finished_tasks import (
    may_be_lost_in_reboot,
    task_ids_lost_in_reboot,
    with_completed_services_marked,
    with_finish_times_corrected,
    with_global_task_counts,
)
from bridge.model.swarm.health_check import (
    first_probe_delay,
    has_health_test,
    probe_interval,
    seconds_until_any_health_check_fails,
    seconds_until_health_check_fails,
    start_period,
)
from bridge.model.swarm.placement import Node
from bridge.model.swarm.restart_risks import restart_risks_of
from bridge.model.swarm.service import (
    CRONJOB_LABEL,
    STACK_LABEL,
    Reference,
    Service,
    ServiceMode,
    Task,
    UpdateState,
)
from bridge.model.swarm.service_kinds import with_service_kinds
from bridge.model.swarm.spec import parallelism_of
from bridge.model.swarm.variables import VARIABLES, place_digests, read_places
from bridge.model.swarm.view import SwarmView, UnparsedObject
from bridge.model.text.masking import mask_engine_text
from bridge.model.text.times import NANO, parse_nanoseconds
from bridge.model.versions.labels import (
    REFUSED,
    REFUSED_WRITE,
    WOKEN,
    NewerLayout,
    read_labels_with_prefix,
    require_known_layout,
)
from bridge.model.versions.names import state_config_name
from bridge.observe.swarm.cache import (
    MAX_SERVICES_READ_BY_ID,
    Json,
    ObjectsToRefresh,
    ParseCache,
    SwarmObservation,
)
from bridge.servers.swarm import Swarm

_DEFAULT_MONITOR = 5.0
_DEFAULT_RESTART_DELAY = 5.0
_MAX_READS = 3
_TRUE = frozenset(("1", "t", "true"))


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
    return with_service_kinds(with_version_ids(observation.view), rollout or Rollout())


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
    services, unread_services = _parse_each(
        "service", swarm.services(), parsed.cached(_parse_service)
    )
    raw_tasks = swarm.tasks()
    raw_nodes = swarm.nodes()
    nodes, unread_nodes = _parse_each("node", raw_nodes, _node_id_and_is_down)
    down = frozenset(node for node, is_down in nodes if is_down)
    # With a node that is not understood the list is incomplete, so no task may count as one whose
    # node was removed.
    node_ids = None if unread_nodes else frozenset(node for node, _ in nodes)
    tasks, unread_tasks = _parse_each(
        "task", raw_tasks, lambda raw: _parse_task(raw, down, node_ids)
    )
    del raw_tasks  # thousands of raw tasks take far more memory than the parsed ones
    valid_nodes, invalid_nodes = _parse_each("node", raw_nodes, _parse_node_without_address)
    all_nodes = () if invalid_nodes else tuple(sorted(valid_nodes, key=lambda node: node.id))
    tasks = _with_states_of_nodes(tasks, task_ids_lost_in_reboot(tasks), all_nodes)
    secret_indexes: dict[str, int] = {}
    raw_secrets = _recording_indexes(swarm.secrets(), secret_indexes)
    parse_secret = parsed.cached(partial(_parse_secret, instance=instance))
    secrets, unread_secrets = _parse_each("secret", raw_secrets, parse_secret)
    state = _view_fields_from_state_config(swarm.config(state_config_name(instance)))
    secrets += removed_versions(secrets, secret_indexes, state["copies"])
    indexes, _ = _parse_each("service", swarm.services(), _id_and_index)
    after = dict(indexes)
    services = with_completed_services_marked(with_global_task_counts(services, tasks), tasks)
    consistent = after.copy()
    for unread in unread_tasks:
        consistent.pop(unread.service_id, None)
    view = SwarmView(
        as_of=now,
        secrets=tuple(secrets),
        services=tuple(
            _mark_if_changed_during_read(service, consistent) for service in services if service
        ),
        tasks=tuple(tasks),
        **state,
        unread=(*unread_secrets, *unread_services, *unread_tasks, *unread_nodes),
        nodes=scheduler_inputs_hash(raw_nodes),
        node_names=dict(_parse_each("node", raw_nodes, _node_id_and_hostname)[0]),
        all_nodes=all_nodes,
        unclear=frozenset(after) - {service.id for service in services if service},
    )
    return SwarmObservation(view, down, node_ids, after | secret_indexes)


def _recording_indexes(raws: Iterable[Json], indexes: dict[str, int]) -> Iterator[Json]:
    """Pass objects on one by one, and add their version indexes to ``indexes``."""
    for raw in raws:
        with suppress(*PARSE_ERRORS):
            indexes.update([_id_and_index(raw)])
        yield raw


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
            refreshed = _refresh_state_config(swarm, refreshed, instance)
    except PARSE_ERRORS:
        return None
    if refreshed is None:
        return None
    for service_id in refresh.services:
        service = refreshed.view.service_by_id.get(service_id)
        if service and not service.secret_ids <= refreshed.indexes.keys():
            return None  # the creation of one of its Docker secrets was missed
    return refreshed


def _has_same_nodes(swarm: Swarm, observation: SwarmObservation) -> bool:
    raws = swarm.nodes()
    down = {node for node, is_down in map(_node_id_and_is_down, raws) if is_down}
    return down == observation.down and scheduler_inputs_hash(raws) == observation.view.nodes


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
        raw_tasks += swarm.tasks([_interned_string(raw["ID"]) for raw in listed]) if listed else []
        after.update(map(_id_and_index, swarm.services(batch)))
    if after.keys() != set(ids) or _has_any_version_index_decreased(after, observation.indexes):
        return None
    tasks = [_parse_task(raw, observation.down, observation.node_ids) for raw in raw_tasks]
    judged = _tasks_possibly_lost_in_reboot(observation.view, ids)
    if any(may_be_lost_in_reboot(task) and task.id not in judged for task in tasks):
        return None  # only the other tasks of its node show whether it has crashed
    rebooted = {task.id for task in judged.values() if task.rebooted}
    tasks = _with_states_of_nodes(tasks, rebooted, observation.view.all_nodes)
    services = [
        service and _mark_if_changed_during_read(service, after)
        for service in map(_parse_service, raws)
    ]
    services = with_global_task_counts(services, tasks)
    view = _with_refreshed_services(
        observation.view, ids, with_completed_services_marked(services, tasks), tasks
    )
    return replace(observation, view=view, indexes={**observation.indexes, **after})


def _tasks_possibly_lost_in_reboot(view: SwarmView, service_ids: Iterable[str]) -> dict[str, Task]:
    """Return the tasks of some services that may have ended with their machine, by id."""
    tasks = (task for id_ in service_ids for task in view.tasks_by_service.get(id_, ()))
    return {task.id: task for task in tasks if may_be_lost_in_reboot(task)}


def _refresh_secrets(
    swarm: Swarm, observation: SwarmObservation, ids: Collection[str], instance: str
) -> SwarmObservation | None:
    """Read some Docker secrets again, and drop those that no longer exist."""
    raws = []
    for secret_id in sorted(ids):
        with suppress(NotFound):
            raws.append(swarm.secret(secret_id))
    after = dict(map(_id_and_index, raws))
    if _has_any_version_index_decreased(after, observation.indexes):
        return None
    secrets, indexes = dict(observation.view.secret_by_id), dict(observation.indexes)
    for removed_id in set(ids) - after.keys():
        secrets.pop(removed_id, None)
        indexes.pop(removed_id, None)
    for raw in raws:
        secret = _parse_secret(raw, instance)
        secrets[secret.id] = secret
    indexes |= after
    reads = (observation.view.secret_by_id, secrets)
    touched = (by_id[secret_id] for by_id in reads for secret_id in ids if secret_id in by_id)
    names = {secret.labels.get(SECRET) for secret in touched}
    view = _with_secrets_and_removed_versions(observation.view, secrets, names, indexes)
    return replace(observation, view=view, indexes=indexes)


def _refresh_state_config(
    swarm: Swarm, observation: SwarmObservation, instance: str
) -> SwarmObservation:
    before = observation.view
    view = replace(
        before, **_view_fields_from_state_config(swarm.config(state_config_name(instance)))
    )
    if view.copies != before.copies:
        names = {secret.labels.get(SECRET) for secret in view.secrets}
        names.update(
            copy.labels.get(SECRET) for copy in latest_label_copies([view.copies]).values()
        )
        view = _with_secrets_and_removed_versions(
            view, dict(view.secret_by_id), names, observation.indexes
        )
    return replace(observation, view=view)


def _with_secrets_and_removed_versions(
    view: SwarmView,
    secrets: dict[str, DockerSecret],
    names: Collection[str | None],
    existing_ids: Collection[str],
) -> SwarmView:
    """Return the view with these Docker secrets.

    Removed versions are known from the copies of their labels. They are derived again for the
    secrets in ``names``.
    """
    siblings = []
    for secret in [each for each in secrets.values() if each.labels.get(SECRET) in names]:
        if secret.removed:
            del secrets[secret.id]
        else:
            siblings.append(secret)
    removed = removed_versions(siblings, existing_ids, view.copies)
    secrets.update((copy.id, copy) for copy in removed if copy.labels.get(SECRET) in names)
    return view.with_secrets(secrets)


def _has_any_version_index_decreased(after: Mapping[str, int], before: Mapping[str, int]) -> bool:
    return any(index < before.get(key, 0) for key, index in after.items())


def _with_refreshed_services(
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


def _view_fields_from_state_config(config: Json | None) -> dict[str, Any]:
    """Return the parts of a view that come from the state config."""
    labels = None
    if config is not None:
        with suppress(*PARSE_ERRORS):  # a damaged state config counts as missing
            labels = _parse_labels(config["Spec"].get("Labels"))
    state = labels or {}
    return {
        "has_state": labels is not None,
        "verdicts": read_labels_with_prefix(state, REFUSED, ContentVerdict.read),
        "operator_requests": read_operator_requests(state),
        "pauses": read_pauses(state),
        "resumed": read_pauses(state, RESUMED),
        "approvals": read_labels_with_prefix(state, APPROVED, Approval.read),
        "refusals": read_labels_with_prefix(state, REFUSED_WRITE, RefusedWrite.read),
        "fields": read_labels_with_prefix(state, FIELDS, FileFieldsRequest.read),
        "variables": read_labels_with_prefix(state, VARIABLES, read_places),
        "copies": label_copies_in_state_config(state),
        "vault_requests": RequestLog.read(state.get(VAULT_REQUESTS)),
        "reads": read_labels_with_prefix(state, READ, VaultRead.read),
        "audit": AuditHead.read(state[AUDIT]) if AUDIT in state else None,
    }


def _parse_each[T](
    kind: str, raws: Iterable[Json], read: Callable[[Json], T]
) -> tuple[list[T], list[UnparsedObject]]:
    """Parse each object separately; return the results, and the objects not understood."""
    parsed: list[T] = []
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


def _interned_string(value: Any) -> str:
    """Return a string, interned because ids and names repeat; raise ``TypeError`` otherwise."""
    if not isinstance(value, str):
        raise TypeError("no text")
    return intern(value)


def _masked_engine_message(value: Any) -> str:
    """Return an engine message, masked because it may quote a value (I6)."""
    return _interned_string(mask_engine_text(value)) if value else ""


def _parse_labels(value: Any) -> Mapping[str, str]:
    return {_interned_string(key): _interned_string(text) for key, text in (value or {}).items()}


def _id_and_index(raw: Json) -> tuple[str, int]:
    return _interned_string(raw["ID"]), _version_index(raw)


def _version_index(raw: Json) -> int:
    index = raw["Version"]["Index"]
    if not isinstance(index, int):
        raise TypeError("no number")
    return index


def _node_id_and_is_down(raw: Json) -> tuple[str, bool]:
    """Return a node's id, and whether it is down."""
    return _interned_string(raw["ID"]), _interned_string(raw["Status"]["State"]) == "down"


def _parse_node_without_address(raw: Json) -> Node:
    """Parse a node as the guard shows it, so that decisions do not depend on a guard."""
    return Node.read({**raw, "Status": {"State": raw["Status"].get("State")}})


def _node_id_and_hostname(raw: Json) -> tuple[str, str]:
    return _interned_string(raw["ID"]), _interned_string(raw["Description"]["Hostname"])


def _with_states_of_nodes(
    tasks: Iterable[Task], rebooted: Collection[str], nodes: Iterable[Node]
) -> list[Task]:
    """Mark the tasks that were lost in a reboot, given by their ids, or are on a paused node."""
    tasks = [replace(task, rebooted=True) if task.id in rebooted else task for task in tasks]
    paused = {node.id for node in nodes if node.unavailable == "paused"}
    return [
        replace(task, on_paused_node=True) if task.node in paused else task
        for task in with_finish_times_corrected(tasks)
    ]


def _parse_secret(raw: Json, instance: str) -> DockerSecret:
    spec = raw["Spec"]
    created = parse_nanoseconds(raw["CreatedAt"]) / NANO
    labels = _parse_labels(spec.get("Labels"))
    require_known_layout(labels, instance)
    driver = _interned_string((spec.get("Templating") or {}).get("Name") or "")
    return intern_secret(
        DockerSecret(
            _interned_string(raw["ID"]), _interned_string(spec["Name"]), created, labels, driver
        )
    )


def _parse_secret_references(spec: Json) -> Iterable[Reference]:
    container = (spec.get("TaskTemplate") or {}).get("ContainerSpec") or {}
    for ref in container.get("Secrets") or ():
        if ref.get("File"):
            reference = Reference.read(ref)
            yield Reference(
                secret_id=_interned_string(reference.secret_id),
                secret_name=_interned_string(reference.secret_name),
                file_name=_interned_string(reference.file_name),
                uid=_interned_string(reference.uid),
                gid=_interned_string(reference.gid),
                mode=int(reference.mode),
            )


def _mark_if_changed_during_read(service: Service, after: Mapping[str, int]) -> Service:
    """Mark a service that has changed since it was listed; ``after`` has the later indexes."""
    return (
        service
        if after.get(service.id) == service.index
        else replace(service, is_inconsistent=True)
    )


def _parse_service(raw: Json) -> Service | None:
    """Read a service; None for one without containers, as a plugin, which takes no secrets."""
    if "ContainerSpec" not in (raw["Spec"].get("TaskTemplate") or {}):
        return None
    spec, status = raw["Spec"], raw.get("UpdateStatus") or {}
    previous = raw.get("PreviousSpec") or {}
    mode = spec.get("Mode") or {}
    policy = spec["TaskTemplate"].get("RestartPolicy") or {}
    restart = policy.get("Condition")
    config, labels = spec.get("UpdateConfig") or {}, _parse_labels(spec.get("Labels"))
    hashes, other_hashes = _template_hashes_of(spec)
    kind = _service_mode(spec)
    container = spec["TaskTemplate"]["ContainerSpec"]
    return Service(
        id=_interned_string(raw["ID"]),
        name=_interned_string(spec["Name"]),
        index=_version_index(raw),
        kind=kind,
        references=tuple(_parse_secret_references(spec)),
        previous=frozenset(ref.secret_id for ref in _parse_secret_references(previous))
        if previous
        else None,
        desired_tasks=_desired_task_count(raw),
        runs_once=restart == "none",
        update=_parse_update_state(status.get("State")),
        update_message=_masked_engine_message(status.get("Message")),
        update_started=_parse_epoch_seconds(status.get("StartedAt")),
        update_completed=_parse_epoch_seconds(status.get("CompletedAt")),
        stops_first=config.get("Order") != "start-first",
        parallelism=parallelism_of(config),
        monitor=_nanoseconds_to_seconds(config.get("Monitor") or 0) or _DEFAULT_MONITOR,
        delay=_nanoseconds_to_seconds(config.get("Delay") or 0),
        template=fingerprint(spec),
        template_hash=hashes.unforced,
        forced_template_hash=hashes.forced,
        other_template_hashes=other_hashes,
        woken=labels.get(WOKEN, ""),
        written=_parse_epoch_seconds(raw.get("UpdatedAt")),
        setup=intern(service_settings_hash(spec)),
        stack=labels.get(STACK_LABEL, ""),
        secret_requests=secret_request_labels(labels),
        may_complete=restart == "on-failure" and not _has_health_check_or_published_port(spec),
        restart_delay=_nanoseconds_to_seconds(policy.get("Delay", _DEFAULT_RESTART_DELAY * NANO)),
        # For a job, Swarm takes the condition `any` as on-failure.
        always_restarts=kind != ServiceMode.JOB and restart not in ("none", "on-failure"),
        looks_like_server=_has_health_check_or_published_port(spec),
        unhealthy_after=seconds_until_health_check_fails(container),
        may_be_unhealthy_after=seconds_until_any_health_check_fails(container),
        has_health_test=has_health_test(container),
        probe_interval=probe_interval(container),
        first_probe_delay=first_probe_delay(container),
        start_period=start_period(container),
        restart_risks=restart_risks_of(spec),
        replicated_job="ReplicatedJob" in mode,
        created=_parse_epoch_seconds(raw.get("CreatedAt")),
        last_write_scaled=previous.get("Mode", mode) != mode,
        completions=_job_total_completions(spec, 0),
        was_ever_forced=_force_update_counter(spec) > 0,
        last_write_forced=_was_last_update_forced(spec, previous),
        started_by_cronjob=labels.get(CRONJOB_LABEL, "").lower() in _TRUE,
        constraints=_parse_placement_constraints(spec["TaskTemplate"]),
        variables=intern(place_digests(spec["TaskTemplate"])),
    )


def _template_hashes_of(spec: Json) -> tuple[TemplateHashes, tuple[str, ...]]:
    """Return a spec's hashes and its ``other_template_hashes``."""
    hashes, *later = template_hashes_by_engine(spec)
    printed = template_hashes_as_printed(spec)
    others = {each for pair in (*later, printed) for each in pair}.difference(hashes)
    return hashes, tuple(sorted(others))


def _parse_placement_constraints(template: Json) -> tuple[str, ...]:
    return tuple(map(_interned_string, (template.get("Placement") or {}).get("Constraints") or ()))


def _desired_task_count(raw: Json) -> int:
    if _job_total_completions(raw["Spec"], 1) == 0:
        return 0  # the engine gives a job's ``MaxConcurrent``, even if nothing is to run
    return int((raw.get("ServiceStatus") or {}).get("DesiredTasks", 0))


def _job_total_completions(spec: Json, default: int) -> int:
    job = (spec.get("Mode") or {}).get("ReplicatedJob") or {}
    return int(job.get("TotalCompletions", default))


def _was_last_update_forced(spec: Json, previous: Json) -> bool:
    return bool(previous) and _force_update_counter(spec) > _force_update_counter(previous)


def _force_update_counter(spec: Json) -> int:
    return int((spec.get("TaskTemplate") or {}).get("ForceUpdate") or 0)


def _has_health_check_or_published_port(spec: Json) -> bool:
    """Return whether a service has a health check or publishes a port.

    A server may exit with 0 too, when the engine stops it for being unhealthy. It is then down, not
    completed.
    """
    has_check = seconds_until_health_check_fails(spec["TaskTemplate"]["ContainerSpec"]) > 0
    return has_check or bool((spec.get("EndpointSpec") or {}).get("Ports"))


def _service_mode(spec: Json) -> ServiceMode:
    mode = spec.get("Mode") or {}
    if "ReplicatedJob" in mode or "GlobalJob" in mode:
        return ServiceMode.JOB
    return ServiceMode.GLOBAL if "Global" in mode else ServiceMode.REPLICATED


@lru_cache(maxsize=64)
def _nanoseconds_to_seconds(nanoseconds: float) -> float:
    """Return seconds, as one object for the many services that have the same setting."""
    return nanoseconds / NANO


def _parse_epoch_seconds(text: str | None) -> float:
    """Parse a time as seconds since the epoch; 0 if it is absent."""
    return parse_nanoseconds(text) / NANO if text else 0.0


def _parse_update_state(text: str | None) -> UpdateState | None:
    """Read the state of an update; an unknown state counts as an update in progress."""
    try:
        return UpdateState(text) if text else None
    except ValueError:
        return UpdateState.UPDATING


def _parse_task(raw: Json, down: Collection[str], node_ids: Collection[str] | None) -> Task:
    """Parse a task.

    Args:
        node_ids: Ids of all nodes; None if some are not known.
    """
    spec = raw.get("Spec") or {}
    container = spec.get("ContainerSpec") or {}
    status = raw["Status"]
    container_status = status.get("ContainerStatus") or {}
    node = _interned_string(raw.get("NodeID") or "")
    gone = node_ids is not None and node not in node_ids
    return Task(
        id=_interned_string(raw["ID"]),
        service_id=_interned_string(raw.get("ServiceID") or ""),
        state=_interned_string(status["State"]),
        desired_state=_interned_string(raw["DesiredState"]),
        secret_ids=frozenset(
            _interned_string(ref["SecretID"]) for ref in container.get("Secrets") or ()
        ),
        error=_masked_engine_message(status.get("Err")),
        node=node,
        lost=bool(node) and (node in down or gone),
        state_at=_parse_epoch_seconds(status.get("Timestamp")),
        written=_parse_epoch_seconds(raw.get("UpdatedAt")),
        container=_interned_string(container_status.get("ContainerID") or ""),
        exit_code=int(container_status.get("ExitCode") or 0),
        slot=int(raw.get("Slot") or 0),
        release=intern(release_hash_ignoring_force(spec)),  # many tasks share one
        force_counter=_force_update_counter({"TaskTemplate": spec}),
        variables=intern(place_digests(spec)),
        created=_parse_epoch_seconds(raw.get("CreatedAt")),
    )

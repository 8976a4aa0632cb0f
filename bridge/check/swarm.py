"""Checks that the engine is a manager and that the configured services can be rolled safely."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from fnmatch import fnmatchcase
from posixpath import basename, normpath
from typing import Any

from bridge import encode
from bridge.check.logins_and_probes import check_probes
from bridge.check.service_settings import (
    Json,
    advice_to_survive_wrong_value,
    aliases_by_service,
    check_aliases,
    check_bake,
    check_for_harmful_restarts,
    check_for_redis_server,
    check_for_stack_services_without_alias,
    check_for_unknown_service_kind,
    check_images_are_pinned,
    check_jobs,
    check_worker,
    rollout_safety_advice,
)
from bridge.check.summary import cause_key_for_refused_content
from bridge.check.variables import check_variables
from bridge.decide.context import Context
from bridge.decide.hand_made import PlaceInUse
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.decide.rollout.situations.jobs import advice_for_held_job
from bridge.decide.services.files import service_files_of
from bridge.decide.status.hand_made import report_hand_made_secrets_in_use
from bridge.decide.versions.target import missing_service_message
from bridge.errors import BridgeError, Exit, NotGranted
from bridge.model.advice.sentences import format_steps
from bridge.model.advice.table import UNMAP_REPLACED_SECRET, USUAL_STEPS
from bridge.model.configuration.desired import AskedBy, Desired, DesiredSecret, FileFields
from bridge.model.configuration.desired import Mapping as ServiceMapping
from bridge.model.configuration.hand_made_names import (
    secret_names_by_hand_made_name,
    why_not_adoptable,
)
from bridge.model.configuration.settings import Settings
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.engine_rights import GUARD_VERSION_KEY
from bridge.model.swarm.fingerprint import TEMPLATE_HASH_KEY
from bridge.model.swarm.placement import Node
from bridge.model.swarm.restart_risks import writable_mounts
from bridge.model.swarm.service import Service
from bridge.model.swarm.stack_files import warning_that_deploy_undoes_adoption
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import PREFIX
from bridge.observe.swarm.read import read_swarm_view
from bridge.report.terminal.rows import counted
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault

_SOCKET_PARENT_FOLDERS = ("/", "/run", "/var", "/var/run")
_BEHIND_GUARD = (
    "the guard hides images, mounts and placement, so the services' own settings are not checked:"
    " `vault-bridge check --docker-host unix:///var/run/docker.sock` sees them"
)


def check_swarm(
    swarm: Swarm,
    vault: Vault,
    desired: Desired,
    settings: Settings,
    now: float,
    vault_view: VaultView | None,
) -> Iterator[Finding]:
    """Report on the engine and on each service that gets a secret.

    Args:
        vault_view: The state of Vault; None if Vault gave no usable answer.
    """
    host = settings.docker.host
    notes: list[Finding] = []

    def optional[T](read: Callable[[], T]) -> T | None:
        """Return the result of a call that a guard or a proxy may deny; None if it does."""
        if GUARD_VERSION_KEY in engine:
            return None  # a guard would log the call as a refusal
        try:
            return read()
        except NotGranted as error:
            notes.append(Finding(Level.NOTE, "docker", f"not looked at: {error}"))
            return None

    try:
        engine = swarm.version()
        info = optional(swarm.info)

        locked = optional(swarm.autolock)
        view = read_swarm_view(swarm, desired.instance, now, rollout=desired.rollout)
        services = {raw["ID"]: raw for raw in swarm.services()}
        nodes = swarm.nodes()
        on_host_network = _services_on_host_network(swarm.tasks())
        names = set(map(_image_name, services.values()))
        images = optional(lambda: {name: swarm.image(name) for name in names})
    except BridgeError as error:
        yield Finding(Level.ERROR, "docker", str(error), Exit.UNREACHABLE)
        return
    version, api = engine.get("Version"), engine.get("ApiVersion")
    yield Finding(Level.OK, "docker", f"{host} is a swarm manager, engine {version}, API {api}")
    yield from notes
    yield from _check_task_history_limit(info)
    if GUARD_VERSION_KEY in engine:
        yield Finding(Level.NOTE, "docker", _BEHIND_GUARD)
    if locked is False:
        yield Finding(
            Level.NOTE,
            "docker",
            "the managers keep the key to all Docker secrets unprotected on their disks. To lock"
            " it, run `docker swarm update --autolock=true`. Each restart of a manager then needs"
            " `docker swarm unlock`",
        )
    world = World(vault_view or infer_vault_view(desired, view, now), view)
    resolved = resolve_trees_and_labels(desired, world)
    yield from _check_for_refused_versions(desired, view, world.vault, now)
    yield from check_waves(desired, view)
    yield from check_probes(resolved.desired, view.service_by_name)
    yield from _check_services(
        _with_unlisted_services_using_secrets(resolved.desired, view),
        view,
        services,
        images,
        nodes,
        on_host_network,
    )
    context = Context(resolved.desired, world, Memory(), now)
    yield from _check_hand_made_values(context)
    if vault_view is not None and GUARD_VERSION_KEY not in engine:
        with suppress(BridgeError):  # the other checks report a Vault that fails
            yield from check_variables(desired, view, vault, services.values())
    yield from check_label_requests(desired, resolved.holds)


def _check_hand_made_values(context: Context) -> Iterator[Finding]:
    """Only warn, since pipelines run `check` before the deploy that cures it."""
    listed = {place for secret in context.desired.secrets for place in secret.adopt_variables}
    others, to_edit = [], set()
    for each in context.hand_made:
        if (
            isinstance(each, PlaceInUse)
            and each.is_in_spec
            and (each.place.files or (each.service, each.place.name) in listed)
        ):
            to_edit.add(each.service)
        else:
            others.append(each)
    if to_edit:
        message = "to end the move of the variables, deploy the edit that `adopt --copy` prints"
        yield Finding(Level.WARNING, abbreviated_list(sorted(to_edit)), message)
    reports = report_hand_made_secrets_in_use(others, context.instance, context.swarm)
    for report in (*reports.holds, *reports.notices):
        steps = format_steps(report.steps, report.secret, report.service)
        yield Finding(Level.WARNING, report.service, f"{report.message}: {steps}")


def _services_on_host_network(tasks: Iterable[Json]) -> set[str]:
    """Return the ids of the services on the network `host`. Only tasks have a network's name."""
    return {
        task["ServiceID"]
        for task in tasks
        for attachment in task.get("NetworksAttachments") or ()
        if attachment["Network"]["Spec"].get("Name") == "host"
    }


def _check_task_history_limit(info: Json | None) -> Iterator[Finding]:
    """Warn if a slot keeps too few finished tasks to show a crash loop, which takes two."""
    cluster = ((info or {}).get("Swarm") or {}).get("Cluster") or {}
    orchestration = (cluster.get("Spec") or {}).get("Orchestration") or {}
    limit = orchestration.get("TaskHistoryRetentionLimit")
    if limit in (0, 1, 2):  # the running task counts too; a negative limit keeps all
        message = (
            f"with a task history of {limit}, a crash loop after the bake may go unnoticed, and a"
            " regular exit may count as a crash: `docker swarm update --task-history-limit 5`"
        )
        yield Finding(Level.WARNING, "docker", message)


def check_label_requests(desired: Desired, holds: Iterable[Hold]) -> Iterator[Finding]:
    """Report the holds of service labels that request secrets, and of paths in trees."""
    trees = {tree.name for tree in desired.trees}  # the check of Vault reports on these
    for hold in holds:
        if not hold.waits and hold.secret not in trees:
            where = (
                _describe_service_label(hold.service, hold.secret) if hold.service else hold.secret
            )
            yield Finding(Level.ERROR, where, f"{hold.reason}: {hold.message}", Exit.HELD)


def _check_for_refused_versions(
    desired: Desired, view: SwarmView, vault: VaultView, now: float
) -> Iterator[Finding]:
    """Report why the current version was refused; refusals of earlier ones do not matter."""
    for secret in desired.secrets:
        if secret.config_error:
            message = f"{Reason.FIELD_MISSING}: {secret.config_error}"
            yield Finding(Level.ERROR, f"secrets.{secret.name}.files", message, Exit.HELD)
        verdict, document = view.verdicts.get(secret.name), vault.result_for(secret.source)
        if not verdict or verdict.shape != secret.content.shape:
            continue
        refused = verdict.identity
        if isinstance(document, Unreadable):
            superseded = refused.source != secret.source
        else:
            superseded = secret.source.current(document, now)[1] != refused
        if not superseded:
            message = f"{verdict.reason}: version {refused.version}: {verdict.message}"
            cause = cause_key_for_refused_content(secret.name, verdict.reason)
            yield Finding(Level.ERROR, f"secrets.{secret.name}", message, Exit.HELD, cause=cause)


def check_waves(desired: Desired, view: SwarmView) -> Iterator[Finding]:
    """Report canary and wave patterns that match no service, since a typo would go unnoticed."""
    own = ((f"secrets.{secret.name}.rollout", secret.waves or ()) for secret in desired.secrets)
    names = view.service_by_name
    for where, waves in (("rollout", desired.rollout.waves), *own):
        for pattern in (pattern for patterns in waves for pattern in patterns):
            if not any(fnmatchcase(name, pattern) for name in names):
                message = f"no service is called {pattern}, so that no other one waits for it"
                yield Finding(Level.WARNING, where, message)


def _with_unlisted_services_using_secrets(desired: Desired, view: SwarmView) -> Desired:
    """Add the services that are rolled only because they refer to a version of a secret."""
    secrets = []
    for secret in desired.secrets:
        own_ids = {version.id for version in view.versions_of(desired.instance, secret.name)}
        own_ids |= view.ids_being_adopted(secret.name)
        names = {s.name for own_id in own_ids for s in view.services_by_secret.get(own_id, ())}
        names -= {mapping.service for mapping in secret.services}
        unlisted = (ServiceMapping(name, (), AskedBy.REFERENCE) for name in sorted(names))
        secrets.append(replace(secret, services=(*secret.services, *unlisted)))
    return replace(desired, secrets=tuple(secrets))


def _version_ids_of_unconfigured_secrets(desired: Desired, view: SwarmView) -> frozenset[str]:
    """Return the ids of the versions of secrets that have left the configuration."""
    configured = {secret.name for secret in desired.secrets}
    own = (version for version in view.versions if version.instance == desired.instance)
    return frozenset(version.id for version in own if version.secret not in configured)


def _check_services(
    desired: Desired,
    view: SwarmView,
    services: Mapping[str, Json],
    images: Mapping[str, Any] | None,
    nodes: Sequence[Json],
    on_host_network: Collection[str],
) -> Iterator[Finding]:
    configured: dict[str, Service] = {}
    unmapped = _version_ids_of_unconfigured_secrets(desired, view)
    owners = secret_names_by_hand_made_name(desired.secrets)
    aliases = aliases_by_service(desired, view)

    for secret in desired.secrets:
        for mapping in secret.services:
            where = _describe_origin_of_service_mapping(secret, mapping)
            service = view.service_by_name.get(mapping.service)
            if service is None or service.id not in services:
                message = missing_service_message(mapping.service, secret, view, desired.instance)
                message += f" (to do: {format_steps(USUAL_STEPS[Reason.SERVICE_MISSING])})"
                cause = f"no service {mapping.service}"
                yield Finding(Level.ERROR, where, message, Exit.HELD, cause=cause)
                continue
            yield from _check_secret_in_service(
                secret, mapping, service, view, desired.instance, unmapped, owners=owners
            )
            if service.id not in configured:
                configured[service.id] = service
                raw = services[service.id]
                yield from _check_spec(
                    service,
                    raw,
                    images,
                    nodes,
                    desired.rollout.timeout,
                    aliases=aliases.get(service.name, ()),
                    on_host_network=service.id in on_host_network,
                )
                yield from check_bake(service, raw, _image_of(raw, images), desired.rollout)
                yield from check_for_unknown_service_kind(service, view, desired.rollout)
                if service.is_rolled_as_worker:
                    yield from check_worker(view.history_of(service), raw)
    yield from _check_redis_servers(desired, view, services, images)
    updated = (service for service in configured.values() if not service.is_job_never_updated)
    yield from check_images_are_pinned({s.name: _image_name(services[s.id]) for s in updated})
    # `adopt` has named those that a variable moves into, and the edit has their cure.
    moved = tuple(replace(secret, adopt_variables=()) for secret in desired.secrets)
    yield from check_for_harmful_restarts(replace(desired, secrets=moved), view)
    yield from check_for_stack_services_without_alias(desired, view)
    yield from check_aliases(desired, view)
    yield from check_jobs(desired, view)


def _check_redis_servers(
    desired: Desired,
    view: SwarmView,
    services: Mapping[str, Json],
    images: Mapping[str, Any] | None,
) -> Iterator[Finding]:
    """Leave out an entry that moves in for the server alone: no client is rolled before it."""
    own = group_by_key(
        (secret.adopt_variables[0][0], secret.name)
        for secret in desired.secrets
        if len({service for service, _ in secret.adopt_variables}) == 1
    )
    for service in view.services:
        if listed := services.get(service.id):
            shared = desired.secrets
            if service.name in own:
                shared = tuple(each for each in shared if each.name not in own[service.name])
            yield from check_for_redis_server(service, listed, _image_of(listed, images), shared)


def _check_spec(
    service: Service,
    raw: Json,
    images: Mapping[str, Any] | None,
    nodes: Sequence[Json],
    timeout: float,
    *,
    aliases: Sequence[str],
    on_host_network: bool,
) -> Iterator[Finding]:
    """Report a service's own settings that endanger its rollouts, or the swarm."""
    if TEMPLATE_HASH_KEY in raw["Spec"]["TaskTemplate"]:
        return  # advice on the part that a guard shows could cost a database its data
    if socket := engine_socket_mount(raw["Spec"]):
        message = (
            f"it has the engine's socket by {socket}: whoever writes its secrets, in Vault or"
            " through the bridge, may control the swarm, even behind the guard"
        )
        gist = "it has the engine's socket, so whoever writes its secrets may control the swarm"
        yield Finding(Level.WARNING, service.name, message, gist=gist)
    if service.runs_to_completion:
        return
    # Swarm keeps `max_attempts` + 1 tasks of each slot then, whatever the swarm's history limit.
    if (raw["Spec"]["TaskTemplate"].get("RestartPolicy") or {}).get("MaxAttempts") == 1:
        gist = "`max_attempts: 1` shortens its task history to 2"
        message = (
            f"{gist}, so a crash loop after the bake may go unnoticed, and a regular exit may count"
            " as a crash: raise `restart_policy.max_attempts`, or remove it"
        )
        yield Finding(Level.WARNING, service.name, message, gist=gist)
    if shortage := why_no_room_for_task(raw["Spec"], nodes):
        message = f"{Reason.CANNOT_BE_SCHEDULED}: {shortage}"
        yield Finding(Level.ERROR, service.name, message, Exit.HELD)
    image = _image_of(raw, images)
    tasks = service.desired_tasks
    has_room = not why_no_room_for_task(
        {**raw["Spec"], "UpdateConfig": {"Order": "start-first"}}, nodes
    )
    warnings = rollout_safety_advice(
        raw,
        image,
        was_image_inspected=images is not None,
        tasks=tasks,
        timeout=timeout,
        aliases=aliases,
        is_worker=service.is_rolled_as_worker,
        has_room=has_room,
        on_host_network=on_host_network,
    )
    for gist, message in warnings:
        yield Finding(Level.WARNING, service.name, message, gist=gist)
    # Most services lack the delay, so it is only a note, which `deploy` does not repeat.
    note = advice_to_survive_wrong_value(
        raw["Spec"], image, tasks, has_room=has_room and not on_host_network
    )
    if note and not service.is_rolled_as_worker:
        yield Finding(Level.NOTE, service.name, note)


def engine_socket_mount(spec: Json) -> str | None:
    """Return the bind mount that gives a service the engine's socket, if one does.

    A socket can be used through a read-only mount too.
    """
    for mount in spec["TaskTemplate"]["ContainerSpec"].get("Mounts") or ():
        source = normpath(mount.get("Source") or "")
        is_socket = basename(source) in ("docker.sock", "containerd.sock")
        if mount.get("Type") == "bind" and (is_socket or source in _SOCKET_PARENT_FOLDERS):
            return source
    return None


def _describe_origin_of_service_mapping(secret: DesiredSecret, mapping: ServiceMapping) -> str:
    if mapping.asked_by == AskedBy.LABEL:
        return _describe_service_label(mapping.service, secret.name)
    if mapping.asked_by == AskedBy.REFERENCE:
        return f"{mapping.service}, reference to {secret.name}"
    return f"secrets.{secret.name}.services.{mapping.service}"


def _describe_service_label(service: str, secret: str) -> str:
    return f"{service}, label {PREFIX}{secret}"


def _check_secret_in_service(
    secret: DesiredSecret,
    mapping: ServiceMapping,
    service: Service,
    view: SwarmView,
    instance: str,
    unmapped: frozenset[str],
    *,
    owners: Collection[str],
) -> Iterator[Finding]:
    where = _describe_origin_of_service_mapping(secret, mapping)
    if service.is_job_never_updated:
        message = "WouldRerun: an update would run its tasks again, so it is not rolled"
        if secret.leased or secret.content.lease:
            message += ", and its credential expires unless you update it after each rotation"
        yield Finding(
            Level.WARNING, where, f"{message}; {advice_for_held_job(service)}", gist=message
        )
        return
    yield Finding(Level.OK, where, counted(service.desired_tasks, "task"))
    own = {version.id for version in view.versions_of(instance, secret.name)}
    if not secret.content.files:  # hand-made files of several become aliases, and no version
        own |= view.ids_being_adopted(secret.name)
    files = service_files_of(
        service,
        secret.name,
        mapping.files,
        own,
        view,
        unmapped,
        named=secret.content.by_file,
        former_names=secret.former_names,
        owners=owners,
    )
    if files.hold:
        message = hold_message_with_adoption_advice(
            files.hold, secret, mapping.files, service, view
        )
        yield Finding(Level.ERROR, where, message, Exit.HELD)
    if files.shared:
        yield Finding(Level.WARNING, where, files.shared)
    docker_secrets = (view.secret_by_id.get(ref.secret_id) for ref in files.references)
    for driver in sorted({each.template_driver for each in docker_secrets if each}):
        if driver not in ("", secret.content.template_driver):
            message = (
                f"{Reason.TEMPLATING_ENDS}: it is a Docker template, but the next version will not"
                f" be expanded: `template_driver: {driver}` keeps templates"
            )
            yield Finding(Level.WARNING, where, message)


def _image_name(raw: Json) -> str:
    container = raw["Spec"]["TaskTemplate"].get("ContainerSpec") or {}
    return str(container.get("Image", ""))


def _image_of(raw: Json, images: Mapping[str, Any] | None) -> Json | None:
    return (images or {}).get(_image_name(raw))


def why_no_room_for_task(spec: Json, nodes: Iterable[Json]) -> str:
    """Return why no node has room for a new task while the old ones run; empty if one has.

    With `order: start-first` a new task runs alongside the old one. It needs a spare node if it
    publishes a port in host mode, which only one task per node can have, or if
    `max_replicas_per_node` allows no more tasks on the eligible nodes.

    Args:
        spec: A service's spec.
        nodes: The nodes as the engine lists them.
    """
    if (spec.get("UpdateConfig") or {}).get("Order") != "start-first":
        return ""
    placement = spec["TaskTemplate"].get("Placement") or {}
    fitting = sum(
        Node.read(node).may_accept_task(placement.get("Constraints") or ()) for node in nodes
    )
    tasks = _task_count(spec, fitting)
    if not tasks:
        return ""
    nodes_fit = "node fits" if fitting == 1 else "nodes fit"
    count = counted(tasks, "task")
    ports = _host_ports(spec)
    remedy = "set `update_config: {order: stop-first}`"
    # A global service fills any new node. With a writable mount, two tasks would share data.
    if not (
        "Global" in spec["Mode"] or writable_mounts(spec["TaskTemplate"].get("ContainerSpec", {}))
    ):
        remedy += ", or add a node"
    if ports and fitting <= tasks:
        return (
            f"no roll can begin: with `order: start-first` a new task needs a node where the"
            f" host-mode port {', '.join(ports)} is free, and {fitting} {nodes_fit} for {count};"
            f" {remedy}"
        )
    max_replicas = placement.get("MaxReplicas") or 0
    if max_replicas and max_replicas * fitting <= tasks:
        return (
            f"no roll can begin: with `order: start-first` a new task needs room beside the old"
            f" ones, and {fitting} {nodes_fit}, each for {max_replicas} (`max_replicas_per_node`),"
            f" with {count}; {remedy}"
        )
    return ""


def _task_count(spec: Json, fitting: int) -> int:
    """Return how many tasks a service has; a global one has one on each node that fits."""
    mode = spec.get("Mode") or {}
    if "Global" in mode:
        return fitting
    return int((mode.get("Replicated") or {}).get("Replicas", 1) or 0)


def _host_ports(spec: Json) -> list[str]:
    """Return the ports that a service publishes in host mode."""
    ports = (spec.get("EndpointSpec") or {}).get("Ports") or ()
    return [
        str(port["PublishedPort"])
        for port in ports
        if port.get("PublishMode") == "host" and port.get("PublishedPort")
    ]


def hold_message_with_adoption_advice(
    hold: Hold,
    secret: DesiredSecret,
    files: Iterable[FileFields],
    service: Service,
    view: SwarmView,
) -> str:
    """Return the message for a hold on a service's files."""
    targets = {file.target or secret.name for file in files}
    hand_made = [
        reference
        for reference in service.references
        if reference.target in targets and not view.is_managed(reference.secret_id)
    ]
    if hold.reason != Reason.TARGET_TAKEN:
        return f"{hold.reason}: {hold.message}"
    if not hand_made:
        return f"{hold.reason}: {hold.message}; {format_steps([UNMAP_REPLACED_SECRET])}"
    name, target = hand_made[0].secret_name, hand_made[0].target
    if why_not_adoptable(secret):
        step = "list it in `adopt_names`"
    else:
        step = f"run `{encode.shell('vault-bridge', 'adopt', secret.name, '--pattern', name)}`"
    message = (
        f"it is not rolled, since it has the hand-made {name} under the target {target}"
        f" ({hold.reason}): if that is a version of {secret.name}, {step};"
        " otherwise give another `target`, or remove the service from `services`"
    )
    docker_secret = view.secret_by_id.get(hand_made[0].secret_id)
    warning = warning_that_deploy_undoes_adoption(docker_secret) if docker_secret else None
    return f"{message}. But first edit the stack: {warning}" if warning else message

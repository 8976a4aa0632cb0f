"""Checks how a service's own settings and its stack's deploys affect its rollouts.

The bridge never changes those settings. If a spec has no value, the engine's defaults apply:
``stop-first``, and ``pause`` on failure.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from math import ceil, inf
from typing import Any

from bridge.check.redis import REDIS_GIST, looks_like_redis, redis_warning
from bridge.decide.rollout.situations.jobs import advice_for_held_job
from bridge.decide.services.restart_harm import (
    KEEPS_FIRST_VALUE,
    Harm,
    describe_harms,
    harms_to_data,
    services_harmed_by_rotation,
    steps_that_prevent_harms,
)
from bridge.decide.versions.databases import seems_database
from bridge.model.advice.sentences import format_steps
from bridge.model.configuration.desired import DEFAULT_BAKE, Desired, DesiredSecret, Rollout
from bridge.model.configuration.hand_made_names import match_hand_made_name
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.health_check import seconds_until_health_check_fails
from bridge.model.swarm.restart_risks import writable_mounts
from bridge.model.swarm.service import Service
from bridge.model.swarm.service_kinds import may_need_kind_setting, steps_to_declare_kind
from bridge.model.swarm.spec import parallelism_of
from bridge.model.swarm.stack_files import warning_that_deploy_undoes_adoption
from bridge.model.swarm.task_history import TaskHistory
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import NANO, duration_text
from bridge.model.versions.source import InvalidatedBy

Json = Mapping[str, Any]


_DEFAULT_HEALTH_INTERVAL = 30.0

_UPDATE_DELAY = 10
"""Seconds between two tasks of an update in which the first can fail on a wrong value."""


_WITHOUT_ROLLBACK = {
    "pause": "while no bridge runs, a rollout that fails stays paused half-way. Set"
    " `update_config: {failure_action: rollback}`, so that Swarm rolls it back",
    "continue": "a rollout that fails may reach the last task before the bridge stops it. With"
    " `update_config: {failure_action: rollback}` Swarm stops and rolls back by itself",
}
"""The warning for each ``failure_action`` but ``rollback``."""


def rollout_safety_advice(
    service: Json,
    image: Json | None,
    *,
    was_image_inspected: bool = True,
    tasks: int = 0,
    timeout: float = inf,
    aliases: Sequence[str] = (),
    is_worker: bool = False,
    has_room: bool = True,
    on_host_network: bool = False,
) -> Iterator[tuple[str, str]]:
    """Yield the gist and the text of a warning for each setting that may interrupt a rollout.

    Args:
        service: As the engine lists it.
        image: Its image, as the engine inspects it; None if this engine does not have it.
        was_image_inspected: Whether the image was inspected at all. If not, it may have a health
            check.
        tasks: How many tasks it has, if it is a global service.
        timeout: ``rollout.timeout`` in seconds.
        aliases: The aliases that its stack's file may name for it.
        is_worker: Whether its tasks exit with 0 by design.
        has_room: Whether a node could take a further task while the present ones run.
        on_host_network: Whether its tasks use their node's own network, and so its ports.
    """
    spec = service["Spec"]
    update: Json = spec.get("UpdateConfig") or {}
    start_first = update.get("Order") == "start-first"
    tasks = ((spec.get("Mode") or {}).get("Replicated") or {}).get("Replicas", tasks)
    container = spec["TaskTemplate"].get("ContainerSpec") or {}
    if is_worker:
        return  # it is down between runs anyway, and Swarm's rollback would undo every update
    parallelism = parallelism_of(update)
    if tasks and not start_first and not 0 < parallelism < tasks:
        downtime = _downtime_advice(
            spec,
            image,
            tasks,
            parallelism,
            aliases,
            has_room=has_room,
            on_host_network=on_host_network,
        )
        yield "a rotation interrupts it", f"a rotation interrupts it, because {downtime}"
    if check := health_check_of(container, image):
        yield from _slow_health_check_advice(check, timeout)
    elif was_image_inspected:
        yield "it has no health check", _missing_health_check_message(image)
    if message := _WITHOUT_ROLLBACK.get(update.get("FailureAction", "pause")):
        yield "Swarm does not roll back a rollout that fails", message


def advice_to_survive_wrong_value(
    spec: Json, image: Json | None, tasks: int, *, has_room: bool
) -> str | None:
    """Return what a service lacks to keep a working task on a wrong value; None if nothing helps.

    Without a delay, Swarm may replace the last old task before the first new one has failed.
    """
    update: Json = spec.get("UpdateConfig") or {}
    may_grow = has_room and "Replicated" in spec["Mode"] and not _writable_data_paths(spec, image)
    if not tasks or (tasks == 1 and not may_grow):
        return None
    keys = []
    if not 0 < parallelism_of(update) < max(tasks, 2):
        keys.append("parallelism: 1")
    if update.get("Delay", 0) < _UPDATE_DELAY * NANO:
        keys.append(f"delay: {_UPDATE_DELAY}s")
    fixes = ["`replicas: 2`"] if tasks == 1 else []
    if keys:
        fixes.append(f"`update_config: {{{', '.join(keys)}}}`")
    if not fixes:
        return None
    return (
        "a wrong value may leave it without a working task. Surviving one takes two replicas and a"
        f" delay between their updates. Set {' and '.join(fixes)}"
    )


def _writable_data_paths(spec: Json, image: Json | None) -> list[str]:
    volumes = ((image or {}).get("Config") or {}).get("Volumes") or ()
    mounts = writable_mounts(spec["TaskTemplate"].get("ContainerSpec") or {})
    return [mount["Target"] for mount in mounts] or sorted(volumes)


def _downtime_advice(
    spec: Json,
    image: Json | None,
    tasks: int,
    parallelism: int,
    aliases: Sequence[str],
    *,
    has_room: bool,
    on_host_network: bool,
) -> str:
    """Return why no task runs for a while, with a remedy that cannot harm the service's data."""
    if tasks > 1:
        return (
            f"with `parallelism: {parallelism}` all {tasks} tasks stop at once. Set"
            " `update_config: {parallelism: 1}`"
        )
    why = "its one task stops before the next one starts"
    if paths := _writable_data_paths(spec, image):
        text = (
            f"{why}. Keep it that way, since it can write to {', '.join(paths)}, and choose the"
            " time with `rollout.windows`"
        )
        if aliases:
            text += f". But {_message_that_deploy_restarts_service_again(aliases)}"
        return text
    if not has_room:
        return (
            f"{why}, and its host-mode port or `max_replicas_per_node` leaves no node for a second"
            " one. Choose the time with `rollout.windows`, or add a node and check again"
        )
    if on_host_network:
        # Swarm does not know the ports of such a task, so it would start a second one beside it.
        return (
            f"{why}, and on the host's network two tasks of a node cannot listen on one port."
            " Choose the time with `rollout.windows`, or, as a replicated service with a spare"
            " node, give it `max_replicas_per_node: 1` and `update_config: {order: start-first}`"
        )
    replica = "a second replica or " if parallelism == 1 and "Replicated" in spec["Mode"] else ""
    return f"{why}. Give it {replica}`update_config: {{order: start-first}}`"


def _message_that_deploy_restarts_service_again(aliases: Sequence[str]) -> str:
    """Explain the restart that a deploy causes after a rotation, and how to choose its time."""
    return (
        f"if its stack's file names the alias {', '.join(aliases)}, the first deploy after a"
        " rotation restarts it once more, also outside `rollout.windows`: deploy the stack within"
        " the window as soon as the rotation is done, or give the service a stack of its own that"
        " is deployed only then"
    )


def _slow_health_check_advice(check: Json, timeout: float) -> Iterator[tuple[str, str]]:
    """Yield a warning if a sound task may become healthy only after its rollout has failed."""
    interval = check.get("Interval", 0) / NANO or _DEFAULT_HEALTH_INTERVAL
    needed = check.get("StartPeriod", 0) / NANO + interval
    if needed >= timeout:
        message = (
            f"its health check may need {duration_text(needed)} (`start_period` and one"
            f" `interval`), and `rollout.timeout` is {duration_text(timeout)}: a good version may"
            " be set aside; raise `rollout.timeout`, or shorten those"
        )
        yield "its health check may need longer than `rollout.timeout`", message


def _missing_health_check_message(image: Json | None) -> str:
    where = " in its spec (its image is not on this node)" if image is None else ""
    return (
        f"it has no health check{where}, so Swarm stops the next old task as soon as a new process"
        " has started, ready or not. Give it a `healthcheck`"
    )


def health_check_of(container: Json, image: Json | None) -> Json | None:
    """Return a task's health check: the spec's fields, and the image's for those that it omits."""
    of_image = ((image or {}).get("Config") or {}).get("Healthcheck") or {}
    of_spec = {key: value for key, value in (container.get("Healthcheck") or {}).items() if value}
    check = {**of_image, **of_spec}
    test = check.get("Test")
    return check if test and test[0] != "NONE" else None


def check_bake(
    service: Service, raw: Json, image: Json | None, rollout: Rollout
) -> Iterator[Finding]:
    """Warn if a value that passes only the first probe would be confirmed.

    Args:
        raw: The service as the engine lists it.
        image: Its image as the engine inspects it; None if that is not known.
    """
    container = raw["Spec"]["TaskTemplate"].get("ContainerSpec") or {}
    check = health_check_of(container, image) or container.get("Healthcheck")
    needed = seconds_until_health_check_fails({**container, "Healthcheck": check})
    bake = max(rollout.bake_and_proof_seconds(service.may_be_unhealthy_after), service.monitor)
    if service.runs_to_completion or needed <= bake:
        return
    if rollout.bake < DEFAULT_BAKE:
        remedy = "raise `rollout.bake`"
        if needed <= service.may_be_unhealthy_after:
            remedy += " or remove it"
    else:
        remedy = "repeat the image's `interval`, `timeout` and `retries` in its `healthcheck`"
    message = (
        f"its health check may need {duration_text(ceil(needed))} to stop a task, and its bake"
        f" takes {duration_text(bake)}: a value that passes only the first probe would be"
        f" confirmed; {remedy}"
    )
    gist = "its bake ends before its health check can stop a task"
    yield Finding(Level.WARNING, service.name, message, gist=gist)


def check_for_redis_server(
    service: Service, raw: Json, image: Json | None, secrets: tuple[DesiredSecret, ...]
) -> Iterator[Finding]:
    """Warn if a service looks like Redis, and takes a secret that may be its own password.

    Args:
        raw: The service as the engine lists it. A guard hides all that the guess rests on.
        image: Its image as the engine inspects it; None if that is not known.
    """
    if service.runs_to_completion or not looks_like_redis(raw["Spec"], image):
        return
    taken = [
        secret.name
        for secret in secrets
        if _takes(service, secret) and secret.source.invalidation != InvalidatedBy.EXPIRY
    ]
    if taken:
        yield Finding(Level.WARNING, service.name, redis_warning(taken), gist=REDIS_GIST)


def _takes(service: Service, secret: DesiredSecret) -> bool:
    """Return whether the service has the secret, or gets it with a rotation or with `adopt`."""
    if any(mapping.service == service.name for mapping in secret.services):
        return True
    aliases = {name for _, name in secret.aliases}
    names = (reference.secret_name for reference in service.references)
    return any(name in aliases or match_hand_made_name(secret, name) for name in names)


_PINNED = re.compile(r".+@.+|(sha256:)?[0-9a-f]{12,64}")
"""A name with a digest, or an image's id."""


def check_images_are_pinned(images: Mapping[str, str]) -> Iterator[Finding]:
    """Yield one warning for all services whose image has only a tag.

    Args:
        images: The image's name by service; empty where a guard hides it.
    """
    names = sorted(name for name, image in images.items() if image and not _PINNED.fullmatch(image))
    if names:
        message = (
            f"no digest pins the image of {', '.join(names)}. If its tag moves to another build,"
            " the next rotation starts that build, and a rollback does not undo it. Deploy from a"
            " registry with `--with-registry-auth --resolve-image always`, or never reuse a tag"
        )
        gist = f"no digest pins the image of {abbreviated_list(names)}"
        yield Finding(Level.WARNING, "images", message, gist=gist)


def check_for_harmful_restarts(
    desired: Desired, view: SwarmView, adopted: Mapping[str, Collection[str]] | None = None
) -> Iterator[Finding]:
    """Warn of each such service, and end with the lines that declare their restarts safe.

    The findings have no ``gist``, so that `deploy` prints them whole.

    Args:
        adopted: For each secret, the ids of the Docker secrets that `adopt` is about to take over.
    """
    harms_by_service: dict[str, list[Harm]] = {}
    secrets_by_service: dict[str, list[str]] = {}
    for secret in desired.secrets:
        ids = (adopted or {}).get(secret.name, ())
        moving_in = {service for service, _ in secret.adopt_variables}
        for service, harms in services_harmed_by_rotation(secret, desired, view, ids, moving_in):
            harms_by_service.setdefault(service.name, []).extend(harms)
            secrets_by_service.setdefault(service.name, []).append(secret.name)

    to_paste = []
    for name, secrets in sorted(secrets_by_service.items()):
        harms, service = harms_by_service[name], view.service_by_name[name]
        # Lines are pasted without much thought, so they never name a database or Vault.
        if not (seems_database(service, view) or service.restart_risks.seems_vault):
            to_paste.append(name)
        remedy = format_steps(steps_that_prevent_harms(name, harms))
        if harms_to_data(service, desired, view):
            remedy += ". Your own deploys take the same risk, so do that with the next one"
        held = "it with its clients" if KEEPS_FIRST_VALUE in harms else "it"
        message = (
            f"{Reason.RESTART_UNSAFE}: a rotation of {', '.join(secrets)} will hold {held}, since"
            f" {describe_harms(name, harms)}. Otherwise {remedy}"
        )
        yield Finding(Level.WARNING, name, message)
    if to_paste:
        lines = "".join(f"\n      {name}: {{restart: safe}}" for name in to_paste)
        message = (
            "paste this below `rollout:`, and keep only the services for which the above is"
            f" harmless:\n    services:{lines}"
        )
        yield Finding(Level.WARNING, "rollout.services", message)


def check_jobs(desired: Desired, view: SwarmView) -> Iterator[Finding]:
    """Report each job once.

    Args:
        desired: With the services that only refer to a version among the listed ones.
    """
    listed = {mapping.service for secret in desired.secrets for mapping in secret.services}
    all_aliases = {name for secret in desired.secrets for _, name in secret.aliases}
    for service in sorted(view.services, key=lambda service: service.name):
        names = (reference.secret_name for reference in service.references)
        aliases = dict.fromkeys(name for name in names if name in all_aliases)
        if service.scales_to_zero and service.name in listed:
            message = (
                "once it has finished, a rotation updates it and scales it to 0"
                " (`on_finished_job`), which may remove its tasks and their logs. It runs again"
                " by `--force`, and when its count is raised, as by a deploy or swarm-cronjob"
            )
            yield Finding(Level.NOTE, service.name, message)
        elif service.is_job_never_updated and aliases:
            message = (
                f"it names the alias {', '.join(aliases)} and holds its switch, so after a rotation"
                " each deploy brings the former value back, even one that is no longer valid;"
                f" {advice_for_held_job(service)}"
            )
            gist = "it holds the switch of an alias, so a deploy brings a former value back"
            yield Finding(Level.WARNING, service.name, message, gist=gist)


def check_for_unknown_service_kind(
    service: Service, view: SwarmView, rollout: Rollout
) -> Iterator[Finding]:
    """Report a service that may be a worker or a failing server."""
    if not may_need_kind_setting(service, view):
        return
    consequence = "It gets each version, but confirms none while they do"
    if service.looks_like_server:
        consequence = "It has a health check or a port, so each exit counts as a failure"
    elif rollout.guesses_workers:
        consequence = (
            "With `rollout.guess_workers: true` it counts as a worker, so a failing server may"
            " confirm a wrong value"
        )
    steps = format_steps(steps_to_declare_kind(service.name))
    gist = "it has no `kind`, and its tasks exit with 0"
    yield Finding(Level.WARNING, service.name, f"{gist}. {consequence}. To do: {steps}", gist=gist)


def check_worker(history: TaskHistory, raw: Json) -> Iterator[Finding]:
    """Report how a rollout affects a worker's runs; ``raw`` is its service as listed."""
    service = history.service
    message = (
        "a rotation stops its present run, and starts another at once: a run must be safe to"
        " interrupt and to repeat, or `rollout.windows` must avoid it"
    )
    yield Finding(Level.NOTE, service.name, message)
    if (raw["Spec"].get("UpdateConfig") or {}).get("FailureAction") != "rollback":
        return
    runs = [run for runs in history.runs_by_slot() for run in runs]
    if any(run.seconds <= service.monitor for run in runs):
        message = (
            f"its tasks exit with 0 within `update_config.monitor` ({service.monitor:g} s), so"
            " Swarm rolls back every rollout, and no rotation ends: use"
            " `update_config: {failure_action: pause}`"
        )
        gist = "Swarm rolls back every rollout, since its tasks exit with 0 too soon"
        yield Finding(Level.WARNING, service.name, message, gist=gist)


def check_for_stack_services_without_alias(desired: Desired, view: SwarmView) -> Iterator[Finding]:
    """Advise an alias, once for each service of a stack.

    The swarm does not keep a stack's file, and a service's references may be the bridge's own. So
    the secret name in that file is unknown here.
    """
    without_alias = group_by_key(
        (service.name, secret.name)
        for secret, service in _listed_services_of_stacks(desired, view)
        if not service.is_job_never_updated and _lacks_alias(secret, service)
    )
    for name, secrets in without_alias.items():
        yield Finding(
            Level.NOTE,
            name,
            f"it belongs to the stack {view.service_by_name[name].stack}, so each `docker stack"
            " deploy` gives it what the stack's file names, even a retired version: give"
            f" {', '.join(secrets)} `alias: true` and let the file name the alias, with `name:`"
            " below its present key, or deploy with the output of `vault-bridge render`",
        )


def _lacks_alias(secret: DesiredSecret, service: Service) -> bool:
    aliased = {file for file, _name in secret.aliases}
    if not aliased:
        return True
    # A secret may have aliases for only the files that this service takes.
    others = (name for file, name in secret.names.items() if file not in aliased)
    return any(service.references_named_like(name) for name in others)


def aliases_by_service(desired: Desired, view: SwarmView) -> dict[str, tuple[str, ...]]:
    """Return the aliases that the file of each service's stack may name for it."""
    return group_by_key(
        (service.name, alias)
        for secret, service in _listed_services_of_stacks(desired, view)
        for _, alias in secret.aliases
    )


def _listed_services_of_stacks(
    desired: Desired, view: SwarmView
) -> Iterator[tuple[DesiredSecret, Service]]:
    for secret in desired.secrets:
        for mapping in secret.services:
            service = view.service_by_name.get(mapping.service)
            if service and service.stack:
                yield secret, service


def check_aliases(desired: Desired, view: SwarmView) -> Iterator[Finding]:
    """Report the deploys that take an alias away, or pass a window because of it."""
    for secret in desired.secrets:
        where = f"secrets.{secret.name}.alias"
        for docker_secret in view.hand_made_secrets_with_alias_name(secret):
            if docker_secret.id in view.ids_being_adopted(secret.name):
                continue  # `adopt` has given this warning
            if warning := warning_that_deploy_undoes_adoption(docker_secret):
                message = f"{warning}. Only then run `vault-bridge adopt {secret.name}`"
                yield Finding(Level.WARNING, where, message)
    if desired.rollout.windows:
        for name, aliases in aliases_by_service(desired, view).items():
            if not view.service_by_name[name].runs_to_completion:
                yield Finding(
                    Level.NOTE, name, _message_that_deploy_restarts_service_again(aliases)
                )

"""Explains how a service's own settings affect its rolls. The bridge never changes them.

If a spec has no value, the engine's defaults apply: ``stop-first``, and ``pause`` on failure.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Any

from bridge.model.swarm.restart_risks import mounts_shared_with_next_task, writable_mounts
from bridge.model.swarm.spec import parallelism_of
from bridge.model.text.times import duration_text

Json = Mapping[str, Any]

_NANO = 1_000_000_000

_LONGEST_WAIT_FOR_STOP = 60.0
"""Seconds after which Swarm starts a new task although the old one has not stopped."""

_DEFAULT_HEALTH_INTERVAL = 30.0

_UPDATE_DELAY = 10
"""Seconds between two tasks of an update in which the first can fail on a wrong value."""

_NO_ROLLBACK = "Swarm does not roll back a rollout that fails"


class RolloutWarning(str):
    """A warning's text, and its kind in a few words."""

    __slots__ = ("gist",)
    gist: str

    @classmethod
    def of(cls, gist: str, text: str) -> RolloutWarning:
        """Return the text, with its gist."""
        warning = cls(text)
        warning.gist = gist
        return warning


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
) -> Iterator[RolloutWarning]:
    """Yield each setting that may interrupt the service during a roll, with its remedy.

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
    yield from _slow_stop_advice(spec["TaskTemplate"].get("ContainerSpec") or {})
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
        yield RolloutWarning.of(
            "a rotation interrupts it", f"a rotation interrupts it, because {downtime}"
        )
    if was_image_inspected:
        yield from _missing_health_check_advice(
            spec["TaskTemplate"].get("ContainerSpec") or {}, image, start_first
        )
    yield from _slow_health_check_advice(
        spec["TaskTemplate"].get("ContainerSpec") or {}, image, timeout
    )
    if update.get("FailureAction", "pause") == "pause":
        yield RolloutWarning.of(
            _NO_ROLLBACK,
            "while no bridge runs, a rollout that fails stays paused half-way. Set"
            " `update_config: {failure_action: rollback}`, so that Swarm rolls it back",
        )
    elif update.get("FailureAction") == "continue":
        yield RolloutWarning.of(
            _NO_ROLLBACK,
            "a rollout that fails may reach the last task before the bridge stops it. With"
            " `update_config: {failure_action: rollback}` Swarm stops and rolls back by itself",
        )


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
    if update.get("Delay", 0) < _UPDATE_DELAY * _NANO:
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
        return (
            f"{text}. But {message_that_deploy_restarts_service_again(aliases)}"
            if aliases
            else text
        )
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


def message_that_deploy_restarts_service_again(aliases: Sequence[str]) -> str:
    """Explain the restart that a deploy causes after a rotation, and how to choose its time."""
    return (
        f"if its stack's file names the alias {', '.join(aliases)}, the first deploy after a"
        " rotation restarts it once more, also outside `rollout.windows`: deploy the stack within"
        " the window as soon as the rotation is done, or give the service a stack of its own that"
        " is deployed only then"
    )


def _slow_stop_advice(container: Json) -> Iterator[RolloutWarning]:
    grace = container.get("StopGracePeriod", 0) / _NANO
    paths = ", ".join(mount["Target"] for mount in mounts_shared_with_next_task(container))
    if paths and grace >= _LONGEST_WAIT_FOR_STOP:
        yield RolloutWarning.of(
            "a slow stop lets two tasks write to a volume at once",
            f"two tasks can write to {paths} at once: the old task may take {duration_text(grace)}"
            " to stop, and Swarm waits only 60 s. If a database keeps its files there, that is a"
            " risk of data loss: set `stop_grace_period: 50s` or less",
        )


def health_check_of(container: Json, image: Json | None) -> Json | None:
    """Return a task's health check: the spec's fields, and the image's for those that it omits."""
    of_image = ((image or {}).get("Config") or {}).get("Healthcheck") or {}
    of_spec = {key: value for key, value in (container.get("Healthcheck") or {}).items() if value}
    check = {**of_image, **of_spec}
    test = check.get("Test")
    return check if test and test[0] != "NONE" else None


def _slow_health_check_advice(
    container: Json, image: Json | None, timeout: float
) -> Iterator[RolloutWarning]:
    """Yield a warning if a sound task may become healthy only after its rollout has failed."""
    check = health_check_of(container, image)
    if check is None:
        return
    interval = check.get("Interval", 0) / _NANO or _DEFAULT_HEALTH_INTERVAL
    needed = check.get("StartPeriod", 0) / _NANO + interval
    if needed >= timeout:
        yield RolloutWarning.of(
            "its health check may need longer than `rollout.timeout`",
            f"its health check may need {duration_text(needed)} (`start_period` and one"
            f" `interval`), and `rollout.timeout` is {duration_text(timeout)}: a good version may"
            " be set aside; raise `rollout.timeout`, or shorten those",
        )


def _missing_health_check_advice(
    container: Json, image: Json | None, start_first: bool
) -> Iterator[RolloutWarning]:
    if health_check_of(container, image):
        return
    where = " in its spec (its image is not on this node)" if image is None else ""
    consequence = "the old task is stopped as soon as the new process has started, ready or not"
    if not start_first:
        consequence = "the next task is stopped as soon as a new process has started, ready or not"
    yield RolloutWarning.of(
        "it has no health check",
        f"it has no health check{where}, so {consequence}. Give it a `healthcheck`",
    )

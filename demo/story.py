"""The demo's parts with a KV secret: each step, and the version that each container reads."""

import contextlib
import secrets
import time
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

import docker

from bridge.errors import Exit
from bridge.model.reasons import Reason
from bridge.report.terminal.rows import counted
from demo.narrator import ROTATION_TIMEOUT, Narrator
from demo.scene import MOUNT, PATH, ROOT, CannotRun, Scene
from tests.support.processes import eventually

_ALIAS_FILE = "compose/demo-alias.yml"

_READ_EVERY = 0.2
"""Seconds between two reads of the containers. Reading without a pause slows the engine down."""


@dataclass(kw_only=True)
class Story:
    """Rotates, follows the bridge's log and reads the file in each container.

    Values are compared with what was written and never shown.

    Attributes:
        shown_secret: The secret whose events in the bridge's log are printed.
    """

    scene: Scene
    narrator: Narrator
    shown_secret: str
    _values: dict[str, int] = field(default_factory=dict)
    _updates: Counter[str] = field(default_factory=Counter)
    _fewest_tasks: dict[str, int] = field(default_factory=dict)
    _last_summary: dict[str, str] = field(default_factory=dict)
    _good: set[str] = field(default_factory=set)
    _set_aside: set[int] = field(default_factory=set)
    _aliased: int | None = None

    def begin(self) -> None:
        """Start the bridge, which adds the first version to the services."""
        self.narrator.headline(
            "The first version: the bridge gives the file to services that have none"
        )
        self._observe_all()
        self._write(1)
        self.scene.run_bridge(self._show_log_line)
        self._wait_until_good(1)

    def rotate(self, version: int) -> bool:
        """Return whether a new version reaches all tasks in one update, with no task missing."""
        replicas = self.scene.replicas
        self.narrator.headline("A rotation: one write to Vault")
        self._updates.clear()
        self._fewest_tasks.clear()
        self._observe_all()
        self._write(version)
        self._wait_until_good(version)
        is_smooth = True
        for service, count in replicas.items():
            updates, fewest = self._updates[service], self._fewest_tasks[service]
            self.narrator.step(
                f"{service} got {counted(updates, 'update')},"
                f" and never had fewer than {counted(fewest, 'running task')}"
            )
            if updates != 1 or fewest < count:
                is_smooth = False
        return is_smooth and self._all_tasks_read(version)

    def deploy(self, headline: str, version: int) -> bool:
        """Deploy the stack with the alias; return whether each task then reads the version."""
        scene = self.scene
        eventually(lambda: self._aliased == version, ROTATION_TIMEOUT)
        self.narrator.headline(headline)
        before = self._task_ids()
        self.narrator.step(
            f"docker stack deploy -c compose/demo.yml -c {_ALIAS_FILE} {scene.stack}", "bold"
        )
        self.narrator.waiting("until Swarm has restarted the tasks on the alias, one at a time")
        scene.deploy(ROOT / _ALIAS_FILE)
        time.sleep(2)  # Swarm begins an update a moment after it has accepted the spec
        eventually(lambda: all(map(self._runs_on_alias, scene.replicas)), ROTATION_TIMEOUT)
        restarted = len(self._task_ids() - before)
        read = [task_version for service in scene.replicas for task_version in self._read(service)]
        self.narrator.step(
            f"{restarted} tasks restarted,"
            f" and {read.count(version)} of {len(before)} read v{version}",
            "green",
        )
        return read == [version] * len(before)

    def _task_ids(self) -> set[str]:
        engine = self.scene.engine
        return {task["ID"] for service in self.scene.replicas for task in engine.tasks(service)}

    def _runs_on_alias(self, service: str) -> bool:
        engine = self.scene.engine
        if engine.service(service).get("UpdateStatus", {}).get("State") == "updating":
            return False
        specs = [task["Spec"]["ContainerSpec"] for task in engine.tasks(service)]
        names = [spec["Secrets"][0]["SecretName"] for spec in specs]
        return names == [self.scene.secret] * self.scene.replicas[service]

    def fail(self, version: int) -> bool:
        """Write a value on which the tasks crash; return whether it fails on one service alone."""
        self.narrator.headline("A bad value: the new task exits, and the service is rolled back")
        self._updates.clear()
        self._write(version, "wrong")
        scene = self.scene
        eventually(lambda: version in self._set_aside, ROTATION_TIMEOUT)
        self.narrator.waiting("until the rollback is over")
        metadata = f"{MOUNT}/metadata/{PATH}"
        eventually(lambda: "was rolled back" in str(scene.vault.get(metadata)), ROTATION_TIMEOUT)
        self._last_summary.clear()
        self._observe_all()
        code = self.narrator.run("vault-bridge", "wait", f"{MOUNT}/{PATH}")
        self.narrator.show_status_in_vault(scene.secret)
        failed_once = code == Exit.ROLL_FAILED and len(self._updates) == 1
        return failed_once and self._all_tasks_read(version - 1)

    # --- rotating --------------------------------------------------------------------------------

    def _write(self, version: int, value: str = "") -> None:
        value = value or secrets.token_urlsafe(16)
        self._values[value] = version
        written = self.scene.vault.write(MOUNT, PATH, password=value)
        assert written == version
        self.narrator.step(f"vault kv put {MOUNT}/{PATH} password=…   # version {version}", "bold")

    def _wait_until_good(self, version: int) -> None:
        """Read the file in every container until the bridge says that the version is good."""
        name = f"{self.scene.secret}_v{version}"
        end = time.monotonic() + ROTATION_TIMEOUT
        while name not in self._good:
            if time.monotonic() > end:
                states = self.scene.stack_states()
                raise CannotRun(f"{name} was not good within {ROTATION_TIMEOUT:g} s:\n{states}")
            self._observe_all()
            time.sleep(_READ_EVERY)
        self._observe_all()

    # --- the containers --------------------------------------------------------------------------

    def _read(self, service: str) -> list[int | None]:
        """Return the version that each running task reads; None for a task without the file."""
        api = self.scene.engine.api
        versions: list[int | None] = []
        for task in self.scene.engine.tasks(service):
            container = task["Status"]["ContainerStatus"]["ContainerID"]
            with contextlib.suppress(docker.errors.APIError):  # the task is being replaced
                started = api.exec_create(container, ["cat", "/run/secrets/db_password"])
                text = api.exec_start(started["Id"]).decode()
                versions.append(self._values.get(text))
        return versions

    def _all_tasks_read(self, version: int) -> bool:
        return all(
            self._read(service) == [version] * count
            for service, count in self.scene.replicas.items()
        )

    def _observe_all(self) -> None:
        for service in self.scene.replicas:
            self._observe(service)

    def _observe(self, service: str) -> None:
        """Count the service's running tasks, and print what they read if that has changed."""
        running = len(self.scene.engine.tasks(service))
        self._fewest_tasks[service] = min(running, self._fewest_tasks.get(service, running))
        read = self._read(service)
        if len(read) != self.scene.replicas[service]:
            return  # a task is being replaced at this moment
        tasks_by_version = Counter(sorted(read, key=lambda version: version or 0))
        summary = ", ".join(_what_tasks_read(*entry) for entry in tasks_by_version.items())
        if self._last_summary.get(service) != summary:
            self._last_summary[service] = summary
            self.narrator.step(f"{service}: {summary}", "green")

    # --- the bridge's log ------------------------------------------------------------------------

    def _show_log_line(self, line: dict[str, Any]) -> None:
        """Tell an event of the bridge's log in a sentence."""
        if line.get("secret", self.shown_secret) != self.shown_secret:
            return
        step = self.narrator.step
        match line:
            case {"event": "mirrored" | "minted", "secret": name, "version": version}:
                step(f"bridge: created the Docker secret {name}_v{version}")
            case {"event": "rolling", "service": service, "version": version}:
                step(f"bridge: updates {service} to v{version}")
                self.narrator.waiting(f"until the new tasks of {service} have stayed up")
                self._updates[service] += 1
            case {"event": "converged", "service": service, "version": version}:
                step(f"bridge: {service} has stayed up on v{version}")
            case {"event": "good", "docker_secret": name, "version": version}:
                step(f"bridge: v{version} works on every service")
                self._good.add(name)
            case {"event": "alias_switched", "secret": name, "version": version}:
                step(f"bridge: the Docker secret {name}, an alias, now holds v{version}")
                self._aliased = version
            case {"event": "set_aside", "service": service, "version": version}:
                step(
                    f"bridge: {service} failed on v{version}, so no other service gets it", "yellow"
                )
                self._set_aside.add(version)
            case {"event": "lease_revoked", "version": version}:
                step(f"bridge: revoked the lease of v{version}")
            case _:
                self._show_unexpected_line(line)

    def _show_unexpected_line(self, line: dict[str, Any]) -> None:
        """Print a warning, an error or a line of a traceback that is not part of the story."""
        if line["event"] == "held" and line.get("reason") == Reason.FAILED_ELSEWHERE:
            return  # `set_aside` tells the same
        if line.get("level", "error") in ("warning", "error"):
            self.narrator.step(f"bridge: {line.get('message') or line['event']}", "yellow")


def _what_tasks_read(version: int | None, tasks: int) -> str:
    if version is None:
        return "1 task has no file" if tasks == 1 else f"{tasks} tasks have no file"
    return f"1 task reads v{version}" if tasks == 1 else f"{tasks} tasks read v{version}"

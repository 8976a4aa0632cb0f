"""The demo's parts with a KV secret: each step, and the version that each container reads."""

from __future__ import annotations

import contextlib
import secrets
import time
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

import docker

from bridge.errors import Exit
from demo.narrator import ROTATION_TIMEOUT, Narrator
from demo.scene import MOUNT, PATH, ROOT, CannotRun, Scene
from tests.support.processes import eventually

_ALIAS_FILE = "compose/demo-alias.yml"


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
    _aliased: int | None = None

    def begin(self) -> None:
        """Start the bridge, which adds the first version to the services."""
        self.narrator.headline(
            "The first version: the bridge gives the file to services that have none"
        )
        self._write(1)
        self.scene.run_bridge(self._show_log_line)
        self._wait_until_good(1)

    def rotate(self, version: int) -> bool:
        """Return whether a new version reaches all tasks in one update, with no task missing."""
        replicas = self.scene.replicas
        self.narrator.headline("A rotation: one write to Vault")
        self._updates.clear()
        self._fewest_tasks.clear()
        self._write(version)
        self._wait_until_good(version)
        is_smooth = True
        for service, count in replicas.items():
            updates, fewest = self._updates[service], self._fewest_tasks[service]
            self.narrator.step(
                f"{service}: {updates} update; at least {fewest} of {count} tasks ran"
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
        scene.deploy(ROOT / _ALIAS_FILE)
        time.sleep(2)  # Swarm begins an update a moment after it has accepted the spec
        eventually(lambda: all(map(self._runs_on_alias, scene.replicas)), ROTATION_TIMEOUT)
        restarted = len(self._task_ids() - before)
        read = [
            task_version
            for service in scene.replicas
            for task_version in self._read(service).values()
        ]
        self.narrator.step(
            f"{restarted} tasks restarted; {read.count(version)} of {len(before)} read v{version}",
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
        """Write a value on which the tasks crash; return whether it fails and is rolled back."""
        self.narrator.headline("A bad value: the new task exits, and the service is rolled back")
        self._write(version, "wrong")
        path, scene = f"{MOUNT}/{PATH}", self.scene
        code = self.narrator.run(
            "vault-bridge", "wait", path, "--timeout", f"{ROTATION_TIMEOUT:g}s"
        )
        metadata = f"{MOUNT}/metadata/{PATH}"
        eventually(lambda: "was rolled back" in str(scene.vault.get(metadata)), ROTATION_TIMEOUT)
        self.narrator.show_status_in_vault(scene.secret)
        return code == Exit.ROLL_FAILED and self._all_tasks_read(version - 1)

    # --- rotating --------------------------------------------------------------------------------

    def _write(self, version: int, value: str = "") -> None:
        value = value or secrets.token_urlsafe(16)
        self._values[value] = version
        written = self.scene.vault.write(MOUNT, PATH, password=value)
        assert written == version
        self.narrator.step(
            f"vault kv put {MOUNT}/{PATH} password=…   -> version {version} in Vault", "bold"
        )

    def _wait_until_good(self, version: int) -> None:
        """Read the file in every container until the bridge says that the version is good."""
        name = f"{self.scene.secret}_v{version}"
        end = time.monotonic() + ROTATION_TIMEOUT
        while name not in self._good:
            if time.monotonic() > end:
                states = self.scene.stack_states()
                raise CannotRun(f"{name} was not good within {ROTATION_TIMEOUT:g} s:\n{states}")
            for service in self.scene.replicas:
                self._observe(service)
        for service in self.scene.replicas:
            self._observe(service)

    # --- the containers --------------------------------------------------------------------------

    def _read(self, service: str) -> dict[str, int | None]:
        """Return the version that each running task reads, by its name; None without a file."""
        api = self.scene.engine.api
        versions: dict[str, int | None] = {}
        for task in self.scene.engine.tasks(service):
            container = task["Status"]["ContainerStatus"]["ContainerID"]
            with contextlib.suppress(docker.errors.APIError):  # the task is being replaced
                started = api.exec_create(container, ["cat", "/run/secrets/db_password"])
                text = api.exec_start(started["Id"]).decode()
                versions[f"{task['Slot']}.{task['ID'][:6]}"] = self._values.get(text)
        return versions

    def _all_tasks_read(self, version: int) -> bool:
        return all(
            list(self._read(service).values()) == [version] * count
            for service, count in self.scene.replicas.items()
        )

    def _observe(self, service: str) -> None:
        running = len(self.scene.engine.tasks(service))
        self._fewest_tasks[service] = min(running, self._fewest_tasks.get(service, running))
        read = self._read(service)
        summary = ", ".join(
            f"task {name} reads v{version}" if version else f"task {name} has no file"
            for name, version in sorted(read.items())
        )
        if summary and self._last_summary.get(service) != summary:
            self._last_summary[service] = summary
            self.narrator.step(f"{service}: {summary}", "green")

    # --- the bridge's log ------------------------------------------------------------------------

    def _show_log_line(self, line: dict[str, Any]) -> None:
        if line.get("secret", self.shown_secret) != self.shown_secret:
            return
        match line:
            case {"event": "mirrored" | "minted", "secret": name, "version": version}:
                self.narrator.step(f"bridge: made the Docker secret {name}_v{version}")
            case {"event": "rolling", "service": service, "version": to}:
                before = line.get("former")
                change = f"{line['secret']} v{before} -> v{to}" if before else f"adds v{to}"
                self.narrator.step(f"bridge: rolls {service}: {change}")
                self._updates[service] += 1
            case {"event": "converged", "message": message}:
                self.narrator.step(f"bridge: {message}")
            case {"event": "good", "docker_secret": name}:
                self.narrator.step(f"bridge: {name} is good: every service has it")
                self._good.add(name)
            case {"event": "alias_switched", "secret": name, "version": version}:
                self.narrator.step(f"bridge: the alias {name} holds v{version}")
                self._aliased = version
            case {"event": "lease_revoked", "version": version}:
                self.narrator.step(f"bridge: revoked the lease of v{version}")
            case {"event": event} if "level" not in line:  # a traceback
                self.narrator.step(f"bridge: {event}", "yellow")
            case {"level": "warning" | "error", "event": event}:
                self.narrator.step(f"bridge: {event}: {line.get('message', '')}", "yellow")
            case _:
                pass  # the containers show the state of the secrets

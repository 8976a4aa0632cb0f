"""A service whose tasks hold a secret's files, and a load that logs in with each task's files.

The load runs in this process, so that it needs no client in the image and suits every backend. It
reads a task's files once, as applications do, and uses them until the task's process has ended.
"""

import json
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.support.lab import Json, Lab
from tests.support.processes import WAIT_TIMEOUT, eventually
from tests.support.swarm import PrivateSwarm

Files = Mapping[str, str]
"""The content of a task's files, by target."""

GATE = "/gate"
"""Where tasks see ``Holders.gate``."""

_TASK = f"""\
if [ -e {GATE}/only ] && [ "$(cat /run/secrets/*)" != "$(cat {GATE}/only)" ]; then
  cp /run/secrets/* {GATE}/failed/; exit 1
fi
trap 'while [ -e {GATE}/linger ]; do sleep 0.2; done; exit 0' TERM
sleep 99999 & wait
"""


@dataclass(frozen=True, slots=True)
class Task:
    """A task whose process runs, also one that is being shut down."""

    id: str
    files: Files
    folder: Path

    def lives(self) -> bool:
        """Return whether its process still runs."""
        try:
            self.folder.stat()
        except OSError:
            return False
        return True


def _files_in(folder: Path) -> Files:
    return {file.name: file.read_text() for file in sorted(folder.iterdir())}


class Holders:
    """The service ``api``. It begins without a secret.

    Attributes:
        gate: A folder that the test shares with the tasks.

    Args:
        more: Further fields of ``Engine.create_service``.
    """

    def __init__(self, lab: Lab, replicas: int, **more: Any) -> None:
        assert isinstance(lab.swarm, PrivateSwarm)
        self.name = lab.name("api")
        self.gate = lab.folder / "gate"
        self._swarm = lab.swarm
        self._replicas = replicas
        (self.gate / "failed").mkdir(parents=True)
        gate = {"Type": "bind", "Source": str(self.gate), "Target": GATE}
        fields = {
            "command": ["sh", "-c", _TASK],
            "StopGracePeriod": int(WAIT_TIMEOUT * 1e9),
            **more,
        }
        fields["Mounts"] = [gate, *more.get("Mounts", ())]
        lab.service("api", replicas=replicas, **fields)

    def tasks(self) -> list[Task]:
        """Return the living tasks that have a secret."""
        listed = self._swarm.call("GET", "/tasks", filters=json.dumps({"service": [self.name]}))
        return [task for raw in listed if (task := self._task(raw))]

    def _task(self, raw: Json) -> Task | None:
        if raw["Status"]["State"] != "running" or not raw["Spec"]["ContainerSpec"].get("Secrets"):
            return None
        process = raw["Status"]["ContainerStatus"]["PID"]
        folder = Path(f"/proc/{self._swarm.namespace}/root/proc/{process}/root/run/secrets")
        try:
            task = Task(raw["ID"], _files_in(folder), folder)
        except OSError:
            return None
        return task if task.lives() else None

    def held(self) -> Files:
        """Return the files of the tasks; assert that all tasks run and have the same."""
        task_files = [task.files for task in self.tasks()]
        assert len(task_files) >= self._replicas
        assert all(files == task_files[0] for files in task_files)
        return task_files[0]

    @contextmanager
    def lingering(self) -> Iterator[None]:
        """During the block, keep tasks alive that are told to stop."""
        (self.gate / "linger").touch()
        try:
            yield
        finally:
            (self.gate / "linger").unlink()

    @contextmanager
    def failing_on_all_but(self, files: Files) -> Iterator[None]:
        """During the block, fail tasks that start with any other files."""
        (self.gate / "only").write_text("".join(files[name] for name in sorted(files)))
        try:
            yield
        finally:
            (self.gate / "only").unlink()

    def failed_on(self) -> Files:
        """Return the files of the task that has failed last."""
        return _files_in(self.gate / "failed")


class Load:
    """Logs in for each living task in turn, repeatedly.

    Attributes:
        accepted: The files of each successful login.
        failures: Logins that were refused or failed otherwise, while their task lived.

    Args:
        log_in: Returns whether the login was accepted; None to skip it.
        pause: Seconds between two rounds.
    """

    def __init__(
        self, holders: Holders, log_in: Callable[[Task], bool | None], pause: float
    ) -> None:
        self.accepted: list[Files] = []
        self.failures: list[str] = []
        self._holders = holders
        self._log_in = log_in
        self._pause = pause
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop after the current round."""
        self._stopped.set()
        self._thread.join()

    def wait_for(self, files: Files, number: int = 1) -> None:
        """Wait for ``number`` successful logins with some files; assert that none has failed."""
        eventually(lambda: bool(self.failures) or self.accepted.count(files) >= number)
        assert not self.failures

    def must_be_refused(self) -> None:
        """Wait for a refusal that a test has caused, stop, and forget the failures."""
        eventually(lambda: any(why.endswith(": refused") for why in self.failures))
        self.stop()
        self.failures.clear()

    def _run(self) -> None:
        while not self._stopped.wait(self._pause):
            try:
                for task in self._holders.tasks():
                    self._try(task)
            except Exception as error:  # noqa: BLE001 - the test must fail, not this thread
                self.failures.append(repr(error))

    def _try(self, task: Task) -> None:
        try:
            accepted, why = self._log_in(task), "refused"
        except OSError as error:
            accepted, why = False, repr(error)
        if accepted:
            self.accepted.append(task.files)
        elif accepted is not None and task.lives():
            self.failures.append(f"task {task.id}: {why}")

"""A private Docker engine in Swarm mode, in namespaces of its own, and helpers for any engine.

One signal to one process removes the engine, its containers, networks and data: the data lie in a
tmpfs that only its mount namespace has.
"""

import io
import json
import re
import subprocess
import tarfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import docker
import requests

from bridge.errors import BridgeError
from tests.support.isolation import EngineServer
from tests.support.processes import DidNotStart, Server, eventually
from tests.support.requirements import static_busybox

Json = dict[str, Any]

IMAGE = "busybox:local"
_APPLETS = (
    "sh base64 cat ls sleep id httpd wget nc grep test true false echo stat kill mkdir cp tail"
)
SLEEP = 'trap "exit 0" TERM; sleep 99999 & wait'
"""The end of a shell script: sleeps at no cost, and exits at once on SIGTERM."""

SLEEPER = ["sh", "-c", SLEEP]

LONG_MONITOR = 15 * 10**9
"""For an update that Swarm itself must find failed.

A task that exits at once is reported as running first, and on a busy machine as failed only seconds
later. Swarm ignores a failure that it learns of after the monitor period.
"""
_NANO = 1_000_000_000

_PREPARE = """\
hostname vault-bridge-test
ip link set lo up
ip link add eth0 type bridge
ip addr add 10.123.0.1/24 dev eth0
ip link set eth0 up
ip route add default via 10.123.0.254
mount -t tmpfs -o mode=0711 engine "$1"
shift
exec "$@"
"""

_CRASH_SECONDS = 10
"""Time from the last answer of an engine that crashes to the end of its namespaces."""

_TRIES = 5
"""Attempts for a command that prints nothing."""


def _secrets_of(template: Json) -> list[str]:
    return [secret["SecretName"] for secret in template["ContainerSpec"].get("Secrets") or ()]


def _task_line(task: Json) -> str:
    status = task["Status"]
    return (
        f"{task['CreatedAt']} {task['ID']} slot {task.get('Slot')} {_secrets_of(task['Spec'])}"
        f" shall be {task['DesiredState']}, is {status['State']} since {status['Timestamp']}"
        f" {status.get('Err', '')}"
    )


class Engine:
    """A Docker engine, ours or the user's, seen through its raw API.

    Args:
        host: ``unix://`` or another address of its API.
    """

    def __init__(self, host: str) -> None:
        self.host = host
        self.connect()

    def connect(self) -> None:
        """Connect to it, at its own API version."""
        self.api = docker.APIClient(base_url=self.host, version="auto", timeout=60)
        self.api.trust_env = False  # else each request searches the environment for proxies
        self.client = docker.DockerClient.__new__(docker.DockerClient)
        self.client.api = self.api

    def close(self) -> None:
        """Close the connections."""
        self.api.close()

    def call(
        self, method: str, path: str, body: Json | None = None, **params: str | int | bool
    ) -> Any:
        """Send one raw request; raises ``docker.errors.APIError``."""
        api: Any = self.api
        answer = api.request(
            method,
            api._url(path),  # noqa: SLF001
            params=params,
            data=None if body is None else json.dumps(body),
            headers={"Content-Type": "application/json"},
            timeout=60,
        )
        api._raise_for_status(answer)  # noqa: SLF001
        return answer.json() if answer.content else None

    # --- setting up ------------------------------------------------------------------------------

    def import_busybox(self, image: str = IMAGE) -> None:
        """Make an image of the host's static busybox: no registry is needed."""
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as tree:
            tree.add(static_busybox().resolve(), "bin/busybox")
            for applet in _APPLETS.split():
                link = tarfile.TarInfo(f"bin/{applet}")
                link.type, link.linkname = tarfile.SYMTYPE, "busybox"
                tree.addfile(link)
            folder = tarfile.TarInfo("tmp")
            folder.type, folder.mode = tarfile.DIRTYPE, 0o1777
            tree.addfile(folder)
        name, _, tag = image.partition(":")
        self.api.import_image_from_data(buffer.getvalue(), repository=name, tag=tag)

    def create_secret(self, name: str, data: bytes, labels: Mapping[str, str] | None = None) -> str:
        """Create a Docker secret as a person would; return its id."""
        return str(self.client.secrets.create(name=name, data=data, labels=dict(labels or {})).id)

    @contextmanager
    def task_history(self, limit: int) -> Iterator[None]:
        """Set ``--task-history-limit`` within the block."""

        def set_limit(new: int) -> int:
            raw = self.call("GET", "/swarm")
            orchestration = raw["Spec"]["Orchestration"]
            former: int = orchestration["TaskHistoryRetentionLimit"]
            orchestration["TaskHistoryRetentionLimit"] = new
            self.call("POST", "/swarm/update", raw["Spec"], version=raw["Version"]["Index"])
            return former

        former = set_limit(limit)
        try:
            yield
        finally:
            set_limit(former)

    def create_service(
        self,
        name: str,
        *,
        replicas: int | None = 2,
        command: Iterable[str] = SLEEPER,
        secrets: Iterable[tuple[str, str]] = (),
        labels: Mapping[str, str] | None = None,
        update: Json | None = None,
        placement: Json | None = None,
        networks: Sequence[str] = (),
        **container: Any,
    ) -> str:
        """Create a service that updates quickly; return its id.

        Args:
            replicas: None for a global service.
            secrets: Names of Docker secrets with their targets.
            update: Fields of the update configuration that differ from the quick ones.
            placement: The TaskTemplate's Placement.
            networks: Names of overlay networks.
            container: More fields of the ContainerSpec.
        """
        ids = {s["Spec"]["Name"]: s["ID"] for s in self.call("GET", "/secrets")}
        references = [
            {
                "File": {"Name": target, "UID": "0", "GID": "0", "Mode": 0o444},
                "SecretID": ids[secret],
                "SecretName": secret,
            }
            for secret, target in secrets
        ]
        spec: Json = {
            "Name": name,
            "Labels": dict(labels or {}),
            "TaskTemplate": {
                "ContainerSpec": {
                    "Image": IMAGE,
                    "Command": list(command),
                    "StopGracePeriod": _NANO,
                    **({"Secrets": references} if references else {}),
                    **container,
                },
                "RestartPolicy": {"Condition": "any", "Delay": 3 * _NANO // 10},
                **({"Placement": placement} if placement else {}),
                **({"Networks": [{"Target": n} for n in networks]} if networks else {}),
            },
            "Mode": {"Global": {}} if replicas is None else {"Replicated": {"Replicas": replicas}},
            "UpdateConfig": {
                "Parallelism": 1,
                "Monitor": _NANO,
                "FailureAction": "rollback",
                "Order": "start-first",
                **(update or {}),
            },
            "RollbackConfig": {"Monitor": _NANO},
            "EndpointSpec": {"Mode": "dnsrr"},
        }
        return str(self.call("POST", "/services/create", spec)["ID"])

    # --- reading ---------------------------------------------------------------------------------

    def service(self, name: str) -> Json:
        """Inspect a service."""
        raw: Json = self.call("GET", f"/services/{name}")
        return raw

    def _update(self, path: str, change: Any, **query: str) -> None:
        """Write an object's spec after ``change(spec)``; retry after a concurrent write."""

        def written() -> bool:
            raw = self.call("GET", path)
            change(raw["Spec"])
            version = raw["Version"]["Index"]
            try:
                self.call("POST", f"{path}/update", raw["Spec"], version=version, **query)
            except docker.errors.APIError as error:
                if "out of sequence" in str(error):
                    return False
                raise
            return True

        eventually(written)

    def update_service(self, name: str, change: Any) -> None:
        """Write a service's spec after ``change(spec)``."""
        self._update(f"/services/{self.service(name)['ID']}", change)

    def roll_back(self, name: str) -> None:
        """Do as ``docker service rollback``."""
        self._update(f"/services/{self.service(name)['ID']}", lambda _: None, rollback="previous")

    def update_node(self, name: str, **fields: str) -> None:
        """Write fields of a node's spec."""
        node_id = self.call("GET", f"/nodes/{name}")["ID"]
        self._update(f"/nodes/{node_id}", lambda spec: spec.update(fields))

    def references(self, name: str) -> dict[str, str]:
        """Return the names of the Docker secrets in a service's spec, by target."""
        container = self.service(name)["Spec"]["TaskTemplate"]["ContainerSpec"]
        return {s["File"]["Name"]: s["SecretName"] for s in container.get("Secrets") or ()}

    def tasks(self, name: str) -> list[Json]:
        """List the tasks of a service that should run and do.

        Equal ones in one slot count once. Where a task crashes while a ``start-first`` update
        replaces it, the engine replaces it twice, and now and then keeps both (moby/swarmkit#2242).
        """
        filters = json.dumps({"service": [name], "desired-state": ["running"]})
        tasks: list[Json] = self.call("GET", "/tasks", filters=filters)
        running = {
            (task.get("Slot") or task["NodeID"], json.dumps(task["Spec"])): task
            for task in tasks
            if task["Status"]["State"] == "running"
        }
        return list(running.values())

    def describe(self, prefix: str) -> dict[str, str]:
        """Return the tasks and the latest update of each service with a name prefix."""
        tasks = sorted(self.call("GET", "/tasks"), key=lambda task: task["CreatedAt"])
        descriptions = {}
        for service in self.call("GET", "/services", filters=json.dumps({"name": [prefix]})):
            lines = [_task_line(task) for task in tasks if task["ServiceID"] == service["ID"]]
            spec = service["Spec"]
            lines.append(f"{_secrets_of(spec['TaskTemplate'])} {service.get('UpdateStatus')}")
            descriptions[spec["Name"]] = "\n".join(lines)
        return descriptions

    def short_of_tasks(self) -> set[str]:
        """Return the names of the services of which fewer tasks run than should."""
        counts = {
            s["Spec"]["Name"]: s["ServiceStatus"]
            for s in self.call("GET", "/services", status=True)
        }
        return {n for n, count in counts.items() if count["RunningTasks"] < count["DesiredTasks"]}

    def wait_running(self, name: str, count: int) -> None:
        """Wait until ``count`` tasks of a service run."""
        eventually(lambda: len(self.tasks(name)) == count)

    def secret_names(self, prefix: str = "") -> set[str]:
        """Return the names of all Docker secrets with a prefix."""
        names = {s["Spec"]["Name"] for s in self.call("GET", "/secrets")}
        return {name for name in names if name.startswith(prefix)}

    def secret(self, name: str) -> Json:
        """Return the Docker secret of exactly this name."""
        (raw,) = [s for s in self.call("GET", "/secrets") if s["Spec"]["Name"] == name]
        return raw  # type: ignore[no-any-return]

    def config_id(self, name: str) -> str:
        """Return the id of the Docker config of exactly this name."""
        (config_id,) = [c["ID"] for c in self.call("GET", "/configs") if c["Spec"]["Name"] == name]
        return str(config_id)

    def run(self, name: str, *command: str) -> list[str]:
        """Run a command in each running container of a service; return the outputs."""
        return [self._exec_output(task, command) for task in self.tasks(name)]

    def _exec_output(self, task: Json, command: tuple[str, ...]) -> str:
        """Run a command in a task's container; return its output.

        The engine sometimes loses the output of a command that exits at once (moby/moby#27289; seen
        under load with exit code 0). So a command without output is run again.
        """
        container = task["Status"]["ContainerStatus"]["ContainerID"]
        api = self.engine_of_task(task).api
        printed = ""
        for _ in range(_TRIES):
            try:
                started = api.exec_create(container, list(command))
                printed = api.exec_start(started["Id"]).decode()
            except docker.errors.APIError as error:
                if error.status_code not in (404, 409):
                    raise
                return f"the task has ended since it was listed: {error.explanation}"
            if printed:
                break
        return printed

    def engine_of_task(self, task: Json) -> Engine:
        """Return the engine that a task runs on; with a single node, this one."""
        return self

    def read(self, name: str, target: str) -> list[str]:
        """Read a secret's file in each running container of a service."""
        return [self._content(task, f"/run/secrets/{target}") for task in self.tasks(name)]

    def _content(self, task: Json, file: str) -> str:
        """Return a file's content as a task sees it."""
        return self._exec_output(task, ("cat", file))

    # --- taking away -----------------------------------------------------------------------------

    @contextmanager
    def cleaning_up(self) -> Iterator[None]:
        """Mark the block in which a test removes what it has made."""
        yield

    def remove_service(self, name: str) -> None:
        """Remove a service."""
        self.call("DELETE", f"/services/{name}")

    def remove(self, prefix: str) -> None:
        """Remove the services, secrets and configs with a name prefix, and a bridge's state."""
        for kind in ("services", "secrets", "configs"):
            for raw in self.call("GET", f"/{kind}"):
                if raw["Spec"]["Name"].startswith((prefix, f"vault-bridge.{prefix}")):
                    self.call("DELETE", f"/{kind}/{raw['ID']}")

    def remove_networks(self, prefix: str) -> bool:
        """Remove the networks with a name prefix; return whether none was left.

        One goes only when the last container on it has gone.
        """
        network_ids = [
            n["Id"] for n in self.call("GET", "/networks") if n["Name"].startswith(prefix)
        ]
        for network in network_ids:
            with suppress(docker.errors.APIError):
                self.call("DELETE", f"/networks/{network}")
        return not network_ids


class PrivateSwarm(Engine):
    """A private engine that is the one manager of a swarm, with the image ``busybox:local``.

    Args:
        folder: For its socket and log; created here.
        engine: Tree of another engine's packages; the installed one if absent.
        pulls: Whether tasks take images from registries, as they do by default.
        filters: Whether containers get the engine's seccomp filter, as they do by default. To
            compile it takes a seventh of what it costs to start and end a container.

    Attributes:
        ADDRESS: The address at which tasks reach servers in the engine's own network.
    """

    ADDRESS = "10.123.0.1"

    def __init__(
        self,
        folder: Path,
        engine: Path | None = None,
        *,
        pulls: bool = False,
        filters: bool = True,
    ) -> None:
        self._pulls = pulls
        self._filters = filters
        self._crash_at_close: str | None = None
        folder.mkdir()
        (folder / "data").mkdir()
        self.folder = folder
        self._engine = engine
        self._socket = folder / "docker.sock"
        self._server = self._start()
        super().__init__(f"unix://{self._socket}")
        self._init_swarm()

    def _init_swarm(self) -> None:
        self.import_busybox()
        self._run_a_container()
        self.call(
            "POST",
            "/swarm/init",
            {"AdvertiseAddr": self.ADDRESS, "ListenAddr": f"{self.ADDRESS}:2377"},
        )

    def _run_a_container(self) -> None:
        """Raise ``DidNotStart`` if none can run: Swarm would retry each task for ever."""
        container = {"Image": IMAGE, "Cmd": ["true"], "HostConfig": {"NetworkMode": "none"}}
        try:
            self.call("POST", "/containers/create", container, name="probe")
            self.call("POST", "/containers/probe/start")
        except docker.errors.APIError as error:
            self.close()
            raise DidNotStart(f"The Docker engine runs no container: {error.explanation}") from None
        self.call("POST", "/containers/probe/wait")
        self.call("DELETE", "/containers/probe", force=True)

    def _start(self) -> Server:
        data = self.folder / "data"
        environ = {}
        if not self._pulls:
            environ["DOCKER_SERVICE_PREFER_OFFLINE_IMAGE"] = "1"
        options = [f"--host=unix://{self._socket}", "--bridge=none"]
        if not self._filters:
            allows_all = self.folder / "seccomp.json"
            allows_all.write_text('{"defaultAction": "SCMP_ACT_ALLOW"}')
            options.append(f"--seccomp-profile={allows_all}")
        server = EngineServer(
            [*self._command("dockerd"), *options],
            self.folder / "log",
            environ,
            data=data,
            prepare=("sh", "-euc", _PREPARE, "prepare", str(data)),
            engine=self._engine,
        )
        server.wait_until(self._answers)
        return server

    def _command(self, dockerd: str) -> list[str]:
        """Return the engine's command, without its arguments."""
        return [dockerd]

    def _answers(self) -> bool:
        try:
            docker.APIClient(base_url=f"unix://{self._socket}", timeout=5).close()
        except docker.errors.DockerException, requests.exceptions.RequestException:
            return False
        return True

    @property
    def namespace(self) -> int:
        """The id of a process in the network namespace that the engine has."""
        return self._server.process.pid

    def in_own_network(self) -> tuple[str, ...]:
        """Return the prefix that runs a command in the engine's own network."""
        return ("nsenter", f"--target={self.namespace}", "--net")

    def in_network_of(self, task: Json) -> tuple[str, ...]:
        """Return the prefix that runs a command in the network of a task."""
        ours = self._server.process.pid
        namespaces = ("--mount", f"--pid=/proc/{ours}/ns/pid_for_children")
        container = task["Status"]["ContainerStatus"]["PID"]
        enter = ("nsenter", f"--target={container}", "--net")
        return ("nsenter", f"--target={ours}", *namespaces, *enter)

    def _content(self, task: Json, file: str) -> str:
        """Read the file through the ``/proc`` entry of the task's process, which is cheap.

        A command in a container takes a tenth of a second of processor time, and tests poll files.
        """
        ours, process = self._server.process.pid, task["Status"]["ContainerStatus"]["PID"]
        try:
            return Path(f"/proc/{ours}/root/proc/{process}/root{file}").read_text()
        except OSError:  # the task is exiting, or has no such file: ask the engine
            return super()._content(task, file)

    def crash(self) -> str:
        """Return the exit code, and the log's panic or tail; empty if it has not crashed."""
        if self._crash_at_close is not None:
            return self._crash_at_close
        if self._server.runs:
            return ""
        log = self._server.log.read_text(errors="replace")
        panic = re.search(r"^(panic|fatal error):.{,4000}", log, re.MULTILINE | re.DOTALL)
        return f"exit code {self._server.process.returncode}\n{panic[0] if panic else log[-4000:]}"

    @contextmanager
    def cleaning_up(self) -> Iterator[None]:
        """End the block without an error if the engine crashes: nothing is left to remove then."""
        try:
            yield
        except OSError, BridgeError:
            with suppress(subprocess.TimeoutExpired):
                self._server.process.wait(_CRASH_SECONDS)
            if not self.crash():
                raise

    def start_anew(self) -> None:
        """Replace an engine that has crashed with an empty one, at the same address."""
        super().close()
        self.kill()
        self._server.log.unlink()
        self._server = self._start()
        self.connect()
        self._init_swarm()

    def kill(self) -> None:
        """Kill the engine with everything in it."""
        self._server.kill()

    def close(self) -> None:
        """Kill the engine permanently."""
        # The last test's teardown is reported after this kill, and after the log is removed.
        self._crash_at_close = self.crash()
        super().close()
        self.kill()

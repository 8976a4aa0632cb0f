"""The two sides of the contract: in-memory and real servers behind one interface.

All methods take and return names without the side's prefix.
"""

import itertools
import json
import time
import uuid
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, cast

from docker.errors import APIError, NotFound

from bridge.errors import OutOfSequence, SwarmRefused
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, VaultSettings
from bridge.model.content.payload import Concealed
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.kv.source import KvPath
from tests.support.exchange import ExchangeableSwarm
from tests.support.fakes import Clock, Failing, FakeSwarm, FakeVault, Json
from tests.support.processes import eventually
from tests.support.swarm import IMAGE, Engine
from tests.support.vault import VaultServer

_RUN = uuid.uuid4().hex[:6]
_numbers = itertools.count(1)

SECONDS = 60
"""Timeout of every wait; on the fake a second is a tick."""

_COMMAND = """\
trap "exit 0" TERM
grep -q poison /run/secrets/pw && exit 3
grep -q fatal /run/secrets/pw && { sleep 1 & wait; exit 255; }
[ "$SLOT" = 1 ] && grep -q first /run/secrets/pw && exit 3
grep -q late /run/secrets/pw && { sleep 3 & wait; exit 3; }
grep -q hasty /run/secrets/pw && { sleep 2 & wait; exit 0; }
sleep 9999 & wait
"""
"""Exits as the tasks of the fake do: on the contents POISON, FATAL, FIRST, LATE and HASTY."""

_PROBE = """\
grep -q poison /run/secrets/pw && exit 1
grep -q late /run/secrets/pw && [ -e /tmp/probed ] && exit 1
: >/tmp/probed
"""
"""A health check that never passes on POISON, and only once on LATE."""


class SwarmSide(ABC):
    """A swarm, and the actions of its operators.

    Attributes:
        client: The bridge's engine client.
    """

    def __init__(self, client: Swarm) -> None:
        self.client = client
        self.prefix = f"vbc{_RUN}-{next(_numbers)}-"

    def name(self, name: str) -> str:
        """Return a name with the side's prefix."""
        return f"{self.prefix}{name}"

    # --- operators' actions ----------------------------------------------------------------------

    def secret(self, name: str, content: str = "", labels: Mapping[str, str] | None = None) -> str:
        """Create a Docker secret that holds its own name, or another content; returns its id."""
        data = Concealed((content or name).encode())
        return self.client.create_secret(self.name(name), data, labels or {})

    def deploy(
        self, name: str, secret: str, replicas: int = 2, action: str = "rollback", **update: Any
    ) -> str:
        """Deploy a service with a secret at the target ``pw``, await its tasks, return its id.

        Args:
            action: Its FailureAction.
            update: Further fields of its update configuration.
        """
        service = self._deploy(name, secret, replicas, action, update)
        self.until(lambda: len(self.running(service)) == replicas)
        return service

    @abstractmethod
    def deploy_exiting(self, name: str, secret: str, restart: Json, *, job: bool = False) -> str:
        """Deploy one task with a restart policy, as a replicated job or service; return the id."""

    @abstractmethod
    def deploy_checked(self, name: str, secret: str, failing: Failing) -> str:
        """Deploy a server that has a health check and handles SIGTERM; return its id."""

    def deploy_global(self, name: str, secret: str) -> str:
        """Deploy a global service; return its id."""
        return self._deploy(name, secret, None, "pause", {"Order": "stop-first"})

    @abstractmethod
    def restart_engine(self) -> None:
        """Act like ``systemctl restart docker``, at least on the tasks that have ended."""

    def edit(self, service: str, change: Callable[[Json], None]) -> None:
        """Write a service's spec, retrying after a concurrent write."""

        def written() -> bool:
            raw = self.client.service(service)
            change(raw["Spec"])
            try:
                self.client.update_service(service, raw["Version"]["Index"], raw["Spec"])
            except OutOfSequence:
                return False
            return True

        self.until(written)

    def roll(self, service: str, secret: str) -> None:
        """Give a service another secret."""
        reference = self.reference(secret)
        self.edit(
            service, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=[reference])
        )

    def scale(self, service: str, replicas: int) -> None:
        """Scale a service."""
        self.edit(service, lambda spec: spec["Mode"]["Replicated"].update(Replicas=replicas))

    def label(self, service: str, value: str) -> None:
        """Write a label of a service."""
        self.edit(service, lambda spec: spec["Labels"].update(note=value))

    def connect(self, service: str) -> None:
        """Put a service on a new overlay network, as a stack's default one."""
        networks = [{"Target": self._create_network()}]
        self.edit(service, lambda spec: spec["TaskTemplate"].update(Networks=networks))

    @abstractmethod
    def _create_network(self) -> str: ...

    @abstractmethod
    def roll_back(self, service: str) -> None:
        """Act like ``docker service rollback``. Raises ``SwarmRefused``."""

    @abstractmethod
    def no_room(self, service: str) -> None:
        """Let no node take new tasks of a service."""

    @abstractmethod
    def drain(self) -> None:
        """Drain the only node: it stops its tasks and takes no new ones."""

    @abstractmethod
    def room(self) -> None:
        """Let nodes take new tasks again."""

    @abstractmethod
    def lose_image(self, service: str) -> None:
        """Remove a service's image from the nodes."""

    @abstractmethod
    def bring_image(self) -> None:
        """Restore the images on the nodes."""

    @abstractmethod
    def keep_history(self, limit: int) -> None:
        """Act like ``docker swarm update --task-history-limit``."""

    @abstractmethod
    def remove(self, service: str) -> None:
        """Remove a service, as ``docker service rm`` does."""

    # --- observing -------------------------------------------------------------------------------

    @abstractmethod
    def happened(self) -> list[Json]:
        """Return the events since the last call."""

    def new_events(self) -> set[tuple[str, str, str]]:
        """Return type, action and object id of the events since the last call."""
        return {(e["Type"], e["Action"], e["Actor"]["ID"]) for e in self.happened()}

    @abstractmethod
    def until(self, check: Callable[[], bool]) -> None:
        """Let time pass until a condition holds."""

    @abstractmethod
    def pass_by(self) -> None:
        """Let enough time pass for the orchestrator to do any pending work."""

    def reference(self, secret: str) -> Json:
        """Return a reference to a Docker secret, under the target ``pw``."""
        (stored,) = [s for s in self.client.secrets() if s["Spec"]["Name"] == self.name(secret)]
        file = {"Name": "pw", "UID": "0", "GID": "0", "Mode": 0o444}
        return {"File": file, "SecretID": stored["ID"], "SecretName": stored["Spec"]["Name"]}

    def held(self, template: Json) -> tuple[str, ...]:
        """Return the names of the secrets that a task's spec has."""
        refs = template["ContainerSpec"].get("Secrets") or ()
        return tuple(ref["SecretName"].removeprefix(self.prefix) for ref in refs)

    def spec(self, service: str) -> tuple[str, ...]:
        """Return the names of the secrets of a service's Spec."""
        return self.held(self.client.service(service)["Spec"]["TaskTemplate"])

    def previous(self, service: str) -> tuple[str, ...] | None:
        """Return the names of the secrets of a service's PreviousSpec; None where it has none."""
        spec = self.client.service(service).get("PreviousSpec")
        return self.held(spec["TaskTemplate"]) if spec else None

    def state(self, service: str) -> str | None:
        """Return the state of a service's latest update."""
        return (self.client.service(service).get("UpdateStatus") or {}).get("State")

    def index(self, service: str) -> int:
        """Return a service's index."""
        return int(self.client.service(service)["Version"]["Index"])

    def tasks(self, service: str) -> list[Json]:
        """Return the tasks of a service."""
        return [task for task in self.client.tasks() if task["ServiceID"] == service]

    def running(self, service: str) -> dict[str, tuple[str, ...]]:
        """Return the secrets of each task that runs and is meant to, by task id."""
        return {
            task["ID"]: self.held(task["Spec"])
            for task in self.tasks(service)
            if (task["Status"]["State"], task["DesiredState"]) == ("running", "running")
        }

    def holders(self, service: str, secret: str) -> list[Json]:
        """Return all tasks of a service that hold a secret, including finished ones."""
        return [task for task in self.tasks(service) if self.held(task["Spec"]) == (secret,)]

    def until_state(self, service: str, *states: str) -> list[str | None]:
        """Wait until an update is in one of ``states``; return the states that it went through."""
        history: list[str | None] = []

        def has_reached() -> bool:
            state = self.state(service)
            if state not in history[-1:]:
                history.append(state)
            return state in states

        self.until(has_reached)
        return history

    def until_running(self, service: str, *held: str) -> None:
        """Wait until just these tasks run, each named by its secret.

        The engine may leave a slot with a second task after a start-first update.
        """
        wanted = Counter((name,) for name in held)

        def are_running() -> bool:
            running = Counter(self.running(service).values())
            return wanted <= running and set(running) <= set(wanted)

        self.until(are_running)

    def until_ended(self, service: str, secret: str) -> None:
        """Wait until every task that holds a secret has finished."""
        self.until(lambda: all(is_finished(task) for task in self.holders(service, secret)))

    @abstractmethod
    def _deploy(self, name: str, secret: str, replicas: int, action: str, update: Json) -> str: ...

    @abstractmethod
    def close(self) -> None:
        """Remove everything that the side created."""


class InMemory(SwarmSide):
    """The fake."""

    def __init__(self, nodes: int = 1, seed: str | None = None) -> None:
        self.fake = FakeSwarm(Clock(), nodes)
        super().__init__(cast("Swarm", self.fake))
        if seed is not None:
            self.fake.seed_races(seed)
            self.prefix = "seeded-"  # a service's name is part of each draw

    def happened(self) -> list[Json]:
        return self.fake.take_events()

    def until(self, check: Callable[[], bool]) -> None:
        for _ in range(SECONDS):
            if check():
                return
            self.fake.tick()
        raise TimeoutError(f"not so within {SECONDS} ticks: {check}")

    def pass_by(self) -> None:
        for _ in range(4):
            self.fake.tick()

    def _create_network(self) -> str:
        return self.name("default")

    def roll_back(self, service: str) -> None:
        self.fake.roll_back(service)

    def no_room(self, service: str) -> None:
        self.fake.unplaced.add(self.fake.service(service)["Spec"]["Name"])

    def drain(self) -> None:
        self.fake.drain("n1")

    def room(self) -> None:
        self.fake.unplaced.clear()
        self.fake.node_up("n1")

    def lose_image(self, service: str) -> None:
        self.fake.imageless.add(self.fake.service(service)["Spec"]["Name"])

    def bring_image(self) -> None:
        self.fake.imageless.clear()

    def keep_history(self, limit: int) -> None:
        self.fake.keep_history(limit)

    def remove(self, service: str) -> None:
        self.fake.remove_service(service)

    def _deploy(self, name: str, secret: str, replicas: int, action: str, update: Json) -> str:
        secrets = [self.reference(secret)]
        return self.fake.deploy(self.name(name), replicas, action, secrets=secrets, **update)

    def deploy_exiting(self, name: str, secret: str, restart: Json, *, job: bool = False) -> str:
        secrets = [self.reference(secret)]
        return self.fake.deploy(
            self.name(name),
            1,
            "pause",
            secrets=secrets,
            restart=restart,
            job=job,
            Order="stop-first",
        )

    def deploy_checked(self, name: str, secret: str, failing: Failing) -> str:
        self.fake.fail_by(failing)
        return self._deploy(name, secret, 1, "continue", {"Order": "stop-first"})

    def restart_engine(self) -> None:
        self.fake.tick()
        self.fake.report_ended_tasks_again()

    def close(self) -> None:
        """Do nothing: the fake holds no resources."""


class RealSwarm(SwarmSide):
    """A real engine."""

    def __init__(self, engine: Engine) -> None:
        super().__init__(Swarm(DockerSettings(engine.host)))
        self._engine = engine
        self._image = f"{self.name('app')}:1"
        self._began = time.time()
        self._returned: set[str] = set()
        self._restore = ExitStack()
        self.bring_image()

    def happened(self) -> list[Json]:
        """Query all events since the start, because the engine may report one late."""
        kinds = {"type": ["service", "secret", "node", "config"]}
        times: Any = {"since": f"{self._began:.9f}", "until": f"{time.time():.9f}"}
        events = self._engine.api.events(filters=kinds, decode=True, **times)
        new = {json.dumps(event, sort_keys=True): event for event in events}
        new = {text: event for text, event in new.items() if text not in self._returned}
        self._returned.update(new)
        return list(new.values())

    def until(self, check: Callable[[], bool]) -> None:
        eventually(check, 3 * SECONDS)  # a busy machine takes its time

    def pass_by(self) -> None:
        """Deploy and roll another service, so that the wait depends on no fixed time."""
        clock = f"clock-{next(_numbers)}"
        self.secret(f"{clock}-v1")
        self.secret(f"{clock}-v2")
        service = self.deploy(clock, f"{clock}-v1", 1)
        self.roll(service, f"{clock}-v2")
        self.until_state(service, "completed")

    def _create_network(self) -> str:
        network = {"Name": self.name("default"), "Driver": "overlay"}
        return str(self._engine.call("POST", "/networks/create", network)["Id"])

    def roll_back(self, service: str) -> None:
        raw = self.client.service(service)
        params = {"version": raw["Version"]["Index"], "rollback": "previous"}
        try:
            self._engine.call("POST", f"/services/{service}/update", raw["Spec"], **params)
        except APIError as error:
            raise SwarmRefused(str(error.explanation)) from None

    def remove(self, service: str) -> None:
        self._engine.call("DELETE", f"/services/{service}")

    def _deploy(self, name: str, secret: str, replicas: int, action: str, update: Json) -> str:
        return self._engine.create_service(
            self.name(name),
            replicas=replicas,
            command=["sh", "-c", _COMMAND],
            secrets=[(self.name(secret), "pw")],
            update={"FailureAction": action, **update},
            Image=self._image,
            Env=["SLOT={{.Task.Slot}}"],
        )

    def deploy_exiting(self, name: str, secret: str, restart: Json, *, job: bool = False) -> str:
        container = {
            "Image": self._image,
            "Command": ["sh", "-c", _COMMAND],
            "Secrets": [self.reference(secret)],
        }
        once = {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}}
        spec = {
            "Name": self.name(name),
            "TaskTemplate": {"ContainerSpec": container, "RestartPolicy": restart},
            "Mode": once if job else {"Replicated": {"Replicas": 1}},
            "EndpointSpec": {"Mode": "dnsrr"},
        }
        return str(self._engine.call("POST", "/services/create", spec)["ID"])

    def deploy_checked(self, name: str, secret: str, failing: Failing) -> str:
        """Here the secret's content alone decides how it fails."""
        return self._engine.create_service(
            self.name(name),
            replicas=1,
            secrets=[(self.name(secret), "pw")],
            update={"FailureAction": "continue", "Order": "stop-first"},
            Healthcheck={"Test": ["CMD-SHELL", _PROBE], "Interval": 10**9, "Retries": 3},
            StopGracePeriod=10 * 10**9,
        )

    def restart_engine(self) -> None:
        assert isinstance(self._engine, ExchangeableSwarm), "other tests share this engine"
        self._engine.restart()

    def _set_availability(self, availability: str) -> None:
        (node,) = self.client.nodes()
        self._engine.update_node(node["ID"], Availability=availability)

    def no_room(self, service: str) -> None:
        """Pause the only node, which affects all services."""
        self._set_availability("pause")

    def drain(self) -> None:
        self._set_availability("drain")

    def room(self) -> None:
        self._set_availability("active")

    def lose_image(self, service: str) -> None:
        self._engine.api.remove_image(self._image)

    def bring_image(self) -> None:
        self._engine.api.tag(IMAGE, self.name("app"), "1")

    def keep_history(self, limit: int) -> None:
        self._restore.enter_context(self._engine.task_history(limit))

    def close(self) -> None:
        with self._engine.cleaning_up():
            self._restore.close()
            self.room()
            self._engine.remove(self.prefix)
            eventually(lambda: self._engine.remove_networks(self.prefix))
            with suppress(NotFound):
                self._engine.api.remove_image(self._image)
        self.client.close()


def is_finished(task: Json) -> bool:
    """Return whether a task has finished."""
    return task["Status"]["State"] in ("shutdown", "failed", "complete", "rejected")


def new_mount() -> str:
    """Return a name for a mount that no other test has."""
    return f"kv-vbc{_RUN}-{next(_numbers)}"


class VaultSide(ABC):
    """One path of a KV v2 mount, and the actions of a security team.

    Attributes:
        client: The bridge's Vault client.
    """

    def __init__(self, client: Vault, mount: str) -> None:
        self.client = client
        self.path = KvPath("", mount, "apps/db")

    def metadata(self) -> Json:
        """Return the metadata."""
        return self.client.kv.metadata(self.path)

    def read(self, version: int) -> Json:
        """Return a version."""
        return self.client.kv.read_version(self.path, version)

    @abstractmethod
    def write(self, value: str) -> int:
        """Write a version; returns its number."""

    @abstractmethod
    def delete(self, version: int) -> None:
        """Delete a version."""

    @abstractmethod
    def undelete(self, version: int) -> None:
        """Bring a deleted version back."""

    @abstractmethod
    def destroy(self, version: int) -> None:
        """Destroy a version for good."""

    @abstractmethod
    def delete_metadata(self) -> None:
        """Remove the path with all its versions."""

    @abstractmethod
    def close(self) -> None:
        """Remove everything that the side created."""


class VaultInMemory(VaultSide):
    """The fake."""

    def __init__(self) -> None:
        self.fake = FakeVault(Clock())
        super().__init__(cast("Vault", self.fake), "kv")

    def write(self, value: str) -> int:
        return self.fake.write(self.path.path, value)

    def delete(self, version: int) -> None:
        self.fake.delete(self.path.path, version)

    def undelete(self, version: int) -> None:
        self.fake.undelete(self.path.path, version)

    def destroy(self, version: int) -> None:
        self.fake.destroy(self.path.path, version)

    def delete_metadata(self) -> None:
        self.fake.delete_metadata(self.path.path)

    def close(self) -> None:
        """Do nothing: the fake holds no resources."""


class RealVault(VaultSide):
    """A real server."""

    def __init__(self, server: VaultServer, folder: Path) -> None:
        mount = new_mount()
        token = folder / "token"
        token.write_text(server.token)
        settings = VaultSettings(address=server.address, auth=TokenFile(str(token)), max_rps=1000)
        super().__init__(Vault(settings), mount)
        self._server = server
        server.mount_kv(mount)

    def _call(self, method: str, endpoint: str, body: Json | None = None) -> None:
        self._server.call(method, f"{self.path.mount}/{endpoint}/{self.path.path}", body)

    def write(self, value: str) -> int:
        return self._server.write(self.path.mount, self.path.path, password=value)

    def delete(self, version: int) -> None:
        self._call("POST", "delete", {"versions": [version]})

    def undelete(self, version: int) -> None:
        self._call("POST", "undelete", {"versions": [version]})

    def destroy(self, version: int) -> None:
        self._call("PUT", "destroy", {"versions": [version]})

    def delete_metadata(self) -> None:
        self._call("DELETE", "metadata")

    def close(self) -> None:
        self._server.unmount(self.path.mount)
        self.client.close()

"""The engine with the operator's rights, for calls that the guard does not allow."""

import errno
import time
import uuid
from base64 import b64decode
from collections.abc import Collection, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from io import BytesIO
from typing import Any

import docker
import requests
from docker.utils import parse_repository_tag

from bridge.errors import SwarmRefused, SwarmUnreachable
from bridge.model.cycle.leadership import LeaderLeaseHolder, leader_lease_config_name
from bridge.model.swarm.service import STACK_LABEL, mount_path_of
from bridge.model.text.masking import mask_engine_text
from bridge.sidecar.launcher import PYTHON

Json = dict[str, Any]

SOCKET_PATH = "/var/run/docker.sock"
SOCKET = f"unix://{SOCKET_PATH}"
_RUN = (PYTHON, "-I", "-S", "-c")
_READ = "import sys; print(*(open(file, 'rb').read().hex() for file in sys.argv[1:]), 'end')"
_CONNECT = (
    f"import socket, sys; sys.exit(socket.socket(socket.AF_UNIX).connect_ex({SOCKET_PATH!r}))"
)
_START_TIMEOUT = 60.0


@contextmanager
def open_engine(host: str = SOCKET, *, timeout: int = 60) -> Iterator[OperatorEngine]:
    """Connect to the local engine. The SDK's errors in the block become ``SwarmUnreachable``."""
    try:
        with closing(docker.APIClient(base_url=host, version="auto", timeout=timeout)) as api:
            yield OperatorEngine(api)
    except (docker.errors.DockerException, requests.RequestException) as error:
        why = mask_engine_text(str(getattr(error, "explanation", None) or error))
        raise SwarmUnreachable(f"the engine cannot be used: {why}") from None


def container_spec(service: Json | None) -> Json:
    """Return a service's ``ContainerSpec``; empty without a service."""
    return dict(service["Spec"]["TaskTemplate"]["ContainerSpec"]) if service else {}


def mounted_secrets(container: Json) -> dict[str, str]:
    """Return the names of the Docker secrets in a ``ContainerSpec``, by their paths."""
    references = container.get("Secrets") or ()
    return {
        mount_path_of(reference["File"]["Name"]): reference["SecretName"]
        for reference in references
    }


def container_of(task: Json) -> str:
    """Return the id of a task's container; empty before it has one."""
    return str((task["Status"].get("ContainerStatus") or {}).get("ContainerID", ""))


class OperatorEngine:
    """A manager's engine.

    Attributes:
        api: The SDK's client, for plain reads.
    """

    def __init__(self, api: Any) -> None:
        self.api = api

    def services(self, stack: str) -> dict[str, Json]:
        """Return the services of a stack by name, with their numbers of tasks."""
        services = self.api.services(filters={"label": f"{STACK_LABEL}={stack}"}, status=True)
        return {service["Spec"]["Name"]: service for service in services}

    def tasks(self, service: Json) -> list[Json]:
        """Return all tasks of a service, the oldest first."""
        tasks = self.api.tasks(filters={"service": service["ID"]})
        return sorted(tasks, key=lambda task: task["CreatedAt"])

    def secrets(self) -> dict[str, Json]:
        """Return all Docker secrets by name."""
        return {secret["Spec"]["Name"]: secret for secret in self.api.secrets()}

    def networks_that_resolve_host(self, host: str) -> set[str]:
        """Return the names of the networks on which a host name stands for a service."""
        name, ids = host.removeprefix("tasks."), set()
        for service in self.api.services():
            spec = service["Spec"]
            for network in spec["TaskTemplate"].get("Networks") or ():
                if name in (spec["Name"], *(network.get("Aliases") or ())):
                    ids.add(network["Target"])
        return {network["Name"] for network in self.api.networks() if network["Id"] in ids}

    def config(self, service: Json | None, target: str) -> bytes | None:
        """Return the content of the Docker config that a service has at a path, if any."""
        for reference in container_spec(service).get("Configs") or ():
            if reference["File"]["Name"] == target:
                return b64decode(self.api.inspect_config(reference["ConfigID"])["Spec"]["Data"])
        return None

    def remove_config(self, config_id: str) -> None:
        """Remove a Docker config, unless it is gone already."""
        with suppress(docker.errors.NotFound):
            self.api.remove_config(config_id)

    def try_remove_network(self, name: str) -> None:
        """Try to remove the network of a service that was just removed."""
        time.sleep(1)  # Swarm refuses until it has told the service's task to stop
        with suppress(docker.errors.APIError):
            self.api.remove_network(name)

    def leader(self, instance: str) -> LeaderLeaseHolder | None:
        """Return the bridge that leads an instance, if any."""
        try:
            config = self.api.inspect_config(leader_lease_config_name(instance))
        except docker.errors.NotFound:
            return None
        holder = LeaderLeaseHolder.read(config["Spec"].get("Labels") or {})
        return holder if holder and holder.leads(time.time()) else None

    def roll_back(self, service: Json) -> bool:
        """Do as ``docker service rollback``; return False if the service changed since its read."""
        url = f"{self.api.base_url}/v{self.api.api_version}/services/{service['ID']}/update"
        query = {"version": service["Version"]["Index"], "rollback": "previous"}
        answer = self.api.post(url, params=query, json=service["Spec"], timeout=self.api.timeout)
        if "out of sequence" in answer.text:
            return False
        answer.raise_for_status()
        return True

    def image_with_digest(self, image: str, published: Collection[str] = ()) -> str:
        """Return a local image's name with its digest, if a registry has it.

        Args:
            published: Names with digests that a registry is known to have.
        """
        if "@" in image:
            return image
        repository, _ = parse_repository_tag(image)
        inspected = self.api.inspect_image(image)
        for repo_digest in inspected.get("RepoDigests") or ():
            name, _, digest = repo_digest.partition("@")
            if name != repository or "/" not in name:
                continue
            # The containerd image store lists every image's id here, pushed or not.
            if digest != inspected["Id"] or f"{image}@{digest}" in published:
                return f"{image}@{digest}"
        return image

    def tag_pinned_image(self, image: str, stack: str) -> None:
        """Give a pinned image a tag of its own, if it would lose its digest with its present tag.

        The containerd image store finds a digest only through a name in the same repository.
        """
        name, _, digest = image.partition("@")
        if digest and digest == self.api.inspect_image(image)["Id"]:
            repository, _ = parse_repository_tag(name)
            self.api.tag(digest, repository, f"{stack}-{digest.partition(':')[2][:12]}")

    def is_socket_denied_to_tasks(self, socket: str, user: str, image: str) -> bool:
        """Return whether a container that is confined like a task may not open a socket here."""
        mount = docker.types.Mount(SOCKET_PATH, socket, type="bind")
        container = self.api.create_container(
            image,
            entrypoint=[*_RUN, _CONNECT],
            user=user,
            healthcheck={"Test": ["NONE"]},
            host_config=self.api.create_host_config(
                mounts=[mount], cap_drop=["ALL"], read_only=True, network_mode="none"
            ),
        )
        try:
            self.api.start(container)
            return bool(self.api.wait(container)["StatusCode"] == errno.EACCES)
        finally:
            self.api.remove_container(container, force=True)

    def read_secrets(
        self, names: Mapping[str, str], service: Json | None, stack: str, image: str
    ) -> dict[str, bytes]:
        """Return the contents of Docker secrets, given and returned by their paths.

        Swarm gives a secret only to tasks. So they are read in a local task of ``service`` that has
        them all, or else in a temporary service on this node.
        """
        if not names:
            return {}
        node = self.api.info()["Swarm"]["NodeID"]
        for task in self.tasks(service) if service else ():
            mounted = mounted_secrets(task["Spec"]["ContainerSpec"])
            usable = task.get("NodeID") == node and names.items() <= mounted.items()
            if usable and (contents := self._read_files_in_task(task, list(names))):
                return contents
        with self._temporary_service(names, stack, image) as temporary:
            tasks = self.running_tasks(temporary, "login")
            attempts = (self._read_files_in_task(task, list(names)) for task in tasks)
            return next(filter(None, attempts))

    def running_tasks(self, service: Json, subject: str) -> Iterator[Json]:
        """Yield the task of a new service on this node, once it runs, until the caller is done.

        Args:
            subject: What the task has, for the error.

        Raises:
            SwarmRefused: The task has failed, or the time is over.
        """
        deadline, error = time.monotonic() + _START_TIMEOUT, ""
        while not error and time.monotonic() < deadline:
            for task in self.tasks(service):
                if task["Status"]["State"] == "running":
                    yield task
                error = mask_engine_text(task["Status"].get("Err", ""))
            time.sleep(0.1)
        raise SwarmRefused(
            f"no task with the bridge's {subject} starts on this node ({error or 'timed out'})",
            hint="use a manager whose availability is `active`. If all managers are drained, run"
            " the bridge with systemd: see docs/how-to/run-with-systemd.md",
        )

    def _read_files_in_task(self, task: Json, paths: list[str]) -> dict[str, bytes]:
        """Read files in a task; empty if it does not run, or the engine loses the output."""
        if task["Status"]["State"] == "running":
            with suppress(docker.errors.APIError, ValueError):
                execution = self.api.exec_create(container_of(task), [*_RUN, _READ, *paths])
                *contents, marker = self.api.exec_start(execution["Id"]).decode().split()
                if marker == "end":
                    return dict(zip(paths, map(bytes.fromhex, contents), strict=True))
        return {}

    def output_of(self, container: str, command: list[str], user: str) -> bytes:
        """Run a command in a container of this node, and return its stdout."""
        execution = self.api.exec_create(container, command, stderr=False, user=user)
        # The SDK's own call waits without a timeout, as behind a proxy that cannot upgrade.
        url = f"{self.api.base_url}/v{self.api.api_version}/exec/{execution['Id']}/start"
        answer = self.api.post(url, json={}, timeout=self.api.timeout)
        answer.raise_for_status()
        frames = BytesIO(answer.content)
        output = b""
        while header := frames.read(8):  # its second half is the frame's length
            output += frames.read(int.from_bytes(header[4:]))
        return output

    def sleeping_task_template(self, image: str, seconds: int, container_fields: Json) -> Json:
        """Return the ``TaskTemplate`` of a task that only sleeps, on this node."""
        node = self.api.info()["Swarm"]["NodeID"]
        return {
            "ContainerSpec": {
                "Image": self.api.inspect_image(image)["Id"],  # Swarm does not pull an id
                "Command": [*_RUN, f"import time; time.sleep({seconds})"],
                "Healthcheck": {"Test": ["NONE"]},
                "ReadOnly": True,
                "CapabilityDrop": ["ALL"],
                "StopSignal": "SIGKILL",
                **container_fields,
            },
            "RestartPolicy": {"Condition": "none"},
            "Placement": {"Constraints": [f"node.id=={node}"]},
        }

    @contextmanager
    def _temporary_service(
        self, names: Mapping[str, str], stack: str, image: str
    ) -> Iterator[Json]:
        docker_secrets = self.secrets()
        if missing := sorted(set(names.values()) - docker_secrets.keys()):
            raise SwarmRefused(
                f"the stack needs Docker secrets that do not exist: {', '.join(missing)}",
                hint="create them with `docker secret create`",
            )
        references = [
            docker.types.SecretReference(docker_secrets[name]["ID"], name, path)
            for path, name in names.items()
        ]
        template = self.sleeping_task_template(image, 120, {"Secrets": references})
        # With the stack's label, `docker stack rm` also removes what a killed command left.
        name = f"vault-bridge-command-{uuid.uuid4().hex[:8]}"
        service = self.api.create_service(template, name=name, labels={STACK_LABEL: stack})
        try:
            yield service
        finally:
            self.api.remove_service(service["ID"])

"""Fills the record with requests through the mesh, the engine's state and the bridge's claims."""

import json
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from typing import TextIO

import requests

from tests.machines.machine import Machine
from tests.machines.record import Claim, Record, Request, Snapshot, Task
from tests.machines.scene import SECRETS, STATUS_PREFIX, Scene
from tests.support.swarm import Json
from tests.support.vault import VaultApi

REQUEST_PAUSE = 1
REQUEST_TIMEOUT = 30
_CLAIM_PAUSE = 0.5
_ENGINE_PAUSE = 2
"""Seconds. Each read takes processor time from the manager's tasks."""


class Watcher:
    """Reads the servers again and again.

    Args:
        history: Gets each state of a node, task or service that was seen, as a line of JSON.
    """

    def __init__(self, scene: Scene, record: Record, history: TextIO) -> None:
        self._scene = scene
        self._record = record
        self._history = history
        self._indexes: dict[str, int] = {}
        self._readers: list[Future[None]] = []
        # Connections of its own, since it reads while a scenario writes.
        self._engine = scene.manager.connect()
        self._vault = VaultApi(scene.vault.address)
        self._vault.token = scene.vault.token

    @contextmanager
    def running(self) -> Iterator[None]:
        """Read in the background."""
        stop = threading.Event()

        def repeat(read: Callable[[], None], pause: float) -> None:
            while not stop.wait(pause):
                read()

        readers = [(self._read_engine, _ENGINE_PAUSE), (self._read_claims, _CLAIM_PAUSE)]
        readers += [(partial(self._send_request, m), REQUEST_PAUSE) for m in self._scene.machines]
        with ThreadPoolExecutor(len(readers)) as pool:
            self._readers = [pool.submit(repeat, *reader) for reader in readers]
            try:
                yield
            finally:
                stop.set()
        self.raise_errors()

    def raise_errors(self) -> None:
        """Raise the error of a reader that has stopped, whose silence would hide violations."""
        for reader in self._readers:
            if reader.done():
                reader.result()

    def _send_request(self, machine: Machine) -> None:
        """Send one request, on a new connection and without a retry."""
        request = partial(Request, at=time.time(), machine=machine.name)
        try:
            with requests.Session() as session:
                session.trust_env = False
                response = session.get(machine.ingress_url, timeout=REQUEST_TIMEOUT)
        except requests.RequestException as error:
            self._record.requests.append(request(error=type(error).__name__))
            return
        if not response.ok:
            self._record.requests.append(request(error=response.text.strip()))
            return
        answer = response.json()
        refused = tuple(answer["refused"])
        self._record.requests.append(request(users=answer["users"], refused=refused))

    def _read_engine(self) -> None:
        at = time.time()
        filters = json.dumps({"service": [self._scene.service]})
        try:
            service = self._engine.service(self._scene.service)
            tasks = self._engine.call("GET", "/tasks", filters=filters)
            nodes = self._engine.call("GET", "/nodes")
        except requests.RequestException:
            return  # the manager is off, or still starting
        update_state = service.get("UpdateStatus", {}).get("State")
        snapshot = Snapshot(
            at=at,
            versions=_versions(service["Spec"]["TaskTemplate"]),
            updating=update_state in ("updating", "rollback_started"),
            tasks=tuple(map(_task, tasks)),
            nodes={node["ID"]: node["Status"]["State"] for node in nodes},
        )
        self._record.snapshots.append(snapshot)
        for kind, objects in (("service", [service]), ("node", nodes), ("task", tasks)):
            for raw in objects:
                if self._indexes.get(raw["ID"]) != raw["Version"]["Index"]:
                    self._indexes[raw["ID"]] = raw["Version"]["Index"]
                    print(json.dumps({"at": at, kind: raw}), file=self._history, flush=True)

    def _read_claims(self) -> None:
        claims = list(self._claims_in_logs())
        with suppress(requests.HTTPError):  # the bridge has not written its status yet
            claims += self._claims_in_vault()
        at = time.time()
        for claim in claims:
            self._record.claims.setdefault(claim, at)

    def _claims_in_logs(self) -> Iterator[Claim]:
        for bridge in self._scene.bridges:
            for word in ("good", "unused", "set_aside"):
                for line in bridge.lines(word):
                    secret = line["secret"].removeprefix(self._scene.lab.prefix)
                    yield Claim(word, secret, line["version"])

    def _claims_in_vault(self) -> Iterator[Claim]:
        lab = self._scene.lab
        folder = f"{lab.mount}/data/{STATUS_PREFIX}/{lab.name('bridge')}/secrets"
        for secret in SECRETS:
            document = self._vault.get(f"{folder}/{lab.name(secret)}")["data"]
            for version in document["unused"]:
                yield Claim("unused", secret, version)
            # A leased secret has this word in no other form.
            for number in {each["former_version"] for each in document["outcomes"]} - {None}:
                yield Claim("unused", secret, number)


def _task(raw: Json) -> Task:
    return Task(
        id=raw["ID"],
        node=raw.get("NodeID", ""),
        state=raw["Status"]["State"],
        desired_state=raw["DesiredState"],
        versions=_versions(raw["Spec"]),
    )


def _versions(template: Json) -> dict[str, int]:
    return {
        reference["File"]["Name"]: int(reference["SecretName"].rpartition("_v")[2])
        for reference in template["ContainerSpec"]["Secrets"]
    }

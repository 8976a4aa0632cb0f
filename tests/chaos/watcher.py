"""Fills the record with the clients' logins, the engine's state and the bridge's claims."""

import json
import re
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import datetime

import requests

from tests.chaos import layout
from tests.chaos.record import Claim, Record, Snapshot, Task, Use
from tests.chaos.scene import PKI, STATUS_PREFIX, Scene
from tests.support.swarm import Engine, Json
from tests.support.vault import VaultApi

STATUS = "status"
VAULT = "the status in Vault"
_HEARTBEAT_VALID = 75


class Watcher:
    """Reads the servers again and again.

    Attributes:
        leases: The lease of each user, from the bridge's labels, since Vault cannot tell. They aim
            the faults, and no judgement reads them.
    """

    def __init__(self, scene: Scene, record: Record) -> None:
        self._scene = scene
        self._record = record
        self.leases: dict[str, str] = {}
        # Connections of its own, since it reads while the schedule writes.
        self._engine = Engine(scene.hosts["m3"])
        self._vault = VaultApi(scene.vault.address)
        self._vault.token = scene.vault.token

    @contextmanager
    def running(self) -> Iterator[None]:
        """Read in the background. An error of a reader is raised at the end."""
        stop = threading.Event()

        def repeat(read: Callable[[], None], pause: float) -> None:
            while not stop.wait(pause):
                with suppress(requests.RequestException):  # a server is down, by the schedule
                    read()

        readers = ((self._read_engine, 1), (self._read_vault, 2), (self._read_status, 4))
        with ThreadPoolExecutor(len(readers)) as pool:
            futures = [pool.submit(repeat, *reader) for reader in readers]
            try:
                yield
            finally:
                stop.set()
        for future in futures:
            future.result()

    def read_logins(self) -> None:
        """Bring the logins up to date. A certificate counts as refused once it is revoked."""
        known = len(self._record.uses)
        revoked: dict[str, float | None] = {}
        for login in self._scene.load.logins()[known:]:
            task, _, secret = login.task.partition(".")
            result = login.kind
            if secret == layout.CERTIFICATE:
                if login.user not in revoked:
                    revoked[login.user] = self._revocation_time(login.user)
                if (since := revoked[login.user]) and login.time > since:
                    result = "refused"
            self._record.uses.append(Use(login.time, task, secret, login.user, result))
        self._record.finished_runs = {file.stem for file in self._scene.runs.glob("*.ended")}
        stopped = self._scene.runs.glob("*.stopped")
        self._record.stopped_runs = {file.stem: file.stat().st_mtime for file in stopped}

    def _revocation_time(self, serial: str) -> float | None:
        revoked = self._scene.vault.get(f"{PKI}/cert/{serial}").get("revocation_time_rfc3339")
        return datetime.fromisoformat(revoked).timestamp() if revoked else None

    def _read_engine(self) -> None:
        if len(self._scene.nodes.up) < len(self._scene.hosts):
            return  # a manager that is cut off answers with stale state
        at = time.time()
        services = self._engine.call("GET", "/services")
        tasks = self._engine.call("GET", "/tasks")
        down = down_nodes(self._engine)
        names = {s["ID"]: s["Spec"]["Name"].rpartition("_")[2] for s in services}
        states = {names[s["ID"]]: s.get("UpdateStatus", {}).get("State") for s in services}
        snapshot = Snapshot(
            at,
            {names[s["ID"]]: _versions(s["Spec"]["TaskTemplate"]) for s in services},
            frozenset(
                n for n, state in states.items() if state in ("updating", "rollback_started")
            ),
            tuple(_task(t, names[t["ServiceID"]], down) for t in tasks if t["ServiceID"] in names),
        )
        self._record.snapshots.append(snapshot)
        for secret in self._engine.call("GET", "/secrets"):
            labels = secret["Spec"]["Labels"]
            if "vault-bridge.lease" in labels:
                self.leases[labels["vault-bridge.user"]] = labels["vault-bridge.lease"]

    def _read_status(self) -> None:
        asked = time.time()
        printed = self._scene.command("status", "--json", manager=self._scene.nodes.up[0])
        if not printed:
            return  # it cannot read the swarm
        for document in json.loads(printed).get("secrets", ()):
            secret = document["name"].removeprefix(self._scene.lab.prefix)
            self._record.claims.append(_claim(asked, STATUS, secret, document))

    def _read_vault(self) -> None:
        """Read the documents that the heartbeat vouches for, as ``wait`` does."""
        lab = self._scene.lab
        folder = f"{lab.mount}/data/{STATUS_PREFIX}/{lab.name('bridge')}"
        asked = time.time()
        answer = self._vault.get(f"{folder}/bridge")
        heartbeat = answer["data"]
        age = asked - datetime.fromisoformat(answer["metadata"]["created_time"]).timestamp()
        if heartbeat["state"] != "Running" or age > _HEARTBEAT_VALID:
            return
        for secret in layout.SECRETS:
            key = f"secrets/{lab.name(secret)}"
            if {key, "*"}.isdisjoint(heartbeat["outdated"]):
                document = self._vault.get(f"{folder}/{key}")["data"]
                self._record.claims.append(_claim(asked, VAULT, secret, document))


def _claim(asked: float, source: str, secret: str, document: Json) -> Claim:
    keys = ("state", "reason", "message", "vault_version", "running_version")
    unused = set(document["unused"])
    if document.get("former") == "unused":  # the only form of this word for leased secrets
        unused.update(range(1, document["complete"]["version"]))
    return Claim(
        asked=asked,
        answered=time.time(),
        source=source,
        secret=secret,
        unused=tuple(sorted(unused)),
        **{key: document[key] for key in keys},
    )


def down_nodes(engine: Engine) -> dict[str, str]:
    """Return the host names of the nodes that are down, by id."""
    nodes = (node for node in engine.call("GET", "/nodes") if node["Status"]["State"] == "down")
    return {node["ID"]: node["Description"]["Hostname"] for node in nodes}


def _task(raw: Json, service: str, down: dict[str, str]) -> Task:
    running = raw["Status"]["State"] == raw["DesiredState"] == "running"
    return Task(
        raw["ID"], service, running, _versions(raw["Spec"]), down.get(raw.get("NodeID", ""))
    )


def _versions(template: Json) -> dict[str, int | None]:
    versions = {}
    for reference in template["ContainerSpec"].get("Secrets", ()):
        secret = reference["File"]["Name"].rpartition("/")[2]
        number = re.search(r"_v(\d+)[^_]*$", reference["SecretName"])
        versions[secret] = int(number[1]) if number else None
    return versions

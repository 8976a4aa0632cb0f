"""Two machines in a swarm with one stack; Vault, PostgreSQL and the bridge beside them.

The machines are slow, so health checks are 20 s apart, and the dispatcher's heartbeat is 30 s.
A task goes on answering for 5 s after SIGTERM. Each machine flushes its disk every 2 s, so a power
cut loses little. An idle task on one machine makes the scheduler choose the one that will be cut.
"""

import json
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from psycopg.sql import SQL, Identifier, Literal

from image.collect import HOME
from tests.machines.disk import BootFiles
from tests.machines.machine import INGRESS_PORT, POSTGRES, Cable, Machine
from tests.support import application
from tests.support.database import Database
from tests.support.deploy_loop import Deployer
from tests.support.granted import grant
from tests.support.images import docker
from tests.support.lab import BridgeProcess, Json, Lab
from tests.support.postgres import Postgres
from tests.support.processes import RunDirectory, eventually
from tests.support.swarm import IMAGE
from tests.support.vault import VaultServer

KV = "partner"
DYNAMIC = "orders"
SECRETS = (KV, DYNAMIC)
REPLICAS = 2
STATUS_PREFIX = "status"

_HEARTBEAT = 30
"""Seconds. Swarm marks a node down when it has missed three heartbeats."""
_STACK = "shop"
_SERVICE = f"{_STACK}_web"
_SERVER_PORT = 8000
_NANO = 1_000_000_000


class Scene:
    """The servers of a run.

    Attributes:
        service: The whole name of the stack's service.
        bridges: Each bridge that was started; only the last may still run.
        kv_users: The KV version of each user that was written there.
    """

    def __init__(self, cleanup: ExitStack, files: BootFiles, evidence: Path) -> None:
        directory = RunDirectory()
        cleanup.callback(directory.close)
        self._evidence = evidence
        self.postgres = Postgres(directory.path / "postgres")
        cleanup.callback(self.postgres.close)
        self.postgres.start()

        cables = Cable.pair()
        self.manager = Machine("manager", 1, directory.path, files, cables[0], self.postgres.port)
        self.worker = Machine("worker", 2, directory.path, files, cables[1], self.postgres.port)
        self.machines = (self.manager, self.worker)
        for machine in self.machines:
            cleanup.callback(self._keep, machine.console)
            cleanup.callback(machine.close)
            machine.power_on()

        self.vault = VaultServer(directory.path / "vault")
        cleanup.callback(self.vault.close)
        self.vault.start()
        for machine in self.machines:
            machine.wait_for_engine()
        self.engine = self.manager.connect()
        self.node_ids = self._form_swarm()

        (directory.path / "lab").mkdir()
        self.lab = Lab(directory.path / "lab", self.engine, self.vault)
        self.database = Database(self.vault, self.postgres, self.lab.prefix)
        self.service = self.lab.name(_SERVICE)
        self.bridges: list[BridgeProcess] = []
        self.kv_users: dict[str, int] = {}
        cleanup.callback(self._close_bridges)
        self._configure()

    def _keep(self, log: Path) -> None:
        if log.exists():
            shutil.copy(log, self._evidence)

    def _close_bridges(self) -> None:
        for bridge in self.bridges:
            bridge.kill()
            self._keep(bridge.log)

    # --- the swarm -------------------------------------------------------------------------------

    def _form_swarm(self) -> dict[Machine, str]:
        """Return the id of each machine's node."""
        manager, worker = self.engine, self.worker.connect()
        for engine in (manager, worker):
            engine.import_busybox()
        spec = {"Dispatcher": {"HeartbeatPeriod": _HEARTBEAT * _NANO}}
        manager.call("POST", "/swarm/init", {**_addresses(self.manager), "Spec": spec})
        invitation = {
            "RemoteAddrs": [f"{self.manager.address}:2377"],
            "JoinToken": manager.call("GET", "/swarm")["JoinTokens"]["Worker"],
        }
        worker.call("POST", "/swarm/join", {**_addresses(self.worker), **invitation})
        node_ids = {
            self.manager: manager.call("GET", "/info")["Swarm"]["NodeID"],
            self.worker: worker.call("GET", "/info")["Swarm"]["NodeID"],
        }
        worker.close()
        return node_ids

    @contextmanager
    def slow_heartbeat(self) -> Iterator[None]:
        """Give the nodes six minutes to come back. Each learns that with its next heartbeat."""
        docker(self.engine, "swarm", "update", f"--dispatcher-heartbeat={4 * _HEARTBEAT}s")
        try:
            yield
        finally:
            docker(self.engine, "swarm", "update", f"--dispatcher-heartbeat={_HEARTBEAT}s")

    @contextmanager
    def scheduler_prefers(self, machine: Machine) -> Iterator[None]:
        """Make a new task go to this machine if both have equally many of the service.

        Swarm then chooses the node with fewer tasks in all, so the other gets an idle one.
        """
        name = self.lab.name("ballast")
        elsewhere = {"Constraints": [f"node.id!={self.node_ids[machine]}"]}
        self.engine.create_service(name, replicas=1, placement=elsewhere)
        filters = json.dumps({"service": [name]})
        try:
            eventually(
                lambda: any(
                    t.get("NodeID") for t in self.engine.call("GET", "/tasks", filters=filters)
                )
            )
            yield
        finally:
            self.engine.remove_service(name)

    def update_by_hand(self) -> None:
        """Begin to replace each task, without the bridge."""
        options = ("--force", "--detach", "--no-resolve-image")
        docker(self.engine, "service", "update", *options, self.service)

    # --- the bridge and its secrets --------------------------------------------------------------

    def start_bridge(self) -> None:
        self.bridges.append(self.lab.start())

    def write_value(self, *, valid: bool = True) -> int:
        """Write a new login to the KV path, and return its version. Earlier ones stay valid."""
        user = f"{KV}-{len(self.kv_users) + 1}"
        password = self.lab.canary()
        if valid:
            create = SQL("create role {} login password {}")
            self.postgres.execute(create.format(Identifier(user), Literal(password)))
        self.kv_users[user] = self.vault.write(self.lab.mount, KV, username=user, password=password)
        return self.kv_users[user]

    def request_credential(self) -> None:
        self.vault.write(self.lab.mount, f"rotate/{DYNAMIC}", why="test")

    def _configure(self) -> None:
        lab = self.lab
        self.write_value()
        self.database.role(DYNAMIC)
        lab.secret(KV, {_SERVICE: {"target": KV}}, format="json")
        lab.leased(
            DYNAMIC,
            {_SERVICE: {"target": DYNAMIC}},
            {"mount": self.database.mount, "role": DYNAMIC},
            # A long grace would hide a revocation that comes too early.
            lease={"grace": "2s", "rotate_on": {"mount": lab.mount, "path": f"rotate/{DYNAMIC}"}},
        )
        lab.settings(
            docker={"host": self.manager.docker_host, "plaintext": True},
            poll={"interval": "2s"},
            rollout={},  # the defaults
            retain={},
        )
        grant(lab, status={"mount": lab.mount, "prefix": STATUS_PREFIX})

    # --- the stack -------------------------------------------------------------------------------

    def deploy(self) -> None:
        """Deploy the stack, once the bridge has mirrored its secrets."""
        names = {secret: self.lab.name(f"{secret}_v1") for secret in SECRETS}
        eventually(lambda: set(names.values()) <= self.engine.secret_names())
        programs = (Path(__file__).with_name("server.py"), Path(application.__file__))
        document = {
            "services": {"web": self._service(programs)},
            "secrets": {secret: {"external": True, "name": name} for secret, name in names.items()},
            "configs": {program.stem: {"file": str(program)} for program in programs},
        }
        deployer = Deployer(self.lab, _STACK, document)
        assert deployer.deploy(), deployer.failures

    def _service(self, programs: tuple[Path, ...]) -> Json:
        """Return the service. It names no network and no endpoint mode, to get Swarm's defaults."""
        arguments = ["web", *map(str, POSTGRES), self.database.name]
        health_url = f"http://127.0.0.1:{_SERVER_PORT}/health"
        return {
            "image": IMAGE,
            "command": [f"{HOME}/bin/python", "-B", "/app/server.py", *arguments],
            "volumes": [f"{path}:{path}:ro" for path in ("/usr", "/lib", "/lib64", "/opt")],
            "configs": [{"source": p.stem, "target": f"/app/{p.name}"} for p in programs],
            "secrets": list(SECRETS),
            "ports": [f"{INGRESS_PORT}:{_SERVER_PORT}"],
            "healthcheck": {
                "test": ["CMD", "wget", "-q", "-O", "/dev/null", health_url],
                "interval": "20s",
                "timeout": "60s",
                "retries": 10,
            },
            "stop_grace_period": "60s",
            "deploy": {
                "replicas": REPLICAS,
                "update_config": {"order": "start-first", "failure_action": "rollback"},
            },
        }


def _addresses(machine: Machine) -> Json:
    return {"AdvertiseAddr": machine.address, "ListenAddr": f"{machine.address}:2377"}

"""The demo's servers, stack and bridge, all of which are removed afterwards."""

import json
import os
import secrets
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import yaml
from docker.errors import DockerException
from rich.console import Console

from bridge.config import load
from bridge.report.policy.rules import setup_writes
from tests.support.postgres import Postgres
from tests.support.processes import DIES_WITH_PARENT, RunDirectory, eventually
from tests.support.requirements import static_busybox, vault_binary
from tests.support.swarm import IMAGE, Engine, PrivateSwarm
from tests.support.vault import VaultServer

ROOT = Path(__file__).parents[1]
MOUNT, PATH = "secret", "shop/db"

_FAILED_STARTS = 3
"""Failed tasks of one service after which a deploy is given up."""

_REPORT_EVERY, _LONGEST_START = 20, 300
"""Seconds between two lines on tasks that do not run yet, and until the demo gives up."""

_LOGIN = """
vault:
  address: http://localhost
  auth: {method: approle, role_id_file: role_id, secret_id_file: secret_id}
secrets:
  db_password:
    kv: {mount: secret, path: shop/db, field: password}
"""
"""The configuration from which the bridge's policy and role are generated."""


class CannotRun(Exception):
    """The demo cannot run here; the message says why."""


def _has_static_busybox() -> bool:
    if not (static_busybox().exists() and shutil.which("ldd")):
        return False
    libraries = subprocess.run(["ldd", static_busybox()], capture_output=True, check=False)
    return libraries.returncode != 0


class Scene:
    """The demo's environment: a Vault API, a swarm, two services and the bridge.

    Attributes:
        replicas: Desired task count, by service name.

    Args:
        stack: The stack file.
        servers: Running servers to use. They are cleaned instead of stopped, so the
            engine must hold nothing else.
    """

    def __init__(
        self,
        console: Console,
        *,
        stack: Path = ROOT / "compose/demo.yml",
        servers: tuple[Engine, VaultServer] | None = None,
    ) -> None:
        self._console = console
        self._directory = RunDirectory()
        self._file = stack
        self._shared = servers
        self._host = "" if servers else os.environ.get("DOCKER_HOST", "")
        # On a user's own swarm, the names must not clash with existing ones.
        self.stack = f"shop-{secrets.token_hex(2)}" if self._host else "shop"
        self.secret = f"{self.stack}_db_password"
        self.replicas = {f"{self.stack}_api": 2, f"{self.stack}_worker": 1}
        self.config = self.folder / "bridge.yaml"
        self._vault: VaultServer | None = None
        self._database: Postgres | None = None
        self._engine: Engine | None = None
        self._image, self._added_image = IMAGE, False
        self._bridge: subprocess.Popen[str] | None = None

    @property
    def folder(self) -> Path:
        """A temporary folder."""
        return self._directory.path

    @property
    def tools(self) -> Path:
        """A folder at the front of ``PATH``."""
        folder = self.folder / "bin"
        folder.mkdir(exist_ok=True)
        return folder

    @property
    def vault(self) -> VaultServer:
        """The server that speaks Vault's API."""
        assert self._vault
        return self._vault

    @property
    def engine(self) -> Engine:
        """The swarm's manager."""
        assert self._engine
        return self._engine

    # --- setup -----------------------------------------------------------------------------------

    def start_database(self) -> Postgres:
        """Start a PostgreSQL server, which ``environ`` makes known to ``psql`` and the pages."""
        with self._step("a private PostgreSQL"):
            self._database = Postgres(self.folder / "postgres")
            self._database.start()
        return self._database

    def set_up(self) -> None:
        """Start everything but the bridge and a database."""
        with self._step("a private Vault server (OpenBao, or $BRIDGE_TEST_VAULT)"):
            if self._shared:
                self._vault = self._shared[1]
            else:
                self._vault = VaultServer(self.folder / "vault")
                self._vault.start()
            self._prepare_vault()
        if self._shared:
            self._engine = self._shared[0]
        elif self._host:
            with self._step(f"your swarm at {self._host}"):
                try:
                    self._engine = Engine(self._host)
                except DockerException as error:
                    raise CannotRun(f"{error}\nRun it on the manager, with its socket.") from None
                self._add_image()
        else:
            with self._step("a private Docker engine in Swarm mode"):
                self._engine = PrivateSwarm(self.folder / "engine")
        with self._step(f"docker stack deploy -c compose/demo.yml {self.stack}"):
            self.deploy()

    @contextmanager
    def _step(self, title: str) -> Iterator[None]:
        begin = time.monotonic()
        self._console.print(f"[dim]start[/]  {title} ...", end="", soft_wrap=True)
        yield
        self._console.print(f" [dim]{time.monotonic() - begin:.1f} s[/]")

    def _prepare_vault(self) -> None:
        """Create a KV v2 mount, and the login that the bridge's own policy prescribes."""
        vault = self.vault
        vault.mount_kv(MOUNT)
        configuration = self.folder / "login.yaml"
        configuration.write_text(_LOGIN)
        self._grant(configuration)
        role = "auth/approle/role/swarm-bridge"
        for name, value in (
            ("role_id", vault.get(f"{role}/role-id")["role_id"]),
            ("secret_id", vault.put(f"{role}/secret-id")["data"]["secret_id"]),
        ):
            file = self.folder / name
            file.touch(0o600)
            file.write_text(value)
        configuration.unlink()

    def _grant(self, configuration: Path, only: tuple[str, ...] = ("",)) -> None:
        loaded = load(str(configuration), {})
        for write in setup_writes(loaded.desired, loaded.settings.vault):
            if write.path.startswith(only):
                self.vault.put(write.path, **dict(write.fields))

    def _docker_settings(self) -> dict[str, str]:
        if self._host:
            return {"DOCKER_HOST": self._host}
        return {"DOCKER_HOST": self.engine.host, "DOCKER_CONFIG": str(self.folder / ".docker")}

    def _docker(self, *arguments: str, **environ: str) -> subprocess.CompletedProcess[str]:
        environ = {**os.environ, **self._docker_settings(), **environ}
        command = ["docker", *arguments]
        return subprocess.run(command, env=environ, capture_output=True, text=True, check=False)

    def _add_image(self) -> None:
        """Give the user's engine a busybox: ``$DEMO_IMAGE``, this machine's, or a pulled one."""
        named = os.environ.get("DEMO_IMAGE")
        if not named and _has_static_busybox():
            self._image = f"{self.stack}:demo"
            self.engine.import_busybox(self._image)
        else:
            self._image = named or "busybox:stable"
            if not self._docker("image", "inspect", self._image).returncode:
                return
            if (result := self._docker("pull", self._image)).returncode:
                raise CannotRun(
                    f"{self._image} cannot be pulled: {result.stderr.strip()}\n"
                    "Name a busybox image that this engine has or can pull: DEMO_IMAGE=..."
                )
        self._added_image = True

    def deploy(self, *more: Path) -> None:
        """Deploy the stack, with further files after its own."""
        node = self.engine.call("GET", "/info")["Swarm"]["NodeID"]
        earlier_tasks = {task["ID"] for task in self.engine.call("GET", "/tasks")}
        files = (f"--compose-file={file}" for file in (self._file, *more))
        command = ("stack", "deploy", "--resolve-image", "never", *files, self.stack)
        result = self._docker(
            *command, DEMO_NODE=node, DEMO_IMAGE=self._image, DEMO_SECRET=self.secret
        )
        if result.returncode:
            raise CannotRun(f"docker stack deploy failed:\n{result.stderr}")
        for service in self.replicas:
            self._await_tasks(service, earlier_tasks)

    def _await_tasks(self, service: str, earlier_tasks: set[str]) -> None:
        """Wait until all tasks run, and say so if that takes long. Raises ``CannotRun``."""
        for waited in range(_REPORT_EVERY, _LONGEST_START + 1, _REPORT_EVERY):
            with suppress(TimeoutError):
                eventually(partial(self._runs, service, earlier_tasks), _REPORT_EVERY)
                return
            running = f"{len(self.engine.tasks(service))} of {self.replicas[service]} run"
            self._console.print(
                f"\nwaiting for the tasks of {service}: {running} after {waited} s ...", end=""
            )
        states = self.task_states(service)
        raise CannotRun(f"The tasks of {service} did not start in {_LONGEST_START} s:\n{states}")

    def stack_states(self) -> str:
        """Return ``task_states`` of all services of the demo; empty before there are any."""
        if self._engine is None:
            return ""
        names = (service["Spec"]["Name"] for service in self._engine.call("GET", "/services"))
        return self.task_states(*(name for name in names if name.startswith(f"{self.stack}_")))

    def task_states(self, *services: str) -> str:
        """Return Docker's table of the services' tasks, with their errors."""
        columns = "table {{.Name}}\t{{.CurrentState}}\t{{.Error}}"
        return self._docker("service", "ps", "--no-trunc", "--format", columns, *services).stdout

    def _runs(self, service: str, earlier_tasks: set[str]) -> bool:
        """Return whether all tasks run; raise ``CannotRun`` if Swarm keeps failing to start one."""
        tasks = self.engine.call("GET", "/tasks", filters=json.dumps({"service": [service]}))
        errors = [
            task["Status"].get("Err", "")
            for task in tasks
            if task["ID"] not in earlier_tasks and task["Status"]["State"] in ("failed", "rejected")
        ]
        if len(errors) >= _FAILED_STARTS:
            raise CannotRun(f"The tasks of {service} do not start: {errors[0]}")
        return len(self.engine.tasks(service)) == self.replicas[service]

    def environ(self) -> dict[str, str]:
        """Return an environment in which `vault`, `docker` and `vault-bridge` use these servers.

        `vault` is the server's own binary where the machine has none of that name.
        """
        tools = self.tools
        if not shutil.which("vault") and not (tools / "vault").exists():
            (tools / "vault").symlink_to(vault_binary())
        own = f"{tools}:{Path(sys.executable).parent}"
        return {
            **os.environ,
            "PATH": f"{own}:{os.environ['PATH']}",
            "HOME": str(self.folder),
            "VAULT_ADDR": self.vault.address,
            "VAULT_TOKEN": self.vault.token,
            **self._docker_settings(),
            **(self._database.environ() if self._database else {}),
        }

    def write_config(self, more_secrets: Mapping[str, object]) -> None:
        """Write the configuration of the demo's bridge, with these entries beside the KV secret."""
        folder = self.folder
        document = {
            "vault": {
                "address": self.vault.address,
                "policy": "swarm-bridge",  # the policy of the existing login
                "status": {"annotate": True},
                **({"custody": {}} if more_secrets else {}),
                "auth": {
                    "method": "approle",
                    "role_id_file": str(folder / "role_id"),
                    "secret_id_file": str(folder / "secret_id"),
                },
            },
            "instance": self.stack,
            "docker": {"host": self.engine.host},
            # These timings keep the demo short. The default bake is 30 s.
            "poll": {"interval": "1s"},
            "rollout": {"bake": "2s"},
            "retain": {"versions": 2, "min_age": "0s"},
            "secrets": {
                self.secret: {
                    "kv": {"mount": MOUNT, "path": PATH, "field": "password"},
                    "alias": True,
                    "services": {
                        f"{self.stack}_api": {
                            "target": "db_password",
                            "uid": "1000",
                            "gid": "1000",
                            "mode": "0400",
                        },
                        f"{self.stack}_worker": {"target": "db_password"},
                    },
                },
                **more_secrets,
            },
        }
        self.config.write_text(yaml.safe_dump(document, sort_keys=False))
        self._grant(self.config, only=("sys/policies", "auth/token/roles"))

    # --- the bridge ------------------------------------------------------------------------------

    def command(self, *arguments: str) -> list[str]:
        """Return a command line of the bridge with the demo's configuration."""
        return [sys.executable, "-m", "bridge", "-c", str(self.config), *arguments]

    def run_bridge(self, on_line: Callable[[dict[str, Any]], None]) -> None:
        """Run the bridge; ``on_line`` is called with each line of its log."""
        self._bridge = subprocess.Popen(
            [*DIES_WITH_PARENT, *self.command("run")],
            stderr=subprocess.PIPE,
            text=True,
            cwd=ROOT,
        )
        threading.Thread(target=self._listen, args=(self._bridge, on_line), daemon=True).start()

    @staticmethod
    def _listen(bridge: subprocess.Popen[str], on_line: Callable[[dict[str, Any]], None]) -> None:
        assert bridge.stderr
        for line in bridge.stderr:
            try:
                on_line(json.loads(line))
            except ValueError:
                on_line({"event": line.rstrip()})

    # --- cleanup ---------------------------------------------------------------------------------

    def close(self) -> None:
        """Stop the bridge, and remove everything that the demo created."""
        if self._bridge:
            self._bridge.terminate()
            self._bridge.wait(30)
        if self._shared:
            self._clean_shared_servers(*self._shared)
            self._directory.close()
            return
        if self._engine:
            if self._host:
                self._clear_swarm(self._engine)
            self._engine.close()
        if self._vault:
            self._vault.close()
        if self._database:
            self._database.close()
        self._directory.close()

    def _clean_shared_servers(self, engine: Engine, vault: VaultServer) -> None:
        """Remove everything that a page's commands may have created."""
        engine.remove("")
        eventually(lambda: engine.remove_networks(f"{self.stack}_"))
        mounts = vault.get("sys/mounts")
        if "database/" in mounts:
            vault.put("sys/leases/revoke-force/database")
        for mount in {f"{MOUNT}/", "database/"} & mounts.keys():
            vault.unmount(mount.rstrip("/"))
        vault.call("DELETE", "sys/auth/approle")
        vault.call("DELETE", "auth/token/roles/swarm-bridge")

    def _clear_swarm(self, engine: Engine) -> None:
        self._docker("stack", "rm", self.stack)
        engine.remove(self.stack)
        if self._added_image:
            try:  # the engine refuses until the containers are gone
                eventually(lambda: not self._docker("image", "rm", self._image).returncode, 60)
            except TimeoutError:
                self._console.print(f"The image {self._image} is still in use and was not removed.")

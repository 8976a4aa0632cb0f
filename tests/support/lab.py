"""A test's own part of the servers: a KV mount, a prefix for names, and bridges to run there."""

import copy
import io
import itertools
import json
import os
import signal
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, BinaryIO

import yaml

from bridge.config import load
from bridge.loop.controller import Loop
from bridge.model.cycle.plan import Plan
from bridge.runtime import logs
from tests.support.forks import ForkedProcess, ForkServer
from tests.support.guard import GuardProcess
from tests.support.log_lines import must_be_log_lines
from tests.support.processes import WAIT_TIMEOUT, eventually
from tests.support.proxy import Proxy
from tests.support.swarm import Engine
from tests.support.terminal import Terminal, terminal
from tests.support.vault import VaultServer

Json = dict[str, Any]

_RUN = uuid.uuid4().hex[:4]
"""Keeps this run's names apart from others on a shared swarm."""

FORKS = ForkServer()
"""Starts the bridges of this process."""

OWN_PID_NAMESPACE = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")
"""Starts a bridge in its own PID namespace, so that others cannot see that it has exited."""

_numbers = itertools.count(1)

_TAIL_LINES = 30
"""Lines of each log that are shown with a failure."""
ROOT = Path(__file__).parents[2]


class Lab:
    """The resources of one test.

    Names of secrets and services are written without the prefix everywhere but in ``config``.
    """

    def __init__(self, folder: Path, swarm: Engine, vault: VaultServer) -> None:
        self.folder = folder
        self.swarm = swarm
        self.vault = vault
        self.prefix = f"vb{_RUN}-{next(_numbers)}-"
        self.mount = f"kv-{self.prefix}data"
        self.config = folder / "bridge.yaml"
        self.token_file = folder / "token"
        self.canaries: list[str] = []
        self.docker_host = swarm.host
        self.vault_address = vault.address
        self._settings: Json = {}
        self._secrets: Json = {}
        self._outputs = [io.StringIO()]
        self._logs: list[Path] = []
        self._processes: list[BridgeProcess] = []
        self._proxies: list[Proxy] = []
        self._starting: set[str] = set()
        self.safe_restarts: Json = {}
        self._guard: GuardProcess | None = None
        self._may_refuse = False
        vault.mount_kv(self.mount)
        self.token_file.write_text(vault.token)
        logs.configure(self._outputs[0])

    def loop_log(self) -> str:
        """Return the log of the loops in this process."""
        return self._outputs[0].getvalue()

    def last_lines(self) -> list[tuple[str, str]]:
        """Return the tail of its bridges' logs and the state of its services, with titles."""
        texts = {log.name: log.read_text(errors="replace") for log in self._logs if log.exists()}
        texts["loops"] = self.loop_log()
        texts["commands"] = "".join(stream.getvalue() for stream in self._outputs[1:])
        with suppress(OSError):  # the test may have stopped the engine
            texts |= self.swarm.describe(self.prefix)
        return [(title, self._masked_tail(text)) for title, text in texts.items() if text]

    def _masked_tail(self, text: str) -> str:
        for value in (*self.canaries, self.vault.token):
            text = text.replace(value, "<a value>")
        return "\n".join(text.splitlines()[-_TAIL_LINES:])

    def close(self) -> None:
        """Remove everything, and search all output for the secret values of this test.

        Each log line must also match the published schema.
        """
        for process in self._processes:
            process.kill()
        for proxy in self._proxies:
            proxy.close()
        if self._guard:
            self._guard.close()
        with self.swarm.cleaning_up():
            self.swarm.remove(self.prefix)
        self.vault.unmount(self.mount)
        output = "".join(stream.getvalue() for stream in self._outputs)
        output += "".join(log.read_text(errors="replace") for log in self._logs)
        leaked = [canary for canary in [*self.canaries, self.vault.token] if canary in output]
        assert not leaked, "values were said (I6)"
        must_be_log_lines(output)
        if self._guard and not self._may_refuse:
            assert not self._guard.refusals(), "the guard refused what the bridge needs"

    # --- Vault -----------------------------------------------------------------------------------

    def canary(self) -> str:
        """Return a value that must be seen nowhere but in the containers."""
        value = f"canary-{uuid.uuid4()}"
        self.canaries.append(value)
        return value

    def rotate(self, path: str, field: str = "password", **more: str) -> str:
        """Write a new version with a value never seen before; return the value."""
        value = self.canary()
        self.vault.write(self.mount, path, **{field: value}, **more)
        return value

    # --- the configuration -----------------------------------------------------------------------

    def name(self, name: str) -> str:
        """Return a secret's or service's whole name."""
        return f"{self.prefix}{name}"

    def secret(
        self,
        name: str,
        services: Mapping[str, Json | list[Json]],
        *,
        kv: Json | None = None,
        **more: Any,
    ) -> None:
        """Add a secret; it takes the field ``password`` of the path of its own name."""
        default = {"mount": self.mount, "path": name}
        if not {"format", "template", "files"} & more.keys():
            default["field"] = "password"
        mapped = {self.name(service): copy.deepcopy(file) for service, file in services.items()}
        source = {**default, **(kv or {})}
        self._secrets[self.name(name)] = {"kv": source, "services": mapped, **more}

    def leased(self, name: str, services: Mapping[str, Json], database: Json, **more: Any) -> None:
        """Add a leased secret, by default as JSON.

        Args:
            database: Its ``mount`` and ``role``, or its ``roles`` where they are static.
        """
        mapped = {self.name(service): copy.deepcopy(file) for service, file in services.items()}
        form = {} if {"template", "files"} & more.keys() else {"format": "json"}
        kind = "static" if "roles" in database else "database"
        secret = {kind: database, "services": mapped, **form, **more}
        self._secrets[self.name(name)] = secret

    def issued(self, name: str, services: Mapping[str, Json], **secret: Any) -> None:
        """Add a secret of any kind, with all its keys but ``services``."""
        mapped = {self.name(service): dict(file) for service, file in services.items()}
        self._secrets[self.name(name)] = {**secret, "services": mapped}

    def change(self, name: str, **keys: Any) -> None:
        """Set keys of a secret that is in the configuration."""
        self._secrets[self.name(name)].update(keys)

    def remove_from_config(self, name: str) -> None:
        """Take a secret out of the configuration."""
        del self._secrets[self.name(name)]

    def settings(self, **sections: Any) -> None:
        """Set sections of the configuration, overriding the quick defaults."""
        self._settings.update(sections)

    def notify(self, *urls: str, **more: Any) -> None:
        """Notify these URLs of everything at once; the URLs become canaries."""
        entries = []
        for number, url in enumerate(urls):
            file = self.folder / f"url-{number}"
            file.write_text(url)
            entries.append(
                {"url_file": str(file), "held_after": "1s", "min_interval": "0s", **more}
            )
        self.canaries += urls
        self.settings(notify=entries)

    def vault_settings(self) -> Json:
        """Return the section ``vault`` as it is set."""
        return dict(self._settings.get("vault", {}))

    def write_config(self) -> Path:
        """Write the configuration file."""
        document = {
            "instance": self.name("bridge"),
            "vault": {
                "address": self.vault_address,
                "auth": {"method": "token", "token_file": str(self.token_file)},
                "max_rps": 1000,
            },
            "docker": {"host": self.docker_host},
            "poll": {"interval": "500ms"},
            "rollout": {"bake": "1s", "max_in_flight": 3},
            "retain": {"versions": 2, "min_age": "0s"},
            **self._settings,
            "secrets": self._secrets,
        }
        if self.safe_restarts:
            rules = self.safe_restarts | document["rollout"].get("services", {})
            for name in self.safe_restarts:
                rules[name] = rules[name] | {"restart": "safe"}
            document["rollout"] = document["rollout"] | {"services": rules}
        # Write atomically, since a bridge may reload the file meanwhile.
        new = self.config.with_suffix(".new")
        new.write_text(yaml.dump(document, Dumper=yaml.CSafeDumper, sort_keys=False))
        new.replace(self.config)
        if self._guard:
            self._guard.configure(self.config.read_text())
        return self.config

    def behind_guard(self, *, may_refuse: bool = False) -> GuardProcess:
        """Put a guard before the engine; it gets each configuration that is written.

        Args:
            may_refuse: Whether a refusal is expected. Otherwise it fails the test.
        """
        if self._guard is None:
            self._guard = GuardProcess(FORKS, self.folder, self.swarm.host)
            self._logs.append(self._guard.log)
        self._may_refuse = may_refuse
        self.docker_host = self._guard.address
        return self._guard

    def through_proxies(self) -> tuple[Proxy, Proxy]:
        """Put a proxy in front of each server; return Vault's and the engine's."""
        proxies = Proxy(self.vault.address, self.folder), Proxy(self.docker_host, self.folder)
        self._proxies += proxies
        self.vault_address, self.docker_host = (proxy.address for proxy in proxies)
        return proxies

    # --- the bridge ------------------------------------------------------------------------------

    @contextmanager
    def loop(self) -> Iterator[Loop]:
        """Run a loop in this process."""
        self._wait_for_services()
        loop = Loop(load(str(self.write_config()), {}))
        try:
            yield loop
        finally:
            loop.close()

    def sync(self, seconds: float = WAIT_TIMEOUT) -> Plan:
        """Run cycles in this process until nothing is left to do; return the last plan."""
        with self.loop() as loop:
            plan, finished = loop.sync(seconds)
        assert finished, (plan.chains, plan.holds, plan.conditions)
        return plan

    def cli(self, *arguments: str, code: int | None = 0, **environ: str) -> str:
        """Run the command as a user would; return its output."""
        return self.run(*arguments, code=code, **environ).stdout

    def run(
        self, *arguments: str, code: int | None = 0, **environ: str
    ) -> subprocess.CompletedProcess[str]:
        """Run the command as a user would.

        Args:
            code: The exit code that is expected; None for any.
        """
        self._wait_for_services()
        self.write_config()
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
            process = FORKS.fork(self._arguments(*arguments), self.environ(**environ), out, err)
            try:
                process.wait(2 * WAIT_TIMEOUT)
            finally:
                process.kill()
            for file in (out, err):
                file.seek(0)
            result = subprocess.CompletedProcess(
                process.args, process.wait(30), out.read().decode(), err.read().decode()
            )
        self._outputs.append(io.StringIO(result.stdout + result.stderr))
        assert code is None or result.returncode == code, (
            result.returncode,
            result.stdout,
            result.stderr,
        )
        return result

    @contextmanager
    def watched(
        self, *arguments: str, rows: int = 0
    ) -> Iterator[tuple[ForkedProcess, Terminal, BinaryIO]]:
        """Start a command whose stderr is a terminal; yields also the file that is its stdout.

        Args:
            rows: Height of a terminal that is its stdout, too.
        """
        self._wait_for_services()
        self.write_config()
        with terminal(rows=rows or 30) as screen, tempfile.TemporaryFile() as out:
            environ = self.environ(TERM="xterm")
            stdout = screen.file if rows else out
            process = FORKS.fork(self._arguments(*arguments), environ, stdout, screen.file)
            try:
                yield process, screen, out
            finally:
                process.kill()
                process.wait(30)
                self._outputs.append(io.StringIO(screen.text))

    def json(self, *arguments: str, code: int | None = 0) -> Any:
        """Run a command with ``--json``."""
        return json.loads(self.cli(*arguments, "--json", code=code))

    def status(self, *, code: int | None = 0) -> dict[str, Json]:
        """Return ``status --json`` by name."""
        secrets = self.json("status", code=code)["secrets"]
        return {secret["name"].removeprefix(self.prefix): secret for secret in secrets}

    def start(self, *arguments: str, within: tuple[str, ...] = (), **environ: str) -> BridgeProcess:
        """Start the bridge as a process of its own; the default command is ``run``.

        Args:
            within: A command prefix, such as one that enters other namespaces.
        """
        self._wait_for_services()
        self.write_config()
        log = self.folder / f"bridge-{len(self._logs)}.log"
        self._logs.append(log)
        words = arguments or ("run",)
        with log.open("ab") as output:
            process: ForkedProcess | subprocess.Popen[bytes]
            if within:
                process = subprocess.Popen(
                    ["setpriv", "--pdeathsig", "KILL", "--", *within, *self.command(*words)],
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    env=self.environ(**environ),
                )
            else:
                process = FORKS.fork(
                    self._arguments(*words), self.environ(**environ), output, output
                )
        self._processes.append(BridgeProcess(process, log))
        return self._processes[-1]

    def command(self, *arguments: str) -> list[str]:
        """Return a command line of the bridge with this test's configuration."""
        return [sys.executable, "-m", "bridge", *self._arguments(*arguments)]

    def _arguments(self, *arguments: str) -> list[str]:
        if arguments[:1] == ("check",) and self._guard and self.docker_host == self._guard.address:
            # As the launcher does. A test's own option comes later, and wins.
            arguments = ("check", "--docker-host", self.swarm.host, *arguments[1:])
        return ["-c", str(self.config), *arguments]

    def environ(self, **more: str) -> dict[str, str]:
        """Return the bridge's environment, with a wrong token that it must not use."""
        return {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "PYTHONPATH": str(ROOT),
            "VAULT_TOKEN": "not-to-be-used",
            **more,
        }

    # --- reading ---------------------------------------------------------------------------------

    def versions(self, name: str) -> set[int]:
        """Return the versions of a secret that the swarm has."""
        start = self.name(name) + "_v"
        return {
            int(docker_name.removeprefix(start)) for docker_name in self.swarm.secret_names(start)
        }

    def service(self, name: str, *, runs: bool = True, **fields: Any) -> None:
        """Create a service. One with mounts gets `restart: safe`, since those hold only flags.

        Args:
            runs: Whether to wait for all its tasks before a bridge starts.
        """
        self.swarm.create_service(self.name(name), **fields)
        if fields.get("Mounts"):
            self.safe_restarts[self.name(name)] = {}
        if runs:
            self._starting.add(self.name(name))

    def _wait_for_services(self) -> None:
        """Wait for the tasks of new services, which a bridge would otherwise see as unhealthy."""
        if self._starting:
            eventually(lambda: not self._starting & self.swarm.short_of_tasks())
            self._starting.clear()

    def writes(self, engine: Proxy) -> list[str]:
        """Return the bridge's writes as the proxy saw them, without the leader's heartbeats."""
        lease = self.swarm.config_id(f"vault-bridge.{self.name('bridge')}.leader")
        return [write for write in engine.writes() if f"/configs/{lease}/update" not in write]

    def updates(self, engine: Proxy, name: str) -> int:
        """Return how many updates of a service have passed the engine's proxy."""
        api_path = f"/services/{self.swarm.service(self.name(name))['ID']}/update"
        return sum(api_path in write for write in engine.writes())


class BridgeProcess:
    """A bridge that runs as a process of its own."""

    def __init__(self, process: ForkedProcess | subprocess.Popen[bytes], log: Path) -> None:
        self.log = log
        self.process = process
        self._read = 0
        self._lines: list[Json] = []

    def lines(self, event: str = "") -> list[Json]:
        """Return the log's lines, or those of one kind."""
        with self.log.open("rb") as stream:
            stream.seek(self._read)
            whole = stream.read().rpartition(b"\n")[0]  # the last line may be half there
        self._read += len(whole) + bool(whole)
        for line in whole.splitlines():
            with suppress(ValueError):
                self._lines.append(json.loads(line))
        return [line for line in self._lines if not event or line.get("event") == event]

    def wait_for(self, event: str, seconds: float = WAIT_TIMEOUT, **fields: Any) -> None:
        """Wait for a line of the log."""
        eventually(
            lambda: any(fields.items() <= line.items() for line in self.lines(event)), seconds
        )

    def wait(self, seconds: float = WAIT_TIMEOUT) -> int:
        """Wait for its exit; return the exit code."""
        return self.process.wait(seconds)

    def stop(self, number: int = signal.SIGTERM) -> int:
        """Send a signal and wait for its exit."""
        self.process.send_signal(number)
        return self.wait()

    def signal(self, number: int) -> None:
        """Send a signal to it and to its children."""
        pid = self.process.pid
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        for target_pid in (pid, *map(int, children)):
            os.kill(target_pid, number)

    def kill(self) -> None:
        """Kill it."""
        self.process.kill()
        self.process.wait(30)

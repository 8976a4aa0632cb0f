"""An installation as ``init`` writes it, whose guard and bridges run as processes on this host."""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml

from tests.support.lab import Json, Lab
from tests.support.processes import Server


class Installation:
    """The configuration, policies and AppRole of ``init --apply``, in a lab.

    Args:
        secrets: The options of ``init`` that name the secrets.
    """

    def __init__(self, lab: Lab, *secrets: str) -> None:
        self.lab = lab
        self.instance = lab.name("bridge")
        self._processes: list[Server] = []
        self.run(
            *("init", "--run-as", "machine", "--instance", self.instance),
            *("--address", lab.vault.address, "--docker-host", lab.swarm.host),
            *("--mount", lab.mount, *secrets),
        )

    @contextmanager
    def editing(self) -> Iterator[Json]:
        """Yield the configuration, and write it back."""
        document = yaml.safe_load(self.lab.config.read_text())
        yield document
        self.lab.config.write_text(yaml.safe_dump(document))

    def grant(self) -> None:
        """Write the policies and the AppRole for the configuration as it is now."""
        token = ("--admin-token-file", str(self.lab.token_file))
        self.run("init", "--existing", "--apply", "--yes", *token)

    def run(self, *arguments: str) -> str:
        """Run a command, which must succeed; return its output."""
        command = self.start(*arguments)
        assert command.process.wait() == 0, command.log.read_text()
        return command.log.read_text()

    def start(self, *arguments: str) -> Server:
        """Start a command in a new interpreter: a fork of the tests' has imported everything."""
        log = self.lab.folder / f"{len(self._processes)}-{arguments[0]}.log"
        self._processes.append(Server(self.lab.command(*arguments), log, self.lab.environ()))
        return self._processes[-1]

    def start_guard(self) -> Server:
        """Start the guard, and configure the bridges to use it."""
        socket = self.lab.folder / "guard.sock"
        with self.editing() as document:
            document["docker"]["host"] = f"unix://{socket}"
        guard = self.start("guard", "--listen", f"unix://{socket}", "--engine", self.lab.swarm.host)
        guard.wait_until(socket.exists)
        return guard

    def close(self) -> None:
        """Kill its processes."""
        for process in reversed(self._processes):
            process.kill()


def private_mib(server: Server) -> float:
    """Return a process's resident memory without mapped files, which the kernel may evict."""
    status = Path(f"/proc/{server.process.pid}/status").read_text()
    return int(re.findall(r"RssAnon:\s*(\d+)", status)[0]) / 1024


def cpu_seconds(server: Server) -> float:
    """Return the processor time that a process has used."""
    fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

"""A private swarm whose engine can be restarted, or exchanged for another one, on the same data."""

import os
import shlex
import signal
from pathlib import Path

import docker
import requests

from tests.support.isolation import PATH
from tests.support.processes import eventually
from tests.support.swarm import PrivateSwarm

_RESTART_LOOP = 'while :; do "$0" "$@" || sleep 0.1; done'


class ExchangeableSwarm(PrivateSwarm):
    """A private swarm that begins with the installed engine."""

    def exchange(self, engine: Path, **environ: str) -> None:
        """Stop the engine and start another one in its place, on the same containerd.

        Args:
            engine: Tree of its packages.
            environ: For its environment.
        """
        before = self.call("GET", "/version")["Version"]
        self._write(
            str(engine / "usr/sbin/dockerd"), f"{engine}/usr/sbin:{engine}/usr/bin:", environ
        )
        self.restart()
        assert self.call("GET", "/version")["Version"] != before

    def restart(self) -> None:
        """Do as ``systemctl restart docker``, and wait until the engine manages the swarm again."""
        (init,) = _children(self._server.process.pid)
        # Only the engine: nothing would start containerd again.
        (dockerd,) = (child for child in _children(init) if _program(child) == "dockerd")
        os.kill(dockerd, signal.SIGTERM)
        eventually(lambda: dockerd not in _children(init))
        eventually(self._manages)

    def back_up(self) -> None:
        """Copy the swarm's folder while the engine is stopped."""
        self._restart_after("cp -a swarm swarm.backup")

    def restore(self) -> None:
        """Put the backup in place, and force a new cluster from it."""
        self._restart_after("rm -r swarm && cp -a swarm.backup swarm")
        addresses = {"AdvertiseAddr": self.ADDRESS, "ListenAddr": f"{self.ADDRESS}:2377"}
        self.call("POST", "/swarm/init", {**addresses, "ForceNewCluster": True})
        eventually(self._manages)

    def _restart_after(self, command: str) -> None:
        """Restart the engine, and run a command in its data folder while it is stopped."""
        file = self.folder / "dockerd"
        script = file.read_text()
        root = shlex.quote(str(self.folder / "data" / "root"))
        file.write_text(script.replace("\n", f"\n(cd {root} && {command})\n", 1))
        self.restart()
        file.write_text(script)

    def _manages(self) -> bool:
        self.api.close()
        try:
            self.connect()
            info = self.call("GET", "/info")
            self.call("GET", "/services")
        except docker.errors.DockerException, requests.exceptions.RequestException:
            return False
        return bool(info["Swarm"]["ControlAvailable"])

    def _command(self, dockerd: str) -> list[str]:
        self._write(dockerd, "", {})
        return ["sh", "-c", _RESTART_LOOP, str(self.folder / "dockerd")]

    def _write(self, dockerd: str, path: str, environ: dict[str, str]) -> None:
        file, new = self.folder / "dockerd", self.folder / "dockerd.new"
        values = {"PATH": f"{path}{PATH}", **environ}
        assignments = [f"{name}={shlex.quote(value)}" for name, value in values.items()]
        new.write_text(f'#!/bin/sh\n{" ".join(assignments)} exec {shlex.quote(dockerd)} "$@"\n')
        new.chmod(0o755)
        new.rename(file)


def _program(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/comm").read_text().strip()
    except OSError:
        return ""  # it has just ended


def _children(pid: int) -> list[int]:
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]

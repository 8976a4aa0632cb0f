"""An emulated machine with a Docker engine, whose plug can be pulled."""

import os
import socket
import subprocess
from dataclasses import dataclass
from pathlib import Path

import requests

from tests.machines.disk import BootFiles
from tests.support.processes import Server
from tests.support.swarm import Engine

INGRESS_PORT = 8080
POSTGRES = ("192.0.2.100", 5432)
"""The address at which a machine reaches PostgreSQL. It reaches nothing else on the host."""

_OUTER_NETWORK = "192.0.2.0/24"
"""QEMU's default, 10.0.2.0/24, is in the pool of Swarm's overlay networks."""
_GATEWAY = "192.0.2.2"
_OUTER_ADDRESS = "192.0.2.15"
_BOOT_TIMEOUT = 600


@dataclass(frozen=True, slots=True)
class Cable:
    """One end of the link between the machines, as two UDP ports of the loopback."""

    own_port: int
    peer_port: int

    @classmethod
    def pair(cls) -> tuple[Cable, Cable]:
        with (
            socket.socket(type=socket.SOCK_DGRAM) as first,
            socket.socket(type=socket.SOCK_DGRAM) as second,
        ):
            first.bind(("127.0.0.1", 0))
            second.bind(("127.0.0.1", 0))
            ports = first.getsockname()[1], second.getsockname()[1]
        return cls(*ports), cls(*reversed(ports))


class Machine:
    """A machine whose disk outlives a power cut.

    Attributes:
        address: Its address in the swarm.
        docker_host: Its engine's address on the host's loopback.
        ingress_url: Its ingress port on the host's loopback.

    Args:
        folder: For its disk and the log of its console.
    """

    def __init__(
        self,
        name: str,
        number: int,
        folder: Path,
        files: BootFiles,
        cable: Cable,
        postgres_port: int,
    ) -> None:
        self.name = name
        self.address = f"198.51.100.{number}"
        self.console = folder / f"{name}.log"
        self._number = number
        self._files = files
        self._cable = cable
        self._postgres_port = postgres_port
        self._disk = folder / f"{name}.disk"
        subprocess.run(["cp", "--sparse=always", files.disk, self._disk], check=True)
        self._reservations = (_reserve_port(), _reserve_port())
        self._engine_port, self._ingress_port = (r.getsockname()[1] for r in self._reservations)
        self.docker_host = f"tcp://127.0.0.1:{self._engine_port}"
        self.ingress_url = f"http://127.0.0.1:{self._ingress_port}/"
        self._qemu: Server | None = None

    @property
    def is_on(self) -> bool:
        return self._qemu is not None

    def power_on(self) -> None:
        self._qemu = Server(self._command(), self.console, {"PATH": os.environ["PATH"]})

    def wait_for_engine(self) -> None:
        assert self._qemu
        self._qemu.wait_until(self._engine_answers, _BOOT_TIMEOUT)

    def connect(self) -> Engine:
        """Return a new connection to its engine, for one thread."""
        return Engine(self.docker_host)

    def pull_plug(self) -> None:
        """Kill the emulator. All that the kernel has not yet written to the disk is lost."""
        if self._qemu:
            self._qemu.kill()
            self._qemu = None

    def close(self) -> None:
        self.pull_plug()
        for reservation in self._reservations:
            reservation.close()

    def _engine_answers(self) -> bool:
        with requests.Session() as session:
            session.trust_env = False
            try:
                return session.get(f"http://127.0.0.1:{self._engine_port}/_ping", timeout=5).ok
            except requests.RequestException:
                return False

    def _command(self) -> list[str]:
        kernel_options = (
            *("console=ttyS0", "quiet", "panic=1", "mitigations=off", "net.ifnames=0"),
            "norandmaps",  # QEMU would translate a program anew for each address that it gets
            *(f"name={self.name}", f"swarm_address={self.address}"),
            *(f"outer_address={_OUTER_ADDRESS}", f"gateway={_GATEWAY}"),
        )
        host, port = POSTGRES
        outer = (
            *("user", "id=outer", "restrict=on", f"net={_OUTER_NETWORK}"),
            f"hostfwd=tcp:127.0.0.1:{self._engine_port}-{_OUTER_ADDRESS}:2375",
            f"hostfwd=tcp:127.0.0.1:{self._ingress_port}-{_OUTER_ADDRESS}:{INGRESS_PORT}",
            # Only with a command does each connection of the machine get one of its own.
            f"guestfwd=tcp:{host}:{port}-cmd:/bin/busybox nc 127.0.0.1 {self._postgres_port}",
        )
        cable = (
            *("socket", "id=cable"),
            f"localaddr=127.0.0.1:{self._cable.own_port}",
            f"udp=127.0.0.1:{self._cable.peer_port}",
        )
        return [
            *("qemu-system-x86_64", "-accel", "tcg", "-cpu", "Nehalem", "-m", "1500"),
            *("-nographic", "-no-reboot", "-monitor", "none"),
            *("-kernel", str(self._files.kernel), "-initrd", str(self._files.initrd)),
            *("-append", " ".join(kernel_options)),
            *("-drive", f"file={self._disk},format=raw,if=virtio,cache=unsafe"),
            *("-netdev", ",".join(outer), "-device", "virtio-net-pci,netdev=outer"),
            *("-netdev", ",".join(cable)),
            *("-device", f"virtio-net-pci,netdev=cable,mac=52:54:00:00:01:{self._number:02x}"),
        ]


def _reserve_port() -> socket.socket:
    """Bind a port without listening: QEMU can use it, and no other server gets it in an outage."""
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    return reservation

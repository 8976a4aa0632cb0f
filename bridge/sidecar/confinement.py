"""Finds out whether `userns-remap` or SELinux keeps the stack's proxy from the engine's socket.

`docker stack deploy` can exempt a service from neither, so only the machine's owner can help.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from bridge.encode import shell
from bridge.sidecar.engine import Json

PAGE = "docs/how-to/run-on-other-hosts.md"


@dataclass(frozen=True, slots=True)
class EngineSecurityOptions:
    """The limits that an engine puts on every task.

    Attributes:
        root: The machine's user and group ids of a container's root.
    """

    root: tuple[int, int] = (0, 0)
    selinux: bool = False

    @classmethod
    def of(cls, info: Json) -> EngineSecurityOptions:
        """Read an engine's ``/info``."""
        names = {option.partition(",")[0] for option in info.get("SecurityOptions") or ()}
        selinux = "name=selinux" in names
        # The engine keeps the data of each mapping in a folder named UID.GID.
        ids = re.search(r"/(\d+)\.(\d+)$", info.get("DockerRootDir", ""))
        if "name=userns" in names and ids:
            return cls((int(ids[1]), int(ids[2])), selinux)
        return cls(selinux=selinux)

    @property
    def uses_userns_remap(self) -> bool:
        """Whether the engine runs with `userns-remap`."""
        return self.root != (0, 0)

    def socket_denied_message(self, socket: str) -> str:
        """Return the message for a proxy that may not open a socket: each cause and its remedy."""
        causes = []
        if self.uses_userns_remap:
            command = shell("chown", str(self.root[0]), socket)
            causes.append(f"with userns-remap it is not root, so run `{command}` on each manager")
        if self.selinux:
            causes.append("SELinux denies that to containers, unless a policy module allows it")
        return (
            f"it may not open {socket}: {'; '.join(causes)}. Or run the bridge with systemd: {PAGE}"
        )

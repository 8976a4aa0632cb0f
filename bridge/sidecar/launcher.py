"""The launcher script, and the settings that it passes to its commands."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from importlib import resources
from pathlib import Path

from bridge import encode
from bridge.runtime.processes import this_host
from bridge.runtime.text_files import read_bytes

FILE_VARIABLES = tuple(
    f"{prefix}_{name}"
    for prefix in ("VAULT", "BAO")
    for name in ("CACERT", "CAPATH", "CLIENT_CERT", "CLIENT_KEY", "TOKEN_PATH", "CONFIG_PATH")
)
"""The variables that name a file or folder, which a command in a container must be able to see."""


MODE = 0o755

PYTHON = "/opt/vault-bridge/bin/python"
"""The interpreter in the bridge's image."""


@dataclass(frozen=True, slots=True)
class Launcher:
    """The script that runs commands for one stack.

    Attributes:
        stack: The stack's name in the swarm.
        image: The image that commands run in while nothing is deployed.
    """

    config: Path
    stack_file: Path
    stack: str
    image: str

    @classmethod
    def of(cls, environ: Mapping[str, str]) -> Launcher:
        """Return the launcher that started this command."""
        files = Path(environ["BRIDGE_STACK_CONFIG"]), Path(environ["BRIDGE_STACK_FILE"])
        return cls(*files, environ["BRIDGE_STACK"], environ["BRIDGE_IMAGE"])

    @property
    def file(self) -> Path:
        """The script's path. Each configuration in a folder has its own launcher."""
        stem = self.config.stem
        return self.config.with_name("vault-bridge" if stem == "bridge" else f"vault-bridge-{stem}")

    @property
    def digest_file(self) -> Path:
        """The file with the digest of the files that this folder deployed last."""
        return self.stack_file.with_suffix(".deployed")

    def read_deployed_digest(self) -> str:
        """Return the digest in that file; empty if it cannot be read."""
        try:
            return read_bytes(self.digest_file).decode(errors="replace").strip()
        except OSError:
            return ""

    @property
    def host_and_folder(self) -> str:
        """The machine and the folder, as in ``manager-1:/etc/vault-bridge``."""
        return f"{this_host()}:{self.stack_file.parent}"

    @property
    def service(self) -> str:
        """The name of the bridges' service."""
        return f"{self.stack}_bridge"

    def text(self) -> str:
        """Return the script."""
        values = {
            "folder": str(self.config.absolute().parent),
            "config": self.config.name,
            "stack_file": self.stack_file.name,
            "stack": self.stack,
            "image": self.image,
            "vault_files": f"^({'|'.join(FILE_VARIABLES)})$",
        }
        template = resources.files("bridge.sidecar").joinpath("launcher.sh").read_text("utf-8")
        return re.sub(r"@(\w+)@", lambda match: encode.shell(values[match[1]]), template)

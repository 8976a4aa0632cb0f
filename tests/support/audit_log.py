"""A Vault whose audit log counts the requests that it gets."""

import json
from pathlib import Path

from bridge.model.text.times import parse_seconds
from tests.support.vault import Json, VaultServer

_DEVICE = 'audit "file" "file" {{\n  options {{\n    file_path = "{file}"\n  }}\n}}\n'


class AuditedVault(VaultServer):
    """A server with a file audit device."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / "audit.log"
        super().__init__(folder, more=_DEVICE.format(file=self._file))

    def start(self) -> None:
        """Start it. OpenBao takes the device only from its file, and Vault only from the API."""
        super().start()
        if not self.get("sys/audit"):
            self.put("sys/audit/file", type="file", options={"file_path": str(self._file)})

    def requests(self, since: float, until: float) -> list[Json]:
        """Return the entries of the requests between two times, in seconds since the epoch."""
        lines = self._file.read_text().rpartition("\n")[0].splitlines()
        entries = (entry for entry in map(json.loads, lines) if entry["type"] == "request")
        return [entry for entry in entries if since <= parse_seconds(entry.get("time", "")) < until]

"""An operator's shell on a stand-in host, and the check that it leaves nothing behind."""

import json
import sys
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from tests.host.stand_in import StandInHost, State
from tests.support.processes import eventually

MAKE = f"make VENV={Path(sys.prefix)}"

_CLOSED_PORT = "http://127.0.0.1:9"
SHELL_OF_AN_OPERATOR = {
    "BAO_ADDR": _CLOSED_PORT,
    "VAULT_NAMESPACE": "production",
    "VAULT_CACERT": "/nowhere.pem",
    "PGHOSTADDR": "127.0.0.9",
    "PGDATABASE": "production",
    "DOCKER_TLS_VERIFY": "1",
    "DOCKER_DRIVER": "zfs",
    "http_proxy": _CLOSED_PORT,
    "HTTP_PROXY": _CLOSED_PORT,
}
"""Variables with which a private server or its client fails, if it heeds them."""


def assert_returns_to(host: StandInHost, before: State) -> None:
    """What a killed command leaves is removed a moment later."""
    with suppress(TimeoutError):
        eventually(lambda: host.state() == before, 60)
    after = asdict(host.state())
    changes = {part: sorted(lines ^ after[part]) for part, lines in asdict(before).items()}
    assert not any(changes.values()), json.dumps(changes, indent=1)

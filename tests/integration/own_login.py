"""What `check` and the metrics say about the bridge's own login."""

from contextlib import closing
from http.client import HTTPConnection
from typing import Any

from tests.support.lab import Lab


def vault_findings(lab: Lab, code: int = 0) -> list[dict[str, Any]]:
    return [f for f in lab.json("check", code=code)["findings"] if f["where"] == "vault"]


def metrics_at(port: int) -> str:
    with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()

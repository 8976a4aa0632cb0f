"""Reverse proxies that serve Vault below a path prefix."""

import socket
from pathlib import Path

from tests.support.processes import Server, free_port
from tests.support.proxy import Answer, Exchange, Hook, Phase
from tests.support.requirements import HAPROXY
from tests.support.vault import VaultServer

_RULES = """\
defaults
  mode http
  timeout connect 10s
  timeout client 2m
  timeout server 2m
listen vault
  bind 127.0.0.1:{port} ssl crt {pem}
  http-request return status 404 unless {{ path_beg {prefix}/ }}
  http-request replace-path {prefix}(/.*) \\1
  server vault {vault} ssl ca-file {ca}
"""


class ReverseProxy:
    """HAProxy with TLS on both sides, on the loopback address.

    Args:
        folder: For its files; created here.
        tls: Files of its certificate and key.
        ca: The CA of Vault's certificate.
    """

    def __init__(
        self, folder: Path, vault: VaultServer, prefix: str, tls: tuple[Path, Path], ca: Path
    ) -> None:
        folder.mkdir()
        self.port = free_port()
        pem, rules = folder / "tls.pem", folder / "haproxy.cfg"
        pem.write_text("".join(file.read_text() for file in tls))
        server = vault.address.removeprefix("https://")
        rules.write_text(_RULES.format(port=self.port, pem=pem, prefix=prefix, vault=server, ca=ca))
        self._server = Server([HAPROXY, "-db", "-f", str(rules)], folder / "log", {})
        self._server.wait_until(self._listens)

    def _listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def close(self) -> None:
        """Stop it."""
        self._server.kill()


def strip_prefix(prefix: str) -> Hook:
    """Return a hook for a ``Proxy`` that removes the prefix, and refuses a request without it."""

    def hook(exchange: Exchange, phase: Phase) -> None:
        if phase != Phase.BEFORE:
            return
        if not exchange.path.startswith(f"{prefix}/"):
            raise Answer(404, b"no such location", "text/plain")
        exchange.path = exchange.path.removeprefix(prefix)

    return hook

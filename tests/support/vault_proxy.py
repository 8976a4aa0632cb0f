"""A private `vault proxy` or `vault agent` in front of a test's Vault."""

import json
import os
import socket
import uuid
from pathlib import Path
from typing import Any

from tests.support.processes import Server, free_port
from tests.support.requirements import vault_binary
from tests.support.vault import VaultServer


class VaultProxy:
    """Listens with TLS.

    Args:
        tls: Files of its certificate and key, and of the CA, which is Vault's too.
        auto_auth: Its `use_auto_auth_token`; that token has ``policy``, and is written to ``sink``.
    """

    def __init__(
        self,
        folder: Path,
        vault: VaultServer,
        tls: tuple[Path, Path, Path],
        *,
        program: str = "proxy",
        cache: bool = True,
        auto_auth: bool | str = False,
        policy: str = "default",
        retries: bool = True,
    ) -> None:
        folder.mkdir()
        self._port = free_port()
        self.address = f"https://127.0.0.1:{self._port}"
        self.sink = folder / "token"
        listener = {
            "address": f"127.0.0.1:{self._port}",
            "tls_cert_file": tls[0],
            "tls_key_file": tls[1],
            "require_request_header": True,
        }
        config: dict[str, Any] = {
            "vault": {"address": vault.address, "ca_cert": tls[2]},
            "listener": [{"tcp": listener}],
            "api_proxy": {"use_auto_auth_token": auto_auth},
        }
        if not retries:
            config["vault"]["retry"] = {"num_retries": -1}
        if cache:
            config["cache"] = {}
        if auto_auth:
            mount, files = f"proxy-{uuid.uuid4().hex}", {}
            ids = vault.make_approle(mount, policy)
            for name, text in zip(("role_id", "secret_id"), ids, strict=True):
                (folder / name).write_text(text)
                files[f"{name}_file_path"] = folder / name
            config["auto_auth"] = {
                "method": [{"type": "approle", "mount_path": f"auth/{mount}", "config": files}],
                "sink": [{"type": "file", "config": {"path": self.sink}}],
            }
        (folder / "config.json").write_text(json.dumps(config, default=str))
        command = [str(vault_binary()), program, f"-config={folder / 'config.json'}"]
        environ = {"HOME": str(folder), "PATH": os.environ["PATH"]}
        self._server = Server(command, folder / "log", environ)
        self._server.wait_until(lambda: self._listens() and (not auto_auth or self.sink.exists()))

    def _listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self._port)) == 0

    def close(self) -> None:
        """Stop it."""
        self._server.kill()

"""The first commands that a user runs give advice that can be followed, and no log lines."""

import socket
import ssl
import threading
from contextlib import suppress
from importlib import import_module

from click.testing import CliRunner

from bridge.cli import cli
from bridge.errors import BridgeError
from tests.support.certificates import Authority

ENVIRON = dict.fromkeys(("VAULT_ADDR", "VAULT_NAMESPACE", "VAULT_CACERT", "DOCKER_HOST"))


def run(folder, *arguments):
    words = ["-c", str(folder / "bridge.yaml"), *arguments]
    return CliRunner().invoke(cli, words, env=ENVIRON | {"ADMIN": "token"})


def test_init_advises_its_own_option_for_an_untrusted_ca(tmp_path):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*Authority(tmp_path / "ca").issue("vault"))

    def shake_hands(server):
        with suppress(OSError), server.accept()[0] as connection:
            context.wrap_socket(connection, server_side=True).close()

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=shake_hands, args=(server,), daemon=True).start()
        address = f"https://127.0.0.1:{server.getsockname()[1]}"
        result = run(tmp_path, "init", "--address", address, "--apply", "--admin-token-env=ADMIN")
    assert isinstance(result.exception, BridgeError), result.output
    assert str(result.exception).endswith("give the file of its CA with --ca")


def test_a_command_that_only_reads_logs_no_warning_of_the_configuration(tmp_path, monkeypatch):
    monkeypatch.setattr(import_module("bridge.cli.policy"), "_read_swarm", lambda _: None)
    assert run(tmp_path, "init", "--address", "http://vault.example.net").exit_code == 0
    result = run(tmp_path, "policy")
    assert (result.exit_code, result.stderr) == (0, "")

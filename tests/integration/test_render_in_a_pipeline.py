"""`render` on a machine that has only access to the engine."""

import json
import shutil
import socket
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from bridge.cli.shared import DEFAULT_CONFIG
from bridge.model.stored.alias import alias_labels
from tests.support.certificates import Authority
from tests.support.images import docker
from tests.support.lab import Lab
from tests.support.ssh import SshServer
from tests.support.swarm import IMAGE

pytestmark = [
    pytest.mark.delivery,
    pytest.mark.skipif(Path(DEFAULT_CONFIG).exists(), reason="this machine has a configuration"),
]


def render(lab: Lab, *arguments: str, code: int = 0, **environ: str) -> str:
    result = subprocess.run(
        [sys.executable, "-m", "bridge", "render", *arguments],
        env=lab.environ(**{"DOCKER_HOST": lab.swarm.host, "VAULT_ADDR": "no address", **environ}),
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == code, result.stderr
    return result.stdout


def mirror(lab: Lab, name: str) -> None:
    lab.secret(name, {})
    lab.rotate(name)
    lab.sync()


def test_labels_give_the_same_names_as_the_configuration(lab: Lab) -> None:
    lab.secret("pair", {}, files={"user": {"field": "user"}, "pw": {"field": "password"}})
    lab.rotate("pair", user="shop")
    mirror(lab, "db")
    mirror(lab, "db")
    for form in (["--env"], ["--json"], []):
        printed = render(lab, "--instance", lab.name("bridge"), *form)
        assert sorted(printed.replace(",", "").splitlines()) == sorted(
            lab.cli("render", *form).replace(",", "").splitlines()
        )
    render(lab, "--instance", "misspelled", code=3)
    render(lab, "-c", str(lab.folder / "missing.yaml"), code=2)


def test_a_stack_takes_secrets_of_two_instances(lab: Lab) -> None:
    mirror(lab, "db")
    lab.remove_from_config("db")
    lab.settings(instance=lab.name("other"))
    mirror(lab, "key")
    secrets = {key: {"external": True, "name": lab.name(f"{key}_v9")} for key in ("db", "key", "x")}
    stack = lab.folder / "stack.yml"
    stack.write_text(json.dumps({"services": {"web": {"secrets": [*secrets]}}, "secrets": secrets}))
    names = json.loads(render(lab, "--json", str(stack)))["secrets"]
    assert names == {"db": lab.name("db_v1"), "key": lab.name("key_v1")}


def test_a_configuration_needs_no_vault(lab: Lab) -> None:
    mirror(lab, "db")
    config = lab.folder / "pipeline.yaml"
    kv = {"mount": lab.mount, "path": "db", "field": "password"}
    role = {"database": {"mount": "database", "role": "shop"}, "format": "json"}
    secrets = {lab.name("db"): {"kv": kv}, "login": role}
    config.write_text(json.dumps({"instance": lab.name("bridge"), "secrets": secrets}))
    assert json.loads(render(lab, "-c", str(config), "--json", code=3)) == {
        "secrets": {lab.name("db"): lab.name("db_v1")},
        "absent": ["login"],
    }


def test_a_key_that_names_an_alias_is_not_overridden(lab: Lab) -> None:
    mirror(lab, "db")
    (version,) = [s for s in lab.swarm.call("GET", "/secrets") if lab.prefix in s["Spec"]["Name"]]
    labels = alias_labels(lab.name("bridge"), lab.name("db"), "", version["ID"])
    alias = {"Name": lab.name("db"), "Data": "eA==", "Labels": labels}
    lab.swarm.call("POST", "/secrets/create", alias)
    service = {"image": IMAGE, "secrets": [lab.name("db")], "deploy": {"replicas": 0}}
    stack, override = lab.folder / "stack.yml", lab.folder / "secrets.yml"
    secrets = {lab.name("db"): {"external": True}}
    stack.write_text(json.dumps({"version": "3.8", "services": {"a": service}, "secrets": secrets}))
    override.write_text(render(lab, str(stack)))
    files = ["-c", str(stack), "-c", str(override)]
    docker(lab.swarm, "stack", "deploy", "--resolve-image", "never", *files, lab.name("shop"))
    assert list(lab.swarm.references(lab.name("shop_a")).values()) == [lab.name("db")]


def test_over_ssh(lab: Lab, ssh_server: SshServer) -> None:
    mirror(lab, "db")
    host = ssh_server.address(lab.swarm.host.removeprefix("unix://"))
    assert lab.name("db_v1") in render(lab, DOCKER_HOST=host, PATH=ssh_server.client())


def test_over_tls(lab: Lab) -> None:
    mirror(lab, "db")
    authority = Authority(lab.folder / "tls")
    certificate, key = authority.issue("cert")
    shutil.copyfile(key, key.with_name("key.pem"))
    with _tls_proxy(lab.swarm.host, authority) as host:
        tls = {"DOCKER_TLS_VERIFY": "1", "DOCKER_CERT_PATH": str(certificate.parent)}
        assert lab.name("db_v1") in render(lab, DOCKER_HOST=host, **tls)
        render(lab, DOCKER_HOST=host, code=2)  # never in clear text


@contextmanager
def _tls_proxy(engine: str, authority: Authority) -> Iterator[str]:
    """Serve an engine's socket on the loopback, to clients with a certificate."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.file)
    context.verify_mode = ssl.CERT_REQUIRED
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.load_cert_chain(*authority.issue("engine"))

    def copy(source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError), sink:
            while piece := source.recv(65536):
                sink.sendall(piece)

    def serve() -> None:
        with suppress(OSError):
            while True:
                client = context.wrap_socket(listening.accept()[0], server_side=True)
                server = socket.socket(socket.AF_UNIX)
                server.connect(engine.removeprefix("unix://"))
                for pair in ((client, server), (server, client)):
                    threading.Thread(target=copy, args=pair, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listening:
        threading.Thread(target=serve, daemon=True).start()
        yield f"tcp://127.0.0.1:{listening.getsockname()[1]}"
        listening.shutdown(socket.SHUT_RDWR)

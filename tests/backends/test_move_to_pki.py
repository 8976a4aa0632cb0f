"""A stack with a hand-made pair moves to `pki`, while a client verifies each handshake."""

import ssl
import subprocess
from functools import partial
from pathlib import Path

import pytest
import yaml
from cryptography import x509

from tests.backends.nginx import MACHINE, NGINX, accepts
from tests.integration.pki_engine import new_issuer, pki, pki_section  # noqa: F401
from tests.support.granted import grant
from tests.support.holders import GATE, Files, Holders, Load
from tests.support.processes import eventually
from tests.support.swarm import IMAGE, PrivateSwarm

pytestmark = pytest.mark.backends

NAME, FURTHER = "www.shop.test", "api.shop.test"
PAIR = {"cert": "site.crt", "key": "site.key"}


class Shop(Holders):
    """The stack ``shop``, whose nginx has two hand-made secrets."""

    def __init__(self, lab) -> None:
        self._lab, self._swarm, self._replicas = lab, lab.swarm, 2
        self.name = lab.name("shop_web")
        (lab.folder / "gate").mkdir()
        (lab.folder / "gate/nginx.conf").write_text(NGINX)
        volumes = [f"{path}:{path}:ro" for path in MACHINE if Path(path).exists()]
        web = {
            "image": IMAGE,
            "command": ["/usr/sbin/nginx", "-e", "stderr", "-c", f"{GATE}/nginx.conf"],
            "volumes": [*volumes, f"{lab.folder}/gate:{GATE}"],
            "healthcheck": {"test": "[ -S /tmp/https ]", "interval": "1s", "retries": 300},
            "deploy": {"endpoint_mode": "dnsrr", "replicas": 2, "update_config": {"monitor": "1s"}},
            "secrets": [{"source": key, "target": target} for target, key in PAIR.items()],
        }
        secrets = {key: {"external": True, "name": lab.name(key)} for key in PAIR.values()}
        self.file = lab.folder / "stack.yml"
        stack = {"version": "3.8", "services": {"web": web}, "secrets": secrets}
        self.file.write_text(yaml.safe_dump(stack))

    def deploy(self, *overrides: Path) -> None:
        files = (f"-c={file}" for file in (self.file, *overrides))
        command = ["docker", "stack", "deploy", "--resolve-image=never", *files]
        environ = self._lab.environ(DOCKER_HOST=self._swarm.host)
        subprocess.run([*command, self._lab.name("shop")], env=environ, check=True)


class Move:
    """The stack on a hand-made pair, two issuers, and a client that trusts both."""

    def __init__(self, lab, mount: str) -> None:
        self._lab, self._mount = lab, mount
        new_issuer(lab, mount, "second")
        lab.vault.put(f"{mount}/config/issuers", default="first")
        roots = (lab.vault.get(f"{mount}/issuer/{name}") for name in ("first", "second"))
        trusted = "\n".join(root["certificate"] for root in roots)
        self._client = ssl.create_default_context(cadata=trusted)
        by_hand = lab.vault.put(f"{mount}/issue/web", common_name=NAME)["data"]
        lab.swarm.create_secret(lab.name("site.crt"), by_hand["certificate"].encode())
        lab.swarm.create_secret(lab.name("site.key"), by_hand["private_key"].encode())
        self.shop = shop = Shop(lab)
        shop.deploy()
        eventually(lambda: len(shop.tasks()) == 2)
        self.load = Load(shop, partial(accepts, lab, shop, context=self._client, name=NAME), 0.05)

    def configure(self, keys, **more) -> None:
        """Write the secret, with further ``keys`` for each hand-made name."""
        fields = {"cert": "certificate", "key": "private_key"}
        files = {f: {"field": fields[f], **keys(self._lab.name(name))} for f, name in PAIR.items()}
        self._lab.issued("tls", {"shop_web": {}}, pki=pki_section(self._mount, **more), files=files)

    def sync(self) -> Files:
        """Sync, and return the files of all tasks once the client has accepted them."""
        self._lab.cli("check")
        self._lab.cli("sync")
        held = self.shop.held()
        self.load.wait_for(held, 10)
        self._lab.canaries.append(held["key"].splitlines()[1])
        return held

    def gain_a_name_and_change_the_issuer(self, keys) -> Files:
        self.configure(keys, alt_names=[FURTHER])
        self.sync()
        assert accepts(self._lab, self.shop, self.shop.tasks()[0], self._client, FURTHER)
        self._lab.vault.put(f"{self._mount}/config/issuers", default="second")
        held = self.sync()
        served = x509.load_pem_x509_certificate(held["cert"].encode())
        assert served.issuer.rfc4514_string() == "CN=second"
        return held


@pytest.fixture
def move(lab, require, pki, record_property):  # noqa: F811
    require("nginx")
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the tasks see this machine's files, which needs a private engine")
    migration = Move(lab, pki)
    try:
        migration.load.wait_for(migration.shop.held(), 10)
        yield migration
    finally:
        migration.load.stop()
    assert not migration.load.failures
    record_property("handshakes", len(migration.load.accepted))


def test_with_former_names_and_render(lab, move):
    def keys(name):
        return {"adopt_names": [name]}

    shop, by_hand = move.shop, move.shop.held()
    move.configure(keys)
    grant(lab)
    assert move.sync() != by_hand
    newest = move.gain_a_name_and_change_the_issuer(keys)

    tasks = {task.id for task in shop.tasks()}
    (lab.folder / "versions.yml").write_text(lab.cli("render", str(shop.file)))
    shop.deploy(lab.folder / "versions.yml")
    assert move.sync() == newest
    assert {task.id for task in shop.tasks()} == tasks

    shop.deploy()  # the old pair comes back, and is replaced again
    assert lab.swarm.references(shop.name) == {f: lab.name(key) for f, key in PAIR.items()}
    assert move.sync() == newest


def test_with_aliases_and_the_unchanged_stack(lab, move):
    def keys(name):
        return {"alias": name}

    shop, by_hand = move.shop, move.shop.held()
    move.configure(keys)
    grant(lab)
    discard = [f"--discard={lab.name(key)}" for key in PAIR.values()]
    lab.cli("adopt", lab.name("tls"), *discard)
    assert move.sync() != by_hand
    newest = move.gain_a_name_and_change_the_issuer(keys)

    tasks = {task.id for task in shop.tasks()}
    shop.deploy()
    eventually(lambda: len({task.id for task in shop.tasks()} - tasks) == 2)
    assert move.sync() == newest
    assert lab.swarm.references(shop.name) == {f: lab.name(key) for f, key in PAIR.items()}

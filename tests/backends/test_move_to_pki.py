"""A stack with a hand-made pair moves to `pki`, while a client verifies each handshake."""

from __future__ import annotations

import ssl
import subprocess
from functools import partial
from pathlib import Path

import pytest
import yaml
from cryptography import x509

from tests.backends.test_certificates import _MACHINE, _NGINX, accepts
from tests.integration.test_certificates import _new_issuer, _section, pki  # noqa: F401
from tests.support.granted import grant
from tests.support.holders import GATE, Holders, Load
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
        (lab.folder / "gate/nginx.conf").write_text(_NGINX)
        volumes = [f"{path}:{path}:ro" for path in _MACHINE if Path(path).exists()]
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
        words = ["docker", "stack", "deploy", "--resolve-image=never", *files]
        environ = self._lab.environ(DOCKER_HOST=self._swarm.host)
        subprocess.run([*words, self._lab.name("shop")], env=environ, check=True)


def test_it_moves_gains_a_name_changes_its_issuer_and_is_deployed_again(
    lab,
    require,
    pki,  # noqa: F811
    record_property,
):
    require("nginx")
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the tasks see this machine's files, which needs a private engine")
    _new_issuer(lab, pki, "second")
    lab.vault.put(f"{pki}/config/issuers", default="first")
    roots = (lab.vault.get(f"{pki}/issuer/{name}")["certificate"] for name in ("first", "second"))
    client = ssl.create_default_context(cadata="\n".join(roots))
    by_hand = lab.vault.put(f"{pki}/issue/web", common_name=NAME)["data"]
    lab.swarm.create_secret(lab.name("site.crt"), by_hand["certificate"].encode())
    lab.swarm.create_secret(lab.name("site.key"), by_hand["private_key"].encode())
    shop = Shop(lab)
    shop.deploy()
    eventually(lambda: len(shop.tasks()) == 2)

    def configure(**more):
        files = {
            "cert": {"field": "certificate", "adopt_names": [lab.name("site.crt")]},
            "key": {"field": "private_key", "adopt_names": [lab.name("site.key")]},
        }
        lab.issued("tls", {"shop_web": {}}, pki=_section(pki, **more), files=files)

    def sync_to(version):
        lab.cli("check")
        lab.cli("sync")
        assert lab.swarm.references(shop.name) == {f: lab.name(f"tls_{f}_v{version}") for f in PAIR}
        load.wait_for(shop.held(), 10)
        lab.canaries.append(shop.held()["key"].splitlines()[1])

    load = Load(shop, partial(accepts, lab, shop, context=client, name=NAME), 0.05)
    try:
        load.wait_for(shop.held(), 10)
        configure()
        grant(lab)
        sync_to(1)
        configure(alt_names=[FURTHER])
        sync_to(2)
        assert accepts(lab, shop, shop.tasks()[0], client, FURTHER)
        lab.vault.put(f"{pki}/config/issuers", default="second")
        sync_to(3)
        served = x509.load_pem_x509_certificate(shop.held()["cert"].encode())
        assert served.issuer.rfc4514_string() == "CN=second"

        tasks = {task.id for task in shop.tasks()}
        (lab.folder / "versions.yml").write_text(lab.cli("render", str(shop.file)))
        shop.deploy(lab.folder / "versions.yml")
        sync_to(3)
        assert {task.id for task in shop.tasks()} == tasks

        shop.deploy()  # the old pair comes back, and is replaced again
        assert lab.swarm.references(shop.name) == {f: lab.name(key) for f, key in PAIR.items()}
        sync_to(3)
    finally:
        load.stop()
    assert not load.failures
    record_property("handshakes", len(load.accepted))

"""The manual's installation beside a Vault that is a service, on a network that only tasks join."""

import json
import re
import tempfile
from contextlib import closing
from pathlib import Path

import pytest

from tests.docs.pages import instead, script_of, sections, steps
from tests.docs.stack_site import CERTIFICATES, EXAMPLE, IMAGE, IN_THE_SWARM, INIT, Site
from tests.support.images import import_bridge
from tests.support.manager import Manager
from tests.support.nodes import MultiNodeSwarm
from tests.support.processes import eventually
from tests.support.requirements import vault_binary

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance, pytest.mark.timeout(1800)]

PAGE = "docs/how-to/vault-in-the-swarm.md"

# The service's name and port do not give it away, so behind the guard only its command does.
_START_VAULT = """
cat > server.hcl <<HCL
storage "raft" {{
  path = "/data"
  performance_multiplier = 1
}}
api_addr = "http://vault:8200"
cluster_addr = "http://127.0.0.1:8201"
listener "tcp" {{
  address = "0.0.0.0:8200"
  tls_disable = true
}}
disable_mlock = true
HCL
docker config create server.hcl server.hcl
docker network create --driver overlay infra
docker service create --detach --no-resolve-image --name infra_store --endpoint-mode dnsrr \
  --network name=infra,alias=vault --publish mode=host,published=8200,target=8200 \
  --mount type=bind,source={binary},target=/bin/vault,readonly --mount source=store,target=/data \
  --config server.hcl --restart-delay 1s --update-monitor 1s \
  busybox:local vault server -config=/server.hcl
"""
_AWAIT_HEALTH = (
    "timeout 300 sh -c 'until busybox wget -SqO- $VAULT_ADDR/v1/sys/health 2>&1 |"
    ' grep -q "HTTP/1.1 {}"; do sleep 1; done\''
)
_AWAIT_SEALED, _AWAIT_ACTIVE = _AWAIT_HEALTH.format("50[13]"), _AWAIT_HEALTH.format(200)


class SiteWithVault(Site):
    """One manager, whose operator reaches Vault only at its published port."""

    def __init__(self, nodes, folder):
        self.nodes, self.folder = nodes, folder
        self.log_in("home", VAULT_ADDR="http://127.0.0.1:8200")
        import_bridge(self.swarm, IMAGE)
        self.sh(_START_VAULT.format(binary=Path(vault_binary()).resolve()) + _AWAIT_SEALED)
        keys = json.loads(self.sh("vault operator init -n 1 -t 1 -format=json"))
        self.key = keys["unseal_keys_hex"][0]
        self.manager.environ["VAULT_TOKEN"] = keys["root_token"]
        self.unseal()
        self.sh("vault secrets enable -path=secret kv-v2")
        self.sh("until vault read secret/config; do sleep 1; done")

    def log_in(self, home, **environ):
        self.swarm = self.nodes.engine("m1")
        self.nodes.show_socket("m1", "/run/docker.sock")
        self.manager = Manager(self.nodes, "m1", self.folder / home, **environ)
        self.sh = self.manager.sh

    def unseal(self):
        self.sh(f"{_AWAIT_SEALED}; vault operator unseal {self.key}; {_AWAIT_ACTIVE}")

    def install(self):
        self.sh(EXAMPLE)
        (options,) = re.findall(r"```text\n(.*)\n```", sections(PAGE)["Install"])
        address = options.partition(" --network")[0]
        for token, code in (("", 2), ("--admin-token-env VAULT_TOKEN", 4)):
            without_network = instead(INIT, {" init ": f" init {address} {token} "})
            assert "--network" in self.sh(without_network, code)
        self.sh(instead(INIT, {" init ": f" init {options} "}))
        self.hurry()
        self.manager.edit("bridge.yml", "interval: 4s", "interval: 12s")  # each starts a program
        self.manager.edit("bridge.yaml", "\nrollout:\n", "\nrollout:\n  bake: 1s\n")

    def restart_engine(self):
        """The manager's /etc is in memory, so its files are carried over."""
        files = self.folder / "files.tar"
        self.sh(f"tar -C / -cf {files} etc/vault-bridge usr/local/bin/vault-bridge")
        self.nodes.kill("m1")
        self.nodes.start("m1")
        self.log_in("second-home", **self.manager.environ)
        self.sh(f"tar -C / -xf {files}")
        self.nodes.wait_ready()

    def configs(self):
        return set(self.sh("docker config ls -q -f name=bridge_bridge_").split())

    def has_leftovers(self):
        return "vault-bridge-command" in self.sh("docker service ls; docker network ls")

    def vaults_certificate(self):
        return self.swarm.references("infra_store").get("cert")


@pytest.fixture
def site(run_directory, stack_can_run):
    folder = Path(tempfile.mkdtemp(dir=run_directory))
    with closing(MultiNodeSwarm(folder / "nodes", managers=1, workers=0)) as nodes:
        site = SiteWithVault(nodes, folder)
        site.install()
        yield site


def test_installation_and_a_restart_of_the_engine(site):
    site.deploy_and_rotate()
    assert not site.has_leftovers()
    bridges = site.bridges()
    site.restart_engine()
    eventually(lambda: len(site.bridges() - bridges) == 2)
    site.sh(_AWAIT_SEALED)
    assert "sealed" in site.sh("vault-bridge check", 4)

    site.unseal()

    site.sh("vault kv put secret/shop/db password=third")
    site.sh("vault-bridge wait secret/shop/db --until unused --assume-tested")
    assert site.file("db_password") == "third"


def test_servers_are_tried_from_the_networks_of_the_stack_file(site):
    def check(code):
        findings = json.loads(site.sh("vault-bridge check --json 2>/dev/null", code))["findings"]
        return {finding["where"]: finding for finding in findings}

    site.manager.edit("bridge.yml", "infra: {", "infra: {name: typo, ")
    assert "no network typo" in site.sh("vault-bridge deploy", 2)
    site.manager.edit("bridge.yml", "name: typo, ", "")
    site.sh("vault-bridge deploy")
    first = site.configs()

    # The running bridges reach Vault, and the next ones would not.
    site.manager.edit("bridge.yml", "[vault, infra]", "[vault]")
    assert "is on infra" in check(4)["vault"]["message"]
    site.manager.edit("bridge.yml", "[vault]", "[vault, infra]")

    site.sh("docker network create --driver overlay data")
    site.sh(
        "docker service create --quiet --no-resolve-image --name db --endpoint-mode dnsrr"
        " --network data busybox:local httpd -f -p 5432"
    )
    entry = "  dsn: {database: {mount: db, role: a}, format: json, precheck: 'postgresql://db/a'}\n"
    site.manager.edit("bridge.yaml", "  db_password:\n", f"{entry}  db_password:\n")
    finding = check(3)["secrets.dsn.precheck"]
    assert finding["level"] == "error"
    assert "is on data" in finding["message"]
    edit = script_of(IN_THE_SWARM, steps(IN_THE_SWARM)[1])
    site.sh(instead(edit, {"[vault": "[vault, infra"}))
    assert check(3)["secrets.dsn.precheck"]["level"] == "ok"  # Vault still lacks the role

    site.manager.edit("bridge.yaml", entry, "# second\n")
    site.sh("vault-bridge deploy")
    assert first < site.configs()  # the previous spec has it
    site.manager.edit("bridge.yaml", "# second", "# third")
    site.sh("vault-bridge deploy")
    assert len(site.configs()) == len(site.configs() - first) == 2

    site.sh("docker service scale --detach bridge_bridge=0")
    eventually(lambda: not site.sh("docker ps -q -f name=bridge_bridge"))
    assert "accepts the bridge's login" in site.sh("vault-bridge check")
    assert not site.has_leftovers()


def test_vault_is_restarted_only_on_request(site):
    site.manager.edit("bridge.yaml", "  bake: 1s\n", "  bake: 1s\n  timeout: 60s\n")
    site.follow(CERTIFICATES, *steps(CERTIFICATES)[:3])
    eventually(lambda: "shop_tls_cert" in site.swarm.secret_names())

    def unseal_task_on(certificate):
        def has_it():
            tasks = site.swarm.call("GET", "/tasks", filters='{"service": ["infra_store"]}')
            live = [t for t in tasks if t["Status"]["State"] in ("starting", "running")]
            return len(live) == 1 and certificate in json.dumps(live[0]["Spec"])

        eventually(has_it)
        site.unseal()

    site.sh(
        "docker service update --detach --secret-add source=shop_tls_cert_v1,target=cert"
        " --health-cmd 'wget -qO- 127.0.0.1:8200/v1/sys/health' --health-interval 3s"
        " --health-start-period 1h infra_store"
    )
    unseal_task_on("shop_tls_cert_v1")
    site.swarm.wait_running("infra_store", 1)
    for command in ("check", "deploy --dry-run"):
        assert "infra_store: RestartUnsafe" in site.sh(f"vault-bridge {command}")

    site.sh("vault-bridge rotate shop_tls")
    site.sh("until vault-bridge status shop_tls | grep RestartUnsafe; do sleep 5; done")
    assert site.vaults_certificate() == "shop_tls_cert_v1"

    site.sh("vault-bridge approve shop_tls")
    unseal_task_on("shop_tls_cert_v2")
    site.sh("until vault-bridge status shop_tls | grep Synced; do sleep 5; done")
    assert site.refusals() == []

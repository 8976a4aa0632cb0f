"""The README's installation outlasts the removal of all that Docker calls unused, under logins."""

import json
import tempfile
import time
import uuid
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from psycopg.sql import SQL, Identifier, Literal

from tests.docs.stack_site import APPLY, Site
from tests.support.logins import HEALTH, LoginLoad
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance, pytest.mark.timeout(2400)]

TTL = 90
SLOW = 400
SECRETS = """\
  login: {kv: {mount: secret, path: shop/login}, format: json, alias: true}
  dsn: {database: {mount: MOUNT, role: shop}, format: json, alias: true, lease: {grace: 2s}}
  tls:
    pki: {mount: pki, role: web, common_name: shop.test, revoke: true}
    files: {cert: {field: certificate}, key: {field: private_key}}
    alias: true
    lease: {grace: 2s}
"""
SERVICES = {"kv": ["login"], "dynamic": ["dsn", "tls_cert", "tls_key"]}
"""The aliases of each service. It logs in with the first."""

ALIASES = {alias for aliases in SERVICES.values() for alias in aliases}
EXITING = {
    name: {
        "image": IMAGE,
        "command": command,
        "secrets": ["dsn"],
        "stop_grace_period": "1s",
        "deploy": {"endpoint_mode": "dnsrr", "restart_policy": {"condition": restart}},
    }
    for name, command, restart in (("migration", "true", "none"), ("worker", "sleep 20", "any"))
}
CLEAN_UP = """
docker secret rm $(docker secret ls -q) || true
docker config rm $(docker config ls -q) || true
"""


class Shop(Site):
    """A KV value, a dynamic role and a certificate. No entry lists its services."""

    def open(self):
        self.init()
        self.database.role("shop", default_ttl=f"{TTL}s")
        self.vault.put("sys/mounts/pki", type="pki", config={"max_lease_ttl": "100h"})
        self.vault.put("pki/root/generate/internal", common_name="ca", ttl="99h", key_type="ec")
        self.vault.put("pki/roles/web", allow_any_name=True, key_type="ec", ttl="10h")
        self.write_login()
        entries = SECRETS.replace("MOUNT", self.database.mount)
        self.manager.edit("bridge.yaml", "# custody: {}", "custody: {}")
        self.manager.edit("bridge.yaml", "  db_password:\n", f"{entries}  db_password:\n")
        kinds = "\nrollout:\n  services:\n    shop_worker: {kind: worker}\n"
        self.manager.edit("bridge.yaml", "\nrollout:\n", kinds)
        # `check` refuses a TTL that is short enough for a test.
        self.sh(APPLY.replace("vault-bridge deploy", "vault-bridge deploy --yes --force"))
        eventually(lambda: self.swarm.secret_names() >= ALIASES, SLOW)
        self.loads = {name: self._load(name, aliases[0]) for name, aliases in SERVICES.items()}
        stack = {
            "version": "3.8",
            "services": {name: self._service(name) for name in SERVICES} | EXITING,
            "secrets": {alias: {"external": True} for alias in ALIASES},
        }
        (self.manager.home / "shop.yml").write_text(yaml.safe_dump(stack))

    def _load(self, name, target):
        lab, postgres = SimpleNamespace(folder=self.folder), self.database.postgres
        return LoginLoad(
            lab, postgres, self.database, name, secret="", target=target, pause=1, create=False
        )

    def _service(self, name):
        load = self.loads[name]
        modes = {True: "ro", False: "rw"}
        return {
            "image": IMAGE,
            "command": load.command,
            "environment": {"TASK": "{{.Task.ID}}"},
            "volumes": [f"{m['Source']}:{m['Target']}:{modes[m['ReadOnly']]}" for m in load.mounts],
            "secrets": SERVICES[name],
            "healthcheck": {
                "test": HEALTH["Test"],
                "interval": "1s",
                "timeout": "90s",
                "retries": 60,
            },
            "stop_grace_period": "1s",
            "deploy": {
                "endpoint_mode": "dnsrr",
                "update_config": {"order": "start-first", "failure_action": "rollback"},
            },
        }

    def write_login(self):
        user, password = f"kv-{uuid.uuid4().hex[:8]}", uuid.uuid4().hex
        create = SQL("create role {} login password {}")
        self.database.postgres.execute(create.format(Identifier(user), Literal(password)))
        self.vault.write("secret", "shop/login", username=user, password=password)

    def tasks(self):
        return [task for name in SERVICES for task in self.swarm.tasks(f"shop_{name}")]

    def in_tasks(self):
        specs = (task["Spec"]["ContainerSpec"] for task in self.tasks())
        return sorted(ref["SecretName"] for spec in specs for ref in spec["Secrets"])

    def status(self):
        printed = self.sh("vault-bridge status --json 2>/dev/null || true")
        return {secret["name"]: secret for secret in json.loads(printed)["secrets"]}

    def settle(self, names):
        wanted = sorted(names)
        eventually(lambda: self.in_tasks() == wanted, SLOW)
        eventually(lambda: {s["state"] for s in self.status().values()} == {"Synced"}, SLOW)

    def valid_certificates(self):
        serials = self.vault.call("LIST", "pki/certs")["data"]["keys"]
        certificates = (self.vault.get(f"pki/cert/{serial}") for serial in serials)
        return {each["certificate"].strip() for each in certificates if not each["revocation_time"]}

    def nothing_is_left_over(self):
        user = json.loads(self.swarm.read("shop_dynamic", "dsn")[0])["username"]
        eventually(lambda: self.database.users() == {user}, SLOW)
        root = self.vault.get("pki/cert/ca")["certificate"].strip()
        served = self.swarm.read("shop_dynamic", "tls_cert")[0].strip()
        eventually(lambda: self.valid_certificates() == {root, served}, SLOW)


def test_no_login_is_refused_and_no_user_left_over(run_directory, postgres, stack_can_run):
    with ExitStack() as exit_stack:
        shop = Shop(exit_stack, Path(tempfile.mkdtemp(dir=run_directory)), 1, postgres)
        shop.open()
        for version, is_stopped in ((2, False), (3, True)):
            shop.sh("docker stack deploy --resolve-image never -c shop.yml shop")
            shop.settle(ALIASES)
            tasks = {task["ID"] for task in shop.tasks()}

            if is_stopped:
                shop.sh("docker service scale --detach bridge_bridge=0")
                eventually(lambda: not shop.sh("docker ps -qf name=bridge_bridge"))
            shop.sh(CLEAN_UP)
            assert not [name for name in shop.swarm.secret_names() if name.startswith("dsn_v")]
            shop.sh("docker service scale --detach bridge_bridge=2")
            time.sleep(2 * TTL)

            assert {task["ID"] for task in shop.tasks()} == tasks
            assert shop.status()["dsn"]["reason"] == "StateLost"
            shop.sh("vault-bridge resume")
            assert f"dsn_v{version - 1}" in shop.status()["dsn"]["message"]
            shop.write_login()
            shop.sh("vault-bridge rotate dsn; vault-bridge rotate tls")
            shop.settle(f"{alias}_v{version}" for alias in ALIASES)
            shop.nothing_is_left_over()

        for name, load in shop.loads.items():
            print(f"{name}: {load.totals()}")
            assert len(load.users_seen()) == 3
            assert load.refusals() == []
        assert shop.refusals() == []

"""Secrets leave the README's installation: previews, a renamed entry, and the last leased one."""

import json
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.docs.pages import blocks, for_a_test, instead, script_of, sections
from tests.docs.stack_site import ADD, APPLY, Site
from tests.support.processes import eventually

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance, pytest.mark.timeout(2400)]

SLOW = 400
PREVIEWS = ("pr_1", "pr_2", "pr_3")
TREE = (
    "{kv: {mount: secret, prefix: previews/}, name: 'pr_{path}', field: key, alias: true,"
    " mirror: always}"
)


class Shop(Site):
    def open(self):
        self.init()
        self.database.role("shop", default_ttl="72h", max_ttl="720h")
        role = f"{{mount: {self.database.mount}, role: shop}}"
        self.entry = f"  db: {{database: {role}, format: json, lease: {{grace: 1s}}}}\n"
        self.manager.edit("bridge.yaml", "# custody: {}", "custody: {}")
        self.manager.edit("bridge.yaml", "  db_password:\n", f"{self.entry}  db_password:\n")
        self.manager.edit("bridge.yaml", "\nrollout:\n", f"\ntrees: [{TREE}]\nrollout:\n")
        for name in PREVIEWS:
            self.vault.write("secret", f"previews/{name[-1]}", key=name)
        self.follow(ADD, "1. Write the value", "2. Configure the bridge")
        self.sh(APPLY)
        eventually(lambda: self.swarm.secret_names() >= {"db_v1", *PREVIEWS}, SLOW)

    def reasons(self):
        status = json.loads(self.sh("vault-bridge status --json 2>/dev/null || true"))
        return {secret["name"]: secret["reason"] for secret in status["secrets"]}

    def previews_come_and_go(self):
        self.swarm.create_service("reports", replicas=1, secrets=[("db_v1", "db")])
        for name in PREVIEWS:
            self.swarm.create_service(name, replicas=1, secrets=[(name, "key")])
        eventually(lambda: all(map(self.swarm.tasks, PREVIEWS)), SLOW)
        for name in PREVIEWS:
            self.sh(
                f"docker service rm {name}; vault kv metadata delete secret/previews/{name[-1]}"
            )
        eventually(lambda: set(map(self.reasons().get, PREVIEWS)) == {"Unmapped"}, SLOW)
        for option in ("--now", "--revoke-first"):
            (former,) = self.database.users()
            self.sh(f"vault-bridge rotate db {option} --wait=ended")
            assert former not in self.database.users()
        reply = self.sh("vault-bridge forget pr_1")
        assert "only recorded" in reply
        assert "docker secret rm pr_1" in reply
        self.sh("docker secret rm pr_1")
        eventually(lambda: "pr_1_v1" not in self.swarm.secret_names(), SLOW)

    def rename_and_leave_the_alias(self):
        self.sh(for_a_test(blocks(sections("README.md")["Deploy"])[2]))
        self.follow(ADD, "4. Name the alias in the stack file")
        self.wait_for("api_key")
        removal = "docker secret rm api_key"
        self.sh(instead(for_a_test(script_of(ADD, "Rename a secret")), {removal: ""}))
        self.wait_for("shop_key")
        self.sh("vault kv put secret/shop/api key=k-456")
        wait = "vault-bridge wait secret/shop/api --until unused --assume-tested"
        assert removal in self.sh(wait, 3)
        self.sh(removal)
        self.sh(wait)
        assert self.file("api_key") == "k-456"

    def remove_entries(self):
        self.sh("docker service rm reports")
        self.manager.edit("bridge.yaml", self.entry, "")
        self.follow(ADD, "Remove a secret")
        assert set(self.swarm.references("shop_api")) == {"db_password"}
        policy = self.vault.get("sys/policies/acl/swarm-bridge")["policy"]
        self.vault.policy("swarm-bridge", instead(policy, {"sys/leases/": "nothing/"}))
        self.sh("vault-bridge forget db")
        eventually(lambda: self.reasons()["db"] == "RevocationFailed", SLOW)
        for command in ("status", "list", "check"):
            assert "sys/leases/" in self.sh(f"vault-bridge {command}", 3)
        assert self.database.users()
        self.sh("vault-bridge policy --commands | sh")
        eventually(lambda: not self.database.users(), SLOW)
        eventually(lambda: "db" not in self.reasons(), SLOW)
        assert "sys/leases/" not in self.sh("vault-bridge policy")


def test_no_credential_stays_valid_unseen(run_directory, postgres, stack_can_run):
    with ExitStack() as exit_stack:
        shop = Shop(exit_stack, Path(tempfile.mkdtemp(dir=run_directory)), 1, postgres)
        shop.open()
        shop.previews_come_and_go()
        shop.rename_and_leave_the_alias()
        shop.remove_entries()
        assert shop.refusals() == []

"""The documented life of the stack, from `init` to its removal, with only Docker on the manager."""

import json
import shutil
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.docs.pages import script_of
from tests.docs.stack_site import (
    Site,
    site,
)
from tests.support.images import docker
from tests.support.manager import Manager
from tests.support.processes import eventually

__all__ = ["site"]  # fixtures

pytestmark = [pytest.mark.delivery, pytest.mark.timeout(3000)]
OWN = "docs/how-to/rotate-its-own-credential.md"


@pytest.mark.parametrize("managers", [1, pytest.param(3, marks=pytest.mark.acceptance)])
def test_from_set_up_to_uninstall(site, managers):
    """The README, the database page and the certificate page in a row, and the stack's life."""
    site = site(managers)
    site.set_up("--publish")
    assert "service shop_api" in {line["object"] for line in site.guards_log("guard_allowed")}
    site.sh("cp -r /etc/vault-bridge /etc/stale")
    site.rotate_database_credentials()
    site.add_kv_and_forget_to_deploy()
    site.renew_certificates_and_finish_kv()
    site.deploy_a_stale_copy()
    site.deploy_bad_files()
    site.open_page()
    site.check_without_root()
    site.roll_back()
    assert site.refusals() == []
    site.update_image()
    for node in site.nodes.names[1:]:  # one of three has no bridge
        other = Manager(site.nodes, node, site.folder / node)
        shutil.copytree(site.manager.file(""), other.file(""))
        assert "accepts the bridge's login" in other.sh("/etc/vault-bridge/vault-bridge check")
    site.uninstall()


def _assert_only_the_shortcuts_are_warned_of(site):
    """The tests shorten the bake, and have no registry that could give the image a digest."""
    lines = site.sh("vault-bridge check").splitlines()
    bake, image = (line for line in lines if line.startswith(("warning", "error")))
    assert "its bake takes 1s" in bake
    assert "no digest pins the image of shop_api." in image


@pytest.mark.acceptance
def test_later_changes(site):
    """Publish the page later, rotate the login, and roll back a stack whose tasks fail."""
    site = site(1)
    site.set_up()
    _assert_only_the_shortcuts_are_warned_of(site)

    site.add(OWN, "Set it up")
    site.sh(script_of(OWN))
    assert (
        len(site.vault.call("LIST", "auth/approle/role/swarm-bridge/secret-id")["data"]["keys"])
        == 1
    )
    site.add_haproxy()
    site.sh(script_of("docs/how-to/status-page.md"))
    assert site.swarm.references("bridge_bridge")["secret_id"] == "vault_secret_id_v2"
    site.open_page()

    before = site.bridges()
    user = '    user: "65532:65532"'  # the bridge's; the guard has another
    site.manager.edit("bridge.yml", user, f"    command: [nonsense]\n{user}")
    assert "Swarm rolled it back" in site.sh("vault-bridge deploy", 5)
    assert site.bridges() == before


@pytest.mark.acceptance
def test_moving_in_and_a_new_ca(site):
    site = site(1)
    site.set_up()
    site.replace_a_user_file_and_a_password_file()
    assert site.refusals() == []
    site.trust_a_new_ca()


@pytest.mark.acceptance
def test_a_secret_of_a_tree_is_adopted_as_advised(site):
    site = site(1)
    site.init()
    site.sh("vault-bridge deploy --yes")
    site.adopt_into_a_tree()


@pytest.mark.acceptance
def test_set_up_with_vault_below_a_path_prefix(site):
    site = site(1)
    with site.reverse_proxy("/vault"):
        site.set_up()
        assert "db_password" in site.sh("vault-bridge list")
        _assert_only_the_shortcuts_are_warned_of(site)


@pytest.mark.acceptance
def test_deploy_advises_systemd_if_all_managers_are_drained(site):
    site = site(1)
    site.run_init()
    site.sh("docker node update --availability drain m1")
    assert "run-with-systemd.md" in site.sh("! vault-bridge deploy --yes")
    assert not site.sh("docker service ls -q")


class GuardedSite(Site):
    """The further steps of a stack with the guard."""

    def hurry(self):
        """Run fewer health checks, each of which starts a program: this test is long."""
        super().hurry()
        self.manager.edit("bridge.yml", "interval: 4s", "interval: 12s")

    def start_shop(self):
        self.sh("vault-bridge deploy --yes")
        eventually(lambda: "db_password" in self.swarm.secret_names())
        self.swarm.create_service("shop_api", secrets=[("db_password", "db_password")])
        eventually(lambda: self.has_mark(1, "good"))

    def guards(self):
        return {task["ID"]: task for task in self.swarm.tasks("bridge_proxy")}

    def release(self, service):
        container = self.swarm.service(service)["Spec"]["TaskTemplate"]["ContainerSpec"]
        return container["Image"], container["Configs"][0]["ConfigID"]

    def is_in_step(self):
        return self.release("bridge_proxy") == self.release("bridge_bridge")

    def has_mark(self, version, mark):
        name = f"db_password_v{version}"
        if name not in self.swarm.secret_names():
            return False
        return f"vault-bridge.{mark}" in self.swarm.secret(name)["Spec"]["Labels"]

    def begin_rollout(self, value, version):
        self.sh(f"vault kv put secret/shop/db password={value}")
        wanted = {"db_password": f"db_password_v{version}"}
        eventually(lambda: self.swarm.references("shop_api") == wanted)

    def end_rollout(self, value, version):
        eventually(lambda: self.has_mark(version, "good"))
        assert self.swarm.read("shop_api", "db_password") == [value] * 2
        version_id = self.swarm.secret(f"db_password_v{version}")["ID"]
        is_switched = json.dumps({"label": [f"vault-bridge.alias_of={version_id}"]})
        eventually(lambda: bool(self.swarm.call("GET", "/secrets", filters=is_switched)))

    def kill_the_leaders_guard_in_a_rollout(self, version):
        status = json.loads(self.sh("vault-bridge status --json 2>/dev/null"))
        node = status["leader"]["host"].partition("/")[0]
        (guard,) = [t for t in self.guards().values() if self.nodes.name_of(t["NodeID"]) == node]
        self.begin_rollout("killed", version)
        docker(self.nodes.engine(node), "kill", guard["Status"]["ContainerStatus"]["ContainerID"])
        self.end_rollout("killed", version)
        assert guard["ID"] not in self.guards()

    def use_the_launcher(self):
        assert "Synced" in self.sh("vault-bridge sync")
        assert "adopt_names" in self.sh("vault-bridge adopt db_password --pattern 'other*'", 2)
        assert self.refusals() == []

    def fail_only_the_bridges(self):
        before = self.release("bridge_proxy")
        broken = '    command: [nonsense]\n    user: "65532:65532"'
        self.manager.edit("bridge.yaml", "bake: 1s", "bake: 2s")
        self.manager.edit("bridge.yml", '    user: "65532:65532"', broken)
        assert "bridge_proxy: rolling back too" in self.sh("vault-bridge deploy", 5)
        assert self.release("bridge_proxy") == self.release("bridge_bridge") == before


@pytest.mark.acceptance
@pytest.mark.parametrize("managers", [1, 3])
def test_life_behind_the_guard(run_directory, postgres, stack_can_run, managers):
    with ExitStack() as exit_stack:
        folder = Path(tempfile.mkdtemp(dir=run_directory))
        site = GuardedSite(exit_stack, folder, managers, postgres)
        site.init()
        site.start_shop()
        assert site.is_in_step()
        assert len(site.guards()) == managers
        site.kill_the_leaders_guard_in_a_rollout(2)
        site.use_the_launcher()
        site.sh('vault-bridge rollback db_password --reason "logins fail" --wait')
        assert site.swarm.read("shop_api", "db_password") == ["first"] * 2
        guards = site.guards()
        site.update_image()
        assert site.is_in_step()
        assert not site.guards().keys() & guards.keys()
        site.fail_only_the_bridges()
        assert site.refusals() == []

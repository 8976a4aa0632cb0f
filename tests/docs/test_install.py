"""Both ways to install, and the launcher's commands that come before the first deploy."""

import re
import subprocess
import uuid

import pytest

from tests.docs.pages import instead, script_of
from tests.docs.stack_site import EXAMPLE, IMAGE, INIT, INSTALL, site
from tests.support.lab import ROOT
from tests.support.swarm import IMAGE as BUSYBOX

__all__ = ["site"]  # a fixture

pytestmark = [pytest.mark.delivery, pytest.mark.timeout(900)]

LONG_FORM = script_of("docs/reference/stack.md", "Install without a clone")


def _without_deploy(script):
    return script.partition("vault-bridge deploy")[0]


def test_make_install_builds_the_image_and_installs_it():
    commands = subprocess.check_output(["make", "-n", "install"], cwd=ROOT, text=True)
    assert commands.index(f"build.sh {IMAGE}") < commands.index(f"sh image/install.sh {IMAGE}\n")


def test_both_ways_write_the_same_files_and_the_login_is_created_once(site):
    site = site(1)
    options = {" init ": " init --instance shop --docker-prefix own_ "}
    site.sh(EXAMPLE + instead(_without_deploy(LONG_FORM), options))
    site.sh("mv /etc/vault-bridge long; rm /usr/local/bin/vault-bridge")
    site.sh("echo mine > /usr/local/bin/vault-bridge")
    assert "another installation" in site.sh(INSTALL, 2)
    site.sh("grep mine /usr/local/bin/vault-bridge; rm /usr/local/bin/vault-bridge")
    assert "vault-bridge init" in site.sh(f"{INSTALL} >/dev/null; vault-bridge deploy", 2)
    assert "ln -s" not in site.sh(instead(INIT, options))
    assert f"deploy --image {IMAGE}" in site.sh(INSTALL)
    site.sh("diff -r long /etc/vault-bridge")

    for again in (
        _without_deploy(script_of("docs/how-to/status-page.md", "Publish it from the stack")),
        "vault-bridge init --existing --apply --admin-token-env VAULT_TOKEN",
        "vault-bridge init --existing",
    ):
        output = site.sh(again)
        assert not re.search(r"vault (policy )?write|docker secret create \w|ln -s", output)
        assert output.endswith("vault-bridge deploy\n")
    assert "name: own_secret_id" in site.manager.file("bridge.yml").read_text()
    secret_ids = "vault list -format=yaml auth/approle/role/swarm-bridge-shop/secret-id"
    assert len(site.sh(secret_ids).splitlines()) == 1

    output = site.sh("docker secret rm own_secret_id; vault-bridge init --existing --guard")
    assert re.findall(r"docker secret create (\w+)", output) == ["own_secret_id"]


@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.acceptance)])
def test_one_path_gets_its_fields_from_all_nodes_and_images_without_cat(site, workers):
    site = site(1, workers=workers)
    site.sh(EXAMPLE + INIT)
    canary = uuid.uuid4().hex
    for node in site.nodes.names:
        site.swarm.create_secret(f"{node}_v1", f"{canary}{node}".encode() + b"\xff\n")
        site.sh(
            f"docker service create -d --no-resolve-image --name {node} -e PATH=/nowhere"
            f" --secret 'src={node}_v1,target=/etc/a key,uid=1000,mode=0400' --cap-drop ALL"
            f" --constraint node.hostname=={node} {BUSYBOX} /bin/sleep 1d"
        )
        entry = f"  {node}: {{kv: {{mount: secret, path: all, field: {node}}}}}\n"
        site.manager.edit("bridge.yaml", "  db_password:\n", f"{entry}  db_password:\n")
        site.swarm.wait_running(node, 1)
    site.sh('printf %s "$VAULT_TOKEN" > .vault-token')
    del site.manager.environ["VAULT_TOKEN"]

    output = site.sh("cd /; vault-bridge adopt --copy", 3)
    next_step = output.splitlines()[-1]
    assert re.findall(r"\| (.*?) sh\b", next_step) == [f"ssh root@{w}" for w in site.nodes.workers]
    site.sh("vault kv metadata get secret/all", 2)
    output += site.sh(next_step)
    assert canary not in output
    site.sh(f"grep -rF -e {canary} -f .vault-token /etc/vault-bridge", 1)
    site.sh("vault-bridge policy --commands | sh")
    compared = site.sh("vault-bridge adopt --dry-run")
    assert "vault-bridge deploy" not in compared
    assert compared.count("version 1 in Vault, the current one") == 1 + workers


def test_without_root_a_value_is_read_in_its_task(site):
    site = site(1)
    site.sh(INIT)
    site.sh(
        "echo first | docker secret create db_password_v1 -\n"
        "docker service create -d --no-resolve-image --name web --cap-drop ALL"
        f" --secret src=db_password_v1,uid=1000,mode=0400 {BUSYBOX} sleep 1d\n"
        'install -m 644 "$VAULT_CACERT" /etc/ca.pem'
    )
    site.swarm.wait_running("web", 1)
    user = "--reuid 65534 --regid $(stat -Lc %g /run/docker.sock) --clear-groups"
    site.sh(f"cd /; VAULT_CACERT=/etc/ca.pem setpriv {user} vault-bridge adopt --copy")
    assert site.sh("vault kv get -field=password secret/shop/db") == "first\n"

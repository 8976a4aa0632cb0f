"""An installation's commands work on a company's Vault, with the documented rights."""

import json
import re
import subprocess
from contextlib import closing

import pytest
import yaml

from tests.docs.pages import blocks, sections, tools
from tests.support.company import MOUNT, Company, documented_rights
from tests.support.lab import Lab
from tests.support.vault import VaultServer

pytestmark = pytest.mark.delivery

INSTALLATION = documented_rights("To install and move in")

_HELD = """
path "%s" {
  capabilities = ["create", "read", "update"]
  control_group = {
    ttl = "10m"
    factor "security" {
      controlled_capabilities = ["create", "update"]
      identity {
        group_names = ["security"]
        approvals = 1
      }
    }
  }
}
"""


class Administrator:
    """Installs a bridge that runs on the machine, with one token."""

    def __init__(self, lab, company):
        self.lab, self.company, self.vault = lab, company, lab.vault
        self.config = lab.folder / "new/bridge.yaml"
        self.config.parent.mkdir()
        self.environ = {
            "VAULT_ADDR": lab.vault.address,
            "VAULT_TOKEN": company.administrator,
            "DOCKER_HOST": lab.swarm.host,
        }

    def run(self, *words, code=0, **environ):
        return self.lab.run(*words, "-c", str(self.config), code=code, **self.environ | environ)

    def init(self, *more, mount=MOUNT, **options):
        return self.run("init", "--run-as", "machine", "--mount", mount, *more, **options)

    def sh(self, script):
        environ = self.lab.environ(PATH=tools(self.lab.folder), **self.environ)
        return subprocess.run(
            ["sh", "-ec", script], env=environ, capture_output=True, text=True, check=False
        )

    def edit(self, **sections):
        self.config.write_text(yaml.safe_dump(yaml.safe_load(self.config.read_text()) | sections))

    def hand_made(self):
        """Give a service a hand-made secret; return the name of its entry."""
        name = self.lab.name("key")
        self.lab.swarm.create_secret(f"{name}_v1", self.lab.canary().encode())
        self.lab.service("web", replicas=1, secrets=[(f"{name}_v1", "key")])
        return name

    def entry(self, name, mount=MOUNT):
        self.edit(secrets={name: {"kv": {"mount": mount, "path": "shop/key", "field": "key"}}})

    def first_failure(self, name):
        """Install from nothing, copy, and repeat both; return the first result that failed."""
        for path in ("sys/auth/approle", "auth/token/roles/swarm-bridge"):
            self.vault.call("DELETE", path)
        self.vault.call("DELETE", f"{MOUNT}/metadata/shop/key")
        for policy in ("swarm-bridge", "swarm-bridge-custody"):
            self.vault.call("DELETE", f"sys/policies/acl/{policy}")
        options = ("--apply", "--force", "--secret", f"{name}=shop/key:key", "--database", "dsn=db")
        steps = (
            lambda: self.init(*options, code=None),
            lambda: self.run("adopt", "--copy", code=None),
            lambda: self.run("adopt", "--copy", code=None),
            lambda: self.sh(self.run("policy", "--commands").stdout),
        )
        results = (step() for step in steps)
        # Without `read`, a policy or a role is written all the same, with a warning.
        return next(
            (r for r in results if r.returncode or "may not read it back" in r.stderr), None
        )


@pytest.fixture
def administrator(tmp_path, swarm):
    with closing(VaultServer(tmp_path / "vault")) as server:
        server.start()
        with closing(Lab(tmp_path, swarm, server)) as lab:
            company = Company(server)
            yield Administrator(lab, company)
            server.namespace = ""
            company.assert_other_team_is_untouched()


def test_the_listed_rights_suffice_and_each_is_needed(administrator):
    name = administrator.hand_made()
    administrator.environ["VAULT_TOKEN"] = administrator.company.token_with("listed", INSTALLATION)
    failure = administrator.first_failure(name)
    assert failure is None, failure.stderr

    needless = []
    for path, capabilities in INSTALLATION.items():
        for capability in capabilities:
            others = [each for each in capabilities if each != capability]
            rights = INSTALLATION | {path: others or ["deny"]}
            administrator.environ["VAULT_TOKEN"] = administrator.company.token_with("less", rights)
            if administrator.first_failure(name) is None:
                needless.append((path, capability))
    assert needless == []


def test_the_rights_for_evidence_suffice_and_each_is_needed(administrator):
    listed = documented_rights("To turn evidence on")
    page = sections("docs/how-to/what-an-auditor-asks.md").values()
    commands = "".join(block for text in page for block in blocks(text))
    script = "\n".join(re.findall("^vault .*transit.*", commands, re.MULTILINE))

    def works(rights):
        administrator.vault.call("DELETE", "sys/mounts/transit")
        administrator.environ["VAULT_TOKEN"] = administrator.company.token_with("evidence", rights)
        return administrator.sh(f"cd {administrator.lab.folder}\n{script}").returncode == 0

    assert works(listed)
    for path, capabilities in listed.items():
        for capability in capabilities:
            others = [each for each in capabilities if each != capability]
            assert not works(listed | {path: others or ["deny"]}), (path, capability)


@pytest.mark.parametrize("sees_approle", ["in the list", "by itself"])
def test_printed_commands_enable_approle_once(administrator, sees_approle):
    if sees_approle == "by itself":
        rights = INSTALLATION | {
            "sys/auth": ["deny"],
            "sys/auth/approle": ["read", "update", "sudo"],
        }
        administrator.environ["VAULT_TOKEN"] = administrator.company.token_with("single", rights)
    printed = administrator.init().stdout.partition("# Run these commands to set this up:")[2]
    commands = printed.replace("vault-bridge ", f"{administrator.lab.command()[0]} -m bridge ")
    for script in (commands, administrator.run("policy", "--commands").stdout):
        result = administrator.sh(script)
        assert result.returncode == 0, result.stderr
        assert administrator.vault.get("auth/approle/role/swarm-bridge")
    assert "sys/auth/approle: already up to date" in administrator.init("--apply").stderr


def test_the_script_stops_at_a_write_that_a_control_group_holds(administrator):
    vault = administrator.vault
    if not vault.has_namespaces():
        pytest.skip("HashiCorp Vault needs a licence for control groups")
    administrator.init()
    script = administrator.run("policy", "--commands").stdout
    for path in ("sys/policies/acl/swarm-bridge", "auth/approle/role/swarm-bridge"):
        vault.policy("held", _HELD % path)
        others = {each: rights for each, rights in INSTALLATION.items() if each != path}
        administrator.environ["VAULT_TOKEN"] = administrator.company.token_with(
            "rest", others, "held"
        )
        result = administrator.sh(script)
        assert result.returncode == 3
        assert f"holds the write to {path}" in result.stderr
        assert "wrapping_token" not in result.stdout


def test_init_sends_a_token_that_it_found_only_to_the_environments_server(administrator):
    lab = administrator.lab
    other, _ = lab.through_proxies()
    requests = []
    other.hook = lambda exchange, _: requests.append(exchange.path)
    for environ in ({}, {"VAULT_ADDR": ""}):
        refusal = administrator.init("--apply", "--address", other.address, code=2, **environ)
        assert "Your own is not sent there" in refusal.stderr
    assert "no token in" in administrator.init("--apply", code=2, VAULT_TOKEN="").stderr
    under_sudo = {"VAULT_ADDR": "", "VAULT_TOKEN": "", "SUDO_USER": "ops"}
    for address in ((), ("--address", other.address)):
        assert "sudo -E" in administrator.init("--apply", *address, code=2, **under_sudo).stderr
    assert not administrator.config.exists()
    administrator.init("--address", other.address)
    administrator.run("init", "--existing", "--apply", code=2)
    assert requests == []

    (lab.folder / ".vault-token").write_text(administrator.company.administrator)
    assert "secret_id: written" in administrator.init("--apply", "--force", VAULT_TOKEN="").stderr
    administrator.init(
        "--apply", "--force", "--address", other.address, "--admin-token-env=VAULT_TOKEN"
    )
    assert requests


def test_init_warns_of_an_unusable_mount_before_it_writes(administrator):
    administrator.vault.mount_kv("old", version=1)
    root = {"VAULT_TOKEN": administrator.vault.token}
    for mount, words in (
        ("typo", "no mount typo/"),
        ("old", "KV version 1"),
        (f"{MOUNT}/shop", f"a folder in {MOUNT}/"),
    ):
        output = administrator.init("--apply", "--force", mount=mount, **root).stderr
        assert output.index(words) < output.index(": written")
    assert "Warning" not in administrator.init("--apply", "--force").stderr


def test_commands_follow_the_mount_or_warn(administrator):
    def converted(*words):
        result = administrator.run("config", "convert", "--json", *words)
        return json.loads(result.stdout)["secrets"][name]["kv"]["mount"], "Warning" in result.stderr

    name = administrator.hand_made()
    stack = administrator.lab.folder / "stack.yml"
    document = {"services": {"web": {"secrets": [name]}}, "secrets": {name: {"external": True}}}
    stack.write_text(yaml.safe_dump(document))
    from_file = (str(stack), "--stack", "shop")
    administrator.init()
    assert "mount: secret" not in administrator.config.read_text()
    assert converted() == converted(*from_file) == (MOUNT, False)
    assert converted("--mount", "other") == ("other", False)
    database = ("--kind", "postgresql", "--database", "shop", "--user", "app", "--address", "db")
    script = administrator.run("database", "setup", *database).stdout
    assert re.search(f'rotate_on: {{mount: "?{MOUNT}', script)

    administrator.entry(name, "secret")
    assert "these paths are in secret/" in administrator.run("adopt", "--copy", "--dry-run").stderr
    assert converted(*from_file) == (MOUNT, True)

    administrator.entry(name)
    administrator.edit(
        vault=yaml.safe_load(administrator.config.read_text())["vault"] | {"status": {}}
    )
    assert converted(*from_file) == ("secret", True)
    assert "it has no `mount`" in administrator.run("check", code=None).stdout
    administrator.config.write_text("vault: [")
    assert converted(*from_file) == ("secret", True)


def test_a_value_that_vault_will_delete_gets_a_warning_with_its_remedy(administrator):
    def warnings():
        findings = json.loads(administrator.run("check", "--json", code=None).stdout)["findings"]
        return [each["message"] for each in findings if "delete_version_after" in each["message"]]

    administrator.vault.put(f"{MOUNT}/config", delete_version_after="3h")
    administrator.init("--apply", "--secret", f"{administrator.hand_made()}=shop/key:key")
    administrator.edit(
        trees=[{"kv": {"mount": MOUNT, "prefix": "shop/"}, "name": "tree_{path}", "field": "key"}]
    )
    assert administrator.sh(administrator.run("policy", "--commands").stdout).returncode == 0
    assert "after 3h" in administrator.run("adopt", "--copy", "--dry-run").stderr
    warning = administrator.run("adopt", "--copy").stderr
    assert f"Vault deletes version 1 of {MOUNT}/shop/key" in warning
    assert len(warnings()) == 2  # the entry and the tree

    administrator.vault.put(f"{MOUNT}/config", delete_version_after="0s")
    (undelete,) = re.findall("`(vault kv undelete.*?)`", warning)
    assert administrator.sh(undelete).returncode == 0
    assert administrator.run("adopt", "--copy").stderr == ""
    assert warnings() == []


def test_a_mount_in_a_child_namespace(administrator):
    vault = administrator.vault
    if not vault.has_namespaces():
        pytest.skip("HashiCorp Vault has namespaces only with a licence")
    vault.put("sys/namespaces/admin")
    vault.put("admin/sys/namespaces/team")
    vault.namespace = "admin/team"
    vault.mount_kv("kv")
    vault.namespace = "admin"
    rights = INSTALLATION | {"team/kv/*": ["create", "read", "update", "list"]}
    of_parent = administrator.company.token_with("listed", rights)
    administrator.environ |= {"VAULT_NAMESPACE": "admin", "VAULT_TOKEN": of_parent}
    entry = ("--secret", f"{administrator.hand_made()}=shop/key:key")
    assert "Warning" not in administrator.init("--apply", *entry, mount="team/kv").stderr
    administrator.edit(rollout={"bake": "1s"})
    administrator.run("adopt", "--copy")
    assert "already in" in administrator.run("adopt", "--copy", VAULT_TOKEN=vault.token).stdout
    administrator.run("adopt", "--reason", "test")
    administrator.run("check")
    bridge = administrator.lab.start("run", "-c", str(administrator.config))
    # OpenBao answers a token of the parent namespace otherwise than root's.
    for token in (of_parent, vault.token):
        administrator.run("wait", "team/kv/shop/key", "--instance", "default", VAULT_TOKEN=token)
    assert bridge.stop() == 0

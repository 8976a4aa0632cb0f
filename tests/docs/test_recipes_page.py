"""The recipes, each on a fresh Vault and with only the rights that its commands grant."""

import os
import re
from pathlib import Path

import pytest
import yaml

from bridge.encode.yaml import escape_dollars
from bridge.setup.stack_edit import EXPORT_SCRIPT
from tests.docs.pages import blocks, commands_and_edits, instead, sections, yaml_blocks
from tests.docs.reader import new_reader, reader
from tests.support.lab import ROOT
from tests.support.moto import MOTO, Moto
from tests.support.processes import eventually

__all__ = ["new_reader", "reader"]  # fixtures

pytestmark = pytest.mark.delivery

RECIPES = sections("docs/how-to/recipes.md")
HASHICORP = ROOT / ".hashicorp/bin/vault"

_OFFLINE = {
    "image: busybox": "image: busybox:local\n    deploy: {endpoint_mode: dnsrr,"
    " update_config: {monitor: 1s}}",
    "stack deploy": "stack deploy --resolve-image never",
}


def require(*programs):
    for program in programs:
        if not program.exists():
            reason = f"{program} is missing: `make test-delivery` installs it, given micromamba"
            (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(reason)


def test_environment_variables_arrive_exactly(reader):
    recipe = RECIPES["An image that reads only environment variables"]
    *mirror, deploy = commands_and_edits(recipe)
    swarm = reader.swarm

    def variables():
        (task,) = swarm.tasks("mail_mailer")
        pid = task["Status"]["ContainerStatus"]["PID"]
        environ = Path(f"/proc/{swarm.namespace}/root/proc/{pid}/environ").read_bytes().decode()
        pairs = dict(pair.partition("=")[::2] for pair in environ.split("\0"))
        return pairs.get("SMTP_PASSWORD")

    password = 'a "b" $HOME $(id) `id` \\n\n# c\n'
    (reader.folder / "password.txt").write_text(password)
    reader.sh("".join(mirror) + instead(deploy, _OFFLINE))
    swarm.wait_running("mail_mailer", 1)
    eventually(lambda: variables() == password)

    password = f"'{password}' ${{HOME}} \r\\"
    reader.vault.write("secret", "shop/mailer", password=password)
    reader.sh("vault-bridge sync")
    eventually(lambda: variables() == password)
    assert yaml.safe_load(deploy.split("YAML")[1][1:])["x-export-secrets"] == escape_dollars(
        EXPORT_SCRIPT
    )


def test_one_file_from_several_paths_rolls_once(reader):
    *deploy, rotate = commands_and_edits(RECIPES["One file from several paths"])
    swarm = reader.swarm
    reader.sh(instead("".join(deploy), _OFFLINE))
    swarm.wait_running("web_app", 1)
    expected = "smtp_password = first\npayments_key = first\n"
    assert swarm.run("web_app", "cat", "/etc/web.ini") == [expected]

    reader.start_bridge()
    first_write, _, rest = rotate.partition("\n")
    reader.sh(first_write)
    eventually(lambda: swarm.secret_names("smtp_password_v2"))
    reader.sh(rest)
    assert swarm.run("web_app", "cat", "/etc/web.ini") == [expected.replace("first", "second")]
    assert len(swarm.api.tasks(filters={"service": "web_app"})) == 2


def test_cloud_login_through_the_agents_sink(new_reader, tmp_path, monkeypatch):
    """Only HashiCorp Vault has AWS built in. All its requests for AWS go to the mock."""
    require(HASHICORP, MOTO)
    monkeypatch.setenv("BRIDGE_TEST_VAULT", str(HASHICORP))
    reader, moto = new_reader(), Moto(tmp_path)
    reader.exit_stack.callback(moto.server.kill)
    reader.environ |= moto.assume_new_role("swarm-manager") | {"AWS_EC2_METADATA_DISABLED": "true"}
    vault = reader.vault
    vault.put("sys/auth/aws", type="aws")
    endpoints = dict.fromkeys(("endpoint", "iam_endpoint", "sts_endpoint"), moto.address)
    dummy = {"access_key": "dummy", "secret_key": "dummy", "sts_region": "us-east-1"}
    vault.put("auth/aws/config/client", **endpoints, **dummy)
    sink = tmp_path / "agent"
    recipe = instead(RECIPES["Log in with a cloud identity"], {"/run/vault-agent": str(sink)})
    set_up, log_in = blocks(recipe)
    (approle,) = re.findall(r"  auth: .*\n", reader.config.read_text())
    reader.edit(approle, *yaml_blocks(recipe))
    reader.sh(set_up)
    reader.sh(instead(log_in, {"vault agent": "timeout 120 vault agent"}), VAULT_TOKEN="")
    token = (sink / "token").read_text()
    login = vault.put("auth/token/lookup", token=token)["data"]
    assert (login["path"], login["policies"]) == ("auth/aws/login", ["swarm-bridge"])

    reader.start_bridge()
    eventually(lambda: reader.swarm.secret_names("session_key_v1"))
    reader.sh(log_in, VAULT_TOKEN="")
    vault.put("auth/token/revoke", token=token)
    vault.write("secret", "shop/session", key="second")
    eventually(lambda: reader.swarm.secret_names("session_key_v2"))


def test_one_secret_from_another_namespace(reader):
    if not reader.vault.has_namespaces():
        pytest.skip("HashiCorp Vault has namespaces only with a licence")
    reader.vault.put("sys/namespaces/team")
    reader.vault.put("team/sys/mounts/kv", type="kv", options={"version": "2"})
    eventually(lambda: reader.vault.takes_writes("team/kv"))
    reader.sh("".join(commands_and_edits(RECIPES["One secret from another namespace"])))
    assert reader.swarm.secret_names() == {"session_key_v1", "reports_key_v1"}

"""The README's first example, and its commands that no test of the installation runs."""

import re
import shlex

import click
import pytest
import yaml

from bridge.cli import cli
from bridge.config.load import load
from bridge.setup.first_config import Answers, InitialSecret, config_text
from docs.man_page import all_commands
from tests.docs.pages import instead, script_of, sections, yaml_blocks
from tests.docs.reader import LOGIN, new_reader
from tests.support.lab import ROOT
from tests.support.prechecks import serving_api

__all__ = ["new_reader"]  # fixtures


@pytest.mark.delivery
def test_the_first_example_rotates_an_api_key(new_reader):
    reader = new_reader()
    (entry,) = yaml_blocks(sections("README.md")[""])
    write = script_of("README.md", "")
    with serving_api() as provider:
        provider.keys.add("key-of-january")
        reader.vault.write("secret", "shop/api", key="key-of-january")
        reader.edit("secrets:\n", instead(entry, {"https://api.example.net/v1": provider.url}))
        reader.sh(f"{LOGIN}vault-bridge sync")
        reader.swarm.create_service("shop_api", replicas=1, secrets=[("api_key_v1", "key")])
        reader.start_bridge()
        reader.sh("vault-bridge sync")
        token = reader.security_token()

        provider.keys.add("key-of-february")
        assert "PrecheckFailed" in reader.sh(write, 3, new="key-of-febuary", VAULT_TOKEN=token)
        assert reader.swarm.read("shop_api", "key") == ["key-of-january"]
        output = reader.sh(write, new="key-of-february", VAULT_TOKEN=token)
        assert "version 1 may be revoked" in output

        provider.keys.remove("key-of-january")
        assert reader.swarm.read("shop_api", "key") == ["key-of-february"]
        reader.sh("vault-bridge status")


def test_the_commands_at_a_prompt_have_valid_arguments():
    readme = (ROOT / "README.md").read_text()
    lines = re.findall(r"^\$ vault-bridge (.+)$", readme, re.MULTILINE)
    # Click keeps the first help option that it makes, and only the group knows `-h`.
    group = click.Context(cli, **cli.context_settings)
    parsed = set()
    for name, *arguments in (shlex.split(line, comments=True) for line in lines):
        all_commands()[name].make_context(name, arguments, group)  # raises a usage error
        parsed.add(name)
    assert parsed == {"status", "rollback"}


def test_the_entry_is_the_one_that_init_writes():
    readme = (ROOT / "README.md").read_text()
    secret = InitialSecret.read(re.search(r" init --secret (\S+)", readme)[1])
    written = yaml.safe_load(config_text(Answers(address="https://vault", secrets=(secret,))))
    del written["secrets"]["db_password"]["services"]  # it is empty, which is the default
    _, entry = yaml_blocks(readme)
    assert yaml.safe_load(entry) == {"secrets": written["secrets"]}


@pytest.mark.parametrize("page", ["README.md", "docs/how-to/rotate-from-vault.md"])
def test_the_entries_with_a_precheck_are_valid(page, tmp_path):
    vault = "vault: {address: 'https://vault', auth: {method: token, token_file: token}}\n"
    (tmp_path / "bridge.yaml").write_text(vault + yaml_blocks((ROOT / page).read_text())[0])
    secrets = load(str(tmp_path / "bridge.yaml"), {}).desired.secrets
    assert {len(secret.prechecks) for secret in secrets} == {1}

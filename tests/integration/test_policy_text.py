"""Vault itself parses the printed policy, and grants exactly the configured paths."""

import json
import os
import subprocess
from contextlib import closing

import pytest
from hypothesis import assume, given, settings

from bridge.config import load
from bridge.model.reporting.findings import missing_rules_suffix
from bridge.model.vault.policy_rule import Rule
from bridge.report.policy.hcl import InexpressiblePolicy, policy_text
from bridge.report.policy.rules import (
    bridge_token_policies,
    setup_commands,
    setup_writes,
    source_rules,
)
from bridge.report.policy.script import setup_script
from tests.docs.pages import tools
from tests.support.policies import policy_hcl
from tests.support.texts import QUICK, TEXT
from tests.support.vault import VaultServer

APPROLE = {"method": "approle", "role_id_file": "r", "secret_id_file": "s"}


def configured(folder, paths=(), *, mount="secret", role="app", **vault):
    secrets = {
        f"s{n}": {"kv": {"mount": mount, "path": path, "field": "f"}}
        for n, path in enumerate(paths)
    }
    secrets["db"] = {"database": {"mount": "database", "role": role}, "format": "json"}
    vault = {"address": "http://127.0.0.1:1", "auth": APPROLE, "custody": {}, **vault}
    (folder / "bridge.yaml").write_text(json.dumps({"vault": vault, "secrets": secrets}))
    loaded = load(str(folder / "bridge.yaml"), {})
    return loaded.desired, loaded.settings.vault


def granted(vault, token, *paths):
    answer = vault.put("sys/capabilities", token=token, paths=paths)["data"]
    return [answer[path] for path in paths]


def test_any_path_is_granted_exactly(vault):
    token = vault.make_token("any-text")

    @settings(QUICK, max_examples=60)
    @given(TEXT)
    def grants(text):
        rule = Rule(f"team/{text}/x", ("read",), text, parameters=("version",))
        assume(not rule.problem)
        vault.policy("any-text", policy_text([text], [rule]))
        assert granted(vault, token, rule.path, "team/other/x") == [["read"], ["deny"]]

    grants()


@pytest.mark.parametrize("path", ["team/*", "team*", "team/+", "+/db", "a+*b", "{{a}}", "a}}"])
def test_a_path_that_vault_would_widen_is_refused_and_never_advised(tmp_path, path):
    desired, vault = configured(tmp_path, [path])
    for printed in (policy_hcl, setup_script, setup_writes):
        with pytest.raises(
            InexpressiblePolicy, match="no policy can grant exactly secret/metadata/"
        ):
            printed(desired, vault)
    assert "capabilities" not in missing_rules_suffix(*source_rules(desired.secrets[0].source))


@pytest.mark.parametrize(
    "more",
    [
        {"mount": "+"},
        {"role": "*"},
        {"custody": {"token_role": "*"}},
        {"custody": {"token_role": "a\necho b"}},
        {"auth": {"method": "jwt", "jwt_file": "j", "role": "a\necho b"}},
    ],
)
def test_other_ungrantable_names_are_refused(tmp_path, more):
    with pytest.raises(InexpressiblePolicy):
        setup_script(*configured(tmp_path, ["db"], **more))


def test_the_script_passes_a_role_as_one_word(tmp_path):
    role = "a $(echo b); `echo c` 'd\" ${E"
    text = setup_script(*configured(tmp_path, custody={"token_role": role}))
    echoing = 'vault() { [ "$1" != write ] || printf "%s\\n" "$2"; }\n'
    result = subprocess.run(
        ["sh"], input=echoing + text, capture_output=True, text=True, check=True
    )
    assert result.stdout.splitlines()[0] == f"auth/token/roles/{role}"
    assert not result.stderr


@pytest.mark.delivery
def test_the_policy_for_3000_paths_is_written_in_parts(tmp_path):
    paths = [f"teams/team-{n // 50}/production/service-{n}" for n in range(3000)]
    configuration = configured(tmp_path, paths)
    assert (
        len(policy_hcl(*configuration))
        > 2**20
        > max(map(len, bridge_token_policies(*configuration).values()))
    )
    assert setup_commands(*configuration)[1].endswith(
        "--part 2 | vault policy write swarm-bridge.part-2 -"
    )
    (tmp_path / "setup.sh").write_text(setup_script(*configuration))
    with closing(VaultServer(tmp_path / "vault")) as vault:
        vault.start()
        access = {"VAULT_ADDR": vault.address, "VAULT_TOKEN": vault.token, "PATH": tools(tmp_path)}
        for _ in range(2):
            subprocess.run(["sh", tmp_path / "setup.sh"], env=os.environ | access, check=True)
        assert not any(
            write.differing_fields(vault.get(write.path)) for write in setup_writes(*configuration)
        )
        token = vault.make_token(*vault.get("auth/approle/role/swarm-bridge")["token_policies"])
        sample = [f"secret/{part}/{p}" for part in ("data", "subkeys") for p in paths[99::100]]
        assert granted(vault, token, *sample) == [["read"]] * len(sample)
        earlier = vault.make_token("swarm-bridge")
        assert granted(vault, earlier, "auth/token/renew-accessor") == [["update"]]

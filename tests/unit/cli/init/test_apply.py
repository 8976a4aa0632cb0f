"""`init --apply`: its writes, its comparisons with Vault, and its clean-up after errors."""

from contextlib import nullcontext
from pathlib import Path
from typing import cast

import pytest
from click import UsageError

from bridge.cli.init.apply import (
    SECRET_ID,
    CredentialStore,
    FileCredentialStore,
    PendingVaultSetup,
    SwarmCredentialStore,
    read_admin_token,
)
from bridge.errors import AnswerLost, SwarmUnreachable
from bridge.model.content.payload import Concealed
from bridge.report.policy.hcl import VaultWrite
from bridge.servers.swarm import Swarm
from bridge.servers.vault.admin import SecretId, VaultAdminClient
from tests.support.fakes import Clock, FakeSwarm

WRITE = VaultWrite.of("auth/a/role/r", token_policies="a,b", token_ttl="20m", orphan="true")


def test_write_renders_as_a_vault_command() -> None:
    expected = "vault write auth/a/role/r token_policies=a,b token_ttl=20m orphan=true"
    assert WRITE.command == expected


def test_differing_names_the_fields_that_vault_has_otherwise() -> None:
    same = {"token_policies": ["a", "b"], "token_ttl": 1200, "orphan": True, "more": 1}
    assert WRITE.differing_fields(same) == ()
    assert WRITE.differing_fields({**same, "token_ttl": 1201}) == ("token_ttl",)
    assert WRITE.differing_fields({**same, "orphan": False}) == ("orphan",)
    assert WRITE.differing_fields({**same, "token_policies": ["b"]}) == ("token_policies",)
    assert WRITE.differing_fields({}) == ("token_policies", "token_ttl", "orphan")


def test_policy_differs_by_its_rules_and_not_by_its_comments() -> None:
    rule = 'path "secret/data/a#b" { capabilities = ["read"] }'
    write = VaultWrite.of("sys/policies/acl/p", policy=f"# New header.\n{rule}  # new words\n")
    assert write.differing_fields({"policy": f'# Old "header.\n{rule}    # old words\n'}) == ()
    for other in (rule.replace("#b", "#c"), rule.replace("read", "list"), f"# {rule}", rule * 2):
        assert write.differing_fields({"policy": other}) == ("policy",)


class _Admin(VaultAdminClient):
    def __init__(self) -> None:
        self.ended: list[str] = []

    def new_secret_id(self, role: str) -> SecretId:
        return SecretId(Concealed(b"canary"), f"accessor of {role}")

    def destroy_secret_id(self, role: str, made: SecretId) -> None:
        self.ended.append(made.accessor)


class _FailingFiles(FileCredentialStore):
    def put(self, part: str, data: bytes) -> None:
        raise SwarmUnreachable("away")


def _grant(admin: VaultAdminClient, store: CredentialStore) -> PendingVaultSetup:
    return PendingVaultSetup(admin=admin, store=store, role="auth/a/role/r", missing=(SECRET_ID,))


def test_secret_id_is_destroyed_if_it_cannot_be_stored() -> None:
    admin = _Admin()
    with pytest.raises(SwarmUnreachable):
        _grant(admin, _FailingFiles({SECRET_ID: Path("/nowhere")})).carry_out()
    assert admin.ended == ["accessor of auth/a/role/r"]


@pytest.mark.parametrize("created", [True, False])
def test_lost_answer_destroys_the_secret_id_only_if_it_was_not_stored(created: bool) -> None:
    """A later `init --apply` would keep the stored, destroyed id, and no login would work."""
    admin, swarm = _Admin(), FakeSwarm(Clock())

    def cut(_what: str, after: bool) -> None:
        if after == created:
            raise AnswerLost("no answer")

    swarm.trouble = cut
    store = SwarmCredentialStore(cast("Swarm", swarm), {SECRET_ID: "vault_secret_id"})
    with nullcontext() if created else pytest.raises(AnswerLost):
        _grant(admin, store).carry_out()
    assert len(swarm.secrets()) == created
    assert bool(admin.ended) != created


def test_admin_token_comes_only_from_the_named_source(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("VAULT_TOKEN", "from-the-environment")
    file = tmp_path / "token"
    file.write_text("from-a-file\n")
    assert read_admin_token(str(file), "") == "from-a-file"
    assert read_admin_token("", "VAULT_TOKEN") == "from-the-environment"
    file.write_text("canary two\n")
    for given in (("", ""), (str(file), "VAULT_TOKEN"), (str(file), ""), ("", "NOT_SET")):
        with pytest.raises(UsageError) as refused:
            read_admin_token(*given)
        assert "canary" not in str(refused.value)

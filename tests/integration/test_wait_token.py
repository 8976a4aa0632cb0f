"""`wait` with a pipeline's token, which is shorter than the rotation."""

import json
from contextlib import closing

import pytest

from bridge.cli.wait.token import UserTokenRenewer
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.servers.vault import Vault
from tests.integration.vault_status import enable
from tests.support.processes import eventually
from tests.support.proxy import Phase

TTL = 8


def token_of(lab, **options):
    lab.canaries.append(token := lab.vault.make_token(lab.name("reader"), **options))
    return token


def wait(lab, token, *flags, code):
    arguments = ("wait", f"{lab.mount}/key", "--timeout", "100s", *flags)
    return lab.run(*arguments, code=code, VAULT_ADDR=lab.vault.address, VAULT_TOKEN=token)


def test_a_short_token_is_renewed_or_its_end_is_named(lab):
    lab.rotate("key")
    lab.secret("key", {"api": {"target": "key"}})
    lab.service("api", replicas=1)
    lab.settings(rollout={"bake": f"{3 * TTL}s"})
    enable(lab, lab.mount)
    lab.start().wait_for("mirrored")
    instance = ("--instance", lab.name("bridge"))

    capped = token_of(lab, ttl=f"{TTL}s", explicit_max_ttl=f"{TTL}s")
    ended = wait(lab, capped, *instance, "--json", code=4)
    assert ended.stderr.index("The token expires in") < ended.stderr.index("Waiting for")
    (result,) = json.loads(ended.stdout)["results"]
    assert "expired at 20" in result["message"]

    renewable = token_of(lab, ttl=f"{TTL}s")
    assert "token" not in wait(lab, renewable, *instance, code=0).stderr
    looked_up = lab.vault.put("auth/token/lookup", token=renewable)["data"]
    assert looked_up["last_renewal_time"] - looked_up["creation_time"] > TTL / 2
    assert looked_up["ttl"] <= TTL


@pytest.mark.parametrize(
    ("options", "self_paths", "warns"),
    [
        ({}, ("lookup-self", "renew-self"), False),
        ({"renewable": False}, ("lookup-self", "renew-self"), True),
        ({"type": "batch"}, ("lookup-self", "renew-self"), True),
        ({}, ("lookup-self",), True),
        ({}, ("renew-self",), False),
    ],
    ids=["renewable", "not renewable", "batch", "no renewal", "no lookup"],
)
def test_a_token_is_never_shortened_and_no_refusal_is_an_error(lab, options, self_paths, warns):
    rules = {f"auth/token/{path}": {"capabilities": ["read", "update"]} for path in self_paths}
    lab.vault.policy(lab.name("reader"), json.dumps({"path": rules}))
    token = token_of(lab, ttl="60s", no_default_policy=True, **options)
    if not options:  # as by the step before `wait`
        lab.vault.put("auth/token/renew", token=token, increment="4m")
    before = lab.vault.put("auth/token/lookup", token=token)["data"]["expire_time"]

    settings = VaultSettings(address=lab.vault.address, auth=TokenFile(""))
    with closing(Vault.with_token(settings, token)) as vault:
        users_token = UserTokenRenewer(vault)
        assert bool(users_token.warning(1800)) == warns
        assert users_token.poll(dict) == {}
    after = lab.vault.put("auth/token/lookup", token=token)["data"]
    assert after["expire_time"][:19] >= before[:19]
    assert after["ttl"] < 300


def test_a_token_is_short_after_each_request_and_a_capped_renewal_is_announced(lab):
    """So neither a failed request nor a killed job can leave it long."""
    mount, role = lab.name("approle"), {"token_ttl": f"{TTL}s", "token_max_ttl": f"{2 * TTL}s"}
    role_id, secret_id = lab.vault.make_approle(mount, "default", **role)
    login = lab.vault.put(f"auth/{mount}/login", role_id=role_id, secret_id=secret_id)
    token, ttls, warnings = login["auth"]["client_token"], [], []
    proxy, _ = lab.through_proxies()

    def note_ttl(_exchange, phase):
        if phase == Phase.AFTER:
            ttls.append(lab.vault.put("auth/token/lookup", token=token)["data"]["ttl"])

    proxy.hook = note_ttl
    settings = VaultSettings(address=proxy.address, auth=TokenFile(""))
    with closing(Vault.with_token(settings, token)) as vault:
        users_token = UserTokenRenewer(vault, warnings.append)
        users_token.warning(1800)
        vault.token_expiry()
        assert max(ttls) <= TTL
        eventually(lambda: users_token.poll(dict) or warnings)
    assert max(ttls) <= TTL
    (warning,) = warnings
    assert "does not renew it further" in warning

"""The end of the token in a file is announced, and a token that Vault refuses is explained."""

import time
from contextlib import closing, suppress
from itertools import count
from typing import Any

import pytest

from bridge.errors import VaultUnreachable
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.model.text.times import parse_seconds
from bridge.servers.vault import Vault
from tests.integration.own_login import metrics_at, vault_findings
from tests.support.lab import Lab
from tests.support.processes import eventually, free_port
from tests.support.proxy import Answer, Exchange, Phase

HOUR = 3600


@pytest.fixture
def policy(lab: Lab) -> str:
    """Configure a secret; return a policy that may read it."""
    lab.vault.policy(lab.name("read"), f'path "{lab.mount}/*" {{ capabilities = ["read"] }}')
    lab.secret("db", {})
    lab.rotate("db")
    return lab.name("read")


def _login(lab: Lab, policy: str, **role: Any) -> str:
    mount = lab.name("approle")
    role_id, secret_id = lab.vault.make_approle(mount, policy, **role)
    answer = lab.vault.put(f"auth/{mount}/login", role_id=role_id, secret_id=secret_id)
    return str(answer["auth"]["client_token"])


def _hours_left(lab: Lab, token: str) -> int | None:
    lab.token_file.write_text(token)
    settings = VaultSettings(address=lab.vault.address, auth=TokenFile(str(lab.token_file)))
    with closing(Vault(settings)) as vault:
        end = vault.credential_expiry()
    return None if end is None else round((end - time.time()) / HOUR)


def test_the_end_of_a_token_is_where_renewals_stop(lab: Lab, policy: str) -> None:
    periodic = lab.name("periodic")
    lab.vault.put(f"auth/token/roles/{periodic}", allowed_policies=[policy], token_period="2h")
    cases: list[tuple[str, dict[str, Any], int | None]] = [
        ("", {"ttl": "2h", "renewable": False}, 2),
        ("", {"ttl": "2h", "type": "batch"}, 2),
        ("", {"ttl": "2h", "no_default_policy": True, "policies": [lab.name("lookup")]}, 2),
        ("", {"ttl": "2h", "explicit_max_ttl": "20h"}, 20),
        ("", {"ttl": "2h"}, 768),  # Vault's own maximum
        ("", {"period": "2h", "explicit_max_ttl": "20h"}, 20),
        ("", {"period": "2h"}, None),
        (f"/{periodic}", {}, None),
    ]
    lab.vault.policy(lab.name("lookup"), 'path "auth/token/lookup-self" { policy = "read" }')
    for role, options, hours in cases:
        created = lab.vault.put(f"auth/token/create{role}", **{"policies": [policy], **options})
        token = created["auth"]["client_token"]
        assert _hours_left(lab, token) == hours, options
        # Finding the maximum must not leave the token with it.
        assert round(lab.vault.put("auth/token/lookup", token=token)["data"]["ttl"] / HOUR) == 2
    assert _hours_left(lab, _login(lab, policy, token_ttl="2h", token_max_ttl="200h")) == 200


def test_check_status_and_the_metric_show_a_token_near_its_end(lab: Lab, policy: str) -> None:
    lab.token_file.write_text(lab.vault.make_token(policy, ttl="1h", explicit_max_ttl="20h"))
    (warning,) = (f for f in vault_findings(lab) if f["level"] == "warning")
    assert str(lab.token_file) in warning["message"]
    port = free_port()
    lab.settings(http={"listen": f"127.0.0.1:{port}"})
    lab.start().wait_for("mirrored")
    eventually(lambda: "\nvault_bridge_credential_expires_timestamp_seconds " in metrics_at(port))
    ends = parse_seconds(lab.json("status", "--vault")["credential"]["ends"])
    assert round((ends - time.time()) / HOUR) == 20

    lab.token_file.write_text(lab.vault.make_token(policy, period="1h"))
    assert [finding["level"] for finding in vault_findings(lab)] == ["ok"]


def test_the_hidden_maximum_of_a_token_role_is_announced(lab: Lab, policy: str) -> None:
    role = f"auth/token/roles/{lab.name('capped')}"

    def new_token(period: str) -> None:
        lab.vault.put(
            role, allowed_policies=[policy], token_period=period, token_explicit_max_ttl="2h"
        )
        created = lab.vault.put(role.replace("/roles/", "/create/"), policies=[policy])
        lab.token_file.write_text(created["auth"]["client_token"])

    new_token("1h")
    (note,) = (f for f in vault_findings(lab) if f["level"] != "ok")
    assert role in note["message"]
    port = free_port()
    lab.settings(http={"listen": f"127.0.0.1:{port}"})
    new_token("24s")
    bridge = lab.start()
    bridge.wait_for("mirrored")
    metric = "\nvault_bridge_credential_expires_timestamp_seconds "
    assert metric not in metrics_at(port)

    lab.vault.put(role, token_period="3h")  # the next renewal reaches the maximum
    bridge.wait_for("token_ending")
    eventually(lambda: metric in metrics_at(port))


def test_a_new_token_in_the_file_is_renewed_without_a_read(lab: Lab, policy: str) -> None:
    """The next poll may be further away than the token's TTL."""
    lab.token_file.write_text(lab.vault.make_token(policy, period="30h"))
    settings = VaultSettings(address=lab.vault.address, auth=TokenFile(str(lab.token_file)))
    with closing(Vault(settings)) as vault:
        vault.login()
        lab.token_file.write_text(lab.vault.make_token(policy, period="3h"))
        vault.renew_token_if_due()
        assert vault.seconds_until_renewal == pytest.approx(2 * HOUR, abs=60)


def test_the_short_token_of_an_agent_raises_no_lasting_alarm(lab: Lab, policy: str) -> None:
    assert _hours_left(lab, _login(lab, policy, token_ttl="20m", token_max_ttl="2h")) is None
    assert {finding["level"] for finding in vault_findings(lab)} == {"ok", "note"}


@pytest.mark.parametrize("method", ["approle", "token"])
def test_check_blames_no_policy_for_a_token_bound_elsewhere(
    lab: Lab, policy: str, method: str
) -> None:
    elsewhere = {"token_bound_cidrs": "192.0.2.0/24"}
    if method == "token":
        role = lab.name("bound")
        lab.vault.put(f"auth/token/roles/{role}", allowed_policies=[policy], **elsewhere)
        created = lab.vault.put(f"auth/token/create/{role}", policies=[policy])
        lab.token_file.write_text(created["auth"]["client_token"])
    else:
        auth = {"method": "approle", "mount": lab.name("approle")}
        ids = lab.vault.make_approle(auth["mount"], policy, **elsewhere)
        for key, text in zip(("role_id_file", "secret_id_file"), ids, strict=True):
            (lab.folder / key).write_text(text)
            auth[key] = str(lab.folder / key)
        lab.settings(vault={"address": lab.vault_address, "auth": auth})
    findings = lab.json("check", code=None)["findings"]
    (error,) = (finding for finding in findings if finding["level"] == "error")
    assert error["where"] == "vault"
    assert "token_bound_cidrs" in error["message"]
    assert not [finding for finding in findings if "capabilities = " in finding["message"]]
    assert "token_bound_cidrs" in lab.status(code=None)["db"]["message"]


@pytest.mark.parametrize(
    ("phase", "failing"),
    [(Phase.AFTER, {1}), (Phase.BEFORE, {2}), (Phase.BEFORE, {2, 3, 4})],
    ids=["a lost answer", "one failure", "an outage"],
)
def test_failed_requests_do_not_leave_the_token_at_its_maximum(
    lab: Lab, policy: str, phase: Phase, failing: set[int]
) -> None:
    token = lab.vault.make_token(policy, ttl="2h")
    lab.token_file.write_text(token)
    proxy, _ = lab.through_proxies()
    renewals = count(1)

    def fail(exchange: Exchange, now: Phase) -> None:
        if now == phase and "renew-self" in exchange.path and next(renewals) in failing:
            raise Answer(502, b"Bad Gateway", "text/html")

    proxy.hook = fail
    settings = VaultSettings(address=proxy.address, auth=TokenFile(str(lab.token_file)))
    with closing(Vault(settings)) as vault:
        with suppress(VaultUnreachable):
            vault.credential_expiry()
        if len(failing) > 1:  # a command has given up by now, and a running bridge goes on
            vault.renew_token_if_due()
    assert round(lab.vault.put("auth/token/lookup", token=token)["data"]["ttl"] / HOUR) == 2

"""A sealed Vault and a removed entry, on the README's installation with the database page."""

import json
import re
from contextlib import closing
from urllib.parse import unquote, urlsplit

import pytest

from bridge.model.text.times import parse_seconds
from bridge.observe.vault.schedule import LOOKUP_PERIOD
from tests.docs.pages import blocks, for_a_test, sections, steps
from tests.docs.stack_site import DATABASE, site  # noqa: F401 - a fixture
from tests.support.inbox import WebInbox
from tests.support.processes import eventually
from tests.support.relay import Relay
from tests.support.swarm import PrivateSwarm

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance, pytest.mark.timeout(2400)]

PAGER = (
    "notify: [{url_file: /run/secrets/notify_security, min_interval: 1s,"
    " events: [failed, lease_danger, recovered]}]"
)
MAX_TTL = 720 * 3600
ONE_POLL = LOOKUP_PERIOD + 5
"""Seconds until the next lookup of leases, with time to confirm the loss and write the status."""


def add_pager(installation):
    inbox = installation.exit_stack.enter_context(closing(WebInbox()))
    port = int(inbox.address.partition(":")[2])
    relay = Relay(installation.nodes.namespace("m1"), PrivateSwarm.ADDRESS, port)
    installation.exit_stack.enter_context(closing(relay))
    url = f"json://{PrivateSwarm.ADDRESS}:{port}/"
    installation.sh(f"echo {url} | docker secret create notify_security -")
    installation.manager.edit("bridge.yaml", "\nrollout:\n", f"\n{PAGER}\nrollout:\n")
    installation.sh("sed -i '/notify_security/s/# //' /etc/vault-bridge/bridge.yml")
    return inbox


def await_alarm(inbox, text):
    def has_come():
        return any("LeaseEnding" in m["title"] and text in m["message"] for m in inbox.got)

    eventually(has_come, seconds=300)


def status(installation, code):
    output = installation.sh("vault-bridge status shop_dsn --json 2>/dev/null", code)
    return json.loads(output)["secrets"][0]


def test_a_seal_and_a_removed_entry_are_announced_before_logins_fail(site):  # noqa: F811
    installation = site(1)
    sh, vault = installation.sh, installation.vault
    installation.init()
    inbox = add_pager(installation)
    sh(for_a_test(blocks(sections("README.md")["Deploy"])[2]).partition("vault-bridge sync")[0])
    *set_up, _, name_alias, _ = steps(DATABASE)
    installation.follow(DATABASE, *set_up)
    sh("vault write database/roles/shop default_ttl=120s")
    sh("vault-bridge policy --commands | sh; vault-bridge deploy --force")  # for so short a TTL
    installation.follow(DATABASE, name_alias)
    installation.wait_for("shop_dsn")

    vault.seal()
    await_alarm(inbox, "sealed")
    installation.logs_in()
    sealed = status(installation, 4)
    vault.unseal()
    assert sealed["cause"] == "VaultUnreachable"
    assert re.search(r"expires at (\S+Z)", inbox.got[0]["message"])[1] in sealed["message"]
    assert inbox.titles[0].startswith("Lease in danger: shop_dsn")
    eventually(lambda: inbox.titles[-1].startswith("Recovered"), seconds=300)

    sh("vault write database/roles/shop default_ttl=1h; vault-bridge sync")
    sh("sed -i '/^  shop_dsn:/,/grace:/d' /etc/vault-bridge/bridge.yaml")
    warnings = sh("vault-bridge plan", 3), sh("vault-bridge deploy")
    await_alarm(inbox, "no longer in the configuration")
    removed = status(installation, 3)
    assert (removed["reason"], removed["cause"]) == ("LeaseEnding", "Unmapped")
    for text in (*warnings, removed["message"], inbox.got[-1]["message"]):
        date = re.search(r"expires\s+at\s+(\S+),\s+and\s+shop_api", text)[1]
        assert parse_seconds(date) == pytest.approx(
            parse_seconds(removed["created"]) + MAX_TTL, abs=120
        )
    installation.logs_in()

    sh("vault lease revoke -sync -prefix database/creds/shop")
    dsn = urlsplit(installation.file("shop_dsn"))
    assert installation.postgres.login_error(dsn.username, unquote(dsn.password), database="shop")
    # `list` shows what the bridge found at its last poll, so `status` knows it by then.
    eventually(lambda: "no longer valid" in sh("vault-bridge list", 3), seconds=ONE_POLL)
    assert "no longer valid" in status(installation, 3)["message"]

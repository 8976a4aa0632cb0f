"""A request that a control group holds is a refusal, and opens one request for approval."""

from contextlib import closing

import pytest

from bridge.errors import VaultRefused
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.servers.vault import Vault
from bridge.servers.vault.admin import VaultAdminClient
from bridge.servers.vault.answers import HttpError
from bridge.servers.vault.http import FIRST_PAUSE

_RULE = """\
path "%s" {
  capabilities = ["create", "read", "update", "list"]
  control_group = {
    ttl = "10m"
    factor "security" {
      controlled_capabilities = ["create", "read", "update", "list"]
      identity {
        group_names = ["security"]
        approvals = 1
      }
    }
  }
}
"""


@pytest.fixture(autouse=True)
def _has_control_groups(vault):
    if not vault.has_namespaces():
        pytest.skip("HashiCorp Vault needs a licence for control groups")


def held_token(lab, path, others=""):
    lab.vault.policy(lab.name("held"), _RULE % path + others)
    lab.token_file.write_text(token := lab.vault.make_token(lab.name("held")))
    return token


def settings_of(lab):
    return VaultSettings(address=lab.vault.address, auth=TokenFile(str(lab.token_file)))


def test_an_administrators_write_is_not_taken_for_done(lab):
    token = held_token(lab, "sys/policies/acl/*")
    with closing(VaultAdminClient(settings_of(lab), token)) as admin:
        with pytest.raises(VaultRefused, match="control group"):
            admin.write(f"sys/policies/acl/{lab.name('new')}", {"policy": "# nothing"})
        with pytest.raises(VaultRefused, match="control group"):
            admin.find(f"sys/policies/acl/{lab.name('new')}")


@pytest.mark.parametrize("part", ["metadata", "data"])
def test_a_held_read_is_reported_and_sent_once(lab, part):
    may_read = f'path "{lab.mount}/*" {{ capabilities = ["read"] }}'
    held_token(lab, f"{lab.mount}/{part}/held", may_read)
    for name in ("held", "free"):
        lab.rotate(name)
        lab.secret(name, {})
    vault, _ = lab.through_proxies()
    with lab.loop() as loop:
        loop.sync(30)
        plans = [loop.step(vault=True).plan for _ in range(3)]
    held, free = sorted(plans[-1].conditions, key=lambda c: c.name != lab.name("held"))
    assert (held.state, held.reason, free.state) == ("Held", "VaultRefused", "Synced")
    assert "control group" in held.message
    assert sum(f"/{part}/held" in exchange.path for exchange in vault.exchanges) == 1


def test_a_held_request_is_sent_again_after_a_pause(lab):
    # A field may have the name of Vault's own key.
    lab.vault.write(lab.mount, "key", wrap_info={"ttl": 1})
    held_token(lab, f"{lab.mount}/*")
    now = [0.0]
    with closing(Vault(settings_of(lab), lambda: now[0])) as vault:
        for _ in range(2):
            with pytest.raises(HttpError):
                vault.session.read_bytes(f"{lab.mount}/data/key")
            lab.vault.policy(
                lab.name("held"), f'path "{lab.mount}/*" {{ capabilities = ["read"] }}'
            )
        now[0] += FIRST_PAUSE
        assert b'"ttl":1' in vault.session.read_bytes(f"{lab.mount}/data/key")

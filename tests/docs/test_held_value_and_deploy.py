"""`deploy` refuses what an edit breaks, and not what is held without it."""

import pytest

from tests.docs.pages import steps
from tests.docs.stack_site import ADD, APPLY, DEPLOY, site  # noqa: F401 - a fixture

pytestmark = [pytest.mark.delivery, pytest.mark.timeout(900)]


def test_one_teams_held_value_stops_no_other_teams_entry(site):  # noqa: F811
    site = site(1)
    site.init()
    site.sh("vault kv put secret/shop/db password=first")
    site.sh(DEPLOY)
    site.follow("docs/how-to/hundreds-of-secrets.md", "Set a folder up once")
    site.sh("vault kv put secret/shop/db pasword=typo; vault kv put secret/shop/swarm/sms- value=s")
    site.sh("vault-bridge check", 3)

    site.follow(ADD, *steps(ADD)[:2])
    output = site.sh(APPLY)
    assert "FieldMissing" in output
    assert "NameClash" in output
    site.sh("vault-bridge sync api_key")

    site.manager.edit("bridge.yaml", "field: key", "field: kye")
    assert "Nothing was deployed" in site.sh("vault-bridge deploy", 3)

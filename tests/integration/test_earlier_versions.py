"""Each read of a value is a line in Vault's audit log, so an earlier version is read once."""

import pytest

pytestmark = pytest.mark.delivery


def test_a_skipped_version_is_read_once(lab):
    vault, _ = lab.through_proxies()
    lab.secret("db", {}, max_age="90d")
    lab.rotate("db")
    lab.sync()
    value = lab.rotate("db")
    lab.vault.write(lab.mount, "db", password=value, owner="shop")
    lab.sync()
    assert lab.versions("db") == {1, 3}
    assert sum(exchange.path.endswith("/db?version=2") for exchange in vault.exchanges) == 1

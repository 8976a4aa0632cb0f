"""The lease of an answer that cannot be used is revoked, or reported as left behind."""

from contextlib import closing

import pytest

from bridge.config import load
from bridge.errors import LeaseNotRevoked, VaultRefused
from bridge.servers.vault import Vault
from bridge.sources.database.source import DatabaseRole
from tests.support.granted import grant


@pytest.mark.parametrize(
    ("damage", "failures", "error"),
    [
        ({"data": None}, 0, VaultRefused),
        ({"lease_duration": "long"}, 0, VaultRefused),
        ({"data": None}, 9, LeaseNotRevoked),
        ({"lease_id": "elsewhere/creds/app/1"}, 9, LeaseNotRevoked),
    ],
)
def test_a_damaged_answer(lab, database, monkeypatch, damage, failures, error):
    database.role("app", failures=failures)
    lab.leased("db", {}, {"mount": database.mount, "role": "app"})
    grant(lab)
    with closing(Vault.for_command(load(lab.config, {}).settings.vault)) as vault:
        get = vault.session.http.get

        def damaged(path, *more, **options):
            answer = get(path, *more, **options)
            return answer | damage if "/creds/" in path else answer

        monkeypatch.setattr(vault.session.http, "get", damaged)
        with pytest.raises(VaultRefused) as raised:
            vault.leases.issue(DatabaseRole("", database.mount, "app"), {})
    assert raised.type is error
    assert bool(database.users()) == (error is LeaseNotRevoked)

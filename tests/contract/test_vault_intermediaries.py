"""Load balancers, caches and standbys cause no lasting decision."""

from contextlib import closing

import pytest

from bridge.errors import DatabaseUnreachable, VaultError, VaultRefused, VaultUnreachable
from bridge.model.configuration.settings import Custody
from tests.contract.intermediaries import ROLE, first
from tests.contract.vault_sessions import PATH, always, approle, granted, session
from tests.support.answers import Reply, answers
from tests.support.fakes import Clock

FOREIGN = [
    Reply(404, b"404 page not found"),
    Reply(403, b"<html>Forbidden</html>"),
    Reply(403, {"message": "Forbidden"}),
    Reply(404, {"errors": [{"code": 1}]}),
    Reply(400, {"errors": 5}),
    Reply(401),
    Reply(200),
]
LIKE_VAULT = [Reply(403, {"errors": ["permission denied"]}), Reply(404, {"errors": []})]


@pytest.fixture
def server():
    with answers() as stub:
        yield stub


@pytest.mark.parametrize("reply", FOREIGN + LIKE_VAULT)
@pytest.mark.parametrize("place", ["renew-self", "lookup-self"])
def test_a_token_is_still_renewed_in_time(server, tmp_path, place, reply):
    server.reply, clock = first(place, reply), Clock()
    end = clock.now + 60
    with closing(session(server, tmp_path, clock=clock)) as vault:
        vault.login()
        while clock.now + vault.seconds_until_renewal < end:
            clock.now += vault.seconds_until_renewal + 0.01
            vault.renew_token_if_due()
    assert len(server.requests_to("renew-self")) == 1 + (place == "renew-self")


@pytest.mark.parametrize("reply", FOREIGN + LIKE_VAULT)
@pytest.mark.parametrize("place", ["login", "wrapping/lookup", "unwrap"])
def test_a_login_is_tried_again(server, tmp_path, place, reply):
    server.reply, clock = first(place, reply), Clock()
    with closing(session(server, tmp_path, approle(tmp_path, wrapped=True), clock)) as vault:
        with pytest.raises(VaultError) as raised:
            vault.login()
        assert "opened before" not in str(raised.value)
        clock.now += 10 if reply in LIKE_VAULT else 0
        vault.login()


@pytest.mark.parametrize("reply", [*FOREIGN, Reply(200, {"data": {}}, {"X-Cache": "HIT"})])
def test_foreign_answer_counts_as_an_outage(server, tmp_path, reply):
    server.reply = always(reply)
    with closing(session(server, tmp_path)) as vault:
        with pytest.raises(VaultUnreachable):
            vault.kv.metadata(PATH, with_retries=False)
        with pytest.raises(VaultUnreachable):
            vault.leases.renew("database/creds/app/1")


@pytest.mark.parametrize(
    ("status", "errors"),
    [(412, ["required index state not present"]), (429, []), (400, ["invalid lease"])],
)
def test_a_standby_that_is_behind_costs_no_credential(server, tmp_path, status, errors):
    server.reply, clock = first("leases/lookup", *[Reply(status, {"errors": errors})] * 3), Clock()
    with closing(session(server, tmp_path, clock=clock, custody=Custody("c"))) as vault:
        lease = vault.leases.issue(ROLE, {}).lease
        assert server.requests[-1].headers["X-Vault-Index"] == "7"
        assert not server.requests_to("revoke")
        assert vault.take_rate_limited() == []
        clock.now += 60
        vault.leases.lease(lease)
        assert "X-Vault-Index" not in server.requests[-1].headers


def test_a_login_that_credentials_depend_on_is_not_revoked(server, tmp_path):
    server.reply = first("create/c", granted(accessor="a", orphan=False))
    with closing(session(server, tmp_path, approle(tmp_path), custody=Custody("c"))) as vault:
        vault.leases.issue(ROLE, {})
    assert not server.requests_to("revoke")


@pytest.mark.parametrize(
    ("message", "kind"),
    [
        ('could not find role with name "dial tcp"', VaultRefused),
        ("ERROR: permission denied to set statement_timeout (SQLSTATE 42501)", VaultRefused),
        ("Error 1045 (28000): Access denied for user", VaultRefused),
        ("mssql: User does not have permission to perform this action.", VaultRefused),
        ("ERROR: read-only transaction (SQLSTATE 25006)", DatabaseUnreachable),
        ("ERROR: tuple concurrently updated (SQLSTATE XX000)", DatabaseUnreachable),
        ("Error 1040: Too many connections", DatabaseUnreachable),
        ("driver: bad connection", DatabaseUnreachable),
        ("context deadline exceeded", DatabaseUnreachable),
        ("failed to read lease entry database/creds/app/c4n4ry: EOF", VaultUnreachable),
    ],
)
@pytest.mark.parametrize("status", [400, 500])
def test_the_message_decides_and_not_the_status(server, tmp_path, status, message, kind):
    server.reply = always(Reply(status, {"errors": [f"1 error occurred:\n\t* {message}\n\n"]}))
    with closing(session(server, tmp_path)) as vault, pytest.raises(VaultError) as raised:
        vault.leases.renew("database/creds/app/c4n4ry")
    assert raised.type is kind
    assert "c4n4ry" not in str(raised.value)

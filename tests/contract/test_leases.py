"""The bridge's assumptions about Vault's database engine, its leases and their custody."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from bridge.errors import VaultError, VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import RoleDocument
from bridge.servers.vault.roles import VAULT_DEFAULT_MAX_TTL
from bridge.sources.database.source import DatabaseRole
from tests.contract.lease_sides import META, PROVISIONAL, LeaseSide, LeasesInMemory, RealLeases

YEAR = 365 * 86400.0


def _side(request: pytest.FixtureRequest, folder: Path, *, own_login: bool) -> LeaseSide:
    if request.param == "fake":
        return LeasesInMemory(own_login=own_login)
    vault, postgres = request.getfixturevalue("vault"), request.getfixturevalue("postgres")
    return RealLeases(vault, postgres, folder, own_login=own_login)


@pytest.fixture(params=["fake", "real"])
def side(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[LeaseSide]:
    """A role whose custody tokens come from a token role."""
    lease_side = _side(request, tmp_path, own_login=False)
    yield lease_side
    lease_side.close()


@pytest.fixture(params=["fake", "real"])
def logins(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[LeaseSide]:
    """A role whose credentials have logins of their own."""
    lease_side = _side(request, tmp_path, own_login=True)
    yield lease_side
    lease_side.close()


def refused(side: LeaseSide, call: Callable[[], object]) -> str:
    """Return the reason of a refusal, and check that it reveals nothing issued (I6)."""
    with pytest.raises(VaultRefused) as error:
        call()
    _assert_no_handle_leaks(side, error.value)
    return error.value.reason


def _assert_no_handle_leaks(side: LeaseSide, error: VaultError) -> None:
    texts = f"{error} {error!r} {error.hint} {error.__cause__} {vars(error)}"
    assert error.__suppress_context__ or error.__context__ is None
    assert not [handle for handle in side.handles if handle in texts]


# --- roles ---------------------------------------------------------------------------------------


def test_role_reports_its_ttls(side: LeaseSide) -> None:
    assert replace(side.client.role(side.source), user_location="") == RoleDocument(20.0, 60.0)
    side.role(100.0, 60.0)
    assert replace(side.client.role(side.source), user_location="") == RoleDocument(60.0, 60.0)


def test_missing_role_or_mount_has_its_own_reason(side: LeaseSide) -> None:
    none = DatabaseRole("", side.source.mount, "none")
    nowhere = DatabaseRole("", "nowhere", "shop")
    assert refused(side, lambda: side.client.role(none)) == Reason.ROLE_MISSING
    assert refused(side, lambda: side.client.role(nowhere)) == Reason.MOUNT_MISSING
    assert refused(side, lambda: side.client.issue(none, META)) == Reason.VAULT_REFUSED
    assert side.custodies() == 0


def test_forbidden_calls_report_the_denial(side: LeaseSide) -> None:
    issued, client = side.issue(), side.client
    role_path = f"{side.source.mount}/roles/shop"
    side.forbid(role_path)
    assert refused(side, lambda: client.role(side.source)) == Reason.PERMISSION_DENIED
    calls: dict[str, Callable[[], object]] = {
        "sys/leases/lookup": lambda: client.lease(issued.lease),
        "sys/leases/renew": lambda: client.renew(issued.lease),
        "sys/leases/revoke": lambda: client.revoke(issued.lease),
        "auth/token/lookup-accessor": lambda: client.token(issued.accessor),
        "auth/token/renew-accessor": lambda: client.renew_token(issued.accessor),
        "auth/token/revoke-accessor": lambda: client.revoke_token(issued.accessor),
    }
    for path, call in calls.items():
        side.forbid(path)
        assert refused(side, call) == Reason.PERMISSION_DENIED
    side.forbid(side.creates)
    assert refused(side, lambda: client.issue(side.source, META)) == Reason.CUSTODY_REFUSED


# --- a new credential ----------------------------------------------------------------------------


def test_a_credential_is_issued_with_a_lease_and_a_custody(side: LeaseSide) -> None:
    before = side.now()
    issued = side.issue()
    assert issued.lease.startswith(side.source.lease_prefix)
    assert set(issued.fields) == {"username", "password"}
    assert abs(parse_nanoseconds(issued.issued) / 1e9 - before) < 2
    lease, custody = side.life(issued), side.custody(issued)
    assert side.left(lease) in (19, 20)
    assert round(lease.granted) == 20
    assert abs(lease.started - before) < 2
    assert not lease.renewed
    assert side.left(custody) in (2, 3)
    assert round(custody.granted) == PROVISIONAL
    assert (custody.renewed, custody.period, custody.longest) == (False, 0.0, 0.0)
    assert side.custodies() == 1


def test_custody_metadata_identifies_its_owner(side: LeaseSide) -> None:
    token = side.client.token(side.issue().accessor)
    assert token
    assert side.client.is_ours(token, META)
    assert not side.client.is_ours(token, {**META, "secret": "other"})
    assert not side.client.is_ours({**token, "role": "other"}, META)
    assert not side.client.is_ours({**token, "meta": None}, META)


def test_failed_issue_leaves_no_custody(side: LeaseSide) -> None:
    side.forbid_custodies()
    assert refused(side, lambda: side.client.issue(side.source, META)) == Reason.CUSTODY_REFUSED
    assert side.custodies() == 0


def test_batch_tokens_are_refused(side: LeaseSide) -> None:
    side.give_batch_tokens()
    assert refused(side, lambda: side.client.issue(side.source, META)) == Reason.CUSTODY_REFUSED


def test_batch_logins_are_refused(logins: LeaseSide) -> None:
    logins.give_batch_tokens()
    assert refused(logins, lambda: logins.client.issue(logins.source, META)) == (
        Reason.CUSTODY_REFUSED
    )


# --- renewal -------------------------------------------------------------------------------------


def test_renewal_grants_the_roles_default_ttl(side: LeaseSide) -> None:
    issued = side.issue()
    side.client.renew_token(issued.accessor)
    side.pass_by(2.2)
    before = side.life(issued)
    side.client.renew(issued.lease)
    after = side.life(issued)
    assert after.renewed
    assert round(after.granted) == 20
    assert after.expires_at > before.expires_at + 1
    # Vault reports whole seconds, and a busy machine adds a delay.
    assert abs(after.started - before.started) < 2


def test_renewal_follows_the_roles_current_ttls(side: LeaseSide) -> None:
    issued = side.issue()
    side.role(10.0, 40.0)
    before = side.now()
    side.client.renew(issued.lease)
    assert before + 9 <= side.life(issued).expires_at <= side.now() + 10.5
    side.role(100.0, 40.0)
    side.client.renew(issued.lease)
    life = side.life(issued)
    assert abs(life.expires_at - life.started - 40.0) < 1  # the maximum counts from the issue


def test_lease_of_a_lost_user_is_not_renewed_but_can_be_revoked(side: LeaseSide) -> None:
    issued, client = side.issue(), side.client
    client.renew_token(issued.accessor)
    user = issued.fields["username"]
    side.drop_user(issued)
    assert not side.logs_in(issued)
    assert side.left(side.life(issued)) > 0  # a lookup does not notice
    assert refused(side, lambda: client.renew(issued.lease, user=user)) == Reason.LEASE_VANISHED
    # An answer about another name, such as a group's, says nothing about the user.
    other = user[:-1]
    assert refused(side, lambda: client.renew(issued.lease, user=other)) == Reason.VAULT_REFUSED
    assert refused(side, lambda: client.shorten(issued.lease, 1)) == Reason.VAULT_REFUSED
    client.revoke(issued.lease)
    side.until_ended(issued)
    assert client.lease(issued.lease) is None


def test_lease_of_a_deleted_role_is_not_shortened_but_can_be_revoked(side: LeaseSide) -> None:
    side.role(60.0, 60.0)  # so that it cannot simply expire
    issued, client = side.issue(), side.client
    client.renew_token(issued.accessor)
    user = issued.fields["username"]
    side.drop_role()
    assert refused(side, lambda: client.renew(issued.lease, user=user)) == Reason.VAULT_REFUSED
    assert refused(side, lambda: client.shorten(issued.lease, 1)) == Reason.VAULT_REFUSED
    assert side.logs_in(issued)
    client.revoke(issued.lease)
    side.until_ended(issued)


def test_renewal_stops_at_max_ttl(side: LeaseSide) -> None:
    side.role(4.0, 5.0)
    issued = side.issue()
    side.client.renew_token(issued.accessor)
    side.pass_by(2.2)
    side.client.renew(issued.lease)
    life = side.life(issued)
    assert life.granted < 3.6  # a shorter grant shows that it reached max_ttl
    assert abs(life.expires_at - life.started - 5.0) < 1


def test_shortened_lease_expires(side: LeaseSide) -> None:
    """A dead man's switch: Vault expires it even if the bridge dies."""
    issued = side.issue()
    side.client.renew_token(issued.accessor)
    side.client.shorten(issued.lease, 2.0)
    assert side.left(side.life(issued)) in (1, 2)
    assert side.logs_in(issued)
    side.until_ended(issued)
    assert side.client.lease(issued.lease) is None
    assert side.client.token(issued.accessor) is not None


def test_lease_is_never_shortened_with_increment_0(side: LeaseSide) -> None:
    """Vault would read an increment of 0 as the role's default."""
    issued = side.issue()
    side.client.shorten(issued.lease, 0.0)
    assert side.left(side.life(issued)) <= 1


def test_renewed_custody_gets_the_servers_max_ttl(side: LeaseSide) -> None:
    issued = side.issue()
    side.client.renew_token(issued.accessor)
    custody = side.custody(issued)
    assert custody.renewed
    assert abs(custody.expires_at - custody.started - VAULT_DEFAULT_MAX_TTL) < 2
    assert custody.expires_at < side.now() + YEAR


# --- expiry and revocation -----------------------------------------------------------------------


def test_lease_expires_after_its_ttl(side: LeaseSide) -> None:
    side.role(2.0, 60.0)
    issued = side.issue()
    side.client.renew_token(issued.accessor)
    side.until_ended(issued)
    assert side.client.lease(issued.lease) is None
    assert refused(side, lambda: side.client.renew(issued.lease)) == Reason.VAULT_REFUSED
    assert side.client.token(issued.accessor) is not None


def test_lease_expires_with_its_provisional_custody(side: LeaseSide) -> None:
    """I10: this cleans up a credential that was issued just before a crash."""
    issued = side.issue()
    assert side.left(side.life(issued)) > PROVISIONAL + 10
    side.until_ended(issued)
    assert side.client.lease(issued.lease) is None
    assert side.client.token(issued.accessor) is None
    assert refused(side, lambda: side.client.renew_token(issued.accessor)) == Reason.VAULT_REFUSED


def test_lease_is_revoked_with_its_custody(side: LeaseSide) -> None:
    issued = side.issue()
    side.client.revoke_token(issued.accessor)
    side.until_ended(issued)
    assert side.client.lease(issued.lease) is None
    side.client.revoke_token(issued.accessor)


def test_let_go_revokes_the_custody_and_ignores_errors(side: LeaseSide) -> None:
    issued = side.issue()
    side.client.revoke_token_unless_held(issued.accessor)
    side.until_ended(issued)
    side.forbid("auth/token/revoke-accessor")
    side.client.revoke_token_unless_held(issued.accessor)


def test_a_lease_is_revoked(side: LeaseSide) -> None:
    issued, other = side.issue(), side.issue()
    side.client.revoke(issued.lease)
    side.until_ended(issued)
    assert side.client.lease(issued.lease) is None
    assert side.client.token(issued.accessor) is not None
    side.client.revoke(issued.lease)
    assert side.logs_in(other)


def test_a_lease_that_somebody_revoked_is_gone(side: LeaseSide) -> None:
    issued = side.issue()
    side.revoke(issued)
    assert not side.logs_in(issued)
    assert side.client.lease(issued.lease) is None
    assert refused(side, lambda: side.client.renew(issued.lease)) == Reason.VAULT_REFUSED


def test_unknown_lease_or_accessor_is_absent_and_not_renewable(side: LeaseSide) -> None:
    lease, accessor = f"{side.source.lease_prefix}never-was", "never-was-any"
    side.handles += [lease, accessor]
    client = side.client
    assert client.lease(lease) is None
    assert client.token(accessor) is None
    assert refused(side, lambda: client.renew(lease)) == Reason.VAULT_REFUSED
    assert refused(side, lambda: client.shorten(lease, 5.0)) == Reason.VAULT_REFUSED
    assert refused(side, lambda: client.renew_token(accessor)) == Reason.VAULT_REFUSED
    client.revoke(lease)
    client.revoke_token(accessor)


# --- without the database ------------------------------------------------------------------------


def test_database_outage_is_transient_and_revocations_are_accepted(side: LeaseSide) -> None:
    """An outage differs from a refusal, and a revoked lease has no time left."""
    issued, other, client = side.issue(), side.issue(), side.client
    # Neither provisional token may expire while the tokens are counted.
    client.renew_token(issued.accessor)
    client.renew_token(other.accessor)
    side.stop_database()
    before = side.custodies()
    calls: list[Callable[[], object]] = [
        lambda: client.renew(issued.lease),
        lambda: client.shorten(issued.lease, 5.0),
        lambda: client.issue(side.source, META),
    ]
    for call in calls:
        with pytest.raises(VaultUnreachable) as error:
            call()
        assert not error.value.everywhere
        _assert_no_handle_leaks(side, error.value)
    assert side.custodies() == before
    client.revoke(issued.lease)
    client.revoke_token(other.accessor)
    assert client.token(other.accessor) is None
    for revoked in (issued, other):
        assert side.left(side.life(revoked)) <= 0
        assert not side.life(revoked).failed


# --- logins of their own -------------------------------------------------------------------------


def test_a_login_of_its_own_can_be_a_custody(logins: LeaseSide) -> None:
    one, two = logins.issue(), logins.issue()
    assert one.accessor != two.accessor
    token = logins.client.token(one.accessor)
    assert token
    assert logins.client.is_ours(token, META)
    assert not logins.client.is_ours({**token, "path": "other"}, META)
    custody = logins.custody(one)
    assert round(custody.granted) == PROVISIONAL
    assert not custody.renewed
    logins.client.renew_token(one.accessor)
    assert logins.custody(one).renewed
    logins.client.revoke_token(two.accessor)
    logins.until_ended(two)
    assert logins.logs_in(one)

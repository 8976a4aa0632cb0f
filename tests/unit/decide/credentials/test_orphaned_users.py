"""Users that Vault would leave behind, and renewals in doubt; the real cycle runs on fakes."""

from dataclasses import replace

import pytest

from bridge.errors import VaultRefused
from bridge.model.configuration.desired import Content, Format
from bridge.model.reasons import Reason
from bridge.model.stored.leased import UserLocation
from tests.unit.decide.credentials.revocation_site import DB, ENDINGS, Site, request_rotation

RIGHT = UserLocation("old", "shop", "shop")
WRONG_DATABASE = UserLocation("old", "shop", "admin")
MOVED = UserLocation("new", "shop", "shop")


def _set_place(site, place):
    site.vault.leases.set_role("db", 36000.0, 1e6, user_place=place.write())
    site.settle()


def _unended(site):
    versions = site.look().versions_of("default", "db")
    return {v.identity.version: v for v in versions if not v.leased.gone_at}


def _published(site):
    refusal = site.look().refusals.get("db")
    return refusal.reason if refusal else None


@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize("place", [RIGHT, WRONG_DATABASE, MOVED])
def test_a_credential_ends_only_if_its_user_is_dropped(place, ending):
    site = Site(DB)  # as after an upgrade, the first generation has no place
    _set_place(site, RIGHT)
    _set_place(site, place)
    ENDINGS[ending](site)
    site.settle()
    assert _unended(site)[2].good
    assert (1 in _unended(site)) == (place != RIGHT)
    assert _published(site) == (None if place == RIGHT else Reason.REVOCATION_FAILED)

    _set_place(site, RIGHT)
    lease_is_spent = place == MOVED or (place, ending) == (WRONG_DATABASE, "revoked in Vault")
    assert (1 in _unended(site)) == lease_is_spent
    assert not site.first_users & site.users()


@pytest.mark.parametrize("place", [WRONG_DATABASE, MOVED])
def test_a_user_that_stays_holds_up_no_rotation(place):
    site = Site(DB)
    _set_place(site, RIGHT)
    _set_place(site, place)
    for number in (2, 3, 4):
        request_rotation(site)
        site.settle()
        assert _unended(site)[number].good


@pytest.mark.parametrize("confirmed", [True, False])
def test_tries_that_leave_users_behind_are_slowed(confirmed):
    site = Site(DB)
    leases = site.vault.leases
    if not confirmed:
        leases.forbidden.add("auth/token/revoke-accessor")
    site.configure(replace(DB, content=Content(format=Format.RAW, field="absent")))
    request_rotation(site)
    site.settle()
    issued = leases.count["issue"]
    site.seconds_pass(320)
    assert (leases.count["issue"] > issued) == confirmed
    assert ("may still be valid" in site.look().refusals["db"].message) != confirmed
    if confirmed:
        return

    request_rotation(site)
    site.seconds_pass(5)
    assert leases.count["issue"] == issued + 1

    leases.revoke_as_admin(_unended(site)[1].leased.lease)
    site.settle()
    assert leases.count["issue"] > issued + 1


def test_a_failed_issue_prompts_one_renewal():
    site = Site(DB)

    def refuse_issues(write, _after):
        if write == "issue":
            raise VaultRefused(Reason.VAULT_REFUSED, "a creation statement is wrong")

    site.vault.leases.trouble = refuse_issues
    request_rotation(site)
    site.settle()
    assert site.vault.leases.count["renew lease"] == 1


@pytest.mark.parametrize("reason", [Reason.VAULT_REFUSED, Reason.DATABASE_UNREACHABLE])
@pytest.mark.parametrize("renews", [True, False])
def test_after_a_failed_issue_only_a_renewal_moves_the_deadline(reason, renews):
    site = Site(DB)
    leases = site.vault.leases
    (lease,) = site.plan.conditions[0].leases

    def refuse(write, _after):
        if write == "issue" or (write == "renew lease" and not renews):
            raise VaultRefused(reason, "the database refuses")

    leases.trouble = refuse
    request_rotation(site)
    site.seconds_pass(1)  # the first try fails
    for _ in range(20):
        is_renewed = renews and "renew lease" in leases.count
        expected = pytest.approx(lease.max_expiry if is_renewed else lease.lease_expires_at, abs=60)
        site.seconds_pass(1)
        (condition,) = site.plan.conditions
        assert condition.leases[0].max_expiry == expected
        assert condition.deadline in (None, expected)
        assert Reason.LEASE_ENDING not in {hold.reason for hold in site.plan.holds}
    if reason == Reason.VAULT_REFUSED:
        assert condition.deadline == expected


@pytest.mark.parametrize("text", ["", "{", "[]", "{}"])
def test_a_damaged_place_is_none(text):
    assert UserLocation.read(text) is None

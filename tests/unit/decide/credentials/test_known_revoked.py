"""No output calls a credential invalid before that is known; the real cycle runs on fakes."""

from dataclasses import replace

import pytest

from bridge.decide.commands.pending_work import why_revocations_fail
from bridge.decide.credentials.orphaned_users import users_whose_sessions_would_stay
from bridge.decide.credentials.stage import lease_action
from bridge.decide.status.advice import advice_for_unconfirmed_users
from bridge.evidence.records import credential_validity_fields
from bridge.model.cycle.actions import CredentialStep
from bridge.model.reasons import Reason
from bridge.model.stored.leased import (
    UNCONFIRMED_USERS,
    UserLocation,
    read_unconfirmed_users,
)
from bridge.model.text.statements import Dialect
from bridge.report.next_step import next_step
from bridge.report.status.messages import detail_lines
from bridge.report.status.pending import plan_as_shown_by_status
from bridge.sources.database.source import DatabaseRole
from tests.unit.decide.credentials.revocation_site import DB, ENDINGS, Site

DROPS = UserLocation("pg")
KEEPS = UserLocation("pg", may_keep_users=True)


def _set_role(site, location):
    site.vault.leases.set_role("db", 36000.0, 1e6, user_place=location.write())
    site.settle()


def _doubts(site):
    """Return the users that the leader doubts, which a command without Vault must doubt too."""
    (condition,), (inferred,) = site.plan.conditions, site.plan_without_vault().conditions
    assert condition.unconfirmed_users == inferred.unconfirmed_users
    return {user.name for user in condition.unconfirmed_users}


@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize(("issued", "revoked"), [(DROPS, KEEPS), (KEEPS, DROPS)])
def test_the_statements_at_the_revocation_decide_the_doubt(issued, revoked, ending):
    site = Site(DB)
    _set_role(site, issued)
    _set_role(site, revoked)
    ENDINGS[ending](site)
    site.settle()
    site.assert_revoked()
    assert not site.plan.holds

    _set_role(site, DROPS)  # too late for that user
    assert _doubts(site) == (site.first_users if revoked == KEEPS else set())
    ENDINGS["now"](site)
    site.settle()
    assert not _doubts(site)


@pytest.mark.parametrize("dialect", [Dialect.POSTGRESQL, Dialect.MYSQL])
@pytest.mark.parametrize("ending", ["rotate", "now", "revoke-first"])
def test_open_sessions_count_only_after_a_leak(dialect, ending):
    site = Site(DB)
    _set_role(site, DROPS)
    assert not users_whose_sessions_would_stay(site.look().versions)
    _set_role(site, replace(DROPS, keeps_sessions_on=dialect))
    (user,) = users_whose_sessions_would_stay(site.look().versions)
    assert {user.name} == site.first_users
    assert user.name in advice_for_unconfirmed_users([user])[0].text
    ENDINGS[ending](site)
    site.settle()
    assert _doubts(site) == (set() if ending == "rotate" else site.first_users)


def test_the_label_of_an_earlier_release_is_only_a_doubt():
    (user,) = read_unconfirmed_users({UNCONFIRMED_USERS: '["v-1"]'})
    assert (user.name, user.may_log_in, user.has_access) == ("v-1", True, False)


def test_a_deleted_role_revokes_by_its_former_statements():
    site = Site(DB)
    _set_role(site, KEEPS)
    site.vault.leases.drop_role("db")
    site.vault.leases.set_role("other", 36000.0, 1e6)
    site.configure(replace(DB, source=DatabaseRole("", "db", "other")))
    assert _doubts(site) == site.first_users


def test_a_doubt_from_before_the_next_generation_is_handed_on():
    site = Site(DB)
    _set_role(site, KEEPS)
    ENDINGS["revoke-first"](site)
    site.operator.pause("db", "")
    site.settle()
    site.assert_revoked()
    assert "no longer valid" not in str(site.plan.holds)
    (first,) = site.look().versions
    release = lease_action(first, CredentialStep.RELEASE, Reason.RETIRING, "")
    assert credential_validity_fields(release, [first], site.former) == {"unconfirmed": True}

    _set_role(site, DROPS)
    site.operator.resume("db", "")
    site.settle()
    assert _doubts(site) == site.first_users


@pytest.mark.parametrize("text", ["[", '"name"', "[1]"])
def test_a_damaged_label_names_no_user(text):
    assert read_unconfirmed_users({UNCONFIRMED_USERS: text}) == ()


@pytest.mark.parametrize("ending", ["revoke-first", "revoked in Vault"])
@pytest.mark.parametrize("paused", [False, True])
def test_every_output_follows_a_failing_revocation(ending, paused):
    site = Site(DB)
    (user,), (lease,) = site.first_users, site.vault.leases.leases
    site.vault.leases.database_away = True
    site.vault.leases.shows_overdue_ttl = True
    ENDINGS[ending](site)
    if paused:
        site.operator.pause("db", "")
    site.settle()
    site.settle()

    for plan in (site.plan, site.plan_without_vault()):
        shown = plan_as_shown_by_status(plan, site.look().operator_requests, "manager")
        status = "\n".join(detail_lines(shown.conditions[0], shown.holds))
        assert f"To do: lock the user {user}" in status
        assert lease in status
        assert "no longer valid" not in status
        assert user in why_revocations_fail("db", plan)
    assert next_step(site.plan.conditions[0]).startswith(f"lock the user {user}")

    site.vault.leases.database_away = False
    site.settle()
    site.assert_revoked()
    assert not why_revocations_fail("db", site.plan_without_vault())


def test_the_error_of_a_credential_ends_with_it():
    site = Site(DB)
    leases = site.vault.leases
    leases.forbidden.add("sys/leases/renew")  # so the bridge revokes what it cannot shorten
    ENDINGS["rotate"](site)
    site.settle()
    leases.forbidden.clear()
    site.assert_revoked()
    assert not site.memory.backoffs

    ENDINGS["revoke-first"](site)
    for _ in range(10):
        site.seconds_pass(1)
        assert not site.look().refusals

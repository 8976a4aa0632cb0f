"""Two credentials of one secret that have the same database user."""

from dataclasses import replace

import pytest

from bridge.errors import Exit
from bridge.model.cycle.actions import TendGeneration
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Level
from bridge.model.stored.leased import UserLocation
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import StaticDocument
from bridge.report.next_step import next_step
from bridge.report.status.exits import exit_code
from bridge.sources.static.kind import check_static_roles
from tests.support.builders import NOW, actions_of
from tests.unit.decide.credentials.revocation_site import DB, Site
from tests.unit.decide.credentials.static_scenes import (
    PAIR,
    configured,
    issues,
    password,
    planned,
    world,
)


def _with_users(observed, *users):
    roles = observed.vault.paths[PAIR].roles
    named = {name: replace(roles[name], user=u) for name, u in zip(roles, users, strict=True)}
    return replace(observed, vault=replace(observed.vault, paths={PAIR: StaticDocument(named)}))


_RETIRING = password(1, "a", 900, retiring=timestamp(NOW - 400))
_ROTATIONS = {
    "first": world({"a": 900, "b": 800}),
    "due": world({"a": 900, "b": 800}, password(1, "a", 900), on="db_v1", period=1000),
    "retiring": world({"a": 900, "b": 800}, _RETIRING, password(2, "b", 800), on="db_v2"),
}


@pytest.mark.parametrize("scene", _ROTATIONS)
@pytest.mark.parametrize("second", ["app", "other"])
def test_no_role_of_one_user_is_taken_or_rotated(scene, second):
    observed, is_shared = _with_users(_ROTATIONS[scene], "app", second), second == "app"
    plan = planned(observed)
    assert bool(issues(plan) or actions_of(plan, TendGeneration)) != is_shared
    assert (Reason.SHARED_USER in {hold.reason for hold in plan.holds}) == is_shared
    findings = check_static_roles(PAIR, observed.vault.paths[PAIR], configured())
    assert (
        any(f.level == Level.ERROR and "the user app" in f.message for f in findings) == is_shared
    )


@pytest.mark.parametrize(("ages", "stale"), [({"a": 9, "b": 8}, "a"), ({"a": 8, "b": 9}, "b")])
def test_the_remedy_keeps_the_role_whose_password_works(ages, stale):
    (condition,) = planned(_with_users(world(ages), "app", "app")).conditions
    assert f"`vault delete database/static-roles/{stale}`" in next_step(condition)


def test_services_still_follow_a_rotation_by_vault():
    observed = world({"a": 5, "b": 800}, password(1, "a", 900), on="db_v1")
    assert issues(planned(_with_users(observed, "app", "app"))) == [
        ("a", False, Reason.LEASE_VANISHED)
    ]


def _site_with_fixed_user():
    site = Site(DB)
    site.vault.leases.set_role("db", 36000.0, 1e6, user_place=UserLocation("pg").write())
    site.settle()
    (site.vault.leases.reported_user,) = site.first_users
    return site


@pytest.mark.parametrize("at_once", [False, True])
def test_no_lease_is_revoked_while_another_of_its_user_is_needed(at_once):
    site = _site_with_fixed_user()
    site.operator.rotate("db", "", at_once=at_once, first=False)
    site.settle()
    assert len(site.vault.leases.leases) == 2
    for plan in (site.plan, site.plan_without_vault()):
        assert plan.conditions[0].reason == Reason.SHARED_USER
        assert exit_code(plan) == Exit.HELD

    site.vault.leases.reported_user = None
    site.operator.rotate("db", "", at_once=False, first=False)
    site.settle()
    assert len(site.vault.leases.leases) == 1
    assert exit_code(site.plan) == Exit.DONE


def test_the_same_name_on_another_connection_is_another_user():
    site = _site_with_fixed_user()
    site.vault.leases.set_role("other", 36000.0, 1e6, user_place=UserLocation("new").write())
    site.configure(replace(DB, source=replace(DB.source, role="other")))
    site.assert_revoked()
    assert exit_code(site.plan) == Exit.DONE

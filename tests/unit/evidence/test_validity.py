"""An overlap is open until its end was seen, and only a replacement is a rotation."""

from dataclasses import replace

import pytest

from bridge.evidence.histories import histories_of
from bridge.evidence.reader import RecordFilter
from bridge.evidence.records import credential_validity_fields, leases_failing_revocation
from bridge.model.cycle.actions import Annotate, MintGeneration, RollService
from bridge.model.reasons import Reason
from bridge.model.stored.leased import GenerationView, Gone
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Life
from bridge.model.versions.labels import RETIRING
from tests.support.builders import (
    NOW,
    actions_of,
    generation_secret,
    leased_world,
    plan_of,
    service_of,
)
from tests.unit.evidence.audit_scenes import DAY, FORGET, START, days, outcomes, page_at, record
from tests.unit.evidence.validity_scenes import DESIRED, FAILED, REVOKED, ROTATED, rollout


def windows(records):
    return days(histories_of(records)[0])


@pytest.mark.parametrize(
    ("more", "outcome"),
    [
        ([], "good"),
        ([record("lease_shortened", 1, 12)], "good"),
        ([REVOKED], "revocation not confirmed"),
        ([REVOKED, FAILED], "revocation failed"),
        ([record("certificate_revoked", 1, 12, outcome="refused")], "revocation failed"),
        ([record("static_role_rotated", 1, 12, outcome="failed")], "revocation failed"),
        ([record("credential_ended", 1, 12, unconfirmed=True), record("pruned", 1, 13)], "good"),
    ],
)
def test_an_overlap_is_open_until_the_end_was_seen(more, outcome):
    assert windows([*ROTATED, *more])[1] == [(10, None)]
    assert outcomes([*ROTATED, *more]) == ["good", outcome]


def test_a_failed_revocation_is_listed_once_and_is_no_good_rotation():
    page = page_at([*ROTATED, REVOKED, FAILED, FAILED], 40)
    assert page.count("it owns a table (not ended yet: it may still be valid)") == 1
    assert "- Rotations: 1 (1 revocation failed)." in page
    assert "- Secrets without a good rotation: db." in page
    assert "may still be valid:** db." in page


def test_later_rotations_and_periods_do_not_hide_it():
    records = [*ROTATED, REVOKED, FAILED, *rollout(3, 20), record("credential_ended", 2, 22)]
    assert windows(records)[1:] == [[(10, None)], [(20, 22)]]
    page = page_at(records, 40, wanted=RecordFilter(since=START + 30 * DAY))
    assert "it owns a table" in page


def test_the_overlap_lasts_until_a_failed_revocation_succeeds():
    records = [*ROTATED, REVOKED, FAILED, record("credential_ended", 1, 15)]
    assert windows(records)[1] == [(10, 15)]
    assert outcomes(records)[1] == "good, after a failed revocation"
    assert "table" not in page_at(records, 40, wanted=RecordFilter(since=START + 30 * DAY))


def test_revoking_first_prevents_the_overlap_only_if_it_works():
    records = [*rollout(1, 0), record("lease_revoked", 1, 10), *rollout(2, 10)]
    assert windows([*records, FAILED])[1] == [(10, None)]
    confirmed = record("credential_ended", 1, 10 + 2 / DAY)
    assert windows([*records[:-2], confirmed, *records[-2:]])[1] == []


@pytest.mark.parametrize(
    ("fields", "more", "expected"),
    [({"invalid": [1]}, [], []), ({"invalid": []}, [], [(10, None)]), ({}, [FAILED], [(10, None)])],
)
def test_a_lease_that_somebody_tried_to_revoke_may_be_valid(fields, more, expected):
    lost = rollout(2, 10, reason="LeaseVanished", **fields)
    assert windows([*rollout(1, 0), *lost, *more])[1] == expected


def test_a_credential_from_before_the_records_needs_an_end_too():
    assert windows(rollout(2, 10)) == [[(10, None)]]
    assert windows(rollout(2, 10, "mirrored")) == [[(10, 11)]]


def test_a_number_that_is_used_again_is_another_version():
    again = [entry | {"rotation": "db@1-bbbb"} for entry in rollout(1, 20)]
    records = [*ROTATED, record("credential_ended", 1, 12), *again]
    assert windows(records)[2] == [(20, None)]


def test_an_update_whose_answer_or_record_was_lost_has_its_overlap():
    minted, rolling, *rest = rollout(2, 10)
    unanswered = rolling | {"outcome": "unknown"}
    assert windows([*rollout(1, 0), minted, unanswered, *rest])[1] == [(10, None)]
    assert windows([*rollout(1, 0), minted, *rest])[1] == [(11, None)]
    assert windows([*rollout(1, 0), minted, unanswered])[1] == []


@pytest.mark.parametrize("first", [rollout(1, 0), rollout(1, 0, "mirrored")])
def test_the_first_version_is_no_rotation(first):
    page = page_at(first, 40)
    assert "- Rotations: 0." in page
    assert "- Secrets without a good rotation: db." in page


def test_the_first_mirror_of_a_later_version_is_no_rotation_even_after_forget():
    fifth = [record("mirrored", 5, 20), record("good", 5, 21)]
    forgotten = record("wish_done", 0, 15, asked_by=FORGET) | {"rotation": None, "version": None}
    assert "- Rotations: 0." in page_at(fifth, 40)
    assert "- Rotations: 0." in page_at([*rollout(1, 0, "mirrored"), forgotten, *fifth], 40)
    assert "- Rotations: 1 " in page_at([*rollout(1, 0, "mirrored"), *fifth], 40)


EXPIRED = Life(started=NOW - 500, expires_at=NOW - 60, granted=60.0, renewed=True)


# --- from the observation to the record -----------------------------------------------------------


def _fields(action, world):
    return credential_validity_fields(action, world.swarm.versions, world)


def test_a_rollout_names_a_credential_that_was_lost_after_its_successor_was_issued():
    lookups = {"db_v1": GenerationView(NOW, Gone(), Gone())}
    versions = [generation_secret(1), generation_secret(2, good=False)]
    services = [service_of("api", "db_v1")]
    (roll,) = actions_of(plan_of(DESIRED, leased_world(versions, services)), RollService)
    assert _fields(roll, leased_world(versions, services)) == {}
    assert _fields(roll, leased_world(versions, services, lookups)) == {"invalid": [1]}

    minted, rolling, *rest = rollout(2, 10)
    records = [*rollout(1, 0), minted, rolling | {"invalid": [1]}, *rest]
    assert windows(records)[1] == []
    assert windows([*records, record("lease_shortened", 1, 12)])[1] == [(10, None)]


def test_a_lease_that_outlives_its_expiry_is_a_failed_revocation():
    one = generation_secret(1, labels={RETIRING: timestamp(NOW - 99)})
    lookups = {"db_v1": GenerationView(NOW, EXPIRED, EXPIRED)}
    world = leased_world([one, generation_secret(2)], [service_of("api", "db_v2")], lookups)
    cached = replace(world, swarm=replace(world.swarm, as_of=NOW - 90))  # a quiet swarm is not read
    stuck = leases_failing_revocation(plan_of(DESIRED, world), cached, NOW)
    assert [version.id for version, _ in stuck] == [one.id]


def test_a_new_generation_names_only_credentials_that_were_seen_invalid():
    def observed(lease):
        lookups = {"db_v1": GenerationView(NOW, lease, lease)}
        return leased_world([generation_secret(1)], [service_of("api", "db_v1")], lookups)

    (issue,) = actions_of(plan_of(DESIRED, observed(EXPIRED)), MintGeneration)
    assert _fields(issue, observed(EXPIRED)) == {"invalid": []}
    assert _fields(issue, observed(Gone())) == {"invalid": [1]}
    locked = replace(observed(EXPIRED), refused_logins={"id-db_v1": "it is locked"})
    assert _fields(issue, locked) == {"invalid": [1]}


@pytest.mark.parametrize(("lease", "fields"), [(Gone(), {}), (EXPIRED, {"unconfirmed": True})])
def test_an_end_is_confirmed_only_by_a_lookup(lease, fields):
    world = leased_world([generation_secret(1)], [], {"db_v1": GenerationView(NOW, lease, lease)})
    mark = Annotate.for_version(world.swarm.versions[0], reason=Reason.CREDENTIAL_ENDED, why="")
    assert _fields(mark, world) == fields


def test_an_overlap_outlasts_good_while_a_deploy_has_sent_a_service_back_to_the_alias():
    still_on_alias = [{"service": "web", "version": 1, "tasks": 2}]
    records = [
        *rollout(1, 0, "mirrored"),
        record("mirrored", 2, 10),
        record("rolling", 2, 10, service="api", former=1),
        record("moved_by_others", 1, 10, service="web"),
        record("converged", 2, 11, service="api"),
        record("good", 2, 11, tasks=still_on_alias),
        record("rolling", 2, 12, service="web", former=1),
        record("converged", 2, 13, service="web"),
    ]
    assert windows(records)[1] == [(10, 13)]


def test_the_first_version_is_no_rotation_if_the_record_of_a_later_one_is_lost():
    lost_creation = rollout(2, 10)[1:]
    [history] = histories_of([*rollout(1, 0), *lost_creation])
    assert [rotation.is_rotation for rotation in history.rotations] == [False, True]

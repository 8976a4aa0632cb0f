"""`wait` says which value may be revoked, and ends when waiting is in vain."""

from dataclasses import replace

import pytest

from bridge.cli.wait.follow import (
    closing_lines,
    poll_until_final,
    wait_exit_code,
    with_values_assumed_tested,
)
from bridge.model.cycle.actions import MintGeneration
from bridge.model.stored.replaced import ContentOrigin
from bridge.model.stored.requests import RotationRequest
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import KvDocument, KvVersion
from bridge.model.versions.labels import CONTENT_ORIGIN, REQUESTS_AFTER, SAME_BYTES, UNUSED
from bridge.model.versions.outcome import Version
from bridge.report.vault_status.documents import Index
from bridge.report.vault_status.verdict import WaitGoal, WaitResult, WaitVerdict, wait_verdicts
from tests.support.builders import (
    NOW,
    PATH,
    PATH_CREATED,
    actions_of,
    created,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    secret_of,
    service_of,
    world_of,
)
from tests.unit.decide.credentials import static_scenes as static
from tests.unit.report.row_scenes import instance_of
from tests.unit.report.wait_scenes import (
    BAKED,
    FAILED,
    RETIRED,
    may_revoke_of,
    status_of,
    swarm,
    verdict_of,
)


def waited(world, number, age=5.0):
    version = Version(number, created(number))
    verdicts = {("x", "db"): verdict_of(status_of(world), version, version)}
    assert wait_exit_code(verdicts) == 0
    goal = WaitGoal(str(PATH), version, version, True, age=age)
    return may_revoke_of(verdicts), list(closing_lines(goal, with_values_assumed_tested(verdicts)))


def only(*secrets, current):
    return world_of(document(current), secrets, [service_of("api", secrets[-1].name)])


ROTATED = {CONTENT_ORIGIN: ContentOrigin(3, created(3), rotated=True).write()}


@pytest.mark.parametrize(
    ("world", "number", "freed"),
    [
        (swarm(RETIRED, BAKED), 2, ["v1"]),
        (swarm(RETIRED, FAILED | {UNUSED: PATH_CREATED}, BAKED, on=3), 3, ["v1"]),
        (swarm(RETIRED, RETIRED, BAKED | {SAME_BYTES: "id-db_v1"}, on=3), 3, ["v2"]),
    ],
    ids=["rotation", "after a failure", "kv rollback"],
)
def test_the_former_version_is_named_if_there_is_one(world, number, freed):
    values, (line,) = waited(world, number)
    assert values == freed
    assert f"v{number} of {PATH}, written 5s ago" in line
    assert "may be revoked." in line


@pytest.mark.parametrize("number", [1, 3])
def test_a_first_version_is_no_rotation(number):
    status = status_of(only(secret_of(number, labels=BAKED), current=number))
    verdict = verdict_of(status, status.seen, status.seen)
    assert verdict.result == WaitResult.HELD
    assert "revoke nothing" in verdict.to_do


def test_a_number_from_before_the_path_was_deleted_is_not_named():
    old = secret_of(1, labels=RETIRED, born="2026-01-01T00:00:00Z")
    old = replace(old, id="id-old", name="old")
    may_revoke, (line,) = waited(only(old, secret_of(2, labels=BAKED), current=2), 2)
    assert may_revoke == []
    assert "old (its number no longer applies in Vault)" in line


def test_a_value_without_a_name_is_described_only_in_the_text():
    may_revoke, (line,) = waited(only(secret_of(3, labels=BAKED | ROTATED), current=3), 3)
    assert may_revoke == []
    assert "the last version that worked before v3 may be revoked" in line


def test_a_first_version_is_named_although_it_had_not_stayed_up():
    rotated = {CONTENT_ORIGIN: ContentOrigin(2, created(2), rotated=True).write()}
    may_revoke, (line,) = waited(swarm({UNUSED: PATH_CREATED}, BAKED | rotated), 2)
    assert may_revoke == ["v1"]
    assert "Its value of version 1 may be revoked" in line


def test_a_former_credential_without_a_known_name_gets_no_description():
    world = leased_world([generation_secret(3)], [service_of("api", "db_v3")])
    status = status_of(world, desired_of(secrets=[leased("api")]))
    instance = instance_of(index=Index({status.source: ("db",)}, (), {}), secrets={"db": status})
    goal = WaitGoal(status.source, Version(3, ""), None, True)
    (line,) = closing_lines(goal, {("x", "db"): wait_verdicts(goal, instance)["db"]})
    assert "No task has the former credential. The new one is untested" in line


def test_a_failure_warns_once_against_revoking():
    version = Version(2, created(2))
    verdict = verdict_of(status_of(swarm(BAKED, FAILED, on=1)), version, version)
    assert "Do not revoke" in verdict.to_do
    goal = WaitGoal(str(PATH), version, version, True, age=5.0)
    assert "".join(closing_lines(goal, {("x", "db"): verdict})).count("Do not revoke") == 1


def test_a_write_that_is_not_recent_is_said_first():
    _, (first, second) = waited(swarm(RETIRED, BAKED), 2, age=3 * 86400)
    assert "not recent" in first
    assert "3d ago" in first
    assert "the value of v2 must stay valid" in first
    assert "revoke" not in first
    assert "value of version 1 may be revoked" in second


@pytest.mark.parametrize(
    ("other", "seconds"),
    [
        (WaitVerdict(WaitResult.HELD, "a field is missing"), 3),
        (WaitVerdict(WaitResult.HELD, "the window opens soon", ends_in=0), 99),
        (WaitVerdict(WaitResult.DONE, ""), 100),
    ],
)
def test_a_former_value_is_not_awaited_while_another_secret_is_held(other, seconds):
    second = Version(2, created(2))
    verdicts = {("x", "a"): verdict_of(status_of(swarm(BAKED, BAKED)), second, second)}
    verdicts["x", "b"] = other
    slept = []
    result = poll_until_final(
        lambda: verdicts, 100, lambda _: None, lambda: sum(slept), slept.append
    )
    assert wait_exit_code(result) == 3
    assert seconds <= sum(slept) <= seconds + 1


def requested_at(*times):
    versions = {n: KvVersion(timestamp(at)) for n, at in enumerate(times, 1)}
    return KvDocument(PATH_CREATED, len(times), versions)


@pytest.mark.parametrize(("answers", "results"), [(True, ["done", "rolling"]), (False, None)])
def test_a_request_is_answered_by_its_label_whatever_the_time_of_issue(answers, results):
    requests = requested_at(NOW - 50, NOW - 10)
    first = RotationRequest(str(PATH), 1, requests.versions[1].created)
    credential = generation_secret(1, labels=first.label if answers else {}, age=100)
    world = leased_world([credential], [service_of("api", "db_v1")])
    world = replace(world, vault=replace(world.vault, paths={**world.vault.paths, PATH: requests}))
    status = status_of(world, desired_of(secrets=[leased("api", rotate_on=PATH)]))
    instance = instance_of(index=Index({str(PATH): ("db",)}, (), {}), secrets={"db": status})
    earlier, later = (Version(n, v.created) for n, v in requests.versions.items())
    goals = (WaitGoal(str(PATH), wanted, later, is_request=True) for wanted in (earlier, later))
    assert [wait_verdicts(goal, instance)["db"].result for goal in goals] == (
        results or ["rolling"] * 2
    )


@pytest.mark.parametrize("engine_ahead", [-3600, 0, 3600])
@pytest.mark.parametrize("written_since", [False, True])
def test_the_engines_clock_does_not_decide_on_a_static_roles_request(engine_ahead, written_since):
    ages, desired = {"a": 1e6, "b": 1e6}, static.configured(rotate_on=PATH)

    def issued(world, requests):
        vault = replace(world.vault, paths={**world.vault.paths, PATH: requests})
        return actions_of(static.planned(replace(world, vault=vault), desired), MintGeneration)

    (first,) = issued(static.world(ages), requested_at(NOW - 600))
    password = static.password(1, "a", 1e6, requests_after=first.labels[REQUESTS_AFTER])
    world = static.world(ages, replace(password, created=NOW - 300 + engine_ahead), on="db_v1")
    requests = requested_at(NOW - 600, *[NOW - 100] * written_since)
    assert len(issued(world, requests)) == written_since

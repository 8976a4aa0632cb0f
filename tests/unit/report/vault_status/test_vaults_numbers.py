"""`wait` and `list` count as Vault does, and any other number has a name."""

import io
import re
from dataclasses import replace

import pytest
from rich.console import Console

from bridge.cli.wait.follow import closing_lines, with_values_assumed_tested
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.replaced import ReplacedVersion, write_replaced_versions
from bridge.model.stored.requests import RotationRequest
from bridge.model.versions.labels import REPLACES
from bridge.model.versions.outcome import Version
from bridge.report.vault_status.documents import Index
from bridge.report.vault_status.inventory import RUNNING, InstanceListing, csv_of, print_listings
from bridge.report.vault_status.pages import row_of
from bridge.report.vault_status.verdict import WaitGoal, WaitResult, wait_verdicts
from tests.support.builders import (
    NOW,
    PATH,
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
from tests.support.status_documents import build_status_documents
from tests.unit.decide.aliases.stack import Stack
from tests.unit.report.row_scenes import instance_of, paused
from tests.unit.report.wait_scenes import (
    BAKED,
    FAILED,
    RETIRED,
    may_revoke_of,
    status_of,
    swarm,
    verdict_of,
)

EARLIER = "2026-01-01T00:00:00Z"


def moved_in(labels, on):
    secrets = [
        secret_of(1, docker_name="db_v3", labels=BAKED),
        secret_of(2, docker_name="db_v2_ckcs", labels=labels),
    ]
    return world_of(document(2), secrets, [service_of("api", on)])


def listed(status):
    listings = [InstanceListing(name="x", state=RUNNING, rows=(row_of("db", status),))]
    console = Console(file=io.StringIO(), width=300)
    print_listings(listings, console, NOW)
    return console.file.getvalue(), csv_of(listings)


def ending(status):
    verdicts = {("x", "db"): verdict_of(status, status.seen, status.seen)}
    lines = closing_lines(WaitGoal(str(PATH), status.seen, status.seen, True), verdicts)
    return may_revoke_of(verdicts), "\n".join(lines)


@pytest.mark.parametrize(
    ("world", "cell"),
    [
        (paused(moved_in({}, "db_v3")), "v1 -> v2"),
        (moved_in(FAILED, "db_v3"), "v1 -> v2"),
        (moved_in(FAILED, "db_v2_ckcs"), "v2"),
    ],
    ids=["held", "rolled back", "not yet rolled back"],
)
def test_no_docker_name_stands_for_a_value_that_vault_has(world, cell):
    status = status_of(world)
    table, csv = listed(status)
    assert f"  {cell}  " in table
    for text in (table, ending(status)[1]):
        assert not re.findall(r"db_v\d|in Vault\)", text), text
    assert csv.splitlines()[0].endswith(",vault_name,running_name")
    assert ",db_v2_ckcs," in csv


@pytest.mark.parametrize(
    "running",
    [secret_of(0, docker_name="db_v5", labels=BAKED), secret_of(5, labels=BAKED, born=EARLIER)],
    ids=["hand-made", "before the path was deleted"],
)
def test_a_value_that_vault_lacks_has_no_bare_number(running):
    world = world_of(document(1), [running, secret_of(1)], [service_of("api", "db_v5")])
    status = status_of(paused(world))
    table, _ = listed(status)
    assert "db_v5 -> v1" in table
    assert "; db_v5 is in use" in ending(status)[1]


def test_a_number_that_a_restored_vault_has_given_to_another_value_is_not_offered():
    world = swarm(RETIRED, RETIRED, BAKED, on=3)
    restored = document(3)
    versions = {**restored.versions, 2: replace(restored.versions[2], created=EARLIER)}
    paths = {PATH: replace(restored, versions=versions)}
    may_revoke, text = ending(status_of(replace(world, vault=replace(world.vault, paths=paths))))
    assert "v2" not in may_revoke
    assert "db_v2 (its number no longer applies in Vault) and the value of version 1." in text


def verdicts_with_a_credential(*instances, labels=None):
    """Version 2 of the path has replaced version 1, and the credential 2 with the credential 3."""
    request = RotationRequest(str(PATH), 2, created(2))
    replaces = {REPLACES: write_replaced_versions([ReplacedVersion("id-db_v2", "db_v2", 2)])}
    secret = generation_secret(3, labels=request.label | replaces | (labels or {}))
    world = leased_world([secret], [service_of("api", "db_v3")])
    world = replace(
        world, vault=replace(world.vault, paths={**world.vault.paths, PATH: document(2)})
    )
    credential = status_of(world, desired_of(secrets=[leased("api", rotate_on=PATH)]))
    secrets = {"key": status_of(swarm(RETIRED, BAKED)), "db": credential}
    instance = instance_of(index=Index({str(PATH): tuple(secrets)}, (), {}), secrets=secrets)
    goal = WaitGoal(str(PATH), Version(2, created(2)), Version(2, created(2)), True)
    verdicts = wait_verdicts(goal, instance)
    return goal, {(name, secret): v for name in instances for secret, v in verdicts.items()}


def test_a_credentials_number_is_not_taken_for_a_version_of_the_path():
    goal, verdicts = verdicts_with_a_credential("x")
    assert may_revoke_of(verdicts) == ["db_v2", "v1"]
    assert verdicts["x", "db"].message.startswith("db_v3 is in use")
    assert next(closing_lines(goal, verdicts)).endswith("of version 1 and db_v2.")


def test_each_instance_counts_its_own_credentials():
    goal, verdicts = verdicts_with_a_credential("x", "y")
    assert may_revoke_of(verdicts) == ["db_v2", "v1"]
    assert "db_v2 in x and db_v2 in y" in next(closing_lines(goal, verdicts))


def test_a_quoted_error_keeps_its_numbers():
    mark = Quarantine(QuarantineCause.FAILURE, created(2), "unsupported protocol v1")
    _, verdicts = verdicts_with_a_credential("x", labels={quarantine_label_name(""): mark.write()})
    assert verdicts["x", "db"].message.startswith("db_v3 failed")
    assert "unsupported protocol v1" in verdicts["x", "db"].message


def status_in(stack):
    return build_status_documents(stack.desired, stack.former, stack.plan).documents["secrets/db"]


def closing_text(stack):
    status = status_in(stack)
    goal = WaitGoal(status.source, status.seen, status.seen, True)
    instance = instance_of(index=Index({status.source: ("db",)}, (), {}), secrets={"db": status})
    verdicts = {("x", "db"): wait_verdicts(goal, instance)["db"]}
    return may_revoke_of(verdicts), "\n".join(
        closing_lines(goal, with_values_assumed_tested(verdicts))
    )


@pytest.mark.parametrize("has_alias", [False, True])
def test_the_value_of_a_removed_service_is_named_after_a_rotation(has_alias):
    stack = Stack()
    stack.rotate("p2")
    (secret,) = stack.desired.secrets
    secret = replace(secret, services=(), aliases=secret.aliases if has_alias else ())
    stack.desired = replace(stack.desired, secrets=(secret,))
    for service_id in stack.ids.values():
        stack.swarm.remove_service(service_id)
    if not has_alias:
        stack.swarm.remove_secret(stack.id_of("db"))
    stack.rotate("p3")
    may_revoke, text = closing_text(stack)
    assert may_revoke == ["v2"]
    assert "no task has tried it. password was replaced." in text
    assert "value of version 2 may be revoked." in text

    stack.rotate("p4")
    may_revoke, text = closing_text(stack)
    assert "v3" not in may_revoke
    assert "It replaced v3, which is not known to have worked" in text

    stack.rotate("p4", user="another field")
    may_revoke, text = closing_text(stack)
    assert may_revoke == []
    assert "may be revoked." not in text.replace("nothing may be revoked.", "")


def test_a_value_that_another_secret_of_the_path_uses_is_not_freed_without_services():
    secrets = [secret_of(1, labels=BAKED), secret_of(2), secret_of(1, name="other", labels=BAKED)]
    world = world_of(document(2), secrets, [service_of("api", "other_v1")])
    status = status_of(world, desired_of())
    assert verdict_of(status, status.seen, status.seen).result == WaitResult.ROLLING


def test_a_held_job_has_the_reason_of_status():
    stack = Stack()
    for service_id in stack.ids.values():
        stack.swarm.remove_service(service_id)
    (secret,) = stack.desired.secrets
    stack.desired = replace(stack.desired, secrets=(replace(secret, services=()),))
    stack.swarm.deploy("migrate", 1, "pause", secrets=stack.references(), job=True)
    stack.cycles_come_to_rest()
    stack.rotate("p2")
    assert stack.condition.reason == "WouldRerun"
    assert status_in(stack).summary.startswith("v2 is held (WouldRerun); ")


def test_a_version_is_not_called_unused_because_no_task_runs_just_now():
    summary = status_of(paused(swarm(BAKED, {}, on=1, tasks=[]))).summary
    assert "; no task is running, and the next would get v1" in summary


def test_a_service_without_replicas_counts_no_tasks():
    stack = Stack()
    for service_id in stack.ids.values():
        stack.swarm.edit(service_id, lambda spec: spec["Mode"]["Replicated"].update(Replicas=0))
    stack.cycles_come_to_rest()
    stack.write("p2")
    messages = set()
    for _ in range(40):
        stack.seconds_pass(1)
        messages.add(status_in(stack).message)
    assert not [message for message in messages if "0 of 0" in message]
    assert [message for message in messages if "has no tasks" in message], messages

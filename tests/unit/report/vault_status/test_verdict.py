"""From a swarm through its documents to the exit code of `wait`."""

import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from bridge.cli.wait.environment import find_token
from bridge.cli.wait.follow import closing_lines, poll_until_final, wait_exit_code
from bridge.config import load
from bridge.errors import ConfigError, LoginRefused, VaultUnreachable
from bridge.model.configuration.desired import Content, Format, Grant, Tree
from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.leased import Gone
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.stored.replaced import ContentOrigin
from bridge.model.stored.requests import Pause
from bridge.model.versions.documents import PathList, Unreadable
from bridge.model.versions.labels import CONTENT_ORIGIN, GOOD, ROLL, SAME_BYTES, UNUSED
from bridge.model.versions.outcome import Version
from bridge.report.vault_status.verdict import (
    InstanceDocuments,
    WaitGoal,
    WaitResult,
    WaitVerdict,
    wait_verdicts,
)
from bridge.sources.kv.source import KvPath, KvPrefix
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
    plan_of,
    secret_of,
    seen,
    service_of,
    task_of,
    unmanaged_secret,
    wanted,
    world_of,
)
from tests.support.status_documents import build_status_documents
from tests.unit.report.wait_scenes import (
    BAKED,
    BEAT,
    DESIRED,
    FAILED,
    RETIRED,
    status_of,
    swarm,
    verdict_of,
)

API = service_of("api", "db_v2")
NEW = task_of(API, "db_v2")


def results(world, version=2, current=None, *, desired=DESIRED, age=0.0):
    """Return the results of `--until running` and of `--until unused`."""
    documents = build_status_documents(desired, world, plan_of(desired, world)).documents
    index, path = documents["index"], str(PATH)
    secrets = {name: documents[f"secrets/{name}"] for name in index.paths.get(path, ())}
    instance = InstanceDocuments(
        folder="f", heartbeat=BEAT, age=age, answered=True, index=index, secrets=secrets
    )
    versions = [Version(n, created(n)) for n in (version, current or version)]
    judgements = (
        wait_verdicts(WaitGoal(path, *versions, unused), instance) for unused in (False, True)
    )
    return tuple(
        " ".join(verdict.result for verdict in verdicts.values()) for verdicts in judgements
    )


def old_task(*names, **fields):
    return [NEW, task_of(API, *names, number=2, desired_state="shutdown", **fields)]


CASES = {
    "finished": (swarm(RETIRED, BAKED), 2, 2, "done", "done"),
    "not marked as unused": (swarm(BAKED, BAKED), 2, 2, "done", "rolling"),
    "not baked": (swarm(BAKED, {}), 2, 2, "rolling", "rolling"),
    "old task stops": (swarm(RETIRED, BAKED, tasks=old_task("db_v1")), 2, 2, "rolling", "rolling"),
    "hand-made task": (swarm(RETIRED, BAKED, tasks=old_task("own")), 2, 2, "rolling", "rolling"),
    "node down": (
        swarm(RETIRED, BAKED, tasks=old_task("db_v1", lost=True)),
        2,
        2,
        "done",
        "rolling",
    ),
    "not polled": (swarm(RETIRED, BAKED), 3, 3, "unconfirmed", "unconfirmed"),
    "successor not polled": (swarm(RETIRED, BAKED), 2, 3, "unconfirmed", "unconfirmed"),
    "superseded": (swarm(RETIRED, BAKED), 1, 2, "held", "held"),
    "being superseded": (swarm(RETIRED, BAKED, current=3), 2, 3, "held", "held"),
    "failed": (swarm(BAKED, FAILED, on=1), 2, 2, "failed", "failed"),
    "successor failed": (swarm(BAKED, FAILED, on=1), 1, 2, "done", "held"),
    "predecessor failed": (swarm(BAKED, FAILED, on=1, current=3), 3, 3, "rolling", "rolling"),
    "same value": (swarm(BAKED, BAKED | {SAME_BYTES: "id-db_v1"}), 2, 2, "done", "held"),
    "kv rollback": (
        swarm(BAKED, FAILED | {UNUSED: PATH_CREATED}, BAKED | {SAME_BYTES: "id-db_v1"}, on=3),
        3,
        3,
        "done",
        "held",
    ),
    "same as a pruned one": (
        swarm({UNUSED: PATH_CREATED}, BAKED | {SAME_BYTES: "gone"}),
        2,
        2,
        "done",
        "held",
    ),
    "service missing": (world_of(document(1), [secret_of(1)]), 1, 1, "held", "held"),
    "denied": (world_of(Unreadable(Reason.PERMISSION_DENIED, "no")), 1, 1, "held", "held"),
}


@pytest.mark.parametrize("case", CASES)
def test_result_for_each_state_of_one_secret(case):
    world, version, current, *expected = CASES[case]
    assert list(results(world, version, current)) == expected


@pytest.mark.parametrize("torn", [False, True])
@pytest.mark.parametrize("by", [QuarantineCause.FAILURE, QuarantineCause.OPERATOR])
def test_a_rollback_target_on_which_tasks_crash_is_not_complete(by, torn):
    api = service_of("api", "db_v1", update_started=NOW - 3600, is_inconsistent=torn)
    crashed = {"slot": 1, "state": "failed", "desired_state": "shutdown"}
    tasks = [task_of(api, "db_v1", number=n, state_at=NOW - 10 * n, **crashed) for n in (2, 3)]
    marked = {quarantine_label_name("id-api"): Quarantine(by, PATH_CREATED, "why").write()}
    secrets = [secret_of(1, labels=BAKED), secret_of(2, labels=marked)]
    world = world_of(document(2), secrets, [api], [task_of(api, "db_v1", slot=1), *tasks])
    assert "done" not in results(world, 1, 2)


@pytest.mark.parametrize(("age", "result"), [(75, "done"), (76, "away"), (-60, "away")])
def test_only_a_recent_heartbeat_counts(age, result):
    assert results(swarm(RETIRED, BAKED), age=age) == (result, result)


@pytest.mark.parametrize(
    ("on", "running", "unused"),
    [(2, "done done done", "done done done"), (1, "done rolling done", "rolling rolling done")],
)
def test_every_secret_of_a_path_counts_and_one_may_keep_its_value(on, running, unused):
    desired = desired_of(secrets=[wanted("db", "api"), wanted("user", "web"), wanted("spare")])
    secrets = [
        *swarm(RETIRED, BAKED).swarm.secrets,
        secret_of(1, name="user", labels=BAKED),
        secret_of(2, name="user", labels=BAKED | {SAME_BYTES: "id-user_v1"}),
        *(secret_of(n, name="spare") for n in (1, 2)),
    ]
    world = world_of(document(2), secrets, [API, service_of("web", f"user_v{on}")])
    assert results(world, desired=desired) == (running, unused)


@pytest.mark.parametrize("name", ["db", "other"])
def test_tasks_count_whose_path_has_left_the_configuration(name):
    elsewhere = KvPath("", "secret", "elsewhere")
    world = world_of({elsewhere: document(1)}, [secret_of(2, labels=BAKED)], [API])
    desired = desired_of(secrets=[wanted(name, path=elsewhere)])
    assert results(world, desired=desired) == ("held", "held")


@pytest.mark.parametrize(("asks", "result"), [({"t_db": ""}, "unconfirmed"), ({}, "")])
def test_a_tree_counts_before_it_lists_a_path_that_a_service_asks_for(asks, result):
    tree = Tree(
        folder=KvPrefix("", "secret", "apps"), name="t_{path}", content=Content(format=Format.JSON)
    )
    desired = replace(DESIRED, secrets=(), trees=(tree,), discovery=(Grant("*"),))
    world = world_of(
        {tree.folder: PathList(("other",))}, [], [service_of("api", secret_requests=asks)]
    )
    assert results(world, desired=desired) == (result, result)


def test_an_annotation_fits_and_begins_with_the_failure():
    names = [f"secret{n}" for n in range(40)]
    desired = desired_of(secrets=[*map(wanted, names), wanted("db", "api")])
    failed = swarm(BAKED, FAILED, on=1).swarm
    secrets = [*failed.secrets, *(secret_of(2, name=name) for name in names)]
    world = world_of(document(2), secrets, failed.services)
    text = build_status_documents(desired, world, plan_of(desired, world)).annotations[PATH]
    assert text.startswith("db: v2 failed on api and was rolled back; v1 is in use | ")
    assert len(text.encode()) == 512


def test_the_former_value_is_in_use_as_soon_as_vault_has_a_newer_one():
    world = swarm(RETIRED, BAKED, current=3)
    status = build_status_documents(DESIRED, world, plan_of(DESIRED, world)).documents["secrets/db"]
    assert ([outcome.state for outcome in status.outcomes], status.former) == (
        ["rolling"],
        "in use",
    )


def test_a_lease_id_that_vault_quotes_is_left_out():
    world = world_of(Unreadable(Reason.VAULT_REFUSED, f"no db/creds/app/{'x' * 24} here"))
    status = build_status_documents(DESIRED, world, plan_of(DESIRED, world)).documents["secrets/db"]
    assert status.message == "no db/creds/app/... here"


@pytest.mark.parametrize(
    ("polls", "code", "seconds"),
    [
        (["done rolling", "rolling done", "done done"], 0, 2),
        (["held", "away", "outage", "done"], 0, 3),
        (["rolling failed"], 5, 0),
        (["done held"], 3, 3),
        (["done rolling", "outage"], 4, 31),
        (["done rolling"], 3, 100),
        (["done unconfirmed"], 4, 100),
    ],
)
def test_waiting_stops_with_the_right_code_and_time(polls, code, seconds):
    slept = []

    def poll():
        outcomes = polls[min(len(slept), len(polls) - 1)].split()
        if outcomes == ["outage"]:
            raise VaultUnreachable("sealed")
        return {
            (str(n), ""): WaitVerdict(WaitResult(outcome), outcome)
            for n, outcome in enumerate(outcomes)
        }

    verdicts = poll_until_final(poll, 100, lambda _: None, lambda: sum(slept), slept.append)
    assert (wait_exit_code(verdicts), sum(slept)) == (code, seconds)


def test_the_token_is_found_as_vault_finds_it(tmp_path):
    environ = {"HOME": str(tmp_path)}
    with pytest.raises(LoginRefused, match="vault login"):
        find_token(environ)
    (tmp_path / ".vault-token").write_text("from-file\r\n", encoding="utf-8-sig")
    (tmp_path / ".vault").write_text('# token_helper = "/unused"\n')
    assert find_token(environ) == "from-file"
    helper = tmp_path / "helper"
    (tmp_path / ".vault").write_text(f'token_helper = "{helper}"\n')
    with pytest.raises(LoginRefused, match="helper"):
        find_token(environ)
    helper.write_text('#!/bin/sh\necho "from-$1"\n')
    helper.chmod(0o700)
    assert find_token(environ) == "from-get"
    assert find_token(environ | {"VAULT_TOKEN": "given"}) == "given"


def loaded(folder, **fields):
    auth = {"method": "token", "token_file": "t"}
    vault = {"address": "http://localhost", "auth": auth, "status": {}}
    (folder / "bridge.yaml").write_text(json.dumps({"vault": vault, **fields}))
    return load(str(folder / "bridge.yaml"), {"HOME": str(folder)})


def tree_at(prefix):
    return [{"kv": {"mount": "secret", "prefix": prefix}, "name": "t_{path}", "format": "json"}]


@pytest.mark.parametrize("path", ["bridge-status", "/bridge-status/default/x/"])
def test_a_path_within_the_prefix_is_refused(tmp_path, path):
    kv = {"mount": "secret/", "path": path}
    secrets = {"db": {"kv": kv, "format": "json", "services": {}}}
    for fields in ({"secrets": secrets}, {"trees": tree_at(path)}, {"poll": {"trigger": kv}}):
        with pytest.raises(ConfigError, match="overlaps secret/bridge-status/"):
            loaded(tmp_path, **fields)


def test_a_tree_above_the_prefix_mirrors_neither_status_nor_trigger(tmp_path):
    poll = {"trigger": {"mount": "secret", "path": "t[1]"}}
    (tree,) = loaded(tmp_path, trees=tree_at("/"), poll=poll).desired.trees
    paths = ("bridge-status/paris/secrets/db", "t[1]", "bridge-status-2/db", "t1")
    assert [tree.includes(path) for path in paths] == [False, False, True, True]


@pytest.mark.parametrize("listed", [(), ("api",)])
@pytest.mark.parametrize(
    ("name", "result"), [("db_v1", "held"), ("db", "held"), ("old.7", "held"), ("dbx", "done")]
)
def test_an_unlisted_service_on_a_hand_made_version_is_not_overlooked(listed, name, result):
    desired = desired_of(secrets=[replace(wanted("db", *listed), adopt_names=("old.7",))])
    services = [service_of("forgotten", name), *[API] * len(listed)]
    world = world_of(document(2), [unmanaged_secret(name), secret_of(2, labels=BAKED)], services)
    # A first version is no rotation.
    assert results(world, desired=desired) == (result, "held")


def test_a_hand_made_version_on_a_node_that_is_down_is_in_use():
    secrets = [unmanaged_secret("db_v1"), secret_of(2, labels=BAKED)]
    world = world_of(document(2), secrets, [API], old_task("db_v1", lost=True))
    assert results(world) == ("done", "rolling")


# --- I16: exit 0 rests on positive evidence, and an ordinary rotation gets it ---------------------


def test_one_crash_takes_unused_away_in_the_cycle_that_sees_it():
    crashed = task_of(
        API, "db_v2", number=2, state="failed", desired_state="shutdown", state_at=NOW
    )
    world = swarm(RETIRED, BAKED, tasks=[NEW, crashed])
    assert results(world) == ("done", "rolling")
    assert status_of(world).unused == ()
    assert "a task of api has failed" in status_of(world).summary


def test_services_without_replicas_confirm_nothing():
    deferred = RollRecord(
        before=(), index=1, at=PATH_CREATED, done=PATH_CREATED, untried=True
    ).write()
    secrets = [secret_of(1, labels=BAKED), secret_of(2, labels={ROLL + API.id: deferred})]
    world = world_of(document(2), secrets, [replace(API, desired_tasks=0)])
    assert results(world) == ("held", "held")
    assert "scale api up" in status_of(world).to_do


@pytest.mark.parametrize(("state", "good"), [("complete", True), ("failed", False)])
def test_a_job_proves_a_version_that_only_jobs_use(state, good):
    job = replace(API, runs_once=True)
    secrets = [secret_of(1, labels=BAKED), secret_of(2)]
    world = world_of(document(2), secrets, [job], [task_of(job, "db_v2", state=state)])
    notes = actions_of(plan_of(DESIRED, world), Annotate)
    assert any(GOOD in note.put for note in notes) == good


def test_the_node_that_may_still_use_the_former_value_is_named():
    world = swarm(BAKED, BAKED, tasks=old_task("db_v1", lost=True, node="x7"))
    status = status_of(replace(world, swarm=replace(world.swarm, node_names={"x7": "worker-2"})))
    assert "worker-2" in status.summary
    assert "`docker node rm --force x7`" in status.to_do


@pytest.mark.parametrize(
    ("answer", "complete"), [(seen(), True), (seen(Gone()), False)], ids=["alive", "not found once"]
)
def test_a_lease_that_vault_does_not_confirm_is_not_complete(answer, complete):
    desired = desired_of(secrets=[leased("api")])
    world = leased_world([generation_secret(1)], [service_of("api", "db_v1")], {"db_v1": answer})
    assert bool(status_of(world, desired).complete) == complete


@pytest.mark.parametrize(
    ("rotated", "through", "expected"),
    [
        (True, 3, ["held", "done", "done"]),
        (True, 2, ["held", "done", "held"]),
        (True, None, ["held", "done", "held"]),
        (False, 3, ["held", "held", "held"]),
    ],
    ids=["a patch", "a rotation that missed its field", "an older bridge", "no rotation"],
)
def test_same_content_counts_only_before_a_rotation_is_confirmed(rotated, through, expected):
    since = {CONTENT_ORIGIN: ContentOrigin(2, created(2), rotated, through).write()}
    status = status_of(swarm(RETIRED, BAKED, BAKED | since | {SAME_BYTES: "id-db_v2"}, on=3))
    third = Version(3, created(3))
    versions = [Version(1, created(1)), Version(2, created(2)), third]
    assert [verdict_of(status, version, third).result for version in versions] == expected


def test_a_secret_without_services_makes_no_later_write_a_rotation():
    since = {
        CONTENT_ORIGIN: ContentOrigin(2, created(2), rotated=True, through=4).write(),
        SAME_BYTES: "id-db_v2",
    }
    secrets = swarm(RETIRED, BAKED, BAKED | since, BAKED | since, on=4).swarm.secrets
    status = status_of(world_of(document(4), secrets), desired_of())
    assert status.outcome_of(str(PATH), Version(3, created(3))).state == "unchanged"


@pytest.mark.parametrize(("elsewhere", "result"), [(False, "held"), (True, "done")])
def test_a_field_may_stay_if_another_instance_has_a_changed_one(elsewhere, result):
    status, second = (
        status_of(swarm(BAKED, BAKED | {SAME_BYTES: "id-db_v1"})),
        Version(2, created(2)),
    )
    others = [status_of(swarm(RETIRED, BAKED))] if elsewhere else []
    assert verdict_of(status, second, second, *others).result == result


@pytest.mark.parametrize(("timeout", "waits"), [(7200, True), (600, False)])
@pytest.mark.parametrize("paused", [False, True])
def test_a_window_that_opens_before_the_timeout_is_waited_for(timeout, waits, paused):
    hour = (datetime.fromtimestamp(NOW, UTC).hour + 1) % 24
    rollout = replace(DESIRED.rollout, windows=(Window.read(f"{hour:02}:00-{hour:02}:30"),))
    world, second = swarm(BAKED, {}, on=1), Version(2, created(2))
    if paused:
        world = replace(world, swarm=replace(world.swarm, pauses={"db": Pause(PATH_CREATED)}))
    held = verdict_of(status_of(world, replace(DESIRED, rollout=rollout)), second, second)
    slept = []

    def poll():
        return {("", ""): held if len(slept) < 100 else WaitVerdict(WaitResult.DONE, "")}

    verdicts = poll_until_final(poll, timeout, lambda _: None, lambda: sum(slept), slept.append)
    assert wait_exit_code(verdicts) == (0 if waits and not paused else 3)


def test_a_former_credential_that_was_pruned_is_still_named():
    desired = desired_of(secrets=[leased("api")])
    for number, former in ((1, "none"), (2, "unused")):
        world = leased_world([generation_secret(number)], [service_of("api", f"db_v{number}")])
        status = build_status_documents(desired, world, plan_of(desired, world)).documents[
            "secrets/db"
        ]
        assert status.former == former


def test_a_superseded_generation_is_answered_with_the_number_to_wait_for():
    desired = desired_of(secrets=[leased("api")])
    world = leased_world([generation_secret(2)], [API])
    documents = build_status_documents(desired, world, plan_of(desired, world)).documents
    status = documents["secrets/db"]
    instance = InstanceDocuments(
        folder="f",
        heartbeat=BEAT,
        age=0,
        answered=True,
        index=documents["index"],
        secrets={"db": status},
    )
    assert wait_verdicts(WaitGoal(status.source, Version(1, ""), None), instance)[
        "db"
    ].to_do.endswith("--version 2")
    assert (
        wait_verdicts(WaitGoal(status.source, Version(2, ""), None), instance)["db"].result
        == WaitResult.DONE
    )


def test_the_age_of_a_write_includes_the_wait():
    version = Version(2, created(2))
    goal = WaitGoal("kv/db", version, version, age=6.0)
    (line,) = closing_lines(
        goal, {("default", "db"): WaitVerdict(WaitResult.DONE, "")}, waited=191.0
    )
    assert "written 3m ago" in line


@pytest.mark.parametrize(
    ("current", "step"), [(2, "write a corrected value"), (3, "leave out --version")]
)
def test_a_failure_has_a_step_even_if_its_status_has_none(current, step):
    world = swarm(BAKED, FAILED, on=1, current=current)
    documents = build_status_documents(DESIRED, world, plan_of(DESIRED, world)).documents
    secrets = {"db": replace(documents["secrets/db"], to_do="", steps=())}
    instance = InstanceDocuments(
        folder="f", heartbeat=BEAT, age=0, answered=True, index=documents["index"], secrets=secrets
    )
    goal = WaitGoal(str(PATH), Version(2, created(2)), Version(current, created(current)))
    verdict = wait_verdicts(goal, instance)["db"]
    assert verdict.result == WaitResult.FAILED
    assert step in verdict.to_do


@pytest.mark.parametrize("result", ["rolling", "unconfirmed", "held", "away", "failed"])
def test_another_wait_is_advised_only_for_what_is_under_way(result):
    goal = WaitGoal("kv/db", Version(2, created(2)), None)
    *_, step = closing_lines(goal, {("default", "db"): WaitVerdict(WaitResult(result), "")})
    assert ("wait again" in step) == (result in ("rolling", "unconfirmed"))

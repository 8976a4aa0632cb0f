"""Aliases, with the whole bridge on servers in memory and a stack file that never changes."""

from dataclasses import replace

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.sentences import format_steps
from bridge.model.configuration.desired import (
    Content,
    FileFields,
    Format,
    Mapping,
)
from bridge.model.configuration.probe import Probe
from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import (
    Annotate,
    MintGeneration,
    RollService,
    SwitchAlias,
    TendGeneration,
)
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason, State
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.swarm.service import ServiceMode, UpdateState
from bridge.model.versions.labels import ALIASED
from bridge.report.vault_status.verdict import WaitGoal
from bridge.servers.label_writes import write_labels
from bridge.sources.kv.source import KvPath
from tests.model.harness.status import Status
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    actions_of,
    desired_of,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    service_of,
)
from tests.support.fakes import POISON, Crash
from tests.support.fakes.cluster import Cluster
from tests.support.fakes.store import secrets_of
from tests.unit.decide.aliases.stack import NAMES, Stack


def test_the_first_version_fills_the_alias_and_services_stay_on_it():
    stack = Stack()
    assert (stack.alias, stack.specs, stack.condition.state) == ("p1", {"db"}, State.SYNCED)


def test_after_a_rotation_no_deploy_brings_the_former_value_back():
    stack = Stack()
    former = stack.id_of("db")
    stack.rotate("p2")
    assert (stack.alias, stack.specs, stack.condition.unused) == ("p2", {"db_v2"}, (1,))
    previous = (raw["PreviousSpec"]["TaskTemplate"] for raw in stack.swarm.services())
    assert former not in {ref["SecretID"] for each in previous for ref in secrets_of(each)}  # I1
    stack.deploy()
    stack.cycles_come_to_rest()
    tasks = stack.task_ids
    stack.deploy_every(5, 3)
    assert (stack.specs, stack.task_ids) == ({"db"}, tasks)


@pytest.mark.parametrize("seconds", [3, 7, 15])
@pytest.mark.parametrize("holds_drift", [False, True])
def test_rotation_finishes_although_deploys_come_more_often_than_a_bake_lasts(seconds, holds_drift):
    stack = Stack(bake=20.0, holds_drift=holds_drift)
    stack.write("p2")
    stack.deploy_every(seconds, 15 // seconds)
    assert (stack.alias, stack.condition.unused) == ("p1", ())
    for _ in range(240 // seconds):
        stack.deploy_every(seconds, 1)
        if stack.condition.unused:
            break
    assert (stack.alias, stack.condition.unused) == ("p2", (1,))


def stack_with_mounts(order, *files):
    """Return services with one image, and two replicas each on a mount that all nodes share."""
    stack = Stack(*files, bake=20.0, shared_folders=("/srv",))

    def change(spec):
        mount = {"Type": "bind", "Source": "/srv/data", "Target": "/data"}
        spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = [mount]
        spec["UpdateConfig"]["Order"] = order

    for service_id in stack.ids.values():
        stack.swarm.edit(service_id, change)
    stack.cycles_come_to_rest()
    return stack


def test_services_that_share_their_files_leave_the_alias_between_two_deploys():
    stack = stack_with_mounts("start-first")
    stack.write("p2")
    stack.deploy_every(3, 60)
    assert (stack.alias, stack.condition.unused) == ("p2", (1,))


def test_a_cluster_is_not_restarted_in_vain_while_deploys_interrupt_its_turns():
    stack = stack_with_mounts("stop-first")
    stack.write("p2")
    stack.deploy_every(3, 50)
    tasks = stack.task_ids
    stack.deploy_every(3, 10)
    stack.seconds_pass(2)
    assert stack.task_ids == tasks
    assert (stack.condition.state, stack.condition.reason) == (State.HELD, Reason.ALIAS_OUTDATED)
    assert "stop the deploys" in format_steps(advice_steps_for(stack.condition), "db")

    stack.seconds_pass(int(stack.desired.rollout.timeout) - 5)
    for _ in range(60):
        stack.tick()
        assert len(actions_of(stack.cycle(), RollService)) <= 1
    assert (stack.alias, stack.condition.unused) == ("p2", (1,))


def deploy_just_before_it_is_good(stack):
    stack.write("p2")
    stack.seconds_pass(2)
    while sum(map(stack.version("db_v2").finished_rollout_to, stack.ids.values())) < 2:
        stack.seconds_pass(1)
    assert not stack.version("db_v2").good
    stack.deploy()


def test_after_one_deploy_services_with_one_image_leave_the_alias_in_turn():
    stack = stack_with_mounts("stop-first")
    deploy_just_before_it_is_good(stack)
    for _ in range(90):
        stack.tick()
        assert len(actions_of(stack.cycle(), RollService)) <= 1
    assert (stack.alias, stack.condition.unused) == ("p2", (1,))


def test_a_cluster_returns_to_the_alias_in_turn_and_only_once():
    stack = stack_with_mounts("stop-first")
    stack.write("p2")
    for _ in range(150):
        stack.seconds_pass(1)
        restarting = [service.update for service in stack.look().services].count("updating")
        assert restarting <= 1
        if restarting:  # else `sync db` would end, and the deploy after it begin
            assert stack.condition.state == State.ROLLING
    assert (stack.alias, stack.specs, stack.condition.unused) == ("p2", {"db"}, (1,))

    for service_id in stack.ids.values():  # the stack file now takes its names from `render`
        stack.move_by_hand(service_id, "db", 0)
    stack.cycles_come_to_rest()
    assert stack.specs == {"db_v2"}


def test_a_cluster_returns_to_the_aliases_of_all_files_after_a_rollback_too():
    stack = stack_with_mounts("stop-first", "user", "password")
    stack.rotate("p2")
    assert (stack.alias, stack.specs) == ("u p2", {"db_user", "db_password"})
    stack.ask("rollback", None)
    stack.cycles_come_to_rest()
    assert (stack.alias, stack.specs) == ("u p1", {"db_user", "db_password"})


def test_services_that_are_no_cluster_stay_off_the_alias():
    stack = stack_with_mounts("start-first")
    stack.rotate("p2")
    assert stack.specs == {"db_v2"}


@pytest.mark.parametrize("action", ["rollback", "pause", "continue"])
@pytest.mark.parametrize("seconds", [2, 5])
def test_a_bad_value_never_reaches_the_alias_and_is_set_aside(action, seconds):
    stack = Stack(action=action, bake=10.0)
    stack.write(POISON)
    stack.deploy_every(seconds, 30)
    stack.cycles_come_to_rest()
    assert (stack.alias, stack.condition.reason) == ("p1", Reason.ROLL_FAILED)


@pytest.mark.parametrize("deploys", [0, 30])
def test_the_alias_follows_a_rollback(deploys):
    stack = Stack()
    stack.rotate("p2")
    stack.deploy()
    stack.cycles_come_to_rest()
    stack.ask("rollback", None)
    stack.deploy_every(3, deploys)
    if not deploys:
        stack.cycles_come_to_rest()
    assert stack.alias == "p1"


@pytest.mark.parametrize("hold", ["pause", "window"])
def test_a_deploy_passes_no_pause_and_no_window_even_without_services(hold):
    stack = Stack()
    for service_id in stack.ids.values():
        stack.swarm.remove_service(service_id)
    unlisted = replace(stack.desired.secrets[0], services=())
    stack.desired = before = replace(stack.desired, secrets=(unlisted,))
    if hold == "pause":
        stack.ask("pause")
    else:
        closed = replace(before.rollout, windows=(Window.read("Mon 00:00-00:01", "UTC"),))
        stack.desired = replace(before, rollout=closed)
    stack.write("p2")
    stack.seconds_pass(20)
    assert stack.alias == "p1"
    stack.desired = before
    stack.ask("resume")
    stack.cycles_come_to_rest()
    assert stack.alias == "p2"


def test_a_job_that_names_the_alias_holds_the_switch_and_is_named():
    stack = Stack()
    job = stack.ids["c"]
    stack.swarm.edit(job, lambda s: s["TaskTemplate"].update(RestartPolicy={"Condition": "none"}))
    stack.rotate("p2")
    stack.deploy()
    stack.cycles_come_to_rest()
    assert (stack.alias, stack.condition.state, stack.condition.unused) == ("p1", State.HELD, ())
    (hold,) = (h for h in stack.plan.holds if h.reason == Reason.ALIAS_OUTDATED and not h.service)
    assert hold.message.endswith(", c")
    stack.swarm.remove_service(job)
    stack.cycles_come_to_rest()
    assert stack.alias == "p2"


def test_a_task_on_a_node_that_is_down_keeps_the_version_of_a_removed_alias_in_use():
    stack = Stack()
    stack.swarm.node_down("n2")
    stack.rotate("p2")
    assert (stack.alias, stack.condition.unused) == ("p2", ())
    stack.swarm.node_up("n2")
    stack.cycles_come_to_rest()
    assert stack.condition.unused == (1,)


@pytest.mark.parametrize("files", [(), ("user", "password")])
@pytest.mark.parametrize("writes", range(8))
def test_after_a_crash_in_the_switch_the_name_is_back_in_the_next_cycle(files, writes):
    stack = Stack(*files)
    stack.write("p2", "u2")
    while not any(version.good for version in stack.look().versions_of("default", "db")[:-1]):
        stack.tick()
        stack.cycle()
    stack.cycle_with_trouble(writes, True, Crash())
    stack.cycle()
    assert stack.alias == ("u2 p2" if files else "p2")


def test_an_alias_with_unchanged_bytes_stays_and_its_services_keep_their_tasks():
    stack = Stack("user", "password", skips_unchanged=True)
    ids, tasks = stack.references(), stack.task_ids
    stack.rotate("p1")
    assert (stack.references(), stack.task_ids) == (ids, tasks)
    stack.rotate("p2")
    assert (stack.id_of("db_user"), stack.alias) == (ids[0]["SecretID"], "u p2")
    name, fields = stack.condition.unused_fields[-1]
    assert (name.short, fields, stack.condition.unused) == ("v2", ("password",), ())


def test_a_secret_that_is_not_ours_is_never_replaced():
    stack = Stack(hand_made=True)
    stack.rotate("p2")
    assert (stack.alias, stack.specs) == ("p1", {"db_v2"})
    assert (stack.condition.state, stack.condition.reason) == (State.SYNCED, Reason.ALIAS_UNMANAGED)
    assert "`vault-bridge adopt db`" in format_steps(advice_steps_for(stack.condition), "db")


@pytest.mark.parametrize("files", [(), ("user", "password")])
def test_an_adopted_secret_becomes_the_alias_at_the_first_rotation(files):
    stack = Stack(*files, hand_made=True)
    stack.adopt(version=0 if files else 1)
    stack.write("p2")
    stack.deploy_every(4, 30)
    stack.cycles_come_to_rest()
    assert (stack.alias, stack.condition.reason) == ("u p2" if files else "p2", Reason.UP_TO_DATE)


def test_an_alias_that_is_turned_off_keeps_its_version_in_use_with_a_warning():
    stack = Stack()
    stack.desired = replace(stack.desired, secrets=(replace(stack.desired.secrets[0], aliases=()),))
    for password in ("p2", "p3", "p4"):
        stack.rotate(password)
    assert (stack.alias, stack.condition.reason) == ("p1", Reason.ALIAS_UNMANAGED)
    assert 1 in stack.condition.versions
    assert 1 not in stack.condition.unused


def test_an_alias_that_cannot_follow_says_so():
    stack = Stack()
    stack.rotate("p2")
    stack.vault.delete("db", 1)
    stack.seconds_pass(10)
    stack.ask("rollback", 1)
    stack.cycles_come_to_rest()
    assert stack.alias == "p2"
    assert Reason.ALIAS_OUTDATED in {hold.reason for hold in stack.plan.holds}


@pytest.mark.parametrize("seconds", [60, 66], ids=["in a crash", "between two"])
def test_a_deploy_erases_no_failure_after_the_bake(seconds, monkeypatch):
    stack = Stack(bake=5.0, max_in_flight=1)
    stack.write("p2")
    stack.seconds_pass(3)
    while not stack.version("db_v2").finished_rollout_to(stack.ids["a"]):
        stack.seconds_pass(1)
    baked, bad = stack.clock(), stack.version("db_v2").id

    def fails(task):
        has_it = any(reference["SecretID"] == bad for reference in secrets_of(task["Spec"]))
        return has_it and task["ServiceID"] == stack.ids["a"] and (stack.clock() - baked) % 10 < 6

    monkeypatch.setattr(Cluster, "_fails", staticmethod(fails))
    stack.seconds_pass(seconds)
    stack.deploy()
    stack.seconds_pass(20)
    assert (stack.alias, stack.condition.state) == ("p1", State.DEGRADED)


def test_between_deploys_a_good_version_is_not_blamed_for_another_secrets_bad_one():
    stack = Stack(action="continue", bake=10.0)
    other = replace(
        stack.desired.secrets[0],
        name="mq",
        source=KvPath("", "kv", "mq"),
        aliases=(("", "mq"),),
        services=tuple(Mapping(name, (FileFields("mq"),)) for name in NAMES),
    )
    stack.vault.write("mq", "m1")
    stack.desired = replace(stack.desired, secrets=(*stack.desired.secrets, other))
    stack.cycles_come_to_rest()
    stack.aliases += other.aliases
    stack.deploy()
    stack.cycles_come_to_rest()
    stack.write("p2")
    stack.vault.write("mq", POISON)
    stack.deploy_every(5, 40)
    assert stack.alias == "p2 m1"


def test_deploys_that_leave_no_time_to_verify_are_reported():
    stack = Stack(timeout=40.0)
    stack.desired = replace(stack.desired, verify=(Probe(services="*"),))
    for service_id in stack.ids.values():
        stack.swarm.edit(service_id, lambda spec: spec["UpdateConfig"].update(Monitor=30 * 10**9))
    stack.cycles_come_to_rest()
    stack.write("p2")
    stack.deploy_every(15, 8)
    assert stack.alias == "p1"
    assert any("deploys send a back" in h.message and not h.waits for h in stack.plan.holds)


def test_a_release_that_comes_just_before_the_switch_keeps_its_rollback():
    stack, released = Stack(), []

    def release(spec):
        spec["TaskTemplate"]["ContainerSpec"].update(Image="next", Secrets=stack.references())
        released.append(True)

    def before_the_switch(_world, plan):
        if actions_of(plan, SwitchAlias):
            stack.swarm.edit(stack.ids["a"], release)

    stack.a_plan_is_made = before_the_switch
    stack.write("p2")
    while not released:
        stack.seconds_pass(1)
    previous = stack.swarm.service(stack.ids["a"])["PreviousSpec"]
    assert previous["TaskTemplate"]["ContainerSpec"]["Image"] != "next"


def test_removing_the_stack_passes_no_approval():
    stack = Stack()
    stack.desired = replace(stack.desired, max_services=1)
    stack.rotate("p2")
    for service_id in stack.ids.values():
        stack.swarm.remove_service(service_id)
    stack.cycles_come_to_rest()
    assert stack.alias == "p1"


@pytest.mark.parametrize("adopted", [False, True])
def test_nothing_is_unused_while_a_deploy_may_bring_a_hand_made_value(adopted):
    stack = Stack("user", "password", hand_made=True)
    if adopted:
        job = stack.swarm.deploy("job", 1, "rollback", secrets=stack.references())
        stack.swarm.edit(
            job, lambda spec: spec["TaskTemplate"].update(RestartPolicy={"Condition": "none"})
        )
        stack.adopt(version=0)
    stack.cycles_come_to_rest()
    stack.rotate("p2")
    status = Status(stack.desired, stack.former, stack.plan)
    (document,) = (each for name, each in status.documents.items() if name.endswith("/db"))
    assert stack.alias == "p1 p1"
    assert not any(version.unused for version in stack.look().versions)
    assert not status.is_done(WaitGoal("kv/db", document.seen, document.seen, until_unused=True))
    assert document.rollout == "held"


def test_an_alias_that_is_removed_while_a_switch_waits_returns_with_the_version_of_the_others():
    stack = Stack("user", "password")
    stack.swarm.deploy("job", 1, "rollback", secrets=stack.references()[:1])
    job = stack.look().service_by_name["job"].id
    stack.swarm.edit(
        job, lambda spec: spec["TaskTemplate"].update(RestartPolicy={"Condition": "none"})
    )
    stack.rotate("p2", "u2")
    stack.swarm.remove_secret(stack.id_of("db_password"))
    stack.cycles_come_to_rest()
    assert stack.alias == "u p1"


def test_an_alias_with_the_name_of_another_secrets_version_asks_for_another_name():
    stack = Stack()
    other = replace(stack.desired.secrets[0], name="mq", services=(), aliases=(("", "db_v1"),))
    stack.desired = replace(stack.desired, secrets=(*stack.desired.secrets, other))
    stack.cycles_come_to_rest()
    (condition,) = (each for each in stack.plan.conditions if each.name == "mq")
    assert condition.reason == Reason.ALIAS_UNMANAGED
    assert "give `alias` another name" in format_steps(advice_steps_for(condition))


@pytest.mark.parametrize("change", ["format", "files"])
def test_no_alias_gets_other_bytes_than_its_version_has(change):
    stack = Stack("user", "password") if change == "files" else Stack()
    secret = stack.desired.secrets[0]
    if change == "format":
        secret = replace(secret, content=Content(format=Format.JSON), aliases=(("", "new"),))
    else:
        # A file that is merely added is created at once, so another changes too.
        as_json = [(name, Content(format=Format.JSON)) for name, _ in secret.content.files]
        files = (*as_json, ("again", Content(format=Format.RAW, field="user")))
        content = replace(secret.content, files=files)
        secret = replace(secret, content=content, aliases=(*secret.aliases, ("again", "new")))
    stack.desired = replace(stack.desired, secrets=(secret,))
    stack.cycles_come_to_rest()
    assert "new" not in stack.look().secret_by_lower_name
    assert any("than the configuration has now" in hold.message for hold in stack.plan.holds)


def test_an_alias_of_an_earlier_release_is_recorded_without_a_restart():
    stack = Stack()
    write_labels(stack.swarm, stack.id_of("db_v1"), {ALIASED: "{}"})
    tasks = {task["ID"] for task in stack.swarm.tasks()}
    stack.cycles_come_to_rest()
    assert stack.id_of("db") in stack.version("db_v1").former_aliases
    assert {task["ID"] for task in stack.swarm.tasks()} == tasks


def test_an_alias_is_not_removed_before_its_version_has_recorded_it():
    generations = generation_secret(1), generation_secret(2)
    plan = issued(*generations, alias_of="db_v1", on="db_v2", values=("db_v2",), recorded=False)
    assert not switched(plan)
    assert [note.docker_name for note in actions_of(plan, Annotate) if ALIASED in note.put] == [
        "db_v1"
    ]


# --- credentials that Vault issues once -----------------------------------------------------------


def issued(*generations, alias_of=None, on, values=(), others=(), recorded=True):
    secrets = list(generations)
    if alias_of:
        record = {ALIASED: '{"id-db": ""}'} if recorded else {}
        secrets = [
            replace(s, labels=s.labels | record) if s.name == alias_of else s for s in secrets
        ]
        labels = alias_labels("default", "db", "", f"id-{alias_of}")
        secrets.append(DockerSecret("id-db", "db", NOW, labels))
    desired = desired_of(secrets=[replace(leased("api"), aliases=(("", "db"),))])
    world = leased_world(secrets, [service_of("api", on), *others])
    return plan_of(desired, world, Memory(values=frozenset(values)))


def switched(plan):
    return [action.version.docker_name for action in actions_of(plan, SwitchAlias)]


@pytest.mark.parametrize("values", [(), ("db_v2",)], ids=["after a crash", "kept"])
def test_the_credential_of_the_alias_stays_valid_until_another_can_take_its_place(values):
    generations = generation_secret(1), generation_secret(2)
    plan = issued(*generations, alias_of="db_v1", on="db_v2", values=values)
    assert not actions_of(plan, TendGeneration)
    assert switched(plan) == list(values)
    assert [mint.aliased for mint in actions_of(plan, MintGeneration)] == [True] * (not values)
    assert plan.conditions[0].state != State.SYNCED


def test_no_further_generation_is_issued_while_one_with_its_value_is_on_trial():
    generations = generation_secret(1), generation_secret(2), generation_secret(3, good=False)
    plan = issued(*generations, alias_of="db_v1", on="db_v2", values=["db_v3"])
    assert (switched(plan), actions_of(plan, MintGeneration)) == ([], [])


def test_an_alias_without_its_value_gets_no_generation_outside_the_retry_budget():
    api = service_of("api", "db_v2")
    suspect = {
        quarantine_label_name(api.id): Quarantine(
            QuarantineCause.SUSPECT, PATH_CREATED, "why"
        ).write()
    }
    tried = generation_secret(3, good=False, labels=suspect)
    plan = issued(generation_secret(1), generation_secret(2), tried, alias_of="db_v1", on="db_v2")
    assert not actions_of(plan, MintGeneration)


def test_a_missing_alias_gets_a_new_generation_unproven():
    assert actions_of(issued(generation_secret(1), on="db_v1"), MintGeneration)
    plan = issued(
        generation_secret(1), generation_secret(2, good=False), on="db_v1", values=["db_v2"]
    )
    assert (switched(plan), actions_of(plan, MintGeneration)) == (["db_v2"], [])


def test_an_alias_that_cannot_follow_a_rollback_gets_a_new_generation():
    rolled_back = {
        quarantine_label_name(): Quarantine(QuarantineCause.OPERATOR, PATH_CREATED, "why").write()
    }
    plan = issued(
        generation_secret(1), generation_secret(2, labels=rolled_back), alias_of="db_v2", on="db_v1"
    )
    assert actions_of(plan, MintGeneration)
    assert not actions_of(plan, TendGeneration)


@pytest.mark.parametrize(
    ("update", "written"), [(UpdateState.COMPLETED, ("id-migrate",)), (UpdateState.PAUSED, ())]
)
def test_a_switch_resumes_no_paused_update_of_a_service_that_may_be_a_job(update, written):
    finished = service_of(
        "migrate", "db_v2", previous=frozenset({"id-db"}), completed=True, update=update
    )
    generations = generation_secret(1), generation_secret(2)
    plan = issued(*generations, alias_of="db_v1", on="db_v2", values=("db_v2",), others=[finished])
    (switch,) = actions_of(plan, SwitchAlias)
    assert switch.previous_of == written


def test_no_generation_is_issued_for_a_switch_that_a_job_holds():
    job = replace(service_of("migrate", "db"), kind=ServiceMode.JOB)
    generations = generation_secret(1), generation_secret(2)
    plan = issued(*generations, alias_of="db_v1", on="db_v2", others=[job])
    assert not actions_of(plan, MintGeneration)

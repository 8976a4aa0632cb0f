"""A service that keeps a hand-made Docker secret may have the former value, in every output."""

import io
from dataclasses import replace

import pytest
from rich.console import Console

from bridge.decide.cycle import decide
from bridge.decide.preview.forecast import forecast_changes
from bridge.decide.status.advice import advice_steps_for
from bridge.decide.versions.adoption import adoptable_docker_secrets
from bridge.errors import Exit
from bridge.model.configuration.desired import FileFields, Mapping
from bridge.model.content.payload import Concealed
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import AdoptionMatch
from bridge.model.swarm.variables import Place
from bridge.operate.requests import Operator
from bridge.report.status.exits import exit_code, sync_exit_code
from bridge.report.status.messages import message_and_step_lines
from bridge.report.status.table import print_status, status_json
from bridge.report.vault_status.verdict import WaitGoal
from tests.model.harness.status import Status
from tests.support.status_documents import build_status_documents
from tests.unit.decide.aliases.stack import Stack


def deploy_by_hand(stack, *services, name="db_v7"):
    stack.swarm.create_secret(name, Concealed(b"p1"), {})
    reference = stack.references()[0] | {"SecretID": stack.id_of(name), "SecretName": name}
    ids = [stack.swarm.deploy(service, 1, "rollback", secrets=[reference]) for service in services]
    stack.cycles_come_to_rest()
    return ids


def former(stack):
    return (
        build_status_documents(stack.desired, stack.former, stack.plan)
        .documents["secrets/db"]
        .former
    )


def test_no_value_is_unused_until_the_hand_made_secret_is():
    stack = Stack()
    (pay,) = deploy_by_hand(stack, "pay")
    stack.rotate("p2")
    assert (former(stack), stack.condition.unused) == ("in use", ())
    assert not stack.version("db_v1").unused  # the label sets off the notification

    stack.swarm.edit(pay, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=[]))
    stack.seconds_pass(10)
    assert (former(stack), stack.condition.unused) == ("unused", (1,))


def test_an_earlier_mark_does_not_count_beside_a_hand_made_secret():
    stack = Stack()
    stack.rotate("p2")
    assert stack.condition.unused == (1,)
    deploy_by_hand(stack, "pay")
    assert (former(stack), stack.condition.unused) == ("in use", ())
    assert not stack.version("db_v1").unused

    # This decision sees only one of the secret's services.
    stack.swarm.edit(stack.ids["a"], lambda spec: spec.update(Labels={"team": "shop"}))
    stack.seconds_pass(3)
    assert stack.condition.unused == ()


def with_second_secret(stack, **keys_of_db):
    (db,) = stack.desired.secrets
    user = replace(
        db,
        name="user",
        content=replace(db.content, field="user"),
        services=(Mapping("a", (FileFields(target="user"),)),),
        aliases=(),
    )
    stack.desired = replace(stack.desired, secrets=(replace(db, **keys_of_db), user))


def test_no_other_secret_of_the_path_declares_the_value_unused():
    stack = Stack()
    with_second_secret(stack)
    (pay,) = deploy_by_hand(stack, "pay")
    stack.rotate("p2", "u2")
    assert stack.version("user_v2").good
    assert [condition.unused for condition in stack.plan.conditions] == [(), ()]
    assert not stack.version("user_v1").unused

    stack.swarm.edit(pay, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=[]))
    stack.seconds_pass(10)
    assert [condition.unused for condition in stack.plan.conditions] == [(1,), (1,)]


def test_a_hand_made_secret_of_another_name_delays_nothing():
    stack = Stack()
    deploy_by_hand(stack, "pay", name="dbx_v7")
    stack.rotate("p2")
    assert stack.condition.unused == (1,)
    assert stack.condition.reason == Reason.UP_TO_DATE


def test_status_names_the_services_that_keep_a_hand_made_secret():
    stack = Stack()
    deploy_by_hand(stack, "pay", "mail")
    message, step = message_and_step_lines(stack.condition)
    assert "mail, pay: it has the hand-made db_v7" in message
    assert "vault-bridge adopt db" in step


def may_revoke(stack):
    status = Status(stack.desired, stack.former, stack.plan)
    seen = status.documents["secrets/user"].seen
    return status.is_done(WaitGoal("kv/db", seen, seen, until_unused=True))


def shown(stack):
    """Return the state and reason in `status --json` and `list`, after checking that they agree."""
    (secret,) = status_json(stack.plan.conditions)["secrets"]
    pay = secret["services"][-1]
    row = Status(stack.desired, stack.former, stack.plan).rows["db"]
    document = build_status_documents(stack.desired, stack.former, stack.plan).documents[
        "secrets/db"
    ]
    assert (pay["name"], pay["tasks_ready"]) == ("pay", 1)
    assert "pay" in document.summary
    assert "adopt db" in secret["to_do"]
    assert "adopt db" in document.to_do
    (answer,) = {(each["state"], each["reason"]) for each in (secret, pay)}
    assert (row.state, row.reason) == answer
    return answer


def test_it_is_a_warning_until_a_rotation_passes_the_service_by():
    stack = Stack()
    stack.rotate("p2")  # before the Docker secret was made
    stack.seconds_pass(2)
    deploy_by_hand(stack, "pay")
    stack.rotate("p2", "another user")  # the same password
    assert shown(stack) == (State.SYNCED, Reason.HAND_MADE_IN_USE)
    assert exit_code(stack.plan) == Exit.DONE

    stack.rotate("p3")
    assert shown(stack) == (State.HELD, Reason.HAND_MADE_IN_USE)
    assert exit_code(stack.plan) == Exit.HELD
    forecast = forecast_changes(stack.desired, stack.former, stack.plan, Memory(), stack.clock())
    assert [hold.service for hold in forecast.holds] == ["pay"]
    assert exit_code(forecast) == sync_exit_code(stack.plan) == Exit.DONE

    stack.rotate("p3", "a third user")
    assert shown(stack) == (State.HELD, Reason.HAND_MADE_IN_USE)


@pytest.mark.parametrize("name", ["db_v7", "old", "old_v7", "legacy-7"])
def test_each_name_of_the_entry_counts_until_it_is_forgotten(name):
    stack = Stack()
    with_second_secret(stack, adopt_names=("old", "legacy-*"))
    stack.cycles_come_to_rest()
    deploy_by_hand(stack, "pay", name=name)
    stack.rotate("p2", "u2")
    assert stack.condition.reason == Reason.HAND_MADE_IN_USE
    assert not may_revoke(stack)

    _, user = stack.desired.secrets
    stack.desired = replace(stack.desired, secrets=(user,))
    stack.cycles_come_to_rest()
    assert not may_revoke(stack)
    assert not stack.version("user_v1").unused
    (pay,) = stack.plan.conditions[1].services
    assert "restore the entry db" in status_json(stack.plan.conditions)["secrets"][1]["to_do"]
    assert (pay.name, pay.state, pay.reason) == ("pay", State.HELD, Reason.HAND_MADE_IN_USE)

    stack.ask("forget")
    stack.cycles_come_to_rest()
    assert stack.version("user_v1").unused


@pytest.mark.parametrize("is_listed", [False, True])
def test_the_name_of_an_entry_with_files_counts_only_if_it_is_listed(is_listed):
    stack = Stack("password", "user")
    (db,) = stack.desired.secrets
    db = replace(db, file_adopt_names=(("password", "db"),) * is_listed)
    stack.desired = replace(stack.desired, secrets=(db,))
    deploy_by_hand(stack, "pay")
    stack.rotate("p2")
    expected = (Exit.HELD, "in use") if is_listed else (Exit.DONE, "unused")
    assert (exit_code(stack.plan), former(stack)) == expected
    found = adoptable_docker_secrets(db, "default", stack.look(), patterns=(), owners={})
    assert not found

    stack.desired = replace(stack.desired, secrets=())
    stack.cycles_come_to_rest()
    assert bool(stack.condition.hand_made) == is_listed


@pytest.mark.parametrize("files", [(), ("password", "user")])
@pytest.mark.parametrize(
    ("name", "remedy"),
    [
        (None, "rename the entry"),
        ("pw_v7", "give `alias` another name"),
        ("legacy-7", "change `adopt_names` so that it does not match"),
    ],
)
def test_the_advice_allows_for_an_unrelated_docker_secret(name, remedy, files):
    stack = Stack(*files)
    (db,) = stack.desired.secrets
    file = next(iter(db.names))
    name = name or f"{db.names[file]}_v7"
    deploy_by_hand(stack, "pay", name=name)
    db = replace(db, aliases=((file, "pw"),), file_adopt_names=((file, "legacy-*"),))
    stack.desired = replace(stack.desired, secrets=(db,))
    stack.seconds_pass(5)
    *giving, last = advice_steps_for(stack.condition, Reason.HAND_MADE_IN_USE)
    assert {step.when for step in giving} == {f"{name} belongs to this secret"}
    assert (last.text, last.when) == (remedy, f"{name} is unrelated")


@pytest.mark.parametrize("state", [State.SYNCED, State.HELD])
def test_a_new_value_before_the_first_mirror_passes_the_service_by(state):
    stack = Stack(hand_made=True)
    (db,) = stack.desired.secrets
    stack.desired = replace(stack.desired, secrets=(replace(db, services=()),))
    stack.tick()
    if state == State.HELD:
        stack.write("p2")
    stack.cycles_come_to_rest()
    assert {(s.state, s.reason) for s in stack.condition.services} == {
        (state, Reason.HAND_MADE_IN_USE)
    }
    assert Status(stack.desired, stack.former, stack.plan).rows["db"].state == state


def test_the_docker_secret_of_another_entry_is_not_a_version():
    stack = Stack()
    (db,) = stack.desired.secrets
    other = replace(db, name="db_v7", source=replace(db.source, path="x"), services=(), aliases=())
    stack.desired = replace(stack.desired, secrets=(db, other))
    deploy_by_hand(stack, "pay")
    stack.rotate("p2")
    assert (stack.condition.reason, stack.condition.unused) == (Reason.UP_TO_DATE, (1,))


def test_a_listed_service_that_has_one_beside_its_version_is_passed_by_too():
    stack = Stack()
    stack.swarm.create_secret("db_v7", Concealed(b"p1"), {})
    (own,) = stack.references()
    extra = {"File": own["File"] | {"Name": "x"}, "SecretID": stack.id_of("db_v7")}
    secrets = [own, extra | {"SecretName": "db_v7"}]
    stack.swarm.edit(
        stack.ids["a"], lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=secrets)
    )
    stack.seconds_pass(10)
    stack.rotate("p2")
    assert (stack.condition.state, stack.condition.reason) == (State.HELD, Reason.HAND_MADE_IN_USE)
    assert "docker service update --secret-rm db_v7 a`" in "".join(
        message_and_step_lines(stack.condition)
    )


@pytest.mark.parametrize("is_listed", [False, True])
def test_the_plan_names_the_services_that_adopted_aliases_restart(is_listed):
    stack = Stack("password", "user", hand_made=True)
    if not is_listed:
        (db,) = stack.desired.secrets
        stack.desired = replace(stack.desired, secrets=(replace(db, services=()),))
    adopted = [AdoptionMatch(stack.id_of(name), may_remove=True) for _, name in stack.aliases]
    Operator(stack.swarm, stack.desired, clock=stack.clock).adopt({"db": adopted}, "")
    world, now = stack.look_at_all(), stack.clock()
    plan = decide(stack.desired, world, Memory(), now)
    changes = forecast_changes(stack.desired, world, plan, Memory(), now).changes
    assert [change.service for change in changes if change.service] == ["a", "b", "c"]

    stack.cycles_come_to_rest()
    assert stack.specs == {"db_password_v1", "db_user_v1"}
    stack.rotate("p2")
    out = Console(file=io.StringIO(), width=200)
    print_status(stack.plan.conditions, out, stack.clock())
    assert "Unused: password of version 1 of db (replaced by version 2)." in out.file.getvalue()


def test_a_recorded_variable_is_in_use_until_no_task_has_it():
    stack = Stack()
    pay = stack.swarm.deploy("pay", 2, "pause", secrets=[])

    def set_variables(*variables):
        stack.swarm.edit(
            pay, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Env=list(variables))
        )

    set_variables("URL=db://u:p1@db")
    record = Place(service="pay", name="URL", at=stack.clock())
    Operator(stack.swarm, stack.desired, clock=stack.clock).record_variables({"db": [record]})
    stack.seconds_pass(10)
    assert (stack.condition.state, stack.condition.reason) == (
        State.SYNCED,
        Reason.HAND_MADE_IN_USE,
    )
    stack.rotate("p2")
    assert (stack.condition.state, former(stack)) == (State.HELD, "in use")

    set_variables()
    stack.cycle()
    assert [use.services for use in stack.condition.hand_made] == [()]  # only its old tasks
    stack.seconds_pass(30)
    assert (former(stack), stack.condition.unused) == ("unused", (1,))

    set_variables("URL=db://u:p1@db")  # as after `docker service rollback`
    stack.seconds_pass(10)
    assert (former(stack), stack.condition.unused) == ("in use", ())

"""``wait`` and ``--wait`` answer for their own secret, at any pace of the bridge (I8, I16)."""

import pytest

from bridge.cli.wait.follow import closing_lines
from bridge.decide.commands.pending_work import pending_work_of
from bridge.errors import Exit
from bridge.report.status.exits import exit_code, plan_for_exit_code
from bridge.report.vault_status.verdict import WaitGoal, WaitResult
from tests.model.harness.fields import Application, current_version, wait
from tests.model.models.leased import LeasedMachine
from tests.support.fakes import POISON
from tests.support.fakes.store import secrets_of
from tests.unit.report.wait_scenes import may_revoke_of


def adopted(*arguments, **options) -> Application:
    application = Application(*arguments, **options)
    application.adopt()
    assert wait(application, "app")[0] == Exit.DONE
    application.cycles_come_to_rest()
    return application


def values_in_tasks(application: Application) -> set[str]:
    swarm = application.swarm
    tasks = (task for task in swarm.tasks() if task["ServiceID"] == application.api)
    running = (task for task in tasks if task["Status"]["State"] == "running")
    return {swarm.value(ref["SecretID"]) for task in running for ref in secrets_of(task["Spec"])}


def rotate_and_retire(application: Application, **fields: str) -> str:
    """Patch some fields, and return the conclusion of ``wait --until unused``."""
    application.patch(**fields)
    code, seen = wait(application, "app", until_unused=True)
    assert code == Exit.DONE
    assert may_revoke_of(seen[-1])
    assert values_in_tasks(application) == set(application.fields.values())
    version = current_version(application, "app")
    return " ".join(
        closing_lines(WaitGoal("kv/app", version, version, until_unused=True), seen[-1])
    )


@pytest.mark.parametrize("alias", [True, False])
@pytest.mark.parametrize("skips", [True, False])
def test_hand_made_fields_are_retired_one_by_one(skips, alias):
    application = adopted(skips=skips, alias=alias)
    application.patch(unmirrored="other")
    assert wait(application, "app", until_unused=True)[0] == Exit.HELD  # no value was replaced
    del application.fields["unmirrored"]

    for field in ("f0", "f1", "f2"):
        text = rotate_and_retire(application, **{field: f"new-{field}"})
        assert f"{field} was replaced." in text
        assert "are unchanged" in text
    assert "unchanged" not in rotate_and_retire(application, f0="a", f1="b", f2="c")


def test_the_first_patch_replaces_a_hand_made_alias():
    rotate_and_retire(adopted(alias=True), f0="new")


def test_a_held_hand_made_alias_keeps_its_replaced_value_in_use():
    application = adopted(alias=True)
    first = application.look().versions_of("default", "f1")[0].identity
    application.operator.pause("f1", "")
    application.patch(f0="a", f1="b")
    assert wait(application, "app", until_unused=True)[0] == Exit.HELD
    used = application.look().used_versions_by_path.values()
    assert first in {identity for versions in used for identity, _ in versions}


@pytest.mark.parametrize(("action", "skips"), [("rollback", True), ("pause", False)])
@pytest.mark.parametrize("others", [{}, {"f0": "new"}])
def test_a_bad_field_is_a_failure_and_its_correction_a_success(action, skips, others):
    application = adopted(action, skips=skips, alias=True)
    application.patch(f2=POISON, **others)
    code, seen = wait(application, "app")
    assert code == Exit.ROLL_FAILED
    failed = [name for (_, name), v in seen[-1].items() if v.result == WaitResult.FAILED]
    assert failed == [*others, "f2"]  # the fields of one write fail together
    assert wait(application, "key")[0] == Exit.DONE

    application.cycles_come_to_rest()
    rotate_and_retire(application, f2="corrected")


def requested(action: str, kind: str, *passwords: str) -> LeasedMachine:
    machine = LeasedMachine()
    machine.begin([action] * 2, [2, 2], 1, False, True, 60.0, 1e5, None, False, kind)
    machine.seconds_pass(30, rest=3)
    machine.leases.passwords = list(passwords)
    machine.somebody_asks_for_a_rotation()
    return machine


@pytest.mark.parametrize("kind", ["dynamic", "static"])
def test_an_issued_credential_is_never_called_unissued(kind):
    code, seen = wait(requested("rollback", kind), "go")
    assert code == Exit.DONE
    assert not [v for verdicts in seen for v in verdicts.values() if "no credential" in v.message]


@pytest.mark.parametrize("action", ["rollback", "pause"])
def test_a_failed_generation_is_never_held_and_its_successor_is_followed(action):
    machine = requested(action, "dynamic", POISON)
    code, seen = wait(machine, "go")
    assert code == Exit.ROLL_FAILED
    assert WaitResult.HELD not in {verdicts["default", "db"].result for verdicts in seen}

    while machine.look().versions_of("default", "db")[0].has_failed:
        machine.time_passes(1)
    assert wait(machine, "go")[0] == Exit.DONE


@pytest.mark.parametrize("action", ["rollback", "pause"])
@pytest.mark.parametrize(
    ("value", "back", "code", "in_tasks"),
    [
        ("new", False, Exit.DONE, "new"),
        ("new", True, Exit.DONE, "first-0"),
        (POISON, False, Exit.ROLL_FAILED, "first-0"),
    ],
)
def test_a_command_ends_while_an_unrelated_service_still_rolls(action, value, back, code, in_tasks):
    application = adopted(action, count=1)
    application.patch(f0=value)
    application.cycle()
    if back:
        application.cycles_come_to_rest()
        application.operator.rollback("f0", None, "")

    for second in range(60):
        application.vault.put("key", {"key": f"value-{second}"})
        application.tick()
        plan = application.cycle()
        if not pending_work_of("f0", application.former.swarm.operator_requests.get("f0"), plan):
            break
    else:
        pytest.fail("the command still waits")
    assert pending_work_of("key", None, plan)
    assert pending_work_of("", None, plan)
    assert exit_code(plan_for_exit_code(plan, "f0", is_rollback=back)) == code
    assert values_in_tasks(application) == {in_tasks}

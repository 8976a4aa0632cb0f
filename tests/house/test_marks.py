"""Outside the model, only a few rules read the stored marks."""

import ast

from tests.house.source import modules

RAW = {
    "quarantines",
    "quarantine_for",
    "blocked_rollout_to",
    "open_rollout_record",
    "record_of_unproved_rollout",
    "record_of_rollout_without_tasks",
}
# elsewhere they mean other things
RAW_IN_DECIDE = RAW | {"blocks", "records", "record", "record_if_no_task_ran_and_not_good"}
READERS = {
    "credentials/crashes.py",
    "credentials/usable.py",
    "rollout/admitting/gates.py",
    "rollout/admitting/admission.py",
    "rollout/assessing/set_aside.py",
    "rollout/situations/undone.py",
    "rollout/service.py",
    "rollout/judging/records.py",
    "rollout/judging/reverted.py",
    "rollout/judging/review.py",
    "rollout/binding/rollback.py",
    "rollout/assessing/status.py",
    "rollout/judging/verdict.py",
    "rollout/units.py",
    "status/progress.py",  # only to show when a rollout began
    "versions/field_labels.py",  # converts them
    "versions/late_writes.py",
    "versions/operators.py",
}


def test_only_the_listed_modules_read_stored_marks():
    readers = {
        str(module.path).removeprefix("bridge/decide/")
        for module in modules()
        if module.path.parts[1] != "model"
        for node in ast.walk(module.tree)
        if isinstance(node, ast.Attribute)
        and node.attr in (RAW_IN_DECIDE if module.path.parts[1] == "decide" else RAW)
    }
    assert readers == READERS

"""The marks that divide the tests among `make quick`, `make test` and the further targets.

Each target takes the tests with a mark, and the next takes those without it. So a new test runs
without an entry here. As a program, this prints the files of the main features.
"""

from collections import defaultdict
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path

import pytest

MAIN_FEATURES = {
    # The sources
    "test_rotation.py": "test_rotations_reach_every_task_with_one_update_each",
    "test_leases.py": "test_no_login_is_refused_and_the_former_user_is_dropped",
    "test_static_pairs.py": "test_roles_take_turns_and_no_login_is_refused",
    "test_certificates.py": "test_a_new_issuer_and_a_revocation_each_bring_a_new_certificate",
    "test_any_engine.py": "test_credential_is_rotated_and_the_former_one_expires",
    "test_trees.py": "test_tree_mirrors_requested_paths_and_keeps_deleted_ones",
    # Rollouts; the failure is also notified
    "test_failure.py": "test_new_leader_reports_recovery_of_earlier_failure",
    "test_several_files.py": "test_files_of_a_secret_roll_fail_and_are_pruned_together",
    "test_aliases.py": "test_a_hand_made_secret_is_replaced_only_after_adopt",
    "test_waves.py": "test_a_wrong_version_reaches_only_the_canary",
    "test_jobs.py": "test_finished_jobs_are_scaled_to_0_and_run_once_on_the_switched_alias",
    # Setting it up and running it
    "test_first_start.py": "test_configuration_from_init_mirrors_and_rolls",
    "test_check.py": "test_printed_policy_is_sufficient_and_minimal",
    "test_guard.py": "test_references_change_only_as_configured",
    "test_leader.py": "test_stopping_leader_hands_over_at_once",
    # What operators do and see
    "test_operators.py": "test_rollback_lasts_until_a_newer_version",
    "test_http.py": "test_page_and_metrics_show_the_phase_of_each_rollout",
    "test_status_in_vault.py": "test_wait_reports_good_failed_and_held_rotations_and_a_killed_bridge",  # noqa: E501
    "test_evidence.py": "test_evidence_of_a_rotation_and_of_a_failure",
}
"""One test of each main feature, by its file in ``tests/integration``."""

SIMULATIONS = frozenset(
    (
        "decide/aliases/test_adopted_alias.py",
        "decide/aliases/test_aliases.py",
        "decide/credentials/test_orphaned_users.py",
        "decide/credentials/test_unrevoked.py",
        "decide/inputs/test_names_in_any_order.py",
        "decide/inputs/test_written_together.py",
        "decide/reuse/test_planner.py",
        "decide/rollout/assessing/test_first_tasks.py",
        "decide/rollout/assessing/test_proof.py",
        "decide/rollout/assessing/test_service_of_unknown_kind.py",
        "decide/rollout/binding/test_operator_rollbacks.py",
        "decide/rollout/binding/test_repairs_under_holds.py",
        "decide/rollout/judging/test_failure_counts.py",
        "decide/rollout/judging/test_recovery.py",
        "decide/rollout/judging/test_split_static_pair.py",
        "decide/rollout/situations/test_failed_release.py",
        "decide/rollout/situations/test_joint_retries.py",
        "decide/rollout/situations/test_own_outage.py",
        "decide/rollout/test_confirmation.py",
        "decide/rollout/test_untested_values.py",
        "decide/services/test_health_stops.py",
        "decide/services/test_start_times.py",
        "decide/test_clean_up.py",
        "decide/test_several_files.py",
        "decide/test_untried_files.py",
        "decide/versions/test_content_age.py",
        "decide/versions/test_damaged.py",
        "decide/versions/test_fields.py",
        "decide/versions/test_prechecks.py",
        "operate/test_from_vault.py",
        "operate/test_rollback_target.py",
        "report/vault_status/test_reused_projection.py",
    )
)
"""The files in ``tests/unit`` whose tests run dozens or hundreds of whole cycles in memory."""

SIMULATED_DAYS = frozenset(("test_cases.py", "test_commands.py", "test_days.py"))
"""The files of that kind in ``tests/days``."""

SLOW_UNIT_TESTS = frozenset(
    (
        # Counting bytecode instructions makes the code several times slower.
        "config/test_reading_growth.py",
        "test_growth.py",
        # Each case runs whole cycles, which cover the branches of the rule.
        "decide/rollout/test_units.py",
        "decide/versions/test_pairs.py",
        # They start the program again and again.
        "cli/test_completion.py",
        "test_forks.py",
        # They run Docker's command line, and `make quick` needs no system package.
        "config/test_docker_context.py",
    )
)
"""The files in ``tests/unit`` that `make quick` leaves to `make test`."""


class Selection:
    """The tests that a file beside this one lists; ``weekly.txt`` explains the lines.

    Attributes:
        cases: For each ``FILE`` or ``FILE::TEST``, shell patterns for the ids of its cases.
    """

    def __init__(self, file: str) -> None:
        self.cases: dict[str, list[str]] = defaultdict(list)
        for line in Path(__file__).with_name(file).read_text().splitlines():
            if line and not line.startswith("#"):
                name, _, pattern = line.partition(" ")
                self.cases[name].append(pattern or "*")

    def __contains__(self, node_id: str) -> bool:
        name, _, case = node_id.removeprefix("tests/").removesuffix("]").partition("[")
        file = name.partition("::")[0]
        patterns = (*self.cases.get(file, ()), *self.cases.get(name, ()))
        return any(fnmatchcase(case, pattern) for pattern in patterns)


EVERYDAY = Selection("everyday.txt")
WEEKLY = Selection("weekly.txt")


def marks_of(test: pytest.Function) -> Iterator[str]:
    """Yield a test's marks, which ``pyproject.toml`` describes."""
    path = test.nodeid.partition("::")[0].removeprefix("tests/")
    folder, _, file = path.partition("/")
    if test.nodeid in EVERYDAY:
        yield "slow"
        return

    is_listed = folder == "integration" and MAIN_FEATURES.get(file) == test.originalname
    if is_listed and not test.get_closest_marker("acceptance"):
        yield "main_feature"
    elif test.nodeid in WEEKLY:
        yield "weekly"

    if folder == "unit":
        if file in SIMULATIONS:
            yield "simulation"
        if file in SLOW_UNIT_TESTS:
            yield "slow"
    elif folder == "model" or (folder == "days" and file in SIMULATED_DAYS):
        yield "simulation"
    # The fixtures of all servers use `run_directory`. Tests in these folders also start their own.
    elif "run_directory" in test.fixturenames or folder in ("contract", "integration"):
        yield "servers"


if __name__ == "__main__":
    print(*(f"tests/integration/{file}" for file in MAIN_FEATURES))

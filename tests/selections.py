"""The marks and the shares that divide the tests among the targets of `make`.

Each target takes the tests with a mark, and the next takes those without it. So a new test runs
without an entry here. As a program, this prints the files of the main features.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from pathlib import Path

import pytest

MAIN_FEATURES = {
    "test_status_in_vault.py": "test_wait_reports_good_failed_and_held_rotations_and_a_killed_bridge",  # noqa: E501
    "test_operators.py": "test_rollback_lasts_until_a_newer_version",
    "test_waves.py": "test_a_wrong_version_reaches_only_the_canary",
    "test_leases.py": "test_no_login_is_refused_and_the_former_user_is_dropped",
    "test_any_engine.py": "test_credential_is_rotated_and_the_former_one_expires",
    "test_evidence.py": "test_evidence_of_a_rotation_and_of_a_failure",
    "test_static_pairs.py": "test_roles_take_turns_and_no_login_is_refused",
    # The processes that started with the longest tests take these next, so the shortest come here.
    "test_guard.py": "test_references_change_only_as_configured",
    "test_first_start.py": "test_configuration_from_init_mirrors_and_rolls",
    "test_several_files.py": "test_files_of_a_secret_roll_fail_and_are_pruned_together",
    "test_trees.py": "test_tree_mirrors_requested_paths_and_keeps_deleted_ones",
    "test_rotation.py": "test_rotations_reach_every_task_with_one_update_each",
    "test_certificates.py": "test_a_new_issuer_and_a_revocation_each_bring_a_new_certificate",
    "test_aliases.py": "test_a_hand_made_secret_is_replaced_only_after_adopt",
    "test_check.py": "test_printed_policy_is_sufficient_and_minimal",
    "test_jobs.py": "test_finished_jobs_are_scaled_to_0_and_run_once_on_the_switched_alias",
    "test_leader.py": "test_stopping_leader_hands_over_at_once",
    "test_failure.py": "test_new_leader_reports_recovery_of_earlier_failure",
    "test_http.py": "test_page_and_metrics_show_the_phase_of_each_rollout",
}
"""One test of each main feature, by its file in ``tests/integration``; the longest start first."""

MAIN_PAGES = (
    "tests/docs/test_as_installed.py::test_the_readme_and_a_leaked_value",
    "tests/docs/test_first_week.py::test_the_first_days",
)
"""The tests that follow the README and "Move in". They belong to every share."""

KEPT_CASES = (
    "::test_between_deploys_a_good_version_is_not_blamed_for_another_secrets_bad_one",
    "::test_a_case_keeps_the_promises[2-tasks,3-attempts,check-10-5-3,one-probe,wrong]",
    "::test_after_a_proof_an_outage_of_the_database_spares_most_services[200-down0]",
    "::test_a_correction_waits_for_the_field_of_its_write_that_is_still_rolled_back",
    "::test_a_good_version_that_swarm_rolls_back_in_an_outage_comes_again",
)
"""Slow cases that stay in `make test`: each is the cheapest to catch a fault of `make mutants`."""


class Selection:
    """The tests that a file lists; ``weekly.txt`` explains the lines.

    Attributes:
        cases: For each ``FILE`` or ``FILE::TEST``, shell patterns for the ids of its cases.
    """

    def __init__(self, file: Path) -> None:
        self.cases: dict[str, list[str]] = defaultdict(list)
        for line in file.read_text().splitlines():
            if line and not line.startswith("#"):
                name, _, pattern = line.partition(" ")
                self.cases[name].append(pattern or "*")

    def __contains__(self, node_id: str) -> bool:
        name, _, case = node_id.removeprefix("tests/").removesuffix("]").partition("[")
        file = name.partition("::")[0]
        patterns = (*self.cases.get(file, ()), *self.cases.get(name, ()))
        return any(fnmatchcase(case, pattern) for pattern in patterns)


SLOW_RECORD = Path(__file__).with_name("slow.txt")
SLOW = Selection(SLOW_RECORD)
WEEKLY = Selection(Path(__file__).with_name("weekly.txt"))


def marks_of(test: pytest.Function) -> Iterator[str]:
    """Yield a test's marks, which ``pyproject.toml`` describes."""
    path = test.nodeid.partition("::")[0].removeprefix("tests/")
    folder, _, file = path.partition("/")
    is_listed = folder == "integration" and MAIN_FEATURES.get(file) == test.originalname
    if is_listed and not test.get_closest_marker("acceptance"):
        yield "main_feature"
    elif test.nodeid in WEEKLY:
        yield "weekly"

    # The fixtures of all servers use `run_directory`. Tests in these folders also start their own.
    if "run_directory" in test.fixturenames or folder in ("contract", "integration"):
        yield "servers"
    elif folder == "model" or (test.nodeid in SLOW and not test.nodeid.endswith(KEPT_CASES)):
        yield "simulation"


def share_of(node_ids: Sequence[str], number: int, count: int) -> set[str]:
    """Return one of ``count`` shares, which together have all tests. The first has the number 1.

    The cases are dealt like cards, in the order of their ids. Neighbours take similar times, so the
    shares take more equal times than random ones would.
    """
    main_pages = {each for each in node_ids if each.partition("[")[0] in MAIN_PAGES}
    others = sorted(set(node_ids) - main_pages)
    return main_pages.union(others[number - 1 :: count])


if __name__ == "__main__":
    print(*(f"tests/integration/{file}" for file in MAIN_FEATURES))

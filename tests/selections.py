"""The marks that divide the tests among `make quick`, `make test` and the further targets.

Each target takes the tests with a mark, and the next takes those without it. So a new test runs
without an entry here.
"""

from __future__ import annotations

from collections.abc import Iterator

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
    "test_failure.py": "test_a_failure_that_one_bridge_has_reported_recovers_under_the_next",
    "test_several_files.py": "test_files_move_fail_and_are_pruned_together",
    "test_aliases.py": "test_a_hand_made_secret_is_replaced_only_after_adopt",
    "test_waves.py": "test_a_wrong_version_reaches_the_canary_alone",
    "test_jobs.py": "test_finished_jobs_are_scaled_to_0_and_run_once_on_the_switched_alias",
    # Setting it up and running it
    "test_first_start.py": "test_configuration_from_init_mirrors_and_rolls",
    "test_check.py": "test_the_printed_policy_is_enough_and_nothing_more",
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
        "decide/credentials/test_left_users.py",
        "decide/credentials/test_unrevoked.py",
        "decide/inputs/test_written_together.py",
        "decide/reuse/test_planner.py",
        "decide/rollout/test_chosen.py",
        "decide/rollout/test_failed_release.py",
        "decide/rollout/test_first_tasks.py",
        "decide/rollout/test_paging.py",
        "decide/rollout/test_proof.py",
        "decide/rollout/test_recovery.py",
        "decide/rollout/test_repairs.py",
        "decide/rollout/test_together.py",
        "decide/services/test_health_stops.py",
        "decide/test_clean_up.py",
        "decide/test_several_files.py",
        "decide/test_untried_files.py",
        "decide/versions/test_content_age.py",
        "decide/versions/test_damaged.py",
        "operate/test_from_vault.py",
        "operate/test_rollback_target.py",
        "report/test_reused_projection.py",
    )
)
"""The files in ``tests/unit`` whose tests run dozens or hundreds of whole cycles in memory.

They would double the time of `make test`, so it leaves them to `make test-simulations`.
"""

EVERYDAY_SIMULATIONS = {
    "decide/rollout/test_chosen.py": (
        "test_resume_repairs_a_service_that_crashes_on_the_chosen_version",
        "test_the_rollback_of_another_change_chooses_no_version",
    ),
    "decide/rollout/test_failed_release.py": (
        "test_a_leaked_or_ended_credential_passes",
        "test_a_paused_update_with_healthy_tasks_holds_no_rotation_and_no_rollback",
        "test_an_operators_rollback_waits_for_retry_too",
        "test_retry_brings_the_value_that_the_release_needs",
    ),
    "decide/rollout/test_first_tasks.py": (
        "test_a_good_version_outlasts_a_database_that_starts_slowly",
        "test_a_job_that_fails_on_a_version_takes_it_out_of_the_alias",
        "test_a_service_that_runs_on_the_bad_value_does_not_keep_it_in_the_alias",
        "test_the_services_are_back_long_before_the_timeout",
    ),
    "decide/rollout/test_paging.py": ("test_the_label_goes_once_swarms_own_rollback_has_worked",),
    "decide/rollout/test_proof.py": (
        "test_a_broken_release_sends_no_failed_value_to_a_neighbour",
        "test_a_crash_within_the_bake_fails_the_version",
        "test_a_much_later_outage_costs_healthy_tasks_no_try",
        "test_a_second_crash_fails_the_version",
        "test_a_value_on_which_deploys_let_no_task_start_goes_to_no_other_service",
        "test_a_verdict_for_all_services_is_revised_only_once",
        "test_after_a_proof_an_outage_of_the_database_takes_down_only_two_services",
        "test_an_operators_rollback_ends_the_tries",
        "test_another_secret_waits_only_for_the_bake_and_is_rolled_back_first",
        "test_the_template_hash_of_an_earlier_release_is_still_known",
    ),
    "decide/rollout/test_recovery.py": (
        "test_a_good_version_that_swarm_rolls_back_in_an_outage_comes_again",
        "test_a_good_version_that_swarm_rolls_back_with_a_wrong_one_comes_again",
        "test_a_rollback_that_swarm_undoes_stops_no_task_once_the_database_is_back",
        "test_at_most_three_tries_stop_healthy_tasks",
        "test_what_the_repair_passes",
    ),
    "decide/rollout/test_repairs.py": (
        "test_a_credential_is_restored_while_vault_is_down",
        "test_a_removed_secret_keeps_no_credential_away_or_is_named",
        "test_a_repair_outlasts_a_crash_after_its_record_and_the_held_version_follows",
        "test_a_window_hides_no_crash_loop_on_an_intact_spec",
    ),
    "decide/rollout/test_together.py": (
        "test_nothing_that_holds_one_lets_the_other_go_alone",
        "test_the_advised_retry_takes_one_update",
    ),
    "decide/services/test_health_stops.py": (
        "test_a_guess_rolls_nothing_back_and_confirms_nothing",
        "test_a_worker_with_a_health_check_is_judged_by_the_end_of_its_run",
        "test_a_worker_with_a_health_check_rotates_without_a_kind",
        "test_crashes_that_swarm_forgets_are_reported_and_blame_nothing",
    ),
    "decide/versions/test_damaged.py": (
        "test_an_unspent_approval_does_not_cover_the_next_damaged_version",
    ),
    "operate/test_rollback_target.py": (
        "test_an_unseen_patch_before_a_wrong_value_leaves_services_where_they_are",
    ),
}
"""The tests in those files that `make test` runs all the same.

Each guards a rule or reaches a branch that the quicker tests miss; `make mutants` finds such gaps.
"""

SLOW_UNIT_TESTS = frozenset(
    (
        # Counting bytecode instructions makes the code several times slower.
        "config/test_reading_growth.py",
        "test_growth.py",
        # They start the program again and again.
        "cli/test_completion.py",
        "test_forks.py",
        # They run Docker's command line, and `make quick` needs no system package.
        "config/test_docker_context.py",
    )
)
"""The files in ``tests/unit`` that `make quick` leaves to `make test`."""


def marks_of(test: pytest.Function) -> Iterator[str]:
    """Yield a test's marks: ``servers``, ``main_feature``, ``simulation`` or ``slow``."""
    path = test.nodeid.partition("::")[0].removeprefix("tests/")
    folder, _, file = path.partition("/")
    if folder == "unit":
        if test.originalname in EVERYDAY_SIMULATIONS.get(file, ()):
            yield "slow"
        elif file in SIMULATIONS:
            yield "simulation"
        if file in SLOW_UNIT_TESTS:
            yield "slow"
        return
    # The fixtures of all servers use `run_directory`. Tests in these folders also start their own.
    if "run_directory" in test.fixturenames or folder in ("contract", "integration"):
        yield "servers"
    is_listed = folder == "integration" and MAIN_FEATURES.get(file) == test.originalname
    if is_listed and not test.get_closest_marker("acceptance"):
        yield "main_feature"

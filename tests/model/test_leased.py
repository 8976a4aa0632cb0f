"""Leased credentials in the whole bridge, against servers in memory, with random steps.

The bridge revokes no credential that is in use, and leaves none valid that the swarm does not
record. Once the faults stop, each secret has one database user, which all its services use.
"""

import pytest

from bridge.model.advice.sentences import format_steps
from tests.model.harness.runs import in_batches, run, run_batch
from tests.model.judges.retry_budget import HOUR, TRIES
from tests.model.models.leased import (
    GRACE,
    LEASED,
    ONE_ROLL,
    RECOVERY,
    TIMEOUT,
)
from tests.model.models.leased_model import LeasedModel, at_rest
from tests.support.fakes import LATE, POISON


@pytest.mark.parametrize("seed", range(8))
def test_a_few_random_examples(seed: int) -> None:
    run(LeasedModel, seed, steps=25)


@in_batches
def test_many_random_examples(batch: int) -> None:
    run_batch(LeasedModel, batch, examples=600, steps=40)


# --- cases that few random examples may miss -----------------------------------------------------


@pytest.fixture
def model() -> LeasedModel:
    """A model whose leases are far from their maximum expiry."""
    return at_rest(["rollback", "pause"])


def test_a_credential_stays_valid_for_a_task_on_a_node_that_is_down(model: LeasedModel) -> None:
    """I4."""
    model.a_node_dies("n2")
    model.a_whole_rotation("db", "", "")
    model.teardown()


@pytest.mark.parametrize("kind", ["dynamic", "pipeline"])
def test_a_lost_user_is_not_synced_once_a_renewal_has_reported_it(kind: str) -> None:
    """I16. The restart drops the renewal's answer."""
    model = at_rest(["rollback", "pause"], kind=kind)
    model.a_user_is_lost("db", 0)
    model.seconds_pass(22)
    model.restarted()
    model.time_passes(3)
    assert model.look().versions_of("default", "db")[-1].leased.dead
    model.teardown()


def test_crashes_replace_a_lost_user_before_any_renewal() -> None:
    model = at_rest(["rollback", "pause"], crashes=True)
    model.a_role_changes("db", 3000.0, 1e5)
    model.a_whole_rotation("db", "", "")
    lost = model.look().versions_of("default", "db")[0]
    model.a_user_is_lost("db", 0)
    model.seconds_pass(int(RECOVERY))
    assert lost.id not in model.in_use()
    assert model.credential(lost).loss_reported is None
    assert len(model.leases.users_of("db")) == 1
    model.teardown()


def test_a_service_that_crashes_by_itself_gets_one_new_generation(model: LeasedModel) -> None:
    """I11."""
    model.scaled("a", 0)
    model.time_passes(3)
    model.falls_ill("a")  # only new tasks fail
    model.scaled("a", 3)
    model.seconds_pass(int(6 * TIMEOUT))
    assert sum(lease.role == "db" for lease in model.leases.history.values()) == 2
    model.teardown()


def test_the_credential_of_a_deleted_role_ends_after_its_grace(model: LeasedModel) -> None:
    model.a_role_changes("mq", 3000.0, 1e5)
    model.a_whole_rotation("mq", "", "")
    model.a_role_is_moved_and_deleted(0)
    model.seconds_pass(int(2 * ONE_ROLL + GRACE))
    assert model.leases.users_of("mq") == []
    model.teardown()


def test_no_service_gets_a_credential_whose_custody_stays_provisional(model: LeasedModel) -> None:
    """I10."""
    model.rotate("db", "", "")
    while len(model.look().versions_of("default", "db")) == 1:
        model.time_passes(1)
    model.vault_is_away(70)
    model.teardown()


def test_few_generations_are_issued_for_a_service_that_fails_on_all(model: LeasedModel) -> None:
    """I11. Both of its secrets are rotated, so each generation that fails is only a suspect."""
    model.rotate("mq", "", "first")
    model.falls_ill("b")
    model.rotate("db", "", "")
    model.seconds_pass(180)
    model.few_credentials_live_at_once()
    model.teardown()


def test_suspects_do_not_pile_up_if_an_operator_keeps_rotating(model: LeasedModel) -> None:
    model.rotate("mq", "", "first")
    model.falls_ill("b")
    model.a_whole_rotation("db", "", "")
    for _ in range(4):
        model.a_whole_rotation("mq", "", "")
    model.few_credentials_live_at_once()
    model.teardown()


def test_retries_for_a_crashing_service_are_bounded_before_the_maximum_expiry() -> None:
    """I11. Swarm rolls it back to the credential that expires, so tries go on after the third."""
    model = at_rest(["rollback", "rollback"], longest=300.0)
    model.falls_ill("a")
    model.seconds_pass(300)
    tries = model.look().versions_of("default", "db")[0].identity.version - 1
    assert 3 < tries <= 6
    model.teardown()


LONG_ILLNESS = [300, pytest.param(HOUR, marks=pytest.mark.acceptance)]


def issued_for(model: LeasedModel, name: str) -> int:
    return sum(lease.role == name for lease in model.leases.history.values())


@pytest.mark.parametrize("seconds", LONG_ILLNESS)
def test_tries_stop_while_a_failing_service_has_a_valid_credential(seconds: int) -> None:
    """I11."""
    model = at_rest(["rollback", "rollback"])
    before = issued_for(model, "mq")
    model.falls_ill("b")
    model.rotate("mq", "", "")
    model.seconds_pass(seconds)
    assert issued_for(model, "mq") - before == TRIES


@pytest.mark.parametrize("seconds", LONG_ILLNESS)
def test_tries_in_a_lockout_are_spaced_and_go_on_until_the_service_recovers(seconds: int) -> None:
    """I11 and I17."""
    model = at_rest(["rollback", "rollback"], crashes=True)
    before = issued_for(model, "mq")
    model.falls_ill("b")
    model.somebody_revokes("mq", back=0, custody=False)
    model.seconds_pass(seconds)
    assert issued_for(model, "mq") - before <= TRIES + seconds / TIMEOUT
    model.all_are_cured()
    model.seconds_pass(int(RECOVERY))
    view = model.look()
    assert all(model.is_valid(view.version_by_id[i]) for i in view.service_by_name["b"].secret_ids)
    assert len(model.running(model.ids["b"])) == 3


def test_generations_that_an_operator_rolled_back_do_not_pile_up(model: LeasedModel) -> None:
    for _ in range(5):
        model.rotate("db", "", "")
        model.time_passes(4)
        model.operator.rollback("db", 1, "")
        model.seconds_pass(30)
    model.few_credentials_live_at_once()
    model.teardown()


def test_a_rolled_back_generation_outlasts_a_successor_that_fails(model: LeasedModel) -> None:
    """I4: it may be the last credential that works, and ``resume`` leads to it."""
    model.rotate("db", "", "")
    model.time_passes(4)
    model.operator.rollback("db", 1, "")
    model.seconds_pass(30)
    left = model.look().versions_of("default", "db")[0].leased
    model.rotate("db", POISON, "")
    model.time_passes(15)
    assert left
    assert left.lease in model.leases.leases
    model.teardown()


def test_a_service_that_recovers_just_before_the_maximum_expiry_gets_a_credential() -> None:
    model = at_rest(["rollback", "rollback"], longest=300.0)
    model.falls_ill("a")
    model.seconds_pass(284)
    model.swarm.sick.clear()
    model.time_passes(ONE_ROLL)
    view = model.look()
    assert view.versions_of("default", "db")[0].id in view.service_by_name["a"].secret_ids
    model.teardown()


@pytest.mark.parametrize("kind", ["dynamic", "static"])
def test_a_service_that_crashes_on_an_expired_credential_soon_gets_another(kind: str) -> None:
    model = at_rest(["rollback", "rollback"], longest=120.0, kind=kind, crashes=True)
    model.ill_during_a_rotation("a", 150)
    assert len(model.running(model.ids["a"])) == 3
    model.teardown()


@pytest.mark.parametrize("kind", ["dynamic", "static"])
def test_three_bad_generations_do_not_let_the_good_one_expire_in_use(kind: str) -> None:
    model = at_rest(["rollback", "rollback"], longest=200.0, kind=kind)
    model.rotate("db", "", "")
    model.leases.passwords = [POISON] * (3 if kind == "dynamic" else 6)  # as retiring rotates
    model.seconds_pass(200)
    assert model.is_reported_synced("db")


def test_a_failed_check_is_raised_despite_a_crash_after_it(model: LeasedModel) -> None:
    def judge(*_: object) -> None:
        raise AssertionError("broken")

    model.swarm.seen_update = model.verdicts.kept(judge)
    model.the_plain_one_is_rotated()
    model.cycle()
    with pytest.raises(AssertionError, match="broken"):
        model.killed(after=1, done=True)


@pytest.mark.parametrize("command", ["retry db", "rollback db --to 1"])
def test_a_split_static_pair_names_the_commands_that_join_it(command: str) -> None:
    model = at_rest(["rollback", "rollback"], kind="static")
    model.ill_during_a_rotation("a", 10)
    assert f"`vault-bridge {command}`" in format_steps(model.cycle().holds[0].steps, "db")
    if command == "retry db":
        model.operator.retry("db", "")
    else:
        model.operator.rollback("db", 1, "")
    model.seconds_pass(30)
    assert not model.pair_is_split()


def test_a_service_that_failed_on_a_good_generation_is_not_left_on_a_revoked_one() -> None:
    model = at_rest(["rollback", "rollback"], crashes=True)
    model.a_whole_rotation("mq", "", "")
    model.falls_ill("b")
    model.rolled_back_by_hand("b")
    model.seconds_pass(10)
    model.teardown()


def test_the_leases_of_a_pipeline_are_renewed_until_a_newer_one_is_good() -> None:
    model = at_rest(["rollback", "pause"], kind="pipeline")
    model.a_whole_rotation("db", POISON, "")
    model.teardown()


def test_no_rollback_goes_to_a_lease_that_was_just_not_found(model: LeasedModel) -> None:
    model.seconds_pass(60)
    model.rotate("mq", POISON, "")
    model.time_passes(5)
    assert model.look().versions_of("default", "mq")[0].quarantined
    model.somebody_revokes("mq", back=1, custody=False)
    model.teardown()


def test_a_service_that_lost_two_credentials_gets_both_in_one_update() -> None:
    """Swarm rolls back an update that replaces only one of them."""
    model = at_rest(["rollback", "rollback"], crashes=True)
    model.falls_ill("b")
    for name in LEASED:
        model.somebody_revokes(name, back=0, custody=False)
        model.seconds_pass(12)
    model.teardown()


def test_the_role_of_a_rollback_target_is_not_rotated():
    """I4: the rollback is damped, so only the open record names the password."""
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": False, "lags": True, "every": 90.0, "verified": False}
    model.begin(("pause", "pause"), (3, 3), default=20.0, longest=200.0, kind="static", **settings)
    model.time_passes(5)
    model.vault_is_away(3)
    model.a_whole_rotation("mq", "", "first")
    model.time_passes(7)
    model.ill_during_a_rotation("a", 90)
    model.vault_is_away(33)
    model.somebody_is_quicker(after=3)
    model.rotate("db", "", "")
    model.a_whole_rotation("mq", POISON, "first")
    model.teardown()


def test_leases_that_expire_in_outages_are_replaced_each_time(model: LeasedModel) -> None:
    """The limit of two in an hour is for leases that somebody revokes."""
    for _ in range(4):
        model.vault_is_away(70)
        model.seconds_pass(int(RECOVERY) + ONE_ROLL)
        assert model.is_reported_synced("db"), model.plan
    model.teardown()


def test_a_hung_rollback_by_hand_keeps_no_service_on_an_expiring_credential() -> None:
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": False, "every": None, "verified": True}
    model.begin(("rollback", "rollback"), (2, 2), default=20.0, longest=200.0, **settings)
    model.time_passes(7)
    model.ill_during_a_rotation("a", 90)
    model.rolled_back_by_hand("a")
    model.a_node_dies("n3")
    model.ill_during_a_rotation("b", 25)
    model.teardown()


def test_a_lost_credential_is_replaced_soon_after_a_long_outage(model: LeasedModel) -> None:
    model.somebody_revokes("mq", 0, custody=False)
    model.the_database_is_away(140)
    model.teardown()


def test_a_paused_update_keeps_no_failed_generation_from_freeing_its_static_role() -> None:
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "every": None, "verified": True}
    model.begin(("pause", "pause"), (3, 1), default=20.0, longest=1e5, kind="static", **settings)
    model.falls_ill("b")
    model.trouble_with_a_new_one("db", cycles=1, after=1, done=False, killed=False)
    model.a_long_time_passes(20)
    model.somebody_revokes("db", 1, custody=True)
    model.ill_during_a_rotation("a", 10)
    model.teardown()


def test_a_longer_ttl_of_the_role_causes_no_rotation() -> None:
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": False, "lags": False, "every": None, "verified": False}
    model.begin(("pause", "pause"), (1, 1), default=20.0, longest=1e5, **settings)
    model.seconds_pass(30)
    model.a_role_changes("db", 60.0, 1e5)
    model.seconds_pass(30)
    assert [m.identity.version for m in model.look().versions_of("default", "db")] == [1]


def test_no_rollback_goes_to_a_replaced_static_password_while_vault_is_away() -> None:
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": True, "lags": True, "every": None, "verified": False}
    model.begin(("pause", "pause"), (3, 3), default=20.0, longest=120.0, kind="static", **settings)
    model.ill_during_a_rotation("a", 25)
    model.the_plain_one_is_rotated()
    model.the_database_is_away(3)
    model.ill_during_a_rotation("a", 90)
    model.vault_is_away(30)
    model.teardown()


def test_the_newest_good_generation_is_never_surplus():
    """I4 before I14: it was rolled back, the next one failed, and a fourth is about to be used."""
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": True, "lags": False, "every": 90.0, "verified": True}
    model.begin(
        ("rollback", "pause"), (1, 3), default=60.0, longest=200.0, crashes=True, **settings
    )
    model.a_long_time_passes(50)
    model.time_passes(8)
    model.a_node_dies("n2")
    model.a_whole_rotation("db", "", "")
    model.wish("mq", "rollback")
    model.a_whole_rotation("db", "", "first")
    model.a_whole_rotation("mq", LATE, "now")
    model.rolled_back_by_hand("b")
    model.a_long_time_passes(20)
    model.teardown()


def test_a_static_pair_keeps_its_good_password_while_services_crash_on_the_newer_one() -> None:
    """I4: the next generation takes the role of the one that fails."""
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": False, "lags": True, "every": None, "verified": False}
    model.begin(
        ("rollback", "pause"), (2, 2), default=60.0, longest=200.0, kind="static", **settings
    )
    model.scaled("a", 1)
    model.deployed_again("b", replicas=1, away=1, same=False)
    model.a_whole_rotation("db", LATE, "")
    model.teardown()


def test_removing_the_service_that_failed_hastens_no_retry() -> None:
    """I11."""
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "every": None, "verified": True}
    settings |= {"default": 20.0, "longest": 1e5, "kind": "pipeline", "crashes": True}
    model.begin(("rollback", "rollback"), (2, 2), **settings)
    model.time_passes(4)
    model.vault_is_away(8)
    model.another_bridge_acts(fence=False)
    model.the_database_is_away(33)
    model.vault_is_away(1)
    model.time_passes(14)
    model.deployed_again("b", replicas=1, away=1, same=True)
    model.teardown()


def test_a_static_pair_takes_the_good_role_that_an_operator_rolled_back_from() -> None:
    """I4: a pair has no third role."""
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": True, "lags": True, "every": None, "verified": False}
    settings |= {"default": 20.0, "longest": 200.0, "kind": "static", "crashes": True}
    model.begin(("pause", "pause"), (3, 1), **settings)
    model.time_passes(4)
    model.the_database_is_away(3)
    model.time_passes_unseen(2)
    model.the_database_is_away(30)
    model.a_long_time_passes(90)
    model.somebody_is_quicker(after=0)
    model.rolled_back_by_hand("b")
    model.teardown()


def test_leases_that_are_renewed_in_turn_are_at_rest() -> None:
    """I5: the renewals of two short leases never leave four quiet seconds."""
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "every": 90.0, "verified": False}
    settings |= {"default": 20.0, "longest": 120.0, "kind": "pipeline", "crashes": True}
    model.begin(("pause", "rollback"), (3, 2), **settings)
    model.deployed_again("b", replicas=2, away=8, same=True)
    model.deployed_again("a", replicas=1, away=1, same=True)
    model.teardown()


def test_a_pipelines_revoked_lease_is_not_synced_while_vault_is_away() -> None:
    model = at_rest(["rollback", "rollback"], kind="pipeline")
    model.time_passes(12)
    model.somebody_revokes("db", back=0, custody=True)
    model.time_passes(8)
    model.vault_is_away(3)
    model.killed(after=4, done=False)
    assert not model.is_reported_synced("db")


def test_a_rollout_that_bakes_in_the_same_cycle_passes_no_baseline_on() -> None:
    """Its baseline is no rollback target any more, so the guard would refuse the new record."""
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": True, "lags": True, "every": None, "verified": False}
    settings |= {"default": 60.0, "longest": 200.0, "kind": "static", "crashes": True}
    model.begin(("pause", "rollback"), (3, 2), **settings)
    model.all_credentials_are_lost("mq", gap=2)
    model.somebody_is_quicker(after=4)
    model.time_passes_unseen(25)
    model.somebody_asks_for_a_rotation()
    model.somebody_asks_for_a_rotation()
    model.falls_ill("b")
    model.time_passes(4)
    model.deployed_again("b", replicas=2, away=8, same=False)


def test_a_healthy_service_is_not_rolled_back_beyond_max_in_flight() -> None:
    """I7: a bridge that has just started counts an earlier rollout as in flight again."""
    model = LeasedModel()
    model.begin(
        actions=("pause", "pause"),
        replicas=(3, 3),
        in_flight=1,
        everybody=True,
        lags=False,
        default=20.0,
        longest=200.0,
        every=90.0,
        verified=True,
        kind="dynamic",
        crashes=True,
    )
    model.time_passes(times=8)
    model.time_passes(times=3)
    model.killed(after=2, done=False)
    model.restarted()
    model.somebody_asks_for_a_rotation()
    model.an_answer_is_lost(after=4, done=True)
    model.no_longer_passes(name="b")
    model.scaled(name="b", count=1)
    model.deployed_again(name="b", replicas=3, away=0, same=False)
    model.time_passes(times=4)
    model.somebody_asks_for_a_rotation()
    model.time_passes(times=7)
    model.another_bridge_acts(fence=False)
    model.scaled(name="a", count=0)
    model.somebody_asks_for_a_rotation()
    model.an_answer_is_lost(after=0, done=False)
    model.pause(name="db")
    model.scaled(name="b", count=1)
    model.time_passes(times=2)
    model.killed(after=0, done=False)
    model.deployed_again(name="a", replicas=3, away=1, same=True)
    model.restarted()
    model.time_passes(times=5)
    model.another_bridge_acts(fence=True)


def test_a_rollback_to_a_failed_version_counts_towards_max_in_flight():
    """I7: in the last rotation, `b` can only return to a generation that failed on `a`."""
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": False, "every": None, "verified": False}
    model.begin(("rollback", "pause"), (3, 2), default=20.0, longest=1e5, crashes=True, **settings)
    model.the_plain_one_is_rotated()
    model.rolled_back_by_hand("b")
    model.ill_during_a_rotation("a", seconds=90)
    model.ill_during_a_rotation("b", seconds=25)
    model.ill_during_a_rotation("b", seconds=10)


def test_a_bake_that_outlasts_the_lease_lets_no_credential_expire_in_use():
    model = LeasedModel()
    model.begin(
        ["pause"] * 2, [1, 1], 1, False, False, 60.0, 120.0, None, False, failing="health stop"
    )
    model.seconds_pass(20)
    model.configure_rollout(bake=30.0, timeout=300.0)
    for _ in range(60):
        model.seconds_pass(5)
        assert not any(condition.has_lost_credential for condition in model.plan.conditions)
    assert max(v.identity.version for v in model.look().versions_of("default", "db")) > 3

"""Scripts of random examples that once failed. A changed step changes the seeds, but not these.

Each asserts the result that it exists for, so that no exception in a model's checks disarms it.
"""

from collections import Counter

import pytest

from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause
from bridge.report.vault_status.verdict import WaitGoal
from tests.model.judges.trace import Trace
from tests.model.models.advised_models import Advised, LeasedAdvised
from tests.model.models.deploy_models import Deploys, FileDeploys, LeasedDeploys
from tests.model.models.files_model import Files
from tests.model.models.kinds import KindDeploys, Kinds, LeasedKinds
from tests.model.models.kv_model import Model
from tests.model.models.leased_model import LeasedModel, at_rest
from tests.model.models.pair_models import PairDeploys
from tests.model.models.tidy_models import TidyDeploys, TidyLeasedDeploys
from tests.support.fakes import POISON

WAVES = (("[ac]",), ("b",))


@pytest.mark.parametrize("model_class", [Deploys, Model])
def test_a_deletion_that_was_read_once_outlasts_an_outage_of_vault(model_class):
    """I15: Vault goes away before the bridge has confirmed that the path is gone."""
    model = model_class()
    trace = Trace(model)
    settings = {"in_flight": 1, "everybody": False, "lags": False, "keep": 1, "waves": WAVES}
    model.begin(("rollback", "rollback", "continue"), (1, 0, 1), **settings)
    model.another_bridge_acts()
    model.gone("key", again=False)
    model.time_passes(1)
    model.away(times=2)
    model.restarted()
    model.away(times=3)
    model.teardown()
    assert not any("key_v1" in update.added for update in trace.updates)


def test_a_task_on_a_node_that_is_down_does_not_count_during_another_rollout():
    """I16: the orchestrator has yet to replace the task, and ``b`` is being updated for ``db``."""
    model = Files()
    settings = {"in_flight": 3, "everybody": True, "lags": True, "keep": 2, "waves": WAVES}
    model.begin(
        actions=("pause", "continue", "continue"),
        replicas=(3, 3, 2),
        skips=True,
        apart=True,
        **settings,
    )
    model.an_image_goes_missing("a")
    model.a_node_dies("n2")
    model.wait_writes_the_trigger("key")
    assert not model.wait_succeeds("key", until_unused=False)
    model.teardown()


def test_a_dead_credential_of_a_pipeline_does_not_keep_another_one_from_being_replaced():
    """I17: Swarm rolls ``mq`` back while ``db`` is dead, and only its pipeline could help that."""
    model = LeasedModel()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "rollback"),
        replicas=(1, 3),
        in_flight=2,
        everybody=True,
        lags=False,
        default=20.0,
        longest=120.0,
        every=None,
        verified=False,
        kind="pipeline",
        crashes=False,
    )
    model.seconds_pass(130)  # the pipeline's lease expires
    model.falls_ill("b")
    model.rotate("mq", "", "")
    model.seconds_pass(10)
    model.all_are_cured()
    model.seconds_pass(180)
    assert not any(("b", "mq") in frame.locked_out for frame in trace.frames)
    model.teardown()


def test_a_file_that_only_a_service_at_0_takes_does_not_hold_the_alias():
    """A deploy sends ``b`` back to the alias, and only ``a`` takes the user name."""
    model = FileDeploys()
    trace = Trace(model)
    settings = {"in_flight": 3, "everybody": True, "lags": False, "keep": 1, "verified": True}
    model.begin(actions=("pause",) * 3, replicas=(0, 3, 1), skips=False, **settings)
    model.time_passes(8)
    model.the_other_field_is_patched("db", "good", seconds=12)
    model.deployed()
    model.teardown()
    assert trace.recovered.aliases["db_user"] == "db_user_v2"


def test_a_switch_and_the_wakeup_of_a_paused_update_write_one_label():
    """I3: either write resumes the timer's update, and replaces its previous spec."""
    model = KindDeploys()
    trace = Trace(model)
    model.begin("timer", action="pause", replicas=(1, 1, 1), in_flight=3, lags=True)
    model.rotated_while_a_runs(seconds=5)
    model.a_is_deployed()
    model.one_cycle()
    model.rotated_while_a_runs(seconds=0)
    model.teardown()
    label_writes = [(update.at, update.service) for update in trace.updates if not update.added]
    assert max(Counter(label_writes).values()) == 1


def test_a_timer_whose_image_was_missing_for_its_whole_delay_keeps_its_usual_run():
    """Its only run that Swarm remembers follows a rejected task, and the delay after that."""
    model = Kinds()
    trace = Trace(model)
    model.begin("hourly timer", replicas=(2, 1, 2))
    model.cannot_be_started("a", image=True)
    model.time_passes(8)
    model.teardown()
    assert trace.rotated.runs("a", "db_v2")


def test_a_job_that_crashes_for_ever_on_the_former_value_is_held_and_not_awaited():
    """Each new attempt is a change of the job, so no timeout would ever run out."""
    model = Kinds()
    model.begin("long replicated job")
    model.swarm.rejected.add(model.current_value("db"))
    model.scale_a(0)
    model.time_passes(2)
    model.a_is_deployed()
    model.rotate("db", "good")
    model.seconds_pass(40)
    (hold,) = (hold for hold in model.plan.holds if hold.reason == Reason.WOULD_RERUN)
    assert not hold.waits


def test_damped_replacements_of_two_dead_credentials_share_an_update():
    """I17: Swarm rolls ``b`` back for either one, so they must not take turns."""
    model = LeasedAdvised()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "rollback"),
        replicas=(2, 1),
        in_flight=1,
        everybody=True,
        lags=False,
        default=20.0,
        longest=120.0,
        every=90.0,
        verified=True,
        kind="pipeline",
        crashes=True,
    )
    model.a_node_dies(node="n3")
    model.somebody_revokes(name="db", back=1, custody=True)
    model.answers_of_vault_come_late(late=("new", "none", "new", "former", "new", "former"))
    model.the_swarm_is_lost_during_a_rotation(name="mq", cycles=0, standby=False)
    model.somebody_asks_for_a_rotation()
    model.a_long_time_passes(times=50)
    model.time_passes(times=1, choice=8)
    model.restarted()
    model.a_whole_rotation(name="mq", kind="late", how="now")
    model.time_passes(times=5, choice=3)
    model.falls_ill(name="a")
    model.restarted()
    model.falls_ill(name="a")
    model.the_swarm_is_lost_during_a_rotation(name="mq", cycles=2, standby=True)
    model.the_swarm_is_lost_during_a_rotation(name="mq", cycles=1, standby=True)
    model.the_plain_one_is_rotated()
    model.restarted()
    model.the_swarm_is_lost_during_a_rotation(name="db", cycles=1, standby=False)
    model.somebody_is_quicker(after=3)
    model.wish(name="mq", do="resume")
    model.a_node_dies(node="n3")
    model.a_role_is_moved_and_deleted(seconds=0)
    model.events_are_lost(seconds=1)
    model.a_role_is_moved_and_deleted(seconds=0)
    model.restarted()
    model.somebody_keeps_revoking(name="mq", times=4, gap=8)
    model.a_long_time_passes(times=50)
    model.events_are_lost(seconds=1)
    model.wish(name="mq", do="resume")
    model.time_passes(times=8, choice=10)
    model.teardown()
    assert trace.rotated.works("b")


def test_a_newer_version_replaces_a_suspect_whose_try_somebody_has_spoiled():
    """After a change of the service no failure counts, so the try would never get its verdict."""
    model = Files()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "pause", "continue"),
        replicas=(3, 1, 1),
        in_flight=2,
        everybody=True,
        lags=True,
        keep=2,
        waves=(("b",),),
        verified=True,
        skips=True,
        apart=True,
    )
    model.somebody_is_quicker(after=3)
    model.rotate(path="key", kind="good")
    model.a_whole_rotation(path="db", kind="first")
    model.edited(name="b", what="env")
    model.teardown()
    assert trace.rotated.runs("b", "db_password_v3", "key_v3")


LEASED_SETTINGS = {"everybody": False, "lags": False, "verified": True, "crashes": False}


def test_a_reused_result_ends_when_the_lease_of_a_pipeline_is_about_to_expire():
    """Nothing is due for such a lease at that time, but its hold begins."""
    model = LeasedModel()
    trace = Trace(model)
    times = {"default": 20.0, "longest": 100000.0, "every": 90.0}
    model.begin(
        ("pause", "rollback"), (3, 2), in_flight=2, kind="pipeline", **times, **LEASED_SETTINGS
    )
    model.time_passes(times=3)
    model.a_role_changes(name="db", default=60.0, longest=100000.0)
    model.time_passes(times=5)
    assert Reason.LEASE_ENDING in trace.latest.holds("db")
    model.teardown()


def test_a_pair_takes_the_other_role_when_a_deploy_names_a_retiring_password():
    """The role of that password is next in turn, and cannot be rotated while the service has it."""
    model = LeasedModel()
    trace = Trace(model)
    times = {"default": 20.0, "longest": 120.0, "every": None}
    model.begin(
        ("rollback", "pause"), (2, 3), in_flight=1, kind="static", **times, **LEASED_SETTINGS
    )
    model.rotate(name="db", kind="poison", how="now")
    model.time_passes(times=4)
    model.deployed_again(name="a", replicas=3, away=0, same=False)
    model.deployed_again(name="b", replicas=2, away=1, same=True)
    model.teardown()
    assert trace.recovered.runs("b", "db_v3")


def test_a_good_password_stays_valid_for_a_service_that_has_yet_to_try_the_next():
    """I4: a service at 0 gets the new one first, and the other one has no version at that time."""
    model = LeasedModel()
    trace = Trace(model)
    times = {"default": 20.0, "longest": 200.0, "every": None}
    settings = {**LEASED_SETTINGS, "everybody": True, "crashes": True}
    model.begin(("pause", "pause"), (3, 3), in_flight=2, kind="static", **times, **settings)
    model.time_passes_unseen(times=25)
    model.deployed_again(name="b", replicas=2, away=0, same=False)
    model.pause(name="")
    model.trouble_with_a_new_one(name="db", cycles=2, after=4, done=True, killed=False)
    model.deployed_again(name="a", replicas=0, away=1, same=False)
    model.teardown()
    proven = next(frame for frame in trace.frames if frame.runs("b", "db_v2"))
    assert not proven.versions["db_v1"].leased.is_retiring_or_invalid


def test_a_paused_dead_credential_does_not_keep_another_from_being_replaced():
    """I17: Swarm has rolled the service back to two dead credentials, and only one is paused."""
    model = LeasedModel()
    trace = Trace(model)
    model.begin(
        actions=("pause", "rollback"),
        replicas=(1, 3),
        in_flight=1,
        everybody=True,
        lags=True,
        default=60.0,
        longest=100000.0,
        every=None,
        verified=False,
        kind="static",
        crashes=False,
    )
    model.ill_during_a_rotation(name="b", seconds=10)
    model.rolled_back_by_hand(name="b")
    model.pause(name="mq")
    model.somebody_revokes(name="mq", back=0, custody=False)
    model.ill_during_a_rotation(name="b", seconds=90)
    assert trace.latest.locked_out == {("b", "mq")}
    model.teardown()


def test_a_version_stays_blamed_when_the_next_repeats_its_value():
    """The next version inherits the failure, so the alias does not pass to it."""
    model = Deploys()
    model.repeats_typos = True
    trace = Trace(model)
    model.begin(
        actions=("pause", "continue", "rollback"),
        replicas=(1, 0, 3),
        in_flight=3,
        everybody=True,
        lags=True,
        keep=2,
        waves=(("[ac]",), ("b",)),
        verified=True,
    )
    model.time_passes(times=5)
    model.configured_anew(name="db", form="json")
    model.an_image_goes_missing(name="c")
    model.falls_ill(name="a")
    model.a_bad_value_comes_while_the_stack_is_removed(path="db", replicas=2)
    model.away(times=3)
    model.a_bad_value_comes_while_the_stack_is_removed(path="db", replicas=1)
    assert trace.latest.aliases["db"] == "db_v2"
    assert trace.latest.marks("db_v2") == trace.latest.marks("db_v3") == {QuarantineCause.FAILURE}
    model.teardown()


def test_the_replacement_of_a_revoked_suspect_is_no_retry():
    """It is the fourth generation of its rotation, and the third never had its try alone."""
    model = LeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("pause", "pause"),
        replicas=(1, 3),
        in_flight=2,
        everybody=True,
        lags=True,
        default=60.0,
        longest=100000.0,
        every=90.0,
        verified=True,
        kind="dynamic",
        crashes=True,
    )
    model.all_credentials_are_lost(first="mq", gap=2)
    model.all_credentials_are_lost(first="mq", gap=8)
    model.time_passes(times=8)
    model.time_passes(times=7)
    model.falls_ill(name="b")
    model.deployed_again(name="a", replicas=0, away=8, same=False)
    model.somebody_asks_for_a_rotation()
    model.somebody_keeps_revoking(name="db", times=3, gap=8)
    model.a_long_time_passes(times=90)
    model.all_credentials_are_lost(first="db", gap=0)
    model.a_long_time_passes(times=90)
    assert any("mq_v7" in frame.valid for frame in trace.frames)
    model.teardown()


def test_a_deleted_version_that_an_operator_chose_can_be_approved():
    """Services that were deployed anew get it in waves, and `status` advises `--all-waves`."""
    model = Advised()
    settings = {"in_flight": 2, "everybody": False, "lags": True, "keep": 1, "verified": True}
    model.begin(("rollback", "rollback", "continue"), (1, 2, 0), waves=(("b",),), **settings)
    model.edited(name="b", what="scale")
    model.a_rotation_that_cannot_be_started(name="c", times=1)
    model.gone(path="db", again=False)
    model.rolled_back_by_hand(name="b")
    model.a_whole_rotation("db", "good")
    model.rolled_back_to("db", back=1)  # only `--to` chooses a deleted version
    model.time_passes(8)
    new_ids = model.deploy_again(list(model.ids.values()), 3, 4, same=False)
    model.ids.update(zip(model.ids, new_ids, strict=True))
    model.time_passes(times=4, choice=6)
    assert model.advice_taken == ["approve db --all-waves"]
    model.teardown()


def test_two_corrections_cure_a_service_that_failed_on_both_predecessors():
    """No try alone can succeed, and no version is good."""
    model = TidyDeploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "pause", "rollback"),
        replicas=(3, 3, 2),
        in_flight=3,
        everybody=False,
        lags=True,
        keep=2,
        waves=(("[ac]",), ("b",)),
        verified=False,
    )
    model.time_passes(times=8)
    model.cleaned_up_during_a_rotation(path="key", kind="poison", cycles=1, stopped=False)
    model.another_bridge_acts()
    model.one_cycle()
    model.falls_ill(name="b")
    model.cleaned_up_during_a_rotation(path="db", kind="poison", cycles=1, stopped=False)
    model.deployed_in_a_loop(every=7)
    model.time_passes(times=8)
    model.teardown()
    assert trace.rotated.runs("b", "db_v3", "key_v3")


def test_a_spec_that_names_only_removed_secrets_protects_no_copy():
    """I10: the state config must keep the lease, or the next clean-up loses it."""
    model = TidyLeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("pause", "pause"),
        replicas=(1, 2),
        in_flight=2,
        everybody=True,
        lags=True,
        default=60.0,
        longest=100000.0,
        every=None,
        verified=True,
        kind="static",
        crashes=False,
    )
    model.deployed_and_cleaned_up(stopped=False)
    model.rolled_back_by_hand(name="b")
    model.cleaned_up_during_a_rotation(name="db", kind="poison", cycles=7, stopped=True)
    assert all("mq_v1" in frame.versions for frame in trace.frames)
    model.teardown()


def test_a_rollback_to_a_removed_secret_is_no_instruction():
    """I17: the engine refuses every update that keeps the name."""
    model = TidyLeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("pause", "rollback"),
        replicas=(1, 2),
        in_flight=1,
        everybody=False,
        lags=True,
        default=20.0,
        longest=200.0,
        every=90.0,
        verified=False,
        kind="static",
        crashes=True,
    )
    model.all_credentials_are_lost(first="mq", gap=0)
    model.time_passes(times=3)
    model.a_role_is_moved_and_deleted(seconds=3)
    model.a_whole_rotation(name="db", kind="late", how="first")
    model.secrets_are_cleaned_up(stopped=False)
    model.rolled_back_by_hand(name="b")
    model.teardown()
    assert trace.recovered.works("b")


def test_a_deploy_that_swarm_has_paused_is_not_synced():
    """I5, I16: the spec has the newest version, so only another deploy or version can end it."""
    model = FileDeploys()
    settings = {"in_flight": 1, "everybody": True, "lags": False, "keep": 1, "skips": True}
    model.begin(actions=("rollback", "pause", "continue"), replicas=(2, 1, 3), **settings)
    model.cannot_be_started(name="b", image=True)
    model.deployed_again(name="b", replicas=3, away=8, same=False)
    model.deployed()
    model.time_passes(times=8)
    model.all_can_be_started()
    model.time_passes(times=20)
    assert model.deploy_is_paused("b", "db")
    assert not model.is_reported_synced("db")
    model.teardown()


def test_no_rotation_is_advised_while_a_newer_credential_is_rolled_out():
    model = LeasedAdvised()
    model.begin(
        actions=("pause", "rollback"),
        replicas=(1, 1),
        in_flight=1,
        everybody=True,
        lags=False,
        default=20.0,
        longest=200.0,
        every=None,
        verified=False,
        kind="dynamic",
        crashes=True,
    )
    model.a_long_time_passes(times=90)
    model.falls_ill(name="a")
    model.rolled_back_by_hand(name="b")
    model.rolled_back_by_hand(name="b")
    model.a_whole_rotation(name="db", kind="late", how="first")
    model.somebody_asks_for_a_rotation()
    model.time_passes(times=6, choice=9)
    assert not [command for command in model.advice_taken if command.startswith("rotate")]
    model.teardown()


def test_a_late_crash_is_seen_after_the_former_version_is_pruned():
    """I16: after a deploy, the previous spec no longer shows the rotation either."""
    model = FileDeploys()
    model.begin(
        actions=("rollback", "pause", "pause"),
        replicas=(1, 1, 0),
        in_flight=1,
        everybody=False,
        lags=True,
        keep=1,
        waves=(("[ac]",), ("b",)),
        verified=True,
        skips=True,
        apart=True,
    )
    model.restarted()
    model.time_passes(times=3)
    model.deployed_in_a_loop(every=15)
    model.rolled_back_to(name="key", back=2)
    model.time_passes(times=3)
    model.gone(path="key", again=True)
    model.withdrawn_while_held(path="key", hold="approval", destroy=False, undelete=True)
    model.a_late_crash(path="db", after=3, seconds=14)
    assert not model.wait_succeeds("db", until_unused=False)
    model.teardown()


def test_a_damped_rollback_from_a_dead_credential_is_planned():
    model = LeasedAdvised()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "pause"),
        replicas=(3, 3),
        in_flight=2,
        everybody=True,
        lags=True,
        default=60.0,
        longest=100000.0,
        every=90.0,
        verified=True,
        kind="dynamic",
        crashes=False,
    )
    model.time_passes(times=4, choice=7)
    model.time_passes(times=7, choice=4)
    model.killed(after=1, done=False)
    model.deployed_again(name="b", replicas=1, away=8, same=False)
    model.a_long_time_passes(times=50)
    model.all_are_cured()
    model.the_swarm_is_lost_during_a_rotation(name="mq", cycles=0, standby=False)
    model.time_passes(times=1, choice=2)
    model.no_longer_passes(name="b")
    model.somebody_revokes(name="db", back=0, custody=True)
    model.time_passes(times=3, choice=8)
    model.ill_during_a_rotation(name="a", seconds=25)
    assert trace.latest.works("a")
    model.teardown()


def test_a_suspect_is_tried_alone_although_a_deploy_sent_it_back_to_the_alias():
    """The try waited for the switch, and the switch for the try."""
    model = KindDeploys()
    trace = Trace(model)
    model.begin(
        form="worker",
        scales=True,
        declared=True,
        action="pause",
        replicas=(1, 1, 1),
        in_flight=1,
        everybody=True,
        lags=True,
        waves=(("b",),),
    )
    model.the_engine_restarts(after=4, unseen=0)
    model.time_passes(times=7)
    model.rotate(path="key", kind="poison")
    model.a_is_deployed()
    model.deleted(path="key", back=0)
    model.a_whole_rotation(path="key", kind="first")
    model.a_node_is_drained(node="n3")
    model.all_are_cured()
    model.falls_ill(name="c")
    model.rolled_back_to(name="key", back=1)
    model.events_are_lost(seconds=1)
    model.labelled(name="b")
    model.a_server_exits_with_0(seconds=15)
    model.time_passes(times=6)
    model.a_is_deployed()
    model.an_answer_is_lost(after=1, done=False)
    model.teardown()
    assert trace.recovered.runs("b", "db_v2")


def test_a_lost_task_with_an_alias_that_a_clean_up_removed_keeps_its_value_in_use():
    model = TidyDeploys()
    model.begin(
        actions=("continue", "continue", "continue"),
        replicas=(1, 2, 2),
        in_flight=2,
        everybody=True,
        lags=True,
        keep=2,
        waves=(),
        verified=True,
    )
    model.rotate(path="key", kind="good")
    model.cannot_be_started(name="c", image=True)
    model.a_bad_value_comes_while_the_stack_is_removed(path="db", replicas=2)
    model.rotate(path="key", kind="good")
    model.a_node_dies(node="n2")
    model.away(times=3)
    model.a_stale_look()
    model.cannot_be_started(name="c", image=False)
    model.deployed_and_cleaned_up(stopped=True)
    model.destroyed(path="key", back=0)
    model.a_bad_value_comes_while_the_stack_is_removed(path="key", replicas=2)
    assert not model.wait_succeeds("key")
    model.teardown()


def test_an_update_to_a_version_that_another_service_rejected_keeps_its_place():
    model = LeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "pause"),
        replicas=(1, 3),
        in_flight=1,
        everybody=True,
        lags=True,
        default=60.0,
        longest=100000.0,
        every=None,
        verified=True,
        kind="pipeline",
        crashes=False,
    )
    model.a_whole_rotation(name="db", kind="late", how="")
    given_v1 = [update.service for update in trace.updates if "db_v1" in update.added]
    assert given_v1 == ["a", "b", "a", "b"]  # each leaves an issued credential on its own failure
    model.teardown()


def test_a_rollback_waits_for_a_running_update_after_a_kill():
    model = LeasedModel()
    trace = Trace(model)
    model.begin(
        actions=("pause", "pause"),
        replicas=(1, 4),
        in_flight=1,
        everybody=True,
        lags=False,
        default=60.0,
        longest=100000.0,
        every=None,
        verified=False,
        kind="dynamic",
        crashes=False,
    )
    model.rotate(name="db", kind="late", how="")
    model.killed(after=2, done=True)
    model.an_answer_is_lost(after=3, done=True)
    model.time_passes(times=3)
    model.teardown()
    given_v1 = [update.service for update in trace.updates if "db_v1" in update.added]
    assert given_v1 == ["a", "b", "a", "b"]  # each leaves an issued credential on its own failure


def test_a_record_that_only_a_copy_has_is_not_inherited():
    """The guard would refuse the next record, and so every later rollout."""
    model = TidyDeploys()
    trace = Trace(model)
    model.begin(
        actions=("pause", "continue", "rollback"),
        replicas=(3, 1, 2),
        in_flight=1,
        everybody=True,
        lags=True,
        keep=2,
        waves=(("[ac]",), ("b",)),
        verified=True,
    )
    model.time_passes(times=7)
    model.a_late_crash(path="key", after=0, seconds=14)
    model.configured_anew(name="db", form="json")
    model.time_passes(times=7)
    model.deployed_and_cleaned_up(stopped=True)
    model.falls_ill(name="a")
    model.one_cycle()
    model.time_passes(times=3)
    model.rotate(path="key", kind="good")
    model.teardown()
    versions = next(frame.versions for frame in trace.frames if "key_v3" in frame.specs["c"])
    record = versions["key_v3"].records[model.ids["c"]]
    assert [reference["SecretName"] for reference in record.before] == ["key"]


def test_a_repaired_reference_is_no_rollback_target_of_its_own():
    model = TidyLeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "pause"),
        replicas=(2, 2),
        in_flight=1,
        everybody=True,
        lags=False,
        default=20.0,
        longest=100000.0,
        every=90.0,
        verified=False,
        kind="static",
        crashes=True,
    )
    model.ill_during_a_rotation(name="a", seconds=25)
    model.a_long_time_passes(times=50)
    model.deployed_and_cleaned_up(stopped=True)
    model.trouble_with_a_new_one(name="db", cycles=0, after=0, done=True, killed=True)
    model.somebody_asks_for_a_rotation()
    model.time_passes(times=7)
    model.the_swarm_is_away(times=8, standby=False)
    model.wish(name="mq", do="retry")
    model.the_plain_one_is_rotated()
    model.wish(name="mq", do="rollback")
    model.rolled_back_by_hand(name="b")
    model.deployed_and_cleaned_up(stopped=True)
    model.rotate(name="db", kind="late", how="first")
    model.somebody_revokes(name="db", back=0, custody=True)
    model.deployed_in_a_loop(every=15)
    model.a_long_time_passes(times=90)
    model.deployed_and_cleaned_up(stopped=True)
    model.the_plain_one_is_rotated()
    model.time_passes(times=3)
    model.time_passes(times=6)
    model.events_are_lost(seconds=12)
    model.the_plain_one_is_rotated()
    model.ill_during_a_rotation(name="a", seconds=25)
    model.a_node_comes_back(node="n2")
    model.deployed()
    model.the_plain_one_is_rotated()
    model.a_node_comes_back(node="n2")
    model.the_swarm_is_away(times=30, standby=False)
    model.cleaned_up_during_a_rotation(name="mq", kind="poison", cycles=10, stopped=True)
    model.wish(name="db", do="retry")
    model.time_passes(times=7)
    model.deployed()
    model.rolled_back_by_hand(name="b")
    model.events_are_lost(seconds=4)
    model.cleaned_up_during_a_rotation(name="db", kind="", cycles=6, stopped=False)
    model.ill_during_a_rotation(name="a", seconds=90)
    model.time_passes(times=6)
    model.rotate(name="mq", kind="", how="now")
    model.events_are_lost(seconds=4)
    model.time_passes(times=2)
    model.teardown()
    assert not any(update.is_no_op for update in trace.updates)


def test_a_suspect_is_tried_beside_another_that_the_service_cannot_leave():
    model = TidyDeploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "pause", "continue"),
        replicas=(1, 3, 2),
        in_flight=1,
        everybody=True,
        lags=True,
        keep=1,
        waves=(("[ac]",), ("b",)),
        verified=False,
    )
    model.a_whole_rotation(path="key", kind="poison")
    model.time_passes(times=6)
    model.rotate(path="key", kind="good")
    model.destroyed(path="key", back=2)
    model.deployed_and_cleaned_up(stopped=True)
    model.destroyed(path="key", back=0)
    model.an_answer_is_lost(after=4, done=True)
    model.another_bridge_acts()
    model.destroyed(path="db", back=0)
    model.destroyed(path="key", back=1)
    model.destroyed(path="db", back=2)
    model.events_are_lost(seconds=0)
    model.rolled_back_to(name="db", back=2)
    model.deleted(path="db", back=1)
    model.an_answer_is_lost(after=0, done=True)
    model.a_node_comes_back(node="n3")
    model.a_bad_value_comes_while_the_stack_is_removed(path="db", replicas=1)
    model.wish(name="key", do="rollback")
    model.rolled_back_to(name="key", back=1)
    model.time_passes(times=3)
    model.teardown()
    assert trace.rotated.runs("b", "db_v3", "key_v4")


def test_an_alias_that_passes_to_a_later_version_explains_an_earlier_failure():
    model = TidyDeploys()
    model.repeats_typos = True
    trace = Trace(model)
    model.begin(
        actions=("pause", "rollback", "continue"),
        replicas=(1, 2, 1),
        in_flight=2,
        everybody=False,
        lags=True,
        keep=1,
        waves=(),
        verified=True,
    )
    model.a_bad_value_comes_while_the_stack_is_removed(path="key", replicas=1)
    model.deployed_again(name="b", replicas=2, away=1, same=False)
    model.cleaned_up_during_a_rotation(path="db", kind="good", cycles=5, stopped=True)
    model.the_engine_restarts(after=3, unseen=1)
    model.time_passes(times=6)
    model.pause(name="key")
    model.a_failed_service_is_removed(path="key", away=1)
    model.time_passes(times=8)
    model.time_passes(times=4)
    model.configs_are_cleaned_up(seconds=1)
    model.a_failed_service_is_removed(path="key", away=1)
    model.answers_of_vault_come_late(late=("former", "new", "new", "former", "none", "none"))
    model.away(times=3)
    model.answers_of_vault_come_late(late=("none", "none", "former", "none", "former", "none"))
    model.a_failed_service_is_removed(path="key", away=1)
    assert QuarantineCause.FAILURE in trace.latest.marks("key_v3")
    model.teardown()


def test_a_slot_that_rests_through_an_update_needs_no_run():
    model = KindDeploys()
    trace = Trace(model)
    model.begin(
        form="hourly timer",
        scales=True,
        declared=False,
        action="pause",
        replicas=(2, 2, 1),
        in_flight=2,
        everybody=True,
        lags=True,
        waves=(),
    )
    model.restarted()
    model.rolled_back_to(name="key", back=1)
    model.a_server_exits_with_0(seconds=15)
    model.the_engine_restarts(after=1, unseen=2)
    model.time_passes(times=7)
    model.a_rotation_that_cannot_be_started(name="a", times=1)
    model.destroyed(path="key", back=0)
    model.a_is_deployed()
    model.pause(name="")
    model.no_longer_passes(name="b")
    model.away(times=2)
    model.a_whole_rotation(path="db", kind="poison")
    model.destroyed(path="key", back=2)
    model.a_whole_rotation(path="key", kind="poison")
    model.cannot_be_started(name="a", image=False)
    model.time_passes(times=5)
    model.a_node_comes_back(node="n3")
    model.rotate(path="db", kind="good")
    model.teardown()
    assert trace.recovered.versions["db_v5"].good


def test_a_pair_takes_the_good_role_for_a_service_on_an_ended_password():
    model = LeasedModel()
    trace = Trace(model)
    model.begin(
        actions=("pause", "rollback"),
        replicas=(1, 2),
        in_flight=2,
        everybody=False,
        lags=True,
        default=60.0,
        longest=100000.0,
        every=None,
        verified=False,
        kind="static",
        crashes=False,
    )
    model.a_stale_look(fence=True)
    model.somebody_asks_for_a_rotation()
    model.somebody_revokes(name="db", back=1, custody=True)
    model.the_swarm_is_lost_during_a_rotation(name="db", cycles=3, standby=True)
    model.falls_ill(name="b")
    model.time_passes(times=3)
    model.all_credentials_are_lost(first="db", gap=2)
    model.a_role_is_moved_and_deleted(seconds=20)
    model.rolled_back_by_hand(name="b")
    model.the_swarm_is_lost_during_a_rotation(name="db", cycles=0, standby=True)
    model.time_passes(times=7)
    model.wish(name="db", do="retry")
    model.time_passes_unseen(times=5)
    model.the_engine_restarts(after=2, unseen=3)
    model.a_node_dies(node="n2")
    model.a_whole_rotation(name="mq", kind="", how="now")
    assert any("db_v4" in added for added in trace.given_to("b"))
    model.teardown()


def test_failed_credentials_of_a_former_role_are_not_kept():
    model = TidyLeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("pause", "pause"),
        replicas=(3, 3),
        in_flight=2,
        everybody=True,
        lags=True,
        default=60.0,
        longest=200.0,
        every=90.0,
        verified=False,
        kind="pipeline",
        crashes=False,
    )
    model.the_swarm_is_away(times=70, standby=False)
    model.rotate(name="mq", kind="", how="first")
    model.deployed_in_a_loop(every=7)
    model.time_passes(times=6)
    model.somebody_asks_for_a_rotation()
    model.time_passes(times=1)
    model.restarted()
    model.deployed_in_a_loop(every=0)
    model.secrets_are_cleaned_up(stopped=False)
    model.a_node_dies(node="n2")
    model.ill_during_a_rotation(name="b", seconds=10)
    model.the_swarm_is_lost_during_a_rotation(name="db", cycles=2, standby=False)
    model.time_passes(times=2)
    model.falls_ill(name="b")
    model.secrets_are_cleaned_up(stopped=False)
    model.time_passes(times=5)
    model.restarted()
    model.resume_all()
    model.an_answer_is_lost(after=4, done=True)
    model.resume_all()
    model.trouble_with_a_new_one(name="db", cycles=0, after=0, done=False, killed=True)
    model.time_passes(times=1)
    model.killed(after=4, done=False)
    model.an_answer_is_lost(after=0, done=False)
    model.configs_are_cleaned_up(seconds=5)
    model.scaled(name="b", count=2)
    model.cleaned_up_during_a_rotation(name="db", kind="poison", cycles=10, stopped=False)
    model.deployed_again(name="a", replicas=1, away=0, same=False)
    model.time_passes(times=1)
    model.time_passes(times=6)
    model.pause(name="db")
    model.the_swarm_is_lost_during_a_rotation(name="db", cycles=1, standby=False)
    model.somebody_asks_for_a_rotation()
    model.time_passes(times=8)
    model.a_role_is_moved_and_deleted(seconds=3)
    model.answers_of_vault_come_late(late=("former", "former", "none", "none", "new", "new"))
    model.a_node_comes_back(node="n3")
    model.deployed_again(name="a", replicas=1, away=1, same=False)
    model.ill_during_a_rotation(name="b", seconds=90)
    assert not trace.latest.valid & {"mq_v5", "mq_v6", "mq_v7"}
    model.teardown()


def test_a_dead_credential_excuses_a_bad_value_only_until_its_successor_is_tried():
    model = LeasedModel()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "rollback"),
        replicas=(3, 1),
        in_flight=1,
        everybody=True,
        lags=True,
        default=20.0,
        longest=100000.0,
        every=None,
        verified=True,
        kind="pipeline",
        crashes=False,
    )
    model.a_node_dies(node="n3")
    model.the_plain_one_is_rotated()
    model.a_whole_rotation(name="mq", kind="late", how="")
    model.time_passes_unseen(times=12)
    model.time_passes(times=3)
    model.resume_all()
    model.restarted()
    model.another_bridge_acts(fence=True)
    model.a_stale_look(fence=False)
    model.somebody_is_quicker(after=4)
    model.trouble_with_a_new_one(name="db", cycles=2, after=4, done=True, killed=True)
    model.time_passes(times=5)
    model.rolled_back_by_hand(name="a")
    model.restarted()
    model.rotate(name="mq", kind="", how="first")
    model.somebody_is_quicker(after=2)
    model.falls_ill(name="b")
    model.answers_of_vault_come_late(late=("new", "former", "former", "new", "new", "former"))
    model.another_bridge_acts(fence=False)
    model.somebody_revokes(name="db", back=1, custody=True)
    model.resume_all()
    model.time_passes_unseen(times=5)
    model.vault_is_away(times=3)
    model.somebody_is_quicker(after=2)
    model.time_passes(times=3)
    model.a_whole_rotation(name="mq", kind="poison", how="now")
    model.trouble_with_a_new_one(name="mq", cycles=1, after=0, done=False, killed=True)
    model.time_passes(times=7)
    model.time_passes(times=3)
    model.somebody_revokes(name="db", back=0, custody=True)
    model.teardown()
    assert trace.rotated.runs("b", "db_v3", "mq_v6")


def test_a_rollback_target_is_kept_behind_a_deleted_version():
    model = Model()
    trace = Trace(model)
    model.begin(
        actions=("pause", "pause", "pause"),
        replicas=(3, 3, 0),
        in_flight=3,
        everybody=False,
        lags=False,
        keep=2,
        waves=(("[ac]",), ("b",)),
        verified=False,
    )
    model.an_answer_is_lost(after=3, done=False)
    model.all_deployed_again_after_a_rollback(path="key", replicas=1, same=False)
    model.withdrawn_while_held(path="key", hold="window", destroy=False, undelete=False)
    model.teardown()
    assert trace.rotated.versions.keys() & {"key_v1", "key_v2"}


def test_a_removed_alias_returns_with_a_version_that_one_service_has_left():
    model = TidyLeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "rollback"),
        replicas=(3, 2),
        in_flight=1,
        everybody=True,
        lags=True,
        default=20.0,
        longest=100000.0,
        every=None,
        verified=False,
        kind="pipeline",
        crashes=True,
    )
    model.rolled_back_by_hand(name="a")
    model.cleaned_up_during_a_rotation(name="db", kind="", cycles=1, stopped=True)
    model.ill_during_a_rotation(name="a", seconds=90)
    assert trace.latest.aliases.get("key") == "key_v1"
    model.teardown()


def test_a_removed_rollback_target_frees_its_static_role():
    model = TidyLeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "rollback"),
        replicas=(2, 2),
        in_flight=2,
        everybody=False,
        lags=True,
        default=20.0,
        longest=200.0,
        every=None,
        verified=True,
        kind="static",
        crashes=True,
    )
    model.falls_ill(name="a")
    model.a_whole_rotation(name="db", kind="poison", how="first")
    model.deployed_and_cleaned_up(stopped=False)
    model.a_whole_rotation(name="mq", kind="late", how="first")
    model.rolled_back_by_hand(name="a")
    model.teardown()
    assert trace.recovered.works("a")


def test_a_value_that_failed_beside_a_bad_one_is_tried_once_that_is_corrected():
    model = Model()
    model.begin(("pause",) * 3, (0, 2, 0), in_flight=3, everybody=False, lags=False, keep=2)
    model.cycles_come_to_rest()
    model.a_late_crash("key", after=0, seconds=14)
    model.a_whole_rotation("db", "good")
    model.seconds_pass(30)
    model.rotate("key", "good")
    model.cycles_come_to_rest()
    assert not model.left_behind()


def test_a_plain_rollback_skips_a_destroyed_version_that_was_once_chosen():
    model = Advised()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "pause", "pause"),
        replicas=(0, 2, 3),
        in_flight=1,
        everybody=True,
        lags=False,
        keep=1,
        waves=(("[ac]",), ("b",)),
        verified=True,
    )
    model.all_deployed_again_after_a_rollback(path="key", replicas=2, same=True)
    model.time_passes(times=7, choice=1)
    model.time_passes(times=5, choice=7)
    model.configured_anew(name="db", form="json")
    model.destroyed(path="db", back=0)
    model.no_longer_passes(name="b")
    model.a_whole_rotation(path="db", kind="first")
    model.time_passes(times=7, choice=8)
    rolled_back_from = model.clock()
    model.all_deployed_again_after_a_rollback(path="db", replicas=2, same=True)
    assert not any(
        QuarantineCause.OPERATOR in frame.marks("db_v3") for frame in trace.since(rolled_back_from)
    )
    model.teardown()


def test_a_lockout_takes_the_idle_role_of_a_pair():
    model = LeasedModel()
    trace = Trace(model)
    model.begin(
        actions=("pause", "rollback"),
        replicas=(2, 2),
        in_flight=2,
        everybody=False,
        lags=True,
        default=20.0,
        longest=100000.0,
        every=None,
        verified=False,
        kind="static",
        crashes=True,
    )
    model.somebody_asks_for_a_rotation()
    model.all_credentials_are_lost(first="mq", gap=8)
    model.ill_during_a_rotation(name="b", seconds=90)
    assert trace.latest.works("b")
    model.teardown()


def test_a_service_that_is_up_between_two_crashes_condemns_no_other_secret():
    model = Files()
    trace = Trace(model)
    model.begin(
        actions=("pause", "pause", "continue"),
        replicas=(1, 3, 2),
        in_flight=2,
        everybody=True,
        lags=True,
        keep=2,
        waves=(("[ac]",), ("b",)),
        verified=False,
        skips=True,
        apart=False,
    )
    model.a_late_crash(path="key", after=0, seconds=14)
    model.rotate(path="key", kind="late")
    model.a_failed_service_is_removed(path="db", away=1)
    model.teardown()
    assert not any(QuarantineCause.FAILURE in frame.marks("db_user_v3") for frame in trace.frames)


def test_a_server_that_exited_with_0_cannot_be_rolled_back_to_a_removed_alias():
    model = KindDeploys()
    trace = Trace(model)
    model.begin(
        form="timer",
        scales=True,
        declared=False,
        action="continue",
        replicas=(2, 1, 1),
        in_flight=1,
        everybody=False,
        lags=False,
        waves=(("[ac]",), ("b",)),
    )
    model.rotated_while_a_runs(seconds=0)
    model.deployed()
    model.a_server_exits_with_0(seconds=15)
    assert not any("b" in frame.dangling_rollbacks for frame in trace.frames)
    model.teardown()


def test_a_service_may_return_to_a_version_that_it_has_run_through_the_alias():
    model = Deploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "rollback", "rollback"),
        replicas=(0, 0, 1),
        in_flight=1,
        everybody=False,
        lags=True,
        keep=1,
        waves=(),
        verified=True,
    )
    model.a_bad_value_comes_while_the_stack_is_removed(path="db", replicas=1)
    model.all_deployed_again_after_a_rollback(path="key", replicas=3, same=True)
    model.a_late_crash(path="key", after=0, seconds=4)
    assert {"key_v1"} in trace.given_to("b")
    model.teardown()


def test_the_cures_of_two_bad_first_values_are_tried_together():
    model = Deploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "rollback", "rollback"),
        replicas=(0, 0, 1),
        in_flight=1,
        everybody=False,
        lags=True,
        keep=1,
        waves=(),
        verified=True,
    )
    model.a_failed_service_is_removed(path="key", away=1)
    model.a_bad_value_comes_while_the_stack_is_removed(path="db", replicas=1)
    model.all_deployed_again_after_a_rollback(path="key", replicas=3, same=True)
    model.a_late_crash(path="key", after=0, seconds=4)
    model.teardown()
    assert trace.rotated.runs("b", "db_v3", "key_v5")


def test_quick_updates_do_not_hide_a_crash_loop_from_wait():
    model = Kinds()
    trace = Trace(model)
    model.begin(
        form="hourly timer",
        scales=True,
        declared=False,
        action="pause",
        replicas=(1, 1, 2),
        in_flight=2,
        everybody=True,
        lags=False,
        waves=(),
    )
    model.a_late_crash(path="db", after=3, seconds=14)
    crashing_at = model.clock()
    goal = model.goal(model.ledger.writes_to("db")[-1], until_unused=False)
    model.gone(path="key", again=True)
    model.time_passes(times=4)
    model.a_server_exits_with_0(seconds=3)
    assert not any(frame.status().is_done(goal) for frame in trace.since(crashing_at))
    model.teardown()


def test_a_pause_does_not_keep_a_service_on_a_removed_docker_secret():
    model = TidyLeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "pause"),
        replicas=(3, 2),
        in_flight=2,
        everybody=False,
        lags=True,
        default=60.0,
        longest=120.0,
        every=None,
        verified=True,
        kind="dynamic",
        crashes=False,
    )
    model.pause(name="mq")
    model.deployed_and_cleaned_up(stopped=False)
    model.rolled_back_by_hand(name="b")
    model.ill_during_a_rotation(name="b", seconds=90)
    assert "b" not in trace.latest.dangling
    model.teardown()


def test_two_removed_docker_secrets_of_a_service_are_replaced_in_one_update():
    model = TidyLeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "pause"),
        replicas=(3, 2),
        in_flight=2,
        everybody=False,
        lags=True,
        default=60.0,
        longest=120.0,
        every=None,
        verified=True,
        kind="dynamic",
        crashes=False,
    )
    model.somebody_keeps_revoking(name="mq", times=3, gap=15)
    model.a_whole_rotation(name="db", kind="", how="first")
    model.somebody_asks_for_a_rotation()
    model.deployed_and_cleaned_up(stopped=False)
    model.rolled_back_by_hand(name="b")
    model.secrets_are_cleaned_up(stopped=True)
    model.the_database_is_away(times=8)
    model.time_passes(times=3)
    model.time_passes(times=1)
    model.time_passes_unseen(times=1)
    model.trouble_with_a_new_one(name="mq", cycles=1, after=0, done=False, killed=True)
    model.ill_during_a_rotation(name="b", seconds=90)
    assert trace.latest.works("b")
    model.teardown()


def test_wait_is_not_done_on_the_expired_credential_of_a_former_role_in_a_pause():
    model = LeasedModel()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "rollback"),
        replicas=(1, 1),
        in_flight=1,
        everybody=True,
        lags=True,
        default=60.0,
        longest=120.0,
        every=90.0,
        verified=True,
        kind="pipeline",
        crashes=False,
    )
    model.pause(name="")
    model.the_swarm_is_lost_during_a_rotation(name="mq", cycles=0, standby=True)
    model.a_role_is_moved_and_deleted(seconds=20)
    model.vault_is_away(times=30)
    model.the_engine_restarts(after=1, unseen=1)
    goal = WaitGoal("kv/go", model.request(), model.request(), until_unused=False)
    expired = (frame for frame in trace.frames if ("b", "mq") in frame.locked_out)
    assert {frame.status().is_done(goal) for frame in expired} == {False}
    model.teardown()


def test_an_alias_that_was_removed_between_repeated_losses_returns():
    model = TidyLeasedDeploys()
    trace = Trace(model)
    model.begin(
        actions=("rollback", "rollback"),
        replicas=(3, 2),
        in_flight=1,
        everybody=False,
        lags=False,
        default=60.0,
        longest=200.0,
        every=90.0,
        verified=True,
        kind="dynamic",
        crashes=False,
    )
    model.a_stale_look(fence=True)
    model.the_swarm_is_away(times=30, standby=False)
    model.time_passes(times=4)
    model.another_bridge_acts(fence=False)
    model.another_bridge_acts(fence=True)
    model.a_node_dies(node="n3")
    model.a_node_dies(node="n2")
    model.the_swarm_is_away(times=30, standby=False)
    model.another_bridge_acts(fence=False)
    model.answers_of_vault_come_late(late=("none", "none", "former", "former", "new", "former"))
    model.events_are_lost(seconds=4)
    model.another_bridge_acts(fence=False)
    model.time_passes(times=4)
    model.a_node_dies(node="n3")
    model.the_database_is_away(times=8)
    model.a_stale_look(fence=False)
    model.somebody_keeps_revoking(name="db", times=4, gap=15)
    model.events_are_lost(seconds=1)
    model.somebody_keeps_revoking(name="mq", times=6, gap=8)
    model.answers_of_vault_come_late(late=("new", "former", "former", "former", "former", "former"))
    model.the_database_is_away(times=1)
    model.killed(after=3, done=True)
    model.a_node_dies(node="n3")
    model.time_passes(times=3)
    model.answers_of_vault_come_late(late=("none", "new", "none", "new", "former", "none"))
    model.another_bridge_acts(fence=True)
    model.time_passes_unseen(times=2)
    model.time_passes(times=6)
    model.somebody_keeps_revoking(name="db", times=3, gap=15)
    model.configs_are_cleaned_up(seconds=1, pauses_one=True)
    model.configs_are_cleaned_up(seconds=1, pauses_one=False)
    model.killed(after=0, done=False)
    model.answers_of_vault_come_late(late=("new", "none", "new", "former", "none", "new"))
    model.killed(after=1, done=False)
    model.time_passes(times=8)
    model.secrets_are_cleaned_up(stopped=False)
    model.time_passes(times=2)
    model.time_passes(times=6)
    model.secrets_are_cleaned_up(stopped=False)
    model.events_are_lost(seconds=1)
    model.teardown()
    assert trace.recovered.aliases.get("db") in trace.recovered.valid


def test_a_proven_alias_does_not_follow_a_service_back_to_an_unproven_version():
    model = Deploys()
    model.begin(
        actions=("pause", "pause", "pause"),
        replicas=(3, 2, 2),
        in_flight=2,
        everybody=False,
        lags=False,
        keep=1,
        waves=(),
        verified=True,
        settle=3.0,
        holds_drift=False,
        failing="health stop",
    )
    model.deadlines_are_suspended()
    model.a_rotation_that_cannot_be_started(name="c", times=1)
    model.rolled_back_by_hand(name="a")
    model.rolled_back_to(name="db", back=1)
    model.rotate(path="key", kind="good")
    model.gone(path="db", again=False)
    model.all_are_cured()
    model.an_image_goes_missing(name="a")
    model.a_late_crash(path="db", after=3, seconds=14)
    model.time_passes(times=4)
    model.all_deployed_again_after_a_rollback(path="db", replicas=1, same=True)
    assert [file.write.number for file in model.ledger.aliases() if file.name == "db"] == [1]


def test_no_rollback_goes_to_a_missing_lease_whose_token_cannot_be_looked_up():
    model = LeasedModel()
    model.begin(
        actions=("pause", "pause"),
        replicas=(1, 1),
        in_flight=2,
        everybody=False,
        lags=False,
        default=60.0,
        longest=100000.0,
        every=None,
        verified=False,
    )
    model.cycles_come_to_rest()
    (former,) = model.look().versions_of("default", "mq")
    model.rotate(name="mq", kind="late", how="")
    while former.id in model.look().service_by_name["b"].secret_ids:
        model.seconds_pass(1)
    model.falls_ill(name="b")
    model.leases.forbidden.add("auth/token/lookup-accessor")
    model.somebody_revokes(name="mq", back=1, custody=False)
    model.seconds_pass(10)
    assert former.id not in model.look().service_by_name["b"].secret_ids


def test_wait_fails_while_only_the_tasks_of_returning_nodes_are_older_than_a_crash_loop():
    """I16: a rollback displaces all crashes but one, and those tasks stay since they end last."""
    model = Kinds()
    model.begin(
        form="hourly timer",
        scales=True,
        declared=True,
        action="pause",
        order="stop-first",
        replicas=(1, 2, 1),
        in_flight=2,
        everybody=True,
        lags=False,
        waves=(("b",),),
    )
    model.deadlines_are_suspended()
    model.falls_ill(name="b")
    model.a_node_dies(node="n2")
    model.a_late_crash(path="key", after=3, seconds=14)
    model.a_node_dies(node="n3")
    model.time_passes(times=3)
    model.away(times=2)
    model.a_node_comes_back(node="n2")
    model.a_node_comes_back(node="n3")
    for _ in range(10):
        model.seconds_pass(1)
        assert not model.wait_succeeds("db", until_unused=False)


def test_a_service_at_0_does_not_return_to_a_failed_version_that_it_got_by_hand():
    """I15: ``c`` has had ``key_v2`` in its spec, but has never run it."""
    model = Model()
    trace = Trace(model)
    model.begin(("pause",) * 3, (1, 1, 0), in_flight=3, everybody=False, lags=False, keep=2)
    model.rotate("key", POISON)
    model.seconds_pass(40)
    assert trace.latest.marks("key_v2") == {QuarantineCause.FAILURE}
    model.rolled_back_by_hand("c")
    model.time_passes(2)
    assert trace.latest.specs["c"] == {"key_v2"}
    model.swarm.rejected.add("another typo")
    model.a_whole_rotation("key", "another typo")
    assert trace.latest.marks("key_v3") == {QuarantineCause.FAILURE}
    assert trace.given_to("c")[-1] == {"key_v3"}


def test_a_rollback_by_hand_to_a_credential_whose_loss_is_not_yet_confirmed_does_not_last():
    """I17: ``db_v1`` is still valid, but no service returns to it from ``db_v2``."""
    model = at_rest(["pause", "pause"])
    trace = Trace(model)
    model.scaled("a", 0)
    model.scaled("b", 0)
    model.a_whole_rotation("db", "", "")
    model.somebody_revokes("db", back=0, custody=False)
    while "db_v3" not in trace.latest.specs["b"]:
        model.time_passes(1)
    model.restarted()
    model.rolled_back_by_hand("b")
    model.time_passes(20)
    assert not trace.latest.locked_out


def test_a_canary_without_a_node_holds_no_version_on_which_it_has_baked():
    """An operator's rollback to ``key_v1`` has replaced the record of that bake."""
    model = Model()
    trace = Trace(model)
    settings = {"in_flight": 3, "everybody": False, "lags": True, "keep": 2, "waves": (("b",),)}
    model.begin(("rollback", "pause", "continue"), (0, 2, 2), settle=8.0, **settings)
    model.deadlines_are_suspended()
    model.withdrawn_while_held(path="db", hold="wave", destroy=False, undelete=False)
    model.a_node_is_drained(node="n3")
    model.withdrawn_while_held(path="key", hold="approval", destroy=True, undelete=False)
    model.an_image_goes_missing(name="c")
    model.an_image_goes_missing(name="a")
    model.time_passes(times=5)
    model.rolled_back_to(name="key", back=1)
    model.a_rotation_that_cannot_be_started(name="b", times=2)
    model.a_node_is_drained(node="n2")
    model.time_passes(times=3)
    assert {"key_v1"} in trace.given_to("c")
    assert any(frame.runs("b", "key_v1") for frame in trace.frames)


def test_a_failed_version_leads_back_to_a_spec_from_which_an_operator_took_the_file():
    """I3: the only other version is the one that the operator has rolled back."""
    model = Model()
    trace = Trace(model)
    model.begin(("pause",) * 3, (1, 1, 1), in_flight=3, everybody=False, lags=False, keep=2)
    model.cycles_come_to_rest()
    model.deployed_again("c", replicas=1, away=0, same=True)
    model.cannot_be_started("c", image=True)
    model.rotate("key", "good")
    model.time_passes(2)
    model.all_can_be_started()
    model.an_old_file_is_deployed("c", which=0, back=None)
    model.seconds_pass(60, rest=5)
    model.rolled_back_by_hand("c")
    model.time_passes(5)
    model.falls_ill("c")
    model.a_whole_rotation("key", "good")
    assert trace.latest.specs["c"] == set()
    assert not model.is_reported_synced("key")


def test_a_service_that_crashes_on_a_credential_that_it_has_baked_on_gets_its_suspects():
    """I17: ``b`` bakes on the bad ``mq_v4``, and ``mq_v6`` fails only beside the bad ``db_v7``."""
    model = LeasedKinds()
    trace = Trace(model)
    model.begin(
        form="replicated job", declared=False, crashes=True, in_flight=1, everybody=False, lags=True
    )
    model.deadlines_are_suspended()
    model.the_engine_restarts(after=1, unseen=1)
    model.all_are_cured()
    model.falls_ill(name="b")
    model.killed(after=3, done=True)
    model.a_server_exits_with_0(seconds=15)
    model.time_passes(times=8)
    model.somebody_asks_for_a_rotation()
    model.a_lease_operation_is_denied(
        paths=("sys/leases/revoke", "auth/token/revoke-accessor"), lasts=130, seconds=70
    )
    model.a_server_exits_with_0(seconds=3)
    model.somebody_asks_for_a_rotation()
    model.approved(name="mq", all_waves=True, outside_windows=True)
    model.a_server_exits_with_0(seconds=15)
    model.a_role_is_moved_and_deleted(seconds=20)
    model.a_lease_operation_is_denied(paths=("auth/token/renew-accessor",), lasts=30, seconds=0)
    model.the_swarm_is_away(times=30, standby=True)
    model.a_whole_rotation(name="mq", kind="late", how="first")
    model.time_passes(times=8)
    model.answers_of_vault_come_late(late=("former", "new", "none", "none", "former", "former"))
    model.the_engine_restarts(after=3, unseen=2)
    model.rotate(name="db", kind="poison", how="now")
    model.killed(after=3, done=False)
    model.the_swarm_is_away(times=8, standby=True)
    model.another_bridge_acts(fence=False)
    model.the_engine_restarts(after=1, unseen=3)
    model.a_lease_operation_is_denied(paths=("sys/leases/lookup",), lasts=30, seconds=70)
    model.falls_ill(name="a")
    model.rotate(name="db", kind="", how="")
    model.a_node_dies(node="n3")
    model.killed(after=2, done=False)
    model.killed(after=4, done=False)
    model.teardown()
    assert trace.latest.works("b")
    assert "mq_v4" not in trace.latest.specs["b"]


def test_the_tries_of_a_service_that_fails_on_both_versions_end(monkeypatch):
    """The former value has turned bad, and the new one is a typo."""
    for module in ("services.outage", "rollout.judging.recovery"):
        monkeypatch.setattr(f"bridge.decide.{module}.MAX_TRIES_IN_OUTAGE", 2)
    model = Model()
    trace = Trace(model)
    model.begin(("rollback",) * 3, (0, 0, 1), in_flight=3, everybody=False, lags=False, keep=2)
    model.a_late_crash("key", after=3, seconds=14)
    model.rotate("key", POISON)
    model.seconds_pass(170)
    assert trace.given_to("c").count({"key_v3"}) == 3
    assert all("only after `retry`" in hold.message for hold in model.plan.holds)
    assert not model.is_reported_synced("key")
    model.wish("key", "retry")
    model.time_passes(5)
    assert trace.given_to("c").count({"key_v3"}) == 4


@pytest.mark.parametrize("action", ["pause", "rollback"])
def test_a_dead_credential_is_replaced_although_the_other_secret_has_only_a_bad_one(action):
    """I17: ``b`` loses both credentials, and the first successor of ``db`` is bad."""
    model = at_rest([action, action], crashes=True)
    trace = Trace(model)
    model.deadlines_are_suspended()
    model.rotate("db", POISON, "first")
    model.somebody_keeps_revoking("mq", times=2, gap=8)
    model.somebody_revokes("db", back=0, custody=False)
    model.seconds_pass(int(model.time_to_recover()))
    assert trace.latest.works("a")
    assert trace.latest.works("b")


def test_no_field_is_called_unused_by_a_number_that_a_recreated_path_has_in_use():
    """I16: "the password of version 1" would be the one that Vault and all tasks have."""
    model = FileDeploys()
    settings = {"in_flight": 2, "everybody": False, "lags": True, "keep": 2}
    model.begin(skips=False, apart=True, actions=("rollback",) * 3, replicas=(2, 1, 3), **settings)
    model.cycles_come_to_rest()
    model.gone("db", again=True)
    model.cycles_come_to_rest()
    current, former = model.look().versions_of("default", "db")
    assert (current.identity.version, former.identity.version, bool(former.unused)) == (1, 1, True)
    assert not any(
        condition.unused or condition.unused_fields for condition in model.plan.conditions
    )


def test_an_alias_waits_for_a_service_that_a_deploy_took_back_just_after_its_bake():
    """``b`` has no replicas, but the file is not one that only a deploy could try: ``a`` can."""
    model = PairDeploys()
    settings = {"in_flight": 3, "everybody": False, "lags": True, "keep": 1, "waves": (("b",),)}
    model.begin(("continue",) * 3, (0, 0, 3), verified=True, settle=3.0, **settings)
    model.a_whole_rotation(path="key", kind="late")
    model.deployed_again(name="a", replicas=1, away=0, same=True)
    model.renewed_for_the_same_key(waits=True)
    model.killed(after=0, done=True)
    model.an_old_file_is_deployed(name="a", which=0, back=1)
    newest, former = model.look().versions_of("default", "db")
    assert newest.has_baked(model.ids["a"])
    assert not newest.good
    model.time_passes(1)
    assert model.versions_in_aliases("db") == {former.id}
    model.teardown()


def test_an_alias_waits_for_the_first_tasks_of_a_service_that_was_just_scaled_up():
    """Its rollout ended without a task, and its record is opened again only in this cycle."""
    model = PairDeploys()
    settings = {"in_flight": 3, "everybody": False, "lags": True, "keep": 1, "waves": (("b",),)}
    model.begin(("continue",) * 3, (1, 0, 3), verified=True, settle=3.0, **settings)
    model.cycles_come_to_rest()
    model.renewed_for_the_same_key(waits=True)
    newest, former = model.look().versions_of("default", "db")
    assert newest.is_unproved_for_lack_of_tasks(model.ids["b"])
    for name, replicas in (("a", 0), ("b", 3)):
        mode = {"Mode": {"Replicated": {"Replicas": replicas}}}
        model.edit_service(model.ids[name], lambda spec, mode=mode: spec.update(mode))
    model.time_passes(1)
    assert model.versions_in_aliases("db") == {former.id}

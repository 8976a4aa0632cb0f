"""The models themselves: their checks are on when they should be, and their holds do hold."""

from unittest.mock import patch

import pytest

from bridge.model.reasons import Reason
from tests.model.models.kv_model import Model
from tests.model.models.leased import LEASE_RIGHTS, RECOVERY
from tests.model.models.leased_model import at_rest
from tests.support.fakes import POISON

ACTIONS = ["rollback", "pause"]


def reasons(model):
    return {hold.reason for hold in model.plan.holds}


def test_the_checks_of_a_single_bridge_resume_at_rest():
    model = Model()
    model.begin(("pause",) * 3, (2, 2, 2), in_flight=1, everybody=False, lags=True, keep=1)
    model.another_bridge_acts()
    model.time_passes(2)
    assert not model.alone
    model.cycles_come_to_rest()
    assert model.alone


def test_a_fresh_seed_demands_recovery_only_after_the_faults():
    model = at_rest(ACTIONS)
    model.deadlines_are_suspended()
    model.leases.custody_forbidden = True  # a fault that the model neither knows nor ends
    model.somebody_revokes("mq", 0, custody=False)
    model.seconds_pass(int(RECOVERY) + 5)
    with pytest.raises(AssertionError, match="stay on mq_v1"):
        model.teardown()


def _with_a_canary():
    """Return a model at rest, in which ``c`` gets each version of ``key`` before ``b``."""
    model = Model()
    settings = {"in_flight": 3, "everybody": False, "lags": False, "keep": 2}
    model.begin(("rollback",) * 3, (1, 1, 1), waves=(("[ac]",), ("b",)), **settings)
    model.cycles_come_to_rest()
    return model


@pytest.mark.parametrize("is_retry", [False, True])
def test_a_healthy_service_that_passes_its_canary_is_noticed(is_retry):
    model = _with_a_canary()
    model.rotate("key", POISON)
    if is_retry:
        model.time_passes(12)
        model.operator.retry("key", "")
    ignored = patch("bridge.decide.rollout.admitting.waves.is_exempt_from", return_value=True)
    with ignored, pytest.raises(AssertionError, match=f"'{model.ids['b']}', 'c'"):
        model.time_passes(12)


def test_a_service_that_is_down_may_pass_its_canary_in_a_retry():
    model = _with_a_canary()
    model.a_whole_rotation("key", POISON)
    model.falls_ill("b")
    model.swarm.rejected.update(value.text for value in model.ledger.writes_to("db")[-1].values)
    model.time_passes(8)
    model.operator.retry("key", "")
    model.time_passes(6)
    retried = model.look().versions_of("default", "key")[0]
    assert (model.ids["b"], retried.id) in model.started()


DANGERS = {
    "entry removed": lambda model: model.an_entry_is_removed("db", lasts=250, seconds=130),
    "rights denied": lambda model: model.a_lease_operation_is_denied(LEASE_RIGHTS, 130, 70),
}


@pytest.mark.parametrize("danger", DANGERS)
def test_the_alarm_stays_on_after_the_expiry_and_services_recover(danger):
    model = at_rest(ACTIONS, longest=120.0)
    DANGERS[danger](model)
    assert not model.leases.users_of("db")
    assert Reason.LEASE_ENDING in reasons(model)
    model.teardown()


@pytest.mark.parametrize("danger", DANGERS)
def test_a_missing_alarm_is_noticed(danger):
    model = at_rest(ACTIONS, longest=120.0)
    silenced = patch("bridge.decide.credentials.deadlines._expiry_alarm_holds", return_value=())
    with silenced, pytest.raises(AssertionError, match="without an alarm"):
        DANGERS[danger](model)


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"settle": 8.0}, Reason.SETTLING),
        ({"waves": (("a",),)}, Reason.WAITING_FOR_WAVE),
        ({"max_services": 1}, Reason.NEEDS_APPROVAL),
    ],
)
def test_a_setting_of_the_leased_model_holds_a_rotation(settings, reason):
    model = at_rest(ACTIONS, **settings)
    model.rotate("db", "", "")
    model.time_passes(4)
    assert reason in reasons(model)


def test_an_old_file_is_held_as_drift():
    model = at_rest(ACTIONS, holds_drift=True)
    model.the_plain_one_is_rotated()
    model.time_passes(12)
    model.an_old_file_is_deployed("a", which=1, back=1)
    model.time_passes(10)
    assert Reason.DRIFTED in reasons(model)

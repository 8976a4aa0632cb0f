"""I17: repeated losses slow the bridge down, and never leave a service locked out."""

import pytest

from bridge.decide.status.answer import current_outcome
from bridge.model.reasons import Reason, State
from tests.model.models.leased_model import LeasedModel, at_rest


def test_password_that_vault_rotates_on_time_does_not_count_as_a_loss() -> None:
    """People rotate the role in use twice. In between, its period runs out during a pause."""
    model = LeasedModel()
    model.begin(
        actions=("pause", "pause"),
        replicas=(1, 1),
        in_flight=2,
        everybody=False,
        lags=True,
        default=60.0,
        longest=120.0,
        every=90.0,
        verified=True,
        kind="static",
        crashes=True,
    )
    model.all_credentials_are_lost(first="mq", gap=8)
    model.time_passes(times=7)
    model.pause(name="db")
    model.a_long_time_passes(times=90)
    model.time_passes_unseen(times=25)
    model.resume_all()
    model.rolled_back_by_hand(name="a")
    model.all_credentials_are_lost(first="mq", gap=2)
    model.time_passes(times=10)
    assert len(model.look().versions_of("default", "db")[0].leased.earlier_losses) == 2
    model.teardown()


def _paused_by_losses(**more: object) -> LeasedModel:
    model = at_rest(["rollback", "pause"], crashes=True, **more)
    model.somebody_keeps_revoking("db", 3, 12)
    assert Reason.LEASE_UNSTABLE in {hold.reason for hold in model.plan.holds}
    return model


def _newest_is_valid(model: LeasedModel) -> bool:
    return model.is_valid(model.look().versions_of("default", "db")[0])


@pytest.mark.parametrize("kind", ["dynamic", "static"])
def test_services_recover_by_themselves_after_any_number_of_losses(kind: str) -> None:
    model = _paused_by_losses(kind=kind)
    model.somebody_keeps_revoking("db", 6, 15)
    model.seconds_pass(200)
    assert model.is_reported_synced("db")


def test_write_to_rotate_on_ends_the_pause() -> None:
    model = _paused_by_losses()
    model.somebody_asks_for_a_rotation()
    model.time_passes(1)
    assert _newest_is_valid(model)


def test_replacement_of_another_credential_of_the_service_ends_the_pause() -> None:
    model = _paused_by_losses()
    model.somebody_revokes("mq", 0, custody=False)
    model.time_passes(3)
    assert _newest_is_valid(model)


def test_replaced_losses_stay_in_the_status_and_keep_no_rotation_from_being_complete() -> None:
    model = _paused_by_losses()
    model.seconds_pass(100)
    (condition,) = (each for each in model.plan.conditions if each.name == "db")
    assert (condition.state, condition.reason) == (State.SYNCED, Reason.LEASE_UNSTABLE)
    assert current_outcome(condition).has_reached_all_tasks

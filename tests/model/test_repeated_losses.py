"""I17: repeated losses slow the bridge down, and never leave a service locked out."""

from __future__ import annotations

from tests.model.test_leased import LeasedModel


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
    model.teardown()

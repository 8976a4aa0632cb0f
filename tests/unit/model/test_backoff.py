"""The delay between attempts."""

from bridge.model.backoff import backoff_delay


def test_delay_doubles_up_to_the_maximum():
    assert [backoff_delay(failures, 5, 30) for failures in range(1, 6)] == [5, 10, 20, 30, 30]


def test_a_failure_that_lasts_for_weeks_does_not_overflow():
    assert backoff_delay(100_000, 0.1, 300) == 300

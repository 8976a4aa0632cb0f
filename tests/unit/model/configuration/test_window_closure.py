"""The longest time for which a rotation may have to wait for a window."""

import pytest

from bridge.model.configuration.window import Window, longest_seconds_without_window
from tests.support.builders import NOW


@pytest.mark.parametrize(
    ("windows", "hours"),
    [
        ([], 0),
        ([("00:00-24:00", "Europe/Berlin")], 0),
        ([("22:00-04:00", "UTC")], 18),
        ([("Mon-Fri 22:00-04:00", "UTC")], 66),
        ([("Sat 02:00-04:00", "UTC")], 166),
        ([("Sat 02:00-04:00", "Europe/Berlin")], 167),
        ([("Sat 02:00-09:00", "UTC"), ("Sat 03:00-04:00", "UTC")], 161),
        ([("Sat 02:00-04:00", "UTC"), ("Tue 02:00-04:00", "UTC")], 94),
        ([("00:00-12:00", "UTC"), ("21:00-09:00", "Asia/Tokyo")], 0),
    ],
)
def test_the_longest_closure_is_the_same_at_any_time(windows, hours):
    parsed = [Window.read(allow, zone) for allow, zone in windows]
    for hour in range(0, 168, 17):
        assert longest_seconds_without_window(parsed, NOW + hour * 3600) == hours * 3600

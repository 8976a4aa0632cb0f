"""A bridge that runs for years needs no more memory than on its first day."""

import pytest

from tests.bench.growth import MOST, growth

pytestmark = pytest.mark.delivery


def test_memory_does_not_grow_in_idle_cycles_or_rotations() -> None:
    idle, rolled = growth(60, 12)
    assert idle < MOST
    assert rolled < MOST

"""A service at 0 replicas leaves a certificate that has failed on another service."""

import pytest

from bridge.model.stored.marks import QuarantineCause
from tests.model.judges.trace import Trace
from tests.model.models.pair_models import Pairs
from tests.support.fakes import POISON


@pytest.mark.parametrize("has_way_back", [True, False])
def test_it_gets_the_next_pair_even_if_its_key_has_no_way_back(has_way_back):
    """``b`` has both halves. The next pair is written before the verdict, and waits at first."""
    model = Pairs()
    trace = Trace(model)
    model.begin(("pause",) * 3, (1, 0, 1), in_flight=3, everybody=False, lags=False, keep=2)
    model.cycles_come_to_rest()
    model.renewed("db", gap=0, kind=POISON, seconds=2)
    assert trace.latest.specs["b"] == {"db_v2", "key_v2"}
    if not has_way_back:
        model.destroyed("key", back=1)
    model.close_window(20)
    model.renewed("db", gap=0, kind="good", seconds=8)
    assert trace.latest.marks("db_v2") == {QuarantineCause.FAILURE}
    assert trace.latest.specs["b"] == ({"db_v1", "key_v1"} if has_way_back else {"db_v2", "key_v2"})
    model.configure_rollout(windows=())
    model.time_passes(8)
    assert trace.latest.specs["b"] == {"db_v3", "key_v3"}

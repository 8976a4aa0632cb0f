"""I7 in memory: a service keeps its place while its tasks fail, even if Swarm ignores that."""

import pytest

from tests.model.models.kv_model import Model
from tests.support.fakes import FIRST, LATE, POISON


@pytest.mark.parametrize("kind", ["good", POISON, FIRST, LATE])
@pytest.mark.parametrize("replicas", [1, 2, 3])
@pytest.mark.parametrize("action", ["continue", "rollback"])
def test_the_next_rollout_waits_until_all_tasks_have_run_for_the_monitor_period(
    action: str, replicas: int, kind: str
) -> None:
    """The model checks each update as it is sent; with ``continue``, Swarm ignores failures."""
    model = Model()
    model.begin(
        actions=(action,) * 3,
        replicas=(replicas,) * 3,
        in_flight=1,
        everybody=False,
        lags=False,
        keep=2,
    )
    model.seconds_pass(30)
    begun = sum(write.startswith("update") for write in model.swarm.writes)
    model.rotate("db", kind)
    model.seconds_pass(30)
    updates = sum(write.startswith("update") for write in model.swarm.writes) - begun
    assert updates == 2 if kind == "good" else updates >= 1

"""The whole bridge in memory, with several files and ``on_unchanged: skip``.

The checks use the bytes and labels of the Docker secrets, not the bridge's view of them.
"""

import pytest

from tests.model.harness.runs import in_batches, run, run_batch
from tests.model.models.files_model import Files


def test_a_stray_file_stays_while_vault_is_unreachable():
    """I9."""
    model = Files()
    settings = {"in_flight": 1, "everybody": False, "lags": False, "keep": 1, "skips": True}
    model.begin(actions=("pause",) * 3, replicas=(1, 1, 1), **settings)
    model.killed(after=2, done=False)
    assert model.look().files_without_a_version
    model.away(times=2)
    model.teardown()


@pytest.mark.parametrize("seed", range(8))
def test_a_few_random_examples(seed):
    run(Files, seed, steps=30)


@in_batches
def test_many_random_examples(batch):
    run_batch(Files, batch, examples=400, steps=40)

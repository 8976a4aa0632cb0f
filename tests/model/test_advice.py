"""The models with an operator who takes the advice of ``status`` after most steps."""

import pytest

from tests.model.harness.runs import in_batches, run, run_batch
from tests.model.models.advised_models import Advised, LeasedAdvised


@pytest.mark.parametrize("model", [Advised, LeasedAdvised])
@pytest.mark.parametrize("seed", range(4))
def test_a_few_random_examples(model: type, seed: int) -> None:
    run(model, seed, steps=25)


@in_batches
@pytest.mark.parametrize("model", [Advised, LeasedAdvised])
def test_many_random_examples(model: type, batch: int) -> None:
    run_batch(model, batch, examples=200, steps=30)

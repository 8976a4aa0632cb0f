"""The models with ``start_with_one``, and more places than one."""

from unittest.mock import patch

import pytest

from bridge.decide.rollout.scheduler import FirstServices
from tests.model.harness.runs import in_batches, run, run_batch
from tests.model.models.deploy_models import Deploys
from tests.model.models.files_model import Files
from tests.model.models.first_service import starting_with_one
from tests.model.models.kinds import Kinds
from tests.model.models.kv_model import Model
from tests.model.models.leased_model import LeasedModel

MODELS = [Model, Deploys, Files, Kinds, LeasedModel]


@pytest.mark.parametrize("model", MODELS)
def test_a_random_example(model):
    run(starting_with_one(model), 0, steps=20)


@in_batches
@pytest.mark.parametrize("model", MODELS)
def test_many_random_examples(model, batch):
    run_batch(starting_with_one(model), batch, examples=60, steps=30)


@pytest.mark.parametrize("lost", ["why_waiting", "add_update"])
def test_the_model_notices_a_second_service_that_does_not_wait(lost):
    model = starting_with_one(Model)()
    model.begin(("rollback",) * 3, (2, 2, 2), in_flight=3, everybody=False, lags=False, keep=2)
    model.cycles_come_to_rest()
    model.rotate("db", "good")
    fault = patch.object(FirstServices, lost, return_value=None)
    with fault, pytest.raises(AssertionError, match="still on its way"):
        model.seconds_pass(10)

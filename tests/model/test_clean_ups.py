"""The models with aliases, in which an operator removes all that Docker calls unused."""

import pytest

from tests.model.harness.runs import in_batches, run, run_batch
from tests.model.models.deploy_models import leased_on_the_alias, on_the_alias
from tests.model.models.tidy_models import TidyDeploys, TidyLeasedDeploys

MODELS = [TidyDeploys, TidyLeasedDeploys]


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("model", MODELS)
def test_a_few_random_examples(model, seed):
    run(model, seed, steps=25)


@in_batches
@pytest.mark.parametrize("model", MODELS)
def test_many_random_examples(model, batch):
    run_batch(model, batch, examples=100, steps=40)


def test_kv_secrets_on_the_alias_outlast_both_clean_ups():
    model = on_the_alias(TidyDeploys)
    model.secrets_are_cleaned_up(stopped=True)
    model.configs_are_cleaned_up(1)
    model.teardown()


@pytest.mark.parametrize("kind", ["dynamic", "static", "pipeline"])
def test_credentials_on_the_alias_outlast_both_clean_ups(kind):
    model = leased_on_the_alias(kind, TidyLeasedDeploys)
    model.secrets_are_cleaned_up(stopped=True)
    model.configs_are_cleaned_up(1)
    model.a_long_time_passes(130)
    model.teardown()

"""How many examples a model tries: always the same few, or many new ones in the long form."""

from __future__ import annotations

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis.stateful import RuleBasedStateMachine, run_state_machine_as_test

_PATIENT = settings(deadline=None, suppress_health_check=list(HealthCheck))
_BATCHES = 20

in_batches = pytest.mark.parametrize(
    "batch", [pytest.param(batch, marks=pytest.mark.acceptance) for batch in range(_BATCHES)]
)
"""Split a long form into tests that all processes share, and that each end within the time-out."""


def short_form(*, examples: int, steps: int) -> settings:
    """Return settings with which each run tries the same examples."""
    return settings(_PATIENT, max_examples=examples, stateful_step_count=steps, derandomize=True)


def run_batch(model: type[RuleBasedStateMachine], *, examples: int, steps: int) -> None:
    """Try one batch's share of so many random examples.

    One that fails is printed as it was found: they are too slow for Hypothesis to shrink. It is not
    stored, or every other batch would fail on it too.
    """
    batch = settings(
        _PATIENT,
        max_examples=examples // _BATCHES,
        stateful_step_count=steps,
        derandomize=False,
        database=None,
        phases=[Phase.generate],
    )
    run_state_machine_as_test(model, settings=batch)

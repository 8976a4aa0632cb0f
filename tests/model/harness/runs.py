"""Seeded runs of a model.

A seed gives the same steps whatever the bridge's code is, so two implementations can be compared
on it. Hypothesis cannot offer that: it draws constants from all imported modules.

``BRIDGE_MODEL_SEED=N`` begins the long form at a fresh seed. Such a run checks safety throughout,
and recovery once the faults have ended. Only fixed seeds have deadlines in the middle of faults.
``BRIDGE_MODEL_SHRINK=1`` removes the steps that a failure does not need before it is printed.
``BRIDGE_MODEL_SHARE=0.5`` plays half of the long form's examples.
"""

import os
import random
import traceback
from collections.abc import Callable, Sequence
from itertools import product
from typing import Any

import pytest

Script = list[tuple[str, dict[str, Any]]]
"""Names of a model's methods, each with its arguments; the first one is ``begin``."""

EITHER = (False, True)
_BATCHES = 20
_SUSPEND = "deadlines_are_suspended"

in_batches = pytest.mark.parametrize(
    "batch", [pytest.param(batch, marks=pytest.mark.acceptance) for batch in range(_BATCHES)]
)
"""Splits a long form into tests that the processes share, each within the timeout."""


def step[F: Callable[..., None]](**choices: Sequence[Any]) -> Callable[[F], F]:
    """Mark a method as a step of a model, with the values that each argument may take."""

    def mark(method: F) -> F:
        vars(method)["choices"] = choices
        return method

    return mark


def tuples(values: Sequence[Any], size: int) -> list[tuple[Any, ...]]:
    """Return all tuples of ``size`` values."""
    return list(product(values, repeat=size))


def script_of(model: type, seed: int, steps: int) -> Script:
    """Draw a script. It uses only some kinds of steps, so that these often meet.

    A model may name inherited steps that it does not take in ``left_out``.
    """
    generator = random.Random(seed)
    members = (member for base in model.__mro__[::-1] for member in vars(base).items())
    choices = {name: member.choices for name, member in members if hasattr(member, "choices")}
    kinds = sorted(choices.keys() - {"begin", *getattr(model, "left_out", ())})
    kinds = generator.sample(kinds, generator.randint(len(kinds) // 4, len(kinds)))
    kinds += ["time_passes"] * (len(kinds) // 6)
    return [
        (name, {key: generator.choice(values) for key, values in choices[name].items()})
        for name in ("begin", *generator.choices(kinds, k=steps))
    ]


def failure_of(model: type, script: Script) -> AssertionError | None:
    """Play a script to its end; return the promise that was broken, if any."""
    instance = model()
    try:
        for name, arguments in script:
            getattr(instance, name)(**arguments)
        instance.teardown()
    except AssertionError as error:
        return error
    return None


def shrunk(model: type, script: Script, error: AssertionError) -> Script:
    """Return the script without the steps that it does not need to fail at the same assertion."""
    size = len(script)
    preamble = sum(name in ("begin", _SUSPEND) for name, _ in script)
    while size := size // 2:
        for end in range(len(script), preamble, -size):
            shorter = script[: max(preamble, end - size)] + script[end:]
            failure = failure_of(model, shorter)
            if failure and _failing_line(failure) == _failing_line(error):
                script = shorter
    return script


def _failing_line(error: AssertionError) -> int | None:
    return traceback.extract_tb(error.__traceback__)[-1].lineno


def as_python(model: type, script: Script) -> str:
    """Return a script as the body of a test."""
    calls = (
        f"model.{name}({', '.join(f'{key}={value!r}' for key, value in arguments.items())})"
        for name, arguments in script
    )
    return "\n".join((f"model = {model.__name__}()", *calls, "model.teardown()"))


def run(model: type, seed: int, *, steps: int, is_fresh: bool = False) -> None:
    """Play the script of a seed; a failure prints it."""
    script = script_of(model, seed, steps)
    if is_fresh and hasattr(model, _SUSPEND):
        script.insert(1, (_SUSPEND, {}))
    error = failure_of(model, script)
    if error:
        if os.environ.get("BRIDGE_MODEL_SHRINK"):
            script = shrunk(model, script, error)
        error.add_note(f"# seed {seed}\n{as_python(model, script)}")
        raise error


def run_batch(model: type, batch: int, *, examples: int, steps: int) -> None:
    """Play one batch's share of ``examples`` seeds."""
    first = int(os.environ.get("BRIDGE_MODEL_SEED", "100"))
    share = float(os.environ.get("BRIDGE_MODEL_SHARE", "1"))
    for seed in range(first + batch, first + round(examples * share), _BATCHES):
        run(model, seed, steps=steps, is_fresh="BRIDGE_MODEL_SEED" in os.environ)

"""Every call that a release accepted binds its arguments to the same parameters today."""

import inspect
from pathlib import Path

import pytest

from tests.compatibility.parameters import as_text, breaks, broken_calls, from_text

RECORDS = sorted((Path(__file__).parent / "releases").glob("*/parameters.txt"))


def test_released_parameters_keep_their_names_kinds_and_order():
    """A new parameter needs a default, and comes last or is keyword-only."""
    lines = {line for record in RECORDS for line in record.read_text().splitlines()}
    assert lines
    assert [problem for line in sorted(lines) for problem in broken_calls(line)] == []


def test_a_signature_survives_its_text():
    def example(a, /, b, c=1, *rest, d, e=2, **more): ...

    text = as_text(inspect.signature(example).parameters.values())
    assert text == "(a, /, b, c=, *rest, d, e=, **more)"
    assert as_text(from_text(text)) == text


@pytest.mark.parametrize(
    ("released", "present"),
    [
        ("(a)", "(b)"),
        ("(a, b)", "(b, a)"),
        ("(a, b=)", "(a)"),
        ("(a, b=)", "(a, b)"),
        ("(a, b=)", "(a, c=, b=)"),
        ("(a, b)", "(a, *, b)"),
        ("(a)", "(a, /)"),
        ("(a)", "(a, b)"),
        ("(a)", "(a, *, b)"),
        ("(*, a)", "(*, b=)"),
        ("(a, *rest)", "(a, b=, *rest)"),
        ("(**more)", "()"),
    ],
)
def test_a_change_that_breaks_a_call_is_found(released, present):
    assert list(breaks(from_text(released), from_text(present)))


@pytest.mark.parametrize(
    ("released", "present"),
    [
        ("(a)", "(a, b=, *, c=)"),
        ("(a)", "(a=)"),
        ("(a, /)", "(b)"),
        ("(*, a, b)", "(b, *, a)"),
        ("(*rest, **more)", "(*args, **kwargs)"),
    ],
)
def test_a_change_that_keeps_all_calls_passes(released, present):
    assert list(breaks(from_text(released), from_text(present))) == []

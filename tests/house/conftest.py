"""Prints the code's measures after every run of the house tests, also when they pass."""

from collections.abc import Callable

import pytest

Measure = Callable[[str, float, float], None]

_LINES = pytest.StashKey[list[str]]()


@pytest.fixture
def measure(pytestconfig: pytest.Config) -> Measure:
    """Record a measured value and its limit, for the summary of the run."""
    lines = pytestconfig.stash.setdefault(_LINES, [])

    def note(subject: str, value: float, ceiling: float) -> None:
        lines.append(f"{value:>5g} of {ceiling:g}  {subject}")

    return note


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    """Show the measures."""
    lines = config.stash.get(_LINES, [])
    if lines:
        terminalreporter.section("the code's measures")
        for line in sorted(lines):
            terminalreporter.write_line(line)

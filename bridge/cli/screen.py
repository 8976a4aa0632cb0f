"""Shows rollouts on a terminal, with a live line for each service."""

import time
from collections.abc import Callable

from rich.live import Live
from rich.text import Text

from bridge.config import Configuration
from bridge.decide.status.advice_facts import settings_already_configured
from bridge.decide.status.progress import LiveProgress, updated_progress
from bridge.encode.console import TextConsole
from bridge.model.advice.step import Setting
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import CycleReport
from bridge.report.terminal.live_lines import live_lines, name_column_width, roll_line
from bridge.report.terminal.rows import DONE, HELD, print_wrapped

REFRESHES_PER_SECOND = 2.0
"""Refreshes per second; the elapsed times keep counting between cycles."""


class Screen:
    """Follows the cycles of a loop, and shows them on stderr. Serves as sink and as log stream.

    It sends no requests, and shows only the cycles' reports. The cursor stays visible, so the
    terminal needs no restoring, however the command exits.

    Args:
        live: Whether to show anything; otherwise it only tracks the progress.
        first: The waiting message until the first cycle finishes; empty for none.
        only: Name of the one secret to show; empty for all.

    Attributes:
        live: Whether it shows anything.
        progress: The rollouts in progress after the latest cycle.
        conditions: The state of each secret after the latest cycle that had a plan.
        kinds: The source type of each configured secret, by name.
        configured: The settings that each of them has already, and that no step should advise.
        is_stopping: Returns whether a stop was requested, which may take some seconds.
    """

    name = "terminal"

    def __init__(self, *, live: bool, first: str = "", only: str = "") -> None:
        self.live = live
        self.progress = LiveProgress()
        self.conditions: tuple[Condition, ...] = ()
        self.kinds: dict[str, str] = {}
        self.configured: dict[str, tuple[Setting, ...]] = {}
        self.is_stopping: Callable[[], bool] = lambda: False
        self._waiting_for = first
        self._only = only
        self._instance = ""
        self._console = TextConsole(stderr=True)
        self._live_display: Live | None = None
        self._has_printed = False

    def configure(self, configuration: Configuration) -> None:
        """Take the instance and the source types from a configuration."""
        self._instance = configuration.desired.instance
        self.kinds.clear()
        self.configured.clear()
        for secret in configuration.desired.secrets:
            self.kinds[secret.name] = secret.kind
            self.configured[secret.name] = tuple(settings_already_configured(secret))
        self._refresh()

    def set_waiting_message(self, text: str) -> None:
        """Set the message that is shown while no service is being rolled."""
        self._waiting_for = text
        self._refresh()

    def publish(self, report: CycleReport) -> None:
        """Show the state after a cycle. Each finished rollout gets a permanent line."""
        if self.progress.mirrored is None:
            self._waiting_for = ""
        self.conditions = report.plan.conditions if report.plan else self.conditions
        before, self.progress = (
            self.progress,
            updated_progress(self.progress, report, self._instance, self._only),
        )
        self._refresh()
        if not self.live:
            return
        width = self._console.width
        if self.progress.leader != before.leader:
            leader = (
                f"The bridge on {self.progress.leader}" if self.progress.leader else "This bridge"
            )
            self._print_permanent_line(Text(f"{leader} leads.", style="dim"))
        for name in self.progress.created:
            self._print_permanent_line(Text.assemble(("+", DONE), f" {name}"))
        for roll in self.progress.finished:
            self._print_permanent_line(
                roll_line(roll, report.at, name_column_width(self.progress, width))
            )

    def close(self) -> None:
        """Remove the live lines, and print a blank line below the permanent ones."""
        self._stop_live_display()
        if self._has_printed:
            self._print_permanent_line(Text())
            self._has_printed = False

    def _stop_live_display(self) -> None:
        if self._live_display:
            self._live_display.stop()
            self._live_display = None

    def print_closing_message(self, text: str) -> None:
        """Print the command's closing message, also without a terminal."""
        if self._console.is_terminal:
            self._console.print()
        print_wrapped(text, self._console)

    def write(self, text: str) -> None:
        """Print a log line above the live lines."""
        if text.strip():
            line = Text(text.rstrip("\n"))
            line.stylize(HELD if text.startswith("!") else "", 0, 1)
            self._print_permanent_line(line, whole=True)

    def flush(self) -> None:
        """Do nothing: each line is written at once."""

    def _print_permanent_line(self, line: Text, *, whole: bool = False) -> None:
        """Print a permanent line.

        Args:
            whole: Whether to leave wrapping to the terminal, since it may contain a command to
                copy.
        """
        self._console.print(line, soft_wrap=whole)
        self._has_printed = True

    def _refresh(self) -> None:
        """Start, refresh or stop the live lines, which exist only while work is in progress."""
        if not self.live:
            return
        progress = self.progress
        if not (
            progress.rolls
            or progress.turns
            or progress.waits
            or progress.error
            or self._waiting_for
        ):
            self._stop_live_display()
        elif self._live_display:
            self._live_display.refresh()
        else:
            self._live_display = Live(
                console=self._console,
                get_renderable=self._render,
                refresh_per_second=REFRESHES_PER_SECOND,
                transient=True,
                redirect_stdout=False,
                redirect_stderr=False,
            )
            self._live_display.start(refresh=True)
            self._console.show_cursor(show=True)

    def _render(self) -> Text:
        width, height = self._console.size
        waiting_for = (
            "Exiting after the current request" if self.is_stopping() else self._waiting_for
        )
        if waiting_for and (self.is_stopping() or not self.progress.rolls):
            return Text(f"… {waiting_for}", style="dim")
        return live_lines(self.progress, time.time(), width, height)

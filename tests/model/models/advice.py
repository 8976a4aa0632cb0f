"""An operator who does what ``status`` says: each advised command must be accepted, and work."""

import re
import shlex

from bridge.model.cycle.conditions import Condition
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from bridge.report.status.messages import message_and_step_lines
from bridge.report.status.pending import plan_as_shown_by_status
from tests.model.harness.runs import step
from tests.model.judges.promises import Promises

_COMMAND = re.compile(r"`vault-bridge ((?:approve|resume|resync|retry|rollback|rotate)\b[^`]*)`")
_CYCLES = 4
"""Cycles within which a command has its effect."""


class TakesAdvice(Promises):
    """The step that takes advice, for a model with an ``operator``.

    Attributes:
        advice_taken: The commands that were run so far.
    """

    operator: Operator

    def __init__(self) -> None:
        super().__init__()
        self.advice_taken: list[str] = []

    def an_advised_command_is_accepted(self, words: list[str]) -> None:
        """Record a command, where the model keeps track of what operators have asked for."""

    @step(choice=range(12))
    def the_advice_is_taken(self, choice: int) -> None:
        """Run one of the commands that ``status`` prints, once the bridge has nothing to write."""
        self.cycle()
        plan = self.cycle()
        if plan.chains:
            return
        shown = plan_as_shown_by_status(plan, self.look().operator_requests, "manager")
        advised = [
            (condition, command, text)
            for condition in shown.conditions
            for text in ["\n".join(message_and_step_lines(condition, holds=plan.holds))]
            for command in dict.fromkeys(_COMMAND.findall(text))
            if not command.endswith("--to N")
        ]
        if advised:
            self._take(*advised[choice % len(advised)])

    def _take(self, condition: Condition, command: str, text: str) -> None:
        assert text.count("To do") <= 1, text
        before = self._state_of(condition.name)
        self._run_command(command, text)
        if condition.pause is not None and not command.startswith("resume"):
            resume = f"resume {condition.pause}".strip()
            assert f"`vault-bridge {resume}`" in text, text
            self._run_command(resume, text)
        states = []
        for _ in range(_CYCLES):
            if self.plan.doubtful:
                self.tick()  # nothing is issued before the second lookup, which comes after a pause
            self.cycle()
            states.append(self._state_of(condition.name))
        if self.deadlines_from <= self.clock():
            has_effect = any(state != before for state in states)
            assert has_effect, f"`{command}` changes nothing:\n{text}"

    def _run_command(self, command: str, text: str) -> None:
        words = shlex.split(command)
        do, name = words[0], words[1] if words[1:] else ""
        operator = self.operator
        try:
            if do == "rollback":
                to = words[-1] if "--to" in words else None
                operator.rollback(name, int(to) if to and to.isdecimal() else to, "")
            elif do == "rotate":
                operator.rotate(name, "", at_once=False, first="--revoke-first" in words)
            elif do == "approve":
                waves, windows = "--all-waves" in words, "--outside-windows" in words
                operator.approve(name, "", all_waves=waves, outside_windows=windows)
            else:
                getattr(operator, do)(name, "")
        except RequestRefused as error:
            raise AssertionError(f"`{command}` is refused: {error}\n{text}") from None
        self.advice_taken.append(command)
        self.an_advised_command_is_accepted(words)

    def _state_of(self, name: str) -> object:
        """Return what a command can change; its own stored request does not count."""
        view = self.look()
        versions = [
            (version.id, version.quarantines, version.blocks, version.records, version.allowed)
            for version in view.versions_of("default", name)
        ]
        assert self.plan
        holds = {hold.reason for hold in self.plan.holds if hold.secret == name}
        return versions, holds, dict(view.pauses)

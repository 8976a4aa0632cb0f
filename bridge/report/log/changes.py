"""Logs the states of secrets, holds, leadership and failing cycles: one line for each change.

A change of many secrets at once, as when Vault becomes unavailable, is one line.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from bridge.errors import SwarmError
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.memory import Outcome
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import VAULT_UNAVAILABLE, Reason, State
from bridge.model.reporting.events import Event
from bridge.model.swarm.view import group_by_key
from bridge.model.text.times import timestamp
from bridge.runtime.logs import Log, describe_traceback

MAX_SIMILAR_LINES = 5
"""Maximum number of similar log lines in a cycle. More are replaced by one line with a count.

Holds that an unavailable Vault causes are summarized as soon as there are two.
"""

_WARNINGS = {
    Reason.FORCED_BY_EXPIRY: Event.FORCED,
    Reason.FIELDS_SHARED: Event.FIELDS_SHARED,
    Reason.TEMPLATING_ENDS: Event.TEMPLATING_ENDS,
    Reason.OVERDUE: Event.OVERDUE,
}

_TRANSIENT = frozenset((Reason.GOING_BACK, Reason.LOOKING_AGAIN))
"""Reasons that leave the logged state unchanged.

A secret that is being rolled back still counts as failed, until it is rolled to a newer version.
While Vault is being read nothing rolls, so only the result of the read is worth a line.
"""


_Key = tuple[str, str, str]
"""The secret, service and reason of a hold or a warning."""


class StateLog:
    """Logs each change of a secret's state, holds or warnings from one cycle to the next.

    Args:
        log: A structlog logger.
    """

    def __init__(self, log: Log) -> None:
        self._log = log
        self._states: dict[str, tuple[str, str]] = {}
        self._logged: dict[str, Condition] = {}
        self._held: set[_Key] = set()
        self._warned: set[_Key] = set()
        self._rotations: dict[str, str] = {}

    def mark_as_logged(self, outcome: Outcome) -> None:
        """If an action for a secret was refused, remember that the refusal has been logged.

        The next plan holds the secret for the same reason. That hold then gets no second log line.
        """
        if outcome.verdict and (secret := getattr(outcome.action, "secret", "")):
            self._held.add((secret, "", str(outcome.verdict.reason)))

    def log_changes(self, plan: Plan) -> None:
        """Log the states, holds and warnings that have changed since the previous plan.

        If a secret is ``Held`` for the same reason as one of its holds, only the hold is logged.
        """
        self._rotations = {c.name: c.rotation for c in plan.conditions if c.rotation}
        holds = {(h.secret, h.service, str(h.reason)): h for h in plan.holds if not h.waits}
        self._log_states(plan.conditions, {(secret, reason) for secret, _, reason in holds})
        self._forget_removed_secrets(plan.conditions)
        warnings = {
            (n.secret, n.service, str(n.reason)): n for n in plan.notices if n.reason in _WARNINGS
        }
        self._log_new(warnings, self._warned, _WARNINGS)
        self._warned = set(warnings)
        self._log_new(holds, self._held, {})
        refused = {(name, str(refusal.reason)) for name, refusal in plan.refusals.items()}
        # A refused request that is being retried keeps its hold until the retry has a result.
        retrying = {key for key in self._held if (key[0], key[2]) in refused}
        lifted = [
            {"event": Event.NO_LONGER_HELD, "reason": reason, **self._fields(secret, service)}
            for secret, service, reason in sorted(self._held - holds.keys() - retrying)
        ]
        _log_each_or_count(self._log.info, lifted)
        self._held = set(holds) | retrying

    def _forget_removed_secrets(self, conditions: Collection[Condition]) -> None:
        """Drop the remembered state of secrets that no longer exist.

        Otherwise a tree whose paths come and go would leak memory.
        """
        if len(self._logged) <= len(conditions):
            return
        for name in self._logged.keys() - {condition.name for condition in conditions}:
            del self._logged[name]
            self._states.pop(name, None)

    def _fields(self, secret: str, service: str = "") -> dict[str, str]:
        fields = {"secret": secret, "service": service, "rotation": self._rotations.get(secret, "")}
        return {key: value for key, value in fields.items() if value}

    def _log_new(
        self, holds: Mapping[_Key, Hold], logged: Collection[_Key], events: Mapping[Reason, Event]
    ) -> None:
        """Log each hold or warning that is not ``logged`` yet, by default as ``HELD``."""
        lines = [
            {
                "event": events.get(hold.reason, Event.HELD),
                "reason": str(hold.reason),
                "message": hold.message,
                **self._fields(hold.secret, hold.service),
            }
            for key, hold in holds.items()
            if key not in logged
        ]
        _log_each_or_count(self._log.warning, lines, also_in_count="message")

    def _log_states(
        self, conditions: Iterable[Condition], holds: Collection[tuple[str, str]]
    ) -> None:
        lines = []
        for condition in conditions:
            if self._logged.get(condition.name) is condition:
                continue  # the cycle has reused the condition, so nothing has changed
            has_hold = (condition.name, condition.reason) in holds or (
                "",
                condition.reason,
            ) in holds
            if condition.state == State.HELD and has_hold:
                continue  # keep the logged state: the hold and its lifting get their own lines
            self._logged[condition.name] = condition
            rolling = condition.state == State.ROLLING
            state = (str(condition.state), "" if rolling else str(condition.reason))
            if condition.reason not in _TRANSIENT and self._states.get(condition.name) != state:
                self._states[condition.name] = state
                lines.append(
                    {
                        "event": Event.STATE,
                        "state": str(condition.state),
                        "reason": str(condition.reason),
                        "vault_version": condition.vault_version,
                        "running_version": condition.running_version,
                        **self._fields(condition.name),
                        **({"message": condition.message} if condition.message else {}),
                    }
                )
        _log_each_or_count(self._log.info, lines, also_in_count="state")


def _log_each_or_count(
    log: Callable[..., object], lines: Iterable[Mapping[str, Any]], also_in_count: str = ""
) -> None:
    """Log lines, given by their fields. Many with one state and reason become one with a count."""
    alike = group_by_key(((line.get("state", ""), line["reason"]), line) for line in lines)
    for (state, reason), group in sorted(alike.items()):
        if len(group) > (1 if reason in VAULT_UNAVAILABLE and not state else MAX_SIMILAR_LINES):
            shared = {k: v for k, v in group[0].items() if k in ("event", "reason", also_in_count)}
            log(**shared, count=len(group))
        else:
            for line in group:
                log(**line)


class LifecycleLog:
    """Logs changes of leadership, and failing cycles.

    Args:
        log: A structlog logger.
    """

    def __init__(self, log: Log) -> None:
        self._log = log
        self._error_type: type[Exception] | None = None

    def log_leadership(self, leader: str, *, leads: bool) -> None:
        """Log that this bridge now leads, or that it stands by while the host ``leader`` leads."""
        if leads:
            self._log.info(Event.LEADS)
        elif leader:
            self._log.info(Event.STANDS_BY, leader=leader)

    def log_cancelled_cycle(self, error: Exception) -> None:
        """Log that a cycle was cancelled."""
        self._log.warning(Event.CYCLE_CANCELLED, message=str(error))

    def log_cycle_error(self, error: Exception) -> str:
        """Log why a cycle failed, unless the previous cycle failed with the same type of error.

        Returns:
            The error message, which contains no secret value.
        """
        is_swarm_error = isinstance(error, SwarmError)
        message = str(error) if is_swarm_error else f"unexpected error: {describe_traceback(error)}"
        error_type = SwarmError if is_swarm_error else type(error)
        if self._error_type == error_type:
            return message
        self._error_type = error_type
        if is_swarm_error:
            self._log.warning(Event.SWARM_UNREACHABLE, message=message)
        else:
            self._log.error(Event.CYCLE_FAILED, error=describe_traceback(error))
        return message

    def log_token_expiry(self, at: float) -> None:
        """Warn that the Vault token in the bridge's token file expires at the time ``at``.

        The token cannot be renewed beyond its maximum TTL, so an operator must replace it.
        """
        message = f"the bridge's token expires at {timestamp(at)}: put a fresh one into its file"
        self._log.warning(Event.TOKEN_ENDING, message=message)

    def record_successful_cycle(self) -> None:
        """Record a successful cycle, and log the recovery if the previous one failed."""
        if self._error_type is not None:
            self._log.info(Event.CYCLES_RESUMED)
        self._error_type = None

"""Formats log lines as sentences for a terminal, omitting those that the command shows anyway."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bridge import encode
from bridge.model.advice.step import Setting
from bridge.model.reasons import Reason
from bridge.model.reporting.events import COMMON_FIELDS, EVENTS, Event
from bridge.report.next_step import remedy

_IN_LIVE_LINES = frozenset(
    (Event.ROLLING_BACK, Event.LEADS, Event.STANDS_BY, Event.SWARM_UNREACHABLE, Event.AUDIT)
)
"""Events that are not printed, because the live progress display shows them."""

_IN_TABLE = frozenset(
    (Event.HELD, Event.NO_LONGER_HELD, Event.REFUSED, Event.SET_ASIDE, Event.OVERDUE)
)
"""Events that the command's final table shows, with their remedies."""

_NOTABLE = frozenset(
    (
        Event.STARTED,
        Event.NO_LONGER_HELD,
        Event.WISH_DONE,
        Event.CONFIGURATION_RELOADED,
        Event.CYCLES_RESUMED,
        Event.HTTP_LISTENING,
        Event.AUDIT_WRITABLE,
        Event.NOTIFICATIONS_RESUMED,
    )
)
"""Info events that are printed. All other info events are steps of a rotation."""

_WITH_REMEDY = (Event.HELD, Event.SET_ASIDE, Event.REFUSED)
"""Events that require an operator to act."""

_OMITTED_FIELDS = frozenset(COMMON_FIELDS) | {
    *("rotation", "docker_secret", "secret", "service", "version", "former"),
    *("reason", "message", "wanted", "state", "vault_version", "running_version"),
}
"""Fields that the sentence already contains, or that only programs need."""

_Configured = Mapping[str, Sequence[Setting]]


def brief_formatter(
    kinds: Mapping[str, str], *, table: bool, configured: _Configured | None = None
) -> Callable[[Mapping[str, Any]], str]:
    """Return a formatter that turns a log line into a sentence, or into "" to suppress it.

    A sentence that equals the previous sentence about the same secret is suppressed. If a database
    refuses a credential on each attempt, for example, that is shown only once.

    Args:
        kinds: Source type by secret name, see ``DesiredSecret.kind``.
        table: Whether the command ends by printing a table of all secrets. Events that this table
            shows are then suppressed.
        configured: The configuration keys that are already set, by secret name, so that the advice
            does not suggest adding them.
    """
    hidden = _IN_LIVE_LINES | _IN_TABLE if table else _IN_LIVE_LINES
    last_by_secret: dict[str, str] = {}

    def write(line: Mapping[str, Any]) -> str:
        event = Event(line["event"])
        is_unhealthy = event == Event.STATE and line.get("reason") == Reason.SERVICE_UNHEALTHY
        is_notable = event in _NOTABLE or (is_unhealthy and not table)
        quiet = line["level"] == "info" and not is_notable
        if quiet or event in hidden:
            return ""
        text, secret = (
            _log_line_as_sentence(event, line, kinds, configured or {}),
            str(line.get("secret", "")),
        )
        is_repeat = bool(secret) and last_by_secret.get(secret) == text
        last_by_secret[secret] = text
        return "" if is_repeat else text

    return write


def _log_line_as_sentence(
    event: Event, line: Mapping[str, Any], kinds: Mapping[str, str], configured: _Configured
) -> str:
    subject = " on ".join(str(line[key]) for key in ("secret", "service") if line.get(key))
    message = str(line.get("message") or EVENTS[event].meaning)
    message = f"{subject}: {message}" if subject else f"{message[:1].upper()}{message[1:]}"
    details = [str(line["reason"])] if line.get("reason") else []
    details += [f"{key} {line[key]}" for key in line if key not in _OMITTED_FIELDS]
    mark = "" if line["level"] == "info" else "! "
    sentence = encode.line(f"{mark}{message}" + (f" ({', '.join(details)})" if details else ""))
    advice = ""
    if event in _WITH_REMEDY and line.get("secret"):
        reason, name = Reason(line["reason"]), str(line["secret"])
        service, settings = str(line.get("service", "")), configured.get(name, ())
        advice = remedy(reason, name, service, kind=kinds.get(name, ""), configured=settings)
    return f"{sentence}\n  To do: {advice}" if advice else sentence

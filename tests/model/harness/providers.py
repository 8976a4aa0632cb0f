"""The servers that prechecks ask, in memory, and the judge of their accounts."""

from collections import Counter
from concurrent.futures import Future
from contextlib import contextmanager
from enum import StrEnum
from unittest.mock import patch

from bridge.model.configuration.probe import PrecheckFailure


class Mode(StrEnum):
    SOUND = "sound"
    LOCKS = "locks accounts"
    ACCEPTS_ALL = "accepts everything"
    REFUSES_ALL = "refuses everything"
    AWAY = "away"


class Providers:
    """Each precheck's host is a provider with one account.

    Attributes:
        accepted: The values that work in tasks, whatever the bridge is told.
        modes: How each host answers the bridge; soundly by default.
        locked: The hosts that have locked their account after two refusals in a row.
        violations: Each refusal that followed another with no write or `retry` in between. The
            one exception is the value in use, as the control of a first refusal.
    """

    def __init__(self, values_in_use):
        self._values_in_use = values_in_use
        self._may_have_control = set()
        self.accepted, self.modes, self.locked = set(), {}, set()
        self.violations = []
        self._in_a_row, self._unasked = Counter(), {}

    def somebody_asks(self):
        """A write or `retry` allows each account one more refused login."""
        self._unasked.clear()

    def try_value(self, precheck, fields):
        host, value = precheck.host, fields[precheck.password_field]
        mode = self.modes.get(host, Mode.SOUND)
        if mode == Mode.AWAY:
            return PrecheckFailure("it cannot be reached", is_refusal=False)
        is_open = mode != Mode.REFUSES_ALL and host not in self.locked
        if is_open and (value in self.accepted or mode == Mode.ACCEPTS_ALL):
            self._in_a_row[host] = 0
            self._unasked.pop(host, None)
            return None

        # The control of a refusal cannot be known to fail before it is tried.
        is_control = host in self._may_have_control and value in self._values_in_use()
        self._may_have_control.discard(host)
        if host not in self._unasked:
            self._may_have_control.add(host)
        elif not is_control:
            self.violations.append(f"{host} ({mode}) refused {self._unasked[host]}, then {value}")
        self._unasked[host] = value
        self._in_a_row[host] += 1
        if mode == Mode.LOCKS and self._in_a_row[host] > 1:
            self.locked.add(host)
        return PrecheckFailure("it is refused", is_refusal=True)

    @contextmanager
    def answering(self):
        """Answer the bridge's tries within its cycle."""
        self._may_have_control.clear()
        with answered_by(self.try_value):
            yield


@contextmanager
def answered_by(try_value, start=None):
    """Let a function answer the bridge's tries, by default within the cycle that starts them."""
    with (
        patch("bridge.servers.prechecks.try_value", try_value),
        patch("bridge.servers.runner.start_in_thread", start or _at_once),
        patch("bridge.apply.watched_values.CONFIRM_AFTER", 0.0),
    ):
        yield


@contextmanager
def refusing_only_typos():
    """Let each precheck pass, unless a field begins with `typo` or is spoilt."""

    def try_value(precheck, fields):
        is_typo = any(fields.get(name, "").startswith("typo") for name in precheck.fields)
        return PrecheckFailure("db refuses it", is_refusal=True) if is_typo else None

    with answered_by(try_value), patch("bridge.model.logins._spoilt", lambda _: "typo, spoilt"):
        yield


def _at_once(call):
    result = Future()
    result.set_result(call())
    return result

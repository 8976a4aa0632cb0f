"""A secret with a precheck, and its server in memory."""

from concurrent.futures import Future
from contextlib import contextmanager
from dataclasses import replace
from inspect import stack
from unittest.mock import patch

from bridge.decide.status.answer import current_outcome
from bridge.model.configuration.probe import Engine, Precheck, PrecheckFailure
from bridge.model.reasons import Reason, State
from tests.model.harness.operated import Operated, entry
from tests.model.harness.providers import answered_by

PRECHECK = Precheck(engine=Engine.REDIS, host="db", port=6379, user_field="", password_field="pw")
SPOILT = "spoilt"


class Server:
    """Refuses a spoilt copy and the passwords that begin with `typo`, unless it is away or hangs.

    Attributes:
        tries: The new values that it was asked about, without the controls.
        logins: All values that it was asked about.
        refused_in_a_row: For each of the answers, how many up to it were refusals.
    """

    def __init__(self):
        self.is_away = self.hangs = self.accepts_all = self.trusts = False
        self.revoked, self.hangs_up_on = set(), set()
        self.tries, self.logins, self.refused_in_a_row = [], [], [0]
        self._is_control = False

    def start(self, call):
        result = Future()
        if not self.hangs:
            # The bridge also tries values that it has mirrored.
            self._is_control = not any(f.function == "labels_or_outcome" for f in stack(0))
            result.set_result(call())
        return result

    def try_value(self, precheck, fields):
        value = fields.get(precheck.password_field)
        if self.is_away or value in self.hangs_up_on:
            return PrecheckFailure("it cannot be reached", is_refusal=False)
        self.logins.append(value)
        if not self._is_control:
            self.tries.append(value)
        self._is_control = True
        is_typo = value.startswith("typo") and not self.accepts_all
        is_wrong = (is_typo or value == SPOILT or value in self.revoked) and not self.trusts
        self.refused_in_a_row.append(self.refused_in_a_row[-1] + 1 if is_wrong else 0)
        return PrecheckFailure("db refuses it", is_refusal=True) if is_wrong else None


@contextmanager
def serving():
    server = Server()
    with (
        answered_by(server.try_value, server.start),
        patch("bridge.model.logins._spoilt", lambda _value: SPOILT),
    ):
        yield server


class Checked(Operated):
    """``api`` has the password ``pw`` of the path ``db``, and perhaps further secrets."""

    def __init__(self, *more, first="p1", content=None, precheck=PRECHECK, share=tuple, **paths):
        secret = replace(entry("pw", "db", **(content or {})), prechecks=(precheck,))
        super().__init__(*share([secret, *more]), db={"pw": first, "user": "u1"}, **paths)

    def settle(self):
        self.seconds_pass(30, rest=6)

    def reconfigure(self, prechecks=(PRECHECK,), **content):
        secret = self.desired.secrets[0]
        content = replace(secret.content, **content)
        self.configure(secrets=(replace(secret, content=content, prechecks=prechecks),))
        self.restart()

    def read_another_field(self, name):
        self.reconfigure((replace(PRECHECK, password_field=name),), field=name)

    @property
    def is_tested(self):
        return current_outcome(self.condition("pw")).tested

    @property
    def held(self):
        condition = self.condition("pw")
        return (condition.state, condition.reason) == (State.HELD, Reason.PRECHECK_FAILED)

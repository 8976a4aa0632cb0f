"""The label that records which requests in the path ``vault.requests`` have been answered.

The label also holds the latest answers. It changes in the same write as the labels that a request
sets, so each request takes effect exactly once.
"""

import json
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum

from bridge.errors import PARSE_ERRORS
from bridge.model.text.times import parse_nanoseconds, parse_seconds
from bridge.model.versions.labels import PREFIX

VAULT_REQUESTS = f"{PREFIX}vault-requests"

KEPT_ANSWERS = 10
"""The number of latest answers to keep. By default, Vault keeps as many versions of a path."""

MAX_OLD_FAILED_ANSWERS = 5
OLD_ANSWER_SECONDS = 86400.0
"""How many older answers are kept that are not ``done``, and for how many seconds.

Otherwise a burst of requests would hide that some of them have had no effect.
"""


class RequestResult(StrEnum):
    """The outcome of an operator's request that was written to Vault."""

    DONE = "done"
    REFUSED = "refused"
    SKIPPED = "skipped"  # it was not read


@dataclass(frozen=True, kw_only=True, slots=True)
class RequestAnswer:
    """The bridge's answer to a request that an operator wrote to the path ``vault.requests``.

    Each version of that path is one request. The answer never quotes a field that the bridge did
    not understand.

    Attributes:
        version, created: The version's number and Vault's ``created_time``.
        result: A ``RequestResult``.
        request: The command and the secret; empty if it was not understood.
        by: The writer, if Vault reports one.
        at: When it was answered, RFC 3339.
    """

    version: int
    created: str
    result: str
    message: str
    request: str = ""
    by: str = ""
    at: str = ""

    @property
    def is_for_dropped_versions(self) -> bool:
        """Whether this answer reports requests that Vault dropped before the bridge read them."""
        return self.result == RequestResult.SKIPPED and not self.created


@dataclass(frozen=True, kw_only=True, slots=True)
class RequestLog:
    """The stored answers to the requests that operators wrote to the path ``vault.requests``.

    Attributes:
        path: The path that is followed; empty while ``vault.requests`` is off.
        after: A time on Vault's clock up to which all requests are answered; empty until the path
            was first read. It never decreases, so a restore of Vault does not repeat a request.
        path_created: The path's ``created_time`` when the last answer was given.
        answers: The latest answers, and recent ones that are not ``done``; oldest first.
        problem: Why Vault refuses to let the bridge read the path; empty if it does not.
        read_from: The label value that this was parsed from; None if there is no label.
    """

    path: str = ""
    after: str = ""
    path_created: str = ""
    answers: tuple[RequestAnswer, ...] = ()
    problem: str = ""
    read_from: str | None = field(default=None, repr=False, compare=False)

    def with_answer(self, answer: RequestAnswer, path_created: str) -> RequestLog:
        """Return a copy of the log with this answer added, and old answers dropped."""
        answers = (*self.answers, answer)
        older, latest = answers[:-KEPT_ANSWERS], answers[-KEPT_ANSWERS:]
        since = parse_seconds(answer.at) - OLD_ANSWER_SECONDS
        undone = [
            a for a in older if a.result != RequestResult.DONE and parse_seconds(a.at) > since
        ]
        # Prefer the answers for dropped requests: nothing else shows that they were ever written.
        kept = sorted(undone, key=lambda a: a.is_for_dropped_versions)[-MAX_OLD_FAILED_ANSWERS:]
        return replace(
            self,
            after=max(self.after, answer.created or self.after, key=parse_nanoseconds),
            path_created=path_created,
            answers=(*(old for old in undone if old in kept), *latest),
            problem="",
        )

    def write(self) -> str:
        """Serialise the log of answered requests for a label of the state config."""
        raw = asdict(self)
        del raw["read_from"]
        return json.dumps(raw)

    @classmethod
    def read(cls, text: str | None) -> RequestLog:
        """Parse the log of answered requests from its label in the state config.

        A damaged label is read as if ``vault.requests`` had been off, so no request is carried out
        twice.
        """
        try:
            raw = json.loads(text or "")
            after = str(raw["after"])
            if after:
                parse_nanoseconds(after)
            return cls(
                path=str(raw["path"]),
                after=after,
                path_created=str(raw["path_created"]),
                answers=tuple(map(_read_answer, raw["answers"])),
                problem=str(raw["problem"]),
                read_from=text,
            )
        except PARSE_ERRORS:
            return cls(read_from=text)


def _read_answer(raw: dict[str, object]) -> RequestAnswer:
    keys = ("created", "result", "message", "request", "by", "at")
    return RequestAnswer(version=int(str(raw["version"])), **{key: str(raw[key]) for key in keys})

"""The ways in which a request fails: the guard refuses it, or the engine does."""

from enum import StrEnum
from http import HTTPStatus


class GuardRule(StrEnum):
    """The rule that refuses a request, as the log names it."""

    CALL = "call"
    BODY = "body"
    OWNER = "owner"
    NAME = "name"
    LABELS = "labels"
    DRIVER = "driver"
    QUOTA = "quota"
    RECORD = "record"
    SERVICE = "service"
    REFERENCES = "references"


class GuardRefusal(Exception):
    """A request breaks a rule. The message never quotes a value."""

    def __init__(self, rule: GuardRule, message: str) -> None:
        super().__init__(message)
        self.rule = rule


class EngineError(Exception):
    """An error for the client, as the engine gave it or would give it."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class NoAnswer(EngineError):
    """The guard has no usable answer from the engine."""

    def __init__(self, message: str) -> None:
        super().__init__(HTTPStatus.BAD_GATEWAY, message)


class OutdatedObject(EngineError):
    """A request was decided on an earlier version of an object; the bridge reads again."""

    def __init__(self) -> None:
        super().__init__(HTTPStatus.INTERNAL_SERVER_ERROR, "update out of sequence")

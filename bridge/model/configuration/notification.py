"""Notification topics, receivers and messages."""

from dataclasses import dataclass
from enum import StrEnum
from fnmatch import fnmatchcase


class Topic(StrEnum):
    """An event that a ``notify`` entry can subscribe to; distinct from the log's ``Event``."""

    FAILED = "failed"
    HELD = "held"
    LEASE_DANGER = "lease_danger"
    OVERDUE = "overdue"
    STALE_DEPLOY = "stale_deploy"
    RECOVERED = "recovered"
    ROTATED = "rotated"


@dataclass(frozen=True, kw_only=True, slots=True)
class Receiver:
    """One ``notify`` entry: a destination and the events that it subscribes to.

    Attributes:
        url_file: The file with the URL. The URL is a credential, and is read for each message.
        events: The subscribed topics.
        held_after: Seconds that a hold must last before it is notified.
        min_interval: Minimum seconds between two messages with the same event and cause.
        secrets: Patterns of secret names; empty for all.
        schemes: The allowed URL schemes.
        hosts: Patterns of allowed hosts; empty for any host that is not link-local.
    """

    url_file: str
    events: tuple[Topic, ...] = tuple(Topic)
    held_after: float = 600.0
    min_interval: float = 300.0
    secrets: tuple[str, ...] = ()
    schemes: tuple[str, ...] = ()
    hosts: tuple[str, ...] = ()

    def concerns(self, secret: str) -> bool:
        """Return whether the receiver subscribes to messages about a secret.

        The name is empty for a message about no particular secret. The result is then True.
        """
        if not (secret and self.secrets):
            return True
        return any(fnmatchcase(secret, pattern) for pattern in self.secrets)


@dataclass(frozen=True, slots=True)
class Message:
    """A plain-text notification for one receiver. It contains no secret value or lease id.

    Attributes:
        remedy: The text after ``details``, which says what to do.
        for_pagers: Whether it may open or resolve an incident.
    """

    event: Topic
    title: str
    details: str
    remedy: str = ""
    for_pagers: bool = True

    @property
    def body(self) -> str:
        """The whole text below the title."""
        return self.details + self.remedy

    def body_within(self, limit: int) -> str:
        """Return the body cut to ``limit`` bytes of UTF-8; the advice at its end is cut last."""
        room = limit - len(self.remedy.encode(errors="replace"))
        return _truncate(_truncate(self.details, room) + self.remedy, limit)


def _truncate(text: str, limit: int) -> str:
    data, ellipsis = text.encode(errors="replace"), "..."
    if len(data) <= limit:
        return text
    return (
        data[: limit - len(ellipsis)].decode(errors="ignore") + ellipsis
        if limit > len(ellipsis)
        else ""
    )

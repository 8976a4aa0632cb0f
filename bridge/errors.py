"""Every error that the bridge raises on purpose.

::

    BridgeError                 what is wrong, where, and what to do about it
    ├── ConfigError             the configuration is invalid (lists all its problems)
    ├── NeedsLinux              the command does not work on this operating system
    ├── PlanDiffers             a plan file differs from the changes that are due
    ├── ContentRefused          a Vault value cannot become the content of a Docker secret
    ├── VaultError
    │   ├── VaultUnreachable    no answer, sealed, overloaded: try again later
    │   │   ├── NotVault        a proxy or load balancer refused the request in Vault's place
    │   │   └── DatabaseUnreachable   Vault answers, but its database does not
    │   ├── LoginRefused        Vault rejects the bridge's credential
    │   └── VaultRefused        Vault refused the request for this path only
    ├── NotDelivered            a notification did not arrive, or may not be sent
    │   └── MessageRefused      the receiver rejected its content
    ├── Cancelled               an operation was abandoned after a stop or a lost leader lease
    └── SwarmError
        ├── SwarmUnreachable    no answer, no leader, not a manager: try again later
        ├── AnswerLost          a write's outcome is unknown: read before retrying (I13)
        ├── OutOfSequence       a concurrent write came first: read again
        ├── NameTaken           an object with that name already exists
        ├── NotFound            the object is gone
        └── SwarmRefused        the engine rejected the request's content
            └── NotGranted      the engine, or a proxy in front of it, denied access

No message contains any part of a secret value (I6), so callers may log and print them. SDK errors
keep whole responses in their attributes, so they are converted with ``raise ... from None``.
"""

from dataclasses import dataclass
from enum import IntEnum


class Exit(IntEnum):
    """Exit codes of the command line. If several apply, the highest is used."""

    DONE = 0
    UNEXPECTED = 1
    USAGE = 2
    HELD = 3
    UNREACHABLE = 4
    ROLL_FAILED = 5
    CHANGES = 10  # only `plan --exit-code`


PARSE_ERRORS = (KeyError, ValueError, TypeError, AttributeError, OverflowError)
"""The exceptions that parsing a malformed response can raise."""


class BridgeError(Exception):
    """The base class of expected errors. The text says what is wrong, where, and what to do.

    Args:
        message: What is wrong and where, as one sentence without a full stop.
        hint: The remedy; empty if the message includes it.
    """

    exit_code = Exit.UNEXPECTED

    def __init__(self, message: str, *, hint: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint

    def __str__(self) -> str:
        return f"{self.message}: {self.hint}" if self.hint else self.message


@dataclass(frozen=True, slots=True, order=True)
class ConfigProblem:
    """One error in a configuration file.

    Attributes:
        file: Path as the user gave it.
        line: Line in the file, counted from 1; 0 for the whole file.
        key: Dotted key, as in ``secrets.db_password.kv.path``; empty for the whole file.
        message: The error and its remedy. Never quotes a value that may be a credential.
    """

    file: str
    line: int
    key: str
    message: str

    def __str__(self) -> str:
        location = f"{self.file}:{self.line}" if self.line else self.file
        return (
            f"{location}: {self.key}: {self.message}" if self.key else f"{location}: {self.message}"
        )


class ConfigError(BridgeError):
    """The configuration is invalid. ``problems`` lists every error found, in file order."""

    exit_code = Exit.USAGE

    def __init__(self, problems: tuple[ConfigProblem, ...]) -> None:
        self.problems = tuple(sorted(problems))
        super().__init__("\n".join(str(problem) for problem in self.problems))


class NeedsLinux(BridgeError):
    """The command works on the swarm, or beside a running bridge, and this is not Linux."""

    exit_code = Exit.USAGE


class PlanDiffers(BridgeError):
    """The changes that are due differ from the reviewed plan. None of them was started."""

    exit_code = Exit.HELD


class ContentRefused(BridgeError):
    """A Vault value cannot become the content of a Docker secret.

    Args:
        reason: A ``Reason`` value.
        message: The defect of the content, without quoting any of it.
    """

    exit_code = Exit.HELD

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


class Cancelled(BridgeError):
    """The operation was abandoned because a stop was requested or the leader lease was lost."""

    exit_code = Exit.HELD


class NotDelivered(BridgeError):
    """The receiver did not accept a notification, or its URL points to a forbidden address."""

    exit_code = Exit.UNREACHABLE


class MessageRefused(NotDelivered):
    """The receiver rejected the content of a notification, so a retry cannot help."""


class VaultError(BridgeError):
    """Vault did not carry out a request."""

    exit_code = Exit.UNREACHABLE


class VaultUnreachable(VaultError):
    """Vault gave no usable answer, and the request may be retried later.

    Causes: no connection, a timeout, a sealed or overloaded Vault, or a response that is not JSON.

    Args:
        everywhere: Whether the outage affects all of Vault rather than one path.
        hung: Whether the request timed out.
        retry_after: Seconds that Vault asks clients to wait; 0 if it names none.
        status: HTTP status of the answer, such as 429 for a rate limit; 0 if there was none.
        setting: The key below ``vault`` that may be wrong, such as "address"; None if the hint
            names none. A command that takes it from elsewhere then gives its own advice.
    """

    def __init__(
        self,
        message: str,
        *,
        hint: str = "",
        everywhere: bool = False,
        hung: bool = False,
        retry_after: float = 0.0,
        status: int = 0,
        setting: str | None = None,
    ) -> None:
        super().__init__(message, hint=hint)
        self.everywhere = everywhere
        self.hung = hung
        self.retry_after = retry_after
        self.status = status
        self.setting = setting


class NotVault(VaultUnreachable):
    """A proxy in front of Vault refused the request, temporarily or because it blocks the path."""


class DatabaseUnreachable(VaultUnreachable):
    """Vault answers, but its database is down, busy or too slow."""


class LoginRefused(VaultError):
    """Vault rejects the bridge's credential.

    Args:
        everywhere: Whether the login itself was refused. False if one path was refused to a token
            that may have expired.
    """

    def __init__(self, message: str, *, hint: str = "", everywhere: bool = True) -> None:
        super().__init__(message, hint=hint)
        self.everywhere = everywhere


class VaultRefused(VaultError):
    """Vault refused the request, for a reason that concerns only this path.

    Args:
        reason: A ``Reason`` value.
        message: Vault's answer and the path.
    """

    exit_code = Exit.HELD

    def __init__(self, reason: str, message: str, *, hint: str = "") -> None:
        super().__init__(message, hint=hint)
        self.reason = reason


class LeaseNotRevoked(VaultRefused):
    """A new credential cannot be used, and its revocation is not confirmed.

    Args:
        cause: The reason why it cannot be used.
        user: Its user name, if it has one.
    """

    def __init__(self, cause: Exception, user: object = None) -> None:
        subject = f"the new user {user}" if isinstance(user, str) else "the new credential"
        reason = cause.reason if isinstance(cause, VaultRefused) else "VaultRefused"
        # Any other exception's text may quote the answer.
        why = str(cause) if isinstance(cause, BridgeError) else "Vault's answer is not understood"
        message = f"{why}; {subject} may still be valid, since its revocation is not confirmed"
        super().__init__(reason, message)


class SwarmError(BridgeError):
    """The swarm did not carry out a request."""

    exit_code = Exit.UNREACHABLE


class SwarmUnreachable(SwarmError):
    """The engine is unreachable, has no leader or is not a manager. Nothing was written."""


class AnswerLost(SwarmError):
    """A write was sent but not answered. The engine may have applied it, or may still do so."""


class OutOfSequence(SwarmError):
    """Another client wrote the object after it was read. Nothing was changed.

    The engine answers ``500 ... update out of sequence`` (moby/swarmkit#1379), not 409.
    """


class NameTaken(SwarmError):
    """An object with this name already exists. Names are case-insensitive."""


class NotFound(SwarmError):
    """The object does not exist."""


class SwarmRefused(SwarmError):
    """The engine rejected the content of the request; repeating it would not help."""

    exit_code = Exit.HELD


class NotGranted(SwarmRefused):
    """The engine, or a proxy in front of it, does not permit the request. Nothing was changed."""


ELECTION_ERRORS = (SwarmUnreachable, AnswerLost)
"""The errors that a request can raise while the swarm's managers elect a leader."""

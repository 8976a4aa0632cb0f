"""Refused content and refused writes, stored in the state config for other processes to read.

A ``ContentVerdict`` refuses a version's content, which is then read again only for a further
precheck. A ``RefusedWrite`` records a write that a server rejects, which is retried; its label is
named ``trouble``.
"""

import json
from dataclasses import asdict, dataclass, field

from bridge.model.backoff import backoff_delay
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.probe import digest_of_prechecks
from bridge.model.reasons import Reason
from bridge.model.text.masking import mask_stored_text
from bridge.model.versions.labels import (
    none_if_damaged,
    only_set,
    read_identity,
    read_source,
    source_label,
    write_identity,
)
from bridge.model.versions.source import Identity

DELAYS_AFTER_REFUSAL = (10.0, 60.0, 300.0)
"""Seconds before each further try of a refused value. Its server may get it a little late."""

DELAYS_WITHOUT_ANSWER = 5.0, 120.0
"""The first and the longest pause between the tries of a value that has no verdict."""


@dataclass(frozen=True, kw_only=True, slots=True)
class PrecheckTries:
    """How a KV version has fared in its prechecks. The attributes' names are keys of the label.

    Attributes:
        digest: Identifies the settings of the prechecks. If they change, the tries begin anew.
        count: The failed tries, from the first refusal if there was one; 0 after a `retry`.
        refused: The positions of the prechecks that have refused the value. Only a passed try
            takes that back.
        at: The time of the latest try, seconds since the epoch.
        may_lock: Whether no good login has followed a refused one, so that it takes a `retry`.
        is_answered: Whether a server has said no, whoever is at fault.
    """

    digest: str
    count: int = 0
    refused: tuple[int, ...] = ()
    at: float = 0.0
    may_lock: bool = False
    is_answered: bool = False

    @property
    def next_at(self) -> float | None:
        """When the value is tried again; None if that takes a `retry`."""
        if not self.count:
            return 0.0
        if self.may_lock:
            return None
        if not self.refused:
            return self.at + backoff_delay(self.count, *DELAYS_WITHOUT_ANSWER)
        if self.count > len(DELAYS_AFTER_REFUSAL):
            return None
        return self.at + DELAYS_AFTER_REFUSAL[self.count - 1]


@dataclass(frozen=True, slots=True)
class RefusedValue:
    """The write with a value that the precheck of the secret ``secret`` holds.

    Attributes:
        newest_id: That secret's newest version at the time. Its next one may have the value.
    """

    secret: str
    write: Identity
    newest_id: str

    @property
    def message(self) -> str:
        """Why a version that contains the value is held."""
        return f"its new version contains a value that the precheck of {self.secret} has not passed"


@dataclass(frozen=True, slots=True)
class ContentVerdict:
    """The record that the bridge refused to mirror a Vault version's content.

    This is not the verdict on a failed rollout, which is stored as a ``Quarantine``.

    Attributes:
        shape: The rendering rules under which it was refused (``Content.shape``). If they change,
            the version is tried again.
        message: The error, which names fields but quotes no value.
        tries: For ``PrecheckFailed`` by the secret's own precheck.
        follows: For ``PrecheckFailed`` by that of another secret, whose value it contains.
    """

    identity: Identity
    shape: str
    reason: Reason
    message: str
    tries: PrecheckTries | None = field(default=None, kw_only=True)
    follows: RefusedValue | None = field(default=None, kw_only=True)

    @property
    def tried_at(self) -> float:
        """The time of the latest precheck; 0 for any other verdict."""
        return self.tries.at if self.tries else 0.0

    def is_earlier_try_than(self, other: ContentVerdict | None) -> bool:
        """Return whether both are failed prechecks of one version, and this one came first."""
        if not (other and other.tries and self.tries and other.identity == self.identity):
            return False
        return other.tries.digest == self.tries.digest and self.tries.at < other.tries.at

    def applies_to(self, identity: Identity | None, secret: DesiredSecret) -> bool:
        """Return whether it is about this version, under the secret's present settings."""
        if self.tries and self.tries.digest != digest_of_prechecks(secret.prechecks):
            return False
        return (self.identity, self.shape) == (identity, secret.content.shape)

    def write(self) -> str:
        """Serialise the refusal for the state config's label ``refused.<secret>``."""
        value = self.follows
        follows = value and [value.secret, write_identity(value.write), value.newest_id]
        return json.dumps(
            {
                "version": self.identity.version,
                "created": self.identity.created,
                "path_created": self.identity.path_created,
                "source": source_label(self.identity.source),
                "shape": self.shape,
                "reason": self.reason,
                "message": self.message,
                **only_set(tries=self.tries and asdict(self.tries), follows=follows),
            },
            ensure_ascii=False,
        )

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> ContentVerdict:
        """Parse the state config's label ``refused.<secret>``; return None if it is damaged."""
        raw = json.loads(text)
        source = read_source(raw["source"])
        identity = Identity(source, raw["path_created"], int(raw["version"]), raw["created"])
        tries = raw.get("tries") and PrecheckTries(
            digest=str(raw["tries"]["digest"]),
            count=max(0, int(raw["tries"]["count"])),
            refused=tuple(map(int, raw["tries"]["refused"])),
            at=float(raw["tries"]["at"]),
            may_lock=raw["tries"].get("may_lock") is True,
            is_answered=raw["tries"].get("is_answered") is True,
        )
        follows = None
        if "follows" in raw:
            secret, write, newest_id = map(str, raw["follows"])
            follows = RefusedValue(secret, read_identity(write), newest_id)
        reason = Reason(raw["reason"])
        return cls(
            identity, raw["shape"], reason, raw["message"], tries=tries or None, follows=follows
        )


@dataclass(frozen=True, slots=True)
class RefusedWrite:
    """The record of a write that Vault or the swarm keeps refusing.

    Attributes:
        at: When it was first refused, RFC 3339.
        services: Names of the services whose update is refused; empty for the whole secret.
        step: For a renewal or revocation: the key of its backoff. Empty for any other write.
    """

    reason: Reason
    message: str
    at: str
    services: tuple[str, ...] = ()
    step: str = field(default="", kw_only=True)

    def __post_init__(self) -> None:
        # Earlier releases stored messages unmasked (I6). New messages are masked the same way, or
        # they would differ from their own label and be rewritten in every cycle.
        object.__setattr__(self, "message", mask_stored_text(self.message))

    @property
    def text(self) -> str:
        """The message, with the time of the first refusal."""
        return f"{self.message} (since {self.at})"

    def write(self) -> str:
        """Serialise the refusal for the state config's label ``trouble.<secret>``."""
        raw = {"reason": self.reason, "message": self.message, "at": self.at}
        optional = only_set(services=self.services, step=self.step)
        return json.dumps(raw | optional, ensure_ascii=False)

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> RefusedWrite:
        """Parse the state config's label ``trouble.<secret>``; return None if it is damaged."""
        raw = json.loads(text)
        services = tuple(str(name) for name in raw.get("services", ()))
        message, at = str(raw["message"]), str(raw["at"])
        return cls(Reason(raw["reason"]), message, at, services, step=str(raw.get("step", "")))

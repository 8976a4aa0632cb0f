"""Refused content and refused writes, stored in the state config for other processes to read.

A ``ContentVerdict`` refuses a version's content, which is then not read again. A ``RefusedWrite``
records a write that a server rejects, which is retried; its label is named ``trouble``.
"""

import json
from dataclasses import dataclass, field

from bridge.model.reasons import Reason
from bridge.model.text.masking import mask_stored_text
from bridge.model.versions.labels import none_if_damaged, only_set, read_source, source_label
from bridge.model.versions.source import Identity


@dataclass(frozen=True, slots=True)
class ContentVerdict:
    """The record that the bridge refused a Vault version's content, and will not read it again.

    This is not the verdict on a failed rollout, which is stored as a ``Quarantine``.

    Attributes:
        shape: The rendering rules under which it was refused (``Content.shape``). If they change,
            the version is tried again.
        message: The error, which names fields but quotes no value.
    """

    identity: Identity
    shape: str
    reason: Reason
    message: str

    def write(self) -> str:
        """Serialise the refusal for the state config's label ``refused.<secret>``."""
        return json.dumps(
            {
                "version": self.identity.version,
                "created": self.identity.created,
                "path_created": self.identity.path_created,
                "source": source_label(self.identity.source),
                "shape": self.shape,
                "reason": self.reason,
                "message": self.message,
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
        return cls(identity, raw["shape"], Reason(raw["reason"]), raw["message"])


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

"""Operators' requests, which commands store as labels of the state config.

Requests describe a desired state, so they are idempotent. A pause stays until ``resume`` removes
it. Any other request is removed once it is fulfilled. A refused request stays, with the reason,
until another replaces it. Labels, reasons and events call a request a "wish".
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import (
    OPERATOR_REQUEST,
    PREFIX,
    REQUESTED,
    none_if_damaged,
    only_set,
    read_labels_with_prefix,
)
from bridge.model.versions.source import HAND_MADE_VERSION, Identity

PAUSE = f"{PREFIX}pause"
REQUEST_PREFIX = f"{PREFIX}wish."
APPROVED = f"{PREFIX}approved."
FIELDS = f"{PREFIX}fields."
RESUMED = f"{PREFIX}resumed"

NEXT_GENERATION = "next"
"""The value of ``Approval.created`` for a credential that Vault has not issued yet."""


class RequestCommand(StrEnum):
    """The command that created an ``OperatorRequest``."""

    ROLLBACK = "rollback"
    RESUME = "resume"
    RETRY = "retry"
    FORGET = "forget"
    ROTATE = "rotate"
    RESYNC = "resync"
    ADOPT = "adopt"


@dataclass(frozen=True, kw_only=True, slots=True)
class OperatorRequest:
    """An operator's command for one secret, stored until the leader carries it out.

    Attributes:
        at: When it was written, RFC 3339.
        why: The operator's reason.
        to: For ``rollback``: the target version. For ``rotate``: the generation to replace. It is
            fixed when the request is written, which makes the request idempotent.
        refused: Why the request cannot be fulfilled; empty while it can.
        refused_with: If the guard refused to adopt a hand-made Docker secret: the secret's
            configured ``adopt_names`` at that time.
        at_once: For ``rotate``: whether the former generation is revoked without grace.
        first: For ``rotate``: whether it is revoked before services are rolled rather than after.
        secret: For ``rollback``: the name of the Docker secret to return to, if several Docker
            secrets hold that Vault version.
        deletion: For ``rollback``: the version's ``Deletion`` that the operator was warned about.
        written_until: For ``rollback``: versions that were written to Vault up to this time are set
            aside, even if they are mirrored later; RFC 3339. None if a read of Vault has shown that
            no such version is still to be mirrored.
        newest_known: For a ``rollback`` that chose its target without reading Vault: the name of
            the newest Docker secret at that time.
        target_if_newer: For the same case: the name of the Docker secret to return to instead, if
            it turns out that Vault already had a newer version than ``newest_known``.
        shape: For ``resync``, which recreates a version's Docker secret: the rendering rules in the
            command's configuration (``Content.shape``).
        by: The account that ran the command, self-reported; empty if unknown.
        adopts: For ``adopt``: the hand-made Docker secrets, each with the version that it equals.
        together: For a ``retry`` of several secrets: all their names. They share one update.
        then: Earlier requests that are queued behind this one, in order.
        read_from: The label value that this was parsed from, if any.
    """

    do: RequestCommand
    at: str
    why: str = ""
    to: int | None = None
    refused: str = ""
    at_once: bool = False
    first: bool = False
    secret: str = ""
    deletion: str = ""
    shape: str = ""
    by: str = ""
    adopts: tuple[AdoptionMatch, ...] = ()
    then: tuple[OperatorRequest, ...] = ()
    refused_with: tuple[str, ...] | None = None
    written_until: str | None = None
    newest_known: str | None = None
    target_if_newer: str | None = None
    together: tuple[str, ...] = ()
    read_from: str = field(default="", repr=False, compare=False)

    @property
    def without_queue(self) -> OperatorRequest:
        """This request alone, without the secret's other requests that wait in ``then``."""
        return replace(self, then=())

    @property
    def next(self) -> OperatorRequest | None:
        """The secret's next queued request, which is carried out after this request."""
        return replace(self.then[0], then=self.then[1:]) if self.then else None

    @property
    def text(self) -> str:
        """The command for display, including a rollback's target."""
        if self.do != RequestCommand.ROLLBACK:
            return self.do.value
        return f"{self.do} to {self.secret if self.to == HAND_MADE_VERSION else f'v{self.to}'}"

    @property
    def stored_text(self) -> str:
        """The label's value as stored, which may include fields from a newer release."""
        return self.read_from or self.write()

    def sets_aside_unmirrored_version(self, write: Identity) -> bool:
        """Return whether this rollback also sets aside a Vault version that is not mirrored yet.

        That is so if the version was written no later than ``written_until``.
        """
        try:
            return parse_nanoseconds(write.created) <= parse_nanoseconds(self.written_until or "")
        except ValueError:
            return False

    def write(self) -> str:
        """Serialise the request as JSON, to be stored in a label."""
        raw: dict[str, object] = {"do": self.do, "at": self.at, "why": self.why, "to": self.to}
        if self.refused_with is not None:
            raw["refused_with"] = self.refused_with
        optional = only_set(
            refused=self.refused,
            at_once=self.at_once,
            first=self.first,
            secret=self.secret,
            shape=self.shape,
            by=self.by,
            deletion=self.deletion,
            written_until=self.written_until,
            newest_known=self.newest_known,
            target_if_newer=self.target_if_newer,
            together=self.together,
            adopts=[adopted.write() for adopted in self.adopts],
            then=[request.write() for request in self.then],
        )
        return json.dumps(raw | optional)

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> OperatorRequest:
        """Parse a request that is stored in a label; return None if it is damaged."""
        raw = json.loads(text)
        to = raw.get("to")
        refused_with = raw.get("refused_with")
        return cls(
            do=RequestCommand(raw["do"]),
            at=str(raw["at"]),
            why=_read_operator_reason(raw),
            to=None if to is None else int(to),
            refused=str(raw.get("refused", "")),
            at_once=bool(raw.get("at_once")),
            first=bool(raw.get("first")),
            secret=str(raw.get("secret", "")),
            deletion=str(raw.get("deletion", "")),
            shape=str(raw.get("shape", "")),
            by=str(raw.get("by", "")),
            adopts=tuple(map(AdoptionMatch.read, raw.get("adopts", ()))),
            then=tuple(request for text in raw.get("then", ()) if (request := cls.read(text))),
            refused_with=None if refused_with is None else tuple(map(str, refused_with)),
            written_until=str(raw.get("written_until", "")) or None,
            newest_known=str(raw.get("newest_known", "")) or None,
            target_if_newer=str(raw.get("target_if_newer", "")) or None,
            together=tuple(map(str, raw.get("together", ()))),
            read_from=text,
        )


@dataclass(frozen=True, slots=True)
class Pause:
    """A pause of rollouts, for one secret or for all.

    Attributes:
        at: When it was written, RFC 3339.
        why: The operator's reason.
        by: As for ``OperatorRequest``.
    """

    at: str
    why: str = ""
    by: str = ""

    @property
    def text(self) -> str:
        """One line that describes the pause."""
        return f"paused since {self.at}" + (f": {self.why}" if self.why else "")

    def write(self) -> str:
        """Serialise the pause for a label of the state config."""
        return json.dumps({"at": self.at, "why": self.why} | only_set(by=self.by))

    @classmethod
    def read(cls, text: str) -> Pause:
        """Parse a pause from its label. A damaged label still counts as a pause."""
        try:
            raw = json.loads(text)
            return cls(str(raw["at"]), _read_operator_reason(raw), str(raw.get("by", "")))
        except ValueError, KeyError, TypeError, AttributeError:
            return cls("", "its label cannot be read")


@dataclass(frozen=True, kw_only=True, slots=True)
class Approval:
    """An operator's approval for one version to exceed ``limits``, or to skip waves or windows.

    Attributes:
        version, created: The version's number, and Vault's ``created_time`` or ``NEXT_GENERATION``.
        at: When it was written, RFC 3339.
        why: The operator's reason.
        by: As for ``OperatorRequest``.
        all_waves: Whether services may start without waiting for earlier waves.
        outside_windows: Whether the version passes closed ``rollout.windows``.
        damaged: Whether the version is mirrored even if it looks damaged.
        untested: Whether it is mirrored even if the server of a precheck cannot be asked.
        restarts: Whether it reaches the services that a restart may harm.
    """

    version: int
    created: str
    at: str
    why: str = ""
    by: str = ""
    all_waves: bool = False
    outside_windows: bool = False
    damaged: bool = False
    untested: bool = False
    restarts: bool = False

    def covers(self, identity: Identity) -> bool:
        """Return whether the approval applies to this version."""
        return self.version == identity.version and self.created in (
            identity.created,
            NEXT_GENERATION,
        )

    def write(self) -> str:
        """Serialise the approval for a label of the state config."""
        raw = {"version": self.version, "created": self.created, "at": self.at, "why": self.why}
        optional = only_set(
            by=self.by,
            all_waves=self.all_waves,
            outside_windows=self.outside_windows,
            damaged=self.damaged,
            untested=self.untested,
            restarts=self.restarts,
        )
        return json.dumps(raw | optional)

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> Approval:
        """Parse an approval from its label; None if it is damaged, which approves nothing."""
        raw = json.loads(text)
        return cls(
            version=int(raw["version"]),
            created=str(raw["created"]),
            at=str(raw["at"]),
            why=str(raw["why"]),
            by=str(raw.get("by", "")),
            all_waves=bool(raw.get("all_waves")),
            outside_windows=bool(raw.get("outside_windows")),
            damaged=bool(raw.get("damaged")),
            untested=bool(raw.get("untested")),
            restarts=bool(raw.get("restarts")),
        )


@dataclass(frozen=True, slots=True)
class FileFieldsRequest:
    """An operator's request to apply changed file fields now instead of with the next rollout.

    Attributes:
        at: When it was written, RFC 3339.
        refused: Why the request was stopped; empty while it is active.
        by: As for ``OperatorRequest``.
    """

    at: str
    refused: str = ""
    by: str = ""

    def write(self) -> str:
        """Serialise the request for a label of the state config."""
        return json.dumps({"at": self.at} | only_set(refused=self.refused, by=self.by))

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> FileFieldsRequest:
        """Parse the request from a label of the state config; return None if it is damaged."""
        raw = json.loads(text)
        return cls(str(raw["at"]), str(raw.get("refused", "")), str(raw.get("by", "")))


def requested_by_label(request: OperatorRequest | None, do: RequestCommand) -> dict[str, str]:
    """Return the label that records which operator's request a new Docker secret is made for.

    The result is empty unless ``request`` is of the command that the argument ``do`` names.
    """
    return {OPERATOR_REQUEST: request.write()} if request and request.do == do else {}


def _read_operator_reason(raw: Mapping[str, object]) -> str:
    """Return an operator's stored reason, with invalid characters replaced.

    Earlier releases stored invalid UTF-8, which the status page cannot encode.
    """
    return str(raw.get("why", "")).encode(errors="replace").decode()


def pause_label(name: str = "") -> str:
    """Return the name of the pause label for one secret, or for all."""
    return f"{PAUSE}.{name}" if name else PAUSE


def resumed_label(name: str = "") -> str:
    """Return the name of the label that records who ended a pause with ``resume``.

    The label's value has the same format as a pause.
    """
    return f"{RESUMED}.{name}" if name else RESUMED


def read_operator_requests(labels: Mapping[str, str]) -> dict[str, OperatorRequest]:
    """Return all operator requests, by secret name."""
    return read_labels_with_prefix(labels, REQUEST_PREFIX, OperatorRequest.read)


def read_pauses(labels: Mapping[str, str], prefix: str = PAUSE) -> dict[str, Pause]:
    """Return all pauses, by secret name; the empty name is the global pause.

    Args:
        prefix: Pass ``RESUMED`` to read who ended former pauses.
    """
    return {
        key.removeprefix(prefix).removeprefix("."): Pause.read(value)
        for key, value in labels.items()
        if key == prefix or key.startswith(f"{prefix}.")
    }


@dataclass(frozen=True, slots=True)
class RotationRequest:
    """A request to rotate a credential, made by writing to the Vault path ``lease.rotate_on``.

    An operator's command is an ``OperatorRequest`` instead.

    Attributes:
        path: The path, for display.
        version: The version's number.
        created: Vault's ``created_time`` of that version.
        by: Its writer, as in ``KvVersion.created_by``; empty if Vault does not report one.
    """

    path: str
    version: int
    created: str
    by: tuple[tuple[str, str], ...] = ()

    @property
    def label(self) -> dict[str, str]:
        """The label that records this request on the Docker secret of the new credential."""
        raw = {"path": self.path, "version": self.version, "created": self.created}
        return {REQUESTED: json.dumps(raw | only_set(by=dict(self.by)), ensure_ascii=False)}

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> RotationRequest:
        """Parse a generation's label ``requested``; return None if it is empty or damaged."""
        raw = json.loads(text)
        by = tuple((str(key), str(value)) for key, value in raw.get("by", {}).items())
        return cls(str(raw["path"]), int(raw["version"]), str(raw["created"]), by)


@dataclass(frozen=True, slots=True)
class AdoptionMatch:
    """A hand-made Docker secret to adopt, and the Vault version that it equals.

    Docker secrets and Vault versions are immutable, so a comparison stays true. One process may
    compare them, and another may act on the result much later.

    Attributes:
        secret_id: The id of the Docker secret.
        version, created: The version's number and Vault's ``created_time``. They are
            ``HAND_MADE_VERSION`` and empty if no Vault version has this content, or if another
            Docker secret was adopted as that version.
        same: The id of another Docker secret with equal bytes that was adopted as a Vault version;
            empty if there is none.
        alike: The id of a version's Docker secret that differs only in a trailing newline; or None.
        may_remove: Whether it has an alias's name, and the first switch may remove it: Vault has
            its value, or the operator has agreed to lose that.
    """

    secret_id: str
    version: int = HAND_MADE_VERSION
    created: str = ""
    same: str = ""
    alike: str | None = None
    may_remove: bool = field(default=False, kw_only=True)

    def equals_version(self, identity: Identity) -> bool:
        """Return whether the hand-made Docker secret has the bytes of this Vault version."""
        return (self.version, self.created) == (identity.version, identity.created)

    def write(self) -> list[str | int]:
        """Return the JSON form."""
        raw: list[str | int] = [self.secret_id, self.version, self.created]
        return [*raw, self.same, self.alike or "", self.may_remove]

    @classmethod
    def read(cls, raw: Sequence[Any]) -> AdoptionMatch:
        """Parse the output of ``write``.

        Raises:
            ValueError, TypeError: The data is damaged.
        """
        secret_id, version, created, *optional = raw
        same, alike, may_remove = (*optional, "", "", "")[:3]
        match = cls(str(secret_id), int(version), str(created), str(same), str(alike) or None)
        return replace(match, may_remove=may_remove is True)

"""The status documents that the bridge writes to Vault, and that ``wait`` and ``list`` read.

They are stored below ``<prefix>/<instance>/``. A stored document must still open after an upgrade,
so give each new field a default, and never rename one: its name is the stored key.
"""

import json
from dataclasses import dataclass, field, is_dataclass
from functools import cache
from typing import Any, Literal, get_args, get_origin, get_type_hints

from bridge.model.configuration.desired import PATH_PLACEHOLDER
from bridge.model.versions.outcome import RolloutState, Version, VersionOutcome

HEARTBEAT = "bridge"
INDEX = "index"
SECRETS = "secrets/"
PAGES = "list/"
ALL = "*"
_PACKED = "packed"

HEARTBEAT_INTERVAL = 60
"""Seconds between two heartbeats."""


@dataclass(frozen=True, slots=True)
class ServiceStatus:
    """One service of a secret, as in ``status --json``."""

    name: str
    version: int | None
    state: str
    reason: str


@dataclass(frozen=True, slots=True)
class Certificate:
    """A certificate that is neither revoked nor expired; ``former`` says if it was replaced."""

    version: int
    serial: str
    expires: str
    former: bool


@dataclass(frozen=True, kw_only=True, slots=True)
class SecretStatus:
    """The status document of one secret, as it is stored in Vault.

    Attributes:
        outcomes: The fate of each version. An earlier version without an outcome is superseded.
            None if the bridge is too old to publish outcomes.
        untouched: The recent versions of ``source`` that are known not to have changed its bytes.
        partial: For a path with ``files: all``: the outcomes of the versions that are superseded in
            some fields, with regard to the others.
        seen: The current version of ``source``, or of ``rotate_on``, as the bridge last read it.
        complete, failed, former: The outcomes in brief: the version that all tasks have, those that
            have failed, and whether the value that the current one replaces is ``unused``.
        kind: Source type, as in ``status --json``.
        since: The version that first had the current content. If v2 changed the value, and v3 and
            v4 repeat it, this is v2.
        resumes: When a held rollout continues by itself, as when a window opens; RFC 3339.
        certificates: Newest first.
        created: When the content in use was first written; RFC 3339, like the other times.
        overdue: Whether that content is overdue for rotation.
        expires: When the credential in use stops working, even if it is renewed until then.
        cause: The root cause, on which the advice in ``to_do`` is based.
        error: The cause of the current version's failure, which readers show in place of
            ``message``; empty if there is none, or if ``message`` has more to say.
        vault_name, running_name: The Docker secrets of ``vault_version`` and ``running_version``;
            None if the version number is enough to identify the Docker secret.
        running_outside_vault: The Docker secret of ``running_version`` if Vault has another value
            under that number, or none; otherwise None.
        lost: Whether a service has a credential that no longer works.
        failing: The services that fail, or on which a version has failed, whatever their state.
        unrevoked: The former credentials that may still work, since their revocation fails.
        kept_users: The former users who, or whose sessions, are known to have outlived their lease.
        unchecked: Why ``precheck`` does not test the credential in use, see
            ``WhyCredentialIsUnchecked``.
        next_step: The first step of ``to_do`` in a few words.
        steps: ``to_do`` with each step as a line.
        first_start_copies: The variables in which databases keep the value of their first start.
    """

    source: str
    rotate_on: str | None
    state: str
    reason: str
    message: str
    vault_version: int | None
    running_version: int | None
    unused: tuple[int, ...]
    services: tuple[ServiceStatus, ...]
    rollout: RolloutState
    seen: Version | None
    complete: Version | None
    failed: tuple[Version, ...]
    former: str
    summary: str = ""
    to_do: str = ""
    kind: str = ""
    since: Version | None = None
    resumes: str | None = None
    certificates: tuple[Certificate, ...] = ()
    created: str | None = None
    overdue: bool | None = None
    overdue_at: str | None = None
    expires: str | None = None
    cause: str | None = None
    error: str = ""
    lost: bool = False
    failing: tuple[str, ...] = ()
    unrevoked: tuple[int, ...] = ()
    kept_users: tuple[str, ...] = ()
    unchecked: str | None = None
    next_step: str | None = None
    steps: tuple[str, ...] = ()
    vault_name: str | None = None
    running_name: str | None = None
    running_outside_vault: str | None = None
    outcomes: tuple[VersionOutcome, ...] | None = None
    untouched: tuple[int, ...] = ()
    partial: tuple[VersionOutcome, ...] = ()
    first_start_copies: tuple[str, ...] = ()

    def outcome_of(self, path: str, version: Version) -> VersionOutcome | None:
        """Return the outcome of a version of ``source`` or ``rotate_on``; None if there is none."""
        key = path, version.version, version.created
        return next((o for o in self.outcomes or () if (o.path, o.version, o.created) == key), None)

    @property
    def current_outcome(self) -> VersionOutcome | None:
        """The outcome of Vault's current version, or of the newest generation; None without one."""
        if self.seen and not self.rotate_on:
            return self.outcome_of(self.source, self.seen)
        return self.outcome_of(self.source, Version(self.vault_version or 0, ""))


@dataclass(frozen=True, kw_only=True)
class SecretRow:
    """One secret's row in the output of ``list``. ``SecretStatus`` explains most fields.

    Attributes:
        state: The secret's state. While a rotation is unfinished it is not ``Synced``, even if all
            services are up to date.
        overdue: Whether the value in use is overdue for rotation; None if that is unknown.
    """

    secret: str
    source: str = ""
    rotate_on: str | None = None
    kind: str = ""
    vault_version: int | None = None
    running_version: int | None = None
    created: str | None = None
    state: str
    reason: str = ""
    overdue: bool | None = None
    overdue_at: str | None = None
    expires: str | None = None
    summary: str = ""
    message: str = ""
    to_do: str = ""
    unchecked: str | None = None
    next_step: str | None = None
    vault_name: str | None = None
    running_name: str | None = None
    running_outside_vault: str | None = None

    @property
    def shown_name(self) -> str:
        """The secret's name. A whole tree goes by its folder, since its name is only a pattern."""
        is_tree = self.source and PATH_PLACEHOLDER in self.secret
        return f"tree {self.source}" if is_tree else self.secret


@dataclass(frozen=True, slots=True)
class RowPage:
    """One page of an instance's rows for ``list``; ``pages`` is the total number of pages."""

    pages: int
    rows: tuple[SecretRow, ...]


@dataclass(frozen=True, slots=True)
class TreeEntry:
    """A tree's settings, from which ``wait`` can tell whether a new path will be mirrored."""

    folder: str
    name: str
    include: tuple[str, ...]
    exclude: tuple[str, ...]
    mirror_all: bool


@dataclass(frozen=True, slots=True)
class Index:
    """The document in Vault that lists the paths and trees which an instance mirrors.

    Attributes:
        paths: The names of the secrets, by ``MOUNT/PATH``.
        unresolved: The reason for each name that has no status document. Such a name belongs to a
            failing tree, or to a secret that a service asks for but that is not mirrored.
        refused: The reason and message for each ``MOUNT/PATH`` that does not get its Docker name.
    """

    paths: dict[str, tuple[str, ...]]
    trees: tuple[TreeEntry, ...]
    unresolved: dict[str, str]
    refused: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class TriggerEntry:
    """The KV path in ``poll.trigger``, to which a write makes the bridge read Vault at once.

    ``seen`` is the ``created_time`` of the last write to that path that the bridge has read.
    """

    mount: str
    path: str
    seen: str


@dataclass(frozen=True, kw_only=True, slots=True)
class HeartbeatDocument:
    """The heartbeat that a bridge writes to Vault, which says which documents are up to date.

    Its time is the ``created_time`` that Vault gives to the write.

    Attributes:
        state: ``Running``, or why no document can be trusted: ``Stopped``, ``Failing``,
            ``Conflict``.
        writer: A random id of the writing process.
        outdated: The keys of the documents that are not up to date. If it contains ``ALL`` instead,
            see ``outdated_names``.
        index_version: Changes whenever the index of mirrored paths does, so readers may cache the
            index.
        deadline: In an outage of the swarm, when the first credential in use expires; RFC 3339.
        pages: The number of documents that hold the rows for ``list``. It is 0 while any of them is
            outdated, and None from a bridge that writes no such documents.
        poll_period: Seconds between the bridge's regular reads of a KV path.
        outdated_names: The keys of the outdated documents if ``outdated`` contains ``ALL``; None
            then means every document. The keys are joined with spaces into one string, since
            Vault's audit log stores a hash for each string.
    """

    state: str
    message: str
    host: str
    writer: str
    interval: int
    outdated: tuple[str, ...]
    index_version: int
    trigger: TriggerEntry | None
    deadline: str | None = None
    pages: int | None = None
    poll_period: int | None = None
    outdated_names: str | None = None

    def confirms_up_to_date(self, key: str) -> bool:
        """Return whether the document ``key`` was up to date when this heartbeat was written."""
        if ALL in self.outdated and self.outdated_names:
            return f" {key} " not in f" {self.outdated_names} "
        return ALL not in self.outdated and key not in self.outdated


def pack_as_string(data: object) -> dict[str, str]:
    """Serialize a document into one string field, which ``parse_status_document`` accepts too.

    Many separate strings are a problem: OpenBao refuses a request with over 1,000 of them, and
    Vault's audit log stores a hash for each.
    """
    return {_PACKED: json.dumps(data, separators=(",", ":"))}


def parse_status_document[T](kind: type[T], data: object) -> T | None:
    """Parse data from Vault as a document of the type ``kind``; None if the data does not fit."""
    try:
        if isinstance(data, dict) and _PACKED in data:
            data = json.loads(str(data[_PACKED]))
        document: T = _parse(kind, data)
    except TypeError, ValueError, RecursionError:
        return None
    return document


_field_types = cache(get_type_hints)


def _parse(kind: Any, data: object) -> Any:
    """Return JSON data as the annotated type, without unknown keys; else raise ``TypeError``.

    pydantic could do this, but importing it would take a fifth of the processor time of ``wait``.
    """
    if type(data) is kind:
        return data
    origin, parts = get_origin(kind), get_args(kind)
    if type(None) in parts:
        return None if data is None else _parse(parts[0], data)
    if origin is Literal and data in parts:
        return data
    if origin is tuple and isinstance(data, list | tuple):
        return tuple(_parse(parts[0], item) for item in data)
    if not isinstance(data, dict):
        raise TypeError(kind)
    if origin is dict:
        return {key: _parse(parts[1], value) for key, value in data.items()}
    if not (isinstance(kind, type) and is_dataclass(kind)):
        raise TypeError(kind)
    types = _field_types(kind)
    return kind(**{key: _parse(types[key], data[key]) for key in types.keys() & data})

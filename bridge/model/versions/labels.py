"""The labels of Docker secrets and configs, in which the bridge keeps its durable state.

A Docker secret's labels say that a bridge manages it and which Vault version it holds (I12). Its
name is never evidence of either. The state config's labels hold requests and verdicts.
``docs/design/labels.md`` describes the labels.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache, wraps

from bridge.errors import PARSE_ERRORS
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.source import Identity, Source, source_from_label

PREFIX = "vault-bridge."
INSTANCE = f"{PREFIX}instance"
LAYOUT = f"{PREFIX}layout"
NEWEST_KNOWN_LAYOUT = 3
"""The newest label layout that this bridge understands. It writes the oldest that suffices.

Increase it if an older bridge would misread newer labels and act on them. Labels that an older
bridge can safely ignore need no new number. A Docker secret without the label has layout 1.
"""

GOOD = f"{PREFIX}good"
UNCONFIRMED = f"{PREFIX}unconfirmed"
SHAPE = f"{PREFIX}shape"
REMADE = f"{PREFIX}remade"
ADOPTED = f"{PREFIX}adopted"
MAY_REMOVE = f"{PREFIX}may_remove"
DATABASES = f"{PREFIX}databases"
QUARANTINE = f"{PREFIX}aside"
UNUSED = f"{PREFIX}unused"
RETIRED = f"{PREFIX}retired"
DELETION = f"{PREFIX}deletion"
ALLOWED = f"{PREFIX}allowed"
SAME_BYTES = f"{PREFIX}same"
SAME_BUT_FOR_NEWLINE = f"{PREFIX}alike"
CONTENT_ORIGIN = f"{PREFIX}since"
REPLACES = f"{PREFIX}replaces"
HAND_MADE = f"{PREFIX}hand_made"
UNCHANGED = f"{PREFIX}unchanged"
CONTENT = f"{PREFIX}content"
FIELDS = f"{PREFIX}fields"
KEYS = f"{PREFIX}keys"
PRECHECKED = f"{PREFIX}prechecked"
TRIED = f"{PREFIX}tried"
SHARED = f"{PREFIX}shared"
FLAWS = f"{PREFIX}flaws"
WARNED = f"{PREFIX}warned"
FIELD_OF = f"{PREFIX}field_of"
FILE = f"{PREFIX}file"
PARTS = f"{PREFIX}parts"
ALIAS_OF = f"{PREFIX}alias_of"
ALIAS_FILE = f"{PREFIX}alias_file"
ALIASED = f"{PREFIX}aliased"
COPY = f"{PREFIX}copy."
FOREIGN_LABELS = f"{PREFIX}others."
SOURCE = f"{PREFIX}source"
FILES_OF = f"{PREFIX}files_of"
OPERATOR_REQUEST = f"{PREFIX}asked"
ROLLBACK = f"{PREFIX}rollback"
REQUESTED = f"{PREFIX}requested"
REQUESTS_AFTER = f"{PREFIX}requests_after"
FAILED = f"{PREFIX}failed"
ROLL = f"{PREFIX}roll."
BLOCKED = f"{PREFIX}blocked."
SEALED = f"{PREFIX}sealed."
DEPLOY = f"{PREFIX}deploy."
RESTARTS = f"{PREFIX}restarts."
CHOSEN = f"{PREFIX}chosen."
WAS_UP = f"{PREFIX}was_up."
NO_TASK = f"{PREFIX}no_task."
UPTIME = f"{PREFIX}uptime."  # no longer written, but still removed with its service
REFUSED = f"{PREFIX}refused."
REFUSED_WRITE = f"{PREFIX}trouble."
LEASE = f"{PREFIX}lease"
ACCESSOR = f"{PREFIX}accessor"
ROLE = f"{PREFIX}role"
USER = f"{PREFIX}user"
RETIRING = f"{PREFIX}retiring"
EXPIRED_OR_REVOKED = f"{PREFIX}ended"
DEAD = f"{PREFIX}dead"
REVOKE_AT_ONCE = f"{PREFIX}at_once"
REVOCATION_REQUESTED = f"{PREFIX}end_asked"
TRIES = f"{PREFIX}tries"
VANISHED = f"{PREFIX}vanished"
CRASHES = f"{PREFIX}crashes"
TTL = f"{PREFIX}ttl"
SERIAL = f"{PREFIX}serial"
EXPIRES = f"{PREFIX}expires"
ISSUER = f"{PREFIX}issuer"
CHAIN = f"{PREFIX}chain"
CHAIN_EXPIRES = f"{PREFIX}chain_expires"
UNREVOCABLE = f"{PREFIX}unrevocable"
WOKEN = f"{PREFIX}woken"
"""The only label that the bridge writes on a service.

The bridge changes it to restart an update that hangs on a dead node. It also changes it to replace
a previous spec that names an alias, before that alias is switched.
"""


class NewerLayout(ValueError):
    """A Docker secret of this instance has labels in a format that this bridge does not know."""


def require_known_layout(labels: Mapping[str, str], instance: str) -> None:
    """Raise an error if a Docker secret of this instance has labels in an unknown format.

    Raises:
        NewerLayout: The label ``layout`` is higher than ``NEWEST_KNOWN_LAYOUT``, or is not a
            number.
    """
    layout = labels.get(LAYOUT, "1")
    is_supported = layout.isascii() and layout.isdigit() and int(layout) <= NEWEST_KNOWN_LAYOUT
    if labels.get(INSTANCE) == instance and not is_supported:
        raise NewerLayout(
            f"its labels are of layout {layout[:9]}, written by a newer bridge, and this one knows"
            f" {NEWEST_KNOWN_LAYOUT}: update it"
        )


def none_if_damaged[**P, T](read: Callable[P, T]) -> Callable[P, T | None]:
    """Make a parser return None for a damaged label, instead of raising an error."""

    @wraps(read)
    def read_or_none(*args: P.args, **kwargs: P.kwargs) -> T | None:
        try:
            return read(*args, **kwargs)
        except PARSE_ERRORS:
            return None

    return read_or_none


def only_set(**fields: object) -> dict[str, object]:
    """Return the optional fields of a label's JSON, without those that are empty, 0 or False."""
    return {key: value for key, value in fields.items() if value}


def read_labels_with_prefix[T](
    labels: Mapping[str, str], prefix: str, read: Callable[[str], T | None]
) -> dict[str, T]:
    """Parse each label that starts with ``prefix``; return the results by the rest of its name.

    Damaged labels are skipped.
    """
    values = {
        key.removeprefix(prefix): read(value)
        for key, value in labels.items()
        if key.startswith(prefix)
    }
    return {name: value for name, value in values.items() if value is not None}


def source_label(source: Source) -> str:
    """Return the value of the ``source`` label: JSON, since a source may contain any character."""
    engine = {"namespace": source.namespace, "mount": source.mount}
    parts = {**engine, **source.label}
    return json.dumps({key: value for key, value in parts.items() if value}, ensure_ascii=False)


def read_source(text: str) -> Source:
    """Parse the output of ``source_label``.

    Raises:
        KeyError, ValueError, TypeError: The label is damaged, or its kind of source is unknown.
    """
    return source_from_label(json.loads(text))


def write_identity(identity: Identity) -> str:
    """Serialise the identity of a version that another version's label refers to."""
    source = source_label(identity.source)
    return json.dumps([source, identity.path_created, identity.version, identity.created])


@lru_cache(maxsize=256)
def read_identity(text: str) -> Identity:
    """Parse the output of ``write_identity``. Raises the errors of ``read_source``."""
    source, path_created, version, created = json.loads(text)
    parse_nanoseconds(path_created)
    parse_nanoseconds(created)
    return Identity(read_source(source), path_created, int(version), created)


def identity_labels(instance: str, name: str, identity: Identity) -> dict[str, str]:
    """Return the labels that say which instance, secret and version a new Docker secret holds."""
    return {
        INSTANCE: instance,
        f"{PREFIX}secret": name,
        f"{PREFIX}version": str(identity.version),
        SOURCE: source_label(identity.source),
        f"{PREFIX}created": identity.created,
        f"{PREFIX}path_created": identity.path_created,
        LAYOUT: str(identity.source.layout),
    }


@dataclass(frozen=True, slots=True)
class VersionOrigin:
    """The instance, secret and Vault version that a Docker secret belongs to."""

    instance: str
    secret: str
    identity: Identity


@none_if_damaged
def origin_of(labels: Mapping[str, str]) -> VersionOrigin:
    """Parse from a Docker secret's labels which instance, secret and version it holds.

    Return None if a label is missing or damaged.
    """
    identity = Identity(
        read_source(labels.get(SOURCE) or labels[FILES_OF]),
        labels[f"{PREFIX}path_created"],
        int(labels[f"{PREFIX}version"]),
        labels[f"{PREFIX}created"],
    )
    _ = identity.order  # raises if a timestamp is malformed
    return VersionOrigin(labels[f"{PREFIX}instance"], labels[f"{PREFIX}secret"], identity)


def label_names_by_service(labels: Mapping[str, str]) -> dict[str, frozenset[str]]:
    """Return the names of a version's labels that concern one service each, by service id.

    Quarantines and rollout records are examples. Damaged labels count too.
    """
    by_service: dict[str, frozenset[str]] = {}
    for label in labels:
        if label.startswith(_BY_SERVICE):
            prefix = next(prefix for prefix in _BY_SERVICE if label.startswith(prefix))
            service = label.removeprefix(prefix)
            by_service[service] = by_service.get(service, frozenset()) | {label}
    return by_service


_BY_SERVICE = (
    f"{QUARANTINE}.",
    ROLL,
    BLOCKED,
    SEALED,
    DEPLOY,
    CHOSEN,
    WAS_UP,
    NO_TASK,
    RESTARTS,
    UPTIME,
)

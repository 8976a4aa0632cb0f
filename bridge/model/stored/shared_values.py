"""The label ``shared``, which says where else a secret's former values are in use.

Say that `api` and `worker` have one password from two paths, and only that of `api` is patched. The
newest version of its secret then names the other path, and nobody is told to revoke the password.

Only the leader can compare values (``apply/shared_values.py``). It stores what it has found, so
that commands, a standby and its own successor say the same. The label has names and times, and
nothing that is derived from a value.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, replace
from functools import lru_cache

from bridge.errors import PARSE_ERRORS
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.labels import SHARED
from bridge.model.versions.outcome import OtherPlace


@dataclass(frozen=True, kw_only=True, slots=True, order=True)
class Holder:
    """A field of another secret's version in use, which has a former value of this secret.

    Attributes:
        is_leaving: Whether that secret's newest version lacks the value, and is not set aside.
        former_id, former_field: The version and the field that had the value in this secret.
        path: ``MOUNT/PATH``.
        since: When Vault first had the holder's value. This identifies the value without a digest.
    """

    is_leaving: bool
    former_id: str
    former_field: str
    path: str
    field: str
    since: str


@dataclass(frozen=True, kw_only=True, slots=True)
class SharedValues:
    """The result of comparing a secret's former values with all other versions in use.

    Attributes:
        is_pending: Whether the leader has yet to read some version, so that no value is unused.
        uncompared: By the id of each former version that has never been compared with all others,
            the version that could not be read; an empty text while the result is pending.
        lost: A version in use of another secret that Vault no longer has, if there is one. No read
            will ever tell what it holds, so it must not block other paths.
    """

    holders: tuple[Holder, ...] = ()
    is_pending: bool = False
    uncompared: Mapping[str, str] = frozendict()
    lost: tuple[str, ...] = ()

    @property
    def is_open(self) -> bool:
        """Whether the result is about to change, so that ``wait`` goes on."""
        return self.is_pending or any(holder.is_leaving for holder in self.holders)

    def about(self, former_ids: Iterable[str]) -> SharedValues:
        """Return the part that concerns some former versions."""
        ids = set(former_ids)
        return replace(
            self,
            holders=tuple(holder for holder in self.holders if holder.former_id in ids),
            uncompared={id_: name for id_, name in self.uncompared.items() if id_ in ids},
        )

    def lasting_places(self, own_path: str) -> tuple[OtherPlace, ...]:
        """Return the places that keep a value until somebody replaces it there."""
        return tuple(
            OtherPlace(each.former_field, each.field, "" if each.path == own_path else each.path)
            for each in self.holders
            if not each.is_leaving
        )

    def write(self) -> str:
        """Serialise the result for the label."""
        label = {
            "holders": list(map(asdict, self.holders)),
            "is_pending": self.is_pending,
            "uncompared": dict(sorted(self.uncompared.items())),
            "lost": self.lost,
        }
        return json.dumps({key: value for key, value in label.items() if value})


NOTHING_SHARED = SharedValues()


def stored_shared_values(newest: SecretVersion) -> SharedValues | None:
    """Return the label of a secret's newest version; None if there was nothing to compare with."""
    text = newest.read_from.labels.get(SHARED) if newest.read_from else None
    return None if text is None else _read(text)


@lru_cache(maxsize=256)
def _read(text: str) -> SharedValues:
    try:
        label = json.loads(text)
        holders = (
            Holder(is_leaving=bool(h.pop("is_leaving")), **{key: str(h[key]) for key in h})
            for h in label.get("holders", ())
        )
        return SharedValues(
            holders=tuple(holders),
            is_pending=bool(label.get("is_pending")),
            uncompared={id_: str(name) for id_, name in label.get("uncompared", {}).items()},
            lost=tuple(map(str, label.get("lost", ()))),
        )
    except PARSE_ERRORS:
        return SharedValues(is_pending=True)  # the leader writes it again

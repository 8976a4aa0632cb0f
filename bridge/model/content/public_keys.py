"""The label that says which certificates and private keys the files of a version have.

A certificate and a private key are a *pair* if they have the same public key. The label holds
digests of public keys and the ends of certificates, all of which any client of the server sees.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass
from enum import StrEnum

from bridge.errors import PARSE_ERRORS
from bridge.model.content.flaws import DamageSign


class Loadable(StrEnum):
    """A kind of PEM block that a program can load from a file as it stands."""

    CERTIFICATE = "certificate"
    PRIVATE_KEY = "private_key"
    ANY_BLOCK = "any_block"


_SIGN_OF_LOSS = {
    Loadable.CERTIFICATE: DamageSign.NO_CERTIFICATE,
    Loadable.PRIVATE_KEY: DamageSign.NO_KEY,
    Loadable.ANY_BLOCK: DamageSign.NO_PEM,
}


@dataclass(frozen=True, kw_only=True, slots=True)
class FileKeys:
    """The public keys in one file, as SHA-256 digests. The attributes' names are the label's keys.

    Attributes:
        certificates: Those of the certificates that a server would present. In a PEM file that is
            only the first.
        private_keys: Those of the private keys that can be read.
        expires: When the last of those certificates ends, seconds since the epoch; None for a
            bundle of CAs, which outlives its first.
        loadable: The kinds that OpenSSL or ssh can load; none if the blocks are embedded.
        is_renewal: False if clients that accept an earlier version's certificate may refuse this
            one: it has lost a name or has another root, or the two could not be compared.
    """

    certificates: tuple[str, ...] = ()
    private_keys: tuple[str, ...] = ()
    expires: float | None = None
    is_self_signed: bool = False
    loadable: tuple[Loadable, ...] = ()
    is_renewal: bool = True

    @property
    def public_keys(self) -> set[str]:
        """The public keys of both kinds."""
        return {*self.certificates, *self.private_keys}


NO_KEYS = FileKeys()

KeysByFile = Mapping[str, FileKeys]
"""The keys of a version. Files without a public key or a loadable block are left out."""

_NO_FILES: KeysByFile = frozendict()
"""Shared by all versions without keys, which is most of them."""


def write_keys(keys: KeysByFile | None) -> str:
    """Serialise a version's label ``keys``. None says that its files cannot be judged."""
    label = None if keys is None else {file: asdict(in_file) for file, in_file in keys.items()}
    return json.dumps(label, separators=(",", ":"))


def read_keys(text: str) -> KeysByFile | None:
    """Parse a version's label ``keys``; return None if it is damaged, or says nothing."""
    try:
        keys = {
            file: FileKeys(
                certificates=tuple(map(str, raw["certificates"])),
                private_keys=tuple(map(str, raw["private_keys"])),
                expires=None if raw["expires"] is None else float(raw["expires"]),
                is_self_signed=bool(raw["is_self_signed"]),
                loadable=tuple(map(Loadable, raw["loadable"])),
                is_renewal=bool(raw.get("is_renewal", True)),
            )
            for file, raw in json.loads(text).items()
        }
    except PARSE_ERRORS:
        return None
    return keys or _NO_FILES


def paired_keys[File](files: Mapping[File, FileKeys]) -> set[str]:
    """Return the public keys for which the files have both a certificate and a private key."""
    certified = {key for in_file in files.values() for key in in_file.certificates}
    return certified.intersection(key for f in files.values() for key in f.private_keys)


def lone_halves(keys: KeysByFile | None) -> set[str]:
    """Return the public keys of a version that has no pair of its own: another secret may fit."""
    if not keys or paired_keys(keys):
        return set()
    return {key for in_file in keys.values() for key in in_file.public_keys}


def no_longer_loadable(before: KeysByFile, after: KeysByFile) -> Iterator[tuple[str, DamageSign]]:
    """Yield each file of ``after`` from which a program can no longer load what it could before."""
    for file, new in after.items():
        if lost := [k for k in before.get(file, NO_KEYS).loadable if k not in new.loadable]:
            yield file, _SIGN_OF_LOSS[lost[0]]


def broken_halves[File](
    before: Mapping[File, FileKeys], after: Mapping[File, FileKeys]
) -> Iterator[tuple[File, DamageSign]]:
    """Yield each file that had half of a pair, and has none after a change.

    Each file counts by itself, since nothing says which of `cert.pem` and `fullchain.pem` a server
    reads. A file that ``after`` lacks is no longer needed.
    """
    fitted, fitting = paired_keys(before), paired_keys(after)
    for file, old in before.items():
        new = after.get(file)
        if new is None:
            continue
        if len(fitting.intersection(new.private_keys)) < len(fitted.intersection(old.private_keys)):
            yield file, DamageSign.KEY_MISMATCHED if new.private_keys else DamageSign.NO_KEY
        is_replaced = bool(fitting) and old.public_keys.isdisjoint(new.public_keys | fitting)
        if old.is_self_signed and new.certificates and is_replaced:
            continue  # a file `ca` had a copy of it, and now has the CA of the new pair
        if len(fitting.intersection(new.certificates)) < len(fitted.intersection(old.certificates)):
            yield file, DamageSign.MISMATCHED if new.certificates else DamageSign.NO_CERTIFICATE

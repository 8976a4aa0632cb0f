"""Judges the certificates and keys in the rendered files of a version, whatever its source.

It asks whether each PEM block can be read, whether a certificate fits the private key beside it,
and whether that certificate has expired. Whatever it cannot judge passes. No file says which
certificate belongs to which key, so ``pairs`` matches them by their public keys, in any order.
"""

from __future__ import annotations

from collections.abc import Mapping

from bridge.model.content.flaws import Flaw
from bridge.model.content.payload import Concealed
from bridge.model.content.pem import Block, read_blocks

Files = Mapping[str, Concealed]


def has_pem(files: Files) -> bool:
    """Return whether any file has a PEM block, or the remains of one."""
    return any(_blocks_by_file(files).values())


def certificate_flaws(
    files: Files, now: float, *, sibling_files: Files | None = None, former: Files | None = None
) -> list[Flaw]:
    """Return the reasons why the certificates and keys in a version's files cannot work.

    Args:
        sibling_files: The files that other secrets make of the same version in Vault, under names
            of their own. One of them may have the key to this secret's certificate.
        former: Both kinds of files as they were in the version in use. They show which certificates
            are meant to have a key.
    """
    own = _blocks_by_file(files)
    if not any(own.values()):
        return []
    from bridge.model.content.pairs import flaws_of_pairs  # noqa: PLC0415 - it imports cryptography

    flaws = [Flaw(sign=b.sign, file=file) for file, blocks in own.items() for b in blocks if b.sign]
    blocks = own | _blocks_by_file(sibling_files or {})
    flaws += flaws_of_pairs(blocks, _blocks_by_file(former or {}), own.keys(), now)
    return list(dict.fromkeys(flaws))


def halves_of_pairs(files: Files, other: Files) -> list[str]:
    """Return those of ``files`` with a certificate whose key is in ``other``, or the reverse."""
    from bridge.model.content.pairs import files_paired_with  # noqa: PLC0415 - as above

    return files_paired_with(_blocks_by_file(files), _blocks_by_file(other))


def _blocks_by_file(files: Files) -> dict[str, list[Block]]:
    return {file: read_blocks(data.reveal()) for file, data in files.items()}

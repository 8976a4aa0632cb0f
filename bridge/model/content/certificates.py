"""Judges the certificates and keys in the rendered files of a version, whatever its source.

It asks whether each PEM block can be read, and whether a certificate has expired. Whatever it
cannot judge passes.
"""

from collections.abc import Mapping

from bridge.model.content.flaws import DamageSign, Flaw
from bridge.model.content.payload import Concealed
from bridge.model.content.pem import Block, has_bare_blocks, read_blocks
from bridge.model.content.public_keys import FileKeys
lazy from bridge.model.content import pairs

Files = Mapping[str, Concealed]


def has_pem(files: Files) -> bool:
    """Return whether any file has a PEM block, or the remains of one."""
    return any(_blocks_by_file(files).values())


def certificate_flaws(files: Files, now: float) -> list[Flaw]:
    """Return the reasons why the certificates and keys in a version's files cannot work."""
    blocks = _blocks_by_file(files)
    if not any(blocks.values()):
        return []
    flaws = [Flaw(sign=b.sign, file=file) for file in blocks for b in blocks[file] if b.sign]
    expired = pairs.files_with_expired_certificate(blocks, now)
    flaws += [Flaw(sign=DamageSign.EXPIRED, file=file) for file in expired]
    return list(dict.fromkeys(flaws))


def public_keys_in(files: Files) -> dict[str, FileKeys]:
    """Return the public keys of each file that has any, or from which a block can be loaded."""
    keys = {}
    for file, data in files.items():
        if blocks := read_blocks(data.reveal()):
            keys[file] = pairs.keys_in_file(blocks, are_bare=has_bare_blocks(data.reveal()))
    return {file: each for file, each in keys.items() if each.public_keys or each.loadable}


def _blocks_by_file(files: Files) -> dict[str, list[Block]]:
    return {file: read_blocks(data.reveal()) for file, data in files.items()}

"""Judges the certificates and keys in the rendered files of a version, whatever its source.

It asks whether each PEM block can be read, whether a certificate has expired, and whether one
renews another. Whatever it cannot judge passes.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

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


@dataclass(frozen=True, slots=True)
class Presentation:
    """The facts by which a client accepts the certificates of one file.

    Attributes:
        chains: For each certificate, its issuers up to the last that is known.
    """

    names: set[str]
    chains: Sequence[Sequence[object]]

    @classmethod
    def of(cls, file: Concealed, texts: Iterable[str]) -> Presentation:
        """Read a file. ``texts`` are the fields of its path, one of which may have its chain."""
        data = file.reveal()
        if not (blocks := read_blocks(data)):
            return cls(set(), ())
        beside = [block for text in texts for block in read_blocks(text.encode(errors="replace"))]
        are_bare = has_bare_blocks(data)
        return cls(*pairs.names_and_chains(blocks, beside, are_bare=are_bare))

    def lost_names(self, former: Presentation) -> list[str]:
        """Return the former names that are gone, and that no wildcard stands for."""
        gone = former.names - self.names
        return sorted(name for name in gone if f"*.{name.partition('.')[2]}" not in self.names)

    def renews(self, former: Presentation) -> bool:
        """Return whether it has all former names, and its chains reach the former roots.

        Let's Encrypt alternates its intermediates, so those may differ. Without a chain, the issuer
        stands for the root: a client that needed no intermediate may know only that one.
        """
        roots = {chain[-1] for chain in former.chains}
        has_same_roots = not roots or all(not roots.isdisjoint(chain) for chain in self.chains)
        return has_same_roots and not self.lost_names(former)


def _blocks_by_file(files: Files) -> dict[str, list[Block]]:
    return {file: read_blocks(data.reveal()) for file, data in files.items()}

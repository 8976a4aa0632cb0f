"""Lets a template use ``ca_chain`` both as one text and, as in Vault, as a list of certificates."""

import re
from collections.abc import Iterator
from typing import SupportsIndex

_BEFORE_NEXT_CERTIFICATE = re.compile(r"(?<=-----\n)(?=-----BEGIN )")
_DASHES = 5


class CaChain(str):
    """PEM certificates, each beginning on a new line. Loops, indexes and `length` count these.

    Each but the last keeps its newline, so a loop or a ``join`` without a separator gives the text.
    """

    __slots__ = ()

    def _certificates(self) -> list[str]:
        return [pem for pem in _BEFORE_NEXT_CERTIFICATE.split(str(self)) if pem]

    def __iter__(self) -> Iterator[str]:
        return iter(self._certificates())

    def __len__(self) -> int:
        return len(self._certificates())

    def __reversed__(self) -> Iterator[str]:
        return iter(self[::-1])

    def __getitem__(self, key: SupportsIndex | slice) -> str:
        if not isinstance(key, slice):
            return self._certificates()[key].rstrip("\n")
        if any(abs(bound or 0) >= _DASHES for bound in (key.start, key.stop)):
            return super().__getitem__(key)  # as in `[28:-26]`, which cuts off the markers
        return CaChain("\n".join(pem.rstrip("\n") for pem in self._certificates()[key]))

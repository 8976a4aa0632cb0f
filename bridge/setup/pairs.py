"""Warns of a certificate and its key that a stack has as two secrets."""

from __future__ import annotations

import re
from collections.abc import Container, Iterator
from itertools import product

from bridge.errors import ConfigProblem
from bridge.setup.stack_file import Stack, StackReference

_CERTIFICATE = frozenset(("cert", "certificate", "crt", "cer", "fullchain"))
_KEY = frozenset(("key", "privkey", "privatekey"))
_NEUTRAL_WORDS = frozenset(("pem", "private", "file"))


def certificate_and_key_pair_warnings(
    stack: Stack, converted: Container[str]
) -> Iterator[ConfigProblem]:
    """Yield one warning for each pair that a service takes, as far as names or targets show it."""
    warned = set()
    for references in stack.services.values():
        taken = [reference for reference in references if reference.key in converted]
        for certificate, key in product(taken, taken):
            pair = certificate.key, key.key
            if (
                pair not in warned
                and certificate.key != key.key
                and _look_like_certificate_and_key(certificate, key)
            ):
                warned.add(pair)
                yield key.locate(
                    f"{certificate.key} and {key.key} seem to be a certificate and its key. As two"
                    " secrets they may be rolled one by one, and each fails alone. Make them the"
                    " `files` of one secret: docs/how-to/several-files.md"
                )


def _look_like_certificate_and_key(certificate: StackReference, key: StackReference) -> bool:
    names = (certificate.key, key.key), (certificate.file["target"], key.file["target"])
    for certificate_name, key_name in names:
        of_certificate = _words_in_name(certificate_name)
        of_key = _words_in_name(key_name)
        is_certificate = of_certificate & (_CERTIFICATE | {"pem"}) and not of_certificate & _KEY
        differ_only_in_kind = of_certificate ^ of_key <= _CERTIFICATE | _KEY | _NEUTRAL_WORDS
        if is_certificate and of_key & _KEY and differ_only_in_kind:
            return True
    return False


def _words_in_name(name: str) -> set[str]:
    """Return the words of a name, without its folder and its version."""
    words = re.findall(r"[a-z0-9]+", name.rpartition("/")[2].lower())
    return {word for word in words if not re.fullmatch(r"v\d+", word)}

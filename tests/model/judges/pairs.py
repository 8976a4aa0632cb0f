"""I18: no update and no switch of an alias breaks a pair that fits.

The files are parsed here, so nothing depends on the public keys that the bridge stores in labels.
"""

import re
from collections.abc import Iterable
from functools import cache

from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from tests.model.judges.ledger import File
from tests.model.judges.promises import ids
from tests.model.models.machine import Machine
from tests.support.fakes import Json

_BLOCK = re.compile(r"-----BEGIN (CERTIFICATE|PRIVATE KEY)-----.*?-----END \1-----", re.DOTALL)


@cache
def fits(certificate: str, key: str) -> bool:
    """Return whether nginx would start with these two files."""
    chain = [m[0] for m in _BLOCK.finditer(certificate) if m[1] == "CERTIFICATE"]
    keys = [m[0] for m in _BLOCK.finditer(key) if m[1] == "PRIVATE KEY"]
    if not (chain and keys):
        return False
    leaf = x509.load_pem_x509_certificate(chain[0].encode())
    return leaf.public_key() == load_pem_private_key(keys[0].encode(), None).public_key()


class WholePairs(Machine):
    """A machine whose secret ``db`` is a certificate, and ``key`` its private key."""

    def __init__(self) -> None:
        super().__init__()
        self._aliases_did_fit = False

    def a_file_is_changed(self, service_id: str, before: Json, after: Json) -> None:
        super().a_file_is_changed(service_id, before, after)
        self.ledger.update()
        had, gets = ([self.ledger.files[i] for i in ids(spec)] for spec in (before, after))
        if _are_a_pair(had) and _has_both_secrets(gets):
            assert _are_a_pair(gets), f"{after['Name']} gets {_names(gets)}, which do not fit"

    def a_cycle_has_ended(self) -> None:
        """A deploy fails while an alias is missing, so only two that exist must fit."""
        super().a_cycle_has_ended()
        self.ledger.update()
        aliases = self.ledger.aliases()
        if _has_both_secrets(aliases):
            do_fit = _are_a_pair(aliases)
            assert do_fit or not self._aliases_did_fit, f"the aliases hold {_names(aliases)}"
            self._aliases_did_fit = do_fit


def _has_both_secrets(files: Iterable[File]) -> bool:
    return {file.value.secret for file in files} == {"db", "key"}


def _are_a_pair(files: Iterable[File]) -> bool:
    texts = {file.value.secret: file.value.text for file in files}
    return fits(texts.get("db", ""), texts.get("key", ""))


def _names(files: Iterable[File]) -> list[str]:
    return sorted(f"v{file.write.number} of {file.write.path}" for file in files)

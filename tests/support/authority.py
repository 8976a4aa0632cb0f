"""A test's own PKI engine, and the checks of a client that trusts it."""

import ssl
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import requests
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from tests.support.lab import Lab


class Authority:
    """A root with the role ``web``, for names below ``example.net``."""

    def __init__(self, lab: Lab) -> None:
        self.mount = f"pki-{lab.prefix}x"
        self._vault = vault = lab.vault
        self._trust: Path = lab.folder / "trust.pem"
        vault.put(f"sys/mounts/{self.mount}", type="pki", config={"max_lease_ttl": "8760h"})
        api_path = f"{self.mount}/root/generate/internal"
        root = vault.put(api_path, common_name="root", key_type="ec", ttl="8760h")
        self._root: str = root["data"]["certificate"]
        names = {"allowed_domains": ["example.net"], "allow_subdomains": True}
        vault.put(f"{self.mount}/roles/web", key_type="ec", max_ttl="720h", **names)
        self._last_crl = ""

    def _revocations(self) -> str:
        """Return the CRL; the last one while Vault is away, when nothing can be revoked."""
        with suppress(requests.RequestException), requests.Session() as http:
            http.trust_env = False
            answer = http.get(f"{self._vault.address}/v1/{self.mount}/crl/pem", timeout=60)
            answer.raise_for_status()
            self._last_crl = answer.text
            return answer.text
        return self._last_crl

    def accepts(self, certificate: str, key: str) -> bool:
        """Return whether a certificate is from this CA, valid, unrevoked, and matches the key."""
        leaf = x509.load_pem_x509_certificate(certificate.encode())
        leaf.verify_directly_issued_by(x509.load_pem_x509_certificate(self._root.encode()))
        revoked = x509.load_pem_x509_crl(self._revocations().encode())
        return (
            leaf.public_key() == load_pem_private_key(key.encode(), None).public_key()
            and datetime.now(UTC) < leaf.not_valid_after_utc
            and revoked.get_revoked_certificate_by_serial_number(leaf.serial_number) is None
        )

    def client(self) -> ssl.SSLContext:
        """Return a context that verifies chain and name, and knows today's revocations.

        For one thread at a time.
        """
        self._trust.write_text(f"{self._root}\n{self._revocations()}\n")
        context = ssl.create_default_context(cafile=self._trust)
        context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
        return context

"""A real PKI engine, and a service that gets its certificates."""

from collections.abc import Iterator
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from tests.support.granted import grant
from tests.support.lab import Lab

FILES = {name: {"field": name} for name in ("certificate", "private_key", "ca_chain")}


@pytest.fixture
def pki(lab: Lab) -> Iterator[str]:
    """Return the mount of an engine with an issuer and the role ``web``."""
    mount = f"pki-{lab.prefix}x"
    lab.vault.put(f"sys/mounts/{mount}", type="pki", config={"max_lease_ttl": "100h"})
    new_issuer(lab, mount, "first")
    write_role(lab, mount, "web")
    yield mount
    lab.vault.unmount(mount)


def new_issuer(lab: Lab, mount: str, name: str) -> None:
    root = {"common_name": name, "issuer_name": name, "ttl": "50h", "key_type": "ec"}
    lab.vault.put(f"{mount}/root/generate/internal", **root)
    lab.vault.put(f"{mount}/config/issuers", default=name)


def write_role(lab: Lab, mount: str, name: str, **more: Any) -> None:
    names = {"allowed_domains": "shop.test", "allow_subdomains": True}
    lab.vault.put(f"{mount}/roles/{name}", **names, key_type="ec", ttl="10h", **more)


def pki_section(mount: str, **more: Any) -> dict[str, Any]:
    return {"mount": mount, "role": "web", "common_name": "www.shop.test", **more}


def serve(lab: Lab, mount: str, **more: Any) -> None:
    section = pki_section(mount, **more)
    lab.issued("tls", {"web": {}}, pki=section, files=FILES, lease={"grace": "1s"})
    grant(lab)


def served_certificate(lab: Lab) -> x509.Certificate:
    """Return the task's certificate, after checking it against its key and chain."""
    pem, key, chain = (lab.swarm.read(lab.name("web"), lab.name(f"tls_{f}"))[0] for f in FILES)
    lab.canaries.append(key.splitlines()[1])
    certificate = x509.load_pem_x509_certificate(pem.encode())
    assert certificate.public_key() == load_pem_private_key(key.encode(), None).public_key()
    certificate.verify_directly_issued_by(x509.load_pem_x509_certificate(chain.encode()))
    return certificate

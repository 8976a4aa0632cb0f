"""Certificates as generations, and their sources."""

from dataclasses import replace
from typing import Any

from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import certificate_labels
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import (
    IssuerDocument,
)
from bridge.model.versions.labels import (
    GOOD,
    identity_labels,
)
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
from bridge.sources.pki.source import PkiRole
from tests.support.builders import (
    NOW,
)

HOUR = 3600.0
KEEPS: Any = PkiRole(namespace="", mount="pki", role="web", common_name="shop.test")
REVOKES: Any = replace(KEEPS, revoke=True)
ISSUER = IssuerDocument("first", NOW + 1000 * HOUR)


def certificate(number: int, hours: float, source: Any = REVOKES, **labels: str) -> DockerSecret:
    """Return the Docker secret of a good certificate of 30 hours, issued some hours ago."""
    issued_at = NOW - hours * HOUR
    own = identity_labels(
        "default", "db", Identity(source, ROLE_PATH_CREATED, number, timestamp(issued_at))
    )
    own |= certificate_labels("web", f"0{number}", issued_at + 30 * HOUR, "first")
    own |= {GOOD: timestamp(issued_at + 10), **labels}
    return DockerSecret(f"id-db_v{number}", f"db_v{number}", issued_at, own)

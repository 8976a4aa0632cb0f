"""Versions whose lease a pipeline has written to KV."""

from bridge.model.configuration.desired import Content, Format, KvLease
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import lease_labels
from bridge.model.versions.labels import GOOD
from tests.support.builders import (
    ROLE,
    secret_of,
)

HELD = Content(format=Format.JSON, lease=KvLease("lease_id", "accessor", ROLE))


def version(number: int) -> DockerSecret:
    """Return the Docker secret of a version that holds a lease, and is good."""
    lease = lease_labels(f"{ROLE.lease_prefix}{number}", f"accessor-{number}", "shop")
    return secret_of(number, labels={**lease, GOOD: "t"})

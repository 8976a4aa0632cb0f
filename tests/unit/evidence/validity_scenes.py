"""Records of a rotation, a failure and a revocation."""

from tests.support.builders import (
    desired_of,
    leased,
)
from tests.unit.evidence.audit_scenes import record


def rollout(version, day, act="minted", **more):
    former = {"former": version - 1} if version > 1 else {}
    return [
        record(act, version, day, **more),
        record("rolling", version, day, service="api", **former),
        record("converged", version, day + 1, service="api"),
        record("good", version, day + 1),
    ]


ROTATED = [*rollout(1, 0), *rollout(2, 10)]
REVOKED = record("lease_revoked", 1, 12)
FAILED = record("lease_revoked", 1, 13, outcome="failed", message="it owns a table")


DESIRED = desired_of(secrets=[leased("api")])

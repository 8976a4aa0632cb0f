"""A refusal survives a round trip through its label."""

from bridge.model.reasons import Reason
from bridge.model.stored.refusals import RefusedWrite


def test_refusal_is_read_back_with_its_services() -> None:
    for services in ((), ("api", "web")):
        refusal = RefusedWrite(Reason.SWARM_REFUSED, "no", "2026-11-25T00:00:00Z", services)
        assert RefusedWrite.read(refusal.write()) == refusal

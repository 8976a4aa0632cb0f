"""Services with a damaged spec."""

from bridge.decide.cycle import decide_with_steps
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason
from bridge.model.stored.marks import (
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    quarantine_label_name,
)
from bridge.model.versions import labels
from tests.support.builders import (
    NOW,
    desired_of,
    service_of,
)
from tests.unit.decide.rollout.placement_scenes import THEN

ENDED = {labels.EXPIRED_OR_REVOKED: THEN}
FAILED_ON_WEB = {
    quarantine_label_name("id-web"): Quarantine(QuarantineCause.FAILURE, THEN, "exit (3)").write()
}
BLOCK = BlockedRollout(
    reason=Reason.CANNOT_BE_SCHEDULED,
    why="full",
    at=THEN,
    tries=1,
    fingerprint="",
    is_rollback=False,
)
BLOCKED = {labels.BLOCKED + "id-api": BLOCK.write()}
REJECTED = {quarantine_label_name(): Quarantine(QuarantineCause.OPERATOR, THEN, "wrong").write()}
WEB = service_of("web")
LISTED = desired_of("api")


def rollout_in(world, desired=LISTED):
    (rollout,) = decide_with_steps(desired, world, Memory(), NOW).services.users["db"]
    return rollout

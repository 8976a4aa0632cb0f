"""Services with a damaged spec."""

from bridge.decide.cycle import decide_in_steps
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Blocked, By, Quarantine, aside_label
from bridge.model.versions import labels
from tests.support.builders import (
    NOW,
    desired_of,
    service_of,
)
from tests.unit.decide.rollout.placement_scenes import THEN

ENDED = {labels.ENDED: THEN}
FAILED_ON_WEB = {aside_label("id-web"): Quarantine(By.FAILURE, THEN, "exit (3)").write()}
BLOCK = Blocked(
    reason=Reason.CANNOT_BE_SCHEDULED, why="full", at=THEN, tries=1, seen="", back=False
)
BLOCKED = {labels.BLOCKED + "id-api": BLOCK.write()}
REJECTED = {aside_label(): Quarantine(By.OPERATOR, THEN, "wrong").write()}
WEB = service_of("web")
LISTED = desired_of("api")


def rollout_in(world, desired=LISTED):
    (rollout,) = decide_in_steps(desired, world, Memory(), NOW).services.users["db"]
    return rollout

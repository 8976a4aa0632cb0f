"""An update that hangs on a dead node."""

from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.labels import ROLL
from tests.support.builders import (
    secret_of,
    service_of,
    task_of,
)

RECORD = RollRecord(before=(), index=9, at="2027-01-15T08:00:00Z").write()
SECRETS = (secret_of(1), secret_of(2, labels={f"{ROLL}id-api": RECORD}))
API = service_of(
    "api", "db_v2", desired_tasks=3, update=UpdateState.UPDATING, update_started=1_799_999_999.0
)

STALE = task_of(API, "db_v1", number=1, node="n2")
GOOD = task_of(API, "db_v2", number=2, node="n2")
MOVED = task_of(API, "db_v2", number=3, node="n2")
AWAITED = task_of(
    API, "db_v2", number=4, node="n1", lost=True, state="starting", desired_state="shutdown"
)
HUNG = (STALE, GOOD, MOVED, AWAITED)

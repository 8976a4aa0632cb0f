"""The status in Vault after one cycle, the rows of ``list``, and the verdicts of ``wait``."""

from bridge.errors import Exit
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.report.vault_status.documents import (
    HEARTBEAT_INTERVAL,
    INDEX,
    SECRETS,
    HeartbeatDocument,
)
from bridge.report.vault_status.projection import StatusDocumentBuilder
from bridge.report.vault_status.verdict import (
    EXIT_CODES,
    InstanceDocuments,
    WaitGoal,
    WaitVerdict,
    wait_verdicts,
)
from tests.model.judges.wording import messages_hold_no_command, no_advised_key_is_set
from tests.support.status_documents import build_status_documents

_REUSING = StatusDocumentBuilder()
"""Sees the cycles one after another, as the writer's does."""


class Status:
    """The documents of a bridge whose writes to Vault take no time."""

    def __init__(self, desired: Desired, world: World, plan: Plan, *, checks: bool = True) -> None:
        projection = build_status_documents(desired, world, plan)
        if checks:
            messages_hold_no_command(plan)
            no_advised_key_is_set(desired, world, plan)
            reused = _REUSING.build(desired, world, plan)
            assert reused == projection, "a stale document was reused"
        self.documents = projection.documents
        self.rows = {row.secret: row for page in projection.pages.values() for row in page.rows}
        self._heartbeat = HeartbeatDocument(
            state="Running",
            message="",
            host="manager",
            writer="model",
            interval=HEARTBEAT_INTERVAL,
            outdated=tuple(key for key, document in self.documents.items() if document is None),
            index_version=1,
            trigger=None,
        )

    def verdicts(self, goal: WaitGoal) -> dict[str, WaitVerdict]:
        """Return the verdicts of ``wait``, by secret."""
        index = self.documents[INDEX]
        names = index.paths.get(goal.path, ())
        instance = InstanceDocuments(
            folder="kv/status/default",
            heartbeat=self._heartbeat,
            age=0.0,
            answered=True,
            index=index,
            secrets={name: self.documents[SECRETS + name] for name in names},
        )
        return wait_verdicts(goal, instance)

    def is_done(self, goal: WaitGoal) -> bool:
        """Return whether ``wait`` exits with 0, even if only with ``--assume-tested``."""
        codes = {EXIT_CODES[verdict.result] for verdict in self.verdicts(goal).values()}
        return codes == {Exit.DONE}

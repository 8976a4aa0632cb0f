"""A swarm, its documents in Vault, and what `wait` makes of them."""

from __future__ import annotations

from bridge.model.stored.marks import By, Quarantine, aside_label
from bridge.model.versions.labels import GOOD, UNUSED
from bridge.report.vault_status.documents import Heartbeat, Index
from bridge.report.vault_status.projection import project
from bridge.report.vault_status.verdict import Goal, Instance, judge
from tests.support.builders import (
    BORN,
    NOW,
    PATH,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)

DESIRED = desired_of("api")
BAKED, RETIRED = {GOOD: BORN}, {GOOD: BORN, UNUSED: BORN}
FAILED = {aside_label("id-api"): Quarantine(By.FAILURE, BORN, "exit 3").write()}
BEAT = Heartbeat(
    state="Running",
    message="",
    host="h",
    writer="w",
    interval=60,
    outdated=(),
    index_version=1,
    trigger=None,
)


def swarm(*labels, on=2, current=None, tasks=None):
    secrets = [secret_of(n, labels=version_labels) for n, version_labels in enumerate(labels, 1)]
    return world_of(
        document(current or len(labels)), secrets, [service_of("api", f"db_v{on}")], tasks
    )


def status_of(world, desired=DESIRED):
    return project(desired, world, plan_of(desired, world)).documents["secrets/db"]


def verdict_of(status, wanted, current, **goal):
    index = Index({str(PATH): ("db",)}, (), {})
    instance = Instance(
        folder="f",
        heartbeat=BEAT,
        age=0.0,
        answered=True,
        index=index,
        secrets={"db": status},
        now=NOW,
    )
    return judge(Goal(str(PATH), wanted, current, True, **goal), instance)["db"]

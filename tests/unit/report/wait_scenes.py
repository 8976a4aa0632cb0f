"""A swarm, its documents in Vault, and what `wait` makes of them."""

from dataclasses import replace

from bridge.cli.wait.follow import result_as_json
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.versions.labels import GOOD, UNUSED
from bridge.model.versions.outcome import Version
from bridge.report.vault_status.advice import VaultUserAdviser
from bridge.report.vault_status.documents import HeartbeatDocument, Index
from bridge.report.vault_status.verdict import InstanceDocuments, WaitGoal, wait_verdicts
from tests.support.builders import (
    NOW,
    PATH,
    PATH_CREATED,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)
from tests.support.status_documents import build_status_documents

DESIRED = desired_of("api")
BAKED, RETIRED = {GOOD: PATH_CREATED}, {GOOD: PATH_CREATED, UNUSED: PATH_CREATED}
FAILED = {
    quarantine_label_name("id-api"): Quarantine(
        QuarantineCause.FAILURE, PATH_CREATED, "exit 3"
    ).write()
}
BEAT = HeartbeatDocument(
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
    return build_status_documents(desired, world, plan_of(desired, world)).documents["secrets/db"]


def verdict_of(status, wanted, current, *others):
    index = Index({str(PATH): ("db",)}, (), {})
    instance = InstanceDocuments(
        folder="f",
        heartbeat=BEAT,
        age=0.0,
        answered=True,
        index=index,
        secrets={"db": status},
        now=NOW,
    )
    elsewhere = [replace(instance, secrets={"db": other}) for other in others]
    return wait_verdicts(WaitGoal(str(PATH), wanted, current, True), instance, elsewhere)["db"]


def may_revoke_of(verdicts):
    """Return ``may_revoke`` of `wait --until unused --json`."""
    return result_as_json(WaitGoal(str(PATH), Version(1, ""), None, True), verdicts)["may_revoke"]


def to_do(condition, secret, good, requests=None):
    source = secret.source if secret else None
    delivery = replace(condition.delivery, rotate_on=secret.lease.rotate_on if secret else None)
    return (
        VaultUserAdviser(replace(condition, delivery=delivery), source, good, requests)
        .advice()
        .to_do
    )

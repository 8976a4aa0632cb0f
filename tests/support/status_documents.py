"""The status in Vault, built in one call and without the writer's reuse."""

from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.report.vault_status.projection import (
    _assemble_documents,
    _requests_document,
    _status_parts_by_secret,
)


def build_status_documents(configured, world, plan, *, requests=None):
    """Return everything that the bridge should publish in Vault after a cycle."""
    desired = resolve_trees_and_labels(configured, world).desired
    entries = _status_parts_by_secret(desired, world, plan, plan.conditions, requests)
    return _assemble_documents(
        desired, plan, entries, _requests_document(world, requests), annotates=True
    )

"""The status in Vault, built in one call and without the writer's reuse."""

from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.report.vault_status.projection import _assemble_documents, _status_parts_by_secret
from bridge.report.vault_status.requests import requests_status


def build_status_documents(configured, world, plan, *, requests=None):
    """Return everything that the bridge should publish in Vault after a cycle."""
    desired = resolve_trees_and_labels(configured, world).desired
    entries = _status_parts_by_secret(desired, world, plan, plan.conditions, requests)
    answers = requests_status(world.swarm, configured=requests is not None)
    return _assemble_documents(desired, plan, entries, answers, annotates=True)

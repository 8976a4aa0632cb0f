"""The status in Vault, built in one call and without the writer's reuse."""

from bridge.report.vault_status.projection import StatusDocumentBuilder


def build_status_documents(configured, world, plan, *, requests=None):
    """Return everything that the bridge should publish in Vault after a cycle."""
    return StatusDocumentBuilder().build(configured, world, plan, requests=requests)

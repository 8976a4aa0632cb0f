"""The status in Vault, built in one call and without reuse."""

from __future__ import annotations

from collections.abc import Sequence

from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import RequestSettings
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.report.vault_status.documents import RowPage, SecretRow
from bridge.report.vault_status.obstacles import (
    obstacle_for_hand_made_alias,
    obstacle_for_hand_made_in_use,
)
from bridge.report.vault_status.pages import measure_row, paginate_measured
from bridge.report.vault_status.projection import (
    StatusDocuments,
    _assemble_documents,
    _requests_document,
    _status_parts_by_secret,
)
from bridge.report.vault_status.wording import _steps_for_operators_text


def paginate(rows: Sequence[SecretRow]) -> dict[str, RowPage]:
    """Split the rows of ``list`` into documents, called pages, and return them by Vault path.

    A checksum of the secret's name selects a row's page, so a changed row rewrites only one page.
    """
    return paginate_measured([measure_row(row) for row in rows])


def build_status_documents(
    configured: Desired, world: World, plan: Plan, *, requests: RequestSettings | None = None
) -> StatusDocuments:
    """Return everything that the bridge should publish in Vault about its status after a cycle.

    Args:
        requests: The setting ``vault.requests``. If it is set, the advice in the documents shows
            the ``vault`` command that writes a request.
    """
    desired = resolve_trees_and_labels(configured, world).desired
    entries = _status_parts_by_secret(desired, world, plan, plan.conditions, requests)
    return _assemble_documents(
        desired, plan, entries, _requests_document(world, requests), annotates=True
    )


def hand_made_in_use_texts(hand_made: Sequence[str], services: Sequence[str]) -> tuple[str, str]:
    """Return the status summary and the advice while hand-made Docker secrets are in use."""
    obstacle = obstacle_for_hand_made_in_use(hand_made, services)
    return obstacle.text, _steps_for_operators_text([obstacle])


def hand_made_alias_texts(names: Sequence[str], condition: Condition) -> tuple[str, str]:
    """Return the status summary and the advice for a hand-made secret with the name of an alias."""
    obstacle = obstacle_for_hand_made_alias(names, condition)
    return obstacle.text, _steps_for_operators_text([obstacle])

"""Condenses the secrets of an instance into a few pages of rows, which ``list`` reads.

A checksum of a secret's name selects its page. A change thus rewrites one page, and the pages need
not be read at the same instant. Pages are written before the queued status documents, and the
heartbeat confirms both separately. So neither ``list`` nor ``wait`` delays the other.
"""

import json
import zlib
from collections.abc import Sequence
from dataclasses import dataclass

from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.model.text.masking import mask_stored_text
from bridge.report.vault_status import advice
from bridge.report.vault_status.documents import (
    PAGES,
    RowPage,
    SecretRow,
    SecretStatus,
)

MAX_PAGE_BYTES = 192 * 1024
"""Bytes of JSON in a page. Escaping at most doubles them, and Consul's storage takes 512 KiB."""

_MAX_MESSAGE = 1000


@dataclass(frozen=True, slots=True)
class MeasuredRow:
    """A row of ``list``, with the two numbers needed to spread rows over documents in Vault.

    These are the row's size in bytes, and the checksum of the secret's name, which selects the
    document.
    """

    row: SecretRow
    checksum: int
    size: int


def row_of(name: str, status: SecretStatus) -> SecretRow:
    """Return a secret's row for ``list``, built from its status document."""
    state, reason = _state_and_reason(status)
    overdue = status.overdue
    if overdue is None and status.reason in (Reason.OVERDUE, Reason.UP_TO_DATE):
        overdue = status.reason == Reason.OVERDUE  # the first stored format has only the reason
    return SecretRow(
        secret=name,
        source=status.source,
        rotate_on=status.rotate_on,
        kind=status.kind,
        vault_version=status.vault_version,
        running_version=status.running_version,
        created=status.created or _version_creation_time(status),
        state=state,
        reason=reason,
        overdue=overdue,
        overdue_at=status.overdue_at,
        expires=status.expires,
        summary=status.summary,
        message=_truncate_long_message(mask_stored_text(status.error or status.message)),
        to_do=status.to_do,
        unchecked=status.unchecked,
        next_step=status.next_step,
        vault_name=status.vault_name,
        running_name=status.running_name,
        running_outside_vault=status.running_outside_vault,
    )


def row_for_unresolved_name(condition: Condition) -> SecretRow:
    """Return the row of a failing tree, or of a secret that a service names but nothing defines.

    A condition without a name stands for a hold of the whole instance.
    """
    source = condition.source
    summary = "it is not mirrored" if condition.name else "the whole instance is held"
    steps = advice.VaultUserAdviser(condition).advice()
    return SecretRow(
        secret=condition.name,
        source=source.full_path if source else "",
        state=condition.state,
        reason=condition.reason,
        overdue=False,
        summary=f"{summary} ({condition.reason})",
        message=_truncate_long_message(condition.message),
        to_do=steps.to_do,
        next_step=steps.next_step,
    )


def measure_row(row: SecretRow) -> MeasuredRow:
    """Compute a row's size in bytes, and the checksum of its name, which pagination needs.

    This takes far longer than the pagination itself, so callers keep the result while the row is
    unchanged.
    """
    text = json.dumps(vars(row), separators=(",", ":"))
    size = len(text) + 5 * sum(map(text.count, "<>&"))  # Vault stores these as \u003c
    return MeasuredRow(row, zlib.crc32(ascii(row.secret).encode()), size)


def paginate_measured(rows: Sequence[MeasuredRow]) -> dict[str, RowPage]:
    """Split rows whose sizes are already known into pages, and return the pages by Vault path."""
    count = 1
    while True:
        shares: list[list[MeasuredRow]] = [[] for _ in range(count)]
        for measured in rows:
            shares[measured.checksum % count].append(measured)
        if count >= len(rows) or all(sum(m.size for m in s) <= MAX_PAGE_BYTES for s in shares):
            return {
                f"{PAGES}{number}": RowPage(count, tuple(measured.row for measured in share))
                for number, share in enumerate(shares)
            }
        count *= 2


def _truncate_long_message(message: str) -> str:
    return message if len(message) <= _MAX_MESSAGE else message[:_MAX_MESSAGE] + "..."


def _state_and_reason(status: SecretStatus) -> tuple[str, str]:
    """Return the state and reason that ``list`` shows for a secret.

    They can be worse than the document's own: a secret that is ``Synced`` there may have a failed
    version, an invalid credential, a failing service or an unfinished rotation.
    """
    if status.state not in (State.SYNCED, State.ROLLING):
        return status.state, status.reason
    outcome = status.current_outcome
    state_of_version = outcome.state if outcome else None
    if state_of_version == "failed":
        return State.DEGRADED, Reason.ROLL_FAILED
    if status.lost:
        return State.DEGRADED, Reason.CREDENTIAL_ENDED  # until the replacement has arrived
    if status.failing:
        return State.DEGRADED, Reason.SERVICE_UNHEALTHY  # until the update has repaired it
    if status.state != State.SYNCED or status.rollout == "idle":
        return status.state, status.reason
    reasons = (status.reason, *(service.reason for service in status.services))
    if status.rollout == "held" and Reason.HAND_MADE_IN_USE in reasons[1:]:
        return status.state, status.reason  # a warning, until a rotation passes the service by
    state = State.HELD if status.rollout == "held" else State.ROLLING
    return state, next((reason for reason in reasons if reason != Reason.UP_TO_DATE), "")


def _version_creation_time(status: SecretStatus) -> str | None:
    """Return when the version in use was created; None if the status document does not say.

    If no task has a version of the secret, Vault's current version counts. If the current version
    only repeats earlier content, its time is that of the first version with that content.
    """
    number = status.running_version or status.vault_version
    if status.since and number == status.vault_version:
        return status.since.created
    candidates = (status.complete, None if status.rotate_on else status.seen)
    return next((v.created for v in candidates if v and v.version == number), None)

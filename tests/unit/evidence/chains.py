"""Records that are linked into a chain."""

from typing import Any

from bridge.evidence.chain import chain_head_after, next_record
from bridge.model.stored.audit_head import AuditHead

Record = dict[str, Any]


def chained(bodies: list[Record]) -> tuple[list[Record], AuditHead]:
    """Return the records of some contents, and the head."""
    head, records = AuditHead(), []
    for body in bodies:
        records.append(next_record(body, head))
        head = chain_head_after(records[-1], head)
    return records, head

"""The report of `vault-bridge health` on a running bridge, and whether a restart would help."""

import pytest

from bridge.model.reasons import Reason
from bridge.model.reporting.vitals import (
    STUCK_AFTER_SECONDS,
    HeartbeatRecord,
    health_status,
    is_first_read_pending,
    vault_problem_message,
)
from bridge.model.vault.view import NOT_READ_YET, VaultView
from bridge.model.versions.documents import Document, Unreadable
from bridge.model.versions.source import Source
from bridge.sources.kv.source import KvPath

SEALED = Unreadable(Reason.VAULT_UNREACHABLE, "Vault is sealed", everywhere=True)
SLOW = Unreadable(Reason.VAULT_UNREACHABLE, "no answer in time")


@pytest.mark.parametrize(
    ("vitals", "age", "healthy", "words"),
    [
        (
            HeartbeatRecord(at=0, pause=10, cycles=1),
            10 + STUCK_AFTER_SECONDS + 1,
            False,
            "stuck: no sign of life",
        ),
        (
            HeartbeatRecord(at=0, cycles=1, unfit="it cannot log in"),
            1,
            False,
            "unfit: it cannot log in",
        ),
        (
            HeartbeatRecord(at=0, trouble="no manager"),
            1,
            True,
            "waits: no cycle has run yet: no manager",
        ),
        (HeartbeatRecord(at=0, cycles=1, trouble="no manager"), 1, True, "waits: no manager"),
        (HeartbeatRecord(at=0), 1, True, "starts: the first cycle has not ended yet"),
        (HeartbeatRecord(at=0, cycles=1), 2, True, "leads; last cycle 2 s ago"),
        (
            HeartbeatRecord(at=0, cycles=1, vault=""),
            2,
            True,
            "leads; last cycle 2 s ago; Vault answers",
        ),
        (
            HeartbeatRecord(at=0, cycles=1, leader="vm1"),
            2,
            True,
            "stands by, the bridge on vm1 leads",
        ),
    ],
)
def test_bridge_is_unhealthy_only_if_a_restart_helps(
    vitals: HeartbeatRecord, age: float, healthy: bool, words: str
) -> None:
    health = health_status(vitals, age)
    assert health.healthy == healthy
    assert health.message.startswith(words)


@pytest.mark.parametrize(
    ("seen", "words"),
    [
        ((SEALED, NOT_READ_YET), "Vault cannot be used: Vault is sealed"),
        ((SLOW, SLOW), "Vault cannot be used: no answer in time"),
        ((NOT_READ_YET, NOT_READ_YET), "the first look at Vault is under way"),
        ((Unreadable(Reason.PATH_MISSING, "no such path"), SLOW), ""),
    ],
)
def test_error_of_one_path_is_not_a_vault_outage(
    seen: tuple[Document | Unreadable, ...], words: str
) -> None:
    paths: dict[Source, Document | Unreadable] = {
        KvPath("", "kv", str(number)): document for number, document in enumerate(seen)
    }
    view = VaultView(as_of=0.0, paths=paths)
    assert vault_problem_message(view) == words
    assert is_first_read_pending(view) == (set(seen) == {NOT_READ_YET})

"""The remedy for a reason fits the secret's source type."""

import re

import pytest

from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.reasons import Reason, State
from bridge.report.next_step import next_step, remedy
from bridge.report.status.messages import message_and_step_lines
from bridge.sources.kinds import KINDS

_LEASE_REASONS = {
    *(Reason.CREDENTIAL_ENDED, Reason.LEASE_VANISHED, Reason.LEASE_UNSTABLE, Reason.LEASE_ENDING),
    *(Reason.FORCED_BY_EXPIRY, Reason.GENERATIONS_FAILED, Reason.RENEWAL_FAILED),
    *(Reason.REVOCATION_FAILED, Reason.FOREIGN_LEASE, Reason.PRECHECK_FAILED),
    *(Reason.ROLE_MISSING, Reason.CUSTODY_REFUSED, Reason.DATABASE_UNREACHABLE),
}
_GENERATION_REASONS = {Reason.LEASE_UNSTABLE, Reason.GENERATIONS_FAILED, Reason.PRECHECK_FAILED}
_KV_REASONS = {
    *(Reason.PATH_MISSING, Reason.NO_VERSION, Reason.VERSION_DELETED, Reason.VERSION_DESTROYED),
    *(Reason.NOT_KV_V2, Reason.FIELD_NOT_TEXT, Reason.NOT_BASE64, Reason.CONTENT_DIFFERS),
}


@pytest.mark.parametrize(
    ("kind", "others", "never"),
    [
        ("kv", _LEASE_REASONS, r"vault-bridge rotate|leased|another credential|static|database"),
        ("kv.lease", _GENERATION_REASONS, r"vault-bridge rotate|static|database\."),
        ("database", {*_KV_REASONS, Reason.VERSION_WENT_BACK}, r"to Vault|write a |kv|static"),
        ("static", _KV_REASONS, r"to Vault|write a |kv|database\.|revocation"),
    ],
)
def test_each_sentence_fits_the_kind_of_source(kind: str, others: set[Reason], never: str) -> None:
    """A remedy for KV values does not mention leases, and vice versa.

    Args:
        others: Reasons that cannot occur for this source type.
        never: A pattern of advice that makes no sense for it.
    """
    texts = {reason: remedy(reason, "db", "api", kind=kind) for reason in set(Reason) - others}
    assert {reason: text for reason, text in texts.items() if re.search(never, text)} == {}


def test_remedy_says_how_to_get_a_new_value_for_every_kind() -> None:
    for kind in KINDS:
        another = "vault-bridge rotate db" if kind.source_type.leased else "to Vault"
        for reason in (Reason.ROLL_FAILED, Reason.FAILED_ELSEWHERE, Reason.NO_WAY_BACK):
            assert another in remedy(reason, "db", kind=kind.key)


def _failed(name: str, kind: str, *services: str) -> Condition:
    state, reason = State.DEGRADED, Reason.ROLL_FAILED
    return Condition(
        name=name,
        state=state,
        reason=reason,
        message="it failed",
        vault_version=2,
        running_version=1,
        services=tuple(
            ServiceCondition(name=service, version=1, state=state, reason=reason)
            for service in services
        ),
        kind=kind,
    )


def test_remedy_names_the_service_if_only_one_is_affected() -> None:
    assert "`docker service logs api`" in next_step(_failed("db", "kv", "api"))
    assert "`docker service logs SERVICE`" in next_step(_failed("db", "kv", "api", "worker"))


def test_message_for_several_kinds_has_a_remedy_for_each() -> None:
    first, *to_do = message_and_step_lines(
        _failed("db", "database"), _failed("key", "kv"), _failed("x", "kv")
    )
    assert first == "db, key, x: it failed (RollFailed)"
    assert [line.partition(": ")[0] for line in to_do] == ["  To do for db", "  To do for key, x"]

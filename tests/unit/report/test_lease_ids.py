"""The status in Vault has many readers, so it names no lease id."""

from bridge.model.cycle.conditions import Condition, Unrevoked
from bridge.model.reasons import Reason, State
from bridge.report.next_step import next_step
from bridge.report.vault_status.advice import VaultReader


def test_only_the_swarms_operators_are_shown_the_id_of_an_unrevoked_lease():
    lease = "database/creds/shop/Zq81"
    condition = Condition(
        name="db",
        state=State.DEGRADED,
        reason=Reason.REVOCATION_FAILED,
        message="",
        vault_version=2,
        running_version=2,
        kind="database",
        unrevoked=(Unrevoked(version=1, user="app", lease=lease),),
    )
    assert lease in next_step(condition)
    to_do = VaultReader(condition).advice().to_do
    assert "vault lease revoke" in to_do
    assert lease not in to_do

"""Many secrets that are missing in Vault at once give one hold, and nothing is removed."""

import pytest

from bridge.model.cycle.actions import RemoveSecret
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.sources.kv.source import KvPath
from tests.support.builders import desired_of, document, plan_of, secret_of, wanted, world_of
from tests.unit.decide.rollout.rollout_scenes import GOOD

FORBIDDEN = Unreadable(Reason.PERMISSION_DENIED, "the bridge's token may not read it")


def _plan(gone: int, there: int) -> Plan:
    """Plan for secrets of which some are forbidden; the others have a version to be removed."""
    paths = {n: KvPath("", "secret", f"p{n}") for n in range(gone + there)}
    secrets = [wanted(f"s{n}", path=path) for n, path in paths.items()]
    documents: dict[KvPath, KvDocument | Unreadable] = {
        path: FORBIDDEN if n < gone else document(3) for n, path in paths.items()
    }
    versions = [
        secret_of(version, name=f"s{n}", path=path, labels=GOOD)
        for n, path in paths.items()
        for version in (1, 2, 3)
    ]
    return plan_of(desired_of(secrets=secrets), world_of(documents, versions))


@pytest.mark.parametrize(
    ("gone", "there", "many"), [(3, 3, True), (5, 0, True), (2, 0, False), (3, 4, False)]
)
def test_many_missing_secrets_give_one_hold_and_remove_nothing(
    gone: int, there: int, many: bool
) -> None:
    plan = _plan(gone, there)
    assert any(hold.reason == Reason.MANY_MISSING for hold in plan.holds) == many
    removals = [a for chain in plan.chains for a in chain if isinstance(a, RemoveSecret)]
    assert len(removals) == (0 if many else there)


def test_secrets_that_were_never_mirrored_do_not_count_as_missing() -> None:
    paths = [KvPath("", "secret", f"p{n}") for n in range(5)]
    secrets = [wanted(f"s{n}", path=path) for n, path in enumerate(paths)]
    plan = plan_of(desired_of(secrets=secrets), world_of(dict.fromkeys(paths, FORBIDDEN)))
    assert {hold.reason for hold in plan.holds} == {Reason.PERMISSION_DENIED}

"""The facts that are derived from one read of the swarm."""

import pytest

from bridge.model.stored.leased import lease_labels
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.swarm.view import SwarmView, UnparsedObject
from bridge.model.versions.labels import ROLL
from tests.support.builders import NOW, secret_of, service_of

SERVICE_LABELS = {
    f"{ROLL}id-gone": RollRecord(before=(), index=9, at="t").write(),
    quarantine_label_name("id-gone"): Quarantine(QuarantineCause.SERVICE, "t", "died").write(),
    quarantine_label_name("id-api"): Quarantine(QuarantineCause.FAILURE, "t", "died").write(),
}


def view_of(*unread: UnparsedObject, unclear: frozenset[str] = frozenset()) -> SwarmView:
    """Return a view with one service, and a version that has labels for two services."""
    return SwarmView(
        as_of=NOW,
        secrets=(secret_of(1, labels=SERVICE_LABELS),),
        services=(service_of("api"),),
        tasks=(),
        unread=unread,
        unclear=unclear,
    )


def test_labels_of_a_removed_service_are_ignored() -> None:
    (version,) = view_of().versions
    assert version.records == {}
    assert version.quarantines.keys() == {"id-api"}


def test_view_repr_contains_no_lease_id_or_accessor() -> None:
    """The labels contain lease ids, and knowing an id is enough to revoke the lease."""
    labels = lease_labels("lease-1", "accessor-1", "app")
    view = SwarmView(
        as_of=NOW, secrets=(secret_of(1, labels=labels),), services=(service_of("api"),), tasks=()
    )
    for shown in (repr(view), repr(view.secrets), repr(view.versions)):
        assert "lease-1" not in shown
        assert "accessor-1" not in shown


@pytest.mark.parametrize(
    "view",
    [
        view_of(UnparsedObject("service", "", "", error="KeyError")),
        view_of(unclear=frozenset({"id-gone"})),
    ],
    ids=["not understood", "only its id"],
)
def test_unreadable_service_is_not_treated_as_removed(view: SwarmView) -> None:
    (version,) = view.versions
    assert version.records.keys() == {"id-gone"}
    assert version.quarantines.keys() == {"id-api", "id-gone"}

"""The marks and records of removed services."""

from dataclasses import replace

import pytest

from bridge.decide.versions.marks import drop_removed_service_labels
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord
from bridge.model.swarm.view import SwarmView, UnparsedObject
from tests.support.builders import (
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    unmanaged_secret,
    world_of,
)
from tests.unit.decide.rollout.rollout_scenes import GOOD, open_roll

DONE = RollRecord(
    before=(), index=5, at="2026-11-03T00:00:00Z", done="2026-11-03T00:01:00Z"
).write()
QUARANTINE = Quarantine(QuarantineCause.SERVICE, "2026-11-03T00:00:00Z", "died").write()
"""The service's own fault. A failure of the version stays: see ``test_withheld``."""


def dropped(plan: Plan) -> list[tuple[str, set[str]]]:
    """Return which labels of which Docker secrets a plan drops for services that are gone."""
    return [
        (action.docker_name, set(action.drop))
        for chain in plan.chains
        for action in chain
        if isinstance(action, Annotate) and action.reason == Reason.SERVICE_GONE
    ]


def test_labels_of_a_removed_service_are_dropped_in_one_write() -> None:
    """Marks, records that are done or open, and damaged ones; those of living services stay."""
    first = {f"vault-bridge.roll.id-{n}": DONE for n in range(3)} | GOOD
    second = {
        **open_roll("gone"),
        "vault-bridge.roll.id-odd": "{",
        "vault-bridge.aside.id-gone": QUARANTINE,
        "vault-bridge.aside.id-api": QUARANTINE,
        "vault-bridge.roll.id-api": DONE,
        "vault-bridge.aside": QUARANTINE,
    }
    world = world_of(
        document(2),
        [secret_of(1, labels=first), secret_of(2, labels=second)],
        [service_of("api", "db_v1")],
    )
    assert dropped(plan_of(desired_of("api"), world)) == [
        ("db_v1", set(first) - set(GOOD)),
        (
            "db_v2",
            {
                "vault-bridge.roll.id-gone",
                "vault-bridge.roll.id-odd",
                "vault-bridge.aside.id-gone",
            },
        ),
    ]


@pytest.mark.parametrize("label", ["aside", "roll"])
def test_a_service_that_is_gone_does_not_keep_a_version_from_becoming_good(label: str) -> None:
    """So it does not delay the revocation of the former lease either."""
    value = {"aside": QUARANTINE, "roll": DONE}[label]
    labels = {f"vault-bridge.{label}.id-gone": value, "vault-bridge.roll.id-api": DONE}
    api = service_of("api", "db_v2")
    world = world_of(document(2), [secret_of(1, labels=GOOD), secret_of(2, labels=labels)], [api])
    plan = plan_of(desired_of("api"), world)
    ((name, drop),) = dropped(plan)
    kept = {key: value for key, value in labels.items() if key not in drop}
    world = world_of(document(2), [secret_of(1, labels=GOOD), secret_of(2, labels=kept)], [api])
    notes = [a for c in plan_of(desired_of("api"), world).chains for a in c]
    assert name == "db_v2"
    assert "vault-bridge.good" in {key for a in notes if isinstance(a, Annotate) for key in a.put}


def test_service_whose_removal_is_uncertain_keeps_its_labels() -> None:
    """The service appeared between the two lists of one read, or it is unreadable."""
    world = world_of(document(1), [secret_of(1, labels=open_roll("new"))])
    assert dropped(plan_of(desired_of(), world))
    view = replace(world.swarm, unclear=frozenset({"id-new"}))
    assert not dropped(plan_of(desired_of(), replace(world, swarm=view)))


@pytest.mark.parametrize("kind", ["service", "task", "secret"])
def test_labels_stay_while_any_object_is_unreadable(kind: str) -> None:
    """The unreadable object may be the service that seems to be gone."""
    world = world_of(document(1), [secret_of(1, labels=open_roll("gone"))])
    unread = UnparsedObject(kind=kind, id="", name="", service_id="", error="TypeError")
    view = replace(world.swarm, unread=(unread,))
    assert not dropped(plan_of(desired_of(), replace(world, swarm=view)))


def test_unconfigured_secret_is_cleaned_up_but_not_another_bridges() -> None:
    """A name that was removed keeps its versions, and no lease longer than need be."""
    labels = {"vault-bridge.aside.id-gone": QUARANTINE}
    secrets = (
        secret_of(1, name="former", labels=labels),
        secret_of(1, instance="other", docker_name="theirs_v1", labels=labels),
        replace(unmanaged_secret("handmade"), labels=labels),
    )
    ((note,),) = drop_removed_service_labels(
        "default", SwarmView(as_of=0.0, secrets=secrets, services=(), tasks=())
    )
    assert isinstance(note, Annotate)
    assert note.docker_name == "former_v1"

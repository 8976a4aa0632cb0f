"""A mark in which an earlier release has stored a part of a value is rewritten (I6)."""

from bridge.model.cycle.actions import Annotate
from bridge.model.stored.marks import Quarantine, QuarantineCause, labels_with_engine_errors_masked
from bridge.model.versions.labels import QUARANTINE
from tests.support.builders import actions_of, desired_of, document, plan_of, secret_of, world_of


def notes(labels: dict[str, str]) -> list[Annotate]:
    world = world_of(document(1), secrets=[secret_of(1, labels=labels)])
    return actions_of(plan_of(desired_of(), world), Annotate)


def test_unmasked_mark_is_rewritten_once() -> None:
    why = 'a task reported: template: expansion:1: function "Hunter2" not defined'
    labels = {QUARANTINE: Quarantine(QuarantineCause.FAILURE, "2026-11-02T00:00:00Z", why).write()}
    (note,) = notes(labels)
    assert not note.put  # it would bring back a mark that the same cycle drops
    assert notes(labels_with_engine_errors_masked(labels)) == []

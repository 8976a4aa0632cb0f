"""Writes the labels with which each field of ``files: all`` becomes a secret of its own."""

from collections.abc import Callable, Iterable

from bridge.decide.versions.field_labels import converted_labels
from bridge.errors import NotFound, OutOfSequence, SwarmRefused
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import PREFIX
from bridge.servers.label_writes import write_labels
from bridge.servers.swarm.writable import WritableSwarm


def convert_to_fields(
    swarm: WritableSwarm,
    secrets: Iterable[DesiredSecret],
    instance: str,
    view: SwarmView,
    may_go_on: Callable[[], bool],
) -> dict[str, str]:
    """Convert the versions of some secrets; return the engine's refusals, by secret name.

    No plan lists these writes, since they change no service. Raises ``SwarmUnreachable``.

    Args:
        may_go_on: Asked before each secret. What is left is converted in the next cycle.
    """
    refusals = {}
    for secret in secrets:
        if not may_go_on():
            break
        try:
            for present, labels in converted_labels(secret, instance, view):
                own = (key for key in present.labels if key.startswith(PREFIX))
                write_labels(swarm, present.id, labels, set(own) - labels.keys())
        except NotFound, OutOfSequence:
            continue  # the next cycle sees what has changed
        except SwarmRefused as error:
            refusals[secret.name] = error.message
    return refusals

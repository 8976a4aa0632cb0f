"""Detach adopted Docker secrets from the stack that created them from a ``file:``.

``docker stack rm`` removes every Docker secret that has the stack's label.
"""

from __future__ import annotations

from collections.abc import Iterator

from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.allowed import secret_name_in_labels
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.swarm.view import SwarmView


def stack_labels_to_drop(docker_secret: DockerSecret) -> frozenset[str]:
    """Return a set with the name of the label that ties a Docker secret to a stack.

    `docker stack rm` removes the Docker secret unless that label is dropped. The set is empty if
    the Docker secret belongs to no stack.
    """
    return frozenset({STACK_LABEL}).intersection(docker_secret.labels)


def detach_from_stacks(instance: str, swarm: SwarmView) -> Iterator[Annotate]:
    """Yield the writes that drop the stack label from each of the instance's Docker secrets."""
    for docker_secret in swarm.secrets:
        if STACK_LABEL not in docker_secret.labels:
            continue
        if name := secret_name_in_labels(docker_secret.labels, instance):
            stack = docker_secret.labels[STACK_LABEL]
            yield Annotate(
                secret=name,
                secret_id=docker_secret.id,
                docker_name=docker_secret.name,
                reason=Reason.SUPERSEDED,
                why=f"it leaves the stack {stack}, so that `docker stack rm` keeps it",
                drop=frozenset({STACK_LABEL}),
            )

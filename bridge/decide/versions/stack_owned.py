"""Docker secrets that a stack created from a ``file:``, and the bridge's release of them.

``docker stack rm`` removes every Docker secret that has the stack's label.
"""

from __future__ import annotations

from collections.abc import Iterator

from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.allowed import secret_of
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.swarm.view import SwarmView


def stack_label(docker_secret: DockerSecret) -> frozenset[str]:
    """Return the label that ties a Docker secret to a stack, if it has that."""
    return frozenset({STACK_LABEL}).intersection(docker_secret.labels)


def detach_from_stacks(instance: str, swarm: SwarmView) -> Iterator[Annotate]:
    """Take the instance's Docker secrets out of their stacks, whoever has adopted them."""
    for docker_secret in swarm.secrets:
        if STACK_LABEL not in docker_secret.labels:
            continue
        if name := secret_of(docker_secret.labels, instance):
            stack = docker_secret.labels[STACK_LABEL]
            yield Annotate(
                secret=name,
                secret_id=docker_secret.id,
                docker_name=docker_secret.name,
                reason=Reason.SUPERSEDED,
                why=f"it leaves the stack {stack}, so that `docker stack rm` keeps it",
                drop=frozenset({STACK_LABEL}),
            )

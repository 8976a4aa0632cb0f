"""Warns of the hand-made Docker secrets that no rotation replaces, for `check` and `status`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from bridge.decide.versions.adoption import never_adopted
from bridge.model.advice.table import NAME_ALIAS
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.stack_files import file_warning
from bridge.model.swarm.view import SwarmView


class Unrotated(NamedTuple):
    """A hand-made version of a secret, and the services that keep it since no entry lists them."""

    secret: DesiredSecret
    docker_secret: DockerSecret
    services: list[str]

    @property
    def message(self) -> str:
        """The warning about one of the services, with the step that ends it."""
        secret, name = self.secret, self.docker_secret.name
        is_alias = name in dict(secret.aliases).values()
        if is_alias or not never_adopted(secret):
            step = f"run `vault-bridge adopt {secret.name}`"
        else:
            step = f"list it below `secrets.{secret.name}.services`"
            if secret.aliases:
                step = f"{NAME_ALIAS.text}. Without a stack file, {step}"
        message = f"it has the hand-made {name}, which no rotation replaces: {step}"
        return with_file_warning(message, self.docker_secret)


def unrotated(secrets: Iterable[DesiredSecret], swarm: SwarmView) -> Iterator[Unrotated]:
    """Yield the hand-made versions that unlisted services have, unless `adopt` is under way."""
    for secret in secrets:
        for docker_secret in swarm.hand_made_versions(secret):
            if docker_secret.id in swarm.being_adopted(secret.name):
                continue
            listed = {mapping.service for mapping in secret.services}
            users = swarm.services_by_secret.get(docker_secret.id, ())
            if services := [service.name for service in users if service.name not in listed]:
                yield Unrotated(secret, docker_secret, services)


def unrotated_lines(secrets: Iterable[DesiredSecret], swarm: SwarmView) -> Iterator[str]:
    """Yield a line for each Docker secret, since the table of `status` lacks its services."""
    for each in unrotated(secrets, swarm):
        if each.docker_secret in swarm.hand_made_under_alias(each.secret):
            continue  # the secret's own message has this case
        first, *others = each.services
        more = f" (and {len(others)} more)" if others else ""
        yield f"{first}{more}: {each.message}"


def with_file_warning(message: str, docker_secret: DockerSecret | None) -> str:
    """Add to the advice about a hand-made secret the edit that its stack needs first, if any."""
    warning = file_warning(docker_secret) if docker_secret else None
    return f"{message}. But first edit the stack: {warning}" if warning else message

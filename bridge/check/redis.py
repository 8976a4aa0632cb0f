"""Warns of rotations that would lock the clients out of a Redis server."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.hand_made_names import match_hand_made_name
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.service import Service
from bridge.model.versions.source import InvalidatedBy
from bridge.setup.advice import Json
from bridge.setup.redis import REDIS_GIST, looks_like_redis, redis_warning, settings_as_in_compose


def check_for_redis_server(
    service: Service, raw: Json, image: Json | None, secrets: tuple[DesiredSecret, ...]
) -> Iterator[Finding]:
    """Warn if a service looks like Redis, and takes a secret that may be its own password.

    Args:
        raw: The service as the engine lists it. A guard hides all that the guess rests on.
        image: Its image as the engine inspects it; None if that is not known.
    """
    settings = settings_as_in_compose(raw["Spec"], image)
    if service.runs_to_completion or not looks_like_redis(settings):
        return
    taken = [
        secret.name
        for secret in secrets
        if _takes(service, secret) and secret.source.invalidation != InvalidatedBy.EXPIRY
    ]
    if taken:
        yield Finding(Level.WARNING, service.name, redis_warning(taken), gist=REDIS_GIST)


def _takes(service: Service, secret: DesiredSecret) -> bool:
    """Return whether the service has the secret, or gets it with a rotation or with `adopt`."""
    if any(mapping.service == service.name for mapping in secret.services):
        return True
    aliases = {name for _, name in secret.aliases}
    names = (reference.secret_name for reference in service.references)
    return any(name in aliases or match_hand_made_name(secret, name) for name in names)

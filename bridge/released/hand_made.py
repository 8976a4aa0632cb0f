"""Searches for hand-made Docker secrets by a bare name, without the secret's entry."""

from __future__ import annotations

from collections.abc import Iterable

from bridge.decide.services.retired import HandMadeIdsByName
from bridge.decide.versions.adoption import adoptable_by_patterns
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.versions.names import hand_made_base_names, is_named_like_hand_made_version


def hand_made_secret_ids_by_name(swarm: SwarmView) -> HandMadeIdsByName:
    """Return the ids of the hand-made Docker secrets, by the secret that they may belong to.

    For example, `db_v3` is listed under both `db` and `db_v3`. Docker secrets that a bridge
    manages, or that serve as an alias, are left out.
    """
    return group_by_key(
        (name, secret.id)
        for secret in swarm.secrets
        if not (swarm.is_managed(secret.id) or secret.id in swarm.alias_by_id)
        for name in hand_made_base_names(secret.name)
    )


def find_adoptable_by_name(
    instance: str, name: str, patterns: Iterable[str], swarm: SwarmView
) -> tuple[DockerSecret, ...]:
    """Return the Docker secrets that the secret ``name`` could adopt, newest first.

    A Docker secret qualifies if it is called ``NAME`` or ``NAME_vN``, or matches one of
    ``patterns``. It must be hand-made, or have belonged to this instance before it lost labels.

    Args:
        patterns: Shell patterns for further Docker secret names, such as ``db-password-*``.
    """
    names = (s.name for s in swarm.secrets if is_named_like_hand_made_version(name, s.name))
    return adoptable_by_patterns(instance, (*patterns, *names), swarm)

"""Searches for hand-made Docker secrets by a bare name, without the secret's entry."""

from __future__ import annotations

from bridge.decide.services.retired import HandMadeIdsByName
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.versions.names import hand_made_base_names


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


hand_made_by_name = hand_made_secret_ids_by_name

"""Say whether a retired or lost credential is known to be invalid.

Decisions treat such a credential as unusable from the start. Messages must not: Vault may still
fail to revoke it, or may revoke its lease and leave the user.
"""

from __future__ import annotations

from bridge.decide.context import Context
from bridge.decide.credentials.orphaned_users import why_user_survives_revocation
from bridge.decide.credentials.stage import Generation, GenerationStage
from bridge.decide.credentials.unconfirmed_users import may_revocation_keep_user


def may_still_work(generation: Generation, context: Context) -> bool:
    """Return whether a generation is retired or lost, but is not known to be invalid."""
    version, leased = generation.stored, generation.stored.leased
    if leased is None or not generation.is_retired_or_lost or generation.dead or leased.dead:
        return False
    if not _is_gone_in_vault(generation):
        return True
    if generation.stage != GenerationStage.ENDED and (
        leased.user_left or why_user_survives_revocation(version, context.vault)
    ):
        return True
    return may_revocation_keep_user(version, context.world)


def invalidity_text(generation: Generation, context: Context) -> str:
    """Return what is known of a credential that services must leave, as "is no longer valid"."""
    if not may_still_work(generation, context):
        return "is no longer valid"
    if _is_gone_in_vault(generation):
        return "has lost its lease"
    return "is not yet revoked, but may stop working at any moment"


def _is_gone_in_vault(generation: Generation) -> bool:
    return generation.lease_gone or generation.stage == GenerationStage.ENDED

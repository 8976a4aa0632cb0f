"""Detect a credential whose fields are split across several secrets by mistake.

Say that `db_user` takes `username` from a database role, and `db_password` takes `password`. Each
secret gets its own credential from Vault, so the password does not belong to the user.
"""

from collections.abc import Iterator, Sequence
from itertools import permutations

from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.content.payload import fields_used
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.swarm.view import group_by_key


def holds_for_fields_split_across_secrets(desired: Desired) -> Iterator[Hold]:
    """Yield a hold for each secret that seems to hold only half of a credential.

    Say that one secret takes `username` from a role, and another takes `password`. Each gets its
    own credential from Vault, so the two do not match. The hold is only reported: the guess may be
    wrong, and must stop no renewal.
    """
    leased = (secret for secret in desired.secrets if secret.leased)
    for secrets in group_by_key((str(secret.source), secret) for secret in leased).values():
        if len(secrets) > 1:
            yield from _holds_for_split_fields_of_one_source(secrets)


def _holds_for_split_fields_of_one_source(secrets: Sequence[DesiredSecret]) -> Iterator[Hold]:
    by_fields = group_by_key(
        (fields, secret)
        for secret in secrets
        if (fields := _used_fields_that_belong_together(secret))
    )
    holds: dict[str, Hold] = {}
    for (own, takers), (other, others) in permutations(by_fields.items(), 2):
        if own < other or other < own:
            continue  # one field may be a whole credential, such as a token
        served = {mapping.service for secret in others for mapping in secret.services}
        for secret in takers:
            meets = any(mapping.service in served for mapping in secret.services)
            if meets or own.isdisjoint(other):
                message = (
                    f"{secret.name} takes {_quoted_list(own - other)} and {others[0].name} takes"
                    f" {_quoted_list(other - own)}, but each secret gets its own credential from"
                    f" {secret.source}: make them the `files` of one secret"
                )
                hold = Hold(secret=secret.name, reason=Reason.CREDENTIAL_SPLIT, message=message)
                holds.setdefault(secret.name, hold)
    yield from holds.values()


def _used_fields_that_belong_together(secret: DesiredSecret) -> frozenset[str] | None:
    """Return which of a credential's interdependent fields a secret uses.

    Such fields only work together, like `username` and `password`. The result is None if the secret
    uses all fields of the credential.
    """
    used, paired = fields_used(secret.content), secret.source.paired_fields
    return used if used is None or paired is None else used & paired


def _quoted_list(fields: frozenset[str]) -> str:
    return ", ".join(f"`{name}`" for name in sorted(fields))

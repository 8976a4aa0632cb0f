"""Keeps an adoption that the guard refuses from holding up its secret, and retries it later.

Say that an operator adopts the hand-made Docker secret `old_pw` as a version of `db`. `adopt`
stores a request, and the bridge carries it out by labelling `old_pw`. The guard, the proxy before
the engine, allows that only if the entry of `db` lists `old_pw` in ``adopt_names``.

While a request is pending, `db` does not rotate. So ``request_refused_by_guard`` marks it as
refused, and notes the present ``adopt_names``. Once the operator deploys a configuration with other
names, ``with_adoptions_retried`` makes the request pending again. It thus does not matter whether
`adopt` or that deploy comes first.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from bridge.decide.context import Context
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.hand_made_names import match_hand_made_name
from bridge.model.cycle.actions import Annotate, backoff_key_of
from bridge.model.cycle.memory import Backoff
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.engine_rights import GUARD_REFUSAL_PREFIX, guard_rule_in
from bridge.model.text.times import parse_seconds

_UNCONFIGURED_SECRET_RULE = "name"  # noqa: S105 a message, not a value
"""The rule by which the guard refuses a secret that is not in the guard's configuration."""


def request_refused_by_guard(
    secret: DesiredSecret, request: OperatorRequest, notes: Iterable[Annotate], context: Context
) -> OperatorRequest | None:
    """Return an ``adopt`` request marked as refused, if the guard has refused one of its writes.

    The result is None otherwise, and for any other command.

    Args:
        notes: The label writes that carry out the request.
    """
    if request.do != RequestCommand.ADOPT:
        return None
    for note in notes:
        backoff = context.memory.backoffs.get(backoff_key_of(note))
        if backoff is None or backoff.until <= parse_seconds(request.at):
            continue  # the failure of an earlier request says nothing about this one
        rule = _refusing_guard_rule(backoff)
        if rule is None:
            continue
        match = match_hand_made_name(secret, note.docker_name)
        if match and match.is_adoptable:
            remedy = "the guard has another configuration than the bridge"
        else:
            remedy = (
                f"the bridge tries again once its entry {secret.name} below `secrets` has"
                f" `adopt_names: [{note.docker_name}]`. For a secret of a tree, the command prints"
                " the entry"
            )
        message = (
            f"{GUARD_REFUSAL_PREFIX} `{rule}` does not allow it for {note.docker_name}: {remedy}"
        )
        return replace(request, refused=message, refused_with=secret.adopt_names)
    return None


def is_adoption_refused_by_guard(key: str, backoff: Backoff) -> bool:
    """Return whether a failed action is an adoption's label write that the guard has refused.

    That write is not retried, and the refused request already reports the failure.
    """
    return key.endswith(f" {Reason.ADOPTED}") and _refusing_guard_rule(backoff) is not None


def _refusing_guard_rule(backoff: Backoff) -> str | None:
    rule = guard_rule_in(backoff.message)
    if rule == _UNCONFIGURED_SECRET_RULE:
        return None  # as during a deploy; nothing of the secret can rotate until the guard has it
    return rule


def with_adoptions_retried(world: World, desired: Desired) -> World:
    """Return ``world`` with refused ``adopt`` requests made pending again, if they may succeed now.

    A request that the guard refused is tried again once the secret's ``adopt_names`` has changed.
    It also becomes pending once its hand-made Docker secrets are gone, and then ends without a
    write.
    """
    requests = world.swarm.operator_requests
    if all(request.refused_with is None for request in requests.values()):
        return world
    revived = {}
    for secret in desired.secrets:
        request = requests.get(secret.name)
        if request is None or request.refused_with is None:
            continue
        # Once the hand-made Docker secrets are removed, the request ends without a write.
        is_left = any(adopted.secret_id in world.swarm.secret_by_id for adopted in request.adopts)
        if request.refused_with != secret.adopt_names or not is_left:
            revived[secret.name] = replace(request, refused="", refused_with=None)
    if not revived:
        return world
    return replace(world, swarm=replace(world.swarm, operator_requests={**requests, **revived}))

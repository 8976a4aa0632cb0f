"""Adopt hand-made Docker secrets as versions of a secret.

Say that an operator runs `adopt`, to make the hand-made `old_pw` a version of `db`. The command
stores a request. The bridge carries it out by writing labels, and updates no service:

1. A Docker secret whose value equals a version in Vault becomes that version. Any other counts as
   older than all of Vault's versions: it is kept, and services can be rolled back to it.
2. Adopted versions are good at once, since services have already run on them.
3. A service on an older version would be updated to the newest. So the newer ones are quarantined
   for that service, as after ``docker service rollback``, until the next version or ``resume``.

The guard allows those labels only if the entry of `db` lists `old_pw` in ``adopt_names``. While a
request is pending, `db` does not rotate. So ``request_refused_by_guard`` marks it as refused, and
``with_adoptions_retried`` makes it pending again once the configuration has other names. It thus
does not matter whether `adopt` or the deploy of that configuration comes first.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from fnmatch import fnmatchcase

from bridge.decide.context import Context
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Command, Step, Steps, Write
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.hand_made_names import (
    belongs_to_other_entry,
    match_hand_made_name,
    why_not_adoptable,
)
from bridge.model.cycle.actions import Annotate, backoff_key_of
from bridge.model.cycle.memory import Backoff
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.history import is_quarantine_from_adoption
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.replaced import ReplacedVersion, write_replaced_versions
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.allowed import secret_name_in_labels
from bridge.model.swarm.engine_rights import GUARD_REFUSAL_PREFIX, guard_rule_in
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import (
    ADOPTED,
    GOOD,
    MAY_REMOVE,
    REPLACES,
    SAME_BUT_FOR_NEWLINE,
    SAME_BYTES,
    SHAPE,
    identity_labels,
)
from bridge.model.versions.source import HAND_MADE_VERSION, Identity, hand_made_identity


def adoptable_docker_secrets(
    secret: DesiredSecret,
    instance: str,
    swarm: SwarmView,
    *,
    patterns: Iterable[str],
    owners: Mapping[str, str],
) -> list[DockerSecret]:
    """Return the Docker secrets that a configured secret could adopt, newest first.

    A Docker secret qualifies if its name is one that the secret's entry recognises, or matches
    ``patterns``. Docker secrets that belong to another entry of the configuration are left out.
    """
    names = []
    for docker_secret in swarm.secrets:
        match = match_hand_made_name(secret, docker_secret.name)
        if match is None or match.file:
            continue  # one of several files is no version by itself
        # Skip an unused Docker secret that the guard would not allow. It does no harm, and would
        # get the whole adoption refused.
        if match.is_adoptable or docker_secret.id in swarm.used_secret_ids:
            names.append(docker_secret.name)
    patterns = (*patterns, *names)
    matching = (s for s in swarm.secrets if any(fnmatchcase(s.name, p) for p in patterns))
    adoptable = (s for s in matching if swarm.may_be_adopted(s.id, instance))
    own = (s for s in adoptable if not belongs_to_other_entry(secret, s.name, owners))
    return sorted(own, key=lambda each: (each.created, each.name), reverse=True)


def adoption_conflict(instance: str, name: str, adopts: Iterable[str], swarm: SwarmView) -> str:
    """Return an error if an adoption would leave a service with two versions of one secret.

    The result is empty if there is no such service.

    Args:
        adopts: Ids of the Docker secrets to adopt.
    """
    version_ids = {version.id for version in swarm.versions_of(instance, name)} | set(adopts)
    for service in swarm.services:
        held = dict.fromkeys(ref.secret_name for ref in service.references_to(version_ids))
        if len(held) > 1:
            return (
                f"{service.name} refers to {' and '.join(held)}, and a service has one version of a"
                " secret at a time: give the service one of them, or each a secret of its own"
            )
    return ""


def plan_adoption(
    target: SecretTarget, request: OperatorRequest, context: Context
) -> tuple[Annotate, ...] | str | None:
    """Return the label writes that adopt hand-made Docker secrets, as an operator has requested.

    If the request is refused, the result is the reason. It is None while the secret cannot be read
    in Vault.

    The adoption is safe to repeat after a crash: only the missing labels are written.
    """
    secret, swarm = target.secret, context.swarm
    if why_not_adoptable(secret) and secret.aliases:
        return tuple(_adopt_as_aliases(secret, request, context))
    refused = why_not_adoptable(secret) or adoption_conflict(
        context.instance, secret.name, (adopted.secret_id for adopted in request.adopts), swarm
    )
    if refused:
        return refused
    document = context.vault.result_for(secret.source)
    if isinstance(document, Unreadable):
        return None
    versions = secret.source.versions(document, context.now)
    new: dict[str, Identity] = {}
    for adopted in request.adopts:
        docker_secret = swarm.secret_by_id.get(adopted.secret_id)
        if docker_secret is None or not swarm.may_be_adopted(docker_secret.id, context.instance):
            continue
        equal = next((identity for identity in versions if adopted.equals_version(identity)), None)
        if equal is None and adopted.version != HAND_MADE_VERSION:
            return (
                f"version {adopted.version} of {secret.source} is gone from Vault since"
                f" {docker_secret.name} was compared with it: repeat `adopt`"
            )
        new[docker_secret.id] = equal or hand_made_identity(secret.source, docker_secret.created)
    return tuple(_adoption_label_writes(target, request, new, context))


def hand_made_aliases(
    instance: str, secret: DesiredSecret, swarm: SwarmView
) -> Iterator[tuple[str, DockerSecret]]:
    """Yield the hand-made Docker secrets whose names the configuration gives to aliases.

    Each item is the name of the file that the alias is for, and the hand-made Docker secret.
    """
    for file, name in secret.aliases:
        holder = swarm.secret_by_lower_name.get(name.lower())
        if holder and holder.name == name and swarm.may_be_adopted(holder.id, instance):
            yield file, holder


def _adopt_as_aliases(
    secret: DesiredSecret, request: OperatorRequest, context: Context
) -> Iterator[Annotate]:
    """Yield the label writes that turn hand-made Docker secrets into aliases of a secret.

    A leased secret, or a secret with several files, cannot adopt hand-made Docker secrets as
    versions. So they become aliases that belong to no version, and the first switch replaces them.
    """
    requested = {adopted.secret_id for adopted in request.adopts}
    for file, docker_secret in hand_made_aliases(context.instance, secret, context.swarm):
        if docker_secret.id in requested:
            yield Annotate(
                secret=secret.name,
                secret_id=docker_secret.id,
                docker_name=docker_secret.name,
                reason=Reason.ALIAS_SWITCHING,
                why="it was made by hand, and is the alias from now on",
                put=alias_labels(context.instance, secret.name, file, None)
                | _may_remove_label(request, docker_secret),
                drop=stack_labels_to_drop(docker_secret),
            )


def _adoption_label_writes(
    target: SecretTarget,
    request: OperatorRequest,
    identities: Mapping[str, Identity],
    context: Context,
) -> Iterator[Annotate]:
    """Yield the label writes of an adoption, one for each Docker secret, the oldest version first.

    Args:
        identities: The version that each hand-made Docker secret becomes, by the Docker secret's
            id.
    """
    secret, swarm = target.secret, context.swarm
    order = {version.id: version.order for version in target.versions}
    order |= {secret_id: (*identity.order, 0) for secret_id, identity in identities.items()}
    marks = _quarantine_labels_by_version(request, order, swarm)
    if kept := _older_adopted_versions_in_use(request, order, swarm):
        # The quarantines go with `resume`, but `wait` must still name these values.
        marks[max(order, key=order.__getitem__)][REPLACES] = write_replaced_versions(kept)
    same_as = {adopted.secret_id: adopted.same for adopted in request.adopts if adopted.same}
    for secret_id in sorted(order, key=order.__getitem__):
        docker_secret = swarm.secret_by_id[secret_id]
        put = {k: mark for k, mark in marks[secret_id].items() if k not in docker_secret.labels}
        why = "services stay on the older version that they are on"
        if alike := _newline_variant_label(request, docker_secret):
            put[SAME_BUT_FOR_NEWLINE] = alike
            why = "it differs from an adopted Docker secret only in a trailing newline"
        identity = identities.get(secret_id)
        if identity:
            put |= identity_labels(context.instance, secret.name, identity)
            put |= {GOOD: request.at, ADOPTED: request.at}
            put |= _may_remove_label(request, docker_secret)
            if not identity.is_hand_made:
                put[SHAPE] = secret.content.shape
            if secret_id in same_as:
                put[SAME_BYTES] = same_as[secret_id]
            equal = _describe_what_has_same_value(
                secret, identity, same_as.get(secret_id, ""), swarm
            )
            why = f"it was made by hand, and equals {equal}"
        if put:
            yield Annotate(
                secret=secret.name,
                secret_id=secret_id,
                docker_name=docker_secret.name,
                reason=Reason.ADOPTED,
                why=why,
                put=put,
                drop=stack_labels_to_drop(docker_secret),
            )


def _may_remove_label(request: OperatorRequest, docker_secret: DockerSecret) -> dict[str, str]:
    removable = (adopted.secret_id for adopted in request.adopts if adopted.may_remove)
    return {MAY_REMOVE: request.at} if docker_secret.id in removable else {}


def _older_adopted_versions_in_use(
    request: OperatorRequest, order: Mapping[str, tuple[int, ...]], swarm: SwarmView
) -> list[ReplacedVersion]:
    """Return the adopted versions that services still use although a newer version exists."""
    newest = max(order.values(), default=())
    kept = []
    for adopted in request.adopts:
        secret_id = adopted.secret_id
        if secret_id in swarm.services_by_secret and order.get(secret_id, newest) < newest:
            kept.append(
                ReplacedVersion(secret_id, swarm.secret_by_id[secret_id].name, adopted.version)
            )
    return kept


def _newline_variant_label(request: OperatorRequest, docker_secret: DockerSecret) -> str | None:
    """Return a new value for a Docker secret's label ``alike``; None if the label is up to date.

    The label lists the ids of the Docker secrets that have the same value apart from a trailing
    newline. Both Docker secrets of such a pair get the label, since either may be removed.
    """
    present = set(filter(None, docker_secret.labels.get(SAME_BUT_FOR_NEWLINE, "").split(",")))
    wanted = set(present)
    for adopted in request.adopts:
        if adopted.alike and docker_secret.id in (adopted.secret_id, adopted.alike):
            wanted |= {adopted.secret_id, adopted.alike} - {docker_secret.id}
    return ",".join(sorted(wanted)) if wanted != present else None


def _describe_what_has_same_value(
    secret: DesiredSecret, identity: Identity, same_id: str, swarm: SwarmView
) -> str:
    """Return text that says which Vault version or Docker secret equals an adopted Docker secret.

    Args:
        identity: The version that the adopted Docker secret becomes.
        same_id: The id of another Docker secret with the same value; empty if there is none.
    """
    if not identity.is_hand_made:
        return f"version {identity.version} of {secret.source}"
    other = swarm.secret_by_id.get(same_id)
    if other:
        return other.name
    return f"no version of {secret.source}"


def _quarantine_labels_by_version(
    request: OperatorRequest, order: Mapping[str, tuple[int, ...]], swarm: SwarmView
) -> dict[str, dict[str, str]]:
    """Return the quarantine labels that keep each service on the adopted version that it has now.

    If a service has `db_v1`, then `db_v2` and all later versions are quarantined for that service.
    The result maps each version's id to the labels to put on it.
    """
    marks: dict[str, dict[str, str]] = {secret_id: {} for secret_id in order}
    for adopted in request.adopts:
        adopted_order = order.get(adopted.secret_id)
        if adopted_order is None:
            continue
        newer_ids = [secret_id for secret_id, other in order.items() if adopted_order < other]
        for service in swarm.services_by_secret.get(adopted.secret_id, ()):
            kept = swarm.secret_by_id[adopted.secret_id].name
            for secret_id in newer_ids:
                why = f"{service.name} still uses the hand-made {kept}"
                if secret_id == adopted.alike:
                    why += ", which differs only in a trailing newline"
                mark = Quarantine(QuarantineCause.OPERATOR, request.at, why).write()
                marks[secret_id][quarantine_label_name(service.id)] = mark
    return marks


def advice_for_adoption_quarantine(target: SecretTarget, mark: Quarantine) -> Steps:
    """Return advice for an operator whose service was left on an older, adopted version.

    An adoption restarts no service, so it quarantines the newer versions for such a service. The
    result is empty if the given quarantine does not come from an adoption.
    """
    newest = target.versions[0]
    if newest.is_quarantined_for_all or not is_quarantine_from_adoption(mark, target.versions):
        return ()
    return (
        Step(
            "restart the service with the newest version",
            Command("resume"),
            when="that value is right for it",
        ),
        Step("write a new value", Write()),
    )


# --- Docker secrets that a stack created from a `file:` -------------------------------------------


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


# --- adoptions that the guard refuses -------------------------------------------------------------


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

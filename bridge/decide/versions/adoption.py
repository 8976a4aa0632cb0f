"""Adopt hand-made Docker secrets as versions of a secret.

Adopting writes labels, and updates no service:

1. A Docker secret whose value equals a version in Vault becomes that version. Any other counts as
   older than all of Vault's versions: it is kept, and services can be rolled back to it.
2. Adopted versions are good at once, since services have already run on them.
3. A service on an older version would be updated to the newest. So the newer ones are quarantined
   for that service, as after ``docker service rollback``, until the next version or ``resume``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from fnmatch import fnmatchcase

from bridge.decide.context import Context
from bridge.decide.versions.stack_owned import stack_labels_to_drop
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Command, Step, Steps, Write
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.hand_made_names import belongs_to_other_entry, match_hand_made_name
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.history import is_quarantine_from_adoption
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.replaced import ReplacedVersion, write_replaced_versions
from bridge.model.stored.requests import OperatorRequest
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import (
    ADOPTED,
    GOOD,
    PREFIX,
    REPLACES,
    SAME_BUT_FOR_NEWLINE,
    SAME_BYTES,
    SHAPE,
    identity_labels,
)
from bridge.model.versions.source import HAND_MADE_VERSION, Identity, hand_made_identity


def adoptable_by_patterns(
    instance: str, patterns: tuple[str, ...], swarm: SwarmView
) -> tuple[DockerSecret, ...]:
    """Return the adoptable Docker secrets whose names match a shell pattern, newest first."""
    matching = (s for s in swarm.secrets if any(fnmatchcase(s.name, p) for p in patterns))
    adoptable = (secret for secret in matching if swarm.may_be_adopted(secret.id, instance))
    return tuple(sorted(adoptable, key=lambda secret: (secret.created, secret.name), reverse=True))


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
    named = adoptable_by_patterns(instance, (*patterns, *names), swarm)
    return [each for each in named if not belongs_to_other_entry(secret, each.name, owners)]


def why_not_adoptable(secret: DesiredSecret) -> str:
    """Return why a secret cannot adopt hand-made Docker secrets as versions; empty if it can."""
    if secret.leased or secret.content.lease:
        return f"{secret.name} is a leased credential, so it cannot adopt a secret without a lease"
    if secret.content.files:
        return f"{secret.name} has several files, and such a secret cannot be adopted"
    return ""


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
                put=alias_labels(context.instance, secret.name, file, None),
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


def bridge_label_names(labels: Iterable[str]) -> frozenset[str]:
    """Return the names of the bridge's own labels among ``labels``.

    They are dropped when the bridge stops managing a hand-made Docker secret.
    """
    return frozenset(label for label in labels if label.startswith(PREFIX))

"""Expand the configuration's trees and the services' labels into a plain list of secrets.

Later steps treat the result as the configuration, and need not know where an entry came from.

A label adds a service to a secret, like an entry below ``services:``. A label that is not granted
or not valid gets a hold, and holds up nothing else (I8). Removing the label does not take the
secret away: the service still refers to a version, and so is still updated (``AskedBy.REFERENCE``).
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from collections.abc import Mapping as Map
from dataclasses import dataclass, replace

from bridge.decide.inputs.fields import awaits_conversion, expand_fields
from bridge.decide.inputs.shared_prechecks import with_shared_prechecks
from bridge.decide.inputs.trees import ExpandedTrees, expand_trees
from bridge.model.configuration.desired import (
    AskedBy,
    Desired,
    DesiredSecret,
    Grant,
    Mapping,
    may_request_secret_by_label,
)
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.file_fields import read_request_label
from bridge.model.swarm.service import Service
from bridge.model.text.suggestions import closest_name
from bridge.model.versions.labels import PREFIX
from bridge.model.versions.source import Source


@dataclass(frozen=True, slots=True)
class ResolvedConfiguration:
    """The configuration, plus what its trees and the services' labels add to it in one cycle.

    A tree adds a secret for each KV path that is needed. A service's label that requests a secret
    adds the service to that secret.

    Attributes:
        desired: The configuration with those additions.
        holds: A hold for each label, tree or path that could not be turned into a secret.
        watched: The trees' deleted and refused paths, see ``ExpandedTrees``.
        unconverted: The secrets with ``files: all`` whose versions still store several files.
    """

    desired: Desired
    holds: tuple[Hold, ...] = ()
    watched: tuple[Source, ...] = ()
    unconverted: tuple[DesiredSecret, ...] = ()

    @property
    def sources(self) -> tuple[Source, ...]:
        """All sources to read from Vault, without duplicates."""
        unconverted = (secret.source for secret in self.unconverted)
        return tuple(dict.fromkeys((*self.desired.sources, *self.watched, *unconverted)))


def ensure_resolved(
    desired: Desired | ResolvedConfiguration, world: World
) -> ResolvedConfiguration:
    """Add what trees and service labels contribute to a configuration, unless that is already done.

    Args:
        desired: The configuration. If it is a ``ResolvedConfiguration``, it is returned unchanged,
            and must have been resolved for this same ``world``.
    """
    return (
        desired
        if isinstance(desired, ResolvedConfiguration)
        else resolve_trees_and_labels(desired, world)
    )


def resolve_trees_and_labels(configured: Desired, world: World) -> ResolvedConfiguration:
    """Return the configuration plus its trees' secrets, and the services that request a secret.

    A service requests a secret with a label. The trees' paths come from Vault's listings in
    ``world``. Each field of a secret with ``files: all`` becomes a secret of its own.
    """
    return with_fields_as_secrets(resolve_to_whole_paths(configured, world), world)


def with_fields_as_secrets(resolved: ResolvedConfiguration, world: World) -> ResolvedConfiguration:
    """Return the result of ``resolve_to_whole_paths`` with a secret for each field of a path."""
    if not resolved.desired.has_entry_with_every_field:
        return resolved  # an idle cycle must not visit each secret
    whole, instance = resolved.desired.secrets, resolved.desired.instance
    unconverted = tuple(s for s in whole if awaits_conversion(s, instance, world.swarm))
    desired, holds = expand_fields(resolved.desired, world)
    return ResolvedConfiguration(desired, (*resolved.holds, *holds), resolved.watched, unconverted)


def resolve_to_whole_paths(configured: Desired, world: World) -> ResolvedConfiguration:
    """Like ``resolve_trees_and_labels``, but a secret with ``files: all`` stays one."""
    labelled = [service for service in world.swarm.services if service.secret_requests]
    if not (labelled or configured.trees):
        return ResolvedConfiguration(configured)
    adopts = {
        name: request
        for name, request in world.swarm.operator_requests.items()
        if request.do == RequestCommand.ADOPT
    }
    expanded_trees = expand_trees(
        configured, world, _requested_secret_names(labelled, adopts, configured.discovery)
    )
    secrets = {secret.name: secret for secret in (*configured.secrets, *expanded_trees.secrets)}
    added: defaultdict[str, list[Mapping]] = defaultdict(list)
    holds = [*expanded_trees.holds.values(), *_refused_adoption_holds(adopts, secrets, configured)]
    for name, result in _resolve_labels_that_request_secrets(
        labelled, secrets, expanded_trees, configured
    ):
        if isinstance(result, Mapping):
            added[name].append(result)
        else:
            holds.append(result)
    for name, mappings in added.items():
        secrets[name] = replace(secrets[name], services=(*secrets[name].services, *mappings))
    desired = replace(configured, secrets=with_shared_prechecks(list(secrets.values())))
    return ResolvedConfiguration(desired, tuple(holds), expanded_trees.watched)


def _requested_secret_names(
    labelled: Iterable[Service], adopts: Map[str, OperatorRequest], grants: Collection[Grant]
) -> set[str]:
    """Return the secret names that services request by label, and those that await adoption.

    A label counts only if ``grants`` allows its service to request that name.
    """
    granted = {
        n
        for s in labelled
        for n in s.secret_requests
        if may_request_secret_by_label(grants, s.name, n)
    }
    return granted.union(name for name, request in adopts.items() if not request.refused)


def _refused_adoption_holds(
    adopts: Map[str, OperatorRequest], secrets: Collection[str], configured: Desired
) -> Iterator[Hold]:
    """Yield a hold for each refused `adopt` of a secret that a tree could provide, but does not.

    A refusal is normally shown in the status of its secret. This secret does not exist yet, so
    nothing else would report the refusal.
    """
    for name, request in adopts.items():
        reported_elsewhere = name in secrets or not any(
            tree.could_produce_name(name) for tree in configured.trees
        )
        if request.refused and not reported_elsewhere:
            message = f"adopt was refused: {request.refused}"
            yield Hold(secret=name, reason=Reason.WISH_REFUSED, message=message)


def _resolve_labels_that_request_secrets(
    labelled: Iterable[Service],
    secrets: Map[str, DesiredSecret],
    expanded_trees: ExpandedTrees,
    configured: Desired,
) -> Iterator[tuple[str, Mapping | Hold]]:
    """Yield (secret name, result) for each label in which a service requests a secret.

    The result is a ``Mapping`` that gives the service the secret, or a hold that says why not.
    """
    listed = {(s.name, mapping.service) for s in configured.secrets for mapping in s.services}
    for service in sorted(labelled, key=lambda service: service.name):
        for name in service.secret_requests:
            # An entry in the configuration wins over the label.
            if (name, service.name) not in listed:
                result = _resolve_label_that_requests_secret(
                    service, name, secrets, expanded_trees, configured
                )
                if result:
                    yield name, result


def _resolve_label_that_requests_secret(
    service: Service,
    name: str,
    secrets: Map[str, DesiredSecret],
    expanded_trees: ExpandedTrees,
    configured: Desired,
) -> Mapping | Hold | None:
    """Return the ``Mapping`` that gives a service the secret that its label requests.

    If the label is invalid or not allowed, the result is a hold. It is None if the label may be
    meant for another bridge.
    """
    label = f"the label {PREFIX}{name if name != PREFIX else ''} of {service.name}"
    hold = Hold(secret=name, reason=Reason.LABEL_MISTAKEN, message="", service=service.name)
    if not may_request_secret_by_label(configured.discovery, service.name, name):
        # Another bridge may have a secret of that name, and judges the label itself.
        if name not in secrets and not expanded_trees.has_path_for_name(name):
            return None
        message = f"{label}: `discovery.allow_services` does not let it ask for that"
        return replace(hold, reason=Reason.LABEL_NOT_ALLOWED, message=message)
    if name not in secrets:
        tree_hold = expanded_trees.why_missing(name)
        if tree_hold:
            return replace(
                hold, reason=tree_hold.reason, message=tree_hold.message, waits=tree_hold.waits
            )
        close = closest_name(name, secrets)
        hint = f"; did you mean {close}?" if close else ""
        return replace(hold, message=f"{label}: there is no secret {name}{hint}")
    file = read_request_label(service.secret_requests[name])
    if isinstance(file, str):  # the label's value is invalid, and this is the error
        return replace(hold, message=f"{label}: {file}")
    if secrets[name].content.every_field and file.target and not file.file:
        return replace(hold, message=f"{label}: say with `file` which field gets that target")
    return Mapping(service.name, (file,), AskedBy.LABEL)

"""Compares hand-made Docker secrets with the versions in Vault, and forecasts their adoption.

The engine shows a Docker secret's value only to tasks. The bridge does not need it: the engine
reports whether a given value equals the stored one, see ``Swarm.holds``. Each version is read from
Vault once, and nothing is written.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import with_mirrored_tree_secrets
from bridge.decide.inputs.trees import expand_trees
from bridge.decide.preview.forecast import forecast_changes
from bridge.decide.versions.adoption import (
    adoptable_docker_secrets,
    adoption_conflict,
    hand_made_aliases,
)
from bridge.errors import BridgeError, ContentRefused, Exit, VaultRefused
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.hand_made_names import why_not_adoptable
from bridge.model.content.flaws import flaw_warning, flaws_of
from bridge.model.content.newlines import newline_variants, without_newline
from bridge.model.content.payload import Concealed, render
from bridge.model.cycle.changes import ChangeKind
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.requests import AdoptionMatch, OperatorRequest
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.names import hand_made_base_names
from bridge.model.versions.source import Identity
from bridge.observe.vault.read import read_vault_view
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.kinds import kind_of
from bridge.sources.units import ReadUnits


class CannotAdopt(BridgeError):
    """The hand-made Docker secrets cannot be adopted, or adopting them would roll services."""

    exit_code = Exit.HELD


@dataclass(frozen=True, slots=True)
class MatchExceptForNewline:
    """A version from which a hand-made Docker secret differs only in a trailing newline.

    Attributes:
        docker_id: The version's Docker secret; None if it has none.
    """

    version: int
    docker_id: str | None


@dataclass(frozen=True, kw_only=True, slots=True)
class HandMadeComparison:
    """A hand-made Docker secret, and the version in Vault with the same content.

    Attributes:
        equal: The equal version; None if there is none, or another Docker secret is adopted as it.
        same: Another Docker secret with equal content that is adopted as a version, if any.
        current: Whether ``equal`` is Vault's current version.
        services: Names of the services that refer to it, sorted.
        is_alias: Whether it has the name of an alias, so that the first switch removes it.
        only_alias: Whether it becomes no version, and only gives its name to the alias.
        near: The newest version from which it differs only in a trailing newline, if any.
        is_file_in_vault: Whether it is ``only_alias``, and a version in Vault has that file.
    """

    docker: DockerSecret
    equal: Identity | None
    current: bool
    services: tuple[str, ...]
    same: DockerSecret | None = None
    is_alias: bool = False
    only_alias: bool = False
    near: MatchExceptForNewline | None = None
    is_file_in_vault: bool = False

    @property
    def would_be_lost(self) -> bool:
        """Whether the first switch would remove the only known copy of its value."""
        return self.is_alias and not (self.equal or self.same or self.near or self.is_file_in_vault)

    @property
    def adopted(self) -> AdoptionMatch:
        """The entry for this Docker secret in an ``adopt`` request."""
        same = self.same.id if self.same else ""
        alike = self.near.docker_id if self.near else None
        match = AdoptionMatch(self.docker.id, same=same, alike=alike, may_remove=self.is_alias)
        if self.equal is None:
            return match
        return replace(match, version=self.equal.version, created=self.equal.created)


def adoptable_secrets(
    desired: Desired, names: Collection[str], vault: Vault, view: SwarmView, now: float
) -> dict[str, DesiredSecret]:
    """Return the secrets that may have hand-made versions, by name.

    These are the secrets that the configuration lists, plus the tree secrets in ``names``.

    Args:
        names: The names to look for; if empty, all names of hand-made Docker secrets.
    """
    # Of `files: all`, only a field that is mirrored can have a hand-made version.
    fields = (s for s in with_mirrored_tree_secrets(desired, view).secrets if s.field_of)
    whole = (secret for secret in desired.secrets if not secret.content.every_field)
    configured = {secret.name: secret for secret in (*whole, *fields)}
    if not desired.trees:
        return configured
    lists = read_vault_view(vault, ReadUnits([tree.folder for tree in desired.trees]), now)
    hand_made = (s for s in view.secrets if view.may_be_adopted(s.id, desired.instance))
    wanted = set(names) or {name for s in hand_made for name in hand_made_base_names(s.name)}
    grown = expand_trees(desired, World(lists, view), wanted)
    return configured | {
        secret.name: secret for secret in grown.secrets if not secret.content.every_field
    }


def compare_with_vault(
    secret: DesiredSecret,
    instance: str,
    servers: tuple[Vault, Swarm],
    view: SwarmView,
    now: float,
    *,
    patterns: Collection[str] = (),
    owners: Mapping[str, str] | None = None,
    discard: Collection[str] = (),
) -> tuple[HandMadeComparison, ...]:
    """Return the hand-made Docker secrets of a secret, newest first; empty if there are none.

    Args:
        patterns: Patterns of further names, besides ``NAME``, ``NAME_vN`` and ``adopt_names``.
        owners: The secret that the configuration gives a Docker secret to, by its name. With an
            entry ``db_v2``, the Docker secret of that name is no version of ``db``.
        discard: Names of the Docker secrets whose values the operator has agreed to lose.

    Raises:
        CannotAdopt: They cannot be adopted. Or none of them has Vault's current version, so that
            adopting them would roll services. Or the switch of an alias would lose a value.
        VaultError, SwarmError: A server gives no usable answer.
    """
    if why_not_adoptable(secret) and (aliases := list(hand_made_aliases(instance, secret, view))):
        compared = [_compare_alias(secret, *alias, servers, view, now) for alias in aliases]
        return _refuse_loss_of_value(compared, discard)
    hand_made = adoptable_docker_secrets(
        secret, instance, view, patterns=patterns, owners=owners or {}
    )
    if not hand_made:
        return ()
    refusal = why_not_adoptable(secret) or adoption_conflict(
        instance, secret.name, (docker_secret.id for docker_secret in hand_made), view
    )
    if refusal:
        raise CannotAdopt(refusal)
    mirrored = {
        version.identity: view.secret_by_id[version.id]
        for version in view.versions_of(instance, secret.name)
    }
    # Among equal Docker secrets, the one that most services use becomes the version.
    unmatched = sorted(hand_made, key=lambda each: -len(view.services_by_secret.get(each.id, ())))
    results = {docker.id: _without_match(docker, secret, view) for docker in hand_made}
    _match_versions(secret, unmatched, *servers, mirrored, results, now)
    return _refuse_loss_of_value(results.values(), discard)


def _refuse_loss_of_value(
    comparisons: Collection[HandMadeComparison], discard: Collection[str]
) -> tuple[HandMadeComparison, ...]:
    lost = [c.docker.name for c in comparisons if c.would_be_lost and c.docker.name not in discard]
    if lost:
        options = " ".join(f"--discard {name}" for name in lost)
        raise CannotAdopt(
            f"the bridge would remove the hand-made {', '.join(lost)} to put an alias there, and"
            " Vault does not have that value. To keep it, give the entry another `alias`, and name"
            " that in your stack files. If nobody needs it once the services have left it, repeat"
            f" `adopt` with `{options}`"
        )
    return tuple(comparisons)


def _compare_alias(
    secret: DesiredSecret,
    file: str,
    docker: DockerSecret,
    servers: tuple[Vault, Swarm],
    view: SwarmView,
    now: float,
) -> HandMadeComparison:
    """Compare a Docker secret that can only become the alias of one file with that file."""
    (vault, swarm), source = servers, secret.source
    result = replace(_without_match(docker, secret, view), only_alias=True)
    if secret.leased:
        return result  # Vault issues other credentials
    entry = replace(secret, content=secret.content.by_file[file])
    document = kind_of(source).read_metadata(vault, source, with_retries=True)
    for identity in source.versions(document, now):
        data, _ = _render_version(vault, entry, identity, needed=False)
        forms = (data, *newline_variants(data)) if data is not None else ()
        if any(swarm.holds(docker.id, docker.name, form) for form in forms):
            return replace(result, is_file_in_vault=True)
    return result


def _without_match(
    docker: DockerSecret, secret: DesiredSecret, view: SwarmView
) -> HandMadeComparison:
    services = tuple(sorted(s.name for s in view.services_by_secret.get(docker.id, ())))
    is_alias = any(name == docker.name for _, name in secret.aliases)
    return HandMadeComparison(
        docker=docker, equal=None, current=False, services=services, is_alias=is_alias
    )


def _match_versions(
    secret: DesiredSecret,
    unmatched: list[DockerSecret],
    vault: Vault,
    swarm: Swarm,
    mirrored: Mapping[Identity, DockerSecret],
    results: dict[str, HandMadeComparison],
    now: float,
) -> None:
    """Compare each hand-made Docker secret with each version, and update its result.

    Args:
        mirrored: The Docker secrets of the versions that have one already.
        results: By the ids of the hand-made Docker secrets.

    Raises:
        CannotAdopt: None of them has Vault's current version.
    """
    source = secret.source
    document = kind_of(source).read_metadata(vault, source, with_retries=True)
    _, current = source.current(document, now)
    if not isinstance(current, Identity):
        raise CannotAdopt(
            current[1] if current else f"{source} has no version",
            hint="write the value that services use now to it",
        )
    for identity in source.versions(document, now):
        match = mirrored.get(identity)
        is_needed = identity == current and not match
        data, warning = _render_version(vault, secret, identity, needed=is_needed)
        if data is None:
            continue
        if match:
            data = _bytes_of_mirrored_version(swarm, match, data)
        elif match := _first_secret_with_value(swarm, secret, unmatched, data):
            results[match.id] = replace(
                results[match.id], equal=identity, current=identity == current
            )
            unmatched.remove(match)
        elif is_needed:
            raise _mismatch_error(swarm, secret, unmatched, current, data, warning)
        for other in unmatched:
            results[other.id] = _with_further_match(swarm, results[other.id], identity, match, data)


def _bytes_of_mirrored_version(swarm: Swarm, mirrored: DockerSecret, data: Concealed) -> Concealed:
    """Return the bytes of a mirrored version, which may predate ``trailing_newline``."""
    if mirrored.removed:
        return data
    forms = (data, *newline_variants(data))
    return next((form for form in forms if swarm.holds(mirrored.id, mirrored.name, form)), data)


def _with_further_match(
    swarm: Swarm,
    result: HandMadeComparison,
    identity: Identity,
    match: DockerSecret | None,
    data: Concealed,
) -> HandMadeComparison:
    """Note if a Docker secret has a version's value too, or has it but for a trailing newline."""
    other = result.docker
    if result.same:
        return result
    if match and swarm.holds(other.id, other.name, data):
        return replace(result, same=match)
    if not result.near and any(
        swarm.holds(other.id, other.name, v) for v in newline_variants(data)
    ):
        return replace(
            result, near=MatchExceptForNewline(identity.version, match.id if match else None)
        )
    return result


def _render_version(
    vault: Vault, secret: DesiredSecret, identity: Identity, *, needed: bool
) -> tuple[Concealed | None, str | None]:
    """Return a version's content and its flaws; no content if it is deleted or does not fit.

    Args:
        needed: Whether to raise in those cases.
    """
    try:
        fields = kind_of(identity.source).read_version(vault, identity)
        if fields is not None:
            data = render(fields, secret.content)
            return data, flaw_warning(flaws_of(fields, secret.content, {"": data}))
    except VaultRefused:
        if needed:
            raise
    except ContentRefused as error:
        if needed:
            message = f"version {identity.version} of {identity.source}: {error.message}"
            raise CannotAdopt(message) from None
    return None, None


def _first_secret_with_value(
    swarm: Swarm, secret: DesiredSecret, hand_made: Sequence[DockerSecret], data: Concealed
) -> DockerSecret | None:
    """Return the first Docker secret with this value and the configured template driver."""
    driver = secret.content.template_driver
    for docker in hand_made:
        if docker.template_driver == driver and swarm.holds(docker.id, docker.name, data):
            return docker
    return None


def _mismatch_error(
    swarm: Swarm,
    secret: DesiredSecret,
    hand_made: Sequence[DockerSecret],
    current: Identity,
    data: Concealed,
    flaws: str | None,
) -> CannotAdopt:
    """Return the error for differing content, with a hint if only a trailing newline differs."""
    version_text = f"version {current.version} of {current.source}"
    bare = without_newline(data)
    for variant in newline_variants(data):
        match = _first_secret_with_value(swarm, secret, hand_made, variant)
        if match is None:
            continue
        if variant.reveal() == bare:
            hint = "`trailing_newline: strip` makes them equal"
        elif (data.reveal(), variant.reveal()) == (bare, bare + b"\n"):
            hint = "`trailing_newline: add` makes them equal"
        else:  # such as the newline of Windows
            hint = "write the file that services use now to Vault, and repeat this"
        return CannotAdopt(f"{match.name} is {version_text} but for a trailing newline", hint=hint)
    names = ", ".join(docker_secret.name for docker_secret in hand_made)
    cause = f": {flaws}" if flaws else ", so services would be rolled to it"
    return CannotAdopt(
        f"{version_text} is none of {names}{cause}",
        hint="write the value that services use now to Vault, and repeat this",
    )


_LEAVE_SERVICES_ALONE = frozenset((Reason.HAND_MADE_IN_USE, Reason.SET_ASIDE, Reason.UNMAPPED))
"""The holds that keep a service on what it has, and put off no update."""


@dataclass(frozen=True, kw_only=True, slots=True)
class AdoptionForecast:
    """The restarts that a bridge with this configuration makes after an adoption.

    Attributes:
        restarts: The names of the services, sorted.
        holds: The reasons of holds behind which further restarts may wait, such as a path that
            cannot be read yet.
    """

    restarts: tuple[str, ...]
    holds: tuple[Reason, ...]


def forecast_adoption(
    desired: Desired, world: World, requests: Mapping[str, OperatorRequest], now: float
) -> AdoptionForecast:
    """Return what follows if ``requests`` are written; they are given by the secret's name."""
    # The write creates the state config. If that was lost, all secrets stay held.
    has_state = not world.swarm.has_lost_state_config(desired.instance)
    swarm = replace(
        world.swarm,
        operator_requests={**world.swarm.operator_requests, **requests},
        has_state=has_state,
    )
    world, memory = replace(world, swarm=swarm), Memory()
    forecast = forecast_changes(desired, world, decide(desired, world, memory, now), memory, now)
    updated = (swarm.service_by_id[c.id] for c in forecast.changes if c.kind == ChangeKind.ROLL)
    return AdoptionForecast(
        restarts=tuple(sorted({service.name for service in updated if service.desired_tasks})),
        holds=tuple(sorted({hold.reason for hold in forecast.holds} - _LEAVE_SERVICES_ALONE)),
    )

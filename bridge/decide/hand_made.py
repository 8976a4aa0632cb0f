"""Finds the hand-made Docker secrets that may hold a former value of a secret.

Say that ``api`` still has ``tls_cert_v4``, which somebody made before the entry ``tls`` existed.
The bridge cannot read it, so it may hold any former value of that Vault path. While a spec or a
task has it, or it has the name of an alias, no value of the path counts as unused: the bridge
reports success only on positive evidence (I16).

The rule still applies after the entry is removed from the configuration, for as long as its
versions are stored and nobody runs ``forget``. The names to look for then come from those versions:
the names of the secret's files, and any further names in the label ``hand_made``.

The same holds for each place in which ``adopt`` has found a value of the secret.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.variables import Place
from bridge.model.swarm.view import SwarmView, hand_made_secrets_in_use
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import HAND_MADE
from bridge.model.versions.names import docker_base_name_of_file, is_named_like_hand_made_version
from bridge.model.versions.source import Source


@dataclass(frozen=True, kw_only=True, slots=True)
class HandMadeSecret:
    """A hand-made Docker secret that may hold a former value of one of the bridge's secrets.

    Either it is in use, or it has the name of an alias, so that any deploy may bring it into use.

    Attributes:
        secret: The name of the bridge's secret that it belongs to.
        entry: That secret's entry; None if it has left the configuration.
        sources: The Vault paths whose former values the Docker secret may hold.
    """

    secret: str
    entry: DesiredSecret | None
    docker_secret: DockerSecret
    sources: frozenset[Source]


@dataclass(frozen=True, kw_only=True, slots=True)
class PlaceInUse:
    """A place with a value of one of the bridge's secrets, which a service still has.

    Attributes:
        secret, sources: As for ``HandMadeSecret``.
        is_in_spec: False if only tasks of an earlier spec have it.
    """

    secret: str
    place: Place
    service: str
    sources: frozenset[Source]
    is_in_spec: bool

    def has_only_successor(self, versions: Sequence[SecretVersion]) -> bool:
        """Return whether `adopt` has found the newest value there, after a rotation."""
        written = self.place.written
        if not (written and versions[1:]):
            return False
        times = (parse_nanoseconds(version.identity.created) for version in versions)
        return max(times) <= parse_nanoseconds(written)


type HandMade = HandMadeSecret | PlaceInUse


def find_hand_made_secrets(
    secrets: Sequence[DesiredSecret],
    unmapped: Mapping[str, Sequence[SecretVersion]],
    swarm: SwarmView,
) -> Iterator[HandMade]:
    """Yield the hand-made Docker secrets and variables that may hold a former value of a secret.

    The configured ``secrets`` are searched first, and then the secrets that have left the
    configuration. ``unmapped`` has the versions of the latter, by secret name.
    """
    in_use = hand_made_secrets_in_use(secrets, swarm)
    for entry in secrets:
        if entry.name in swarm.variables:
            yield from _places_in_use(entry.name, frozenset([entry.source]), swarm)
        under_alias = swarm.hand_made_secrets_with_alias_name(entry) if entry.aliases else ()
        if not under_alias and entry.name not in in_use:
            continue
        by_id = {each.id: each for each in (*in_use.get(entry.name, ()), *under_alias)}
        for docker_secret in by_id.values():
            sources = frozenset([entry.source])
            yield HandMadeSecret(
                secret=entry.name, entry=entry, docker_secret=docker_secret, sources=sources
            )

    for name, versions in unmapped.items():
        if swarm.pending_request(RequestCommand.FORGET, name):
            continue
        sources = frozenset(version.identity.source for version in versions)
        yield from _places_in_use(name, sources, swarm)
        names = {n for v in versions for n in (*_base_names_of_files(v), *v.hand_made_names)}
        for docker_secret in swarm.hand_made_secrets_named(sorted(names)):
            yield HandMadeSecret(
                secret=name, entry=None, docker_secret=docker_secret, sources=sources
            )


def _places_in_use(name: str, sources: frozenset[Source], swarm: SwarmView) -> Iterator[PlaceInUse]:
    for place in swarm.variables.get(name, ()):
        for service, is_in_spec in swarm.services_with(place).items():
            if not _is_first_start_copy(place, swarm.service_by_name[service]):
                yield PlaceInUse(
                    secret=name,
                    place=place,
                    service=service,
                    sources=sources,
                    is_in_spec=is_in_spec,
                )


def _is_first_start_copy(record: Place, service: Service) -> bool:
    """A database that has lost its volume since `adopt` reads the variable at each start."""
    is_recorded = record.is_for_first_start and record.service == service.name
    return is_recorded and service.restart_risks.keeps_database


def first_start_copies(name: str, swarm: SwarmView) -> tuple[str, ...]:
    """Return the variables in which databases keep a secret's first value, as "NAME of SERVICE"."""
    return tuple(
        f"{record.name} of {service.name}"
        for record in swarm.variables.get(name, ())
        if (service := swarm.service_by_name.get(record.service))
        and _is_first_start_copy(record, service)
        and record.is_among(service.variables)
    )


def _base_names_of_files(version: SecretVersion) -> list[str]:
    return [docker_base_name_of_file(version.secret, file) for file in version.files]


def record_hand_made_names(
    versions: Sequence[SecretVersion], hand_made: Sequence[HandMade]
) -> Iterator[Annotate]:
    """Yield an action that records the names of a secret's hand-made Docker secrets in a label.

    The label goes on the secret's newest version. It lets the bridge find those Docker secrets
    after the secret is removed from the configuration. A name such as `db_v3` for the secret `db`
    is left out, because the bridge can derive it from the name of the secret or of its files.
    """
    if not (versions and hand_made):
        return
    newest = versions[0]
    usual = _base_names_of_files(newest)
    names = set()
    for each in hand_made:
        if not isinstance(each, HandMadeSecret):
            continue
        docker_name = each.docker_secret.name
        if each.secret == newest.secret and not any(
            is_named_like_hand_made_version(n, docker_name) for n in usual
        ):
            names.add(docker_name)
    if not names.issubset(newest.hand_made_names):
        why = f"it records that the hand-made {', '.join(sorted(names))} may have a former value"
        put = {HAND_MADE: ",".join(sorted(names))}  # Docker allows no comma in a name
        yield Annotate.for_version(newest, reason=Reason.HAND_MADE_IN_USE, why=why, put=put)

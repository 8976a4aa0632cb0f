"""Finds the places that have a value of a secret: parts of a spec, and hand-made Docker secrets.

The values come from Vault, and are indexed once. So the time grows with the number of secrets plus
that of the services.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from typing import Any

from bridge.errors import VaultRefused
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.content.fields import comparable_values, leaves_of
from bridge.model.content.newlines import newline_variants
from bridge.model.content.payload import MAX_BYTES, Concealed, leaves_used
from bridge.model.content.values import is_user_or_host
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import LIVE_STATES
from bridge.model.swarm.variables import HEALTH_CHECK, SETTINGS, Place, commands_of, variables_of
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.times import parse_nanoseconds, parse_seconds
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.source import Identity, Source
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.setup.command_values import forms_in
from bridge.setup.credential_variables import (
    Variable,
    is_distinctive,
    is_setting,
    variables_in_spec,
)
from bridge.setup.database_copies import is_first_start_copy, without_pings
from bridge.sources.kinds import kind_of
from bridge.sources.kv.digests import ValueDigests
from bridge.sources.kv.value_index import ValueIndex

Json = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class KnownValue:
    """A credential of a secret, with the time of the last write that had it; empty if none has.

    A write after the secret's newest version counts only for a new value. It may be held, and so
    proves no former value to be the current one.
    """

    secret: str
    text: str = field(repr=False)
    written: str


class KnownValues:
    """The credentials of some secrets.

    Attributes:
        readable: By secret, the times of the writes that were read, and "" if those are all.
    """

    def __init__(self, values: Iterable[KnownValue], readable: Mapping[str, set[str]]) -> None:
        self.values, self.readable = list(values), readable
        self._digests = ValueDigests()
        self._by_text = group_by_key((value.text, value) for value in self.values)
        distinctive = (value for value in self.values if is_distinctive(value.text))
        self._index = ValueIndex((v, self._digests.digest_of("", v.text)) for v in distinctive)
        self._common = [text for text in self._by_text if not is_distinctive(text)]

    def in_part(self, part: Variable) -> set[KnownValue]:
        """Return the values in a text. A common word such as `postgres` needs a label there."""
        texts = {text.rstrip("\r\n") for text in part.possible_secrets}
        if part.name.startswith("="):
            texts.update(text for text in self._common if forms_in([part.value], text))
        inside = self._index.within(self._digests.digest_of(part.name, part.value))
        equal = (value for text in texts for value in self._by_text.get(text, ()))
        found = {value for value, _ in inside}.union(equal)
        owners = {value.secret for value in found}
        around = (each for value in found for each in self._around(value.text))
        return found.union(each for each in around if each.secret not in owners)

    def _around(self, text: str) -> Iterable[KnownValue]:
        """Return each secret's latest value that contains a text, such as a line of `.pgpass`."""
        return {each.secret: each for each in reversed(self._containing.get(text, ()))}.values()

    @cached_property
    def _containing(self) -> Mapping[str, Sequence[KnownValue]]:
        return group_by_key(
            (inner.text, outer)
            for outer in self.values
            for inner, _ in self._index.within(self._digests.digest_of("", outer.text))
            if inner.text != outer.text
        )


def read_known_values(
    secrets: Iterable[DesiredSecret],
    variables: Iterable[Variable],
    vault: Vault,
    view: SwarmView,
    *,
    only_current: bool = False,
) -> KnownValues:
    """Read the credentials of KV secrets, each path once. Raises ``VaultError`` in an outage.

    Args:
        variables: One in ``adopt_variables`` has its entry's value even before Vault does.
    """

    @cache
    def writes_of(source: Source) -> tuple[dict[str, dict[str, str]], bool]:
        return _read_writes(source, vault, view.as_of, only_current=only_current)

    versions = group_by_key((version.secret, version) for version in view.versions)
    by_place = {(variable.service, variable.name): variable for variable in variables}
    values: dict[tuple[str, str], str] = {}
    readable = {}
    for secret in secrets:
        if secret.kind != "kv" or secret.content.lease:
            continue
        writes, has_all = writes_of(secret.source)
        readable[secret.name] = {*writes, *([""] if has_all else [])}
        had = ((key, time) for time in writes for key in _credentials_of(secret, writes[time]))
        for key, times in group_by_key(had).items():
            values[key] = _last_mirrored(times, versions.get(key[0], ()))
        listed = filter(None, map(by_place.get, secret.adopt_variables))
        for variable in listed if not writes else ():
            values |= {(secret.name, text): "" for text in variable.possible_secrets}
    return KnownValues((KnownValue(*key, written) for key, written in values.items()), readable)


def _last_mirrored(times: Sequence[str], versions: Sequence[SecretVersion]) -> str:
    """Return the first of these times, latest first, that is not after all ``versions``."""
    newest = max((parse_nanoseconds(version.identity.created) for version in versions), default=0)
    return next((time for time in times if parse_nanoseconds(time) <= newest), times[0])


def _read_writes(
    source: Source, vault: Vault, now: float, *, only_current: bool
) -> tuple[dict[str, dict[str, str]], bool]:
    """Return a path's writes by their time, the latest first, and whether those are all."""
    kind, writes = kind_of(source), {}
    identities: Sequence[Identity] = ()
    count = 0
    with suppress(VaultRefused):  # `adopt` and `check` report a path that is missing or denied
        document = kind.read_metadata(vault, source, with_retries=True)
        identities = source.versions(document, now)
        count = document.current if isinstance(document, KvDocument) else 0
    for identity in identities[: 1 if only_current else None]:
        with suppress(VaultRefused):
            writes[identity.created] = comparable_values(kind.read_version(vault, identity) or {})
    return writes, 0 < count == len(writes)


def _credentials_of(secret: DesiredSecret, fields: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield a secret's name with each credential. A setting such as a region is none."""
    files = {file.field for file in secret.content.by_file.values()}
    for name in leaves_used(secret.content, fields):
        value = Variable("", name, fields[name])
        is_file = name in files and not secret.field_of and not is_setting(value.value)
        owner = f"{secret.name}_{name}" if secret.content.every_field else secret.name
        is_tried = any(name in p.fields - {p.user_field} for p in secret.prechecks)
        is_credential = is_file or is_tried or value.seems_credential or value.seems_generated
        if is_credential and not is_user_or_host(name, value.value):
            yield from ((owner, text) for text in value.texts if text)


def parts_of(spec: Json) -> list[Variable]:
    """Return the texts in a service's spec, each named like its ``Place``."""
    template = spec["TaskTemplate"]
    container = template.get("ContainerSpec") or {}
    texts = {name: " ".join(words) for name, words in commands_of(container).items()}
    if HEALTH_CHECK in texts:
        texts[HEALTH_CHECK] = without_pings(texts[HEALTH_CHECK])
    # Of the rest, these take free text, such as a mount's `password=` or a log driver's token.
    rest = {key: container.get(key) for key in ("Labels", "Mounts")}
    rest |= {"service": spec.get("Labels"), "log": template.get("LogDriver")}
    texts[SETTINGS] = "\n".join(f"{key}={value}" for key, value in leaves_of(rest).items() if value)
    others = (Variable(spec["Name"], name, text) for name, text in texts.items())
    return [*variables_in_spec(spec), *others]


def places_in_services(
    known: KnownValues, services: Iterable[Json], tasks: Iterable[Json] = ()
) -> Iterator[tuple[KnownValue, Place]]:
    """Yield each value in a spec, or in a task that has not ended.

    A part that only the previous spec has counts too, since a rollback would bring it back.
    """
    live = (task for task in tasks if task["Status"]["State"] in LIVE_STATES)
    tasks_by_service = group_by_key((task["ServiceID"], task) for task in live)
    for service in services:
        spec = service["Spec"]
        parts = parts_of(spec)
        names = {part.name for part in parts}
        previous = parts_of(service["PreviousSpec"]) if "PreviousSpec" in service else ()
        parts += (part for part in previous if part.name not in names)
        for task in tasks_by_service.get(service["ID"], ()):
            parts += parts_of({**spec, "TaskTemplate": task["Spec"]})
        for part in dict.fromkeys(parts):
            for value in known.in_part(part):
                yield value, replace(place_of(part, spec), written=value.written)


def place_of(part: Variable, spec: Json) -> Place:
    """Return the record for one of a spec's ``parts_of``."""
    place = Place(service=part.service, name=part.name)
    if not place.is_variable:
        return place
    return replace(
        place, stack=part.stack or "", is_for_first_start=is_first_start_copy(part, spec)
    )


def places_in_docker_secrets(
    known: KnownValues,
    hand_made: Iterable[DockerSecret],
    swarm: Swarm,
    read_here: Callable[[DockerSecret], Iterable[Concealed]],
) -> Iterator[tuple[KnownValue, Place]]:
    """Yield each value in a hand-made Docker secret.

    Only a task on this node can show its bytes. Without one, the engine is asked about each value,
    and can tell only whether that is all of the Docker secret.
    """
    for docker in hand_made if known.values else ():
        files = (data for data in read_here(docker) if swarm.holds(docker.id, docker.name, data))
        if data := next(files, None):
            text = data.reveal().decode(errors="replace")
            values = known.in_part(Variable("", "secret", text))
        else:
            values = {value for value in known.values if has_value(swarm, docker, value.text)}
        yield from ((value, Place(name=docker.name, written=value.written)) for value in values)


def has_value(swarm: Swarm, docker: DockerSecret, value: str) -> bool:
    """Return whether a Docker secret has a value, apart from a trailing newline."""
    data = Concealed(value.encode(errors="replace"))
    if not 0 < len(data.reveal()) <= MAX_BYTES:
        return False
    return any(
        swarm.holds(docker.id, docker.name, form) for form in (data, *newline_variants(data))
    )


def places_after_adoption(
    former: Iterable[Place], found: Iterable[Place], readable: Collection[str], look: Place
) -> list[Place]:
    """Return a secret's places once `adopt` has looked again.

    Args:
        readable: A former place stays unless its write is among these, since its value is unknown.
        look: Has this look's ``at`` and ``seen_until``.
    """
    before = {(place.service, place.name): place for place in former}
    places = {key: place for key, place in before.items() if place.written not in readable}
    # A place with several values counts by the oldest, which comes last.
    for place in sorted(found, key=lambda p: -parse_nanoseconds(p.written) if p.written else 0):
        old = before.get((place.service, place.name), place)
        is_same = (place.service, place.name) in before and old.written in ("", place.written)
        places[place.service, place.name] = replace(
            place,
            at=old.at if is_same else look.at,
            seen_until=look.seen_until if place.stack else 0.0,
            since=old.since or place.since,
        )
    return sorted(places.values())


def first_seen_times(
    services: Iterable[Mapping[str, Any]], tasks: Iterable[Mapping[str, Any]]
) -> dict[Variable, float]:
    """Return for each variable the time of the oldest spec that is known to have had its value.

    A service's own time moves with each deploy, even an unchanged one. That of a task does not.
    """
    tasks_by_service = group_by_key((task["ServiceID"], task) for task in tasks)
    times = {}
    for service in services:
        specs = [(service["UpdatedAt"], service["Spec"]["TaskTemplate"])]
        specs += ((t["CreatedAt"], t["Spec"]) for t in tasks_by_service.get(service["ID"], ()))
        had = [(parse_seconds(at), variables_of(s.get("ContainerSpec") or {})) for at, s in specs]
        for each in variables_in_spec(service["Spec"]):
            times[each] = min(at for at, values in had if values.get(each.name) == each.value)
    return times

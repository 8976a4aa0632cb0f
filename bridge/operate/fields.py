"""Says which fields a command for a whole secret with ``files: all`` concerns."""

from collections.abc import Container, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import zip_longest

from bridge.decide.versions.field_writes import numbers_without_change
from bridge.decide.versions.late_writes import unmirrored_vault_versions
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.names import docker_base_name_of_file
from bridge.operate.refusal import RequestRefused

VersionsByField = Mapping[str, Sequence[SecretVersion]]
"""The versions of each field's secret, newest first."""


def rollback_targets_of_fields(
    name: str, to: int | str | None, by_field: VersionsByField, document: KvDocument | None
) -> dict[str, int | str | None]:
    """Return the secrets that a rollback of a whole path takes back, each with its ``to``.

    Without ``to``, these are the fields that the latest write has replaced. Raises
    ``RequestRefused``.
    """
    by_field = {secret: versions for secret, versions in by_field.items() if versions}
    ahead = {s for s, versions in by_field.items() if unmirrored_vault_versions(document, versions)}
    targets: dict[str, int | str | None]
    if to is None:
        number, replaced = _latest_write(by_field)
        is_mirrored = document is not None and document.current == number
        targets = dict.fromkeys(replaced if is_mirrored else sorted(ahead) or replaced)
    else:
        targets = dict(_targets_at(to, by_field, ahead))
    if not targets:
        raise RequestRefused(
            f"no field of {name} has {'such an earlier version' if to else 'just been replaced'}",
            hint=f"name the field, or a version with `--to`: see `vault-bridge status {name}`",
        )
    return targets


def rollback_targets_of_login(
    target: SecretVersion, secret: DesiredSecret | None, swarm: SwarmView
) -> Iterator[SecretVersion]:
    """Yield the versions that a precheck last tried with a field's rollback target, if replaced."""
    own = swarm.versions_of(target.instance, target.secret)
    later = [version.identity.version for version in own if target.order < version.order]
    if not (secret and secret.field_of and later):
        return
    fields = {field for precheck in secret.prechecks for field in precheck.fields}
    for field in sorted(fields - {target.field_name}):
        name = docker_base_name_of_file(secret.field_of, field)
        versions = swarm.versions_of(target.instance, name)
        with suppress(RequestRefused):  # without that version, the command only warns
            mate = _version_at(min(later) - 1, versions) if versions else None
            if mate and mate != versions[0] and not mate.is_gone:
                yield mate


def _targets_at(
    to: int | str, by_field: VersionsByField, ahead: Container[str]
) -> Iterator[tuple[str, str]]:
    """Yield each secret that was changed after a write, with its Docker secret at that time."""
    numbers = {v.docker_name: v.identity.version for each in by_field.values() for v in each}
    number = numbers.get(to, 0) if isinstance(to, str) else to
    for secret, versions in by_field.items() if number else ():
        is_later = secret in ahead or versions[0].identity.version > number
        if is_later and (target := _version_at(number, versions)):
            yield secret, target.docker_name


def _latest_write(by_field: VersionsByField) -> tuple[int, list[str]]:
    """Return the latest mirrored write that is not rolled back, and the secrets it has replaced."""
    origins = {}
    for secret, versions in by_field.items():
        for version, older in zip_longest(versions, versions[1:]):
            is_repeat = older is not None and version.same == older.id
            if not (version.rolled_back or is_repeat):
                origins[secret] = version
                break
    numbers = {s: v.since.version if v.since else v.identity.version for s, v in origins.items()}
    latest = max(numbers.values(), default=0)
    return latest, [s for s in numbers if numbers[s] == latest and origins[s].since]


def _version_at(number: int, versions: Sequence[SecretVersion]) -> SecretVersion | None:
    """Return the version with the bytes that a field had in a write; None if it was added later."""
    later = [version for version in versions if version.identity.version > number]
    if len(later) == len(versions) and versions[-1].since is None:
        return None
    quiet = {each for version in later for each in numbers_without_change(version)}
    for version in versions[len(later) :][:1]:
        if not later or quiet.issuperset(range(version.identity.version + 1, number + 1)):
            return version
    raise RequestRefused(
        f"the swarm has no version of {versions[0].secret} with its value of version {number}",
        hint="roll each field back by its own name",
    )

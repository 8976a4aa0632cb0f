"""Says which values a precheck presents to its server, and for which fields its pass counts.

A value is tested only by something that has presented it as the task will. Say that one write
changes `username` and `password`, and that services get only the password. The server accepts the
new pair, but tasks will send the new password with the former user. That pass tests nothing.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content, Desired, DesiredSecret, TrailingNewline
from bridge.model.content.fields import fields_as_strings, leaves_of
from bridge.model.content.payload import leaves_used, render
from bridge.model.content.written import Reading, readings_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView

Fields = Mapping[str, Any]

ReadFields = Callable[[SecretVersion], Fields | None]
"""Returns the fields of a mirrored version; None if Vault cannot supply them."""


def values_as_delivered(fields: Fields, secret: DesiredSecret, desired: Desired) -> dict[str, str]:
    """Return a write's fields and leaves, with those of the prechecks as tasks read them.

    A field that the secret does not read is taken as another secret of its path delivers it.
    """
    values = fields_as_strings({**fields, **leaves_of(fields)})
    entries = (secret, *desired.secrets_by_source.get(secret.source, ()))
    for name in _fields_of_prechecks(secret) & values.keys():
        readings = (r for entry in entries for r in _readings(name, fields, entry.content))
        if reading := next(readings, None):
            values[name] = reading.text
    return values


def values_of_version(
    fields: Fields, tested: Collection[str], secret: DesiredSecret, desired: Desired
) -> dict[str, str]:
    """Return the values of a mirrored version as its server knows them.

    A value that was made by `echo` ends with a newline, which its tasks remove. So that is kept
    only in the fields that were ``tested`` with it.
    """
    values = values_as_delivered(fields, secret, desired)
    return {name: text if name in tested else text.rstrip("\r\n") for name, text in values.items()}


def fields_for_which_pass_counts(
    passed: Collection[str],
    fields: Fields,
    secret: DesiredSecret,
    worked: SecretVersion | None,
    *,
    desired: Desired,
    swarm: SwarmView,
    read: ReadFields,
) -> set[str]:
    """Return those of the fields that servers have accepted which are thereby tested.

    Args:
        fields: Those of the new version.
        worked: The newest version that had worked before it, if any.
    """
    if not passed or not _differs_only_in_values(fields, secret.content, worked, passed, read):
        return set()
    names = _fields_of_prechecks(secret)
    former = read(worked) if worked else None

    # Tasks have worked with an unchanged value, however they read it.
    changed = _differing(names, fields, former)
    otherwise = {name for name in changed if not _has_one_reading(name, fields, secret.content)}

    # A service has its own copy of a field that it does not get. That may be as old as any version.
    if unreceived := names - _received_by_all_services(names, secret, desired, swarm):
        otherwise |= unreceived & changed
        for version in swarm.versions_of(desired.instance, secret.name):
            if version.counts_as_working and (earlier := read(version)):
                otherwise |= _differing(unreceived, fields, earlier)

    void = (precheck.fields for precheck in secret.prechecks if precheck.fields & otherwise)
    return set(passed).difference(*void)


def _fields_of_prechecks(secret: DesiredSecret) -> set[str]:
    return {name for precheck in secret.prechecks for name in precheck.fields}


def _differing(names: Iterable[str], fields: Fields, former: Fields | None) -> set[str]:
    new, old = ({**each, **leaves_of(each)} for each in (fields, former or {}))
    return {name for name in names if new.get(name) != old.get(name)}


def _readings(name: str, fields: Fields, content: Content) -> list[Reading]:
    """Return a field's value as tasks read it, for each place that a secret's files have it in."""
    as_written = Reading(fields_as_strings({**fields, **leaves_of(fields)}).get(name, ""))
    readings = []
    for file in content.by_file.values():
        if not leaves_used(file, [name]):
            continue
        if file.template:
            readings += readings_of(name, fields, file) or [as_written]
        elif file.field == name:
            with suppress(ContentRefused):  # no task gets such a file
                text = render(fields, file).reveal().decode(errors="replace")
                is_kept = file.trailing_newline == TrailingNewline.KEEP
                readings.append(Reading(text if is_kept else text.rstrip("\r\n")))
        else:
            readings.append(as_written)
    return readings


def _has_one_reading(name: str, fields: Fields, content: Content) -> bool:
    readings = set(_readings(name, fields, content))
    return len(readings) <= 1 and all(reading.is_certain for reading in readings)


def _received_by_all_services(
    names: set[str], secret: DesiredSecret, desired: Desired, swarm: SwarmView
) -> set[str]:
    """Return the fields that each service of a secret gets, from any secret of the path."""
    entries = {each.name: each for each in desired.secrets_by_source.get(secret.source, ())}
    versions = swarm.versions_of(desired.instance, secret.name)
    services = {s.id: s for v in versions for s in swarm.services_by_secret.get(v.id, ())}
    received = set[str]().union(*(leaves_used(each.content, names) for each in entries.values()))
    for service in services.values():
        own: set[str] = set()
        for reference in service.references:
            version = swarm.version_by_id.get(reference.secret_id)
            if version and version.instance == desired.instance and version.secret in entries:
                content = entries[version.secret].content
                own |= leaves_used(content.by_file.get(reference.file, content), names)
        received &= own
    return received


def _differs_only_in_values(
    fields: Fields,
    content: Content,
    worked: SecretVersion | None,
    passed: Collection[str],
    read: ReadFields,
) -> bool:
    """Return False for a format that has not worked yet, or a removed field: no try tests those."""
    if worked is None:
        return content.field in passed  # the file is that field alone
    if worked.shape not in ("", content.shape):
        return False
    had = worked.fields.dates if worked.fields else leaves_of(read(worked) or {})
    return leaves_used(content, had) <= {*fields, *leaves_of(fields)}

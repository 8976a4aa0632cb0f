"""Does the current version have what the configuration makes a Docker secret of?

Without values: by the names of its fields, where the engine tells them (``subkeys`` of KV v2). By
its value, where somebody asks for that: each is read once, judged, and let go. None is shown.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

from bridge.decide.resolve import resolve
from bridge.errors import ContentRefused, Exit, SwarmError, VaultError, VaultRefused
from bridge.model.configuration.desired import Content, Desired, DesiredSecret, Format
from bridge.model.content.fields import text_of
from bridge.model.content.payload import render_files
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level, to_grant
from bridge.model.stored.leased import held_by
from bridge.model.vault.policy_rule import Rule
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.source import Identity, Source
from bridge.observe.swarm.read import look_at_swarm
from bridge.observe.vault.read import look_at_vault
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.kinds import kind_of
from bridge.sources.units import Units

_BY_NAMES = frozenset((Reason.FIELD_MISSING, Reason.FIELD_NOT_TEXT, Reason.FORMAT_CANNOT_HOLD))
"""What the names of fields tell; anything else is for the values."""

MOST_LINES = 20
"""Lines of a policy that one finding has."""


Places = Mapping[str, DesiredSecret]
"""Secrets by the key of the configuration that they come from."""


def check_values(
    vault: Vault, view: VaultView, swarm: Swarm, desired: Desired, now: float
) -> Iterator[Finding]:
    """Report on the content of each current version. Each value is read once.

    Of trees those count that a cycle would mirror: what a service needs, or all.

    Args:
        view: What Vault has, with the lists of the trees.
    """
    for identity, places in _current(view, desired, now):
        yield from _by_value(vault, identity, places)
    places_of = _in_trees(view, swarm, desired, now) if desired.trees else {}
    seen = look_at_vault(vault, Units(tuple(places_of)), now).paths
    for source, places in places_of.items():
        document = seen[source]
        if isinstance(document, Unreadable):
            yield _held(places, document.reason, document.message)
            continue
        _, found = source.current(document, now)
        if isinstance(found, Identity):
            yield from _by_value(vault, found, places)
        elif found:
            yield _held(places, *found)


def _in_trees(
    view: VaultView, swarm: Swarm, desired: Desired, now: float
) -> Mapping[Source, Places]:
    """Return the secrets that trees have now, by what they are made from."""
    try:
        services = look_at_swarm(swarm, desired.instance, now)
    except SwarmError:
        return {}  # the check of the swarm reports that
    found: defaultdict[Source, dict[str, DesiredSecret]] = defaultdict(dict)
    configured = {secret.name for secret in desired.secrets}
    for secret in resolve(desired, World(view, services)).desired.secrets:
        if secret.name not in configured:
            found[secret.source][_tree_of(secret, desired)] = secret
    return found


def _tree_of(secret: DesiredSecret, desired: Desired) -> str:
    """Return the key of the tree that a secret belongs to."""
    for number, tree in enumerate(desired.trees):
        path = tree.place.path_of(secret.source)
        if path is not None and tree.has(path) and tree.name_of(path) == secret.name:
            return f"trees.{number}"
    return "trees"


def check_names(vault: Vault, view: VaultView, desired: Desired, now: float) -> Iterator[Finding]:
    """Report on the content of each current version by the names of its fields, without values."""
    lacking: list[Rule] = []
    for identity, places in _current(view, desired, now):
        try:
            yield from _by_names(vault, identity, places)
        except VaultRefused as error:
            rule = kind_of(identity.source).outline_rule(identity.source)
            if error.reason == Reason.PERMISSION_DENIED and rule:
                lacking.append(rule)
        except VaultError as error:
            yield Finding(Level.ERROR, "vault", str(error), Exit.UNREACHABLE)
            return
    if lacking:
        shown, more = lacking[:MOST_LINES], len(lacking) - MOST_LINES
        others = f", and {more} more of this kind" if more > 0 else ""
        message = (
            "the contents are unverified: the bridge's token may not see the names of fields, which"
            f" `check --values` does without, by reading each value{others}"
        )
        yield Finding(Level.NOTE, "vault", message + to_grant(*shown))


def _current(view: VaultView, desired: Desired, now: float) -> Iterator[tuple[Identity, Places]]:
    """Yield the current version of each versioned source, with the secrets that are made of it."""
    for source, seen in view.paths.items():
        places = {f"secrets.{s.name}": s for s in desired.secrets if s.source == source}
        if isinstance(seen, Unreadable) or source.leased or not places:
            continue
        _, found = source.current(seen, now)
        if isinstance(found, Identity):
            yield found, places


def _by_names(vault: Vault, identity: Identity, places: Places) -> Iterator[Finding]:
    """Judge the outline of a version: its fields, with stand-ins for their values."""
    outline = kind_of(identity.source).outline(vault, identity)
    if outline is None:
        return
    for place, secret in places.items():
        lease = secret.content.lease
        try:
            for key in (lease.id_field, lease.accessor_field) if lease else ():
                text_of(outline, key)
            render_files(outline, secret.content)
        except ContentRefused as error:
            if error.reason in _BY_NAMES:
                # What a template reaches may depend on the values.
                sure = _failing(outline, secret.content) != Format.TEMPLATE
                level = Level.ERROR if sure else Level.WARNING
                yield _refused(error, identity, place, secret, level)


def _failing(outline: Mapping[str, Any], content: Content) -> Format:
    """Return the format of the first file that cannot be made."""
    for file in content.by_file.values():
        try:
            render_files(outline, file)
        except ContentRefused:
            return file.format
    return content.format


def _by_value(vault: Vault, identity: Identity, places: Places) -> Iterator[Finding]:
    source = identity.source
    try:
        fields = kind_of(source).read_version(vault, identity)
    except VaultRefused as error:
        if error.reason != Reason.PERMISSION_DENIED:  # that is reported anyhow
            yield _held(places, error.reason, str(error))
        return
    except VaultError as error:
        yield Finding(Level.ERROR, "vault", str(error), Exit.UNREACHABLE)
        return
    if fields is None:
        message = f"{source} was written again while it was looked at: check it once more"
        yield Finding(Level.NOTE, ", ".join(places), message)
        return
    for place, secret in places.items():
        try:
            content, _ = held_by(fields, secret.content.lease)
            render_files(content, secret.content)
        except ContentRefused as error:
            yield _refused(error, identity, place, secret, Level.ERROR)
        else:
            message = f"the content of version {identity.version} of {source} was read, and fits"
            yield Finding(Level.OK, place, message)


def _refused(
    error: ContentRefused, identity: Identity, place: str, secret: DesiredSecret, level: Level
) -> Finding:
    """Return the finding that a version does not fit, at the key that asks for more."""
    field = "kv.field" if place.startswith("secrets.") else "field"
    by_format = {Format.RAW: field, Format.TEMPLATE: "template", Format.FILES: "files"}
    key = by_format.get(secret.content.format, "format")
    message = f"{error.reason}: version {identity.version} of {identity.source}: {error.message}"
    if error.reason == Reason.FIELD_MISSING:
        begin = " Correct" if message.endswith("?") else "; correct"
        message += f"{begin} `{key}`, or write a version that has it"
    code = Exit.HELD if level == Level.ERROR else Exit.DONE
    return Finding(level, f"{place}.{key}", message, code)


def _held(places: Places, reason: str, message: str) -> Finding:
    return Finding(Level.ERROR, ", ".join(places), f"{reason}: {message}", Exit.HELD)

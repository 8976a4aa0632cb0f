"""Expand each secret with ``files: all`` into one ordinary secret for each field of its path.

The field `KEY` of `shop_api` becomes the secret `shop_api_KEY`, as if it had an entry with
``field: KEY``. So each field has its own versions, verdicts, holds and alias, and no later rule
knows of ``files: all``. The rules are:

1. A field is a secret while Vault's current version has it, while a service has or asks for it,
   and while the path's fields are unknown (I9).
2. Secrets, files and aliases share one namespace, and whatever has a name keeps it. An entry for
   the same field takes its place. Any other field without a usable name is left out, and holds up
   no other (I8).
3. A path without any such field stays one secret, whose hold says why.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from bridge.decide.context import hold_until_conversion
from bridge.model.advice.sentences import RENAME_FIELD
from bridge.model.advice.step import Step
from bridge.model.configuration.desired import MAX_FILES, Desired, DesiredSecret
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.world import World
from bridge.model.reasons import Owner, Reason
from bridge.model.stored.docker_secret import SECRET
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.documents import UNNAMED_FIELD, KvDocument
from bridge.model.versions.names import NAME_RULE, docker_base_name_of_file, is_valid_name


def expand_fields(desired: Desired, world: World) -> tuple[Desired, list[Hold]]:
    """Return the configuration with its secrets of fields, and the holds for what is left out."""
    owners = mirrored_fields(desired.instance, world.swarm)
    owners |= {name.lower(): secret.name for secret in desired.secrets for name in secret.own_names}
    entries = {secret.name: secret for secret in desired.secrets}
    secrets, holds = [], []
    for secret in desired.secrets:
        if not secret.content.every_field:
            secrets.append(secret)
            continue
        if awaits_conversion(secret, desired.instance, world.swarm):
            holds.append(hold_until_conversion(secret.name))
            continue
        wanted = (
            field
            for field in _fields_of(secret, desired.instance, world)
            if not _is_entry_for(field, secret, entries)
        )
        usable, refused = allot_names(secret.name, list(wanted), owners)
        secrets += secret.secrets_of_fields(usable) or [replace(secret, services=(), aliases=())]
        if refused:
            holds.append(_hold_for_fields(secret, refused, world))
    return replace(desired, secrets=tuple(secrets)), holds


def awaits_conversion(secret: DesiredSecret, instance: str, swarm: SwarmView) -> bool:
    """Return whether a secret with ``files: all`` has versions that store several files."""
    versions = swarm.versions_of(instance, secret.name) if secret.content.every_field else ()
    files = (
        file for v in versions if v.file and not v.leased for file in v.available_files.values()
    )
    return any(swarm.secret_by_id[file.id].labels.get(SECRET) == secret.name for file in files)


def mirrored_fields(instance: str, swarm: SwarmView) -> dict[str, str]:
    """Return the secret with ``files: all`` of each mirrored field, by its name in lower case."""
    own = (version for version in swarm.versions if version.instance == instance)
    return {version.secret.lower(): version.field_of for version in own if version.field_of}


def _fields_of(secret: DesiredSecret, instance: str, world: World) -> Iterator[str]:
    """Yield the fields that should be secrets, the mirrored ones first: they keep their names."""
    swarm, document = world.swarm, world.vault.result_for(secret.source)
    in_vault = document.fields if isinstance(document, KvDocument) else None
    fields = dict[str, None]()
    for version in swarm.versions_of_fields(instance, secret.name):
        is_used = version.id in swarm.services_by_secret or version.id in swarm.tasks_by_secret
        by_leader = world.vault.unusable.get(version.secret)
        is_gone = by_leader is not None and by_leader.reason == Reason.UNMAPPED
        if is_used or (version.field_name in in_vault.names if in_vault else not is_gone):
            fields[version.field_name] = None
    asked = (file.file for mapping in secret.services for file in mapping.files if file.file)
    if in_vault:
        yield from fields | dict.fromkeys((*asked, *in_vault.names))
        return
    # Without Vault, only the leader's verdict shows a field that has no version.
    prefix = f"{secret.name}_"
    refused = (
        name.removeprefix(prefix)
        for name, verdict in swarm.verdicts.items()
        if name.startswith(prefix) and verdict.identity.source == secret.source
    )
    yield from fields | dict.fromkeys((*asked, *refused))


def _is_entry_for(field: str, secret: DesiredSecret, entries: Mapping[str, DesiredSecret]) -> bool:
    entry = entries.get(docker_base_name_of_file(secret.name, field))
    return entry is not None and entry is not secret and entry.source == secret.source


def allot_names(
    secret: str, fields: Collection[str], owners: dict[str, str]
) -> tuple[tuple[str, ...], dict[str, str]]:
    """Return the fields that get their name, sorted, and for each other field why it does not.

    Args:
        owners: The secret that has each name, by the name in lower case. The new ones are added.
    """
    spellings: dict[str, str] = {}
    refused = {}
    for field in fields:
        name = f"{secret}_{field}"
        called = f"the field {field[:64]!r} would be called {name[:64]!r}"
        if field == UNNAMED_FIELD:
            refused[field] = "a new field has no value, as when `NAME=` is forgotten before a value"
        elif not is_valid_name(name):
            refused[field] = f"{called}, which Docker does not allow ({NAME_RULE})"
        elif (owner := owners.get(name.lower(), secret)) != secret:
            refused[field] = f"{called}, which belongs to the secret {owner}"
        elif rival := spellings.get(name.lower()):
            refused[field] = f"{called}, and to Docker that is the name of the field {rival!r}"
        elif len(spellings) == MAX_FILES:
            refused[field] = f"`files: all` takes at most {MAX_FILES} fields, so not {field[:64]!r}"
        else:
            spellings[name.lower()] = field
            owners[name.lower()] = secret
    return tuple(sorted(spellings.values())), refused


def _hold_for_fields(secret: DesiredSecret, refused: Mapping[str, str], world: World) -> Hold:
    """Return the hold for the fields that are left out. It fails only the write that set them."""
    document = world.vault.result_for(secret.source)
    is_of_earlier_write = isinstance(document, KvDocument) and all(
        document.is_known_to_keep(field, document.current) for field in refused
    )
    return Hold(
        secret=secret.name,
        reason=Reason.FORMAT_CANNOT_HOLD,
        message="; ".join(list(refused.values())[:3]),
        steps=(Step(RENAME_FIELD, by=Owner.WRITER),),
        refused=() if is_of_earlier_write else (secret.source,),
    )

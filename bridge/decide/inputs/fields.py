"""Give each field of a path a file and a Docker name, for ``files: all``.

Vault's metadata does not name a version's fields. The bridge learns them when it reads the version
to mirror it, which takes no further request or right. From then on the version's labels have them,
so every other rule sees an ordinary list of ``files``.

Secrets, files and aliases share one namespace, and whatever has a name keeps it. A version with a
field that cannot have its name is refused as a whole, like any content that does not fit.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import MAX_FILES, Desired, DesiredSecret
from bridge.model.reasons import Reason
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.names import NAME_RULE, is_valid_name

_REMOVAL = "to remove a field, patch it with null in JSON"


def with_fields_of_entries(configured: Desired, swarm: SwarmView) -> Desired:
    """Return the configuration with the mirrored fields of each entry that has ``files: all``."""
    if not configured.has_entry_with_every_field:
        return configured  # an idle cycle must not visit each secret
    secrets = (with_mirrored_fields(s, configured.instance, swarm) for s in configured.secrets)
    return replace(configured, secrets=tuple(secrets))


def with_mirrored_fields(secret: DesiredSecret, instance: str, swarm: SwarmView) -> DesiredSecret:
    """Return a secret with the fields of its newest version that is not set aside."""
    if not secret.content.every_field:
        return secret
    for version in swarm.versions_of(instance, secret.name):
        is_usable = not (version.is_quarantined_for_all or version.is_lost_in_restore)
        if is_usable and version.file and version.identity.source == secret.source:
            return secret.with_fields(version.as_stored_in_labels.files)
    # Until the first version, a field that a service asks for is presumed to exist.
    return secret.with_fields({e.file for m in secret.services for e in m.files if e.file})


def require_usable_names(secret: str, fields: Collection[str], owners: Mapping[str, str]) -> None:
    """Raise ``ContentRefused`` unless each field of a secret can have its Docker name.

    Args:
        owners: The secret that has each name, by the name in lower case.
    """
    if len(fields) > MAX_FILES:
        message = f"it has {len(fields)} fields, and `files: all` takes at most {MAX_FILES}"
        raise ContentRefused(Reason.FORMAT_CANNOT_HOLD, message)
    problems = []
    spellings: dict[str, str] = {}
    for field in sorted(fields):
        name = f"{secret}_{field}"
        if not is_valid_name(name):
            why = f"which Docker does not allow ({NAME_RULE})"
        elif (owner := owners.get(name.lower(), secret)) != secret:
            why = f"which belongs to the secret {owner}"
        elif (rival := spellings.setdefault(name.lower(), field)) != field:
            why = f"and to Docker that is the name of the field {rival!r}"
        else:
            continue
        problems.append(f"the field {field[:64]!r} would be called {name[:64]!r}, {why}")
    if problems:
        raise ContentRefused(Reason.FORMAT_CANNOT_HOLD, "; ".join((*problems[:3], _REMOVAL)))

"""Finds the signs of damage that are new in a version, such as a field that has become empty.

The new version is compared with its *predecessors*, which ``reference_versions_for_damage_check``
chooses. A flaw that a predecessor had too does not count.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

from bridge.apply.version_reader import ReadVersion, field_names_in_vault, read_kv_fields
from bridge.model.configuration.desired import Content
from bridge.model.content.flaws import DamageSign, Flaw
from bridge.model.content.payload import fields_used
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.stored.secret_version import SecretVersion


def new_flaws(
    flaws: Iterable[Flaw],
    fields: Mapping[str, object],
    predecessors: Sequence[SecretVersion],
    read: ReadVersion,
    has_same_bytes: Callable[[StoredFile, str], bool],
) -> list[Flaw]:
    """Return the signs of damage in a new version that no version in ``predecessors`` had.

    An example of such a flaw is a field that has become empty. The result is empty if there is no
    earlier version to compare with. Raises ``VaultError``.

    Args:
        has_same_bytes: Returns whether a Docker secret has the bytes of a file of the new version.
    """
    remaining = list(flaws) if predecessors else []
    for version in predecessors:
        stored = version.available_files
        remaining = [
            f
            for f in remaining
            if not (f.file in stored and has_same_bytes(stored[f.file], f.file))
        ]
        if remaining:
            former = read_kv_fields(version, read)
            remaining = [flaw for flaw in remaining if _is_new_flaw(flaw, fields, former, version)]
    return remaining


def vanished_fields(
    fields: Mapping[str, object],
    content: Content,
    predecessors: Sequence[SecretVersion],
    read: ReadVersion,
) -> list[Flaw]:
    """Return a flaw for each field that all ``predecessors`` gave their services, and that is gone.

    A field that the configuration no longer asks for does not count. Raises ``VaultError``.
    """
    used = fields_used(content)
    missing: list[set[str]] = []
    for version in predecessors:
        has_same_rules = version.shape in ("", content.shape)
        names = set(version.fields.dates if version.fields else ())
        if not version.fields and has_same_rules and (used is None or used - fields.keys()):
            names = field_names_in_vault(version, content, read)
        if used is not None and not (version.fields and has_same_rules):
            names &= used
        if (
            used is None
            and has_same_rules
            and _has_lost_empty_field(version, fields, content, read)
        ):
            names.add("(one without a value)")  # its name may be a mistyped secret value (I6)
        missing.append(names - fields.keys())
    gone = sorted(set.intersection(*missing)) if missing else []
    return [Flaw(sign=DamageSign.VANISHED, file="", field=name) for name in gone]


def _has_lost_empty_field(
    version: SecretVersion, fields: Mapping[str, object], content: Content, read: ReadVersion
) -> bool:
    """Return whether a field is gone for which a version's record has only a placeholder."""
    record = version.fields
    if record is None or not record.unread:
        return False
    # The files have all fields, so only the placeholders count as unread.
    unrecorded = fields.keys() - record.dates.keys()
    former = field_names_in_vault(version, content, read) - record.dates.keys()
    return len(unrecorded) < len(record.unread) or not former <= unrecorded


def _is_new_flaw(
    flaw: Flaw,
    fields: Mapping[str, object],
    former: Mapping[str, object] | None,
    predecessor: SecretVersion,
) -> bool:
    """Return whether a sign of damage is new, compared with the earlier version ``predecessor``.

    ``fields`` has the new version's KV fields. ``former`` has the earlier version's KV fields, or
    is None if Vault cannot supply them. Call this only for a file that was not found to have the
    same bytes in both versions.
    """
    if flaw.field is None:
        return True
    if flaw.sign == DamageSign.EMPTY:
        return bool(former and former.get(flaw.field))  # only if it is known to have had a value
    if former is not None:
        return former.get(flaw.field) != fields[flaw.field]
    # Without Vault's copy, the label shows whether that field had the flaw before.
    return flaw.is_raw or flaw.text not in (predecessor.flaws or "")

"""Finds what the configuration says of the secrets in the records, without asking a server."""

from collections.abc import Iterable, Iterator, Mapping

from bridge.evidence.chain import Record
from bridge.model.configuration.desired import Desired, DesiredSecret


def configured_secrets(desired: Desired, records: Iterable[Record]) -> dict[str, DesiredSecret]:
    """Return the entries by name, and the secrets of trees and fields that the records show."""
    secrets = {secret.name: secret for secret in desired.secrets}
    for name, source in dict.fromkeys(map(_secret_and_source_of, records)):
        for whole in _secrets_of_path(desired, source) if source and name not in secrets else ():
            field = name.removeprefix(f"{whole.name}_")
            if name == whole.name:
                secrets.setdefault(name, whole)
            elif whole.content.every_field and field != name:
                secrets.setdefault(name, whole.secrets_of_fields((field,))[0])
    return secrets


def _secret_and_source_of(record: Record) -> tuple[str, str]:
    requested_by = record.get("asked_by")
    source = requested_by.get("source", "") if isinstance(requested_by, Mapping) else ""
    return str(record.get("secret", "")), str(source)


def _secrets_of_path(desired: Desired, source: str) -> Iterator[DesiredSecret]:
    """Yield a path's entries with ``files: all``, and its secrets in trees."""
    if desired.has_entry_with_every_field:
        yield from (s for s in desired.secrets if s.content.every_field and str(s.source) == source)
    for tree in desired.trees:
        # Records spell a path like its folder, with the rest of the path before the namespace.
        folder = f"{tree.folder.mount}/{tree.folder.vault_path}"
        path = source.removeprefix(folder).removesuffix(str(tree.folder).removeprefix(folder))
        if str(tree.folder.below(path)) == source and tree.includes(path):
            yield tree.secret(tree.name_of(path), tree.folder.below(path))

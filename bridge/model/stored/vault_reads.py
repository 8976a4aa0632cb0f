"""The label by which a command asks the leader to read Vault, so commands need only Docker.

The command writes a label of the state config, the leader adds its answer, and the command removes
the label. So the read began after the command did, whatever the clocks say.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from bridge.model.versions.documents import KvDocument, KvVersion, PathFields
from bridge.model.versions.labels import PREFIX, none_if_damaged, read_source, source_label
from bridge.model.versions.source import Source

READ = f"{PREFIX}read."


@dataclass(frozen=True, slots=True)
class VaultReadAnswer:
    """The leader's answer to a command that asked it to read KV paths: the paths' metadata.

    Attributes:
        error: Why a requested path is absent from ``documents``.
        began: When the read began, in seconds since the epoch by the leader's clock; 0 if none did.
        is_unchanged: For a read of one secret: whether every Vault version that is not mirrored yet
            has the same bytes as the version in use.
    """

    documents: Mapping[Source, KvDocument] = field(default_factory=dict)
    error: str | None = None
    began: float = field(default=0.0, compare=False)
    is_unchanged: bool = False


@dataclass(frozen=True, kw_only=True, slots=True)
class VaultRead:
    """A command's request for the leader to read some secrets' Vault paths, and the answer.

    Attributes:
        secrets: The names of the secrets whose paths to read. It cannot name any other path.
        at: When it was written, RFC 3339.
        read_from: The label value that this was parsed from, if any.
    """

    secrets: tuple[str, ...]
    at: str
    answer: VaultReadAnswer | None = None
    read_from: str = field(default="", repr=False, compare=False)

    def write(self) -> str:
        """Serialise the request and its answer for the state config's label ``read.<id>``.

        Of Vault's metadata, only version numbers and dates are stored. The authors of versions and
        the custom metadata are left out.
        """
        raw: dict[str, object] = {"secrets": self.secrets, "at": self.at}
        if self.answer:
            documents = self.answer.documents.items()
            raw["paths"] = {source_label(path): _write_document(each) for path, each in documents}
            raw["error"] = self.answer.error
            raw["began"] = self.answer.began
            raw["unchanged"] = self.answer.is_unchanged
        return json.dumps(raw)

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> VaultRead:
        """Parse the state config's label ``read.<id>``; return None if it is damaged."""
        raw = json.loads(text)
        answer = None
        if "paths" in raw:
            paths = raw["paths"].items()
            documents = {read_source(path): _read_document(each) for path, each in paths}
            is_unchanged = raw.get("unchanged") is True
            answer = VaultReadAnswer(documents, raw["error"], float(raw["began"]), is_unchanged)
        secrets = tuple(map(str, raw["secrets"]))
        return cls(secrets=secrets, at=str(raw["at"]), answer=answer, read_from=text)


def _write_document(document: KvDocument) -> list[object]:
    versions = {
        number: [version.created, version.deletion_time, version.destroyed]
        for number, version in document.versions.items()
    }
    repeated = [sorted(document.fields.repeated)] if document.fields else []
    return [document.path_created, document.current, versions, *repeated]


def _read_document(raw: list[Any]) -> KvDocument:
    path_created, current, versions, *repeated = raw
    by_number = {int(number): KvVersion(*fields) for number, fields in versions.items()}
    fields = PathFields(repeated=frozenset(map(str, repeated[0]))) if repeated else None
    return KvDocument(str(path_created), int(current), by_number, fields=fields)

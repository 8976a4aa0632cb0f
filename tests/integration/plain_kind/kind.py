"""Configuration, polling and reading of a KV v1 path."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, ClassVar

from bridge.errors import VaultRefused
from bridge.keys.base import Model
from bridge.keys.values import VaultPath
from bridge.model.reasons import Reason
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import Document, KvDocument, KvVersion
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity, Source
from bridge.sources.kind import Kind
from tests.integration.plain_kind.source import PlainPath

if TYPE_CHECKING:
    from bridge.servers.vault import Vault


class PlainSection(Model):
    """A path of a KV v1 engine."""

    mount: VaultPath
    """Mount of the engine."""
    path: VaultPath
    """Path below it."""


class Plain(Kind[PlainPath, PlainSection]):
    """A versioned kind; its fields ``version`` and ``written`` say which version it is."""

    describes: ClassVar[str] = "A path of a KV v1 engine."
    source_type: ClassVar[type[Source]] = PlainPath
    section: ClassVar[type[Model]] = PlainSection

    def source(self, section: PlainSection, namespace: str) -> PlainPath:
        """Return the path."""
        return PlainPath(namespace, section.mount, section.path)

    def read_metadata(self, vault: Vault, source: PlainPath, *, with_retries: bool) -> Document:
        """Return a document with the path's only version."""
        data = self._read(vault, source, with_retries=with_retries)
        number = int(data["version"])
        return KvDocument(ROLE_PATH_CREATED, number, {number: KvVersion(data["written"])})

    def read_version(self, vault: Vault, version: Identity) -> Mapping[str, Any] | None:
        """Return the fields other than ``version`` and ``written``."""
        assert isinstance(version.source, PlainPath)
        data = self._read(vault, version.source, with_retries=True)
        if int(data["version"]) != version.version:
            return None
        return {key: data[key] for key in data if key not in ("version", "written")}

    def _read(self, vault: Vault, source: PlainPath, *, with_retries: bool) -> Mapping[str, Any]:
        data = vault.read(source, f"{source.mount}/{source.plain}", with_retries=with_retries)
        if "version" not in data:
            raise VaultRefused(Reason.NO_VERSION, f"{source} does not say its version")
        return data

    def rules(self, source: PlainPath) -> tuple[Rule, ...]:
        """Return the policy rules that the path needs."""
        return (Rule(f"{source.mount}/{source.plain}", ("read",), "read it"),)

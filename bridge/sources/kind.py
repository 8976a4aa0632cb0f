"""The contract of a kind of source.

A kind is a subpackage of ``bridge.sources``, with two modules:

``source.py``
    A frozen dataclass that is a ``Source``. It writes and reads its label, and
    answers the questions of the decisions: which version is current, what happened to a credential,
    which role is next. It is pure.
``kind.py``
    A ``Kind``. It defines the keys of the configuration, reads from Vault, and lists and checks the
    capabilities that this needs.

To add a kind, write both, and add it to the tuple in ``kinds.py``. Nothing else changes: the
configuration's schema, polling, ``policy``, ``check`` and the decisions ask the kinds.

Besides the abstract methods, a kind implements those of its category:

1. *Versioned* (Vault keeps versions). The source: ``current`` and ``inferred``, which commands
   without access to Vault use. The kind: ``read_metadata``, which returns the versions of a path
   (``KvDocument``), and ``read_version``.
2. *Leased*, with leases. The source: ``leased``, ``role_name``. The kind:
   ``read_metadata``, which returns the lease durations of a role (``RoleDocument``).
   ``LeasingKind`` has the rest: ``prepare``, and ``custody_rules``, by which ``policy`` and
   ``check`` know of leases.
3. *Leased*, until a rotation. The source: ``leased``, ``has_lease``, ``holds_role``, ``state_of``,
   ``next_role``, ``inferred``. The kind: ``read_metadata``, which returns when roles were last
   rotated (``StaticDocument``), ``prepare``, and ``rotation``.
4. *Leased*, until its expiry. The source: ``leased``, ``has_lease``, ``has_fixed_expiry``,
   ``revokes``, ``role_name``, ``state_of``. The kind: ``read_metadata``, which returns the issuer
   (``IssuerDocument``), ``prepare``, which gives ``certificate_labels``, ``is_revoked`` and
   ``revoke``.

If the engine can return many documents with one request, a kind may also implement ``folder``,
``read_metadata_together`` and ``folder_rules``.

Of a generation's labels, only those of ``Leased`` are read back.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from bridge.keys.base import KeyErrors, Model
from bridge.model.configuration.desired import Content, Desired, DesiredSecret
from bridge.model.configuration.settings import VaultSettings
from bridge.model.content.payload import Concealed
from bridge.model.cycle.actions import MintGeneration
from bridge.model.reporting.findings import Finding
from bridge.model.stored.leased import Leased
from bridge.model.vault.folder import Folder, ReadUnit, UnbatchedReason
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import Document
from bridge.model.versions.source import Identity, Source
from bridge.sources.validation import credential_content_errors
lazy from bridge.servers.vault import Vault

InUse = Callable[[str, str], bool]
"""Reads the swarm and returns whether a static role's password is in use.

The arguments are the role and a rotation time in Vault's notation. Only passwords from that time on
count: earlier ones are already revoked, and their users need the next one anyway.
"""


BatchResult = Mapping[Source, Document] | UnbatchedReason
"""The result of reading several sources at once."""


@dataclass(frozen=True, slots=True)
class NewCredential:
    """A credential that Vault has just created.

    Attributes:
        created: The creation time, in Vault's notation.
        labels: Labels that link the Docker secret to the credential: always the role, and either
            both lease and accessor or neither. If one is missing, the credential is revoked at
            once, since nobody could renew or revoke it later.
        let_go: Revokes the credential if its Docker secret could not be created. Returns False
            if the credential may still be valid.
        files: Contents that only the kind can produce, such as keystores, by file name.
    """

    fields: Mapping[str, Any] = field(repr=False)
    created: str
    labels: Mapping[str, str] = field(repr=False)
    let_go: Callable[[], object] = lambda: None
    files: Mapping[str, Concealed] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class PreparedCredential:
    """A credential that may be created now.

    Attributes:
        make: Issues the credential, or reads it.
        lasting: Whether ``make`` is irreversible, so that only the leader may call it.
    """

    make: Callable[[], NewCredential]
    lasting: bool = True


class Kind[S: Source, M: Model, D: Document = Document](ABC):
    """One kind of source, given by its source, its section and the document that it reads.

    Attributes:
        describes: Description of the key, for the schema and the reference.
        source_type: The ``Source`` type of this kind.
        section: The model of the section below the key.
        credential_fields: The fields of each credential that it issues; empty if they are unknown.
        takes_precheck: Whether a server can be asked if it accepts one of its values.
    """

    describes: ClassVar[str]
    source_type: ClassVar[type[Source]]
    section: ClassVar[type[Model]]
    credential_fields: ClassVar[Sequence[str]] = ()
    takes_precheck: ClassVar[bool] = False

    @property
    def key(self) -> str:
        """The configuration key of this kind, taken from its source type."""
        return self.source_type.key

    # --- the configuration ------------------------------------------------------------------------

    @abstractmethod
    def source(self, section: M, namespace: str) -> S:
        """Return the source for a section."""

    def parts(self, section: M, namespace: str) -> Mapping[str, Any]:
        """Return further arguments of ``Content`` from the section."""
        return {}

    def content_errors(self, secret: Mapping[str, Any]) -> KeyErrors:
        """Yield the errors in the keys that choose the content of a secret without ``files``.

        Args:
            secret: As for ``ModelWithRules.key_errors``.
        """
        if self.source_type.leased:
            yield from credential_content_errors(secret, self.credential_fields)

    def conflicts(self, secrets: Sequence[DesiredSecret], vault: VaultSettings) -> KeyErrors:
        """Yield the conflicts of this kind's secrets with each other, and with ``vault``.

        The paths of the keys start at the top of the file.
        """
        yield from ()

    # --- Vault ------------------------------------------------------------------------------------

    @abstractmethod
    def read_metadata(self, vault: Vault, source: S, *, with_retries: bool) -> D:
        """Read a source's metadata from Vault, without any secret value.

        Args:
            with_retries: Whether to retry after transient errors.

        Raises:
            VaultUnreachable, LoginRefused, VaultRefused: As ``Vault`` does.
            ValueError, KeyError, TypeError: The answer is not understood.
        """

    def folder(self, source: S) -> Folder | None:
        """Return the folder whose documents one request can return; None if there is none.

        Sources of one folder are then read by ``read_metadata_together``.
        """
        return None

    def read_metadata_together(
        self, vault: Vault, unit: ReadUnit, *, with_retries: bool
    ) -> BatchResult:
        """Read the metadata of several sources in one folder, with one or a few requests.

        Returns:
            The documents that were listed and parsed; the other sources are then read one by one.
            Or the reason why the folder cannot be listed.

        Raises:
            VaultUnreachable, LoginRefused: As ``read_metadata``.
        """
        raise NotImplementedError

    def folder_rules(self, folder: Folder) -> tuple[Rule, ...]:
        """Return the rules for ``read_metadata_together``; None to read sources one by one."""
        return ()

    def read_version(self, vault: Vault, version: Identity) -> Mapping[str, Any] | None:
        """Return the fields of a version of a versioned source.

        Returns:
            None if Vault now has another version with that number.

        Raises:
            VaultRefused: The version cannot be read; ``VersionDeleted`` if it is gone.
        """
        raise NotImplementedError

    def outline(self, vault: Vault, version: Identity) -> Mapping[str, Any] | None:
        """Return the fields of a version with placeholders for their values; no value is read.

        Returns:
            A string for each plain field, and an empty map for each nested one. None if the engine
            does not report names without values.

        Raises:
            VaultRefused: ``PermissionDenied`` without ``outline_rule``.
        """
        return None

    def outline_rule(self, source: S) -> Rule | None:
        """Return the rule for ``outline``; None if there is none."""
        return None

    def prepare(
        self, vault: Vault, action: MintGeneration, meta: dict[str, str], in_use: InUse
    ) -> PreparedCredential | str:
        """Prepare issuing the next credential of a leased source, or return why it must wait.

        This step only reads. The leader's lease is renewed between this and the write.

        Args:
            meta: Metadata of the custody token.
        """
        raise NotImplementedError

    def template_fault(self, vault: Vault, source: S, content: Content) -> str | None:
        """Return why no credential could be made into these files; None if no cause is known.

        This only reads, so a broken template is found without issuing anything. Raises as
        ``Vault`` does.
        """
        return None

    def rotation(
        self, vault: Vault, source: S, leased: Leased, created: str, in_use: InUse
    ) -> Callable[[], object] | str:
        """Return the rotation that revokes a credential without a lease, or why to skip it."""
        raise NotImplementedError

    def is_revoked(self, vault: Vault, source: S, leased: Leased) -> bool:
        """Return whether Vault has revoked a credential that otherwise just expires."""
        raise NotImplementedError

    def revoked_issuer(self, vault: Vault, source: S, leased: Leased) -> str | None:
        """Return the name of a revoked issuer of such a credential; None if none is known."""
        return None

    def revoke(self, vault: Vault, source: S, leased: Leased) -> None:
        """Revoke such a credential with one write. The caller has renewed the leader's lease."""
        raise NotImplementedError

    # --- policy and checks ------------------------------------------------------------------------

    @abstractmethod
    def rules(self, source: S) -> tuple[Rule, ...]:
        """Return the rules for the bridge's token. The first one is only for reading versions."""

    def custody_rules(self, source: S) -> tuple[Rule, ...]:
        """Return the rules for the custody token that creates a credential."""
        return ()

    def writer_rules(self, source: S) -> tuple[Rule, ...]:
        """Return the rules for a pipeline that writes leased credentials there."""
        return ()

    def check(
        self, vault: Vault, source: S, document: D, desired: Desired, now: float
    ) -> Iterator[Finding]:
        """Yield the findings about a source; ``document`` comes from ``read_metadata``."""
        yield from ()


AnyKind = Kind[Any, Any, Any]


def config_keys_of(source: Source, desired: Desired) -> str:
    """Return the keys of the secrets and trees with this source, for findings."""
    keys = [f"secrets.{s.name}" for s in desired.secrets_by_source.get(source, ())]
    keys += [f"trees.{n}" for n, tree in enumerate(desired.trees) if tree.folder == source]
    return ", ".join(keys)

"""The kind ``kv``: how a KV v2 path, or a tree of them, is configured, watched and read."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, ClassVar

from bridge.errors import PARSE_ERRORS, Exit, VaultError, VaultRefused
from bridge.keys.base import KeyErrors, Model, Text
from bridge.keys.values import Role, VaultFolder, VaultPath
from bridge.model.configuration.desired import Desired, DesiredSecret, KvLease, Tree
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level, missing_rules_suffix
from bridge.model.vault.folder import Folder, ReadUnit, UnbatchedReason
from bridge.model.vault.policy_rule import CAPABILITIES, Rule
from bridge.model.versions.documents import Document, PathList
from bridge.model.versions.source import Identity, Source
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kind import BatchResult, Kind, config_keys_of
from bridge.sources.kv.metadata import parse_kv_metadata, warning_if_deletion_is_scheduled
from bridge.sources.kv.source import KvPath, KvPrefix
from bridge.sources.validation import as_mapping, template_config_errors
lazy from bridge.servers.vault import Vault


class KvLeaseSection(Model):
    """The fields of a KV version that identify its lease."""

    id_field: Text
    """Field with the lease's id."""
    accessor_field: Text
    """Field with the accessor of the token that owns the lease."""
    mount: VaultPath
    """Mount of the database engine. The bridge touches no lease of another mount."""
    role: Role
    """Role that issues the credentials. The bridge touches no lease of another role."""


class KvSection(Model):
    """A path of a KV v2 engine."""

    mount: VaultPath
    """Mount of the engine, as in `secret`."""
    path: VaultPath
    """Path below the mount, as `vault kv get` takes it."""
    field: Text | None = None
    """The one field to take, for the format `raw`."""
    lease: KvLeaseSection | None = None
    """For a path to which a pipeline writes leased credentials: how to find each version's lease.
    """


class Kv(Kind[KvPath, KvSection]):
    """A versioned source: each new version of the path is mirrored and rolled out."""

    describes: ClassVar[str] = "A path of a KV v2 engine: each new version is rolled out."
    source_type: ClassVar[type[Source]] = KvPath
    section: ClassVar[type[Model]] = KvSection
    takes_precheck: ClassVar[bool] = True

    def source(self, section: KvSection, namespace: str) -> KvPath:
        """Return the KV path that a section names."""
        return KvPath(namespace, section.mount, section.path)

    def parts(self, section: KvSection, namespace: str) -> Mapping[str, Any]:
        """Return the one field to take, and the lease that each version contains."""
        lease = section.lease
        if lease is None:
            return {"field": section.field}
        role = DatabaseRole(namespace, lease.mount, lease.role)
        return {
            "field": section.field,
            "lease": KvLease(lease.id_field, lease.accessor_field, role),
        }

    def content_errors(self, secret: Mapping[str, Any]) -> KeyErrors:
        """Yield errors in ``field``, ``decode`` and ``template``."""
        content_format, kv = secret.get("format", "raw"), secret["kv"]
        field = as_mapping(kv).get("field")
        if "template" in secret:
            yield from template_config_errors(secret)
            if field is not None:
                yield ("kv", "field"), "`template` has all fields: leave this out"
        elif content_format in ("json", "dotenv"):
            takes_all = f"the format `{content_format}` takes all fields"
            if "decode" in secret:
                yield ("decode",), f"{takes_all}, and `decode` is for one: use `raw`"
            if field is not None:
                yield ("kv", "field"), f"{takes_all}: leave `field` out, or use `raw`"
        elif content_format == "raw" and field is None and isinstance(kv, dict):
            yield ("kv", "field"), "the format `raw` needs `field`; `format: json` takes all fields"

    def conflicts(self, secrets: Sequence[DesiredSecret], vault: VaultSettings) -> KeyErrors:
        """Yield an error for each pipeline's ``lease``, unless custody tokens have a role."""
        if not vault.custody:
            message = (
                "the bridge recognises the tokens of these leases by their token role: set"
                " `vault.custody.token_role`"
            )
            names = (secret.name for secret in secrets if secret.content.lease)
            yield from ((("secrets", name, "kv", "lease"), message) for name in names)

    def read_metadata(self, vault: Vault, source: KvPath, *, with_retries: bool) -> Document:
        """Return the path's versions, from its metadata: no value is read."""
        return parse_kv_metadata(vault.kv.metadata(source, with_retries=with_retries))

    def folder(self, source: KvPath) -> Folder:
        """Return the folder of the path; OpenBao can list the metadata of the whole folder."""
        return Folder(source.namespace, source.mount, source.path.rpartition("/")[0])

    def read_metadata_together(
        self, vault: Vault, unit: ReadUnit, *, with_retries: bool
    ) -> BatchResult:
        """Return the versions of several paths of one folder."""
        names = {source.vault_path.rpartition("/")[2]: source for source in unit}
        documents = vault.folders.documents(
            unit, tuple(names), parse_kv_metadata, with_retries=with_retries
        )
        if isinstance(documents, UnbatchedReason):
            return documents
        return {names[name]: document for name, document in documents.items()}

    def folder_rules(self, folder: Folder) -> tuple[Rule, ...]:
        """Return the rules to list the metadata of a folder on OpenBao; Vault ignores them.

        The path ends in a slash, so the rule covers this folder and no subfolder. OpenBao cannot
        limit it to some paths of the folder.
        """
        api_path = f"{folder.mount}/detailed-metadata/{folder.path}".rstrip("/") + "/"
        why = (
            "optional, for OpenBao (inert on Vault): poll the whole folder with one request;"
            " this lists the metadata of every path in the folder"
        )
        return (Rule(api_path, ("list",), why),)

    def read_version(self, vault: Vault, version: Identity) -> Mapping[str, Any] | None:
        """Read one version, once, to mirror it."""
        data = vault.kv.read_version(version.source, version.version)
        if data["metadata"].get("created_time") != version.created:
            return None
        fields: Mapping[str, Any] = data["data"]
        return fields

    def outline(self, vault: Vault, version: Identity) -> Mapping[str, Any] | None:
        """Return the names of a version's fields, which KV v2 reports as its ``subkeys``."""
        subkeys = vault.kv.subkeys(version.source, version.version)
        if subkeys is None:
            return None
        return {
            name: {} if isinstance(children, dict) else "x" for name, children in subkeys.items()
        }

    def outline_rule(self, source: KvPath) -> Rule:
        """Return the rule to read the names of fields."""
        api_path = f"{source.mount}/subkeys/{source.path}"
        why = "optional: let `vault-bridge check` see the names of fields, and no value"
        return Rule(api_path, ("read",), why)

    def rules(self, source: KvPath) -> tuple[Rule, ...]:
        """Return the rules to watch a path, and to read it."""
        metadata, data = (f"{source.mount}/{part}/{source.path}" for part in ("metadata", "data"))
        return (
            Rule(metadata, ("read",), "check for new versions"),
            Rule(data, ("read",), "read a version once, to mirror it"),
        )

    def writer_rules(self, source: KvPath) -> tuple[Rule, ...]:
        """Return the rules for a pipeline, which may write versions but not read them."""
        data = f"{source.mount}/data/{source.path}"
        return (Rule(data, ("create", "update"), "write a version"),)

    def check(
        self, vault: Vault, source: KvPath, document: Document, desired: Desired, now: float
    ) -> Iterator[Finding]:
        """Report the version that would be mirrored, and whether it may be read."""
        where = config_keys_of(source, desired)
        _, current = source.current(document, now)
        if current is None or not where:
            return
        if isinstance(current, Identity):
            yield Finding(Level.OK, where, f"{source} is at version {current.version}")
            if warning := warning_if_deletion_is_scheduled(source, document, now):
                yield Finding(Level.WARNING, where, warning)
        else:
            reason, message = current
            yield Finding(Level.ERROR, where, f"{reason}: {message}", Exit.HELD)
        yield from _check_permission_to_read_values(vault, source, where)


def _check_permission_to_read_values(vault: Vault, source: KvPath, where: str) -> Iterator[Finding]:
    """Report if the bridge's token sees a path's versions but may not read their values."""
    _, rule = Kv().rules(source)
    try:
        capabilities = vault.capabilities([rule.path])[rule.path]
    except VaultRefused as error:
        yield Finding(Level.WARNING, where, str(error) + missing_rules_suffix(CAPABILITIES))
        return
    if not rule.is_granted_by(capabilities):
        message = f"the bridge's token sees the versions of {source} and may not read them"
        yield Finding(Level.ERROR, where, message + missing_rules_suffix(rule), Exit.HELD)


class KvTreeSection(Model):
    """A folder of a KV v2 engine."""

    mount: VaultPath
    """Mount of the engine, as in `secret`."""
    prefix: VaultFolder
    """Folder below the mount, as in `apps/shop/`: each path in it, and in the folders below it, is
    a secret. `/` means the whole mount.
    """


class KvTree(Kind[KvPrefix, KvTreeSection]):
    """The paths below a prefix, each of which is a source of the kind ``Kv``."""

    describes: ClassVar[str] = "A folder of a KV v2 engine: each path below it is a secret."
    source_type: ClassVar[type[Source]] = KvPrefix
    section: ClassVar[type[Model]] = KvTreeSection

    def source(self, section: KvTreeSection, namespace: str) -> KvPrefix:
        """Return the KV folder that a section names."""
        return KvPrefix(namespace, section.mount, section.prefix)

    def read_metadata(self, vault: Vault, source: KvPrefix, *, with_retries: bool) -> Document:
        """Return the names of the existing paths."""
        return vault.kv.list_paths(source, with_retries=with_retries)

    def rules(self, source: KvPrefix) -> tuple[Rule, ...]:
        """Return the rules to list the folder, and to watch and read the paths in it."""
        metadata, data, detailed = (
            f"{source.mount}/{part}/{source.vault_path}*"
            for part in ("metadata", "data", "detailed-metadata")
        )
        return (
            Rule(metadata, ("list", "read"), "check for new paths and versions"),
            Rule(data, ("read",), "read a version once, to mirror it"),
            Rule(
                detailed,
                ("list",),
                "optional, for OpenBao (inert on Vault): poll a whole folder with one request",
            ),
        )

    def check(
        self, vault: Vault, source: KvPrefix, document: Document, desired: Desired, now: float
    ) -> Iterator[Finding]:
        """Report how many paths each tree has, and whether they may be read."""
        if not isinstance(document, PathList):
            return
        for number, tree in enumerate(desired.trees):
            if tree.folder != source:
                continue
            where = f"trees.{number}"
            paths = [path for path in document.paths if tree.includes(path)]
            yield from _check_tree_size(tree, where, paths, document)
            if paths:
                yield from _check_sample_of_tree(vault, source.below(paths[0]), where, now)


def _check_sample_of_tree(
    vault: Vault, sample: KvPath, where: str, now: float
) -> Iterator[Finding]:
    """Report whether a tree's path may be read, and its mount's ``delete_version_after``."""
    yield from _check_permission_to_read_values(vault, sample, where)
    try:
        document = parse_kv_metadata(vault.kv.metadata(sample))
    except (VaultError, *PARSE_ERRORS):
        return  # other checks report an outage and missing rights
    if warning := warning_if_deletion_is_scheduled(sample, document, now):
        yield Finding(Level.WARNING, where, f"{warning}. Check the tree's other paths too")


def _check_tree_size(
    tree: Tree, where: str, paths: list[str], listing: PathList
) -> Iterator[Finding]:
    """Report a tree's size, and the folders that may not be listed.

    Args:
        where: The tree's key in the configuration.
        paths: The listed paths that belong to the tree.
    """
    count = f"{len(paths)} path{'s' * (len(paths) != 1)}"
    if len(paths) > tree.max_secrets:
        message = f"{Reason.TOO_MANY_SECRETS}: {count} below {tree.folder}, and `max_secrets` is"
        yield Finding(Level.ERROR, where, f"{message} {tree.max_secrets}", Exit.HELD)
    else:
        cost = f", listed by {listing.requests} requests" if listing.requests > 1 else ""
        example = (
            f"; {tree.folder.below(paths[0])} becomes {tree.name_of(paths[0])}" if paths else ""
        )
        yield Finding(Level.OK, where, f"{count} below {tree.folder}{cost}{example}")
    for folder in listing.denied:
        message = (
            f"the bridge's token may not list {tree.folder}{folder}, so nothing in it is found"
        )
        yield Finding(Level.WARNING, where, message)

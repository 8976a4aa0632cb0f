"""The desired state: the configured secrets, their services, and the rollout rules."""

import hashlib
import json
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, fields, replace
from enum import StrEnum
from fnmatch import fnmatchcase
from functools import cached_property, lru_cache
from typing import Any

from bridge.model.configuration.probe import Precheck, Probe
from bridge.model.configuration.window import Window
from bridge.model.versions.names import docker_base_name_of_file
from bridge.model.versions.source import Prefix, Source


@dataclass(frozen=True, slots=True)
class Grant:
    """A rule in the configuration that lets services request secrets by a service label.

    Attributes:
        services: Pattern of service names, as in ``shop_*``.
        secrets: Patterns of secret names.
    """

    services: str
    secrets: tuple[str, ...] = ("*",)


def may_request_secret_by_label(grants: Iterable[Grant], service: str, secret: str) -> bool:
    """Return whether any grant lets the service request the secret."""
    matching = (grant for grant in grants if fnmatchcase(service, grant.services))
    return any(fnmatchcase(secret, pattern) for grant in matching for pattern in grant.secrets)


Waves = tuple[tuple[str, ...], ...]
"""Patterns of service names for each wave. The canaries, if any, are the first wave."""


def wave_index_of(service: str, waves: Waves) -> int:
    """Return the zero-based index of the first wave that matches a service.

    A service that matches no wave comes after the last one.
    """
    matches = (
        index
        for index, patterns in enumerate(waves)
        if any(fnmatchcase(service, pattern) for pattern in patterns)
    )
    return next(matches, len(waves))


class Format(StrEnum):
    """The output format in which a Vault version's fields are written into a Docker secret."""

    RAW = "raw"
    JSON = "json"
    DOTENV = "dotenv"
    TEMPLATE = "template"
    FILES = "files"
    PKCS12 = "pkcs12"


class Decode(StrEnum):
    """The encoding of a field that holds binary data. Padding is optional."""

    BASE64 = "base64"
    BASE64URL = "base64url"


class TrailingNewline(StrEnum):
    """The treatment of newlines at the end of the content."""

    KEEP = "keep"
    STRIP = "strip"
    ADD = "add"


@dataclass(frozen=True, slots=True)
class KvLease:
    """Where to find the lease of a credential that is stored at a KV v2 path (``kv.lease``).

    Another program, such as a CI pipeline, gets the credential from Vault and writes it to the path
    together with its lease id.

    Attributes:
        id_field: The field that holds the lease id.
        accessor_field: The field that holds the accessor of the token that owns the lease.
        role: The role that issues these leases. The bridge touches no lease of another role.
    """

    id_field: str
    accessor_field: str
    role: Source


MAX_FILES = 100
"""The most files of one secret, and the most fields that ``files: all`` takes from one path."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Content:
    """The rules for rendering a Vault version as a Docker secret; see ``model.content``.

    Attributes:
        field: For ``raw``: the field to use; otherwise None.
        template: For ``template``: the jinja2 template; otherwise None.
        decode: For ``raw``: the field's encoding; None if its text is the value.
        lease: The fields that name the credential's lease. They are excluded from the content.
        template_driver: The driver with which the engine expands the value for each task; empty for
            none.
        files: For ``files``: the name and content rules of each file.
        password_file: For ``pkcs12``: the file that holds the keystore's password.
        every_field: Whether it has ``files: all``. It is then never rendered itself: see
            ``DesiredSecret.secrets_of_fields``.
    """

    format: Format
    field: str | None = None
    template: str | None = None
    decode: Decode | None = None
    trailing_newline: TrailingNewline = TrailingNewline.KEEP
    lease: KvLease | None = None
    template_driver: str = ""
    files: tuple[tuple[str, Content], ...] = ()
    password_file: str = ""
    every_field: bool = False

    def for_files(self, names: Collection[str]) -> Content:
        """Return the rules for a version that has only these of the ``files``."""
        files = tuple((name, content) for name, content in self.files if name in names)
        return replace(self, files=files) if files else self

    @property
    def by_file(self) -> dict[str, Content]:
        """The content rules by file name. A secret without ``files`` has one entry, named ""."""
        return dict(self.files) or {"": self}

    @property
    def shape(self) -> str:
        """A string that identifies these rendering rules, such as ``raw:password``.

        The bridge stores it in a label whenever it mirrors a version or refuses a version's
        content. It can then notice that the rules have changed since.
        """
        parts = [self.format.value]
        if self.field is not None:
            parts.append(self.field)
        if self.template is not None:
            parts.append(hashlib.sha256(self.template.encode()).hexdigest()[:16])
        if self.every_field:
            parts += ["", "all"]  # no hash and no names, since the fields may change
        elif self.files:
            shapes = repr(sorted((name, content.shape) for name, content in self.files))
            parts += [hashlib.sha256(shapes.encode()).hexdigest()[:16], *sorted(self.by_file)]
        if self.decode is not None:
            parts.append(f"decode={self.decode.value}")
        if self.trailing_newline != TrailingNewline.KEEP:
            parts.append(self.trailing_newline.value)
        if self.lease is not None:
            parts += [self.lease.id_field, self.lease.accessor_field, self.lease.role.lease_prefix]
        if self.template_driver:
            parts.append(f"driver={self.template_driver}")
        return ":".join(parts)


@dataclass(frozen=True, slots=True)
class FileFields:
    """A file's path, owner and mode in the container. None keeps the service's current value.

    Attributes:
        target: A file name below ``/run/secrets``, or an absolute path elsewhere. Always in short
            form: ``x`` for ``/run/secrets/x``.
        uid, gid: The owner, as digits.
        mode: Permission bits, such as ``0o400``.
        file: The entry of the secret's ``files`` that these fields apply to; empty for all.
        is_by_chance: Whether the service gets this field of ``files: all`` without naming it.
            Whoever writes the path has then chosen its name, so it replaces no other secret.
    """

    target: str | None = None
    uid: str | None = None
    gid: str | None = None
    mode: int | None = None
    file: str = ""
    is_by_chance: bool = field(default=False, kw_only=True)

    @property
    def is_empty(self) -> bool:
        """Whether target, owner and mode are all unset."""
        fixed = self.target is not None or self.uid is not None or self.gid is not None
        return not fixed and self.mode is None


class AskedBy(StrEnum):
    """Why a service gets a secret: it is listed, asks for it by label, or has it already."""

    FILE = "file"
    """The configuration file lists the service."""
    LABEL = "label"
    """A label on the service requests the secret."""
    REFERENCE = "reference"
    """The service already refers to a version, and neither file nor label requests it."""


@dataclass(frozen=True, slots=True)
class Mapping:
    """A service that gets a secret, and the files in its containers that hold the secret.

    Attributes:
        service: The Swarm service's full name.
        files: At least one file, each with a distinct target.
    """

    service: str
    files: tuple[FileFields, ...] = (FileFields(),)
    asked_by: AskedBy = AskedBy.FILE


@dataclass(frozen=True, slots=True)
class LeaseRules:
    """The rules for replacing and retiring a leased credential. Durations are in seconds.

    Attributes:
        rotate_before: The fraction of a generation's maximum lifetime that remains when its
            successor is issued.
        rotate_every: The age at which a generation is replaced; None for no limit.
        rotate_on: A KV v2 path whose every new version requests a new generation; None if unset.
        grace: How long a former credential stays valid after its last use.
        overlap_max: How long a former credential is kept valid for tasks on nodes that are down.
    """

    rotate_before: float = 1 / 3
    rotate_every: float | None = None
    rotate_on: Source | None = None
    grace: float = 30.0
    overlap_max: float = 86400.0


_NON_CREDENTIAL_NAMES = frozenset(("user", "username", "host", "port", "ca"))


def may_be_a_credential(name: str) -> bool:
    """Guess whether a field or file holds a credential, from the last word of its name.

    For example, ``db_user`` ends in ``user``, and so does not count as a credential.
    """
    last_word = name.lower().replace("-", "_").replace(".", "_").rpartition("_")[2]
    return last_word not in _NON_CREDENTIAL_NAMES


@dataclass(frozen=True, kw_only=True, slots=True)
class DesiredSecret:
    """One configured secret. Its versions become the Docker secrets ``name_v1``, ``name_v2``, ...

    Attributes:
        source: Its location in Vault.
        content: The rules for rendering a version.
        services: The services that get it.
        lease: The rotation rules; used only for leased secrets.
        max_age: Seconds after which content in use is overdue for rotation; None for no limit.
        waves: The rollout order of its services; None to use ``Rollout.waves``.
        prechecks: The servers that must accept a new value before its rollout. An issued
            credential has at most one.
        aliases: Pairs of a file and the fixed name that holds that file's newest proven version.
        stack_keys: Pairs of a stack and the key under which its Compose files refer to the secret.
        adopt_names: Names of its hand-made Docker secrets other than ``name`` and ``name_vN``.
        adopt_variables: Pairs of a service and its variable that has the value before the move.
            Only commands read them, so they are no part of the digest.
        config_error: A message if the configuration asks for fields that no credential of this
            source can have; otherwise empty.
        file_stack_keys, file_adopt_names: Like ``stack_keys`` and ``adopt_names``, but configured
            for one of the secret's ``files``. Each tuple begins with that file's name.
        rotates: Pairs of a file and whether that file's age counts towards ``max_age``. For a file
            that is not listed, this is guessed from the name of its field or of the file.
        field_of: The secret with ``files: all`` of which it is a field; otherwise empty.
    """

    name: str
    source: Source
    content: Content
    services: tuple[Mapping, ...] = ()
    lease: LeaseRules = LeaseRules()
    max_age: float | None = None
    waves: Waves | None = None
    prechecks: tuple[Precheck, ...] = ()
    aliases: tuple[tuple[str, str], ...] = ()
    stack_keys: tuple[tuple[str, str], ...] = ()
    adopt_names: tuple[str, ...] = ()
    adopt_variables: tuple[tuple[str, str], ...] = field(default=(), compare=False)
    file_stack_keys: tuple[tuple[str, str, str], ...] = ()
    file_adopt_names: tuple[tuple[str, str], ...] = ()
    config_error: str = ""
    rotates: tuple[tuple[str, bool], ...] = ()
    field_of: str = ""

    def secrets_of_fields(self, names: tuple[str, ...]) -> tuple[DesiredSecret, ...]:
        """Return the ordinary secrets that ``files: all`` makes of some fields."""
        return _secrets_of_fields(self, names)

    @property
    def login_precheck(self) -> Precheck | None:
        """The precheck of a credential that Vault issues, which is repeated while it is valid."""
        return self.prechecks[0] if self.prechecks and self.leased else None

    @property
    def never_rotated_files(self) -> frozenset[str]:
        """The files that are not expected to change, such as a user name; their age is ignored."""
        configured = dict(self.rotates)
        return frozenset(
            file
            for file, content in self.content.files
            if not configured.get(file, may_be_a_credential(content.field or file))
        )

    @property
    def names(self) -> dict[str, str]:
        """Each file's Docker secret name without ``_vN``, by file name.

        A secret without ``files`` has one entry, with the key "".
        """
        return {file: docker_base_name_of_file(self.name, file) for file in self.content.by_file}

    @property
    def own_names(self) -> set[str]:
        """The secret's name, and those of its files and aliases."""
        return {self.name, *self.names.values(), *(name for _, name in self.aliases)}

    @property
    def former_names(self) -> dict[str, str]:
        """The names besides ``name_vN`` that this secret's Docker secrets may have.

        These are the configured ``adopt_names``, and the aliases that are not named like their
        file's Docker secret.

        Each name is mapped to the file that it holds, or to "" if it belongs to the whole secret.
        """
        by_file = {name: file for file, name in self.file_adopt_names}
        aliases = {name: file for file, name in self.aliases if name != self.names[file]}
        return dict.fromkeys(self.adopt_names, "") | by_file | aliases

    @property
    def keys_in_stacks(self) -> tuple[tuple[str, str, str], ...]:
        """The keys under which stack files refer to this secret, as (file, stack, key).

        The file is "" for a key that belongs to the whole secret.
        """
        return (*(("", stack, key) for stack, key in self.stack_keys), *self.file_stack_keys)

    @property
    def hand_made_base_names(self) -> tuple[str, ...]:
        """The names that this secret's hand-made Docker secrets may have, without any ``_vN``."""
        return (*self.names.values(), *self.former_names)

    @property
    def first_file_base_name(self) -> str:
        """The Docker secret name of the secret's first file, without ``_vN``.

        That file's Docker secret carries the version's labels.
        """
        return next(iter(self.names.values()))

    @property
    def leased(self) -> bool:
        """Whether its versions are generations of a credential that Vault issues to the bridge."""
        return self.source.leased

    @property
    def kind(self) -> str:
        """The configuration key of its source, such as ``kv``, ``database`` or ``kv.lease``."""
        return f"{self.source.key}.lease" if self.content.lease else self.source.key


@lru_cache(maxsize=4096)  # each cycle asks again
def _secrets_of_fields(whole: DesiredSecret, names: tuple[str, ...]) -> tuple[DesiredSecret, ...]:
    return tuple(_secret_of_field(whole, name) for name in names)


def _secret_of_field(whole: DesiredSecret, field_name: str) -> DesiredSecret:
    name = docker_base_name_of_file(whole.name, field_name)
    mappings = (replace(m, files=files_of_field(m.files, field_name)) for m in whole.services)
    return replace(
        whole,
        name=name,
        field_of=whole.name,
        content=replace(whole.content, format=Format.RAW, field=field_name, every_field=False),
        services=tuple(mapping for mapping in mappings if mapping.files),
        max_age=whole.max_age if may_be_a_credential(field_name) else None,
        prechecks=tuple(each for each in whole.prechecks if field_name in each.fields),
        aliases=(("", name),) if whole.aliases else (),
    )


def files_of_field(files: Iterable[FileFields], name: str) -> tuple[FileFields, ...]:
    """Return those of a service's files of ``files: all`` that give it one field.

    One with a target must name its field, since several fields cannot have that target.
    """
    own = (each for each in files if each.file == name or not (each.file or each.target))
    return tuple(replace(each, file="", is_by_chance=not each.file) for each in own)


PATH_PLACEHOLDER = "{path}"
"""The placeholder in a tree's name pattern for the relative path, with ``_`` replacing ``/``."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Tree:
    """A KV folder in which each path becomes a secret.

    Attributes:
        folder: The folder's prefix in Vault.
        name: Pattern of the secret names, as in ``shop_{path}``.
        content: The rules for rendering each secret.
        max_secrets: The maximum number of paths. Above it, nothing new is mirrored.
        include, exclude: Patterns of relative paths. An empty ``include`` matches every path.
        mirror_all: Whether to also mirror paths that no service requests or refers to.
        max_age, prechecks: As in ``DesiredSecret``.
        alias: Whether each secret gets an alias with the secret's own name.
    """

    folder: Prefix
    name: str
    content: Content
    max_secrets: int = 500
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    mirror_all: bool = False
    max_age: float | None = None
    alias: bool = False
    prechecks: tuple[Precheck, ...] = ()

    def includes(self, path: str) -> bool:
        """Return whether a relative path passes ``include`` and ``exclude``."""
        if self.include and not any(fnmatchcase(path, pattern) for pattern in self.include):
            return False
        return not any(fnmatchcase(path, pattern) for pattern in self.exclude)

    def name_of(self, path: str) -> str:
        """Return the secret name for a relative path. It may not be a valid Docker name."""
        return self.name.replace(PATH_PLACEHOLDER, path.replace("/", "_"))

    def could_produce_name(self, name: str) -> bool:
        """Return whether some path could produce this secret name."""
        before, _, after = self.name.partition(PATH_PLACEHOLDER)
        fits = name.startswith(before) and name.endswith(after)
        return fits and len(name) > len(before) + len(after)

    def secret(self, name: str, source: Source) -> DesiredSecret:
        """Return the desired state of one secret in this tree."""
        aliases = (("", name),) if self.alias else ()
        return DesiredSecret(
            name=name,
            source=source,
            content=self.content,
            max_age=self.max_age,
            aliases=aliases,
            prechecks=self.prechecks,
        )


class ServiceKind(StrEnum):
    """What it means when a task of a service exits with 0."""

    SERVER = "server"  # it has failed
    WORKER = "worker"  # a run is over, and Swarm starts the next
    JOB = "job"  # the work is done, and an update would repeat it
    UNKNOWN = "unknown"  # it may be a worker or a failing server; never configured


@dataclass(frozen=True, slots=True)
class ServiceRule:
    """One entry of ``rollout.services``, with settings for the services that it matches.

    If a field is None, the next matching entry that sets the field decides.

    Attributes:
        services: A service's name, or a pattern such as ``shop_*``.
        scales_to_zero: Overrides ``Rollout.scales_finished_jobs``.
        is_restart_safe: Whether the entry has ``restart: safe``.
    """

    services: str
    kind: ServiceKind | None = None
    scales_to_zero: bool | None = None
    is_restart_safe: bool = False


DEFAULT_BAKE = 30.0


@dataclass(frozen=True, kw_only=True, slots=True)
class Rollout:
    """The rollout rules, with the defaults that users get. Durations are in seconds.

    Attributes:
        max_in_flight: The maximum number of services whose tasks are being replaced.
        part_in_flight: That limit as a fraction of the affected services, if that is more.
        waves: The rollout order for secrets without their own ``waves``.
        settle: The time for which a rollout waits after a change in Vault, so that several changes
            in a row cause only one rollout.
        settle_max: The longest time for which ``settle`` may delay a change.
        bake: How long all tasks of a service must stay up on a version to prove it.
        timeout: The longest time in which no further task comes up on the new version. After that
            the rollout fails.
        rolls_back_all: Whether all services roll back from an untested value that has failed on
            one.
        windows: The times at which rollouts may start; empty for any time.
        holds_drift: Whether a service that somebody else moved to another version is left there.
        skips_unchanged: Whether a service keeps its tasks if a new version changes none of its
            files.
        scales_finished_jobs: Whether a finished job is updated, and scaled to 0 so that it does not
            run again. Otherwise it is held.
        services: The rules for single services. For each field, the first matching rule that sets
            the field applies.
        guesses_workers: Whether a service of unknown kind counts as a worker.
        starts_with_one: Whether only one service at a time gets a version, until some service has
            tried it.
        shared_folders: The folders that have the same files on all nodes.
        members_take_turns: False only for a forecast, which lists the updates of all members.
    """

    max_in_flight: int = 5
    part_in_flight: float = 0.25
    waves: Waves = ()
    settle: float = 0.0
    settle_max: float = 300.0
    bake: float = DEFAULT_BAKE
    timeout: float = 600.0
    rolls_back_all: bool = True
    windows: tuple[Window, ...] = ()
    holds_drift: bool = False
    skips_unchanged: bool = True
    scales_finished_jobs: bool = False
    services: tuple[ServiceRule, ...] = ()
    guesses_workers: bool = False
    starts_with_one: bool = True
    shared_folders: tuple[str, ...] = ()
    members_take_turns: bool = True

    def bake_and_proof_seconds(self, unhealthy_after: float) -> float:
        """Return the seconds for which tasks with a health check must stay up on a new version.

        That is the longer of the bake and ``unhealthy_after``, the seconds that the health check
        needs to fail. If the user has set the bake below its default, only the bake counts.
        """
        if self.bake < DEFAULT_BAKE:
            return self.bake  # the user chose speed by shortening the bake; `check` warns
        return max(self.bake, unhealthy_after)

    def health_proof_outlasts_bake(self, unhealthy_after: float) -> bool:
        """Return whether a rollout waits beyond the bake, until a health check could fail."""
        return self.bake_and_proof_seconds(unhealthy_after) > self.bake

    def configured_kind_of(self, service: str) -> ServiceKind | None:
        """Return the configured kind of a service; None if it has none."""
        for rule in self.services:
            if rule.kind is not None and fnmatchcase(service, rule.services):
                return rule.kind
        return None

    def scales_to_zero(self, service: str) -> bool:
        """Return whether a finished job is to be updated and scaled to 0, rather than held.

        The service's own ``on_finished_job`` setting decides, or else the general one.
        """
        own_setting = self.scale_to_zero_override(service)
        return self.scales_finished_jobs if own_setting is None else own_setting

    def scale_to_zero_override(self, service: str) -> bool | None:
        """Return whether ``rollout.services`` gives a service ``on_finished_job: scale_to_zero``.

        Return None if no matching entry sets ``on_finished_job``.
        """
        for rule in self.services:
            if rule.scales_to_zero is not None and fnmatchcase(service, rule.services):
                return rule.scales_to_zero
        return None

    def is_restart_safe(self, service: str) -> bool:
        """Return whether ``rollout.services`` gives a service ``restart: safe``."""
        return any(r.is_restart_safe and fnmatchcase(service, r.services) for r in self.services)

    def max_services_in_flight(self, concerned: int) -> int:
        """Return how many services may have a rollout in progress at once.

        Args:
            concerned: The number of services that use a secret which is being rolled out.
        """
        return max(self.max_in_flight, int(concerned * self.part_in_flight + 1e-9))


@dataclass(frozen=True, slots=True)
class Retain:
    """The retention rules for old versions.

    Attributes:
        versions: How many of each secret's newest versions are kept, including the current one.
        min_age: Seconds for which a version is kept after its Docker secret was created.
    """

    versions: int = 2
    min_age: float = 86400.0


@dataclass(frozen=True, kw_only=True)
class Desired:
    """The desired state of one bridge instance.

    Attributes:
        instance: The instance name. Docker secrets of other instances are never touched.
        secrets: The secrets, in the order of the configuration file.
        max_services: The most services that a version is rolled out to without approval; None for
            no limit.
        apply_fields: Whether a change of file fields alone starts a rollout. Otherwise it is
            applied with the service's next rollout.
        discovery: The grants that let services request secrets by label.
        trees: The KV folders whose paths become secrets.
        verify: The probes that verify services on a new version. The first match for a service
            applies.
        vault_address: The Vault whose versions a plan is about.
        unreviewed: Ids of the services whose update `sync --plan` will drop. No other service
            waits for such an update.
    """

    instance: str
    secrets: tuple[DesiredSecret, ...]
    rollout: Rollout = Rollout()
    retain: Retain = Retain()
    max_services: int | None = None
    apply_fields: bool = False
    discovery: tuple[Grant, ...] = ()
    trees: tuple[Tree, ...] = ()
    verify: tuple[Probe, ...] = ()
    vault_address: str = ""
    unreviewed: frozenset[str] = frozenset()

    @property
    def sources(self) -> tuple[Source, ...]:
        """All sources to read from Vault, without duplicates, in configuration order."""
        sources: dict[Source, None] = {}
        for secret in self.secrets:
            sources[secret.source] = None
            if secret.content.lease:
                sources[secret.content.lease.role] = None
            if secret.lease.rotate_on:
                sources[secret.lease.rotate_on] = None
        sources |= dict.fromkeys(tree.folder for tree in self.trees)
        return tuple(sources)

    @cached_property
    def secrets_by_source(self) -> dict[Source, list[DesiredSecret]]:
        """The secrets that are built from each source, in configuration order."""
        by_source: dict[Source, list[DesiredSecret]] = {}
        for secret in self.secrets:
            by_source.setdefault(secret.source, []).append(secret)
        return by_source

    @cached_property
    def has_entry_with_every_field(self) -> bool:
        """Whether any of the secrets has ``files: all``."""
        return any(secret.content.every_field for secret in self.secrets)

    def secret_called(self, name: str) -> str:
        """Return the name of the secret that has a file or alias of this name; else ``name``."""
        if any(secret.name == name for secret in self.secrets):
            return name
        return next((s.name for s in self.secrets if name in s.own_names), name)

    def fields_of(self, name: str) -> list[str]:
        """Return the names of the secrets of a ``files: all``, once that is expanded."""
        return [secret.name for secret in self.secrets if name and secret.field_of == name]

    def with_fields_for_paths(self, names: Iterable[str]) -> tuple[str, ...]:
        """Return some names, with its fields in place of each expanded ``files: all``."""
        return tuple(each for name in names for each in self.fields_of(name) or [name])

    @property
    def digest(self) -> str:
        """A fingerprint of all that decides a plan. No secret value enters it."""
        text = json.dumps(self, default=_values_as_json, sort_keys=True)
        return hashlib.sha256(text.encode()).hexdigest()[:32]

    @property
    def digest_for_peers(self) -> str:
        """The digest that is compared with the leader's. One Vault may have several addresses."""
        return replace(self, vault_address="").digest


def _values_as_json(value: Any) -> list[object]:
    """Return a set or a dataclass as a list. Without names, a rename changes no digest."""
    if isinstance(value, frozenset):
        return sorted(value)
    values = [getattr(value, each.name) for each in fields(value) if each.compare]
    return [value.key, *values] if isinstance(value, Source) else values

"""Finds the hand-made values in use, and copies them to new paths in Vault.

The bridge cannot read a task's file. An operator can, and copies it before the adoption.

Each path gets one write with all its fields, which succeeds only if the path has no version. So
nothing is overwritten, and a run that is interrupted leaves each path complete or absent. The
engine confirms the bytes of each value first, so the source of a file needs no trust.
"""

import re
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import chain, product
from typing import Any
from urllib.parse import quote

from bridge import encode
from bridge.errors import PARSE_ERRORS, ContentRefused, VaultError, VaultRefused
from bridge.model.configuration.desired import (
    Content,
    Decode,
    Desired,
    DesiredSecret,
    Format,
    TrailingNewline,
)
from bridge.model.configuration.hand_made_names import (
    belongs_to_other_entry,
    match_hand_made_name,
    secret_names_by_hand_made_name,
)
from bridge.model.content.newlines import newline_variants
from bridge.model.content.payload import MAX_BYTES, Concealed, fields_used, render
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.service import mount_path_of
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.source import Source
from bridge.operate.adopt import CannotAdopt
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.servers.vault.answers import HttpError, data_of
from bridge.servers.vault.documents import (
    CheckAndSetFailed,
    KvDocumentStore,
    mount_and_engine_type_of,
)
from bridge.setup.credential_variables import Variable, variables_in_spec
from bridge.setup.password_templates import users_in
from bridge.sources.kv.metadata import parse_kv_metadata, warning_if_deletion_is_scheduled

_MAX_FIELDS_IN_VARIABLE = 2
"""A user and a password."""


@dataclass(frozen=True, order=True, slots=True)
class TaskFile:
    """A Docker secret's file in a running container, with the file's owner."""

    node: str
    container: str
    uid: str
    file: str


@dataclass(frozen=True, slots=True)
class ValueInUse:
    """A file of a KV entry, with its newest hand-made Docker secret in use.

    Attributes:
        file: The key in the entry's ``files``; empty if the entry is one file.
        files: The Docker secret's file in each running task, those of this node first.
        why_not_copied: Why no such file can become the entry's field; None if it can.
    """

    secret: DesiredSecret
    file: str
    docker: DockerSecret
    files: tuple[TaskFile, ...]
    why_not_copied: str | None

    @property
    def name(self) -> str:
        """The name of the entry, or of this one of its files."""
        return self.secret.names[self.file]

    @property
    def content(self) -> Content:
        """The rules that turn Vault's fields into this file."""
        return self.secret.content.by_file[self.file]

    @property
    def origin(self) -> str:
        """Where the value is now, for messages."""
        return self.docker.name


@dataclass(frozen=True, slots=True)
class VariableInUse:
    """A variable in an entry's ``adopt_variables`` that its service still has.

    Attributes:
        why_not_copied: Why its value cannot become the entry's; None if it can.
    """

    secret: DesiredSecret
    variable: Variable
    why_not_copied: str | None

    @property
    def name(self) -> str:
        """The name of the entry."""
        return self.secret.name

    @property
    def content(self) -> Content:
        """The rules that turn Vault's fields into the variable's value."""
        return self.secret.content

    @property
    def origin(self) -> str:
        """Where the value is now, for messages."""
        return f"{self.variable.name} of {self.variable.service}"

    def is_rendered_from(self, fields: Mapping[str, object]) -> bool:
        """Return whether these fields give the entry exactly the variable's value."""
        with suppress(ContentRefused):
            return render(fields, self.content).reveal() == self.variable.value.encode()
        return False


type Copyable = ValueInUse | VariableInUse


def variables_in_use(
    desired: Desired, specs: Iterable[Mapping[str, Any]], namespace: str
) -> Iterator[VariableInUse]:
    """Yield each variable that a KV entry lists, unless it has moved already."""
    by_place = {(v.service, v.name): v for spec in specs for v in variables_in_spec(spec)}
    for secret in desired.secrets:
        why = None
        if secret.content.format not in (Format.RAW, Format.TEMPLATE) or secret.content.decode:
            why = "its entry is neither one field of text nor a template"
        elif secret.source.namespace != namespace:
            why = "its entry has a namespace of its own"
        for place in secret.adopt_variables:
            if secret.kind == "kv" and place in by_place:
                yield VariableInUse(secret, by_place[place], why)


def values_in_use(
    desired: Desired, view: SwarmView, node_names: Mapping[str, str], this_node: str, namespace: str
) -> Iterator[ValueInUse]:
    """Yield each file of the KV entries for which a service has a hand-made Docker secret."""
    owners = secret_names_by_hand_made_name(desired.secrets)
    for secret in desired.secrets:
        if secret.kind != "kv":
            continue
        for file in secret.names:
            for docker in hand_made_secrets_in_use(secret, file, view):
                if belongs_to_other_entry(secret, docker.name, owners):
                    continue
                files = sorted(task_files(docker, view, node_names))
                files.sort(key=lambda each: each.node != this_node)
                why = _why_value_cannot_be_copied(secret, file, docker, namespace)
                yield ValueInUse(secret, file, docker, tuple(files), why)
                break


def _why_value_cannot_be_copied(
    secret: DesiredSecret, file: str, docker: DockerSecret, namespace: str
) -> str | None:
    content = secret.content.by_file[file]
    if content.format != Format.RAW or content.decode not in (None, Decode.BASE64):
        return "the file is not one field, as text or in base64"
    if docker.template_driver:
        return "tasks have only the output of its template"
    if secret.source.namespace != namespace:
        return "its entry has a namespace of its own"
    return None


def hand_made_secrets_in_use(
    secret: DesiredSecret, file: str, view: SwarmView
) -> list[DockerSecret]:
    """Return the hand-made Docker secrets that services have for a file, the newest first."""
    in_use = []
    for docker in view.hand_made_versions(secret):
        match = match_hand_made_name(secret, docker.name)
        if match and match.file == file and docker.id in view.services_by_secret:
            in_use.append(docker)
    return sorted(in_use, key=_version_sort_key, reverse=True)


def _version_sort_key(docker: DockerSecret) -> tuple[int, float]:
    # The number comes first: a restore of the swarm creates the Docker secrets in any order.
    number = re.search(r"_v(\d+)\Z", docker.name)
    return int(number[1]) if number else 0, docker.created


def task_files(
    docker: DockerSecret, view: SwarmView, node_names: Mapping[str, str]
) -> Iterator[TaskFile]:
    """Yield a Docker secret's file in each running task."""
    for service in view.services_by_secret.get(docker.id, ()):
        reference = service.references_to([docker.id])[0]
        for task in view.tasks_by_service.get(service.id, ()):
            # A task of an earlier spec may have another Docker secret under that target.
            if task.running and not task.lost and task.secret_ids == service.secret_ids:
                node = node_names.get(task.node, task.node)
                yield TaskFile(
                    node, task.container, reference.uid or "0", mount_path_of(reference.target)
                )


class CopyResult(StrEnum):
    """The result for one value."""

    COPIED = "copied"
    PRESENT = "present"
    LEFT = "left"


@dataclass(frozen=True, slots=True)
class CopyOutcome:
    """The result for one value, with its details.

    Attributes:
        message: Why it is left, and what to do.
        edited: The file of the configuration in which its entry gets ``decode``.
        needs_archive: Whether the next run needs its file from the node that has it.
    """

    value: Copyable
    result: CopyResult
    message: str | None = None
    edited: str | None = None
    needs_archive: bool = False


@dataclass(slots=True, repr=False)  # it holds a secret value (I6)
class _FieldToCopy:
    """A value on its way into a new path: its text for Vault, or the obstacle.

    See ``CopyOutcome``.
    """

    value: Copyable
    text: str | None = None
    obstacle: str | None = None
    edited: str | None = None
    needs_archive: bool = False


def require_kv2(vault: Vault, source: Source) -> None:
    """Raise ``CannotAdopt`` unless the mount is known to be KV v2; version 1 ignores ``cas``."""
    mount, engine = mount_and_engine_type_of(vault.session, f"{source.mount}/{source.vault_path}")
    if (mount, engine) == (source.mount, "kv2"):
        return
    if engine in ("kv1", "generic"):
        upgrade = encode.shell("vault", "kv", "enable-versioning", f"{mount}/")
        raise CannotAdopt(
            f"{mount}/ is a KV version 1 engine, so nothing was written",
            hint=f"give the entries a KV v2 `mount`, or run `{upgrade}`, which changes the API"
            " paths for all clients and policies of that mount",
        )
    if not engine:
        # A gateway may block the lookup of mounts. Only version 2 has these settings.
        with suppress(HttpError):
            settings = data_of(vault.session.read(f"{quote(source.mount)}/config"))
            if {"cas_required", "max_versions"} <= settings.keys():
                return
    raise CannotAdopt(
        f"your token finds no KV v2 engine at {source.mount}/, so nothing was written",
        hint="correct `mount`, or log in with a token that may write there",
    )


def auto_deletion_warning(vault: Vault, source: Source, now: float) -> str | None:
    """Return a warning if Vault will delete a path's value by itself; None if that is unknown."""
    with suppress(VaultError, HttpError, *PARSE_ERRORS):
        if metadata := KvDocumentStore(vault.session, source.mount).metadata(source.vault_path):
            return warning_if_deletion_is_scheduled(source, parse_kv_metadata(metadata), now)
        # In a dry run there is no version yet, so only the mount's settings show it.
        settings = data_of(vault.session.read(f"{quote(source.mount)}/config"))
        if (lifetime := settings["delete_version_after"]) != "0s":
            return (
                f"Vault would delete the value of {source} after {lifetime}, because of"
                f" `delete_version_after`. Set it to 0s at {source.mount}/config before you copy"
            )
    return None


@dataclass(frozen=True, kw_only=True, slots=True)
class SwarmToVaultCopier:
    """Copies the values of one path at a time.

    Attributes:
        read_here: Yields what this machine has as the files of a Docker secret, given its id.
        archived: The files from other nodes, by the ids of their Docker secrets.
        add_decode: Gives a value's entry ``decode: base64``. It returns the name of the edited
            file, or None if it cannot edit it.
    """

    vault: Vault
    swarm: Swarm
    read_here: Callable[[str, Sequence[TaskFile]], Iterable[Concealed]]
    archived: dict[str, Concealed]
    add_decode: Callable[[ValueInUse], str | None]
    dry_run: bool

    def copy(self, source: Source, values: Sequence[Copyable]) -> list[CopyOutcome]:
        """Create a path with these values, or compare them with the path if it exists."""
        documents = KvDocumentStore(self.vault.session, source.mount)
        try:
            # A deleted version keeps its metadata, so such a path counts as existing too.
            if not documents.metadata(source.vault_path):
                # The other writer may be this very request, repeated after a lost answer (I13).
                with suppress(CheckAndSetFailed):
                    return list(self._create_vault_path(documents, source, values))
            fields = documents.read(source.vault_path).data
        except VaultRefused as error:
            return [CopyOutcome(value, CopyResult.LEFT, str(error)) for value in values]
        return [self._compare_with_existing_path(value, fields) for value in values]

    def _create_vault_path(
        self, documents: KvDocumentStore, source: Source, values: Sequence[Copyable]
    ) -> Iterator[CopyOutcome]:
        for value in values:
            if value.why_not_copied:
                message = f"{value.why_not_copied}. Write its value to {source} yourself"
                if not all(other.why_not_copied for other in values):
                    message += " after the copy, with `vault kv patch`, which keeps other fields"
                yield CopyOutcome(value, CopyResult.LEFT, message)
        fields, texts = self._read_fields(values)
        missing = ", ".join(field.value.origin for field in fields if field.obstacle)
        if texts and not missing and not self.dry_run:
            documents.write(source.vault_path, texts, cas=0)

        for field in fields:
            if missing:
                message = field.obstacle or f"{source} is written at once, and needs {missing} too"
                yield CopyOutcome(
                    field.value, CopyResult.LEFT, message, field.edited, field.needs_archive
                )
            else:
                yield CopyOutcome(field.value, CopyResult.COPIED, edited=field.edited)

    def _read_fields(self, values: Sequence[Copyable]) -> tuple[list[_FieldToCopy], dict[str, str]]:
        """Return the values that can be copied, with any obstacles, and the path's texts."""
        copied = [value for value in values if not value.why_not_copied]
        variables = [value for value in copied if isinstance(value, VariableInUse)]
        # No task of a finished job has its file, but a variable may have the same value.
        guesses = [form for each in variables for form in _forms_of(each.variable)]
        files = (value for value in copied if isinstance(value, ValueInUse))
        fields = [self._read_field(value, guesses) for value in files]
        texts = _merge_texts_by_field_name(fields, values)
        # A template comes last, since it does not tell its field's value for certain.
        for value in sorted(variables, key=lambda value: value.content.template is not None):
            obstacle = _add_text_of_variable(texts, value)
            fields.append(_FieldToCopy(value, obstacle=obstacle))
        return fields, texts

    def _read_field(self, value: ValueInUse, guesses: Iterable[Concealed]) -> _FieldToCopy:
        field = _FieldToCopy(value)
        here = self.read_here(value.docker.id, value.files)
        data = self._first_equal_to_value_in_use(value, chain(guesses, here))
        if data is None:
            field.needs_archive = bool(value.files)
            data = self._first_equal_to_value_in_use(value, [self.archived.get(value.docker.id)])
        if data is None:
            field.obstacle = _why_value_was_not_read(value)
            return field
        if not value.content.decode:
            with suppress(UnicodeDecodeError):
                field.text = data.reveal().decode()
                return field
            # Vault stores only text. The edit comes first: a later run leaves the path alone.
            field.edited = self.add_decode(value)
            if field.edited is None:
                field.obstacle = "it is binary. Give its entry `decode: base64`, and repeat this"
        field.text = b64encode(data.reveal()).decode()
        return field

    def _compare_with_existing_path(
        self, value: Copyable, fields: dict[str, object] | None
    ) -> CopyOutcome:
        with suppress(ContentRefused):
            stored = render(fields or {}, value.content)
            if self._first_equal_to_value_in_use(value, [stored]):
                return CopyOutcome(value, CopyResult.PRESENT)
            if self._first_equal_to_value_in_use(value, newline_variants(stored)):
                message = (
                    f"{value.secret.source} exists already, and differs only in a trailing newline."
                    f" {self._trailing_newline_hint(value, fields or {})}"
                )
                return CopyOutcome(value, CopyResult.LEFT, message)
        state = "has no current version" if fields is None else "does not have this value"
        message = f"{value.secret.source} exists already, and {state}"
        return CopyOutcome(value, CopyResult.LEFT, f"{message}. Give the entry another `path`")

    def _trailing_newline_hint(self, value: Copyable, fields: dict[str, object]) -> str:
        for setting in TrailingNewline:
            content = replace(value.content, trailing_newline=setting)
            if self._first_equal_to_value_in_use(value, [render(fields, content)]):
                return f"Give the entry `trailing_newline: {setting.value}`"
        return "No `trailing_newline` makes them equal, so give the entry another `path`"

    def _first_equal_to_value_in_use(
        self, value: Copyable, candidates: Iterable[Concealed | None]
    ) -> Concealed | None:
        for data in candidates:
            # The engine takes empty data as "unchanged", and would confirm it for any secret.
            if data is None or not 0 < len(data.reveal()) <= MAX_BYTES:
                continue
            if isinstance(value, VariableInUse):
                if data.reveal() == value.variable.value.encode():
                    return data
            elif self.swarm.holds(value.docker.id, value.docker.name, data):
                return data
        return None


def _forms_of(variable: Variable) -> Iterator[Concealed]:
    """Yield the bytes that a Docker secret with a variable's value, or its password, may have."""
    for text in variable.texts:
        data = Concealed(text.encode())
        yield from (data, *newline_variants(data))


def fields_in_variables(values: Iterable[VariableInUse]) -> dict[str, str]:
    """Return the fields of a path that its entries' variables have."""
    texts: dict[str, str] = {}
    for value in sorted(values, key=lambda value: value.content.template is not None):
        _add_text_of_variable(texts, value)
    return texts


def _add_text_of_variable(texts: dict[str, str], value: VariableInUse) -> str | None:
    """Add any missing field that gives an entry its variable's value; else return the obstacle."""
    if value.is_rendered_from(texts):
        return None
    variable = value.variable
    inside = [text for each in variable.passwords for text in (each.value, each.written)]
    candidates = dict.fromkeys((*inside, *users_in(variable), variable.value))
    missing = sorted((fields_used(value.content) or set()) - texts.keys())
    for guess in product(candidates, repeat=min(len(missing), _MAX_FIELDS_IN_VARIABLE)):
        added = dict(zip(missing, guess, strict=False))
        if value.is_rendered_from(texts | added):
            texts |= added
            return None
    return (
        "its entry would get another value. Correct the entry, or give this variable an entry with"
        " a `path` of its own"
    )


def _merge_texts_by_field_name(
    fields: Sequence[_FieldToCopy], values: Sequence[Copyable]
) -> dict[str, str]:
    """Return the texts of a path by field, and give those that do not fit an obstacle."""
    known_fields = {value.content.field for value in values}
    texts: dict[str, str] = {}
    for field in fields:
        field.obstacle = (
            _why_entry_is_incomplete(field.value.secret, known_fields) or field.obstacle
        )
        name = field.value.content.field or ""
        if field.text and texts.setdefault(name, field.text) != field.text:
            field.obstacle = (
                "another entry has a different value for this field. Give one of them another"
                " `path` or `field`"
            )
    return texts


def _why_entry_is_incomplete(secret: DesiredSecret, known_fields: set[str | None]) -> str | None:
    """Name a file of an entry that has no value in use: no later run could add its field."""
    for file, content in secret.content.files:
        if content.field and content.field not in known_fields:
            return (
                f"no service has a hand-made {secret.names[file]}, which belongs to the same entry."
                " Name its Docker secret in that file's `adopt_names`, or add the file after the"
                " copy"
            )
    return None


def _why_value_was_not_read(value: ValueInUse) -> str:
    if value.files:
        return f"its file is on the node {value.files[0].node}"
    secret = encode.shell(value.docker.name)
    name = f"copy-{value.docker.id[:8]}"
    return (
        f"no running task has it. Run `docker service create --name {name} --secret {secret}"
        f" busybox sleep 1h`, repeat the copy, and then run `docker service rm {name}`"
    )

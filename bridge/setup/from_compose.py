"""Turns the external secrets that a stack's services use into entries of a configuration."""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass
from dataclasses import field as made_by
from typing import Any

from bridge.decide.services.unknown_kind import steps_to_declare_kind
from bridge.encode.yaml import dump
from bridge.errors import ConfigError, ConfigProblem
from bridge.model.advice.sentences import format_steps
from bridge.model.swarm.file_fields import read_mode, read_owner
from bridge.model.swarm.service import short_target
from bridge.model.versions.names import MAX_NAME, is_named_like_hand_made_version, is_valid_alias
from bridge.setup.redis import redis_warning
from bridge.setup.stack_file import Stack, StackReference, StackSecret, require_resolved

_VERSION = re.compile(r"(?<=[a-zA-Z0-9])[_.-]+[vV]?\d+\Z")
_DOCKER_NAME = re.compile(r"(?=.{1,64}\Z)[a-zA-Z0-9]([\w.-]*[a-zA-Z0-9])?", re.ASCII)

_HEAD = """\
# A finished job blocks the rotation of its secrets, unless the main file has
# `rollout: {on_finished_job: scale_to_zero}`, which `init` writes.
"""


@dataclass(slots=True)
class ConvertedSecrets:
    """The ``secrets`` section of a configuration, with notes for the user.

    Attributes:
        not_external, unused: Keys of the secrets that are left out.
        edits: For each key that names a version, the alias that the stack should name instead.
    """

    secrets: dict[str, dict[str, Any]] = made_by(default_factory=dict)
    notes: list[ConfigProblem] = made_by(default_factory=list)
    not_external: tuple[str, ...] = ()
    unused: tuple[str, ...] = ()
    edits: dict[str, str] = made_by(default_factory=dict)

    @property
    def text(self) -> str:
        """The section as a file to include, with comments."""
        return _HEAD + dump({"secrets": self.secrets})


def convert(
    stack: Stack, mount: str, path: str, field: str, *, alias: bool = True, services: bool = True
) -> ConvertedSecrets:
    """Return one entry for each external Docker secret that a service uses.

    Args:
        path: Path in KV, with ``{stack}`` and ``{name}``.
        field: Field of the path; empty for all of them.
        alias: Whether the entries get an ``alias``.
        services: Whether the entries list their ``services``.

    Raises:
        ConfigError: A secret is not declared, or its name cannot be determined.
    """
    used = {key: secret for key, secret in stack.used_secrets().items() if secret.external}
    result = ConvertedSecrets(
        notes=list(stack.notes),
        not_external=tuple(key for key, entry in stack.secrets.items() if not entry.external),
        unused=tuple(
            key for key, entry in stack.secrets.items() if entry.external and key not in used
        ),
    )
    names = _entry_names_by_docker_name(used.values(), result.notes)
    for name, kv_path in _vault_paths_by_entry(stack, names, path).items():
        kv = {"mount": mount, "path": kv_path}
        result.secrets[name] = (
            {"kv": kv | {"field": field}} if field else {"kv": kv, "format": "json"}
        )
    for key, secret in used.items():
        if alias:
            _add_alias(result, names[secret.name], key, secret)
        _add_stack_key_and_adopt_name(result.secrets, names[secret.name], stack, key, secret)
        if secret.template_driver:
            result.secrets[names[secret.name]]["template_driver"] = secret.template_driver
    if services:
        _add_services(result, stack, {key: names[secret.name] for key, secret in used.items()})
    else:
        _add_older_versions_to_adopt_names(result.secrets, names, used.values())
    result.notes += _warnings_about_services(stack, used)
    return result


def _warnings_about_services(stack: Stack, converted: Container[str]) -> Iterator[ConfigProblem]:
    """Yield a warning for each Redis server and each worker that takes a converted secret."""
    for service, locate in stack.redis_servers.items():
        references = stack.services[service]
        if keys := dict.fromkeys(entry.key for entry in references if entry.key in converted):
            yield locate(redis_warning(keys))
    for service, locate in stack.workers.items():
        if any(entry.key in converted for entry in stack.services[service]):
            steps = format_steps(steps_to_declare_kind(_service_name(stack, service)))
            yield locate(
                "it may be a worker, whose tasks exit with 0. A worker confirms no version without"
                f" a `kind`. To do: {steps}"
            )


def _service_name(stack: Stack, key: str) -> str:
    return key if stack.is_running else f"{stack.name}_{key}"


def _entry_names_by_docker_name(
    secrets: Iterable[StackSecret], notes: list[ConfigProblem]
) -> dict[str, str]:
    """Return the bridge's name for each Docker secret. No two Docker secrets share a name."""
    by_name = {secret.name: secret for secret in secrets}
    stems = {name: _name_without_version(secret) for name, secret in by_name.items()}
    claims = Counter(
        claimed for name, stem in stems.items() for claimed in {name.lower(), stem.lower()}
    )
    names: dict[str, str] = {}
    for docker_name, secret in by_name.items():
        name, note = stems[docker_name], ""
        if claims[name.lower()] > 1 and name != docker_name:
            note = f"it stays a secret of its own, since another one would be {name} too"
            name = require_resolved(docker_name, secret.locate)
        elif name != secret.name_without_unset_version() and not is_named_like_hand_made_version(
            name, docker_name
        ):
            note = "the number is taken for its version; if it is none, rename the entry"
        if len(name) > MAX_NAME:
            name = _shorten_name_with_hash(name)
            note = f"a name has at most {MAX_NAME} characters, to leave room for the version"
        if note:
            notes.append(secret.locate(f"the entry for {docker_name} is {name}: {note}"))
        names[docker_name] = name
    return names


def _shorten_name_with_hash(name: str) -> str:
    digest = hashlib.sha256(name.encode()).hexdigest()[:6]
    return f"{name[: MAX_NAME - len(digest) - 1]}-{digest}"


def _name_without_version(secret: StackSecret) -> str:
    """Return a Docker secret's name without its version."""
    name = secret.name_without_unset_version()
    if not _DOCKER_NAME.fullmatch(name):
        raise ConfigError((secret.locate(f"{name!r} cannot be the name of a Docker secret"),))
    return _VERSION.sub("", name) if name == secret.name else name


def _vault_paths_by_entry(stack: Stack, names: Mapping[str, str], pattern: str) -> dict[str, str]:
    """Return each entry's path: without its stack's prefix, unless two would then share a path.

    Args:
        names: The entries' names, by those of their Docker secrets.
    """
    stack_by_docker_name = {secret.name: secret.stack for secret in stack.secrets.values()}
    stacks = {
        name: stack_by_docker_name[docker_name] or stack.name for docker_name, name in names.items()
    }
    paths = {name: pattern.format(stack=owner, name=name) for name, owner in stacks.items()}
    short = {
        name: pattern.format(stack=owner, name=name.removeprefix(f"{owner}_"))
        for name, owner in stacks.items()
    }
    claims = Counter((*paths.values(), *short.values()))
    return paths | {name: path for name, path in short.items() if claims[path] == 1}


def _add_alias(result: ConvertedSecrets, name: str, key: str, secret: StackSecret) -> None:
    """Give an entry the stack's own name as its alias, less any version in it."""
    stem = _name_without_version(secret)
    # An entry keeps a number that distinguishes it from another secret; that is then no version.
    alias = stem if name in (stem, _shorten_name_with_hash(stem)) else secret.name
    if not is_valid_alias(alias):
        message = f"{name} gets no alias, since {alias} ends like a version: deploy with `render`"
        result.notes.append(secret.locate(message))
        return
    result.secrets[name]["alias"] = True if alias == name else alias
    if alias != secret.name:
        result.edits[key] = alias
    result.edits |= {older: alias for older in secret.older if older != alias}


def _add_stack_key_and_adopt_name(
    entries: Mapping[str, dict[str, Any]], name: str, stack: Stack, key: str, secret: StackSecret
) -> None:
    if key != name and not stack.is_running:  # the swarm does not keep a stack's keys
        entries[name].setdefault("stack_keys", {stack.name: []})[stack.name].append(key)
    if secret.name != secret.name_without_unset_version() and secret.name.startswith(f"{name}_"):
        return  # `NAME_v${VERSION}`
    if not is_named_like_hand_made_version(name, secret.name):
        entries[name]["adopt_names"] = [require_resolved(secret.name, secret.locate)]


def _add_older_versions_to_adopt_names(
    entries: Mapping[str, dict[str, Any]], names: Mapping[str, str], secrets: Iterable[StackSecret]
) -> None:
    """Let ``adopt`` find each version in use, or no rotation reaches its unlisted services."""
    for secret in secrets:
        name = names[secret.name]
        for older in secret.older:
            if not is_named_like_hand_made_version(name, older):
                entries[name].setdefault("adopt_names", []).append(older)


def _file_fields(reference: StackReference, notes: list[ConfigProblem]) -> dict[str, str]:
    file = dict(reference.file)
    if "." in require_resolved(file["target"], reference.locate).split("/"):
        file["target"] = short_target(file["target"])
    for key, read in (("uid", read_owner), ("gid", read_owner), ("mode", read_mode)):
        try:
            if key in file:
                read(file[key])
        except ValueError:
            message = f"`{key}: {file.pop(key)}` is left out: the service keeps the {key} it has"
            notes.append(reference.locate(message))
    return file


def _add_services(result: ConvertedSecrets, stack: Stack, names: Mapping[str, str]) -> None:
    """List each service in the entries that it uses; ``names`` has those by the stack's keys."""
    for service, references in stack.services.items():
        for entry in references:
            if entry.key in names:
                services = result.secrets[names[entry.key]].setdefault("services", {})
                name, file = _service_name(stack, service), _file_fields(entry, result.notes)
                # A service with several files of one secret gets a list of them.
                if name not in services:
                    services[name] = file
                elif isinstance(services[name], list):
                    services[name].append(file)
                else:
                    services[name] = [services[name], file]

"""Turns the external secrets that a stack's services use into entries of a configuration.

Running services are first described as a stack's file would, so that both give the same entries.
"""

import hashlib
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from dataclasses import field as made_by
from functools import partial
from textwrap import indent
from typing import Any

from bridge.encode.yaml import dump, inline
from bridge.errors import ConfigError, ConfigProblem
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.hand_made_names import match_hand_made_name
from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.swarm.file_fields import read_mode, read_owner
from bridge.model.swarm.service import STACK_LABEL, Reference, short_target
from bridge.model.swarm.stack_files import warning_that_deploy_undoes_adoption
from bridge.model.swarm.view import group_by_key
from bridge.model.versions.labels import INSTANCE
from bridge.model.versions.names import (
    MAX_NAME,
    hand_made_base_names,
    is_named_like_hand_made_version,
    is_valid_alias,
)
from bridge.setup.convert_variables import NO_STACK
from bridge.setup.credential_variables import variables_in_spec
from bridge.setup.database_copies import secrets_for_first_start
from bridge.setup.stack_file import Locate, Stack, StackReference, StackSecret, require_resolved

_VERSION = re.compile(r"(?<=[a-zA-Z0-9])[_.-]+[vV]?\d+\Z")
_DOCKER_NAME = re.compile(r"(?=.{1,64}\Z)[a-zA-Z0-9]([\w.-]*[a-zA-Z0-9])?", re.ASCII)

_HEAD = """\
# A finished job blocks the rotation of its secrets, unless the main file has
# `rollout: {on_finished_job: scale_to_zero}`, which `init` writes.
"""


@dataclass(kw_only=True, slots=True)
class ConvertedSecrets:
    """The ``secrets`` section of a configuration, with notes for the user.

    Attributes:
        not_external, unused: Keys of the secrets that are left out.
        edits: For each key that names a version, the alias that the stack should name instead.
        entry_names: The entries' names, by those of their Docker secrets.
        comments: By entry, the lines of a comment at its end.
    """

    secrets: dict[str, dict[str, Any]] = made_by(default_factory=dict)
    notes: list[ConfigProblem] = made_by(default_factory=list)
    not_external: tuple[str, ...] = ()
    unused: tuple[str, ...] = ()
    edits: dict[str, str] = made_by(default_factory=dict)
    entry_names: dict[str, str] = made_by(default_factory=dict)
    comments: dict[str, list[str]] = made_by(default_factory=dict)

    @property
    def text(self) -> str:
        """The section as a file to include, with comments."""
        if not self.secrets:
            return _HEAD + dump({"secrets": {}})
        entries = (
            dump({name: entry}) + "".join(f"  # {line}\n" for line in self.comments.get(name, ()))
            for name, entry in self.secrets.items()
        )
        return f"{_HEAD}secrets:\n{indent(''.join(entries), '  ')}"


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
        notes=[*stack.unfollowed, *stack.notes],
        not_external=tuple(key for key, entry in stack.secrets.items() if not entry.external),
        unused=tuple(
            key for key, entry in stack.secrets.items() if entry.external and key not in used
        ),
    )
    names = result.entry_names = _entry_names_by_docker_name(used.values(), result.notes)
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
    return result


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
    for key, references in stack.services.items():
        service = key if stack.is_running else f"{stack.name}_{key}"
        files_by_entry = group_by_key(
            (names[reference.key], _file_fields(reference, result.notes))
            for reference in references
            if reference.key in names
        )
        for name, files in files_by_entry.items():
            services = result.secrets[name].setdefault("services", {})
            services[service] = list(files) if len(files) > 1 else files[0]


Spec = Mapping[str, Any]
"""The ``Spec`` of a service or a Docker secret, as the engine lists it."""

_BRIDGES_USER = "65532"
_DEFAULT_FIELDS = {"uid": "0", "gid": "0", "mode": "0444"}


def running_stack(
    services: Sequence[Spec],
    secrets: Sequence[Spec],
    desired: Desired,
    name: str | None,
) -> Stack:
    """Return the services of a stack, or all, with the hand-made secrets that need an entry."""
    stack = Stack(name=name or NO_STACK, is_running=True)
    selected = [service for service in services if name in (None, stack_of(service))]
    selected.sort(key=lambda service: service["Name"])
    users = group_by_key((ref.secret_name, s) for s in selected for ref in _secret_references(s))
    specs = {secret["Name"]: secret for secret in secrets}
    exclusions = _skip_reasons_by_secret_name(services, secrets, desired)
    keys = _highest_version_by_docker_name(
        _secrets_needing_entries(users, specs, exclusions, stack.notes), services
    )

    for key, versions in group_by_key((key, version) for version, key in keys.items()).items():
        _add_secret(
            stack, specs[key], [service for v in versions for service in users[v]], versions
        )
        if len(versions) > 1:
            message = f"{' and '.join(sorted(versions))} are taken for versions of one secret"
            stack.notes.append(
                _problem_factory_for(key)(f"{message}; if they are not, give each its own entry")
            )
    for service in selected:
        _add_service(stack, service, keys)
    _add_variables(stack, selected)
    return stack


def _add_variables(stack: Stack, services: Sequence[Spec]) -> None:
    """Add the specs and variables of all services but bridges and their proxies."""
    proxies = {f"{stack_of(service)}_proxy" for service in services if _is_a_bridge(service)}
    for service in services:
        if not _is_a_bridge(service) and service["Name"] not in proxies:
            stack.specs[service["Name"]] = dict(service)
            stack.variables |= {(v.service, v.name): v for v in variables_in_spec(service)}


def stack_of(service: Spec) -> str | None:
    """Return the name of a service's stack."""
    return _labels(service).get(STACK_LABEL)


def _secrets_needing_entries(
    used: Iterable[str],
    specs: Mapping[str, Spec],
    exclusions: Mapping[str, str],
    notes: list[ConfigProblem],
) -> list[str]:
    """Return the names of the Docker secrets to convert, and note why hand-made ones are not."""
    names = []
    for name in used:
        if name not in specs or INSTANCE in _labels(specs[name]):
            continue  # it is removed, or a bridge manages it
        if name in exclusions:
            notes.append(_problem_factory_for(name)(f"left out, since {exclusions[name]}"))
        else:
            names.append(name)
    return names


def _skip_reasons_by_secret_name(
    services: Sequence[Spec], secrets: Sequence[Spec], desired: Desired
) -> dict[str, str]:
    """Return why Docker secrets get no entry, by their names."""
    own = {ref.secret_name for s in services if _is_a_bridge(s) for ref in _secret_references(s)}
    entries = {
        name: entry
        for entry in desired.secrets
        for name in (entry.name, *entry.hand_made_base_names)
    }
    instances = {labels.get(SECRET): labels.get(INSTANCE) for labels in map(_labels, secrets)}
    exclusions = _secrets_of_databases_alone(services)
    for secret in secrets:
        name = secret["Name"]
        stem = hand_made_base_names(name)[-1]
        if name in own:
            exclusions[name] = "it is a bridge's own"
        elif secret.get("Driver"):
            exclusions[name] = "a plugin provides its value"
        elif entry := entries.get(name) or _entry_of(name, desired):
            exclusions[name] = f"the configuration has {entry.name} already, from {entry.source}"
        elif instances.get(stem) not in (None, desired.instance):
            exclusions[name] = f"the bridge `{instances[stem]}` manages {stem}"
    return exclusions


def _secrets_of_databases_alone(services: Sequence[Spec]) -> dict[str, str]:
    users = Counter(ref.secret_name for s in services for ref in _secret_references(s))
    return {
        name: f"only the database {service['Name']} has it, for its first start"
        for service in services
        for name in secrets_for_first_start(service)
        if users[name] == 1
    }


def _entry_of(docker_name: str, desired: Desired) -> DesiredSecret | None:
    return next(
        (entry for entry in desired.secrets if match_hand_made_name(entry, docker_name)), None
    )


def _is_a_bridge(service: Spec) -> bool:
    if "vault-swarm-bridge" in _container_spec(service).get("Image", ""):
        return True
    # The image may have any name, and the guard hides it. These two come from the stack's file.
    has_name = service["Name"] == f"{stack_of(service)}_bridge"
    return has_name and any(ref.uid == _BRIDGES_USER for ref in _secret_references(service))


def _highest_version_by_docker_name(
    names: Iterable[str], services: Sequence[Spec]
) -> dict[str, str]:
    """Return, for each Docker secret, the highest version in use of the same secret."""
    users = group_by_key(
        (ref.secret_name, s["Name"]) for s in services for ref in _secret_references(s)
    )
    keys: dict[str, str] = {}
    for versions in group_by_key((hand_made_base_names(name)[-1], name) for name in names).values():
        holders = [service for version in versions for service in set(users[version])]
        if len(holders) > len(set(holders)):
            # A service has one version of a secret at a time, so these are several secrets.
            keys |= {version: version for version in versions}
        else:
            highest = max(versions, key=lambda version: (len(version), version))
            keys |= dict.fromkeys(versions, highest)
    return keys


def _add_secret(stack: Stack, secret: Spec, users: Iterable[Spec], versions: Iterable[str]) -> None:
    name = secret["Name"]
    stacks = set(map(stack_of, users))
    stack.secrets[name] = StackSecret(
        name,
        external=True,
        locate=_problem_factory_for(name),
        stack=stacks.pop() if len(stacks) == 1 else None,
        template_driver=(secret.get("Templating") or {}).get("Name"),
        older=tuple(sorted(set(versions) - {name})),
    )
    if warning := warning_that_deploy_undoes_adoption(DockerSecret("", name, 0.0, _labels(secret))):
        stack.notes.append(_problem_factory_for(name)(warning))


def _add_service(stack: Stack, service: Spec, keys: Mapping[str, str]) -> None:
    name = service["Name"]
    stack.services[name] = [
        StackReference(
            keys[reference.secret_name],
            _file_fields_of_reference(reference),
            _problem_factory_for(name),
        )
        for reference in _secret_references(service)
        if reference.secret_name in keys
    ]


def _file_fields_of_reference(reference: Reference) -> dict[str, str]:
    fields = {"uid": reference.uid, "gid": reference.gid, "mode": f"0{reference.mode:03o}"}
    given = {key: text for key, text in fields.items() if text not in ("", _DEFAULT_FIELDS[key])}
    return {"target": reference.file_name} | given


def _secret_references(service: Spec) -> list[Reference]:
    return [Reference.read(raw) for raw in _container_spec(service).get("Secrets") or ()]


def _container_spec(service: Spec) -> Spec:
    return service["TaskTemplate"].get("ContainerSpec") or {}


def _labels(spec: Spec) -> Mapping[str, str]:
    return spec.get("Labels") or {}


def _problem_factory_for(name: str) -> Locate:
    return partial(ConfigProblem, name, 0, "")


_NOT_EXTERNAL = """\
Each deploy of a `file:` undoes an adoption.
The names below are Docker's. SwarmCD gives others: see `docker secret ls`.
To rotate a secret that is not external, declare it like this and convert again:"""

_NEXT = """\
Next: correct each `kv`, and include the entries.
Write the values in use to Vault with `vault-bridge adopt --copy`.
Extend the policy, and run `vault-bridge adopt` before a bridge reads the entries."""


def next_steps(result: ConvertedSecrets, stack: Stack) -> Iterator[str]:
    """Yield the lines that tell the user what to do with the entries."""
    for keys, why in (
        (result.not_external, "they are not external"),
        (result.unused, "no service here uses them"),
    ):
        if keys:
            yield f"Left out, since {why}: {', '.join(keys)}"
    if not result.secrets and stack.is_running:
        yield "No service uses a hand-made secret or a variable that needs an entry."
    elif not result.secrets:
        yield "No service of this stack uses an external secret, or a credential in a variable."
    if result.not_external:
        # Each deploy would write a non-external secret again, so it cannot be an alias.
        yield _NOT_EXTERNAL
        for key in result.not_external:
            yield _external_secret_yaml_line(
                key, stack.secrets[key].name or f"{stack.name}_{key}", stack
            )
    if result.secrets:
        yield from _steps_for_entries(result, stack)


def _steps_for_entries(result: ConvertedSecrets, stack: Stack) -> Iterator[str]:
    if any("services" in entry for entry in result.secrets.values()):
        yield (
            "A service listed in `services` gets its file back after a deploy that takes it away;"
            " with --no-services the stack files decide."
        )
    yield _NEXT
    if result.edits:
        yield "Once `vault-bridge sync` has created the aliases, name them in the stack's file."
        yield "Keep the keys that it has, since a key is the file's default name in the container:"
        yield from (
            _external_secret_yaml_line(key, alias, stack) for key, alias in result.edits.items()
        )
    if result.edits and stack.is_running:  # the swarm does not know the file's version
        yield "If the file's version is below 3.5, write `{external: {name: ALIAS}}` instead."
    if any("adopt_variables" in entry for entry in result.secrets.values()):
        yield "`adopt --copy` prints the edit that takes the variables out of the services."
    elif stack.is_running:
        yield "A service without a stack file needs no edit."
    if stack.is_running:
        yield "The steps: docs/how-to/from-hand-rotation.md"


def _external_secret_yaml_line(key: str, name: str, stack: Stack) -> str:
    """Return the line of a stack file that declares an external secret."""
    if key == name:
        return f"  {inline(key)}: {{external: true}}"
    if re.fullmatch(r"3\.[0-4]", stack.version):  # `name` came with 3.5
        return f"  {inline(key)}: {{external: {{name: {inline(name)}}}}}"
    return f"  {inline(key)}: {{external: true, name: {inline(name)}}}"

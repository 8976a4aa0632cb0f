"""Writes the names of the current versions for a stack file.

``docker stack deploy`` writes every service as its file defines it. A file that names
``db_password_v1`` sends the services back to that version. So each deploy
takes the current one from here, as an override file or as variables.
"""

import hashlib
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from bridge.decide.commands.rendered_versions import StackKey, versions_for_deploy
from bridge.decide.versions.withheld import HandoutPurpose, withholding_cause
from bridge.encode.yaml import dump_compose
from bridge.errors import BridgeError, Exit
from bridge.model.configuration.desired import Content, Desired, DesiredSecret, Format
from bridge.model.stored.docker_secret import SECRET
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import INSTANCE
from bridge.model.versions.names import docker_base_name_of_file
from bridge.setup.stack_file import Stack

OWN_COMPOSE_VERSION = "3.9"
"""The value of ``version`` in the bridge's own stack: only files with the same value are merged."""


@dataclass(frozen=True, slots=True)
class CurrentNames:
    """The Docker secret that each configured secret should be now.

    Attributes:
        current: The version by the name of the secret, or ``<secret>_<file>``, with the name of
            that file's Docker secret.
        absent: Secrets without a mirrored version, for which there is no name yet.
    """

    current: dict[str, SecretVersion]
    absent: tuple[str, ...]


def merge_names(by_instance: Mapping[str, CurrentNames]) -> CurrentNames:
    """Return the names of several instances as one.

    Raises:
        AmbiguousKey: Two instances have a secret of the same name.
    """
    owners: dict[str, str] = {}
    current: dict[str, SecretVersion] = {}
    absent: list[str] = []
    for instance, names in by_instance.items():
        for name in (*names.current, *names.absent):
            if owners.setdefault(name, instance) != instance:
                raise AmbiguousKey(
                    f"the instances {owners[name]} and {instance} both have {name}",
                    hint="choose one with --instance",
                )
        current |= names.current
        absent += names.absent
    return CurrentNames(current, tuple(absent))


def current_names(
    desired: Desired,
    swarm: SwarmView,
    keys: Mapping[str, str] | None = None,
    *,
    stack: Stack | None = None,
    alias_keys: Collection[str] = (),
) -> CurrentNames:
    """Return the Docker secret that the bridge would give the services under each key.

    Args:
        keys: The secret's name, or ``<secret>_<file>``, by key; by default each under its own name.
        alias_keys: The keys that name an alias. They are left out, but need a version too.
    """
    keys = _secret_names_by_default_stack_key(desired) if keys is None else keys
    files = {name: (s.name, file) for s in desired.secrets for file, name in s.names.items()}
    takers = _services_by_key(stack or Stack(), keys, swarm)
    wanted = {
        key: StackKey(files[name][0], None if key in alias_keys else takers[key])
        for key, name in keys.items()
        if name in files
    }
    versions = versions_for_deploy(wanted, desired, swarm)
    current: dict[str, SecretVersion] = {}
    absent: list[str] = []
    for key in wanted:
        version, (_, file) = versions.get(key), files[keys[key]]
        if version is None or file not in version.available_files:
            absent.append(keys[key])
        elif key not in alias_keys:
            name = _docker_secret_name_in_use(version, file, swarm)
            current[key] = replace(version, docker_name=name)
    return CurrentNames(current, tuple(dict.fromkeys(absent)))


def _services_by_key(stack: Stack, keys: Iterable[str], swarm: SwarmView) -> dict[str, set[str]]:
    """Return the running services that may take each key. The stack's name may be unknown."""
    deployed = [s for s in swarm.services if s.stack and stack.name in ("", s.stack)]
    if not stack.services:
        return dict.fromkeys(keys, {s.name for s in deployed} if stack.name else set())
    takers: dict[str, set[str]] = defaultdict(set)
    for service in deployed:
        for reference in stack.services.get(service.name.removeprefix(f"{service.stack}_"), ()):
            takers[reference.key].add(service.name)
    return takers


def _docker_secret_name_in_use(version: SecretVersion, file: str, swarm: SwarmView) -> str:
    """Prefer the earlier Docker secret that all services kept: any other name restarts them."""
    services = swarm.services_by_secret.get(version.id, ())
    references = (ref for service in services for ref in service.references_to([version.id]))
    used = {ref.secret_name for ref in references if ref.file == file}
    return used.pop() if len(used) == 1 else version.available_files[file].name


def compose_override(names: CurrentNames, compose_version: str = "") -> str:
    """Return a Compose file with the current Docker secret for each key below ``secrets``.

    Args:
        compose_version: The value of ``version`` in the stack's file: ``docker stack deploy`` only
            merges files with the same value, and old versions of it require one.
    """
    nested = re.fullmatch(r"3\.[0-4]", compose_version)  # `name` came with 3.5
    secrets: dict[str, object] = {}
    for key, version in names.current.items():
        name = {"name": version.docker_name}
        secrets[key] = {"external": name} if nested else {"external": True, **name}
    version_key = {"version": compose_version} if compose_version else {}
    return dump_compose({**version_key, "secrets": secrets})


def own_config_override(instance: str, file: str, content: bytes) -> str:
    """Return a Compose file with a name for the Docker config of the bridge's own stack.

    A Docker config never changes, so new content needs a new name. Unchanged content keeps its
    name, and no service restarts. The file is named again, since the Docker client does not take
    it from the stack's own file then.

    Args:
        file: Name of the configuration file, which is beside the stack's own file.
    """
    prefix = "vault-bridge_" if instance == "default" else f"vault-bridge_{instance}_"
    digest = hashlib.sha256(content).hexdigest()[:12]
    config = {"file": f"./{file}", "name": f"{prefix}config_{digest}"}
    return dump_compose({"version": OWN_COMPOSE_VERSION, "configs": {"bridge": config}})


def version_variables(names: CurrentNames) -> str:
    """Return ``DB_PASSWORD_VERSION=7`` lines, for ``name: db_password_v${DB_PASSWORD_VERSION:?}``.

    An adopted Docker secret may have a name that no variable can express until the next version. A
    comment names such secrets.

    Raises:
        AmbiguousKey: Two names differ only in characters that a variable's name cannot
            contain.
    """
    owners: dict[str, str] = {}
    lines: list[str] = []
    for name, version in names.current.items():
        variable = re.sub(r"\W", "_", f"{name}_VERSION").upper()
        variable = f"_{variable}" if variable[0].isdigit() else variable
        if owners.setdefault(variable, name) != name:
            raise AmbiguousKey(
                f"{owners[variable]} and {name} would both be ${variable}",
                hint="use the override file, which `vault-bridge render` prints",
            )
        prefix, _, number = version.docker_name.partition(f"{name}_v")
        if prefix or not number:
            lines.append(f"# {variable}: only the override file can name {version.docker_name}")
            continue
        lines.append(f"{variable}={number}")
    return "".join(f"{line}\n" for line in lines)


_VERSION = re.compile(r"_v\d+(_[a-z2-7]{4})?\Z")


class AmbiguousKey(BridgeError):
    """It is not certain which secret a key of a stack, or a variable, stands for."""

    exit_code = Exit.USAGE


def secret_names_by_key_from_stack_files(
    stack: Stack, desired: Desired, swarm: SwarmView
) -> dict[str, str]:
    """Return the secret's name for each key that a service uses; empty if it is not the bridge's.

    Docker merges an override file by key. Under any other key than the stack's own, an override has
    no effect, and the deploy reverts services to the version in the stack's file. Under a key that
    the stack uses for something else, it gives services the wrong secret.

    The Docker secret that the key names decides; ``stack_keys`` counts where that is unknown.

    Raises:
        ConfigError: A secret is not declared, or a variable in its name has no value.
        AmbiguousKey: A service has two Docker secrets that would become one.
    """
    owners, configured = (
        _secret_names_by_docker_name(desired, swarm),
        _secret_names_by_configured_stack_key(desired, stack.name),
    )
    keys: dict[str, str] = {}
    for key, secret in stack.used_secrets().items():
        name = (
            secret.name_without_unset_version()
            if secret.external
            else secret.name or f"{stack.name}_{key}"
        )
        owner = owners.get(name) or owners.get(_VERSION.sub("", name))
        keys[key] = owner or configured.get(key, "")
    for service, references in stack.services.items():
        first: dict[str, str] = {}
        for key in (reference.key for reference in references if keys[reference.key]):
            other = first.setdefault(keys[key], key)
            if stack.secrets[other].name != stack.secrets[key].name:
                raise AmbiguousKey(
                    f"{service} has {other} and {key}, which are both versions of {keys[key]}",
                    hint="give each its own entry in the configuration",
                )
    return keys


def _secret_names_by_docker_name(desired: Desired, swarm: SwarmView) -> dict[str, str]:
    """Return the secret's name by each name that a stack may have for its Docker secret."""
    versions = (
        version
        for desired_secret in desired.secrets
        for version in swarm.versions_of(desired.instance, desired_secret.name)
    )
    mirrored = {
        docker_secret.name: docker_base_name_of_file(version.secret, file)
        for version in versions
        for file, docker_secret in version.files.items()
    }
    adopted = {
        name: docker_base_name_of_file(secret.name, file)
        for secret in desired.secrets
        for name, file in secret.former_names.items()
    }
    return (
        mirrored
        | _secret_names_by_default_stack_key(desired)
        | adopted
        | secret_names_by_alias(desired, swarm)
    )


def _secret_names_by_default_stack_key(desired: Desired) -> dict[str, str]:
    return {name: name for secret in desired.secrets for name in secret.names.values()}


def secret_names_by_key_from_configuration(
    stack: str, desired: Desired, swarm: SwarmView
) -> dict[str, str]:
    """Return the secret's name for each key: all names, and the ``stack_keys`` of one stack.

    Args:
        stack: Its name; may be empty where only one stack uses the bridge's secrets.

    Raises:
        AmbiguousKey: The stack is not known, or two secrets claim one of its keys.
    """
    stacks = {name for name, _key, _secret in _all_configured_stack_keys(desired)}
    if stacks:
        stacks |= {name for name, _ in _secrets_used_by_stacks(desired, swarm)}
        if (stack not in stacks) if stack else len(stacks) > 1:
            raise AmbiguousKey(
                f"the keys of the secrets depend on the stack ({', '.join(sorted(stacks))})",
                hint="name its files, as in `vault-bridge render stack.yml`, or one with --stack",
            )
        stack = stack or stacks.pop()
    return _secret_names_by_default_stack_key(desired) | _secret_names_by_configured_stack_key(
        desired, stack
    )


def secrets_with_unknown_stack_key(stack: str, desired: Desired, swarm: SwarmView) -> list[str]:
    """Return the secrets whose key in a stack is unknown: the swarm does not store keys."""
    configured = {(name, secret) for name, _key, secret in _all_configured_stack_keys(desired)}
    return sorted(
        {
            secret
            for name, secret in _secrets_used_by_stacks(desired, swarm)
            if stack in {"", name} and (name, secret) not in configured
        }
    )


def _all_configured_stack_keys(desired: Desired) -> Iterator[tuple[str, str, str]]:
    """Yield stack, key, and the name of the secret or ``<secret>_<file>``."""
    for secret in desired.secrets:
        for file, stack, key in secret.keys_in_stacks:
            yield stack, key, docker_base_name_of_file(secret.name, file)


def _secret_names_by_configured_stack_key(desired: Desired, stack: str) -> dict[str, str]:
    keys: dict[str, str] = {}
    for name, key, secret in _all_configured_stack_keys(desired):
        if name == stack and keys.setdefault(key, secret) != secret:
            raise AmbiguousKey(
                f"{keys[key]} and {secret} both have the key {key} in the stack {stack}",
                hint="correct their `stack_keys`",
            )
    return keys


def _secrets_used_by_stacks(desired: Desired, swarm: SwarmView) -> Iterator[tuple[str, str]]:
    """Yield stack and secret for each of the bridge's files in a service of a stack."""
    secret_by_id = {
        version.id: version.secret
        for version in swarm.versions
        if version.instance == desired.instance
    }
    for service in swarm.services:
        for reference in service.references:
            if service.stack and reference.secret_id in secret_by_id:
                yield (
                    service.stack,
                    docker_base_name_of_file(secret_by_id[reference.secret_id], reference.file),
                )


def secret_names_by_alias(desired: Desired, swarm: SwarmView) -> dict[str, str]:
    """Return the secret's name, or ``<secret>_<file>``, by each configured or existing alias."""
    names = {}
    for secret in desired.secrets:
        for alias in swarm.aliases_of(desired.instance, secret.name):
            names[alias.name] = docker_base_name_of_file(secret.name, alias.file)
        for file, name in secret.aliases:
            names[name] = docker_base_name_of_file(secret.name, file)
    return names


def stack_keys_naming_aliases(
    stack: Stack, keys: Mapping[str, str], desired: Desired, swarm: SwarmView
) -> list[str]:
    """Return the keys that name a usable alias; without the stack's files, those that may.

    `render` leaves them alone. An override would restart their services, and give them a version
    ahead of its rollout.

    Args:
        keys: The secret's name for each key.
    """
    aliases = secret_names_by_alias(desired, swarm)
    usable = {
        name: secret_name
        for name, secret_name in aliases.items()
        if _may_deploy_use_alias(name, desired.instance, swarm)
    }
    if not stack.services:
        likely = {*usable, *usable.values()}
        return [key for key in keys if key in likely]
    used = stack.used_secrets().items()
    return [key for key, secret in used if secret.external and secret.name in usable]


def _may_deploy_use_alias(name: str, instance: str, swarm: SwarmView) -> bool:
    """Return whether a deploy may use the Docker secret of this name, without an override."""
    holder = swarm.secret_by_lower_name.get(name.lower())
    if holder is None:
        return True  # the bridge is about to create it
    if holder.labels.get(INSTANCE) != instance:
        return False  # it was not adopted, so it keeps its hand-made value for ever
    alias = swarm.alias_by_id.get(holder.id)
    version_id = alias.version_id if alias else holder.id
    version = swarm.version_by_id.get(version_id or "")
    return version is None or withholding_cause(version, HandoutPurpose.DEPLOY) is None


_ANY_CONTENT = Content(format=Format.RAW)


class NothingMirrored(BridgeError):
    """The swarm has no Docker secret of the intended instance, so it may be the wrong swarm."""

    exit_code = Exit.HELD


def chosen_instances(requested: str, swarm: SwarmView, host: str) -> list[str]:
    """Return the requested instance, or if that is empty all that have Docker secrets.

    Raises:
        NothingMirrored: There is none. An empty override would let the deploy go on unchanged.
    """
    label_sets = (secret.labels for secret in swarm.secrets)
    present = sorted(
        {labels[INSTANCE] for labels in label_sets if INSTANCE in labels and SECRET in labels}
    )
    if not present:
        raise NothingMirrored(
            f"the swarm at {host} has no readable Docker secret of a bridge",
            hint="point $DOCKER_HOST to the bridge's swarm, or start the bridge first",
        )
    if requested and requested not in present:
        raise NothingMirrored(
            f"the swarm at {host} has no Docker secret of the instance {requested}",
            hint=f"it has those of {', '.join(present)}",
        )
    return [requested] if requested else present


def desired_from_labels(instance: str, swarm: SwarmView) -> Desired:
    """Return an instance's secrets with only their sources and files, which suffice for names."""
    names = sorted({version.secret for version in swarm.versions if version.instance == instance})
    secrets = (
        _desired_secret_from_versions(swarm.versions_of(instance, name), swarm) for name in names
    )
    return Desired(instance=instance, secrets=tuple(secrets))


def _desired_secret_from_versions(
    versions: Sequence[SecretVersion], swarm: SwarmView
) -> DesiredSecret:
    # After a change of source, the labels do not show which one is configured. Services are moved
    # to the configured source, so the one in use counts.
    in_use = [version for version in versions if version.id in swarm.services_by_secret]
    source = max(in_use or versions, key=lambda version: version.managed_since).identity.source
    newest = next(version for version in versions if version.identity.source == source)
    content = _ANY_CONTENT
    if newest.file:
        files = tuple((file, _ANY_CONTENT) for file in newest.files)
        content = Content(format=Format.FILES, files=files)
    return DesiredSecret(name=newest.secret, source=source, content=content)

"""Describes running services as a stack's file would, so that both give the same entries."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from bridge.errors import ConfigProblem
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.hand_made_names import match_hand_made_name
from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.swarm.service import STACK_LABEL, Reference
from bridge.model.swarm.stack_files import warning_that_deploy_undoes_adoption
from bridge.model.swarm.view import group_by_key
from bridge.model.versions.labels import INSTANCE
from bridge.model.versions.names import hand_made_base_names
from bridge.setup.redis import looks_like_redis, settings_as_in_compose
from bridge.setup.stack_file import Locate, Stack, StackReference, StackSecret

Spec = Mapping[str, Any]
"""The ``Spec`` of a service or a Docker secret, as the engine lists it."""

_NO_STACK = "swarm"
"""The ``{stack}`` in the path of a secret that belongs to no stack, or to several."""

_BRIDGES_USER = "65532"
_DEFAULT_FIELDS = {"uid": "0", "gid": "0", "mode": "0444"}


def running_stack(
    services: Sequence[Spec],
    secrets: Sequence[Spec],
    desired: Desired,
    name: str | None,
    *,
    workers: Container[str] = (),
) -> Stack:
    """Return the services of a stack, or all, with the hand-made secrets that need an entry.

    Args:
        workers: The names of the services without a ``kind`` whose tasks exit with 0.
    """
    stack = Stack(name=name or _NO_STACK, is_running=True)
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
    stack.workers = {
        service: _problem_factory_for(service) for service in stack.services if service in workers
    }
    return stack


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
    exclusions = {}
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
    if looks_like_redis(settings_as_in_compose(service)):
        stack.redis_servers[name] = _problem_factory_for(name)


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

"""Allot Docker's names to aliases and versions, which share one namespace regardless of case.

`key_v2` may be the alias of the secret `key_v2`, or version 2 of the secret `key`.

- An alias has only one possible name, so that name is reserved, even before the alias exists.
- A version gives way, and gets a name such as `key_v2_k3qz`.
- A Docker secret cannot be renamed. If the version came first, the alias is held until that
  version is pruned, since a stack that names the alias would get the other secret's value.
"""

from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from bridge.decide.decision import Decision
from bridge.decide.inputs.fields import require_usable_names
from bridge.decide.inputs.trees import tree_that_provides_secret
from bridge.errors import ContentRefused
from bridge.model.advice.step import Shell, Step, Steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.cycle.actions import CreateSecret
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import SECRET, DockerSecret, docker_names_of_extra_files
from bridge.model.swarm.stack_files import adoption_steps
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import INSTANCE, REMADE
from bridge.model.versions.names import candidate_docker_names

_STEPS_FOR_FIELD = (
    Step("give the field another name"),
    Step("list the path's `files` in an entry, which can adopt or rename an alias"),
)


@dataclass(frozen=True, slots=True)
class TakenName:
    """A Docker name that a new version cannot have.

    Attributes:
        stranger: The Docker secret with that name, if it is hand-made or another instance's. None
            if this instance has the name, or has reserved it.
    """

    stranger: DockerSecret | None = None


def taken_name_of_version(
    secret: DesiredSecret,
    docker_name: str,
    instance: str,
    swarm: SwarmView,
    alias_names: Container[str],
) -> TakenName | None:
    """Return what keeps a new version from being called ``docker_name``; None if nothing does.

    The version needs one more name for each further file.

    Args:
        alias_names: The names of all configured aliases, in lower case.
    """
    further = docker_names_of_extra_files(secret.name, list(secret.content.by_file), docker_name)
    for name in (docker_name, *further.values()):
        if name.lower() in alias_names:
            return TakenName()
        if holder := swarm.secret_occupying(name, instance):
            is_ours = holder.labels.get(INSTANCE) == instance and swarm.is_managed(holder.id)
            return TakenName(None if is_ours else holder)
    return None


class FieldNames:
    """Allots the names of new versions with ``files: all``, once their fields are read.

    Use one object for a whole plan, since two of its versions may want the same name.
    """

    def __init__(self, desired: Desired, swarm: SwarmView) -> None:
        self._desired = desired
        self._swarm = swarm

    @cached_property
    def _secrets(self) -> dict[str, DesiredSecret]:
        return {secret.name: secret for secret in self._desired.secrets}

    @cached_property
    def _owners(self) -> dict[str, str]:
        # Reversed, so that an entry wins over a tree.
        secrets = reversed(self._desired.secrets)
        return {name.lower(): secret.name for secret in secrets for name in secret.own_names}

    def allot(self, action: CreateSecret, fields: Mapping[str, object]) -> CreateSecret:
        """Return the action with a file for each field. Raises ``ContentRefused``."""
        if not action.content.every_field:
            return action
        new_values = [fields[name] for name in fields.keys() - action.content.by_file.keys()]
        if "" in new_values or "=" in new_values:
            # `vault kv patch PATH c2VjcmV0==` takes a secret for a name, so none is shown.
            message = "a new field has no value, as when `NAME=` is forgotten before a value"
            raise ContentRefused(Reason.FORMAT_CANNOT_HOLD, message)
        require_usable_names(action.secret, fields, self._owners)
        secret = self._secrets[action.secret].with_fields(fields)
        self._owners.update((name.lower(), secret.name) for name in secret.own_names)
        instance, remade = self._desired.instance, int(action.labels.get(REMADE, 0))
        for name in candidate_docker_names(secret.first_file_base_name, action.identity, remade):
            if not taken_name_of_version(secret, name, instance, self._swarm, self._owners):
                return replace(action, content=secret.content, docker_name=name)
        raise ContentRefused(Reason.NOT_OWNED, "its Docker secret names are taken")


def report_taken_alias_names(secret: DesiredSecret, desired: Desired, swarm: SwarmView) -> Decision:
    """Report each alias of a secret whose name another Docker secret has.

    That is a hold, which fails `sync` and `wait`. It is only a warning for an entry's hand-made
    Docker secret: the operator chose that name, and so says that it is a value of this secret.
    """
    holds, warnings = [], []
    for holder in _holders_of_alias_names(secret, desired.instance, swarm):
        is_of_tree = tree_that_provides_secret(secret.name, secret.source, desired.trees)
        reason = Reason.NAME_CLASH if is_of_tree else Reason.ALIAS_UNMANAGED
        message, steps = _describe_holder(holder, USUAL_STEPS[reason], desired.instance, swarm)
        if secret.content.every_field:
            steps = _STEPS_FOR_FIELD  # its writer chose the name, and may not know that secret
        elif not is_of_tree and swarm.may_be_adopted(holder.id, desired.instance):
            warnings.append(Hold(secret=secret.name, reason=reason, message=message, steps=steps))
            continue
        paths = tuple(filter(None, (secret.source, secret.lease.rotate_on)))
        holds.append(
            Hold(secret=secret.name, reason=reason, message=message, steps=steps, refused=paths)
        )
    return Decision(holds=tuple(holds), notices=tuple(warnings))


def _holders_of_alias_names(
    secret: DesiredSecret, instance: str, swarm: SwarmView
) -> Iterator[DockerSecret]:
    """Yield the Docker secrets that have the name of one of a secret's aliases, and are not it."""
    for file, name in secret.aliases:
        holder = swarm.secret_by_lower_name.get(name.lower())
        if holder is None or holder.id in swarm.ids_being_adopted(secret.name):
            continue
        own = swarm.aliases_of(instance, secret.name)
        if any((alias.id, alias.file, alias.name) == (holder.id, file, name) for alias in own):
            continue
        versions = swarm.versions_of(instance, secret.name)
        if any(version.id == holder.id and version.adopted for version in versions):
            continue  # it is about to be labelled as the alias
        yield holder


def _describe_holder(
    holder: DockerSecret, renaming: Steps, instance: str, swarm: SwarmView
) -> tuple[str, Steps]:
    """Return the message and the next steps for a Docker secret that has an alias's name."""
    subject = f"the Docker secret {holder.name}"
    if swarm.may_be_adopted(holder.id, instance):
        unrelated = (replace(step, when=f"{holder.name} is unrelated") for step in renaming)
        message = f"{subject} is not the bridge's alias, and deploys bring its value"
        return message, (*adoption_steps(holder), *unrelated)
    if holder.labels.get(INSTANCE) != instance:
        return f"{subject} is another bridge's, and deploys bring its value", renaming
    owner = holder.labels.get(SECRET)
    if holder.id not in swarm.alias_by_id:
        return f"{subject} is a version of {owner}, and deploys bring its value", renaming
    remove = Shell(("docker", "secret", "rm", holder.name))
    removal = Step("remove it", remove, when=f"no stack names it for the value of {owner}")
    return f"{subject} is an alias of {owner}, and deploys bring its value", (*renaming, removal)

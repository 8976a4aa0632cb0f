"""Allot Docker's names to aliases and versions, which share one namespace regardless of case.

`key_v2` may be the alias of the secret `key_v2`, or version 2 of the secret `key`.

- An alias has only one possible name, so that name is reserved, even before the alias exists.
- A version gives way, and gets a name such as `key_v2_k3qz`.
- A Docker secret cannot be renamed. If the version came first, the alias is held until that
  version is pruned, since a stack that names the alias would get the other secret's value.
"""

from collections.abc import Container, Iterator
from dataclasses import dataclass, replace

from bridge.decide.decision import Decision
from bridge.decide.inputs.trees import tree_that_provides_secret
from bridge.model.advice.step import Shell, Step, Steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import SECRET, DockerSecret, docker_names_of_extra_files
from bridge.model.swarm.stack_files import adoption_steps
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import INSTANCE

_STEPS_FOR_FIELD = (
    Step("give the field another name"),
    Step("give the field an entry of its own, which can adopt or rename an alias"),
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
        if secret.field_of:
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

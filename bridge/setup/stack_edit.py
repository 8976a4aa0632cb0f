"""Writes the edit of a stack file by which services get their credentials' variables from secrets.

Each secret is mounted under its variable's name. A shell exports the files that the stack file
names, so a value is never parsed, and whoever writes Vault cannot set another variable.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.resources import files
from typing import Any

from bridge import encode
from bridge.decide.services.restart_harm import STARTS_FIRST, Harm
from bridge.encode.yaml import escape_dollars, inline
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.swarm.view import group_by_key
from bridge.setup.credential_variables import is_distinctive
from bridge.setup.first_config import render_template

Json = Mapping[str, Any]

EXPORT_SCRIPT = (files("bridge.setup") / "templates/export_secrets.sh").read_text()
_SHELL = "/bin/sh"
_STATIC_SHELL = "/bin/busybox"
"""It is mounted as /bin/sh, through which Docker runs each `--health-cmd`."""

_HIDDEN = "AS_BEFORE"


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceToEdit:
    """A service whose variables move.

    Attributes:
        image: The ``Config`` of its image.
        secrets: The name of the Docker secret for each variable.
        hidden: The values that must not be printed.
        harms: What the restart by this edit could do to its data.
    """

    spec: Json = field(repr=False)
    image: Json = field(repr=False)
    has_shell: bool
    secrets: Mapping[str, str]
    hidden: Collection[str] = field(repr=False)
    harms: Sequence[Harm] = ()

    @property
    def stack(self) -> str:
        """The name of its stack; empty without one."""
        return str((self.spec.get("Labels") or {}).get(STACK_LABEL, ""))

    @property
    def container(self) -> Json:
        """Its ContainerSpec."""
        return dict(self.spec["TaskTemplate"]["ContainerSpec"])

    def _without_values(self, words: Sequence[str] | None) -> list[str]:
        """Return a command of the spec, with a placeholder for each word that has a value."""
        return [
            _HIDDEN if word != EXPORT_SCRIPT and any(v in word for v in self.hidden) else word
            for word in words or ()
        ]

    def _wrapped(self, command: Sequence[str]) -> list[str]:
        """Return a command that first exports the secrets, also those of an earlier edit."""
        names = list(self.secrets)
        if EXPORT_SCRIPT in command:
            earlier, *command = command[command.index(EXPORT_SCRIPT) + 1 :]
            names = list(dict.fromkeys((*earlier.split(), *names)))
        return [_SHELL, "-c", EXPORT_SCRIPT, " ".join(names), *command]

    @property
    def entrypoint(self) -> list[str]:
        """The new entrypoint, which starts the present one."""
        present = self._without_values(self.container.get("Command"))
        present = present or self.image.get("Entrypoint") or []
        return self._wrapped(() if present == [""] else present)

    @property
    def command(self) -> list[str]:
        """The image's command, if the service runs it: a new entrypoint would drop it."""
        is_replaced = self.container.get("Command") or self.container.get("Args")
        return [] if is_replaced else list(self.image.get("Cmd") or ())

    @property
    def health_check(self) -> list[str]:
        """The command of the new health check, which does not pass the entrypoint; may be empty."""
        test = self._without_values((self.container.get("Healthcheck") or {}).get("Test"))
        match test or (self.image.get("Healthcheck") or {}).get("Test"):
            case ["CMD", *command]:
                return self._wrapped(command)
            case ["CMD-SHELL", *command]:
                return self._wrapped([*(self.image.get("Shell") or (_SHELL, "-c")), *command])
            case _:
                return []


def services_with_value_in_command(specs: Iterable[Json], values: Iterable[str]) -> list[str]:
    """Return the services that have one of these values in their command or health check."""
    values = [value for value in values if is_distinctive(value)]
    names = []
    for spec in specs:
        container = spec["TaskTemplate"].get("ContainerSpec") or {}
        test = (container.get("Healthcheck") or {}).get("Test")
        parts = (container.get("Command"), container.get("Args"), test)
        if any(value in word for part in parts for word in part or () for value in values):
            names.append(spec["Name"])
    return sorted(names)


def describe_edits(services: Iterable[ServiceToEdit]) -> Iterator[str]:
    """Yield the edit of each stack's file, and a command for each service without a stack."""
    for stack, of_stack in sorted(group_by_key((each.stack, each) for each in services).items()):
        if stack:
            yield _stack_file_edit(stack, of_stack)
        else:
            yield from (_update_command(service) for service in of_stack)


def _stack_file_edit(stack: str, services: Sequence[ServiceToEdit]) -> str:
    def listed(command: Iterable[str]) -> str:
        words = (
            "*export-secrets" if word == EXPORT_SCRIPT else inline(escape_dollars(word))
            for word in command
        )
        return f"[{', '.join(words)}]"

    return render_template(
        "stack_edit",
        stack=stack,
        services=services,
        secrets=sorted({secret for each in services for secret in each.secrets.values()}),
        script=escape_dollars(EXPORT_SCRIPT),
        hidden=_HIDDEN,
        shell_mount=f"{_STATIC_SHELL}:{_SHELL}:ro",
        inline=inline,
        listed=listed,
        comments_on=_comments_on_harms,
        starts_first=STARTS_FIRST,
    ).rstrip()


def _comments_on_harms(harms: Sequence[Harm]) -> Iterator[str]:
    for harm in harms:
        if harm.constraint or harm == STARTS_FIRST:
            yield f"# This edit also prevents a loss of data: {harm.cause}."
        else:
            yield f"# FIRST {harm.cure}. Otherwise this edit may lose data: {harm.cause}."


def _update_command(service: ServiceToEdit) -> str:
    options = {"--entrypoint": service.entrypoint, "--args": service.command}
    options["--health-cmd"] = service.health_check
    words = ["docker", "service", "update"]
    for variable, secret in service.secrets.items():
        words += ("--env-rm", variable, "--secret-add", f"source={secret},target={variable}")
    if not service.has_shell:
        words += ("--mount-add", f"type=bind,source={_STATIC_SHELL},target={_SHELL},readonly")
    if STARTS_FIRST in service.harms:
        words += ("--update-order", "stop-first", "--rollback-order", "stop-first")
    words += (f"--constraint-add={harm.constraint}" for harm in service.harms if harm.constraint)
    for option, command in options.items():
        if command:
            words += (option, encode.shell(*command))
    name = service.spec["Name"]
    note = f", with its present word for {_HIDDEN}" if _HIDDEN in " ".join(words) else ""
    comments = (
        *_comments_on_harms(service.harms),
        f"# {name} has no stack file, so run this{note}:",
    )
    return "\n".join((*comments, encode.shell(*words, name)))

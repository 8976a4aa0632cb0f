"""Writes the edit of a stack file by which services get their credentials from secrets.

Each secret is mounted under its variable's name. A shell exports the files that the stack file
names, so a value is never parsed, and whoever writes Vault cannot set another variable. A command
or a health check that has a value reads its file too.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.resources import files
from typing import Any

from bridge import encode
from bridge.decide.services.restart_harm import STARTS_FIRST, Harm
from bridge.encode.yaml import escape_dollars, inline
from bridge.model.swarm.command_line import SHELL, split_export_script, words_of_health_check
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.swarm.view import group_by_key
from bridge.setup.command_values import HIDDEN, CommandValue, reading_from_files, without_passwords
from bridge.setup.first_config import render_template

Json = Mapping[str, Any]

EXPORT_SCRIPT = (files("bridge.setup") / "templates/export_secrets.sh").read_text()
_STATIC_SHELL = "/bin/busybox"
"""It is mounted as /bin/sh, through which Docker runs each `--health-cmd`."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Commands:
    """The keys that the edit gives a service. An empty one stays as it is.

    Attributes:
        from_image: The keys that repeat words of the image, which a new image may change.
    """

    entrypoint: list[str]
    command: list[str]
    health_check: list[str]
    from_image: list[str]


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceToEdit:
    """A service whose credentials move.

    Attributes:
        image: The ``Config`` of its image.
        secrets: The name of the Docker secret for each file.
        variables: Those files that take the place of a variable.
        values: The texts of the files, which its commands may have too.
        hidden: The values that must not be printed.
        harms: What the restart by this edit could do to its data.
    """

    spec: Json = field(repr=False)
    image: Json = field(repr=False)
    has_shell: bool
    secrets: Mapping[str, str]
    variables: Sequence[str]
    values: Collection[CommandValue] = ()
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

    @property
    def commands(self) -> Commands:
        """Its new entrypoint, command and health check."""
        container = self.container
        entrypoint, command = self._entrypoint_and_command()
        test = (container.get("Healthcheck") or {}).get("Test")
        health_check = self._health_check(test or (self.image.get("Healthcheck") or {}).get("Test"))
        is_own_start = container.get("Command") or not self.image.get("Entrypoint")
        is_repeated = {
            "entrypoint": entrypoint and not is_own_start,
            "command": command and not (container.get("Command") or container.get("Args")),
            "healthcheck": health_check and not test,
        }
        return Commands(
            entrypoint=entrypoint,
            command=command,
            health_check=health_check,
            from_image=[key for key, is_of_image in is_repeated.items() if is_of_image],
        )

    def _present_entrypoint_and_command(self) -> tuple[list[str], list[str]]:
        """Docker takes the image's command only together with the image's entrypoint."""
        own, arguments = self.container.get("Command") or [], self.container.get("Args") or []
        entrypoint = own or self.image.get("Entrypoint") or []
        command = arguments if own or arguments else self.image.get("Cmd") or []
        return [] if entrypoint == [""] else entrypoint, command

    def _entrypoint_and_command(self) -> tuple[list[str], list[str]]:
        entrypoint, command = self._present_entrypoint_and_command()
        exported, start = split_export_script(entrypoint)
        words = [*start, *command]
        edited = self._edited(words)
        if not self.variables and edited == words:
            return [], []
        # A shell that starts the whole command line has its script as the command.
        is_wrapped = len(edited) != len(words) or edited[:2] != words[:2]
        cut = 2 if is_wrapped and edited[:2] == [SHELL, "-c"] else len(start)
        has_new_command = edited[cut:] != (self.container.get("Args") or [])
        printed = without_passwords(words, self.hidden, self.values)
        entrypoint = self._wrapped(exported, printed[:cut])
        if not self.variables and edited[:cut] == start:
            entrypoint = []
        return entrypoint, printed[cut:] if has_new_command else []

    def _health_check(self, test: Sequence[str] | None) -> list[str]:
        """A health check does not pass the entrypoint, so it needs the script too."""
        exported, words = split_export_script(words_of_health_check(test))
        edited = self._edited(words)
        if not words or (not self.variables and edited == words):
            return []
        return self._wrapped(exported, without_passwords(words, self.hidden, self.values))

    def _edited(self, words: list[str]) -> list[str]:
        """`adopt` names a value that stays in a command, and it then counts as in use."""
        return reading_from_files(words, self.values) or words

    def _wrapped(self, exported: Sequence[str], command: Sequence[str]) -> list[str]:
        """Return a command that first exports the secrets, also those of an earlier edit."""
        names = dict.fromkeys((*exported, *self.variables))
        return [SHELL, "-c", EXPORT_SCRIPT, " ".join(names), *command] if names else list(command)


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
        shell_mount=f"{_STATIC_SHELL}:{SHELL}:ro",
        inline=inline,
        listed=listed,
        comments_on_commands=_comments_on_commands,
        comments_on_harms=_comments_on_harms,
        starts_first=STARTS_FIRST,
    ).rstrip()


def _comments_on_commands(service: ServiceToEdit) -> Iterator[str]:
    commands = service.commands
    if service.variables:
        name = service.variables[0]
        yield f"# `docker exec` then lacks these variables: write $(cat /run/secrets/{name}) there."
    if commands.from_image:
        keys = ", ".join(f"`{key}`" for key in commands.from_image)
        yield f"# Copied from the image, so change it here when a new image does: {keys}"
    if HIDDEN in " ".join((*commands.entrypoint, *commands.command, *commands.health_check)):
        yield f"# {HIDDEN} may be a credential: put what is there now, and quote it in a script."


def _comments_on_harms(harms: Sequence[Harm]) -> Iterator[str]:
    for harm in harms:
        if harm.constraint or harm == STARTS_FIRST:
            yield f"# This edit also prevents a loss of data: {harm.cause}."
        else:
            yield f"# FIRST {harm.cure}. Otherwise this edit may lose data: {harm.cause}."


def _update_command(service: ServiceToEdit) -> str:
    commands = service.commands
    options = {"--entrypoint": commands.entrypoint, "--args": commands.command}
    options["--health-cmd"] = commands.health_check
    words = ["docker", "service", "update"]
    for variable in service.variables:
        words += ("--env-rm", variable)
    for file, secret in service.secrets.items():
        words += ("--secret-add", f"source={secret},target={file}")
    if not service.has_shell:
        words += ("--mount-add", f"type=bind,source={_STATIC_SHELL},target={SHELL},readonly")
    if STARTS_FIRST in service.harms:
        words += ("--update-order", "stop-first", "--rollback-order", "stop-first")
    words += (f"--constraint-add={harm.constraint}" for harm in service.harms if harm.constraint)
    for option, command in options.items():
        if command:
            words += (option, encode.shell(*command))
    name = service.spec["Name"]
    comments = (
        *_comments_on_harms(service.harms),
        *_comments_on_commands(service),
        f"# {name} has no stack file, so run this:",
    )
    return "\n".join((*comments, encode.shell(*words, name)))

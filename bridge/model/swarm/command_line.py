"""A container's commands, without the script that "Move in" puts in front of them."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

Json = Mapping[str, Any]

SHELL = "/bin/sh"

_SCRIPT_START = "set -ef  # exports the secrets"
"""The first words of `export_secrets.sh` in each release."""


def split_export_script(words: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the names that a command's script exports, and the command that it then starts."""
    match words:
        case [_, "-c", script, names, *command] if script.startswith(_SCRIPT_START):
            return names.split(), command
        case _:
            return [], list(words)


def command_of(container: Json) -> list[str]:
    """Return the entrypoint and the arguments in a ContainerSpec."""
    words = [*(container.get("Command") or ()), *(container.get("Args") or ())]
    return split_export_script(words)[1]


def words_of_health_check(test: Sequence[str] | None) -> list[str]:
    """Return the command that Docker runs for a health check's ``Test``; empty for none."""
    match test:
        case ["CMD", *command]:
            return command
        case ["CMD-SHELL", *command]:
            return [SHELL, "-c", *command]  # a container does not inherit its image's SHELL
        case _:
            return []


def health_check_command_of(container: Json) -> list[str]:
    """Return the command of the health check in a ContainerSpec."""
    test = (container.get("Healthcheck") or {}).get("Test")
    return split_export_script(words_of_health_check(test))[1]


def command_and_check_of(spec: Json) -> tuple[list[str], list[str]]:
    """Return both commands in a service's spec."""
    container = spec["TaskTemplate"].get("ContainerSpec") or {}
    return command_of(container), health_check_command_of(container)


def files_read_by(words: Iterable[str]) -> list[str]:
    """Return the files of secrets that a command reads in the way of the edit."""
    return re.findall(r"\$\(cat /run/secrets/([\w.-]+)\)", " ".join(words))

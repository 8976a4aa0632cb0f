"""The parts of a first configuration and stack that ``init`` no longer writes by themselves."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bridge.errors import ConfigProblem
from bridge.setup.first_config import Answers, InitialSecret, _secret_lines
from bridge.setup.from_compose import convert
from bridge.setup.stack import render_stack_template
from bridge.setup.stack_file import Stack
from bridge.sidecar.publishing import RULES, SERVICE, TOKEN


def secrets_text(answers: Answers) -> str:
    """Return only the section ``secrets``, as a file to include."""
    return "\n".join(_secret_lines(answers)) + "\n"


def secrets_of(
    compose: Mapping[str, Any], stack: str, path: str, field: str
) -> tuple[tuple[InitialSecret, ...], tuple[str, ...], tuple[str, ...]]:
    """Return the secrets of one file, and the keys that are not external and that are unused.

    A ``InitialSecret`` holds only the last target of each service; ``convert`` returns all.
    """
    parsed = Stack()
    parsed.add(
        compose, lambda key, message: ConfigProblem(stack, 0, ".".join(map(str, key)), message), {}
    )
    parsed.name = stack
    result = convert(parsed, "", path, field)
    secrets = []
    for name, entry in result.secrets.items():
        files = {s: f[-1] if isinstance(f, list) else f for s, f in entry["services"].items()}
        secrets.append(InitialSecret(name, entry["kv"]["path"], field, tuple(files), files))
    return tuple(secrets), result.not_external, result.unused


def stack_with_status_service(stack: str, port: int) -> str:
    """Add the service that publishes the page to the text of a stack.

    A released function. ``init`` passes the port to ``bridge.setup.stack.stack_text`` instead.
    """
    token = f'{{source: {TOKEN}, target: {TOKEN}, uid: "65532", gid: "65532", mode: 0400}}'
    service = render_stack_template("status", port=port)
    for before, after in (
        ("    volumes:\n", f"      - {token}\n    volumes:\n"),
        ("\nconfigs:\n", f"\n{service}\nconfigs:\n  {SERVICE}: {{file: ./{RULES}}}\n"),
        ("\nnetworks:\n", f"  {TOKEN}: {{file: ./{TOKEN}}}\n\nnetworks:\n"),
    ):
        stack = stack.replace(before, after, 1)
    return stack

"""Reads recorded engine objects. As a script, it prints what the release on the path reads."""

import dataclasses
import json
import sys
from collections.abc import Mapping
from pathlib import Path
from unittest.mock import Mock

import bridge.config  # noqa: F401 - registers the kinds of sources
from bridge.observe.swarm.read import read_swarm_view


def view_of(folder):
    stored = json.loads((folder / "swarm.json").read_text())
    answers = {"tasks": [], "nodes": [], **stored}
    swarm = Mock(**{f"{call}.return_value": answer for call, answer in answers.items()})
    return read_swarm_view(swarm, "shop-bridge", 0.0)


def values_of(view):
    """Return the values read from each object, without the names that the code has for them."""
    parts = {m.docker_name: m for m in view.versions}
    parts |= {name: getattr(view, name) for name in ("verdicts", "pauses", "audit")}
    parts["wishes"] = view.operator_requests  # the key that the releases' recordings have
    # Releases without aliases and requests in Vault get no entries for them.
    parts |= {f"alias {alias.name}": alias for alias in view.alias_by_id.values()}
    if view.vault_requests.path:
        parts["vault_requests"] = view.vault_requests
    return {name: sorted(_leaves(part)) for name, part in parts.items()}


def _leaves(value):
    if dataclasses.is_dataclass(value):
        value = [getattr(value, field.name) for field in dataclasses.fields(value) if field.compare]
    elif isinstance(value, Mapping):
        value = list(value.items())
    if isinstance(value, list | tuple | frozenset):
        return [leaf for part in value for leaf in _leaves(part)]
    return [str(value)] if value else []


def leaves(value, path=()):
    """Yield each plain value with the keys and positions that lead to it."""
    if isinstance(value, dict):
        for key, part in value.items():
            yield from leaves(part, (*path, key))
    elif isinstance(value, list | tuple):
        yield path, f"{len(value)} items"
        for position, part in enumerate(value):
            yield from leaves(part, (*path, position))
    else:
        yield path, value


if __name__ == "__main__":
    print(json.dumps(values_of(view_of(Path(sys.argv[1]))), indent=1))


RETIRED_STATUS_FIELDS = (
    "answers",
    "before_since",
    "fields",
    "freed",
    "replaced",
    "tested",
    "through",
)
"""Fields of a secret's status in Vault that its ``outcomes`` have replaced.

The manual never showed them, and a bridge rewrites its status from the swarm when it starts.
"""

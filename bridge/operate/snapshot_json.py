"""The JSON in which a running bridge sends its snapshot of Vault to a local command.

Only processes of one release exchange it, so its form follows the model's classes.
"""

from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import BaseModel, PlainSerializer, PlainValidator

from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.cycle.snapshot import Snapshot
from bridge.model.stored.leased import GenerationView
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Document, Life, Unreadable
from bridge.model.versions.labels import read_source, source_label
from bridge.model.versions.source import Source

_Source = Annotated[Source, PlainValidator(read_source), PlainSerializer(source_label)]


class _View(BaseModel, extra="forbid", defer_build=True, ser_json_inf_nan="constants"):
    """The fields of ``VaultView`` that a command gets.

    Unknown keys are forbidden, so that the keys of a record tell which class of a union it is.
    """

    as_of: float
    next_read: float | None
    paths: Mapping[_Source, Document | Unreadable]
    query_times: Mapping[_Source, float]
    generations: Mapping[str, GenerationView]


class _Memory(BaseModel, extra="forbid", defer_build=True, ser_json_inf_nan="constants"):
    """The fields of ``Memory`` that a command gets.

    Without them, it would doubt what the bridge has confirmed, and announce actions that have
    already failed.

    Attributes:
        vanished: When Vault was first seen without each lease that the bridge did not revoke.
        backoffs: The failed actions, and when they are tried again.
        values: The names of the generations whose value the bridge keeps for an alias.
        lives: The last known lifetime of each lease, which counts while Vault does not answer.
    """

    vanished: Mapping[str, float]
    backoffs: Mapping[str, Backoff]
    values: frozenset[str]
    lives: Mapping[str, Life]


_WRITERS_AND_ANNOTATIONS: Any = {
    "paths": {"__all__": {"annotations": True, "versions": {"__all__": {"created_by"}}}}
}
"""The parts of KV metadata that no command needs."""


def write_snapshot(view: VaultView, memory: Memory) -> dict[str, Any]:
    """Return the bridge's view of Vault and its memory as JSON values."""
    return {
        "view": _dump(_View, view, exclude=_WRITERS_AND_ANNOTATIONS),
        "memory": _dump(_Memory, memory),
    }


def read_snapshot(raw: Mapping[str, Any]) -> Snapshot:
    """Parse the output of ``write_snapshot``.

    Raises:
        KeyError, ValueError, TypeError: The data is damaged or comes from another release.
    """
    view, memory = _View.model_validate(raw["view"]), _Memory.model_validate(raw["memory"])
    return Snapshot(VaultView(**dict(view)), memory=Memory(**dict(memory)))


def _dump(model: type[BaseModel], record: object, exclude: Any = None) -> dict[str, Any]:
    fields = {name: getattr(record, name) for name in model.model_fields}
    return model.model_construct(**fields).model_dump(mode="json", exclude=exclude)

"""Serialises the snapshot of Vault that a running bridge sends to a local command.

A snapshot has versions, times and errors, but never a secret value, lease id or accessor.
"""

from collections.abc import Mapping
from dataclasses import astuple, dataclass, field, fields
from typing import Any

from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.reasons import Reason
from bridge.model.stored.leased import GenerationView, Gone, LookupResult
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import (
    Document,
    IssuerDocument,
    KvDocument,
    KvVersion,
    Life,
    PathList,
    RoleDocument,
    StaticDocument,
    StaticRole,
    Unknown,
    Unreadable,
)
from bridge.model.versions.labels import read_source, source_label
from bridge.model.versions.source import Source

Json = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Snapshot:
    """Vault's state as a running bridge has cached it, handed to a command on the same host.

    Attributes:
        extra_reads: The number of paths that the bridge does not watch, which the command read from
            Vault itself.
        memory: The bridge's knowledge from earlier cycles; see ``write_memory``.
    """

    view: VaultView
    extra_reads: int = 0
    memory: Memory = field(default_factory=Memory)

    @property
    def oldest(self) -> float:
        """The time of the oldest read in the snapshot, seconds since the epoch."""
        leases = (generation.as_of for generation in self.view.generations.values())
        return min((*self.view.query_times.values(), *leases), default=self.view.as_of)


def write_vault_view(view: VaultView) -> Json:
    """Return the observed state of Vault as JSON values."""
    paths = [
        [source_label(source), _write_with_class_name(document), view.queried_at(source)]
        for source, document in view.paths.items()
    ]
    generations = {
        secret_id: [
            generation.as_of,
            _write_with_class_name(generation.lease),
            _write_with_class_name(generation.custody),
        ]
        for secret_id, generation in view.generations.items()
    }
    return {
        "as_of": view.as_of,
        "again": view.again,
        "paths": paths,
        "generations": generations,
    }


def write_memory(memory: Memory) -> Json:
    """Return the parts of a running bridge's memory that a command needs, as JSON values.

    The parts are:

    - the leases that Vault no longer has;
    - the backoffs, with their retry times;
    - the names of the generations whose value is kept for an alias;
    - the last known expiries.

    Without them, a command would doubt what the bridge has confirmed, and announce actions that
    have already failed.
    """
    return {
        "vanished": dict(memory.vanished),
        "backoffs": {key: _write_with_class_name(each) for key, each in memory.backoffs.items()},
        "values": sorted(memory.values),
        "lives": {key: _write_with_class_name(life) for key, life in memory.lives.items()},
    }


def read_memory(raw: Mapping[str, Any]) -> Memory:
    """Parse the output of ``write_memory``; raise the same errors as ``read_vault_view``."""
    return Memory(
        vanished={str(key): float(at) for key, at in raw["vanished"].items()},
        backoffs={str(key): _read_flat(each, Backoff) for key, each in raw["backoffs"].items()},
        values=frozenset(map(str, raw["values"])),
        lives={str(key): _read_flat(each, Life) for key, each in raw["lives"].items()},
    )


def read_vault_view(raw: Mapping[str, Any]) -> VaultView:
    """Parse the output of ``write_vault_view``.

    Raises:
        KeyError, ValueError, TypeError: The data is damaged or comes from another release.
    """
    paths: dict[Source, Document | Unreadable] = {}
    queried_at: dict[Source, float] = {}
    for label, document, at in raw["paths"]:
        source = read_source(label)
        paths[source], queried_at[source] = _read_document(document), float(at)
    generations = {
        str(secret_id): GenerationView(
            float(at),
            _read_flat(lease, Life, Gone, Unknown),
            _read_flat(custody, Life, Gone, Unknown),
        )
        for secret_id, (at, lease, custody) in raw["generations"].items()
    }
    again = raw["again"]
    return VaultView(
        as_of=float(raw["as_of"]),
        paths=paths,
        again=None if again is None else float(again),
        generations=generations,
        query_times=queried_at,
    )


def _write_with_class_name(value: Document | Unreadable | LookupResult | Backoff) -> list[Any]:
    """Return a record as a JSON list: its class name, then its fields in order."""
    values: list[Any]
    match value:
        case KvDocument(path_created, current, versions):
            listed = [[n, v.created, v.deletion_time, v.destroyed] for n, v in versions.items()]
            values = [path_created, current, listed]
        case PathList(paths, denied, requests):
            values = [list(paths), list(denied), requests]
        case StaticDocument(roles):
            values = [[[name, *astuple(role)] for name, role in roles.items()]]
        case _:
            values = [getattr(value, attribute.name) for attribute in fields(value)]
    return [type(value).__name__, *values]


def _read_document(raw: list[Any]) -> Document | Unreadable:
    match raw:
        case ["KvDocument", str(path_created), int(current), listed]:
            versions = {int(n): KvVersion(*version) for n, *version in listed}
            return KvDocument(path_created, current, versions)
        case ["PathList", paths, denied, int(requests)]:
            return PathList(tuple(map(str, paths)), tuple(map(str, denied)), requests)
        case ["StaticDocument", listed]:
            return StaticDocument({str(name): StaticRole(*role) for name, *role in listed})
        case _:
            document: Document | Unreadable = _read_flat(
                raw, RoleDocument, IssuerDocument, Unreadable
            )
            return document


def _read_flat(raw: list[Any], *types: type) -> Any:
    """Parse a record of one of ``types``, whose fields are all JSON values or a ``Reason``."""
    name, *values = raw
    value_type = {each.__name__: each for each in types}[name]
    arguments: dict[str, Any] = {
        attribute.name: tuple(value) if isinstance(value, list) else value
        for attribute, value in zip(fields(value_type), values, strict=True)
    }
    if "reason" in arguments:
        arguments["reason"] = Reason(arguments["reason"])
    return value_type(**arguments)

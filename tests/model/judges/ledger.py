"""The ground truth on KV secrets: the writes to Vault, and the bytes in specs and tasks.

Nothing here comes from the bridge's view. Its labels only say which secret, file and write a Docker
secret was made for.
"""

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Literal, NamedTuple

from bridge.model.versions.labels import ALIAS_FILE, ALIAS_OF, FILE, PREFIX, UNUSED
from tests.model.judges.promises import held_by, ids
from tests.support.fakes import Clock, FakeSwarm, FakeVault, Json
from tests.support.fakes.cluster import has_finished

LONGEST_LIFE = 6.0
"""Longest time between two task failures in a crash loop, in seconds."""

Fate = Literal["readable", "deleted", "destroyed"]


class Value(NamedTuple):
    """The content of one field of a secret, in whatever format."""

    secret: str
    field: str
    text: str


@dataclass(frozen=True)
class Write:
    """One version in Vault. ``created`` is unique, and sorts in the order of the writes."""

    path: str
    number: int
    created: str
    values: frozenset[Value]


@dataclass(frozen=True)
class File:
    """One Docker secret of the bridge."""

    name: str
    write: Write
    value: Value
    is_alias: bool = False


class Ledger:
    """Keeps the history that the servers forget. Call ``update`` before reading it.

    Attributes:
        writes: All versions that Vault ever had, by ``created``, oldest first.
        files: All Docker secrets that ever existed, by id.
        present: Ids of those that exist now.
        labels: The labels of those, by id.
        marked_unused: The versions of which a Docker secret has the label ``unused``.
        specs: Ids of the Docker secrets in each service's spec, by the service's id.
        tasks: The tasks that have not ended.
        had: Each service's id with every value that its spec has had.
    """

    def __init__(self, clock: Clock, vault: FakeVault, swarm: FakeSwarm) -> None:
        self._clock = clock
        self._vault = vault
        self._swarm = swarm
        self._contents = b""
        self._failed_tasks: set[str] = set()
        self._crashes: dict[tuple[str, frozenset[str]], tuple[float, float]] = {}
        self.writes: dict[str, Write] = {}
        self.files: dict[str, File] = {}
        self.present: set[str] = set()
        self.labels: dict[str, Mapping[str, str]] = {}
        self.marked_unused: set[Write] = set()
        self.specs: dict[str, frozenset[str]] = {}
        self.tasks: list[Json] = []
        self.had: set[tuple[str, Value]] = set()

    # --- Vault -----------------------------------------------------------------------------------

    def write(self, path: str, fields: Mapping[str, str]) -> None:
        """Write a version to Vault."""
        more = {field: text for field, text in fields.items() if field != "password"}
        number = self._vault.write(path, fields["password"], **more)
        created = self._vault.documents[path]["versions"][str(number)]["created_time"]
        values = frozenset(Value(path, field, text) for field, text in fields.items())
        self.writes[created] = Write(path, number, created, values)

    def writes_to(self, path: str) -> list[Write]:
        """Return all versions of a path, also from before it was recreated, oldest first."""
        return [write for write in self.writes.values() if write.path == path]

    def later_than(self, write: Write) -> list[Write]:
        """Return the later versions of the same path, oldest first."""
        return [other for other in self.writes_to(write.path) if other.created > write.created]

    def fate(self, write: Write) -> Fate:
        """Return a version's state in Vault; it counts as deleted if its path is gone."""
        versions = self._vault.documents.get(write.path, {}).get("versions", {})
        entry = versions.get(str(write.number))
        if entry is None or entry["created_time"] != write.created:
            return "deleted"
        if entry["destroyed"]:
            return "destroyed"
        return "deleted" if entry["deletion_time"] else "readable"

    # --- the swarm -------------------------------------------------------------------------------

    def update(self) -> None:
        """Record the changes in the swarm."""
        if self._swarm.contents() == self._contents:
            return
        self._contents = self._swarm.contents()
        self._update_files()
        self.specs = {raw["ID"]: ids(raw["Spec"]) for raw in self._swarm.services()}
        for service_id, secret_ids in self.specs.items():
            self.had.update((service_id, value) for value in self.values_of(secret_ids))
        tasks = self._swarm.tasks()
        self.tasks = [task for task in tasks if not has_finished(task)]
        for task in tasks:
            if task["ID"] in self._swarm.crashed and task["ID"] not in self._failed_tasks:
                self._note_crash(task)

    def _update_files(self) -> None:
        secrets = self._swarm.secrets()
        self.labels = {raw["ID"]: raw["Spec"]["Labels"] for raw in secrets}
        self.present = set(self.labels)
        self.marked_unused = set()
        for raw in sorted(secrets, key=lambda raw: ALIAS_OF in raw["Spec"]["Labels"]):
            if ALIAS_OF in raw["Spec"]["Labels"]:
                self.files[raw["ID"]] = self._alias(raw)
            elif raw["ID"] not in self.files:
                self.files[raw["ID"]] = self._new_file(raw)
            if UNUSED in raw["Spec"]["Labels"]:
                self.marked_unused.add(self.files[raw["ID"]].write)

    def _new_file(self, raw: Json) -> File:
        labels = raw["Spec"]["Labels"]
        path, number = labels[f"{PREFIX}secret"], int(labels[f"{PREFIX}version"])
        write = next(
            candidate for candidate in reversed(self.writes_to(path)) if candidate.number == number
        )
        return self._file(raw, write, labels.get(FILE, "password"))

    def _alias(self, raw: Json) -> File:
        """Return an alias's file. A label change can move it to a version with equal bytes."""
        labels = raw["Spec"]["Labels"]
        write = self.files[labels[ALIAS_OF]].write
        return replace(self._file(raw, write, labels.get(ALIAS_FILE, "password")), is_alias=True)

    def _file(self, raw: Json, write: Write, field: str) -> File:
        text = self._swarm.value(raw["ID"])
        if text.startswith("{"):
            text = json.loads(text)["password"]
        value = Value(write.path, field, text)
        assert value in write.values, raw
        return File(raw["Spec"]["Name"], write, value)

    def _note_crash(self, task: Json) -> None:
        self._failed_tasks.add(task["ID"])
        now = self._clock()
        key = task["ServiceID"], held_by(task)
        first, latest = self._crashes.get(key, (now, now))
        if now - latest > LONGEST_LIFE:
            first = now
        self._crashes[key] = first, now

    def values_of(self, secret_ids: Collection[str]) -> set[Value]:
        """Return the values in some Docker secrets."""
        return {self.files[secret_id].value for secret_id in secret_ids}

    def in_specs(self) -> set[Value]:
        """Return the values that specs have."""
        return self.values_of(frozenset().union(*self.specs.values()))

    def in_use(self, absent: Collection[str] = ()) -> set[Value]:
        """Return the values that specs or unfinished tasks have.

        Args:
            absent: Ids of the nodes whose tasks do not count.
        """
        tasks = (task for task in self.tasks if task.get("NodeID") not in absent)
        return self.in_specs() | self.values_of(frozenset().union(*map(held_by, tasks)))

    def tried(self) -> set[Value]:
        """Return the values with which a process was ever started."""
        return self.values_of({secret_id for _, secret_id in self._swarm.started})

    def crashing(self) -> dict[str, float]:
        """Return for how long tasks have kept crashing on its present spec, by service id."""
        now = self._clock()
        return {
            service_id: latest - first
            for (service_id, secret_ids), (first, latest) in self._crashes.items()
            if now - latest <= LONGEST_LIFE and self.specs.get(service_id) == secret_ids
        }

    def former_values(self, write: Write) -> set[Value]:
        """Return the mirrored values of earlier versions that a version has replaced."""
        files = (file for file in self.files.values() if file.write.path == write.path)
        return {file.value for file in files if file.write.created < write.created} - write.values

    def present_files(self) -> list[File]:
        """Return the Docker secrets that are in the swarm now."""
        return [self.files[secret_id] for secret_id in sorted(self.present)]

    def aliases(self) -> list[File]:
        """Return the aliases that are in the swarm now."""
        return [file for file in self.present_files() if file.is_alias]

    def mirrored(self) -> set[Write]:
        """Return the versions of which the swarm has a file."""
        return {file.write for file in self.present_files()}

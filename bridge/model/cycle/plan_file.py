"""Plan files, which ensure that exactly the reviewed changes are applied later, or none.

A plan is identified by its configuration and its changes. Each change has the id of the changed
object, the service's version index, and the Vault version with its ``created_time``. The file
contains no secret value. A removal or a credential's retirement can become due through time alone,
so a new one is not a difference: it is left for a later run.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from bridge.model.cycle.changes import Change, ChangeKind

FILE_FORMAT_VERSION = 1
"""The version of the file format. A file with another version is refused."""

_TIME_DRIVEN = frozenset((ChangeKind.REMOVE, ChangeKind.END))


@dataclass(frozen=True, kw_only=True, slots=True)
class PlannedChange:
    """One change as stored in a plan file.

    Attributes:
        name: Name of the service or of the Docker secret.
        id: The id of the service or Docker secret; empty if that is yet to be created.
        index: The service's version index.
        version, created: The Vault version's number and ``created_time``.
        moves: For a rollout: each secret's name, with its old and new Docker secret.
        summary: One line that describes the change.
    """

    kind: ChangeKind
    name: str
    id: str = ""
    index: int = 0
    version: int | None = None
    created: str = ""
    moves: tuple[tuple[str, str, str], ...] = ()
    summary: str = ""

    @classmethod
    def of(cls, change: Change) -> PlannedChange:
        """Return a change in the form that a plan file stores."""
        return cls(
            kind=change.kind,
            name=change.name,
            id=change.id,
            index=change.index,
            version=change.version,
            created=change.created,
            moves=tuple((m.secret, m.before, m.after) for m in change.moves),
            summary=change.summary,
        )

    def __str__(self) -> str:
        return f"{self.kind} {self.name} ({self.summary})" if self.summary else self.name


@dataclass(frozen=True, kw_only=True)
class PlanFile:
    """A plan that was written to a file.

    Attributes:
        instance: The instance name.
        configuration: The ``Desired.digest`` of its configuration.
        at: When the plan was made, RFC 3339.
    """

    instance: str
    configuration: str
    at: str
    changes: tuple[PlannedChange, ...]

    @classmethod
    def of(cls, instance: str, configuration: str, at: str, changes: Iterable[Change]) -> PlanFile:
        """Return a plan file that holds the given changes."""
        planned = tuple(map(PlannedChange.of, changes))
        return cls(instance=instance, configuration=configuration, at=at, changes=planned)

    @cached_property
    def rolls(self) -> Mapping[str, PlannedChange]:
        """The planned rollouts, by service id."""
        return {planned.id: planned for planned in self.changes if planned.kind == ChangeKind.ROLL}

    @cached_property
    def by_name(self) -> Mapping[tuple[ChangeKind, str], PlannedChange]:
        """All changes, by kind and object name."""
        return {(planned.kind, planned.name): planned for planned in self.changes}

    def differences(self, now: PlanFile) -> list[str]:
        """Describe each difference between this plan and ``now``, a plan that was just made."""
        if (self.instance, self.configuration) != (now.instance, now.configuration):
            return ["it was made with another configuration or another release: plan again"]
        lines: list[str] = []
        for key, planned in self.by_name.items():
            current = now.by_name.get(key)
            if current is None:
                lines.append(f"no longer due: {planned}")
            elif planned.id != current.id:
                lines.append(f"{planned.name} was removed and recreated")
            elif planned.moves != current.moves:
                lines.append(
                    f"{planned.name}: planned {planned.summary}, due now {current.summary}"
                )
            elif (planned.version, planned.created) != (current.version, current.created):
                lines.append(f"{planned.name}: the version in Vault was written again")
            elif planned.index != current.index:
                indices = f"version index {planned.index}, now {current.index}"
                lines.append(f"the service {planned.name} was updated since ({indices})")
        for key, current in now.by_name.items():
            if key not in self.by_name and current.kind not in _TIME_DRIVEN:
                lines.append(f"due now and not in the plan: {current}")
        return lines

    def write(self) -> str:
        """Return the file's content."""
        changes = [
            {
                "change": planned.kind,
                "name": planned.name,
                "id": planned.id,
                "index": planned.index,
                "version": planned.version,
                "created": planned.created,
                "moves": [list(move) for move in planned.moves],
                "summary": planned.summary,
            }
            for planned in self.changes
        ]
        raw = {
            "vault_bridge_plan": FILE_FORMAT_VERSION,
            "instance": self.instance,
            "configuration": self.configuration,
            "at": self.at,
            "changes": changes,
        }
        return json.dumps(raw, indent=2, ensure_ascii=False) + "\n"

    @classmethod
    def read(cls, text: str) -> PlanFile:
        """Parse a plan file. Raises ``ValueError`` if it is invalid."""
        try:
            raw = json.loads(text)
            if raw["vault_bridge_plan"] != FILE_FORMAT_VERSION:
                raise ValueError("of another version of vault-bridge")
            return cls(
                instance=str(raw["instance"]),
                configuration=str(raw["configuration"]),
                at=str(raw["at"]),
                changes=tuple(map(_read_change, raw["changes"])),
            )
        except KeyError, TypeError, AttributeError, json.JSONDecodeError:
            raise ValueError("no plan that `vault-bridge plan --out` wrote") from None


def _read_change(raw: Mapping[str, Any]) -> PlannedChange:
    version = raw["version"]
    return PlannedChange(
        kind=ChangeKind(raw["change"]),
        name=str(raw["name"]),
        id=str(raw["id"]),
        index=int(raw["index"]),
        version=None if version is None else int(version),
        created=str(raw["created"]),
        moves=tuple((str(a), str(b), str(c)) for a, b, c in raw["moves"]),
        summary=str(raw["summary"]),
    )

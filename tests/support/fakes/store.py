"""Shared parts of the fakes: the clock, and the objects that a swarm's managers store."""

import itertools
import marshal
from collections import Counter
from datetime import UTC, datetime
from typing import Any, cast

from bridge.errors import NotFound

Json = dict[str, Any]

_NO_SHARED_PARTS = 2
"""The last marshal format that writes shared objects twice instead of referring to them."""


class Clock:
    """Seconds since the epoch, moved by hand."""

    def __init__(self) -> None:
        self.now = 1_800_000_000.0

    def __call__(self) -> float:
        return self.now

    @property
    def text(self) -> str:
        """The time as the servers format it."""
        return datetime.fromtimestamp(self.now, UTC).isoformat().replace("+00:00", "Z")


def copied[J](value: J) -> J:
    """Deep-copy a JSON value; ``deepcopy`` takes many times as long."""
    return cast("J", marshal.loads(frozen(value)))


def frozen(value: Any) -> bytes:
    """Serialize a JSON value; equal bytes mean equal values."""
    return marshal.dumps(value, _NO_SHARED_PARTS)


class Store:
    """Services, Docker secrets and configs by id; each write of one gives it a new index."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.services: dict[str, Json] = {}
        self.secrets: dict[str, Json] = {}
        self.configs: dict[str, Json] = {}
        self.data: dict[str, bytes] = {}
        self.spec_versions: Counter[str] = Counter()
        self._ids = itertools.count(1)
        self._index = itertools.count(10)

    def new_id(self, kind: str) -> str:
        """Return an id that nothing else has."""
        return f"{kind}{next(self._ids)}"

    def new(self, where: dict[str, Json], kind: str, spec: Json) -> str:
        """Store an object; return its id."""
        object_id = self.new_id(kind)
        where[object_id] = {
            "ID": object_id,
            "Version": {},
            "CreatedAt": self.clock.text,
            "Spec": spec,
        }
        self.touch(where[object_id])
        return object_id

    def touch(self, raw: Json) -> None:
        """Give an object a new index."""
        raw["Version"]["Index"] = next(self._index)
        raw["UpdatedAt"] = self.clock.text

    @staticmethod
    def one(where: dict[str, Json], object_id: str) -> Json:
        """Return an object. Raises ``NotFound``."""
        if object_id not in where:
            raise NotFound(f"{object_id} not found")
        return where[object_id]


def references(spec: Json) -> list[Json]:
    """Return a service spec's references to Docker secrets."""
    return secrets_of(spec["TaskTemplate"])


def secrets_of(template: Json) -> list[Json]:
    """Return a task spec's references to Docker secrets."""
    return template["ContainerSpec"].get("Secrets") or []


def is_global(service: Json) -> bool:
    """Return whether a service has one task on each node."""
    return "Global" in service["Spec"]["Mode"]


def replicas_of(service: Json) -> int:
    """Return how many tasks a service should have."""
    return count_of(service["Spec"])


def desired_tasks_of(service: Json) -> int:
    """Return the engine's ``DesiredTasks``: for a job, how many tasks may run at once."""
    job = service["Spec"]["Mode"].get("ReplicatedJob")
    return int(job["MaxConcurrent"]) if job else replicas_of(service)


def count_of(spec: Json) -> int:
    """Return a spec's replicas, or the completions of a replicated job."""
    mode = spec["Mode"]
    if "ReplicatedJob" in mode:
        return int(mode["ReplicatedJob"]["TotalCompletions"])
    return int(mode["Replicated"]["Replicas"])


def with_count(spec: Json, count: int) -> Json:
    """Return a spec with another count, as ``docker service scale`` writes it."""
    mode = spec["Mode"]
    if "ReplicatedJob" in mode:
        job = mode["ReplicatedJob"] | {"TotalCompletions": count}
        return {**spec, "Mode": {"ReplicatedJob": job}}
    return {**spec, "Mode": {"Replicated": {"Replicas": count}}}


def forced(spec: Json) -> Json:
    """Return a spec as ``docker service update --force`` writes it."""
    template = spec["TaskTemplate"]
    return {**spec, "TaskTemplate": template | {"ForceUpdate": template.get("ForceUpdate", 0) + 1}}


def is_job(spec: Json) -> bool:
    """Return whether a service's tasks stay finished: it is a job by its mode or restart policy."""
    is_restarted = spec["TaskTemplate"]["RestartPolicy"]["Condition"] != "none"
    return "ReplicatedJob" in spec["Mode"] or not is_restarted

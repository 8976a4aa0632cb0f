"""The places outside the bridge that may hold a value of a secret, such as a service's variables.

Only an operator's command sees a whole spec. ``adopt`` records the places with a secret's value.
The bridge then only sees whether a place is still there, by a digest of its name.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from functools import lru_cache
from typing import Any

from bridge.model.swarm.command_line import command_of, files_read_by, health_check_command_of
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import PREFIX, none_if_damaged

VARIABLES = f"{PREFIX}variables."
"""Prefix of the state config's label with a secret's ``Place``s."""

DIGESTS_KEY = "PlaceDigests"
"""Key that the guard adds to a task's spec or a TaskTemplate, with its ``place_digests``."""

# The other parts of a spec. No variable's name has a `=`.
COMMAND, HEALTH_CHECK, SETTINGS = "=command", "=health check", "=settings"


def variables_of(container: Mapping[str, Any]) -> dict[str, str]:
    """Return the variables of a ContainerSpec. Of two with one name, a task gets the last."""
    return dict(entry.partition("=")[::2] for entry in container.get("Env") or ())


def commands_of(container: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the words of a ContainerSpec's command and health check, as far as it has them."""
    commands = {COMMAND: command_of(container), HEALTH_CHECK: health_check_command_of(container)}
    return {name: words for name, words in commands.items() if words}


@lru_cache(maxsize=4096)
def place_digest(name: str) -> str:
    """Return the digest of a place's name. A collision only keeps a value in use."""
    return hashlib.sha256(name.encode(errors="replace")).hexdigest()[:8]


def place_digests(task_spec: Mapping[str, Any]) -> str:
    """Return the digests of all places, as one string, which a service's tasks can share."""
    if DIGESTS_KEY in task_spec:
        return str(task_spec[DIGESTS_KEY])
    container = task_spec.get("ContainerSpec") or {}
    commands = commands_of(container)
    reads = (f"{name} {file}" for name, words in commands.items() for file in files_read_by(words))
    return " ".join(sorted(map(place_digest, (*variables_of(container), *commands, *reads))))


@dataclass(frozen=True, kw_only=True, order=True, slots=True)
class Place:
    """A part of a spec, or a hand-made Docker secret, in which ``adopt`` has found a value.

    It has the value until it is gone, or ``adopt`` has looked again. The record outlasts the place,
    since `docker service rollback` brings that back. The attributes' names are stored.

    Attributes:
        service: Its name, which a stack that is deployed anew keeps; empty for a Docker secret.
        name: That of the variable or the Docker secret, or a constant such as ``COMMAND``.
        at: When the value was found, in seconds since the epoch.
        written: The time of the last write to Vault that had the value; empty if unknown.
        stack: For a variable: the service's stack, in which a new service with it counts too.
        seen_until: When the newest service was created at which ``adopt`` has looked.
        since: For one in ``adopt_variables``: the earliest time at which the service is known to
            have had this value; else 0.
        is_for_first_start: Whether a database has read it only to create a user. It then keeps no
            value in use.
        files: For a command that the edit of `adopt --copy` rewrites: the files from which it will
            read the value. It is gone once it reads one of them.
    """

    service: str = ""
    name: str
    at: float = 0.0
    written: str = ""
    stack: str = ""
    seen_until: float = 0.0
    since: float = 0.0
    is_for_first_start: bool = False
    files: tuple[str, ...] = ()

    @property
    def is_variable(self) -> bool:
        """Whether it is an environment variable."""
        return bool(self.service) and not self.name.startswith("=")

    @property
    def text(self) -> str:
        """The words after "in the", such as "variable DB_URL" or "command"."""
        if not self.service:
            return f"Docker secret {self.name}"
        return f"variable {self.name}" if self.is_variable else self.name.removeprefix("=")

    def is_among(self, digests: str) -> bool:
        """Return whether a spec with these ``place_digests`` has this part."""
        if any(place_digest(f"{self.name} {file}") in digests for file in self.files):
            return False
        return self.name == SETTINGS or place_digest(self.name) in digests


def write_places(places: Iterable[Place]) -> str:
    """Serialise a secret's places for its label."""
    stored = ({key: value for key, value in asdict(p).items() if value} for p in sorted(places))
    return json.dumps(list(stored))


@none_if_damaged
def read_places(text: str) -> tuple[Place, ...]:
    """Parse a secret's places from its label; None if it is damaged."""
    places = []
    for stored in json.loads(text):
        raw = stored
        if isinstance(stored, list):  # the first format has a digest of the value too
            raw = dict(zip(("service", "name", "digest", "at"), stored, strict=False))
        if written := raw.get("written", ""):
            parse_nanoseconds(written)
        places.append(
            Place(
                service=str(raw.get("service", "")),
                name=str(raw["name"]),
                at=float(raw.get("at", 0)),
                written=written,
                stack=str(raw.get("stack", "")),
                seen_until=float(raw.get("seen_until", 0)),
                since=float(raw.get("since", 0)),
                is_for_first_start=raw.get("is_for_first_start") is True,
                files=tuple(map(str, raw.get("files", ()))),
            )
        )
    return tuple(places)

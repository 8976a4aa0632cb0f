"""The environment variables of services, which may hold a value of a secret.

Only an operator's command sees variables. ``adopt`` records those with a secret's value, and the
bridge then follows them by their digests, which the guard shows too.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import astuple, dataclass, field, replace
from typing import Any

from bridge.model.versions.labels import PREFIX, none_if_damaged

VARIABLES = f"{PREFIX}variables."
"""Prefix of the state config's label with a secret's ``VariableRecord``s."""

DIGESTS_KEY = "EnvDigests"
"""Key that the guard adds to a task's spec or a TaskTemplate, with its ``variable_digests``."""


def variables_of(container: Mapping[str, Any]) -> dict[str, str]:
    """Return the variables of a ContainerSpec. Of two with one name, a task gets the last."""
    return dict(entry.partition("=")[::2] for entry in container.get("Env") or ())


def variable_digest(name: str, value: str) -> str:
    """Return 16 bits of a variable's name and 8 of its value, which tell whether it is unchanged.

    More of the value would let a reader confirm guessed passwords. A collision only keeps a value
    in use.
    """
    of_name, of_value = (
        hashlib.sha256(text.encode(errors="replace")).hexdigest() for text in (name, name + value)
    )
    return of_name[:4] + of_value[:2]


def variable_digests(task_spec: Mapping[str, Any]) -> str:
    """Return the digests of all variables, as one string, which a service's tasks can share."""
    if DIGESTS_KEY in task_spec:
        return str(task_spec[DIGESTS_KEY])
    variables = variables_of(task_spec.get("ContainerSpec") or {})
    return " ".join(sorted(variable_digest(*variable) for variable in variables.items()))


@dataclass(frozen=True, order=True, slots=True)
class VariableRecord:
    """A variable in which ``adopt`` has found a value of a secret.

    The record outlasts the variable, since `docker service rollback` brings that back.

    Attributes:
        service: Its name, which a stack that is deployed anew keeps.
        at: When it was found, in seconds since the epoch.
        since: For one in ``adopt_variables``: the earliest time at which the service is known to
            have had this value; else 0.
        is_for_first_start: Whether a database has read it only to create a user. It then keeps no
            value in use.
    """

    service: str
    name: str
    digest: str
    at: float
    since: float = field(default=0.0, kw_only=True)
    is_for_first_start: bool = field(default=False, kw_only=True)


def write_variable_records(records: Iterable[VariableRecord]) -> str:
    """Serialise a secret's records for its label."""
    return json.dumps([astuple(record) for record in sorted(records)])


@none_if_damaged
def read_variable_records(text: str) -> tuple[VariableRecord, ...]:
    """Parse a secret's records from its label; None if it is damaged."""
    records = []
    for service, name, digest, at, *more in json.loads(text):
        since, is_for_first_start = more or (0, False)  # 0.12.0 has stored neither
        record = VariableRecord(str(service), str(name), str(digest), float(at), since=float(since))
        records.append(replace(record, is_for_first_start=is_for_first_start is True))
    return tuple(records)

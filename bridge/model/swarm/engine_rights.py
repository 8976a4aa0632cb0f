"""Every call of the Docker Engine API that the bridge makes.

The bridge's client builds its requests from this list. The guard, the proxy between the bridge and
the engine, lets only these calls through.
"""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from urllib.parse import quote, quote_plus

from bridge.model.versions.labels import PREFIX

VERSION_PREFIX = r"/v1\.[0-9]+"
"""The prefix of every path, optional only for ``/version``."""

GUARD_VERSION_KEY = "VaultBridgeGuard"
"""Key in the guard's answer to ``/version``, and header of each answer, with its own version."""

GUARD_REFUSAL_PREFIX = "the guard's rule"
"""The start of each error message with which the guard refuses a request."""

GUARD_WITHOUT_ENGINE = "the guard has no usable answer from"
"""The text of the guard's error message when it cannot reach the engine."""

GUARD_ENGINE_HINT = (
    "start the engine, or correct the guard's --engine and its access to that socket"
)

_PARTS = {"id": "[a-z0-9]{25}", "image": r"(?!.*\.\.)(%(2F|3A|40)|[A-Za-z0-9._-])+"}
"""Patterns of the path parameters. Only full ids pass: the engine also takes names and prefixes."""


@dataclass(frozen=True, slots=True)
class PermittedEngineCall:
    """One call of the Docker Engine API that the bridge needs, and that the guard lets through.

    Attributes:
        path: The path without the API version. ``{id}`` and ``{image}`` are parameters.
        why: The bridge's purpose in making the call.
        query: A regular expression for the encoded query; empty if there is none. Written as
            ``(...)?`` if the call is also sent without it.
        optional: Whether the running bridge works without it.
    """

    method: str
    path: str
    why: str
    query: str = ""
    optional: bool = False

    def __str__(self) -> str:
        return f"{self.method} {self.path}"

    def path_with(self, parts: Mapping[str, str]) -> str:
        """Return the path with its parameters filled in."""
        return self.path.format(**{key: quote(part, safe="") for key, part in parts.items()})

    @property
    def pattern(self) -> str:
        """Return a regular expression that matches the whole path and query.

        The query is matched in full. If a parameter could be repeated or encoded differently, a
        proxy might check one value while the engine uses another.
        """
        prefix = f"({VERSION_PREFIX})?" if self.path == VERSION.path else VERSION_PREFIX
        query = rf"\?{self.query}" if self.query else ""
        if query.endswith(")?"):
            query = rf"(\?{self.query.removesuffix('?')})?"
        return f"^{prefix}{self.path.format(**_PARTS)}{query}$"


def guard_rule_in(message: str) -> str | None:
    """Return the name of the guard's rule that an error quotes; None for any other error."""
    match = re.search(f"{GUARD_REFUSAL_PREFIX} `([a-z]+)`", message)
    return match[1] if match else None


def config_filters(name: str) -> str:
    """Return the ``filters`` that find a Docker config by name."""
    return json.dumps({"name": [name]})


def id_filters(key: str, ids: Iterable[str]) -> str:
    """Return the ``filters`` that find objects by id. Pass full ids: prefixes also match."""
    return json.dumps({key: sorted(ids)})


def event_filters() -> str:
    """Return the ``filters`` of the events that the bridge listens to."""
    return json.dumps({"type": ["service", "secret", "node", "config"]})


def _regex_for_filters(text: str) -> str:
    """Return a regular expression for a Docker API query string with exactly these filters."""
    escaped = re.sub(r"([+.])", r"\\\1", quote_plus(text))
    return f"filters={escaped}"


_NAME = "NAME"
_OWN_CONFIGS = _regex_for_filters(config_filters(f"{PREFIX}{_NAME}")).replace(
    _NAME, "[a-zA-Z0-9_.-]+"
)
_INDEX = "version=[0-9]+"
_ID = "z" * 25


def _regex_for_id_filters(key: str) -> str:
    """Return a regular expression for a Docker API query string that filters by a list of ids."""
    one_id = "%22" + _PARTS["id"] + "%22"
    id_list = rf"{one_id}(%2C\+{one_id})*"
    return _regex_for_filters(id_filters(key, [_ID])).replace(f"%22{_ID}%22", id_list)


VERSION = PermittedEngineCall("GET", "/version", "find out the engine's API version")
SERVICES = PermittedEngineCall(
    "GET",
    "/services",
    "see which services use which version",
    f"({_regex_for_id_filters('id')}&)?status=true",
)
SERVICE = PermittedEngineCall("GET", "/services/{id}", "read a service's spec before updating it")
UPDATE_SERVICE = PermittedEngineCall(
    "POST", "/services/{id}/update", "roll a service to another version", _INDEX
)
TASKS = PermittedEngineCall(
    "GET",
    "/tasks",
    "see which tasks are running, and on which version",
    f"({_regex_for_id_filters('service')})?",
)
NODES = PermittedEngineCall("GET", "/nodes", "see which nodes are down")
SECRETS = PermittedEngineCall(
    "GET", "/secrets", "list the versions; Docker never returns their values"
)
SECRET = PermittedEngineCall("GET", "/secrets/{id}", "read a secret's labels before updating them")
CREATE_SECRET = PermittedEngineCall(
    "POST", "/secrets/create", "create the Docker secret for a new version"
)
LABEL_SECRET = PermittedEngineCall(
    "POST", "/secrets/{id}/update", "write labels, and compare a secret's content", _INDEX
)
REMOVE_SECRET = PermittedEngineCall(
    "DELETE", "/secrets/{id}", "remove a version that is no longer needed"
)
CONFIGS = PermittedEngineCall(
    "GET", "/configs", "read the bridge's state config and leader lease", _OWN_CONFIGS
)
CREATE_CONFIG = PermittedEngineCall(
    "POST", "/configs/create", "create the state config and the leader lease"
)
LABEL_CONFIG = PermittedEngineCall(
    "POST", "/configs/{id}/update", "renew the leader lease, and store the bridge's state", _INDEX
)
EVENTS = PermittedEngineCall(
    "GET", "/events", "notice changes in the swarm at once", _regex_for_filters(event_filters())
)
INFO = PermittedEngineCall(
    "GET", "/info", "let `check` see that the engine is a manager", optional=True
)
SWARM = PermittedEngineCall(
    "GET",
    "/swarm",
    "let `check` see whether autolock is on; the response includes the swarm's join tokens",
    optional=True,
)
IMAGE = PermittedEngineCall(
    "GET", "/images/{image}/json", "let `check` see the health checks of images", optional=True
)

RIGHTS = (
    VERSION,
    *(SERVICES, SERVICE, UPDATE_SERVICE, TASKS, NODES),
    *(SECRETS, SECRET, CREATE_SECRET, LABEL_SECRET, REMOVE_SECRET),
    *(CONFIGS, CREATE_CONFIG, LABEL_CONFIG, EVENTS),
    *(INFO, SWARM, IMAGE),
)

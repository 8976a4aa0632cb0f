"""The nodes of the swarm, and whether they meet a service's placement constraints."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from typing import Any

_CONSTRAINT = re.compile(r"\s*([\w./-]+)\s*(==|!=)\s*(.*?)\s*")
_NODE_LABELS, _ENGINE_LABELS = "node.labels.", "engine.labels."
_UNAVAILABLE = {"pause": "paused", "drain": "drained"}


@dataclass(frozen=True, kw_only=True, slots=True)
class Node:
    """One node of the swarm.

    Attributes:
        name: Its host name, or else its id.
        unavailable: ``down``, ``drained`` or ``paused``; None if it takes new tasks.
        attributes: Its known values for the keys of constraints, such as ``node.role``.
    """

    id: str
    name: str
    unavailable: str | None = None
    attributes: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def read(cls, raw: Mapping[str, Any]) -> Node:
        """Parse a node from the Engine API."""
        spec = raw.get("Spec") or {}
        description = raw.get("Description") or {}
        platform = description.get("Platform") or {}
        values = {
            "node.id": raw["ID"],
            "node.ip": raw["Status"].get("Addr"),
            "node.hostname": description.get("Hostname"),
            "node.role": spec.get("Role"),
            "node.platform.os": platform.get("OS"),
            "node.platform.arch": platform.get("Architecture"),
        }
        engine = description.get("Engine") or {}
        for prefix, owner in ((_NODE_LABELS, spec), (_ENGINE_LABELS, engine)):
            labels = owner.get("Labels") or {}
            values.update((prefix + name, value) for name, value in labels.items())
        attributes = {key: str(value) for key, value in values.items() if value}
        unavailable = _UNAVAILABLE.get(spec.get("Availability", ""))
        # Healthy nodes are `unknown` or `disconnected` for a moment after each election.
        if raw["Status"].get("State") == "down":
            unavailable = "down"
        return cls(
            id=attributes["node.id"],
            name=attributes.get("node.hostname") or attributes["node.id"],
            unavailable=unavailable,
            attributes=attributes,
        )

    def may_accept_task(self, constraints: Iterable[str]) -> bool:
        """Return whether the node takes new tasks, and may meet these placement constraints.

        A constraint that the bridge cannot evaluate counts as met.
        """
        return not self.unavailable and self.may_meet_constraints(constraints)

    def may_meet_constraints(self, constraints: Iterable[str]) -> bool:
        """Return whether the node may meet these placement constraints.

        A constraint that the bridge cannot evaluate counts as met.
        """
        return all(self._meets_constraint(constraint) is not False for constraint in constraints)

    def surely_accepts_task(self, constraints: Iterable[str]) -> bool:
        """Return whether the node takes new tasks, and is known to meet every constraint."""
        return not self.unavailable and all(map(self._meets_constraint, constraints))

    def _meets_constraint(self, constraint: str) -> bool | None:
        """Return whether the node meets a placement constraint; None if that is unknown."""
        match = _CONSTRAINT.fullmatch(constraint)
        if match is None:
            return None
        key, operator, wanted = match.groups()
        value = self._value_for_constraint_key(key)
        if value is None:
            return None  # a newer engine's key, or the address, which the guard hides
        if key.lower() != "node.ip":
            return (value.lower() == wanted.lower()) == (operator == "==")
        try:
            within = ip_address(value) in ip_network(wanted, strict=False)
        except ValueError:
            return False
        return within == (operator == "==")

    def _value_for_constraint_key(self, key: str) -> str | None:
        for prefix in (_NODE_LABELS, _ENGINE_LABELS):
            if key.lower().startswith(prefix):  # only the label's own name is case-sensitive
                return self.attributes.get(prefix + key[len(prefix) :], "")
        return self.attributes.get(key.lower())

"""Nodes with resources, for the predictions of ``check``."""

from typing import Any


def node(number: int, role: str = "worker", **changes: Any) -> dict[str, Any]:
    """Return a node that is ready."""
    spec = {"Role": role, "Availability": "active", "Labels": {"zone": f"z{number}"}}
    return {
        "ID": f"n{number}",
        "Spec": {**spec, **changes},
        "Status": {"State": "ready", "Addr": f"10.0.0.{number}"},
        "Description": {"Hostname": f"host{number}", "Platform": {"Architecture": "x86_64"}},
    }

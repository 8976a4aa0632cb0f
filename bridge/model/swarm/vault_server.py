"""Guesses whether a service runs Vault or OpenBao, which a restart seals."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

SEEMS_VAULT = "SeemsVault"
"""Key that the guard adds to a TaskTemplate, with its guess from the real spec that it hides."""

_IMAGE = re.compile(r"(vault|openbao)(-(enterprise|server|fips|hsm|ubi|distroless))*")
_NAME = re.compile(r"(^|[_-])(vault|openbao|bao)([_-]server)?([_-]?\d+)?$")
_SERVER = re.compile(r"\b(vault|bao) +server\b")
_CLIENT = re.compile(r"(^|\b(vault|bao) +)(agent|proxy|operator|login|kv|read|write)\b")
_SERVER_VARIABLE = re.compile(r"(VAULT|BAO)_(LOCAL_CONFIG|API_ADDR|CLUSTER_ADDR|RAFT_NODE_ID)=")


def seems_a_vault_server(spec: Mapping[str, Any]) -> bool:
    """Return whether a service's command, image, variables or name suggest Vault or OpenBao.

    Clients such as Vault Agent do not count.
    """
    template = spec.get("TaskTemplate") or {}
    if SEEMS_VAULT in template:
        return bool(template[SEEMS_VAULT])
    container = template.get("ContainerSpec") or {}
    command = " ".join([*(container.get("Command") or ()), *(container.get("Args") or ())])
    if _SERVER.search(command):
        return True
    if _CLIENT.search(command):
        return False  # agents and scripts use the server's image too
    image = str(container.get("Image")).partition("@")[0].rpartition("/")[2].partition(":")[0]
    if _IMAGE.fullmatch(image) or _NAME.search(str(spec.get("Name"))):
        return True
    return any(map(_SERVER_VARIABLE.match, container.get("Env") or ()))

"""Assembles a database script from its files."""

from __future__ import annotations

import re
import shlex
from importlib import resources
from typing import Literal

from bridge.setup.database_scripts.options import ADMIN_SUFFIX, ScriptOptions

_INCLUDE = re.compile(r"^@include (\S+)@\n", re.MULTILINE)
_PLACEHOLDER = re.compile(r"@([a-z_]+)@")


def database_script(action: Literal["setup", "leave"], options: ScriptOptions) -> str:
    """Return the shell script, for an administrator to review and run."""
    name = options.name
    first_host, first_port = options.endpoints[0]
    values = {
        "kind": options.kind,
        "database": options.database,
        # In MySQL's GRANT, `_` matches any character, and so other databases.
        "database_pattern": options.database.replace("_", r"\_"),
        "user": options.user or "",
        "address": ",".join(f"{host}:{port}" for host, port in options.endpoints),
        "host": first_host.strip("[]"),
        "port": str(first_port),
        "tls": options.tls,
        "ca": options.ca or "",
        "client": shlex.quote(options.client or options.server.client),
        "mount": options.mount or "",
        "kv_mount": options.kv_mount,
        "name": name,
        "owner": f"{name}_owner",
        "admin": name + ADMIN_SUFFIX,
        "static": f"{name}_static",
        "tools": f"{name}_vault",
        "secret": re.sub(r"\W", "_", name).strip("_").lower() + "_dsn",
    }
    template = _read_template_with_includes(f"{action}.sh", options.server.folders)
    return _PLACEHOLDER.sub(lambda match: values[match[1]], template)


def _read_template_with_includes(name: str, folders: tuple[str, ...]) -> str:
    root = resources.files("bridge.setup.database_scripts")
    candidates = [root / folder / name for folder in folders]
    file = next((file for file in candidates if file.is_file()), root / name)
    return _INCLUDE.sub(
        lambda match: _read_template_with_includes(match[1], folders), file.read_text("utf-8")
    )

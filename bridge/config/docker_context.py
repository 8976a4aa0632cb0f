"""Finds the engine that the ``docker`` command would use."""

import json
import os
from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path

from bridge.errors import ConfigError, ConfigProblem
from bridge.runtime.text_files import decode, read_bytes

_TLS_FILES = {"ca_file": "ca.pem", "cert_file": "cert.pem", "key_file": "key.pem"}


def docker_settings_from_environment(environ: Mapping[str, str]) -> tuple[dict[str, str], str]:
    """Return keys for the section ``docker``, and their origin; none for the default socket.

    The order is Docker's: ``$DOCKER_HOST``, ``$DOCKER_CONTEXT``, ``docker context use``.

    Raises:
        ConfigError: A context is selected and cannot be read. The default socket is no fallback,
            since it may be another swarm.
    """
    home = environ.get("HOME") or os.path.expanduser("~")  # noqa: PTH111 - Path's may raise
    folder = Path(environ.get("DOCKER_CONFIG") or f"{home}/.docker").absolute()
    if host := environ.get("DOCKER_HOST", "").strip():
        if "://" not in host and not host.lower().startswith(("/", "unix:/")):
            host = f"tcp://{host}"  # as `docker` reads host:port
        uses_tls = environ.get("DOCKER_TLS_VERIFY") or environ.get("DOCKER_TLS")
        certificates = Path(environ.get("DOCKER_CERT_PATH") or folder).absolute()
        return _docker_host_and_tls_settings(
            host, certificates if uses_tls else None
        ), "$DOCKER_HOST"
    name = environ.get("DOCKER_CONTEXT") or _current_context(folder / "config.json")
    if name in ("", "default"):
        return {}, ""
    origin, key = f"Docker context {name}", sha256(os.fsencode(name)).hexdigest()
    try:
        meta = json.loads(read_bytes(folder / "contexts/meta" / key / "meta.json"))
        host = str(meta["Endpoints"]["docker"]["Host"])
    except OSError, ValueError, LookupError, TypeError:
        raise _context_error(origin, f"it is missing or unreadable in {folder}") from None
    return _docker_host_and_tls_settings(host, folder / "contexts/tls" / key / "docker"), origin


def _current_context(config: Path) -> str:
    try:
        return str(
            json.loads(decode(read_bytes(config)).strip() or "{}").get("currentContext") or ""
        )
    except FileNotFoundError, NotADirectoryError, PermissionError:
        return ""  # as for `docker`; a service's user often has no home
    except OSError, ValueError, AttributeError:
        raise _context_error(
            str(config), "it is not valid JSON, so the context is unknown"
        ) from None


def _docker_host_and_tls_settings(host: str, certificates: Path | None) -> dict[str, str]:
    if certificates is None or not host.lower().startswith("tcp://"):
        return {"host": host}
    files = {key: str(certificates / name) for key, name in _TLS_FILES.items()}
    return {"host": host} | {key: file for key, file in files.items() if os.access(file, os.F_OK)}


def _context_error(origin: str, problem: str) -> ConfigError:
    message = f"{problem}; see `docker context ls`, or set `docker.host`"
    return ConfigError((ConfigProblem(origin, 0, "docker.host", message),))

"""An abstract Unix socket on which a running bridge reports its health and its view of Vault.

Such a Linux socket needs no file, so it works on a read-only file system, and it disappears with
its process. It belongs to the network namespace of the container or the machine. Any process there
could take the name, so each side asks the kernel for the other's user. The client sends one line
and gets one line of JSON.
"""

import errno
import json
import os
import socket
import struct
import sys
import threading
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict
from typing import Any

from bridge.model.reporting.events import Event
from bridge.model.reporting.vitals import Health
from bridge.runtime.logs import logger

BIND_RETRY_SECONDS = 2.0
"""Seconds between attempts to bind the socket while another bridge of the instance holds it."""

HEALTH_TIMEOUT = 5.0
"""Timeout in seconds for a running bridge's answer."""

SNAPSHOT_TIMEOUT = 10.0
"""Timeout in seconds for a bridge's view of Vault, which it may have to read first."""

_HEALTH_QUERY, _VAULT_SNAPSHOT_QUERY = "health", "vault"
_LONGEST_QUERY = 1 << 24
_LONGEST_ANSWER = 1 << 28
_PEER_CREDENTIALS_STRUCT = struct.Struct("3i")

SnapshotProvider = Callable[[Sequence[str]], Mapping[str, Any] | None]
"""Returns a snapshot of Vault's state as JSON values, after rereading the labelled sources."""


def query_health(instance: str, timeout: float = HEALTH_TIMEOUT) -> Health:
    """Query the health of an instance's local bridge; no answer means unhealthy."""
    try:
        answer = _send_query(instance, [_HEALTH_QUERY], timeout)
        return Health(healthy=answer["healthy"] is True, message=str(answer["message"]))
    except _NotAnswered as error:
        return Health(healthy=False, message=str(error))
    except OSError, ValueError, KeyError, TypeError:
        message = f"the bridge of the instance {instance} gives no answer within {timeout:g} s"
        return Health(healthy=False, message=message)


def query_vault_snapshot(
    instance: str, refresh: Sequence[str] = (), timeout: float = SNAPSHOT_TIMEOUT
) -> Any:
    """Query an instance's local bridge for its view of Vault.

    Args:
        refresh: Labels of the sources that it must read again; see ``SnapshotProvider``.

    Returns:
        The view as JSON values; None if no bridge runs here, or if it has none.
    """
    try:
        return _send_query(instance, [_VAULT_SNAPSHOT_QUERY, *refresh], timeout)
    except OSError, ValueError:
        return None


@contextmanager
def serving_queries(
    instance: str,
    get_health: Callable[[], Health],
    get_snapshot: SnapshotProvider = lambda _: None,
) -> Generator[None]:
    """Serve health and snapshot queries in background threads until the block exits.

    If the socket cannot be opened, that is logged and the bridge runs without it. Binding is
    retried, so that a bridge which takes over from another local one can be reached.

    Args:
        get_health: Returns the health; called in any thread.
        get_snapshot: Returns the view of Vault, or None; called in any thread.
    """
    finished = threading.Event()
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listener:
        error = _listen_or_return_error(listener, instance)
        if error:
            logger().warning(Event.HEALTH_NOT_SERVED, message=error)

        def serve() -> None:
            while not listener.getsockname():
                if finished.wait(BIND_RETRY_SECONDS):
                    return
                _listen_or_return_error(listener, instance)
            while True:
                try:
                    connection, _ = listener.accept()
                except OSError:
                    return  # the socket was closed
                arguments = (connection, get_health, get_snapshot)
                threading.Thread(target=_answer_client, args=arguments, daemon=True).start()

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield
        finally:
            finished.set()
            with suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)  # wakes the thread
            thread.join(HEALTH_TIMEOUT)


def _listen_or_return_error(listener: socket.socket, instance: str) -> str:
    """Bind the socket to an instance's address and listen; return the error, or an empty string."""
    try:
        listener.bind(_socket_address(instance))
        listener.listen()
    except OSError as error:
        taken = error.errno == errno.EADDRINUSE
        return "another one of the same instance runs here" if taken else str(error)
    return ""


def _answer_client(
    connection: socket.socket, get_health: Callable[[], Health], get_snapshot: SnapshotProvider
) -> None:
    with connection, suppress(OSError, ValueError, TypeError, KeyError):
        if not _is_same_user_or_root(connection):
            return
        connection.settimeout(HEALTH_TIMEOUT)
        with connection.makefile() as stream:
            query, *refresh = json.loads(stream.readline(_LONGEST_QUERY))
        answer = get_snapshot(refresh) if query == _VAULT_SNAPSHOT_QUERY else asdict(get_health())
        connection.sendall(json.dumps(answer).encode() + b"\n")


class _NotAnswered(OSError):
    """No bridge of this user answers; the message says why."""


def _send_query(instance: str, query: Sequence[str], timeout: float) -> Any:
    """Return a local bridge's answer. Raises ``OSError``, and ``ValueError`` for a garbled one."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(timeout)
        try:
            connection.connect(_socket_address(instance))
        except OSError:
            raise _NotAnswered(f"no bridge of the instance {instance} runs here") from None
        if not _is_same_user_or_root(connection):
            raise _NotAnswered(
                f"another user answers for the instance {instance}: ask as the user that runs the"
                " bridge"
            )
        # The bridge does not read an unauthorized client's query.
        with suppress(ConnectionError), connection.makefile() as stream:
            connection.sendall(json.dumps(query).encode() + b"\n")
            if answer := stream.read(_LONGEST_ANSWER):
                return json.loads(answer)
    raise _NotAnswered(f"the bridge of the instance {instance} answers only its own user and root")


def _is_same_user_or_root(connection: socket.socket) -> bool:
    """Return whether the other side runs as our user, or as root."""
    if sys.platform != "linux":
        return False  # only Linux says who the other side is in this way
    raw = connection.getsockopt(
        socket.SOL_SOCKET, socket.SO_PEERCRED, _PEER_CREDENTIALS_STRUCT.size
    )
    user = _PEER_CREDENTIALS_STRUCT.unpack(raw)[1]
    return user in (0, os.geteuid())


def _socket_address(instance: str) -> str:
    return f"\0vault-bridge-{instance}"

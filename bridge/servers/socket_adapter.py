"""Lets ``requests`` use a connection that is not TCP: a Unix socket, or an ssh client."""

import socket
from collections.abc import Callable
from functools import partial
from typing import Any

from requests.adapters import HTTPAdapter
from urllib3 import HTTPConnectionPool
from urllib3.connection import HTTPConnection


class SocketAdapter(HTTPAdapter):
    """Sends the requests of a session through the sockets that a function opens.

    Args:
        open_socket: Takes a timeout in seconds, and returns a connected socket.
    """

    def __init__(self, open_socket: Callable[[float], socket.socket]) -> None:
        super().__init__()
        self._pool = HTTPConnectionPool("localhost", open_socket=open_socket)
        self._pool.ConnectionCls = _Connection

    @classmethod
    def for_file(cls, path: str) -> SocketAdapter:
        """Return an adapter for a Unix socket."""
        return cls(partial(_open_unix_socket, path))

    def get_connection_with_tls_context(self, *_: Any, **__: Any) -> HTTPConnectionPool:
        """Return the only pool: there is no other address, no proxy and no TLS."""
        return self._pool

    def close(self) -> None:
        """Close the connections."""
        self._pool.close()


def _open_unix_socket(path: str, timeout: float) -> socket.socket:
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(timeout)
    try:
        connection.connect(path)
    except OSError:
        connection.close()
        raise
    return connection


class _Connection(HTTPConnection):
    def __init__(
        self, *args: Any, open_socket: Callable[..., socket.socket], **options: Any
    ) -> None:
        super().__init__(*args, **options)
        self._open_socket = open_socket

    def connect(self) -> None:
        self.sock = self._open_socket(self.timeout)

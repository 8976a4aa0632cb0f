"""Lets processes in another network namespace reach a server on this machine's loopback."""

import ctypes
import os
import select
import socket
import threading
from contextlib import suppress
from pathlib import Path

_CLONE_NEWNET = 0x40000000


class Relay:
    """Listens in the network namespace of a process, and forwards each connection.

    Args:
        process: A process in that namespace.
        address: Where to listen there, at the port of the server.
        port: The server's port on this machine's loopback.
    """

    def __init__(self, process: int, address: str, port: int) -> None:
        self._port = port
        listeners: list[socket.socket] = []
        # A namespace belongs to a thread, and a socket to where it was made.
        thread = threading.Thread(target=_listen, args=(process, address, port, listeners))
        thread.start()
        thread.join()
        (self._listening,) = listeners
        threading.Thread(target=self._serve, daemon=True).start()

    def move_to(self, port: int) -> None:
        """Forward new connections to another server, and leave the open ones where they are."""
        self._port = port

    def close(self) -> None:
        """Take no more connections."""
        self._listening.shutdown(socket.SHUT_RDWR)
        self._listening.close()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self._listening.accept()
            except OSError:
                return
            threading.Thread(target=self._forward, args=(connection,), daemon=True).start()

    def _forward(self, connection: socket.socket) -> None:
        with (
            connection,
            suppress(OSError),
            socket.create_connection(("127.0.0.1", self._port)) as s,
        ):
            other = {connection: s, s: connection}
            while True:
                for ready in select.select(list(other), [], [])[0]:
                    piece = ready.recv(65536)
                    if not piece:
                        return
                    other[ready].sendall(piece)


def _listen(process: int, address: str, port: int, listeners: list[socket.socket]) -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    with Path(f"/proc/{process}/ns/net").open() as namespace:
        if libc.setns(namespace.fileno(), _CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    listening = socket.socket()
    listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listening.bind((address, port))
    listening.listen()
    listeners.append(listening)

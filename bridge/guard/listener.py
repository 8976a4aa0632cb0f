"""The guard's socket file, which guards take over from each other."""

from __future__ import annotations

import os
import secrets
import socket
from pathlib import Path


def open_listening_socket(path: Path) -> tuple[socket.socket, int]:
    """Return a socket that listens at a path, and the inode of its file. Raises ``OSError``.

    It listens under another name first, so that a predecessor answers until this guard does.
    """
    if path.exists() and not path.is_socket():
        raise FileExistsError(0, "a file that is no socket is there")
    temporary = path.with_name(f".{secrets.token_hex(4)}")
    listener = socket.socket(socket.AF_UNIX)
    former_mask = os.umask(0o117)  # for the guard's user and group
    try:
        listener.bind(str(temporary))
    finally:
        os.umask(former_mask)
    listener.listen()
    inode = temporary.stat().st_ino  # a successor may take the path at once
    temporary.replace(path)
    return listener, inode


def has_no_listener(path: Path) -> bool:
    """Return whether no process listens at a path."""
    with socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)
        try:
            probe.connect(str(path))
        except (ConnectionRefusedError, FileNotFoundError):
            return True
        except OSError:
            return False  # its queue is full, or it is another user's
    return False

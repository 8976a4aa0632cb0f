"""A pseudo-terminal for a bridge's interactive output."""

import fcntl
import os
import pty
import struct
import termios
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import BinaryIO


class Terminal:
    """Records the output to a terminal, including control sequences.

    Attributes:
        file: The terminal's writable side.
    """

    def __init__(self, columns: int, rows: int) -> None:
        self._reader, writer = pty.openpty()
        fcntl.ioctl(writer, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))
        self.file: BinaryIO = os.fdopen(writer, "wb", buffering=0)
        self._written = bytearray()
        self._thread = threading.Thread(target=self._read, daemon=True)
        self._thread.start()

    @property
    def text(self) -> str:
        """All that was written so far."""
        return self._written.decode(errors="replace")

    def _read(self) -> None:
        while True:
            try:
                self._written += os.read(self._reader, 65536)
            except OSError:  # nobody has it open any more
                return

    def close(self) -> None:
        """Close the terminal, after reading the remaining output."""
        self.file.close()
        self._thread.join(10)
        os.close(self._reader)


@contextmanager
def terminal(columns: int = 100, rows: int = 30) -> Iterator[Terminal]:
    """Make a terminal that is gone after the block."""
    opened = Terminal(columns, rows)
    try:
        yield opened
    finally:
        opened.close()

"""An append-only file. Each line is synced to disk before the next one is written."""

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Any

from bridge.evidence.log_files import is_compressed, open_log

_MODE = 0o640
_TAIL_BYTES = 1 << 20


class AppendOnlyFile:
    """The evidence file. It is opened for each line, so it may be rotated at any time.

    Args:
        path: Path of the file; its folder must exist.

    Attributes:
        has_unreadable_rotation: Whether ``tail`` met a rotated file that it could not read, so
            that it cannot tell where the records end.
    """

    def __init__(self, path: str) -> None:
        self.path = path
        self._ends_mid_line = False
        self.has_unreadable_rotation = False

    def append(self, line: bytes) -> None:
        """Append a line, and wait until it is on the disk.

        If a write fails halfway, its part stays in the file, since nothing is ever removed. The
        next record starts on a new line.

        Raises:
            OSError: The line could not be written.
        """
        file = self._open()
        try:
            remaining = (b"\n" if self._ends_mid_line else b"") + line + b"\n"
            while remaining:
                written = os.write(file, remaining)
                remaining = remaining[written:]
                self._ends_mid_line = bool(remaining)
            os.fsync(file)
        except OSError:
            # The line may be partly written, or complete but not synced.
            self._ends_mid_line = True
            raise
        finally:
            os.close(file)

    def _open(self) -> int:
        flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW
        try:
            file = os.open(self.path, flags | os.O_EXCL, _MODE)
        except FileExistsError:
            return os.open(self.path, flags, _MODE)
        # After `sudo vault-bridge sync` the bridge's own user must still be able to append.
        with suppress(OSError):  # only root may give a file away
            folder = Path(self.path).parent.stat()
            os.fchown(file, folder.st_uid, folder.st_gid)
        return file

    def tail(self) -> list[dict[str, Any]]:
        """Return the records in the last MiB or so of the file, the last one first.

        Other lines are left out. If the file cannot be read, there are no records. If it was just
        rotated, the records are from the newest file whose name begins with its own.
        """
        lines: list[bytes] = []
        with suppress(OSError):
            lines = _last_lines(Path(self.path))
        if lines:
            self._ends_mid_line = bool(lines[-1])
        return _parse_records_newest_first(lines) or self._tail_of_newest_rotated_file()

    def _tail_of_newest_rotated_file(self) -> list[dict[str, Any]]:
        self.has_unreadable_rotation = False
        tails: list[list[dict[str, Any]]] = []
        for file in self._rotated_files():
            try:
                records = _parse_records_newest_first(_last_lines(file))
            except OSError:
                if tails:
                    break
                self.has_unreadable_rotation = True
                return []
            if records and "seq" in records[0]:  # a quiet period leaves an empty file
                tails.append(records)
            if len(tails) > 1:  # compression may have made the one before the newest younger
                break
        return max(tails, key=lambda tail: _record_sort_key(tail[0]), default=[])

    def _rotated_files(self) -> list[Path]:
        """Return the other files whose names begin with that of the file, the newest first."""
        own = Path(self.path)
        with suppress(OSError):
            siblings = (path for path in own.parent.iterdir() if path.name.startswith(own.name))
            files = (path for path in siblings if path != own and path.is_file())
            return sorted(files, key=lambda path: path.stat().st_mtime, reverse=True)
        return []


def _record_sort_key(record: dict[str, Any]) -> tuple[str, int]:
    """Return a key that orders records, even if a new chain has begun between them."""
    seq = record["seq"]
    return str(record.get("at")), seq if isinstance(seq, int) else 0


def _last_lines(file: Path) -> list[bytes]:
    """Return the last lines of a file. Raises ``OSError``.

    The very last one is empty, unless a write was interrupted.
    """
    with open_log(file) as stream:
        if not is_compressed(file):
            stream.seek(max(0, os.fstat(stream.fileno()).st_size - _TAIL_BYTES))
        end = b""
        while block := stream.read(_TAIL_BYTES):
            end = (end + block)[-_TAIL_BYTES:]
        return end.split(b"\n")


def _parse_records_newest_first(lines: list[bytes]) -> list[dict[str, Any]]:
    records = []
    for line in reversed(lines):
        with suppress(ValueError):
            parsed = json.loads(line)
            if isinstance(parsed, dict):
                records.append(parsed)
    return records

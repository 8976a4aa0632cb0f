"""Opens an audit file or a log, as logrotate may have compressed it."""

import importlib
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

_MODULES = {".gz": "gzip", ".bz2": "bz2", ".xz": "lzma"}
_UNSUPPORTED = frozenset((".zst", ".lz4", ".zip", ".Z"))


def is_compressed(file: Path) -> bool:
    """Return whether a file's name says that it is compressed."""
    return file.suffix in _MODULES or file.suffix in _UNSUPPORTED


@contextmanager
def open_log(file: Path) -> Iterator[IO[bytes]]:
    """Yield a file's plain content.

    Raises:
        OSError: It cannot be opened or read; ``strerror`` says why.
    """
    if not is_compressed(file):
        with file.open("rb") as stream:
            yield stream
        return
    try:
        module = importlib.import_module(_MODULES[file.suffix])
    except KeyError, ImportError:
        raise OSError(0, f"{file.suffix} is not supported: decompress it first") from None
    try:
        with module.open(file, "rb") as stream:
            yield stream
    except (OSError, EOFError, zlib.error, getattr(module, "LZMAError", OSError)) as error:
        why = getattr(error, "strerror", None) or "its compressed data is damaged or cut off"
        raise OSError(0, why) from None

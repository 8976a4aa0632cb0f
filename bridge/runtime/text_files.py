"""Reads users' files within a size limit.

Every failure is an ``OSError`` whose ``strerror`` gives the cause and quotes no content.
"""

import errno
import io
import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any

MIB = 1024 * 1024
MAX_FILE_BYTES = 16 * MIB

File = str | os.PathLike[str] | IO[bytes]
"""A path, or a buffered binary stream such as ``sys.stdin.buffer``."""


class NotText(OSError):
    """The file was opened, but it is too large or not in a supported encoding."""


def read_bytes(file: File, *, limit: int = MAX_FILE_BYTES) -> bytes:
    """Return a file unchanged. Raises ``OSError``."""
    if isinstance(file, str | os.PathLike):
        try:
            with Path(file).open("rb") as stream:
                return read_bytes(stream, limit=limit)
        except ValueError:
            raise OSError(errno.EINVAL, "it is not a valid file name") from None
    content = bytearray()
    while chunk := file.read(64 * 1024):  # one read up to the limit would allocate that much
        content += chunk
        if len(content) > limit:
            raise NotText(errno.EFBIG, f"it is larger than the limit of {limit / MIB:g} MiB")
    return bytes(content)


def read_text(file: File, *, limit: int = MAX_FILE_BYTES) -> str:
    """Return the text of a file in UTF-8, such as a token. Raises ``OSError``."""
    return decode(read_bytes(file, limit=limit), "utf-8-sig")


def decode(content: bytes, encoding: str | None = None) -> str:
    """Return text with LF line endings and no byte order mark. Raises ``NotText``.

    Args:
        encoding: None for YAML and JSON, which may be UTF-8, UTF-16 or UTF-32. Both formats tell
            these apart by the same rule.
    """
    stream = io.TextIOWrapper(io.BytesIO(content), encoding or json.detect_encoding(content))
    try:
        text = stream.read()
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
    else:
        # UTF-16 without a byte order mark is valid UTF-8, but would make a wrong credential.
        if "\0" not in text:
            return text.lstrip("\ufeff")
        line = text.count("\n", 0, text.index("\0")) + 1
    # Raised out here, because the UnicodeDecodeError holds the file's bytes.
    raise NotText(errno.EILSEQ, f"line {line} is not text in UTF-8; save the file as UTF-8")


def read_json_lines(stream: Any) -> Iterator[str]:
    """Yield the lines of a binary stream of any size, and close it. Raises ``OSError``.

    Damaged bytes become U+FFFD, so that the other lines can still be read.
    """
    if stream.closed:
        return  # stdin was named twice
    buffered = io.BufferedReader(stream)
    with io.TextIOWrapper(buffered, json.detect_encoding(buffered.peek(4)), "replace") as text:
        while line := text.readline(MAX_FILE_BYTES + 1):
            if len(line) > MAX_FILE_BYTES:
                message = f"a line is longer than the limit of {MAX_FILE_BYTES // MIB} MiB"
                raise NotText(errno.EFBIG, message)
            yield line

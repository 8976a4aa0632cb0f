"""Reads users' text files as editors and shells save them.

A file is UTF-8, UTF-16 or UTF-32, with or without a byte order mark, with any line endings. Every
failure is an ``OSError`` whose ``strerror`` gives the cause and quotes nothing of the content.
"""

from __future__ import annotations

import codecs
import errno
import io
import os
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import IO

MIB = 1024 * 1024
MAX_FILE_BYTES = 16 * MIB
_CHUNK_BYTES = 64 * 1024

File = str | os.PathLike[str] | IO[bytes]
"""A path, or a buffered binary stream such as ``sys.stdin.buffer``."""


class NotText(OSError):
    """The file was opened, but it is too large or not in a supported encoding."""


def read_text(file: File, *, limit: int = MAX_FILE_BYTES) -> str:
    """Return a file's text, with LF line endings and no byte order mark. Raises ``OSError``."""
    return decode(read_bytes(file, limit=limit))


def read_bytes(file: File, *, limit: int = MAX_FILE_BYTES) -> bytes:
    """Return a file unchanged, for content whose exact bytes matter. Raises ``OSError``."""
    content = bytearray()
    for chunk in _read_chunks(file):
        content += chunk
        if len(content) > limit:
            raise NotText(errno.EFBIG, f"it is larger than the limit of {limit / MIB:g} MiB")
    return bytes(content)


def decode(content: bytes, *, errors: str = "strict") -> str:
    """Decode a file's content as ``read_text`` does. Raises ``NotText``."""
    return "".join(_decode_chunks(iter((content,)), errors))


def read_lines(file: File, *, errors: str = "strict", limit: int = MAX_FILE_BYTES) -> Iterator[str]:
    """Yield the lines of a file of any size, each with its LF if it has one. Raises ``OSError``.

    Args:
        errors: As for ``bytes.decode``.
        limit: The maximum number of characters in one line.
    """
    rest = ""
    for text in _decode_chunks(_read_chunks(file), errors):
        first, *others = text.split("\n")
        rest += first
        if len(rest) > limit:
            raise NotText(errno.EFBIG, f"a line is longer than the limit of {limit / MIB:g} MiB")
        for other in others:
            yield rest + "\n"
            rest = other
    if rest:
        yield rest


def _read_chunks(file: File) -> Iterator[bytes]:
    if not isinstance(file, str | os.PathLike):
        yield from iter(lambda: file.read(_CHUNK_BYTES), b"")
        return
    try:
        stream = Path(file).open("rb")  # noqa: SIM115 - closed below
    except ValueError:
        raise OSError(errno.EINVAL, "it is not a valid file name") from None
    with stream:
        yield from _read_chunks(stream)


def _decode_chunks(chunks: Iterator[bytes], errors: str) -> Iterator[str]:
    chunk = next(chunks, b"")
    encoding = _detect_encoding(chunk)
    decoder = io.IncrementalNewlineDecoder(codecs.getincrementaldecoder(encoding)(errors), True)
    line = 1
    try:
        text = decoder.decode(chunk).lstrip("\ufeff")
        yield text
        line += text.count("\n")
        for chunk in chunks:
            text = decoder.decode(chunk)
            yield text
            line += text.count("\n")
        yield decoder.decode(b"", final=True)
    except UnicodeDecodeError as error:
        line += error.object[: error.start].decode(encoding, "replace").count("\n")
    else:
        return
    # Raised out here, because the UnicodeDecodeError holds the file's bytes.
    raise NotText(errno.EILSEQ, f"line {line} is not text in UTF-8 or UTF-16; save it as UTF-8")


def _detect_encoding(head: bytes) -> str:
    """Detect the encoding by a byte order mark, or the zero bytes of a first ASCII character."""
    for name in ("utf-32-le", "utf-32-be", "utf-16-le", "utf-16-be"):
        first = head[:4].decode(name, "replace")[:1]
        if first == "\ufeff" or "\t" <= first <= "~":
            return name
    return "utf-8"


_RAM_DIRECTORY = "/dev/shm"  # noqa: S108 - files there get no name; some Pythons lack `os.memfd_create`
_pem_copies: dict[str, int] = {}
_pem_lock = threading.Lock()


def path_loadable_by_openssl(path: str) -> str:
    """Return a path from which OpenSSL can load a PEM file, whatever its encoding.

    That is ``path`` itself for plain UTF-8, and for a folder or an unreadable file, which the TLS
    library reports. Otherwise it names a copy in this process's memory, so no key reaches a disk.
    Each call brings the copy up to date.
    """
    try:
        if not Path(path).is_file():  # reading a pipe would empty it
            return path
        content = read_bytes(path)
        plain = decode(content).encode()
    except OSError:
        return path
    if plain == content.replace(b"\r\n", b"\n") or not os.access(_RAM_DIRECTORY, os.W_OK):
        return path
    from tempfile import TemporaryFile  # noqa: PLC0415 - rarely needed, and slow to import

    with _pem_lock, TemporaryFile(dir=_RAM_DIRECTORY) as copy:
        copy.write(plain)
        copy.flush()
        if path in _pem_copies:
            os.dup2(copy.fileno(), _pem_copies[path], inheritable=False)
        else:
            _pem_copies[path] = os.dup(copy.fileno())
        return f"/proc/self/fd/{_pem_copies[path]}"

"""Writes files atomically."""

from __future__ import annotations

import os
from pathlib import Path

import click


def file_has_content(file: Path, data: bytes) -> bool:
    """Return whether a file exists with exactly this content."""
    try:
        return file.read_bytes() == data
    except OSError:
        return False


def write_atomically(file: Path, data: bytes, mode: int = 0o644) -> None:
    """Write a file atomically: a concurrent reader sees either the old or the new content.

    Raises ``click.UsageError`` if the file cannot be written.
    """
    import tempfile

    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        descriptor, name = tempfile.mkstemp(dir=file.parent, prefix=f".{file.name}.")
        try:
            with os.fdopen(descriptor, "wb") as stream:
                stream.write(data)
                os.fchmod(descriptor, mode)
            Path(name).replace(file)
        finally:
            Path(name).unlink(missing_ok=True)
    except OSError as error:
        raise click.UsageError(f"{file}: cannot be written ({error.strerror})") from None

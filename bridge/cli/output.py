"""Prints the plain messages of commands, and writes their files."""

import os
import sys
from pathlib import Path
lazy import tempfile

import click

from bridge import encode


def say(text: str = "", *, err: bool = False) -> None:
    """Print a message, escaping control characters other than line feeds."""
    click.echo(encode.terminal(text), err=err)


def say_nothing(_text: str) -> None:
    """Drop a progress line, since ``--json`` promises a single document."""


def print_csv(text: str) -> None:
    """Print CSV exactly, unless it goes to a terminal."""
    text = encode.terminal(text) if sys.stdout.isatty() else text
    # Print bytes: in a pipe, click would strip anything like a colour code from text.
    click.echo(text.encode(errors="backslashreplace"), nl=False)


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
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.NamedTemporaryFile(
            dir=file.parent, prefix=f".{file.name}.", delete_on_close=False
        ) as stream:
            stream.write(data)
            os.fchmod(stream.fileno(), mode)
            stream.close()
            Path(stream.name).replace(file)
    except OSError as error:
        raise click.UsageError(f"{file}: cannot be written ({error.strerror})") from None

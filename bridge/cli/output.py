"""Prints the plain messages of commands."""

from __future__ import annotations

import sys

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

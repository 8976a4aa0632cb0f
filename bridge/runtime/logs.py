"""Logs: JSON lines, or text on a terminal. ``model/reporting/events`` lists the events.

structlog is imported with the first logged line. The import takes longer than most commands that
log nothing.

Tracebacks never contain local variables (I6). structlog's usual setup prints them, and so does its
console if rich is installed. The messages of unexpected errors are left out, too.
"""

import logging
import os
import sys
import threading
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol, TextIO, cast

lazy import structlog

from bridge import encode
from bridge.model.reporting.events import EVIDENCE_ONLY_EVENTS


def describe_traceback(error: BaseException) -> str:
    """Describe an unexpected error by its type and the source locations in its traceback.

    The message is omitted, since a library's message may quote a value (I6).
    """
    frames = traceback.extract_tb(error.__traceback__)
    locations = " < ".join(f"{Path(f.filename).name}:{f.lineno}" for f in reversed(frames))
    return f"{type(error).__name__} at {locations}"


class Stream(Protocol):
    """The destination of log lines."""

    def write(self, text: str, /) -> object:
        """Write a line."""

    def flush(self) -> object:
        """Write everything that is buffered."""


class _NeverRaisingStream:
    """A log stream that never raises: lines that cannot be written are dropped.

    A full disk or a closed pipe must not stop a rotation.
    """

    def __init__(self, stream: Stream) -> None:
        self._stream = stream

    def write(self, text: str) -> None:
        with suppress(OSError, ValueError):  # ValueError: the stream is closed
            self._stream.write(text)

    def flush(self) -> None:
        with suppress(OSError, ValueError):
            self._stream.flush()


def discard_unwritable_output() -> None:
    """Discard unwritable log output when the process exits.

    Otherwise Python would retry the write, fail, and replace the exit code with 120.
    """
    try:
        sys.stderr.flush()
    except OSError:
        devnull = os.open(os.devnull, os.O_WRONLY)
        os.dup2(devnull, sys.stderr.fileno())
        os.close(devnull)


LEVELS = {name: getattr(logging, name.upper()) for name in ("debug", "info", "warning", "error")}
"""The levels of ``--log-level``, by name."""

FORMATS = ("json", "text")
"""The formats of ``--log-format``."""


def configure(
    stream: TextIO | None = None,
    *,
    level: str = "",
    form: str = "",
) -> None:
    """Configure logging for the process.

    Args:
        level: One of ``LEVELS``; empty for ``info``.
        form: One of ``FORMATS``; empty for text on a terminal and JSON elsewhere.
    """
    stream = stream or sys.stderr
    as_text = form == "text" or (stream.isatty() and not form)
    colours = stream.isatty() and "NO_COLOR" not in os.environ
    _configure(stream, LEVELS[level or "info"], lambda: _renderers(as_text, colours))


def configure_for_progress_display(
    stream: Stream, write: Callable[[Mapping[str, Any]], str]
) -> None:
    """Configure logging for a command that displays its own progress.

    Args:
        write: Formats a log line for display; returns an empty string if the command already shows
            it.
    """

    def rendered(_logger: object, _method: str, line: Mapping[str, Any]) -> str:
        text = write(line)
        if not text:
            raise structlog.DropEvent
        return text

    _configure(stream, LEVELS["info"], lambda: [rendered])


def _configure(stream: Stream, level: int, render: Callable[[], list[Any]]) -> None:
    unfailing = cast("TextIO", _NeverRaisingStream(stream))

    def configure_structlog() -> None:
        structlog.configure(
            processors=[
                lambda _logger, _method, line: {**_identity_fields, **line},
                structlog.processors.add_log_level,
                structlog.processors.TimeStamper(fmt="iso", utc=True),
                *render(),
            ],
            wrapper_class=structlog.make_filtering_bound_logger(level),
            logger_factory=structlog.WriteLoggerFactory(unfailing),
            cache_logger_on_first_use=False,
        )

    with _lock:
        _pending_setup[:] = [configure_structlog]
    # The SDKs never log responses, and log requests only if that is enabled.
    logging.basicConfig(level=logging.ERROR, stream=unfailing, force=True)


def add_instance_and_bridge_to_logs(instance: str, bridge: str) -> None:
    """Add ``instance`` and ``bridge`` to every later log line, in all threads."""
    _identity_fields.update(instance=instance, bridge=bridge)


type Log = structlog.typing.FilteringBoundLogger
"""A structlog logger. Each keyword of a call is a field of the line."""


def logger() -> Log:
    """Return the bridge's structlog logger, which is configured on first use."""
    return cast("Log", _Logger())


class _Logger:
    def __getattr__(self, name: str) -> Any:
        with _lock:
            while _pending_setup:
                _pending_setup.pop()()
        return getattr(structlog.get_logger("bridge"), name)


_identity_fields: dict[str, str] = {}
_lock = threading.Lock()
_pending_setup: list[Callable[[], None]] = []
"""The deferred call that configures structlog with the latest settings; empty once it has run."""


def _renderers(as_text: bool, colours: bool) -> list[Any]:
    if as_text:
        plain = structlog.dev.plain_traceback
        return [
            _drop_or_flatten_evidence,
            _escape_control_characters,
            structlog.dev.ConsoleRenderer(colors=colours, exception_formatter=plain),
        ]
    return [
        structlog.processors.format_exc_info,
        structlog.processors.JSONRenderer(lambda line, **_: encode.json_text(line)),
    ]


def _escape_control_characters(_logger: object, _method: str, line: Any) -> Any:
    """Escape control characters, since structlog quotes only strings with spaces or quotes."""
    return {key: encode.line(v) if isinstance(v, str) else v for key, v in line.items()}


def _drop_or_flatten_evidence(_logger: object, _method: str, line: Any) -> Any:
    """Drop evidence records whose act has its own log line, and flatten the rest for reading."""
    record = line.pop("record", None)
    if record is None:
        return line
    if record["act"] not in EVIDENCE_ONLY_EVENTS:
        raise structlog.DropEvent
    details = {**record, **record.get("asked_by", {})}
    fields = {key: details[key] for key in _TEXT_FIELDS if key in details}
    return {**line, "event": record["act"], **fields}


_TEXT_FIELDS = ("secret", "service", "version", "former", "command", "name", "reason", "message")
"""The fields of a record, and of its ``asked_by``, that the text format shows."""

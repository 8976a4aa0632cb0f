"""Logging survives write errors, and its text format is readable."""

import errno
import io
import logging

from bridge.runtime import logs


class _FullDisk(io.StringIO):
    tries = 0

    def write(self, text: str) -> int:
        self.tries += 1
        raise OSError(errno.ENOSPC, "No space left on device")

    def flush(self) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")


def test_logging_to_a_full_disk_raises_no_error() -> None:
    full = _FullDisk()
    logs.configure(full)
    logs.logger().info("rolling", secret="db")
    logging.getLogger("sdk").error("trouble")
    assert full.tries >= 2


def test_text_format_shows_each_act_as_one_readable_line() -> None:
    """A rotation has its own lines, but drift and operators' commands appear only in records."""
    out = io.StringIO()
    logs.configure(out, form="text")
    by = {"kind": "operator", "command": "pause", "name": "alice@desk", "reason": "a freeze"}
    logs.logger().info("rolling", secret="db", version=2)
    for record in (
        {"act": "rolling", "secret": "db", "version": 2, "hash": "0" * 64},
        {"act": "signed", "signature": "vault:v1:x"},
        {"act": "asked", "secret": "db", "asked_by": by},
        {"act": "moved_by_others", "secret": "db", "message": "api was removed", "former": 2},
    ):
        logs.logger().info("audit", record=record)
    rolling, asked, moved = out.getvalue().splitlines()
    assert "rolling" in rolling
    assert all(text in asked for text in ("asked", "alice@desk", "pause", "a freeze"))
    assert "api was removed" in moved
    assert "{" not in asked + moved

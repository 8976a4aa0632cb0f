"""Servers and directories that are gone after any exit of this process, ``kill -9`` included."""

import fcntl
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

WAIT_TIMEOUT = 300.0
"""Timeout of a wait, in seconds: long enough that only a hang reaches it, on any machine.

A whole test may take longer; see pytest's timeout.
"""

_LONGEST_PAUSE = 0.2

DIES_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL", "--") if shutil.which("setpriv") else ()
"""Command prefix that kills the child with us; empty without util-linux, for the demo."""

RARELY_COLLECTED = {"GOGC": "400"}
"""Makes Go servers collect garbage four times less often, at the cost of memory."""


class DidNotStart(RuntimeError):
    """A server could not start; the message has its own error."""


class RunDirectory:
    """A directory below ``/tmp`` that a small process removes when this one is gone.

    That process waits at a pipe which only we hold open.
    """

    def __init__(self) -> None:
        self.path = Path(tempfile.mkdtemp(prefix="vault-bridge-"))
        # Servers that run as users of their own get through to their folders, and see no others.
        self.path.chmod(0o711)
        self._janitor = subprocess.Popen(
            ["sh", "-c", 'read -r _; rm -rf "$1"', "janitor", str(self.path)],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            start_new_session=True,
        )

    def close(self) -> None:
        """Remove the directory now."""
        assert self._janitor.stdin
        self._janitor.stdin.close()
        self._janitor.wait(30)


class Server:
    """A child process that the kernel kills when we end, with its output in a file.

    Args:
        log: Where its output goes.
    """

    def __init__(self, command: Sequence[str], log: Path, environ: Mapping[str, str]) -> None:
        self.log = log
        self.name = Path(command[0]).name
        with log.open("ab") as output:
            self.process = subprocess.Popen(
                [*DIES_WITH_PARENT, *command],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=dict(environ),
                start_new_session=True,
            )

    @property
    def runs(self) -> bool:
        """Whether it has not ended."""
        return self.process.poll() is None

    def wait_until(self, ready: Callable[[], bool], seconds: float = WAIT_TIMEOUT) -> None:
        """Wait until it is ready; else raise ``DidNotStart`` with the tail of its log."""
        with suppress(TimeoutError):
            eventually(lambda: not self.runs or ready(), seconds)
            if self.runs:
                return
        problem = "is not ready in time" if self.runs else "has exited"
        self.kill()
        log_tail = self.log.read_text(errors="replace")[-2000:]
        raise DidNotStart(f"{self.name} {problem}. The end of {self.log}:\n{log_tail}")

    def kill(self) -> None:
        """Kill it and wait for its exit."""
        self.process.kill()
        self.process.wait(30)


def eventually(check: Callable[[], bool], seconds: float = WAIT_TIMEOUT) -> None:
    """Poll until a condition holds; raises ``TimeoutError``.

    The interval grows, since polling costs processor time too.
    """
    deadline, pause = time.monotonic() + seconds, 0.01
    while not check():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not so within {seconds} s: {check}")
        time.sleep(pause)
        pause = min(pause * 1.5, _LONGEST_PAUSE)


@contextmanager
def alone_in(folder: Path) -> Iterator[None]:
    """Create a folder that the processes of a run share, and lock it for the block."""
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / ".lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def free_port() -> int:
    """Return a TCP port of the loopback that nobody has just now."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])

"""Starts bridges quickly, as forks of a process that has already imported everything.

Imports cost each command half a second of processor time, and a test run has hundreds of commands.
Each fork has its own process id, signals, exit code, environment and output, and exits as the
interpreter does. The server forks and waits with a single thread, and the kernel kills it and every
bridge when the test process exits.
"""

import array
import atexit
import ctypes
import gc
import importlib
import json
import os
import pkgutil
import runpy
import select
import signal
import socket
import subprocess
import sys
import threading
import time
import weakref
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, NoReturn

import pydantic

import bridge
from bridge.config.schema import document_model
from bridge.sources.kinds import KINDS

_MAX_REQUEST_BYTES = 1 << 20


class ForkedProcess:
    """A bridge; the methods are those of ``subprocess.Popen``.

    Attributes:
        returncode: None while it runs; ``-N`` if signal N ended it.
    """

    def __init__(self, arguments: Sequence[str], answers: socket.socket) -> None:
        self.args = list(arguments)
        self.returncode: int | None = None
        self._answers = answers.detach()
        self._lock = threading.Lock()  # a hook may kill it while the test waits
        weakref.finalize(self, os.close, self._answers)
        self.pid = int(self._answer())

    def poll(self) -> int | None:
        """Return the exit code, None while it runs."""
        with suppress(subprocess.TimeoutExpired):
            self.wait(0)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        """Wait for its exit; return the exit code, or raises ``subprocess.TimeoutExpired``."""
        if self.returncode is None:
            if not select.select([self._answers], [], [], timeout)[0]:
                raise subprocess.TimeoutExpired(self.args, timeout or 0)
            with self._lock:
                if self.returncode is None:
                    self.returncode = int(self._answer())
        return self.returncode

    def wait_for_exit_or_socket(self, other: socket.socket) -> None:
        """Wait until the process exits, or until a socket becomes readable."""
        select.select([self._answers, other.fileno()], [], [])

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has exited."""
        if self.poll() is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        """Kill it."""
        self.send_signal(signal.SIGKILL)

    def _answer(self) -> bytes:
        answer = os.read(self._answers, 64)
        if not answer:
            raise RuntimeError("the server of the forks has ended")
        return answer


class ForkServer:
    """The process whose forks are bridges. It starts with the first of them."""

    def __init__(self) -> None:
        self._requests: socket.socket | None = None
        self._process: subprocess.Popen[bytes] | None = None

    def fork(
        self,
        arguments: Sequence[str],
        environ: Mapping[str, str],
        out: IO[bytes] | int,
        err: IO[bytes] | int,
        *,
        folder: str = "",
    ) -> ForkedProcess:
        """Start ``python -m bridge`` with these arguments.

        Args:
            folder: The working directory; by default the root of the repository.
        """
        requests = self.start()
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            request = json.dumps([list(arguments), dict(environ), folder]).encode()
            output = (file if isinstance(file, int) else file.fileno() for file in (out, err))
            files = array.array("i", [theirs.fileno(), *output])
            requests.sendmsg([request], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, files)])
        return ForkedProcess(arguments, ours)

    def start(self) -> socket.socket:
        """Start the server if needed, and return its socket. It dies with the calling thread."""
        if self._requests is None:
            self._requests = self._start()
        return self._requests

    def close(self) -> None:
        """Stop the server, with every bridge that still runs."""
        if self._process and self._requests:
            self._requests.close()
            self._process.wait(30)

    def _start(self) -> socket.socket:
        root = str(Path(__file__).parents[2])
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            command = [sys.executable, "-m", __name__, str(theirs.fileno())]
            self._process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "--", *command],
                stdin=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                cwd=root,
                env={"PATH": os.environ["PATH"], "PYTHONPATH": root},
                start_new_session=True,
            )
        return ours


_COMMAND = """\
#!{python} -IS
import json, os, socket, sys
asked = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
asked.connect(f"/proc/self/fd/{{os.open({folder!r}, os.O_PATH)}}/{name}")
request = json.dumps([sys.argv[1:], dict(os.environ), os.getcwd()]).encode()
socket.send_fds(asked, [request], [1, 2])
sys.exit(int(asked.recv(64) or 1))
"""


class ForkCommand:
    """The command ``vault-bridge`` for scripts: each call is a fork, with the script's output.

    It reads nothing from its input. A call that is killed kills its bridge.

    Args:
        file: Where the command is written.
    """

    def __init__(self, server: ForkServer, file: Path) -> None:
        self._server = server
        server.start()
        name, folder = f"{file.name}.socket", os.open(file.parent, os.O_PATH)
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._listener.bind(f"/proc/self/fd/{folder}/{name}")  # a path may have 107 bytes at most
        self._listener.listen()
        os.close(folder)
        placeholders = {"folder": str(file.parent), "name": name}
        file.write_text(_COMMAND.format(python=sys.executable, **placeholders))
        file.chmod(0o755)
        threading.Thread(target=self._serve, daemon=True).start()

    def close(self) -> None:
        """Take no more calls."""
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _serve(self) -> None:
        with suppress(OSError):  # it is closed
            while True:
                call = self._listener.accept()[0]
                request, files, _, _ = socket.recv_fds(call, _MAX_REQUEST_BYTES, 2)
                arguments, environ, folder = json.loads(request)
                try:
                    bridge = self._server.fork(arguments, environ, *files, folder=folder)
                except OSError, RuntimeError:  # where the code cannot be imported, for instance
                    call.close()
                    continue
                finally:
                    for file in files:
                        os.close(file)
                threading.Thread(target=self._follow, args=(call, bridge), daemon=True).start()

    @staticmethod
    def _follow(call: socket.socket, bridge: ForkedProcess) -> None:
        with call:
            bridge.wait_for_exit_or_socket(call)
            code = bridge.poll()
            if code is None:
                bridge.kill()
            else:
                with suppress(OSError):
                    call.send(str(code).encode())


def serve(requests: socket.socket) -> list[str]:
    """Fork for each request; return in each fork, with the arguments, and ends with the tests.

    The first packet on a fork's socket is its process id, the second one its exit code.
    """
    awake, wake = os.pipe()
    for end in (awake, wake):
        os.set_blocking(end, False)
    signal.set_wakeup_fd(wake, warn_on_full_buffer=False)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    running: dict[int, socket.socket] = {}
    server = os.getpid()
    while True:
        readable = select.select([requests.fileno(), awake], [], [])[0]
        if awake in readable:
            with suppress(BlockingIOError):
                os.read(awake, 4096)
            _reap(running)
        if requests.fileno() not in readable:
            continue
        request, files, _, _ = socket.recv_fds(requests, _MAX_REQUEST_BYTES, 3)
        if not request:
            sys.exit()
        answers = socket.socket(fileno=files[0])
        pid = os.fork()
        if not pid:
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            # As at a terminal, also where a shell started the tests in the background.
            signal.signal(signal.SIGINT, signal.default_int_handler)
            for end in (awake, wake):
                os.close(end)
            for inherited in (requests, answers, *running.values()):
                inherited.close()
            return _set_up_fork(request, files[1:], server)
        for file in files[1:]:
            os.close(file)
        running[pid] = answers
        with suppress(OSError):
            answers.send(str(pid).encode())


def _reap(running: dict[int, socket.socket]) -> None:
    """Send the exit codes of the forks that have exited."""
    while running:
        pid, status = os.waitpid(-1, os.WNOHANG)
        if not pid:
            return
        with running.pop(pid) as answers, suppress(OSError):  # nobody may wait for it any more
            answers.send(str(os.waitstatus_to_exitcode(status)).encode())


def _set_up_fork(request: bytes, output: Sequence[int], parent: int) -> list[str]:
    """Set a fork's folder, output and environment; return its arguments."""
    arguments, environ, folder = json.loads(request)
    die_with(parent)
    if folder:
        os.chdir(folder)
    for number, file in enumerate(output, 1):
        os.dup2(file, number)
        os.close(file)
    os.environ.clear()
    os.environ.update(environ)
    time.tzset()
    return list(arguments)


def die_with(parent: int) -> None:
    """Have the kernel kill this process with its parent, as ``setpriv --pdeathsig KILL`` does.

    The kernel sends no signal if the parent has already exited, so that case is handled here.
    """
    pr_set_pdeathsig = 1
    ctypes.CDLL(None).prctl(pr_set_pdeathsig, signal.SIGKILL)
    if os.getppid() != parent:
        os.kill(os.getpid(), signal.SIGKILL)


def _main(requests: socket.socket) -> None:
    for module in pkgutil.walk_packages(bridge.__path__, "bridge."):
        if module.name != "bridge.__main__":
            importlib.import_module(module.name)
    for late in ("structlog", "rich.console"):  # which commands import when they need them
        importlib.import_module(late)
    document_model(KINDS)
    _build_models(pydantic.BaseModel)
    gc.freeze()
    sys.argv[1:] = serve(requests)
    try:
        runpy.run_module("bridge", run_name="__main__", alter_sys=True)
    except SystemExit as end:
        _exit_like_the_interpreter(end)


def _exit_like_the_interpreter(end: SystemExit) -> NoReturn:
    """Exit after joining threads, running exit functions and flushing output.

    Only the teardown of modules is skipped. It would copy each page that a fork shares with the
    server, which costs more than most commands.
    """
    threading._shutdown()  # type: ignore[attr-defined]  # noqa: SLF001 - as multiprocessing does
    atexit._run_exitfuncs()  # noqa: SLF001
    if isinstance(end.code, int):
        with suppress(OSError):  # the interpreter reports a broken pipe itself
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(end.code)
    raise end


def _build_models(model: type[pydantic.BaseModel]) -> None:
    """Build the models of the configuration, as each command does that reads one."""
    for own in model.__subclasses__():
        own.model_rebuild()
        _build_models(own)


if __name__ == "__main__":
    _main(socket.socket(fileno=int(sys.argv[1])))

"""Connects to an engine behind ``ssh://``, as Docker's own command line does.

The ssh client runs ``docker system dial-stdio`` on the remote machine, and its standard input and
output carry the connection. They are attached to a socket, so that timeouts work as for any other
connection. The client uses ``~/.ssh/config`` and ``known_hosts``, and never prompts.
"""

import contextlib
import os
import shlex
import signal
import socket
import subprocess
from typing import Any

from bridge.model.configuration.settings import SshAddress

CONNECT_TIMEOUT = 10
"""Timeout in seconds for connecting and for the ssh server's first answer."""

KEEPALIVE_INTERVAL = 10
"""Seconds of silence before the client sends a keepalive; it gives up after two."""

_EXIT_WAIT = 2.0
"""Seconds to wait for the client to exit after it has closed its output."""

_MAX_STDERR_BYTES = 65536
_COMMAND_NOT_FOUND = 127


class SshFailed(OSError):
    """The ssh client could not connect, or lost the connection.

    Args:
        message: The diagnosis, without the address.
        hint: The remedy.
    """

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message)
        self.hint = hint


class SshClientSocket(socket.socket):
    """The local side of the socket pair that is the ssh client's input and output."""

    _client: subprocess.Popen[bytes]

    @classmethod
    def connect_to(cls, address: SshAddress) -> SshClientSocket:
        """Start an ssh client. Connection errors surface when its output is read."""
        ours, theirs = socket.socketpair()
        with theirs:
            stream = cls(fileno=ours.detach())
            try:
                stream._client = subprocess.Popen(  # noqa: S603 - the address was checked
                    ssh_command(address),
                    stdin=theirs.fileno(),
                    stdout=theirs.fileno(),
                    stderr=subprocess.PIPE,
                    start_new_session=True,  # no terminal to prompt on, and no Ctrl-C
                )
            except OSError as error:
                socket.socket.close(stream)
                message = "there is no `ssh` command here"
                raise SshFailed(
                    message, "install the OpenSSH client, or use a local socket"
                ) from error
        assert stream._client.stderr  # noqa: S101
        os.set_blocking(stream._client.stderr.fileno(), False)
        return stream

    def recv_into(self, *args: Any) -> int:
        """Receive; raise ``SshFailed`` if the client has failed."""
        try:
            received = super().recv_into(*args)
        except ConnectionError:
            received = 0
        if not received:
            self._raise_if_ssh_failed()
        return received

    def sendall(self, *args: Any) -> None:
        """Send; raise ``SshFailed`` if the client has failed."""
        try:
            super().sendall(*args)
        except ConnectionError:
            self._raise_if_ssh_failed()
            raise

    def close(self) -> None:
        """Close the socket once no reader is left, and kill the ssh client."""
        super().close()
        if self.fileno() >= 0:
            return  # an answer is still being read; its reader closes the socket
        if self._client.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._client.pid, signal.SIGKILL)  # with its jump-host processes
            self._client.wait()
        if self._client.stderr:
            self._client.stderr.close()

    def _raise_if_ssh_failed(self) -> None:
        """Raise an error with the client's message, if the client has failed."""
        try:
            code = self._client.wait(_EXIT_WAIT)
        except subprocess.TimeoutExpired:
            return
        assert self._client.stderr  # noqa: S101
        stderr = (self._client.stderr.read(_MAX_STDERR_BYTES) or b"").decode(errors="replace")
        if code:
            raise diagnose_ssh_failure(code, stderr)


def ssh_command(address: SshAddress) -> list[str]:
    """Return the ssh command line for an address.

    The options override any user configuration that would prompt, share the connection, forward
    anything or run another command. All other settings of the user apply.
    """
    options = {
        "BatchMode": "yes",
        "ConnectTimeout": CONNECT_TIMEOUT,
        "ServerAliveInterval": KEEPALIVE_INTERVAL,
        "ServerAliveCountMax": 2,
        "ControlMaster": "no",
        "ControlPath": "none",
        "ClearAllForwardings": "yes",
        "ForwardAgent": "no",
        "ForwardX11": "no",
        "RemoteCommand": "none",
        "RequestTTY": "no",
    }
    docker = ["docker", *(("--host", f"unix://{address.socket}") if address.socket else ())]
    return [
        "ssh",
        *(f"-o{key}={value}" for key, value in options.items()),
        *(("-l", address.user) if address.user else ()),
        *(("-p", str(address.port)) if address.port else ()),
        "--",
        address.host,
        shlex.join([*docker, "system", "dial-stdio"]),
    ]


_DIAGNOSES = (
    (
        "REMOTE HOST IDENTIFICATION HAS CHANGED",
        "its ssh host key is not the one in known_hosts",
        "find out why before you trust it; where the host was recreated, `ssh-keygen -R`",
    ),
    (
        "Host key verification failed",
        "its ssh host key is not known",
        "compare its fingerprint and put the key into known_hosts, by `ssh` to it once by hand",
    ),
    (
        "Permission denied (",
        "ssh: permission denied",
        "see `ssh -o BatchMode=yes`: a key without passphrase, or one in the agent, is needed",
    ),
    *(
        (
            sign,
            "the user there may not use the engine's socket",
            "name a user that may, as in ssh://user@host",
        )
        for sign in ("connect: permission denied", "trying to connect to the Docker daemon")
    ),
    *(
        (
            sign,
            "no engine answers at the socket there",
            "see whether it runs; another socket is named as in ssh://host/path/to/docker.sock",
        )
        for sign in ("the raw stream connection", "Cannot connect to the Docker daemon")
    ),
    ("Connection refused", "connection refused", "see whether an ssh server listens there"),
    ("timed out", "no answer in time", "see whether the host is up and lets ssh through"),
    ("not responding", "no answer in time", "see whether the host is up"),
    ("Could not resolve hostname", "its name is not known", "see `docker.host`"),
)


def diagnose_ssh_failure(code: int, stderr: str) -> SshFailed:
    """Diagnose a failed ssh client from its exit code and error output."""
    for marker, message, hint in _DIAGNOSES:
        if marker in stderr:
            return SshFailed(message, hint)
    if code == _COMMAND_NOT_FOUND:
        return SshFailed(
            "there is no `docker` command on the other side",
            "install Docker's command line there, in the PATH of commands that ssh runs",
        )
    lines = [line.strip() for line in stderr.splitlines() if line.strip()]
    last_line = "".join(c for c in (lines[-1] if lines else "") if c.isprintable())[:200]
    return SshFailed(f"ssh: {last_line or f'exit code {code}'}", "try `ssh` to it by hand")

"""Identifies processes and containers, so that others on this machine can detect their exit."""

import ctypes
import os
import pwd
import re
import socket
from pathlib import Path

_PR_SET_NO_NEW_PRIVS = 38


def unique_id_of_this_process() -> str:
    """Return an id by which other processes on the same kernel can detect this one's exit.

    It consists of the kernel's boot id, the pid namespace, the pid and, since pids are reused, the
    start time. Empty if ``/proc`` does not show them.
    """
    try:
        pid = Path("/proc/self").readlink().name
        return f"{_own_boot_id_and_pid_namespace()}/{pid}/{_process_start_time(pid)}"
    except OSError, ValueError, IndexError:
        return ""


def this_host() -> str:
    """Return a display name for this machine or container: ``$BRIDGE_HOST``, or the host name.

    The host name of a container is its id. A stack can set a better name with
    ``{{.Node.Hostname}}/{{.Task.Name}}`` in the environment.
    """
    return os.environ.get("BRIDGE_HOST", "").strip() or socket.gethostname()


def this_account() -> str:
    """Return the account and host that run this process, for display: ``ops@manager-1``.

    Under ``sudo`` this is the invoking account. The user can forge it, so it proves nothing. In a
    container the account is meaningless, so the launcher passes it as ``$BRIDGE_OPERATOR``.
    """
    if declared := os.environ.get("BRIDGE_OPERATOR", "").strip():
        return f"{declared[:64]}@{this_host()} (declared)"
    try:
        account = os.environ.get("SUDO_USER") or pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        account = f"uid {os.getuid()}"
    return f"{account}@{this_host()}"


def refuse_new_privileges() -> None:
    """Set ``no_new_privs``, so that this process and its children gain no rights through exec.

    `docker stack deploy` ignores the option for this. On a kernel without support, nothing changes.
    """
    ctypes.CDLL(None).prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)


def has_exited(process: str) -> bool:
    """Return whether a process is known to have exited; False if it is not visible from here."""
    try:
        boot, namespace, pid, started = process.split("/")
        if f"{boot}/{namespace}" != _own_boot_id_and_pid_namespace():
            return False
        _process_start_time("1")  # raises if other users' processes are hidden: no exit is provable
        try:
            return _process_start_time(pid) != started
        except FileNotFoundError:
            return True
    except OSError, ValueError, IndexError:
        return False


_ENGINE_MOUNTS = frozenset(("/etc/hostname", "/etc/hosts", "/etc/resolv.conf"))
"""Files that the engine mounts into each container, from a folder named by the container's id."""

_CONTAINER = re.compile(r"/containers/([0-9a-f]{64})/")


def was_started_by_launcher() -> bool:
    """Return whether the launcher started this command, in a container of its own."""
    return bool(os.environ.get("BRIDGE_STACK_FILE"))


def this_container(mounts: Path = Path("/proc/self/mountinfo")) -> str:
    """Return the id of this process's container; empty outside a container."""
    if was_started_by_launcher():
        return ""  # it may share a bridge's network and /etc/hosts, but is not that bridge
    try:
        lines = [line.split(" ") for line in mounts.read_text().splitlines()]
    except OSError:
        return ""
    matches = (_CONTAINER.search(line[3]) for line in lines if line[4] in _ENGINE_MOUNTS)
    return next((match.group(1) for match in matches if match), "")


def boot_and_pid_namespace_of(process: str) -> str:
    """Return a process's kernel and pid namespace; a container gets a new one at each start."""
    return process.rpartition("/")[0].rpartition("/")[0]


def _own_boot_id_and_pid_namespace() -> str:
    boot = Path("/proc/sys/kernel/random/boot_id").read_text("ascii").strip()
    namespace = Path("/proc/self/ns/pid").readlink().name
    return f"{boot}/{namespace}"


def _process_start_time(pid: str) -> str:
    """Return when a process started, in kernel ticks; empty if it is a zombie or dead."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return "" if fields[0] in "ZX" else fields[19]

"""A container with systemd, made of this machine's files, in which units run as on a host.

systemd is the first process of its own namespaces, in a cgroup of its own. What it writes lies in
a tmpfs. It shares this machine's network, so that units reach the servers of the tests.
"""

import os
import subprocess
from collections.abc import Mapping
from pathlib import Path

from image.collect import HOME
from tests.support.images import INTERPRETER, pack_bridge
from tests.support.isolation import PATH, Cgroup
from tests.support.processes import Server

_SYSTEMD = Path("/lib/systemd/systemd")

MOUNT_SYSTEM = """\
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t tmpfs -o mode=0755 run run
mount -t tmpfs -o mode=0755 devices dev
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=0666 terminals dev/pts
mount -t tmpfs -o mode=1777 shared dev/shm
ln -s pts/ptmx dev/ptmx
for device in null zero full random urandom tty; do
    touch dev/$device
    mount --bind /dev/$device dev/$device
done
"""
"""Mounts what systemd expects of a container, but for cgroups, in the working directory."""

START_SYSTEMD = """\
mkdir run/outside
pivot_root . run/outside
cd /
umount -l /run/outside
exec env -i container=tests PATH=/usr/sbin:/usr/bin /lib/systemd/systemd"""
"""Makes the working directory the root, and becomes systemd; its options may follow."""

_BOOT = f"""\
for tree in /sys/fs/cgroup/systemd /sys/fs/cgroup; do
    [ -e "$tree/cgroup.procs" ] && break
done
mkdir "$tree/$1"
echo $$ >"$tree/$1/cgroup.procs"
exec unshare --mount --uts --ipc --pid --cgroup --fork --kill-child=SIGKILL sh -euc '
mount --make-rprivate /
mount -t tmpfs machine "$2/space"
mkdir "$2/space/changed" "$2/space/work" "$2/space/root"
tar -C "$2/space/changed" -xf "$2/bridge.tar" ".$3"
cp -a "$2/files/." "$2/space/changed"
ln -sf "$4" "$2/space/changed$3/bin/python"
layers="lowerdir=/,upperdir=$2/space/changed,workdir=$2/space/work"
mount -t overlay -o "$layers" machine "$2/space/root"
cd "$2/space/root"
rm -rf etc/systemd/system/*.wants  # no unit of this machine starts a second time
{MOUNT_SYSTEM}
mount -t tmpfs -o mode=1777 tmp tmp
if [ "$6" = /sys/fs/cgroup ]; then
    mount -t cgroup2 cgroup sys/fs/cgroup
else
    mount -t tmpfs -o mode=0755 cgroups sys/fs/cgroup
    mkdir sys/fs/cgroup/systemd
    mount -t cgroup -o none,name=systemd cgroup sys/fs/cgroup/systemd
fi
touch run/docker.sock
mount --bind "$5" run/docker.sock
{START_SYSTEMD} --unit=basic.target
' boot "$@" "$tree"
"""


def why_machine_cannot_run() -> str:
    """Return why such a machine cannot run here; empty if it can."""
    if os.geteuid() != 0 or not _SYSTEMD.exists():
        return "needs root, and systemd's own files"
    if INTERPRETER.parts[1] in ("home", "root"):
        return f"units see no home directory, and so not {INTERPRETER}"
    return ""


class Machine:
    """A machine with the bridge in ``/opt/vault-bridge`` and an engine's socket.

    Args:
        folder: For its files; created here.
        socket: The engine's socket, mounted as ``/run/docker.sock``.
        files: The contents of more files, by their paths in the machine.
    """

    def __init__(self, folder: Path, socket: str, files: Mapping[str, str]) -> None:
        (folder / "space").mkdir(parents=True)
        pack_bridge(folder / "bridge.tar")
        environment = f"home = {INTERPRETER.parent}\ninclude-system-site-packages = false\n"
        own = {
            "/etc/fstab": "",
            "/etc/systemd/system/docker.socket": "",  # this machine's own may want the same place
            f"{HOME}/pyvenv.cfg": environment,
        }
        for path, text in {**own, **files}.items():
            file = folder / "files" / path.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        self._cgroup = Cgroup()
        where = [self._cgroup.name, str(folder), str(HOME), str(INTERPRETER), socket]
        command = ["sh", "-euc", _BOOT, "boot", *where]
        self._server = Server(command, folder / "log", {"PATH": PATH})
        self._server.wait_until(self._is_up)

    def run(self, command: str, *, code: int | None = 0) -> str:
        """Run a shell's command as root; return its output.

        Args:
            code: The exit code that is expected; None for any.
        """
        outside = self._server.process.pid
        first = Path(f"/proc/{outside}/task/{outside}/children").read_text().strip()
        enter = ["nsenter", f"--target={first or 0}", "--all", "sh", "-euc", command]
        result = subprocess.run(enter, capture_output=True, text=True, check=False, timeout=300)
        assert code is None or result.returncode == code, (command, result.stdout, result.stderr)
        return result.stdout.strip()

    def _is_up(self) -> bool:
        # Units of this machine may fail there, which only makes it `degraded`.
        return self.run("systemctl is-system-running", code=None) in ("running", "degraded")

    def close(self) -> None:
        """Cut its power, and remove its cgroup."""
        self._server.kill()
        self._cgroup.close()

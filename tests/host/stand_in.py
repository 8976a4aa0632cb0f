"""A stand-in for an ordinary host: systemd is process 1, cgroups are v2, and it can reboot.

Its disk is a throw-away overlay of this machine's root, so it has the same packages and this
checkout. It has no network. None of this machine's enabled units is enabled there.
"""

import hashlib
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from tests.support.isolation import PATH, Cgroup
from tests.support.lab import ROOT
from tests.support.machine import MOUNT_SYSTEM, START_SYSTEMD
from tests.support.processes import DIES_WITH_PARENT, Server

_DISK = """\
space=$1 checkout=$2 ready=$3
mount -t tmpfs disk "$space"
cd "$space"
mkdir root changes work checkout-changes checkout-work
mount -t overlay -o "lowerdir=/,upperdir=$space/changes,workdir=$space/work" disk root
cd root
rm -rf etc/systemd/system/*.wants etc/apt/sources.list etc/apt/sources.list.d/*
for link in etc/rc?.d/S*; do
    [ ! -L "$link" ] || mv "$link" "${link%/*}/K${link##*/S}"
done
rm -f usr/sbin/policy-rc.d  # images for containers have one, and hosts do not
: >etc/fstab
# These units would change the kernel, which is this machine's.
for unit in systemd-binfmt systemd-modules-load systemd-sysctl systemd-random-seed modprobe@; do
    ln -sf /dev/null "etc/systemd/system/$unit.service"
done
mkdir -p tmp "./$checkout" etc/tmpfiles.d
: >etc/tmpfiles.d/tmp.conf  # else a boot empties /tmp, where the checkout may be
layers="lowerdir=$checkout,upperdir=$space/checkout-changes,workdir=$space/checkout-work"
mount -t overlay -o "$layers" checkout "./$checkout"
touch "$ready"
exec sleep infinity
"""

_BOOT = f"""\
mkdir "$1"
echo $$ >"$1/cgroup.procs"
exec unshare --net --mount --uts --ipc --pid --cgroup --fork --kill-child=SIGKILL sh -euc '
cd "$1"
{MOUNT_SYSTEM}
mount --bind proc/sys/net proc/sys/net
mount -o remount,bind,rw proc/sys/net
mount -t cgroup2 cgroup sys/fs/cgroup
{START_SYSTEMD} --unit=multi-user.target
' boot "$2"
"""

_ENTER = 'echo $$ >"$1/cgroup.procs"; shift; exec "$@"'

_PROCESSES = r"""
for process in /proc/[0-9]*; do
    group=$(sed -n 's/^0:://p' $process/cgroup 2>/dev/null) || continue
    [ "$group" = /shell ] || echo "${process#/proc/} $(cat $process/comm) $group"
done
"""

_FILES = "/etc/docker /etc/containerd /opt /run/docker /run/containerd /root/.docker"


def unified_cgroups() -> Path | None:
    """Return where this machine has mounted cgroups v2."""
    for tree in (Path("/sys/fs/cgroup"), Path("/sys/fs/cgroup/unified")):
        if (tree / "cgroup.controllers").exists():
            return tree
    return None


@dataclass(frozen=True)
class State:
    """The parts of a host that a command must leave as they are, each as a set of lines."""

    processes: set[str]
    cgroups: set[str]
    containers: set[str]
    enabled_units: set[str]
    listeners: set[str]
    engine_files: set[str]


class StandInHost:
    """A booted host.

    Args:
        folder: For its disk and logs; created here.
    """

    def __init__(self, folder: Path) -> None:
        space, ready = folder / "disk", folder / "disk-is-ready"
        space.mkdir(parents=True)
        self._folder = folder
        self._root = space / "root"
        command = ["unshare", "--mount", "sh", "-euc", _DISK, "disk", str(space), str(ROOT)]
        self._disk = Server([*command, str(ready)], folder / "disk.log", {"PATH": PATH})
        self._disk.wait_until(ready.exists)
        self._boot()

    def _boot(self) -> None:
        self._cgroup = Cgroup()
        self._group = Path(f"{unified_cgroups()}/{self._cgroup.name}")
        on_the_disk = ("nsenter", f"--target={self._disk.process.pid}", "--mount")
        command = [*on_the_disk, "sh", "-euc", _BOOT, "boot", str(self._group), str(self._root)]
        self._system = Server(command, self._folder / "boot.log", {"PATH": PATH})
        self._system.wait_until((self._group / "init.scope").exists)
        (self._group / "shell").mkdir()
        self._system.wait_until(self._is_up)

    def _is_up(self) -> bool:
        return self.run("systemctl is-system-running", code=None) in ("running", "degraded")

    def _cut_power(self) -> None:
        self._system.kill()
        self._cgroup.close()

    def reboot(self) -> None:
        """Cut its power, and boot it from the same disk."""
        self._cut_power()
        self._boot()

    def close(self) -> None:
        """Remove it with its disk."""
        self._cut_power()
        self._disk.kill()

    def run(self, script: str, *, code: int | None = 0, **environ: str) -> str:
        """Run a script as root, in the checkout; return its stdout and stderr.

        Args:
            code: The exit code that is expected; None for any.
        """
        outside = self._system.process.pid
        systemd = Path(f"/proc/{outside}/task/{outside}/children").read_text().strip()
        command = [
            *DIES_WITH_PARENT,
            *("sh", "-euc", _ENTER, "enter", str(self._group / "shell")),
            *("nsenter", f"--target={systemd}", "--all"),
            *("sh", "-euc", f"cd {shlex.quote(str(ROOT))}\n{script}"),
        ]
        path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
        result = subprocess.run(
            command,
            env={"PATH": path, "HOME": "/root", "LANG": "C.UTF-8", **environ},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        assert code is None or result.returncode == code, f"{script}\n{result.stdout}"
        return result.stdout.strip()

    def lines(self, script: str) -> set[str]:
        """Run a script; return the lines of its output."""
        return set(self.run(script).splitlines())

    def file(self, path: str) -> Path:
        """Return where the tests see one of its files."""
        return Path(f"/proc/{self._disk.process.pid}/root{self._root}{path}")

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        """Write one of its files."""
        file = self.file(path)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(mode)

    def take_away(self, packages: Iterable[str]) -> None:
        """Purge packages, and offer them in a repository on its disk, as its only source."""
        names = list(packages)
        repository = self._folder / "packages"
        repository.mkdir()
        # The mirror may have newer versions by now, which need newer versions of other packages.
        plan = _apt("--simulate", "install", "--reinstall", "--no-install-recommends", *names)
        _apt("download", *re.findall(r"^Inst (\S+)", plan, re.MULTILINE), cwd=repository)
        entries = [_index_entry(file) for file in repository.glob("*.deb")]
        (repository / "Packages").write_text("\n".join(entries))
        shutil.copytree(repository, self.file("/srv/packages"))
        self.write("/etc/apt/sources.list", "deb [trusted=yes] file:/srv/packages ./\n")
        self.run(f"dpkg --purge {' '.join(names)}", DEBIAN_FRONTEND="noninteractive")

    def packages(self) -> set[str]:
        """Return the names of the installed packages."""
        return self.lines(
            "dpkg-query -Wf '${db:Status-Status} ${Package}\\n' | sed -n 's/^installed //p'"
        )

    def enabled_units(self) -> set[str]:
        """Return the units and the init scripts that start at boot."""
        units = "systemctl list-unit-files --state=enabled --no-legend | cut -d' ' -f1"
        return self.lines(f"{units}; find /etc/rc?.d -name 'S*'")

    def listeners(self) -> set[str]:
        """Return the addresses at which something listens for TCP or UDP."""
        return self.lines("ss --listening --tcp --udp --numeric --no-header | awk '{print $1, $5}'")

    def state(self) -> State:
        """Read its state. Its own Docker engine must run."""
        inspect = "docker inspect --format '{{.Id}} {{.State.Pid}} {{.State.StartedAt}}'"
        return State(
            processes=self.lines(_PROCESSES),
            cgroups=self.lines("find /sys/fs/cgroup -type d"),
            containers=self.lines(f"docker ps --all --quiet | xargs {inspect}"),
            enabled_units=self.enabled_units(),
            listeners=self.listeners(),
            engine_files=self.lines(f"find {_FILES} -maxdepth 3 2>/dev/null || true"),
        )


def _apt(*arguments: str, cwd: Path = ROOT) -> str:
    command = ["apt-get", "-qq", "-o", "APT::Sandbox::User=root", *arguments]
    return subprocess.check_output(command, cwd=cwd, text=True)


def _index_entry(package: Path) -> str:
    fields = subprocess.check_output(["dpkg-deb", "--field", package], text=True)
    content = package.read_bytes()
    digest = hashlib.sha256(content).hexdigest()
    return f"{fields}Filename: {package.name}\nSize: {len(content)}\nSHA256: {digest}\n"

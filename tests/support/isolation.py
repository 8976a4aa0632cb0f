"""Keeps the private servers and their clients apart from the host's own.

The host may run systemd, a Docker engine, Vault or PostgreSQL, and its user's shell may point at
those of production. Nothing here reads their files, sockets or variables, or changes their cgroups.
"""

import os
import subprocess
import uuid
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.support.processes import RARELY_COLLECTED, Server

PATH = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
"""Where servers are found. After ``su``, root lacks the last two."""

_CLIENT_SETTINGS = ("VAULT_", "BAO_", "PG")
_DOCKER_SETTINGS = ("DOCKER_", "BUILDKIT_", "BUILDX_", "COMPOSE_")
_PRIVATE_ADDRESSES = "localhost,127.0.0.1,::1,10.123.0.1"
_DOCKER_CONFIG = Path(__file__).parents[2] / "build/docker"
"""Replaces ``~/.docker``, which has the user's contexts, logins and proxies."""

_REMOVE_CGROUP = """\
read -r _
for attempt in $(seq 600); do
    gone=yes
    for group in /sys/fs/cgroup/"$1" /sys/fs/cgroup/*/"$1"; do
        [ ! -d "$group" ] || find "$group" -depth -type d -exec rmdir {} + || gone=""
    done
    [ -z "$gone" ] || exit 0
    sleep 0.1
done
"""

_ENTER_CGROUP = """\
name=$1; shift
[ -e /sys/fs/cgroup/cgroup.controllers ] || exec "$@"
mkdir "/sys/fs/cgroup/$name"
echo $$ >"/sys/fs/cgroup/$name/cgroup.procs"
exec unshare --cgroup sh -euc '
umount --lazy /sys/fs/cgroup
mount -t cgroup2 cgroup /sys/fs/cgroup
mkdir /sys/fs/cgroup/engine
echo $$ >/sys/fs/cgroup/engine/cgroup.procs
exec "$@"
' cgroup "$@"
"""
"""With cgroups v2, makes the engine's cgroup the root of all that it sees.

runc turns on every controller from the root downwards, which must not be the host's root. The
engine moves one level down, since a cgroup with controllers for its children holds no process.
"""

_HIDE_THE_HOST = """\
resolver=$(readlink -m /etc/resolv.conf)
for folder in /run /etc/docker /etc/containerd /etc/cdi /etc/nri /sys/kernel/security; do
    [ ! -d "$folder" ] || mount -t tmpfs -o mode=0755 private "$folder"
done
case $resolver in /run/*) mkdir -p "${resolver%/*}"; : >"$resolver" ;; esac
echo "nameserver 10.123.0.254" >/run/private-resolv.conf
[ ! -e "$resolver" ] || mount --bind /run/private-resolv.conf "$resolver"
"""
"""``/run`` has the sockets of the host's containerd, plugins, systemd and firewalld. An engine that
sees ``/sys/kernel/security`` loads a profile into the host's AppArmor.
"""

_START_CONTAINERD = """\
data=$1; shift
mkdir -p "$data" /run/containerd
cat >/run/containerd/config.toml <<TOML
version = 2
root = "$data/containerd"
disabled_plugins = ["io.containerd.grpc.v1.cri"]
[debug]
level = "warn"
[plugins."io.containerd.internal.v1.opt"]
path = "$data/opt"
[plugins."io.containerd.gc.v1.scheduler"]
pause_threshold = 0.0
TOML
containerd --config /run/containerd/config.toml &
until [ -S /run/containerd/containerd.sock ]; do
    kill -0 $! 2>/dev/null || exit 1
    sleep 0.02
done
echo '{}' >/run/daemon.json
exec "$@"
"""
"""Starts a containerd whose garbage collector is not scheduled by duration, and then the engine.

By default containerd plans its next collection fifty times as late as the latest one took. At a
fifth of a millisecond, it checks a hundred times a second whether one is due.
"""


def forget_host_settings(*, keep_docker: bool = False) -> None:
    """Remove the variables that would steer the clients of this process and of its children.

    A proxy stays for downloads, but gets no request for a private server.

    Args:
        keep_docker: Whether the user has asked for their own engine, and so for its settings.
    """
    prefixes = _CLIENT_SETTINGS if keep_docker else _CLIENT_SETTINGS + _DOCKER_SETTINGS
    for name in list(os.environ):
        if name.startswith(prefixes):
            del os.environ[name]
    if not keep_docker:
        os.environ["DOCKER_CONFIG"] = str(_DOCKER_CONFIG)
    exceptions = os.environ.get("no_proxy") or os.environ.get("NO_PROXY")
    if exceptions != "*":
        exceptions = f"{exceptions},{_PRIVATE_ADDRESSES}" if exceptions else _PRIVATE_ADDRESSES
    os.environ["no_proxy"] = os.environ["NO_PROXY"] = exceptions


class Cgroup:
    """A name for a cgroup at the top of any hierarchy, which is removed when we are gone.

    A small process does that, as for a ``RunDirectory``.
    """

    def __init__(self) -> None:
        self.name = f"vault-bridge-{uuid.uuid4().hex[:12]}"
        self._janitor = subprocess.Popen(
            ["sh", "-c", _REMOVE_CGROUP, "janitor", self.name],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )

    def close(self) -> None:
        """Remove it, as soon as its processes have exited."""
        assert self._janitor.stdin
        self._janitor.stdin.close()
        self._janitor.wait()


class EngineServer(Server):
    """A dockerd and its containerd, in namespaces and a cgroup of their own.

    Args:
        dockerd: Its command, with the options that are not about isolation.
        data: For its images, containers and swarm; created if absent.
        prepare: A command prefix that sets up the network, within the new namespaces.
        within: A command prefix that enters the namespaces from which the new ones are made.
        engine: Tree of another engine's packages; the installed one if absent.
    """

    def __init__(
        self,
        dockerd: Sequence[str],
        log: Path,
        environ: Mapping[str, str],
        *,
        data: Path,
        prepare: Sequence[str],
        within: Sequence[str] = (),
        engine: Path | None = None,
    ) -> None:
        self._cgroup = Cgroup()
        path = f"{engine}/usr/sbin:{engine}/usr/bin:{PATH}" if engine else PATH
        namespaces = ("--net", "--mount", "--uts", "--ipc", "--pid", "--mount-proc")
        command = [
            *within,
            *("unshare", *namespaces, "--fork", "--kill-child=SIGKILL"),
            *("sh", "-euc", _ENTER_CGROUP, "cgroup", self._cgroup.name),
            *prepare,
            *("sh", "-euc", _HIDE_THE_HOST + _START_CONTAINERD, "engine", str(data)),
            *dockerd,
            *("--config-file=/run/daemon.json", "--containerd=/run/containerd/containerd.sock"),
            f"--data-root={data}/root",
            # systemd would read the engine's process ids as the host's, and move those processes.
            "--exec-opt=native.cgroupdriver=cgroupfs",
            f"--cgroup-parent=/{self._cgroup.name}",
            *("--shutdown-timeout=1", "--log-level=warn"),
        ]
        super().__init__(command, log, {"PATH": path, **RARELY_COLLECTED, **environ})
        self.name = "The Docker engine"

    def kill(self) -> None:
        """Kill it with all its containers, and remove their cgroups."""
        super().kill()
        self._cgroup.close()

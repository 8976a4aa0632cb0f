#!/bin/sh
# Exits with 0 if this process may start a private Docker engine, and otherwise prints why not.
# Root in an ordinary container may not. This needs no package, and leaves nothing behind.

cannot() {
	echo "a private Docker engine needs $1"
	exit 1
}

[ "$(uname)" = Linux ] || cannot "Linux"
[ "$(id -u)" = 0 ] || cannot "root"

capabilities=0x$(sed -n 's/^CapEff:[[:space:]]*//p' /proc/self/status)
NET_ADMIN=12 SYS_ADMIN=21
for bit in $NET_ADMIN $SYS_ADMIN; do
	[ $((capabilities >> bit & 1)) = 1 ] ||
		cannot "CAP_SYS_ADMIN and CAP_NET_ADMIN, which root lacks in an ordinary container"
done

# Seccomp or AppArmor may forbid what the capabilities allow.
if command -v unshare >/dev/null; then
	unshare --net --mount --uts --ipc --pid --mount-proc --fork true 2>/dev/null ||
		cannot "namespaces and mounts of its own, which this container forbids"
fi

# Under cgroups v1, systemd makes the top folder read-only, but not the hierarchies in it.
[ -w /sys/fs/cgroup/cgroup.procs ] || [ -w /sys/fs/cgroup/devices ] ||
	cannot "cgroups of its own, and /sys/fs/cgroup is read-only"

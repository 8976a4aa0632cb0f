#!/bin/busybox sh
# The first process of a machine. The kernel's command line sets $name and the three addresses.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin:/applets
export DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1 # there is no registry
export GOGC=400                              # garbage collection is costly under emulation

mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs tmpfs /run
mkdir /dev/pts /dev/shm
mount -t devpts devpts /dev/pts
mount --make-rshared /
modprobe -a virtio_net overlay br_netfilter veth vxlan ip_vs ip_vs_rr xt_ipvs

hostname "$name"
ip link set lo up
ip address add "$outer_address/24" dev eth0
ip link set eth0 up
ip route add default via "$gateway"
ip address add "$swarm_address/24" dev eth1
ip link set eth1 up

# dockerd would start containerd itself, but waits too briefly for it on a machine this slow.
containerd --log-level warn --config /etc/containerd.toml &
until [ -S /run/containerd/containerd.sock ]; do sleep 1; done
dockerd --containerd /run/containerd/containerd.sock --log-level warn \
	--host tcp://0.0.0.0:2375 --tls=false &

# An image that was imported a moment before a power cut must still be whole after it.
while sleep 2; do sync; done

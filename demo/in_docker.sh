#!/bin/sh
# Runs the demo in one throw-away container. The checkout is copied in, so nothing is mounted.
set -eu

base=${DEMO_BASE:-python:3.15-slim-bookworm}

refuse() {
	echo "$1" >&2
	exit 2
}

# With cgroups v2, a cgroup passes controllers on only while it holds no process itself.
pass_on_controllers() {
	top=/sys/fs/cgroup
	[ -e $top/cgroup.controllers ] || return 0
	mkdir $top/demo
	echo 1 >$top/demo/cgroup.procs
	echo $$ >$top/demo/cgroup.procs
	read -r controllers <$top/cgroup.controllers || true
	for controller in $controllers; do
		echo "+$controller" >$top/cgroup.subtree_control || true
	done
}

if [ "${1:-}" = inside ]; then
	pass_on_controllers
	echo "Installing make in the container ..."
	export DEBIAN_FRONTEND=noninteractive
	apt-get -qq update
	apt-get -qq install --yes --no-install-recommends make >/dev/null
	exec make demo
fi

command -v docker >/dev/null || refuse "This needs the docker command: install Docker."
security=$(docker info --format '{{.SecurityOptions}}') && docker version >/dev/null ||
	refuse "No Docker engine answers. Start it, or run: sudo make demo-in-docker"
case $security in *rootless*)
	refuse "A rootless engine cannot run a swarm. Use one that runs as root, or run: sudo make demo" ;;
esac

echo "The demo runs in one PRIVILEGED container of $base, which is removed afterwards."
echo "It starts its own engine there. Nothing of this machine is mounted, and your engine joins no swarm."
# The variable keeps the tar of macOS from adding files of its own.
COPYFILE_DISABLE=1 tar -cf - --exclude __pycache__ \
	Makefile LICENSE ./*.md ./*.toml ./*.py bridge compose config demo docs requirements tests |
	docker run --rm --interactive --init --privileged --cgroupns private --userns host \
		--env TINI_KILL_PROCESS_GROUP=1 --env LANG=C.UTF-8 --workdir /srv/demo "$base" \
		sh -c 'tar -xf - --no-same-owner && chmod -R a+rX . && exec sh demo/in_docker.sh inside'

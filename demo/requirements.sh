#!/bin/sh
# Checks what the demo needs, before anything is installed.
set -eu

refuse() {
	printf '%s\n' "$@" >&2
	exit 2
}

[ "$(uname)" = Linux ] || refuse \
	"The demo runs the bridge, which needs Linux. In a virtual machine with Debian or Ubuntu, clone this again and run:" \
	"  sudo make demo" \
	"Or, with a Docker engine that runs privileged Linux containers:" \
	"  make demo-in-docker"

if [ -z "${DOCKER_HOST:-}" ]; then
	obstacle=$(sh tests/support/engine_probe.sh) || refuse \
		"The demo cannot run here: $obstacle. Nothing was installed. Run one of:" \
		"  make demo-in-docker                                  # on a machine with Docker" \
		"  sudo make demo                                       # on Linux, outside a container" \
		"  DOCKER_HOST=unix:///var/run/docker.sock make demo    # on your own swarm manager"
	exit 0
fi

command -v docker >/dev/null || refuse "The demo needs the docker command: install it."
docker version >/dev/null ||
	refuse "No engine answers at $DOCKER_HOST. Correct DOCKER_HOST, or unset it and run: sudo make demo"
[ "$(docker info --format '{{.Swarm.ControlAvailable}}')" = true ] ||
	refuse "$DOCKER_HOST is not a swarm manager. Name a manager, or on a test machine run: docker swarm init"

#!/bin/sh
# Checks what the demo needs, before anything is installed.
set -eu

refuse() {
	printf '%s\n' "$@" >&2
	exit 2
}

[ "$(uname)" = Linux ] || refuse \
	"The demo runs the bridge, which needs Linux. In a virtual machine with Debian or Ubuntu, clone this again and run:" \
	"  sudo make demo"

if [ -z "${DOCKER_HOST:-}" ]; then
	[ "$(id -u)" = 0 ] || refuse \
		"The demo starts a private Docker engine, which needs root. Run one of:" \
		"  sudo make demo" \
		"  DOCKER_HOST=unix:///var/run/docker.sock make demo    # on your own swarm manager"
	exit 0
fi

command -v docker >/dev/null || refuse "The demo needs the docker command: install it."
docker version >/dev/null ||
	refuse "No engine answers at $DOCKER_HOST. Correct DOCKER_HOST, or unset it and run: sudo make demo"
[ "$(docker info --format '{{.Swarm.ControlAvailable}}')" = true ] ||
	refuse "$DOCKER_HOST is not a swarm manager. Name a manager, or on a test machine run: docker swarm init"

#!/bin/sh
# install.sh: builds the image, and puts its launcher into the PATH, so that `vault-bridge init` can run.
# install.sh IMAGE: installs the launcher of an image that is built already, or in a registry.
# install.sh --check: only checks that this machine suits it, before the image is built.
set -eu
image=${1:-}
folder=/etc/vault-bridge
launcher=$folder/vault-bridge
link=/usr/local/bin/vault-bridge

fail() { echo "Error: $1" >&2; exit 2; }
command -v docker >/dev/null || fail "docker is not in the PATH: run this on a swarm manager"
is_snap() {
  case $(command -v docker) in /snap/* | */snapd/snap/*) return 0 ;; esac
  case $(docker info --format '{{.DockerRootDir}}' 2>/dev/null) in /var/snap/*) return 0 ;; esac
  return 1
}
! is_snap || fail "this Docker is the snap, which refuses \`no-new-privileges\` and files outside \$HOME, such as $folder.
The bridge needs both. Use a manager with Docker from the package docker.io or docker-ce.
Removing the snap deletes this node's containers, volumes and swarm state, so add such a manager first."
[ "$(id -u)" = 0 ] || fail "this writes $launcher and $link: run it as root"
if [ -e "$link" ] && [ "$(readlink -f "$link")" != "$(readlink -f "$launcher")" ]; then
  fail "$link belongs to another installation: use that one, or remove it and repeat this"
fi
[ "$image" != --check ] || exit 0

if [ -z "$image" ]; then
  here=$(dirname "$0")
  image=vault-swarm-bridge:$(sed -n 's/^__version__ = "\(.*\)"/\1/p' "$here/../bridge/__init__.py")
  sh "$here/build.sh" "$image"
fi

if [ -e "$launcher" ] && [ -e "$folder/bridge.yml" ]; then
  # Only this launcher knows the stack's name. `deploy` updates it together with the bridge.
  ln -sf "$launcher" "$link"
  echo "The bridge is set up already. To run it on this image: vault-bridge deploy --image $image"
  exit
fi

script=$(docker run --rm --network none --no-healthcheck --log-driver none \
  --entrypoint /opt/vault-bridge/bin/python "$image" -m bridge.sidecar.first_launcher "$folder" "$image")
mkdir -p "$folder" "$(dirname "$link")"
printf '%s\n' "$script" >"$launcher"
chmod 755 "$launcher"
ln -sf "$launcher" "$link"
if [ -e "$folder/bridge.yaml" ]; then
  echo "Installed $link. Next: vault-bridge init --existing --write-stack"
else
  echo "Installed $link. Next: vault-bridge init --apply --docker-secrets"
fi

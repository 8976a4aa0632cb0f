#!/bin/sh
# build.sh IMAGE [OPTION...]: `docker build` of this clone, with its version, commit and base in the labels.
# BASE names another base. WHEELS names a folder with wheels that replace the package index.
set -eu
image=$1
shift
clone=$(cd "$(dirname "$0")/.." && pwd)
base=${BASE:-python:3.15-slim}

is_here() { docker image inspect "$1" >/dev/null 2>&1; }
if ! is_here "$base" && ! docker pull "$base"; then
  echo "Cannot pull $base. Name another base in the variable BASE, as NAME[@sha256:...]." >&2
  exit 2
fi
# An image has a digest for each repository that it is known in, and none if it was only loaded.
for known in $(docker image inspect --format '{{range .RepoDigests}}{{println .}}{{end}}' "$base"); do
  case $base in *@*) break ;; esac
  ! is_here "$base@${known#*@}" || base=$base@${known#*@}
done

revision=unknown
if [ -e "$clone/.git" ]; then  # else git would name the commit of a repository around an archive
  revision=$(git -C "$clone" describe --always --dirty --abbrev=40 --exclude='*' 2>/dev/null || echo unknown)
fi

if [ -n "${WHEELS:-}" ]; then
  mkdir -p "$clone/build/image/wheels"
  cp "$WHEELS"/*.whl "$clone/build/image/wheels"
  set -- --build-arg PIP_NO_INDEX=1 "$@"
fi

docker build --pull=false "$@" ${PIP_INDEX_URL:+--build-arg PIP_INDEX_URL} --build-arg "BASE=$base" \
  --build-arg "VERSION=${image##*:}" --build-arg "REVISION=$revision" --tag "$image" "$clone"

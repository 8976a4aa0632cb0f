#!/bin/sh
# release.sh IMAGE VERSION BUILT TOOLS FOLDER: fills FOLDER with the files of a release, and their checksums.
# BUILT has the bill of materials of IMAGE. TOOLS is an environment with requirements/image.txt.
set -eu
image=$1 version=$2 built=$3 tools=$4 folder=$5

# An image that cannot start is no release.
docker run --rm --network none "$image" --version

rm -rf "$folder"
"$tools/bin/python" -m hatchling build --target sdist --target wheel --directory "$folder" >/dev/null

name=$folder/vault-swarm-bridge-$version-$(docker image inspect --format '{{.Architecture}}' "$image")
docker save "$image" >"$name.image.tar"
gzip --no-name "$name.image.tar"
cp "$built/sbom.cdx.json" "$name.cdx.json"

cd "$folder"
sha256sum vault* >SHA256SUMS
cat SHA256SUMS

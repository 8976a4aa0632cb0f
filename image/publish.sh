#!/bin/sh
# publish.sh REPOSITORY VERSION FOLDER BUILT...: pushes the images of all architectures as REPOSITORY:VERSION.
# Each of BUILT is the result of `make release` on one architecture. The new FOLDER gets all their files,
# image.txt with the image's name and digest, and the checksums of these.
set -eu
repository=$1 version=$2 folder=$3
shift 3

mkdir "$folder"
for built in "$@"; do
	(cd "$built" && sha256sum --check --strict SHA256SUMS)
	# Each has the wheel and the source archive, which do not depend on the architecture.
	cp "$built"/vault* "$folder"
done

set --
for archive in "$folder/vault-swarm-bridge-$version"-*.image.tar.gz; do
	docker load --input "$archive"
	architecture=$(docker image inspect --format '{{.Architecture}}' "vault-swarm-bridge:$version")
	docker tag "vault-swarm-bridge:$version" "$repository:$version-$architecture"
	docker push "$repository:$version-$architecture"
	set -- "$@" "$repository:$version-$architecture"
done
docker buildx imagetools create --tag "$repository:$version" "$@"
digest=$(docker buildx imagetools inspect --format '{{json .Manifest.Digest}}' "$repository:$version")

cd "$folder"
echo "$repository:$version@$digest" | tr -d '"' >image.txt
sha256sum image.txt vault* >SHA256SUMS

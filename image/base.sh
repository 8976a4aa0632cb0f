#!/bin/sh
# base.sh IMAGE: prints the image's name with its digest. A tag is pulled to find the current one.
set -eu
case $1 in *?@sha256:*) echo "$1"; exit ;; esac
echo "Pulling $1 ..." >&2
digest=$(docker pull "$1" | sed -n 's/^Digest: //p')
[ -n "$digest" ] || { echo "Cannot pull $1. Name another base: make image BASE=NAME[@sha256:...]" >&2; exit 2; }
echo "$1@$digest"

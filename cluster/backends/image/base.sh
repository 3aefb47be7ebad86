#!/bin/sh
# Build the base images from Debian's packages, for machines that reach no image registry (about 20 s each).
# Nodes run Debian 13. Nodes that run a user's image take their tools from Debian 12, whose libraries fit more images.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
for release in trixie bookworm; do
    image=debian:$release-slim
    if docker image inspect "$image" >/dev/null 2>&1; then
        echo "$image is there already"
        continue
    fi
    if ! command -v mmdebstrap >/dev/null; then
        echo "base.sh: mmdebstrap is not installed; on Debian: apt-get install mmdebstrap" >&2
        exit 1
    fi
    mmdebstrap --variant=minbase --include=python3,iproute2,iptables,procps,e2fsprogs,mount,libfaketime \
        "$release" "$folder/$release.tar"
    docker import "$folder/$release.tar" "$image"
done

#!/bin/sh
# Unpacks a current Docker engine, its command, buildx and a registry into a folder: current-engine.sh FOLDER
# They come from a later Debian than this machine's. Nothing is installed; `stand-in.sh start current` runs them.
# runc and catatonit stay this machine's, because the later ones need a newer C library.
set -eu
suite=forky
packages="docker.io docker-cli containerd docker-buildx docker-registry"
folder=${1:?usage: $0 FOLDER}
[ ! -e "$folder/complete" ] || exit 0
mkdir -p "$folder/apt/lists/partial" "$folder/apt/cache" "$folder/bin" "$folder/plugins"
folder=$(realpath "$folder")
cd "$folder/apt"

# shellcheck disable=SC2016,SC1091
mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE)' |
    awk -v own="$(. /etc/os-release && echo "$VERSION_CODENAME")" '$2 == own && /\/debian\/ / { print $1; exit }')
[ -n "$mirror" ] || { echo "$0: apt's sources name no mirror of Debian" >&2; exit 1; }
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >sources.list
set -- -qq -o Dir::Etc::sourcelist="$PWD/sources.list" -o Dir::Etc::sourceparts=- -o Dir::State::lists="$PWD/lists" \
    -o Dir::Cache="$PWD/cache" -o Dir::State::status=/dev/null -o Acquire::Languages=none -o Acquire::Retries=3 \
    -o APT::Sandbox::User="$(id -un)"
apt-get "$@" update --error-on=any
# shellcheck disable=SC2086
apt-get "$@" download $packages
for package in *.deb; do dpkg-deb --extract "$package" "$folder/debian"; done

cd "$folder"
rm -rf apt
for program in docker dockerd docker-proxy docker-registry containerd containerd-shim-runc-v2; do
    ln -sf "$(find "$folder/debian/usr" -type f -name "$program" -path '*bin/*')" "bin/$program"
done
ln -sf "$folder/debian/usr/libexec/docker/cli-plugins/docker-buildx" plugins/
bin/dockerd --version
touch complete

#!/bin/sh
# Installs hiqlite from crates.io into bin/.
set -eu
cd "$(dirname "$0")"
version=0.15.3
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The feature "server" embeds two templates from the folder above the crate, and the package lacks them. So build a
# copy with empty ones beside it. Only the subcommands generate-config and generate-proxy-config read them.
cargo info "hiqlite@$version" >/dev/null
set -- "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"hiqlite-$version"
cp -R "$1" "$work/hiqlite"
touch "$work/REFERENCE_CONFIG.toml" "$work/REFERENCE_CONFIG_PROXY.toml"

CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_DEBUG=false \
    cargo install --path "$work/hiqlite" --features server --locked --no-track --force --root .

#!/usr/bin/env bash
# base_images.sh: makes base images for docs/containers/Containerfile without a registry, unless Docker has them already.
# Prints the names of the build image and of the base. The first has this machine's Rust and the crates of Cargo.lock.
# It needs root and mmdebstrap. SUITE and SOURCES are as in release/run_debian.sh.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/../.."
release=${SUITE:-$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)}
base=paxos-tests-base:$release-$(sha256sum <paxos-tests/release/base_images.sh | cut -c 1-12)
build=paxos-tests-build:$({ echo "$release"; rustc -V; cat Cargo.lock; } | sha256sum | cut -c 1-12)
sources=${SOURCES-}
for file in /etc/apt/sources.list /etc/apt/sources.list.d/{debian.sources,ubuntu.sources}; do
    if [[ -z $sources ]] && grep -qE '^(deb|Types)' "$file" 2>/dev/null; then sources=$file; fi
done
scratch=$(mktemp -d)
trap 'rm -rf --one-file-system -- "$scratch"' EXIT

# bootstrap DIR OPTION...: unpacks packages without configuring them, which is enough for a shell and a compiler.
bootstrap() {
    mmdebstrap --variant=extract --aptopt='Acquire::Languages "none"' --include=bash,coreutils,dash,grep,sed "${@:2}" \
        "$release" "$1" - <"$sources"
}
import() { tar -C "$1" -c . | docker import "${@:3}" - "$2"; }
has() { docker image inspect "$1" >/dev/null 2>&1; }

if ! has "$base"; then
    bootstrap "$scratch/base" --include=curl,jq
    import "$scratch/base" "$base"
fi >&2
if ! has "$build"; then
    to=$scratch/build sysroot=$(rustc --print sysroot)
    bootstrap "$to" --include=gcc,libc6-dev,zlib1g
    ln -s gcc "$to/usr/bin/cc"
    install -d -m 1777 "$to/tmp"
    mkdir -p "$to"/{usr/local/bin,cargo/registry}
    cp "$sysroot"/bin/{cargo,rustc} "$to/usr/local/bin"
    cp -a "$sysroot/lib" "$to/usr/local"
    cargo fetch --locked
    cp -a "${CARGO_HOME:-$HOME/.cargo}"/registry/{cache,index} "$to/cargo/registry"
    import "$to" "$build" -c 'ENV PATH=/usr/local/bin:/usr/bin:/bin CARGO_HOME=/cargo CARGO_NET_OFFLINE=true CFLAGS=-O0'
fi >&2
echo "$build $base"

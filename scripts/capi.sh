#!/usr/bin/env bash
# capi.sh [PREFIX]: builds the library for C, and installs it below PREFIX (default: /usr/local), with its header and its data
# for pkg-config. DESTDIR comes before PREFIX, as with make. BUILT names a directory that has libpaxos_c.so already.
# PROFILE=release leaves link-time optimization out, and PROFILE=dev installs a quick build.
set -euo pipefail
if [[ $(uname -s) != Linux ]]; then
    echo "capi.sh needs Linux. Elsewhere run: cargo build --profile lto --package paxos-c" >&2
    exit 2
fi

root=$(dirname "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")")
prefix=$(realpath -ms -- "${1:-/usr/local}")
profile=${PROFILE:-lto}
[[ ${BUILT-} ]] || cargo build --locked --manifest-path "$root/Cargo.toml" --package paxos-c --profile "$profile" >&2
built=${BUILT:-${CARGO_TARGET_DIR:-$root/target}/${profile/#dev/debug}}
version=$(sed -n '0,/^version = /s/^version = "\(.*\)"/\1/p' "$root/Cargo.toml")

to=${DESTDIR-}$prefix
install -D -m 755 -- "$built/libpaxos_c.so" "$to/lib/libpaxos.so.1"
ln -sfn libpaxos.so.1 "$to/lib/libpaxos.so"
install -D -m 644 -- "$root/src/capi/paxos.h" "$to/include/paxos.h"
install -D -m 644 -t "$to/share/doc/libpaxos" -- "$root"/LICENSE-*
mkdir -p -- "$to/lib/pkgconfig"
# The loader searches /usr/lib. It knows /usr/local/lib only after ldconfig, and other places not at all.
rpath=" -Wl,-rpath,\${prefix}/lib"
if [[ $prefix == /usr ]]; then rpath=''; fi
cat >"$to/lib/pkgconfig/paxos.pc" <<END
prefix=$prefix

Name: paxos
Description: Total-order broadcast for a LAN
Version: $version
Cflags: -I\${prefix}/include
Libs: -L\${prefix}/lib -lpaxos$rpath
END

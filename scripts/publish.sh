#!/usr/bin/env bash
# publish.sh [OPTION...]: publishes the crates of the workspace. OPTIONs go to `cargo publish`.
# crates.io takes five new crates at once, and then one every ten minutes. Cargo stops at that limit, and then refuses to
# continue because some crates exist already. So this script waits, and leaves those out. If it fails, run it again.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
log=$(mktemp)
trap 'rm -f -- "$log"' EXIT
# Cargo reports only the first crate that exists, and the registry admits at least one more after each wait.
crates=$(cargo metadata --no-deps --format-version 1 | grep -o '"publish":null' | wc -l)
options=(--workspace --locked --color never "$@") published=0 waits=0

until cargo publish "${options[@]}" 2>&1 | tee "$log"; do
    existing=$(sed -n 's/^error: crate \([^@ ]*\)@[^ ]* already exists.*/\1/p' "$log")
    if [[ $existing ]]; then
        echo "publish.sh: leaving out $existing, which the registry has"
        options+=(--exclude "$existing")
        ((++published < crates)) || break
    elif grep -q 'status 429' "$log" && ((++waits <= crates)); then
        echo "publish.sh: waiting ten minutes for the registry's rate limit"
        sleep 600
    else
        exit 1
    fi
done

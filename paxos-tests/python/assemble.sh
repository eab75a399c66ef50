#!/usr/bin/env bash
# assemble.sh DIR: puts the Python package into DIR, with the extension module of the workspace's dev build (BUILT names
# another directory of cargo's). This saves the second build that pip would make. release/run_packages.sh tests the real installs.
set -euo pipefail
root=$(dirname "$(readlink -f "$0")")/../..
built=${BUILT:-$root/target/debug}
[[ -f $built/libpaxos_python.so ]] || (cd "$root" && cargo build --package paxos-python)
rm -rf -- "${1:?usage: assemble.sh DIR}/paxos"
shopt -s globstar
for file in "$root"/src/python/paxos/{**/*.py,*.pyi,py.typed}; do
    install -D -m 644 -- "$file" "$1/${file#"$root"/src/python/}"
done
install -- "$built/libpaxos_python.so" "$1/paxos/_native.abi3.so"

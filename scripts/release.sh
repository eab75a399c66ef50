#!/usr/bin/env bash
# release.sh DIR: builds an archive of the programs and the manual, and a wheel, for this machine's platform into DIR.
# On Linux, Zig links them against glibc 2.28, whatever this machine has. PROFILE=demo builds without optimization.
set -euo pipefail
mkdir -p "${1:?usage: release.sh DIR}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
profile=${PROFILE:-lto}
target=$(rustc --print host-tuple)
name=paxos-v$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)-$target
export CARGO_TARGET_DIR=$PWD/target/dist

tools=('maturin>=1.9.4,<2') build=(build --target "$target") wheel=(--target "$target")
if [[ $target == *-linux-gnu ]]; then
    tools+=(cargo-zigbuild==0.24.0 ziglang==0.14.1)
    build=(zigbuild --target "$target.2.28")
    wheel+=(--zig --compatibility manylinux_2_28)
fi
python3 -m venv "$CARGO_TARGET_DIR/tools"
PATH=$CARGO_TARGET_DIR/tools/bin:$PATH
pip install --quiet --disable-pip-version-check "${tools[@]}"

cargo "${build[@]}" --locked --profile "$profile" --package paxos --package wire --bins
mkdir -p "$CARGO_TARGET_DIR/$name"
cp "$CARGO_TARGET_DIR/$target/$profile"/{paxos,wire} LICENSE-* "$CARGO_TARGET_DIR/$name"
python3 scripts/manual.py "$CARGO_TARGET_DIR/$name" docs
tar -C "$CARGO_TARGET_DIR" -czf "$out/$name.tar.gz" "$name"

cd src/capi
maturin build --locked --profile "$profile" --out "$out" "${wheel[@]}"

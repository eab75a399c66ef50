#!/usr/bin/env bash
# check.sh: lints the programs of calls/, and runs each load of replicated calls for a moment, to see that it works.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../../lib/build.sh
. "$(dirname "$(readlink -f "$0")")/../../lib/build.sh"
need_programs
cd "$workspace/paxos-tests/bench/peers"
target=$workspace/target/peers
if is_lint_rust rustc; then
    cargo fmt --check
    cargo clippy --workspace --exclude peers --target-dir "$target" -- -D warnings # `peers` needs protoc.
fi
export CARGO_PROFILE_RELEASE_OPT_LEVEL=1 # The figures do not matter.
cargo build --release --workspace --bin member-ours --target-dir "$target"
install -D -t "$target/side" "$PAXOS_BIN" "$target/release/member-ours"
versus() { "$workspace/scripts/versus.sh" "$1" "$target/side" --only "$2" --rounds 1 --millis 20 --plots "$target/side"; }
versus omnipaxos,openraft machine
versus omnipaxos service
versus none stalls,reads,slow-disk,resting

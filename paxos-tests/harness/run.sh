#!/usr/bin/env bash
# run.sh ARGUMENT...: runs the harness, and first builds the programs that are missing. See README.md, or --help.
# ci: plain run --layout nodes --seconds 25
# long: plain run --layout nodes --seconds 300 --seed 2 --unicast --key
# long: plain run --layout mixed --seconds 120 --seed 3 --faults acceptors processes mishaps
# long: plain run --layout nodes --seconds 120 --seed 4 --workload calls --faults acceptors network
# long: plain members 2
# long: plain members 4 --kills
set -euo pipefail
root=$(dirname "$(readlink -f "$0")")/../..
harness=${HARNESS_BIN:-$root/target/debug/harness}
kv=${KV_BIN:-${EXAMPLES:-$root/target/debug/examples}/kv}

build() { (cd "$root" && cargo build --profile test "$@" >&2); }
[[ -x $harness ]] || build -p paxos-tests --bin harness
[[ -x $kv || " $* " != *[\ =]"kv "* ]] || build --example kv
[[ ${1-} == plan || ${1-} == check ]] || "$root/scripts/start.sh" build

# The processes run in the results directory.
PAXOS_BIN=$(readlink -m "${PAXOS_BIN:-${CARGO_TARGET_DIR:-$root/target}/release/paxos}") KV_BIN=$(readlink -m "$kv")
if [[ ${OLD_PAXOS_BIN-} ]]; then OLD_PAXOS_BIN=$(readlink -m "$OLD_PAXOS_BIN"); fi
export PAXOS_BIN KV_BIN LC_ALL=C PATH=$PATH:/usr/sbin:/sbin
exec "$harness" "$@"

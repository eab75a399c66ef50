#!/usr/bin/env bash
# posix.sh [N]: the POSIX version of the system layer, which macOS uses, under the tests of order, loss, failover and power cuts.
# Each client submits N values, by default 2,000. The build goes into target/posix.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
cd "$suite/.."
n=${1:-2000}
fresh_results "${RESULTS:-$suite/results-posix}"

# The simulator would take longer to optimize than to run.
build=(--locked --target-dir target/posix --features posix --config=profile.dev.package.paxos-sim.opt-level=0)
export CARGO_INCREMENTAL=0 CFLAGS=-O0
cargo build "${build[@]}" -p paxos -p paxos-tests --bin paxos --bin harness
# The harness has replicas of its own, so it must be of this build, too.
export PAXOS_BIN=$PWD/target/posix/debug/paxos HARNESS_BIN=$PWD/target/posix/debug/harness

for tool in "bench" "doctor paxos.conf"; do
    # shellcheck disable=SC2086 # a command and its arguments
    if said=$("$PAXOS_BIN" $tool 2>&1) || [[ $said != *"needs Linux"* ]]; then fail "paxos $tool said: $said"; fi
done

# step COMMAND...: a test with results of its own. One that skips itself ends this script with its status.
step() {
    note "$*"
    RESULTS=$RESULTS/$((++steps)) "$BASH" -ec "$*"
}
steps=0
for scenario in "run.sh scripts $n" "run_loss.sh scripts $n 30" "namespaces/run_per_receiver_loss.sh scripts $n 30" "run_kill_leader.sh scripts $n"; do
    step "paxos-tests/$scenario; paxos-tests/check_all.sh"
done
step paxos-tests/namespaces/harness/run.sh run --layout nodes --workload calls --seconds 20 --faults acceptors
step paxos-tests/namespaces/harness/run.sh run --layout nodes --seconds 20 --unicast --key --faults "'power-cut:acceptor|acceptors:200-2000'" network
cargo test "${build[@]}" -p paxos-engine --lib
say "the POSIX version passes the engine's tests and $steps runs of order, loss, failover and power cuts"

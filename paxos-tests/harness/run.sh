#!/usr/bin/env bash
# run.sh ARGUMENT...: builds the current source, and runs the harness. See README.md, or --help.
# ci: plain run --layout nodes --seconds 25
# ci: plain members 1 --kills --short
# long: plain run --layout nodes --seconds 150x --seed 2 --unicast --key
# long: plain run --layout mixed --seconds 90x --seed 3 --faults acceptors processes mishaps
# long: plain run --layout nodes --seconds 90x --seed 4 --workload calls --faults acceptors network
# long: plain members 2x
# long: plain members 2x --kills
# long: plain members 20 --faults --pace 500 --jobs 4
# long: plain members 2 --upgrade --short
# long: plain archives 2x
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/build.sh
. "$(dirname "$(readlink -f "$0")")/../lib/build.sh"
harness=${HARNESS_BIN:-$workspace/target/debug/harness}
# The processes run in the results directory.
KV_BIN=$(readlink -m "${KV_BIN:-${EXAMPLES:-$workspace/target/debug/examples}/kv}")
if [[ " $* " == *[\ =]"kv "* ]]; then need_programs "$harness" "$KV_BIN"; else need_programs "$harness"; fi
if [[ ${1-} == members && ${LAST_PAXOS_BIN-} ]]; then export OLD_PAXOS_BIN=$LAST_PAXOS_BIN; fi
if [[ ${OLD_PAXOS_BIN-} ]]; then OLD_PAXOS_BIN=$(readlink -m "$OLD_PAXOS_BIN"); fi
export KV_BIN LC_ALL=C PATH=$PATH:/usr/sbin:/sbin
exec "$harness" "$@"

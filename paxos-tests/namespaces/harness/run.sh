#!/usr/bin/env bash
# run.sh ARGUMENT...: builds the current source, and runs the harness. See README.md, or --help.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../../lib/build.sh
. "$(dirname "$(readlink -f "$0")")/../../lib/build.sh"
harness=${HARNESS_BIN:-$workspace/target/debug/harness}
# The processes run in the results directory.
KV_BIN=$(readlink -m "${KV_BIN:-${EXAMPLES:-$workspace/target/debug/examples}/kv}")
if [[ " $* " == *[\ =]"kv "* ]]; then need_programs "$harness" "$KV_BIN"; else need_programs "$harness"; fi
if [[ ${OLD_PAXOS_BIN-} ]]; then OLD_PAXOS_BIN=$(readlink -m "$OLD_PAXOS_BIN"); fi
export KV_BIN LC_ALL=C PATH=$PATH:/usr/sbin:/sbin
exec "$harness" "$@"

#!/usr/bin/env bash
# run.sh TEST...: tests the gateway with real processes. A TEST is a module in this directory, or one of its tests, such as
# test_requests.Producers. PAXOS_BIN names the program. The page's screenshots go to RESULTS, if that is set.
# `run.sh bench [crowd | PROGRAM]` runs the benchmarks that bench.py describes, on the disk of TMPDIR.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../../lib/run.sh
. "$here/../../lib/run.sh"
(($#)) || die "usage: run.sh TEST..."
[[ $1 == bench ]] || need_programs
PAXOS_BIN=$(readlink -e -- "$paxos") || die "$paxos is missing"
export PAXOS_BIN GATEWAY_TOOLS=$suite/../target/gateway
if [[ -z ${PAXOS_TESTS_OUTSIDE-} && " $* " == *" long_"* ]]; then # where pip has a network
    "$GATEWAY_TOOLS/bin/pip" --version &>/dev/null || python3 -m venv --clear "$GATEWAY_TOOLS"
    "$GATEWAY_TOOLS/bin/pip" install --quiet --disable-pip-version-check 'schemathesis>=4,<5' 'gunicorn>=23'
fi
# The other modules change the firewall, or start programs that must not reach the network.
[[ $# == 1 && $1 == test_requests* ]] || required=1 enter_private_net
cd "$here"
export PYTHONPATH=$suite/lib
# The PID namespace ends every process that a failed benchmark leaves behind.
[[ $1 != bench ]] || exec unshare --pid --fork --kill-child --mount-proc python3 -B -m "$@"
run_in_memory python3 -B -m unittest -v "$@"

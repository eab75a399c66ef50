#!/usr/bin/env bash
# run_linearizable.sh DIR FAULTS [SEED]: callers use three replicas while processes are killed, paused and partitioned.
# The checker porcupine-rs must accept their history, and reject it with `read_local`: see service/linearizable.rs.
# ci: scenario 9
# long: scenario 120 2
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=../lib/service.sh
. "$suite/lib/service.sh"
usage='run_linearizable.sh DIR FAULTS [SEED], where DIR holds the role scripts'
begin "$@"

use_interface eth0
printf '%s\n' 'data disks/acceptor%i' 'keep 16MiB' 'heartbeat 100ms' 'suspect 300ms' >>"$CONF"
mkdir "$RESULTS/disks"
mount -t tmpfs disks "$RESULTS/disks"
for name in {acceptor,proposer,replica}{1,2,3}; do node "$name"; done
ip link add br1 up type bridge mcast_snooping 0
run_group "$service" linearizable "${3:-1}" "$n" "${namespaces[@]}" >"$RESULTS/verdict" || fail "see $RESULTS"
say "$(<"$RESULTS/verdict")"

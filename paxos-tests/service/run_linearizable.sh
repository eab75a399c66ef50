#!/usr/bin/env bash
# run_linearizable.sh DIR FAULTS [SEED [LAYOUT [unicast]]]: callers use three replicas while processes are killed, paused
# and partitioned. With unicast there is a key as well. DIR is not used.
# ci: scenario 9
# ci: scenario 6 1 nodes
# ci: scenario 6 1 mixed unicast
# long: scenario 40x 2
# long: scenario 40x 3 nodes
# long: scenario 40x 4 nodes unicast
# long: scenario 40x 5 mixed
# long: scenario 40x 6 mixed unicast
exec "$(dirname "$(readlink -f "$0")")/../harness/run.sh" run --workload registers --disks memory --count "${2-}" \
    --seed "${3:-1}" --layout "${4:-separate}" ${5:+--unicast --key} ${CONF:+--conf "$CONF"}

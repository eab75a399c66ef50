#!/usr/bin/env bash
# run_kv.sh DIR FAULTS SKEW [SEED]: HTTP clients use the key-value example while its nodes are killed, paused and
# partitioned. The clock of node 1, the preferred leader, is off by SKEW. DIR is not used.
# ci: scenario 3 +1h
# ci: scenario 3 -1h 2
# long: scenario 20x +1h 3
# long: scenario 20x -1h 4
exec "$(dirname "$(readlink -f "$0")")/../harness/run.sh" run --workload kv --layout nodes --disks memory --count "${2-}" \
    --skew "${3-}" --seed "${4:-1}" ${CONF:+--conf "$CONF"}

#!/usr/bin/env bash
# run_survivors.sh DIR KILLS: three replicas submit numbers, and one at a time is killed. DIR is not used.
# ci: scenario 60
# long: scenario 300x
exec "$(dirname "$(readlink -f "$0")")/harness/run.sh" run --workload numbers --disks none --count "${2-}" \
    --seed "$RANDOM" ${CONF:+--conf "$CONF"}

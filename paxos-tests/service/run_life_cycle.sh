#!/usr/bin/env bash
# run_life_cycle.sh DIR COUNT [SEED [LAYOUT [--procedures]]]: random sequences of operator procedures, JOBS at once. DIR is not used.
# ci: scenario 2 8
# ci: scenario 1 7 nodes
# ci: scenario 1 0 nodes --procedures
# long: scenario 12x 0 nodes --procedures
# long: scenario 12x 0
# long: scenario 12x 2000
# long: scenario 8x 4000 nodes
# long: scenario 8x 5000 mixed
exec "$(dirname "$(readlink -f "$0")")/../harness/run.sh" life-cycles ${JOBS:+--jobs "$JOBS"} "${@:2}"

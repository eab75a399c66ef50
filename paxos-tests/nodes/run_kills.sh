#!/usr/bin/env bash
# run_kills.sh DIR KILLS [SEED]: kill -9 hits one, two or all three nodes under load, about KILLS nodes in all.
# An odd SEED runs with multicast, an even one with unicast and a key. DIR is not used.
# ci: scenario 7 1
# ci: scenario 7 2
# long: scenario 120x 3
# long: scenario 120x 4
options=(--seed "${3:-1}" --count $(((4 * ${2:-0} + 6) / 7))) # four faults kill seven nodes
((${3:-1} % 2)) || options+=(--unicast --key)
exec "$(dirname "$(readlink -f "$0")")/../harness/run.sh" run --workload calls --layout nodes --disks memory "${options[@]}"

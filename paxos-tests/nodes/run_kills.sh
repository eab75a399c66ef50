#!/usr/bin/env bash
# run_kills.sh DIR KILLS [SEED]: kill -9 hits one, two or all three nodes under load, KILLS nodes in all.
# No acknowledged call may be lost: see kills.rs. An odd SEED runs with multicast, an even one with unicast and a key.
# DIR is not used.
# ci: scenario 7 1
# ci: scenario 7 2
# long: scenario 500 3
# long: scenario 500 4
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=../lib/service.sh
. "$suite/lib/service.sh"
usage='run_kills.sh DIR KILLS [SEED], where DIR holds the role scripts'
begin "$@"

mkdir "$RESULTS/disks"
mount -t tmpfs disks "$RESULTS/disks"
run_group "$service" kills "${3:-1}" "$n" >"$RESULTS/verdict" || fail "see $RESULTS"
say "$(<"$RESULTS/verdict")"

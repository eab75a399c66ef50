#!/usr/bin/env bash
# chaos.sh [SECONDS [SEED [OPTION...]]]: three processes of each role, under all faults that are repaired.
# harness/README.md describes the options, and the variables below that stand for some of them.
# ci: plain 30 1
# ci: plain 20 2 --disks none --unicast
# long: plain 240x
# long: plain 120x 5 --unicast --ipv6
# long: plain 120x 6 --disks none
disks=ext4
if [[ ${DATA-} == 0 ]]; then disks=none; fi
exec "$(dirname "$(readlink -f "$0")")/harness/run.sh" run --seconds "${1:-60}" --seed "${2:-$((EPOCHSECONDS % 1000000))}" \
    --disks $disks ${CONF:+--conf "$CONF"} ${RATE:+--rate "$RATE"} ${KEEP:+--set "keep ${KEEP}MiB"} \
    ${DISK_MIB:+--disk-mib "$DISK_MIB"} ${TIME_LIMIT:+--time-limit "$TIME_LIMIT"} "${@:3}"

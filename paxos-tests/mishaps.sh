#!/usr/bin/env bash
# mishaps.sh [--markdown] [--sample] [--runs N] [FAULT TARGET] [-- OPTION...]: every fault that stays on every role, or one of them.
# JOBS clusters run side by side. INTERVAL is the time between two values of a client. See harness/README.md.
# ci: plain --sample -- --rate 10
# ci: plain restart-700ms leader -- --rate 10 --layout nodes --disks memory
# long: plain --runs 1x -- --rate 10
# long: alone --runs 1x -- --layout nodes --disks memory
[[ " $* " == *" -- "* ]] || set -- "$@" --
if [[ ${INTERVAL-} ]]; then set -- "$@" --rate "$(awk -v s="$INTERVAL" 'BEGIN { printf "%d", 1 / s + 0.5 }')"; fi
exec "$(dirname "$(readlink -f "$0")")/harness/run.sh" mishaps ${JOBS:+--jobs "$JOBS"} "$@"

#!/usr/bin/env bash
# run_life_cycle.sh DIR COUNT [SEED [LAYOUT]]: COUNT random sequences of writes, trimming, restarts, full and lost disks,
# migrations, recoveries, backups and upgrades, from SEED on. Replicas and a learner must agree with a model: see
# service/life_cycle.rs. LAYOUT is separate (roles), nodes or mixed.
# JOBS sequences run at once (default: one for each processor). Each takes up to 2 GiB of memory for its disks.
# With OLD_PAXOS_BIN, the program of the previous release, a third of them begin on that release.
# ci: scenario 2 8
# ci: scenario 1 7 nodes
# long: scenario 100 0
# long: scenario 100 100
# long: scenario 60 200 nodes
# long: scenario 60 260 mixed
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=../lib/service.sh
. "$suite/lib/service.sh"
usage='run_life_cycle.sh DIR COUNT [SEED [separate|nodes|mixed]], where DIR holds the role scripts'
begin "$@"
first=${3:-0}
export LAYOUT=${4:-separate}
if [[ ${OLD_PAXOS_BIN-} ]]; then OLD_PAXOS_BIN=$(readlink -f "$OLD_PAXOS_BIN"); fi

seq "$first" $((first + n - 1)) >"$RESULTS/seeds"
# shellcheck disable=SC2016 # for the inner shell
run_group xargs -a seeds -n 1 -P "${JOBS:-$(nproc)}" unshare --net --mount "$BASH" -ec '
    mkdir -p "$1/disks"
    cd "$1"
    ip link set lo up multicast on
    mount -t tmpfs disks disks
    if "$0" life-cycle "$1" "$LAYOUT" >steps 2>&1; then touch passed; fi
    echo "seed $1 took $SECONDS s" >&2' "$service"

while read -r seed; do
    [[ ! -e $RESULTS/$seed/passed ]] || continue
    cat "$RESULTS/$seed/steps" >&2
    problem "see $RESULTS/$seed, and repeat it with: ${OLD_PAXOS_BIN:+OLD_PAXOS_BIN=$OLD_PAXOS_BIN }$0 $1 1 $seed $LAYOUT"
done <"$RESULTS/seeds"
((failed)) || say "$n sequences with $(cat "$RESULTS"/*/steps | wc -l) steps agree with the model"
exit "$failed"

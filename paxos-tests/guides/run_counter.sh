#!/usr/bin/env bash
# run_counter.sh DIR N: the counter example without arguments, across a restart. Then the same program on three hosts with
# the files of `paxos init`: it counts to N, goes on when the leader is killed, and ends at SIGTERM even without a majority.
# DIR is not used.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_counter.sh DIR N, where DIR holds the role scripts and N is the number to count to'
counter=$suite/../target/debug/examples/counter
need_programs "$counter"
required=1
begin "$@"

# start_counter HOST ARGUMENT...: in the directory and the network of that host.
start_counter() {
    mkdir -p "$RESULTS/$1"
    touch "$RESULTS/$1/counted"
    setsid -- nsenter --net="/run/netns/${net_of[$1]}" env -C "$RESULTS/$1" "$counter" "${@:2}" \
        </dev/null >>"$RESULTS/$1/counted" 2>>"$RESULTS/logs/$1.log" 8<&- &
    pid[$1]=$! role[$1]=node
    groups+=("$!")
}
numbers() { (cd "$RESULTS" && sort -n "${@/%//counted}"); }
# shellcheck disable=SC2317,SC2329 # called by await
has_counted() { (($(numbers "${@:2}" | wc -l) >= $1)); }
# check HOST...: a killed process may have counted once without printing it.
check() {
    [[ -z $(numbers "$@" | uniq -d) ]] || problem "a number came twice on $*"
    (($(numbers "$@" | tail -n 1) - $(numbers "$@" | wc -l) <= $# + 1)) || problem "numbers are missing on $*"
}

use_interface eth0
hosts=(host{1,2,3})
for host in "${hosts[@]}" alone; do node "$host"; done

for count in 1 2; do
    start_counter alone
    await has_counted "$count" alone
    kill_hard alone
done
check alone

"$paxos" init --dir "$RESULTS/files" 10.77.0.{1,2,3} >"$RESULTS/logs/init.log"
for id in 1 2 3; do
    cp -r "$RESULTS/files" "$RESULTS/host$id"
    start_counter "host$id" "$id" paxos.conf
done
await has_counted "$n" "${hosts[@]}"
kill_hard host1
await has_counted $(($(numbers "${hosts[@]}" | wc -l) + 3)) "${hosts[@]}"
start_counter host1 1 paxos.conf
await has_counted $(($(numbers host1 | wc -l) + 1)) host1
kill_hard host2 host3
sleep 1.5 # The next call waits by then.
stop host1
check "${hosts[@]}"
say "one node counted across a restart, and three hosts to $(numbers "${hosts[@]}" | tail -n 1) across the loss of one"
exit "$failed"

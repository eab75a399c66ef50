#!/usr/bin/env bash
# run_power_cuts.sh DIR N: a single node loses power N times during a stream, so no peer can make up for a lost write.
# First its log grows so quickly that it lies in reserved space. After three cuts its disk is slow, so that its writes
# overlap. After each cut the log must show no damage, and in the end it must hold every value that was acknowledged.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=disk.sh
. "$suite/namespaces/disk.sh"
usage='run_power_cuts.sh DIR N, where DIR holds the role scripts and N is the number of cuts'
required=1
begin "$@"
deadline=$((deadline + 5 * n)) poll=0.02

command -v strace >/dev/null || skip "strace is not installed"
disk node 2048 >>"$RESULTS/logs/disks.log" 2>&1 || skip "no loop mounts here: $(tail -n 1 "$RESULTS/logs/disks.log")"
data=${disk_of[node]}/data CONF=$RESULTS/node/paxos.conf round=0
"$paxos" init 127.0.0.1 --dir "$RESULTS/node" >>"$RESULTS/logs/init.log" 2>&1
echo 'keep all' >>"$CONF"

start_node() {
    launch node "$@" "$paxos" node 1 "$CONF" --data "$data"
}

# stream BYTES [OPTION...]: a new client submits the lines "ROUND NUMBER", each padded by this many bytes.
stream() {
    round=$((round + 1))
    start client client "$round" --acked "$RESULTS/acked$round" "${@:2}" >/dev/null \
        < <(seq -f "$round %.0f $(printf '%*s' "$1" '')" 1000000)
}

acknowledged() {
    tail -n 1 "$RESULTS/acked$1" 2>/dev/null | grep . || echo 0
}

has_acknowledged() {
    (($(acknowledged "$round") >= $1))
}

overlaps_writes() {
    (($(cat "/proc/${pid[node]}"/task/*/comm 2>/dev/null | grep -c 'paxos journal') > 2))
}

# A torn tail is the only finding that a power cut may cause.
cut_and_verify() {
    cut_power node
    kill_hard client
    "$paxos" log verify "$data" >"$RESULTS/logs/verify$round.log" 2>&1 || true
    said "verify$round" ' frames; ' || fail "the log cannot be read after cut $round"
    if grep ', byte ' "$RESULTS/logs/verify$round.log" | grep -v 'torn tail'; then fail "cut $round passes for damage"; fi
}

# The first two segments have zeros. The third is in use once the fourth exists.
start_node
stream 60000
await test -e "$data/00000002.seg"
begun=$SECONDS
await test -e "$data/00000004.seg"
if [[ $(filefrag -v "$data/00000004.seg") != *unwritten* ]]; then
    ((SECONDS - begun < 8)) || skip "the log grows too slowly here to get reserved space"
    fail "a log that grows quickly is filled with zeros"
fi
cut_and_verify
while ((round < n && round < 3)); do
    start_node
    stream 60000
    await has_acknowledged $((1 + RANDOM % 100))
    cut_and_verify
done
# Each sync takes 2 ms longer, and every third write of a thread begins so late that others overtake it.
while ((round < n)); do
    start_node strace -D -f --seccomp-bpf -o /dev/null -e trace=pwrite64,fdatasync \
        -e inject=fdatasync:delay_exit=2000 -e inject=pwrite64:delay_enter=6000:when=3+3
    stream 1000 --rate 2000
    await overlaps_writes
    await has_acknowledged $(($(acknowledged "$round") + 1 + RANDOM % 100))
    cut_and_verify
done

start_node
"$paxos" learner 1 "$CONF" --until-now 2>>"$RESULTS/logs/learner.log" | cut -d ' ' -f 1,2 >"$RESULTS/learn1"
total=0 torn=$(cat "$RESULTS"/logs/verify*.log | grep -c 'torn tail' || true)
for ((id = 1; id <= round; id++)); do
    count=$(acknowledged "$id") total=$((total + count))
    cmp -s <(seq -f "$id %.0f" "$count") <(grep -m "$count" "^$id " "$RESULTS/learn1") || fail "cut $id has lost acknowledged values"
done
say "all $total acknowledged values have survived $round power cuts, of which $torn left a torn tail"
stop_all
discard_disks
finish

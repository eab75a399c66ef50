#!/usr/bin/env bash
# run_damaged_disk.sh DIR: acceptors with data directories, and logs of several segments. Acceptor 1 ends, a byte near the
# beginning of its log changes, and it starts again: it remembers everything else, finds the damage, and has the value from the
# others. Then acceptor 3 ends, and what client 2 sends needs the vote of acceptor 1.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_damaged_disk.sh DIR, where DIR holds the role scripts'
(($# == 1)) || set --
begin "$@" 1400 # 84 MB, more than one segment

make_inputs
lengthen 1
for id in 1 2 3; do start_durable "$id"; done
start_proposers 1 2
start_learners 1 2
start_clients 1
await learned "$n" learn1 learn2
await clients_ended

stop acceptor1
log=$RESULTS/data1/00000001.seg
# A byte of a batch: a fixed offset might hit the padding of a frame.
at=$("$paxos" log dump "$RESULTS/data1" | awk -F '[: ]+' '!f && $1 == 1 && $2 > 1000000 && /accepted .* B/ { print $2 + 68; f = 1 }')
byte=$(od -An -tu1 -j "$at" -N 1 "$log")
printf '%b' "\\x$(printf %x $((byte ^ 1)))" | dd of="$log" bs=1 seek="$at" conv=notrunc status=none
start_durable 1
await said acceptor1 'resumed as a member of log'
await said acceptor1 'cannot read some values from its disk'
await said acceptor1 'has repaired the log on its disk'
sed -n 's/.*data: \(.*\), recovered in .*/acceptor 1 read \1, found a damaged byte before that, and healed it/p' \
    "$RESULTS/logs/acceptor1.log" | while read -r line; do say "$line"; done
stop acceptor3
restart_clock
start_clients 2
await learned $((2 * n)) learn1 learn2
await clients_ended
report "$n" "more with the vote of the acceptor whose log was damaged" learn1 learn2
stop_all
if "$paxos" log verify "$RESULTS/data1" >"$RESULTS/verified"; then problem 'paxos log verify finds no damage'; fi
if grep -q 'other acceptors can have it' "$RESULTS/verified"; then problem "something was not healed: see $RESULTS/verified"; fi
rm -rf "$RESULTS"/data[123]
finish

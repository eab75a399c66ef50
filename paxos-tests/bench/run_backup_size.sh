#!/usr/bin/env bash
# run_backup_size.sh DIR MIB: measures backup, verification, restore and state transfer for a log and a state of MIB
# mebibytes each. Prints time and peak memory, and fails if any of them takes more than 64 MiB.
# For times worth quoting, point BALLAST_BIN at a release build of ballast.rs.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_backup_size.sh DIR MIB, where DIR holds the role scripts'
ballast=${BALLAST_BIN:-$suite/../target/debug/ballast}
need_programs "$ballast"
ballast=$(readlink -f "$ballast")
export TIME_LIMIT=${TIME_LIMIT:-900}
begin "$@"
((ours)) || skip "other programs have no \`paxos backup\`"
[[ -x /usr/bin/time ]] || skip "GNU time is missing"
cd "$RESULTS"
mkdir large
cp "$CONF" sized.conf
CONF=$RESULTS/sized.conf
printf '%s\n' "keep ${n}MiB" 'cache 16MiB' 'heartbeat 100ms' 'suspect 2s' >>"$CONF"

# within_limit WHAT KIB [TEXT]
within_limit() {
    say "$1: ${3-}$(($2 / 1024)) MiB of memory"
    (($2 <= 64 * 1024)) || problem "$1 takes more than 64 MiB"
}

# measure WHAT COMMAND...: its stdout goes to WHAT.out.
measure() {
    local seconds kib
    /usr/bin/time -o measured -f '%e %M' "${@:2}" >"$1.out" 2>>"logs/$1.log" || fail "$1: $(tail -n 1 "logs/$1.log")"
    read -r seconds kib <measured
    within_limit "$1" "$kib" "$seconds s, "
}

start_servers() {
    local id
    for id in 1 2 3; do start_durable "$id" "$RESULTS/large/data$id"; done
    start_proposers 1
}

# submit MIB: that many values of 1 MiB.
values=0
submit() {
    head -c "$1M" /dev/zero | tr '\0' x | fold -b -w $((1 << 20)) | "$paxos" client 9 "$CONF" -q
    values=$((values + $1))
}

start_servers
setsid "$ballast" "$CONF" 1 large/state1 "$n" stay >source.out 2>>logs/source.log 8<&- &
source=$!
groups+=("$source")
await test -s source.out
submit "$n"
# Only a trimmed log makes the second replica fetch the state.
while "$paxos" learner 9 "$CONF" --until-now &>/dev/null; do
    ((values < 5 * n + 200)) || fail "the log is not trimmed"
    submit 25
done

measure transfer "$ballast" "$CONF" 2 large/state2 "$n"
[[ $(<transfer.out) == "$values" ]] || problem "the new replica counts $(<transfer.out) of $values values"
measure backup "$paxos" backup "$CONF" large/backup
say "the backup has $(($(stat -c %s large/backup) >> 20)) MiB"
within_limit "the serving replica" "$(awk '/VmHWM/ { print $2 }' "/proc/$source/status")"
kill "$source"
stop proposer1 acceptor{1,2,3}
rm -r large/data* large/state*

measure verify "$paxos" backup --verify large/backup
measure restore "$paxos" restore 1 "$CONF" large/backup --data large/data1 --state large/state1
start_servers
count=$("$ballast" "$CONF" 1 large/state1 "$n")
((count == values)) || problem "the restored replica counts $count of $values values"
stop_all
rm -r large
finish

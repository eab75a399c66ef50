#!/usr/bin/env bash
# run_memory_limit.sh DIR MIB: three nodes without a `cache` line order MIB mebibytes, and are killed and restarted
# after each third. None may ever have 96 MiB resident. They read that limit from mock files of cgroup v1 or v2, because
# a test cannot count on the right to create a control group.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_memory_limit.sh DIR MIB, where DIR holds the role scripts'
export TIME_LIMIT=${TIME_LIMIT:-900}
begin "$@"
((ours)) || skip "other programs have no nodes"
unshare -m mount -t tmpfs limits /sys/fs/cgroup || skip "no mock of the control groups can be mounted"
cd "$RESULTS"
cp "$CONF" limited.conf
CONF=$RESULTS/limited.conf
printf '%s\n' 'data data-%i' 'heartbeat 100ms' 'suspect 2s' >>"$CONF"

limit=96
files=(memory.max memory/memory.limit_in_bytes)
# Takes the file of the limit, its mebibytes, and a command.
# shellcheck disable=SC2016 # for the inner shell
limited=(unshare -m "$BASH" -ec 'mount -t tmpfs limits /sys/fs/cgroup; mkdir /sys/fs/cgroup/memory
    echo $(($1 << 20)) >"/sys/fs/cgroup/$0"; exec "${@:2}"')

for file in "${files[@]}"; do
    refusal=$(timeout 20 "${limited[@]}" "$file" 32 "$paxos" node 1 "$CONF" 2>&1) || true
    [[ $refusal == *'raise the memory limit'* ]] || problem "a node does not refuse 32 MiB in $file: $refusal"
done

# shellcheck disable=SC2317 # await calls it
is_ready() { "$paxos" -q ready "$1" "$CONF" >>logs/ready.log 2>&1; }

third=$(((n * 1024 + 2) / 3))
for values in "$third" "$third" "$third" 1000; do
    for id in 1 2 3; do launch "node$id" "${limited[@]}" "${files[id % 2]}" $limit "$paxos" node "$id" "$CONF"; done
    for id in 1 2 3; do await is_ready "$id"; done
    head -n "$values" < <(yes "$(printf %01024d 7)") |
        timeout "$time_limit" "$paxos" client 9 "$CONF" -q 2>>logs/client.log || fail "the client failed"
    for id in 1 2 3; do
        peak=$(awk '/VmHWM/ { print int($2 / 1024) }' "/proc/${pid[node$id]}/status")
        say "node $id started and ordered $values values of 1 KiB in $peak MiB"
        ((peak < limit)) || problem "node $id takes more than $limit MiB"
    done
    kill_hard node{1,2,3}
done
if grep -E 'damaged|lost:' logs/node*.log; then problem "a node has found damage in its log"; fi
rm -r data-[123]
finish

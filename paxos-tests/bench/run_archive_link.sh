#!/usr/bin/env bash
# run_archive_link.sh DIR MIB: an archiver sits behind a link of 10 Mbit/s, and takes full backups of a log with MIB
# mebibytes of plain values. Prints how long new values take to reach its files, and its peak memory. Fails if a value
# takes more than 2 s, or the archiver more than 64 MiB.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_archive_link.sh DIR MIB, where DIR holds the role scripts'
export TIME_LIMIT=${TIME_LIMIT:-300}
required=1
begin "$@"
((ours)) || skip "other programs have no \`paxos backup\`"
command -v tc >/dev/null || skip "tc is missing"
cd "$RESULTS"
use_interface eth0
printf '%s\n' 'heartbeat 100ms' 'suspect 2s' >>"$CONF"
node acceptor1
node archiver
for name in acceptor2 acceptor3 proposer1 client; do net_of[$name]=${net_of[acceptor1]}; done
for id in 1 2 3; do start_durable "$id"; done
start_proposers 1

submit() { inside client "$paxos" -q client auto "$CONF"; }
# The end of the newest segment, which is in its name.
archived_until() { find archive -name 'log-*' -printf '%f\n' | cut -d- -f4 | sort | tail -n 1; }
# shellcheck disable=SC2317 # await calls it
has_grown() { [[ $(archived_until) != "$1" ]]; }
fulls() { grep -c 'wrote the full backup' logs/archiver.log; }

head -c "${n}M" /dev/zero | tr '\0' x | fold -b -w 9999 | submit
launch archiver nsenter --net="/run/netns/${net_of[archiver]}" -- \
    "$paxos" backup "$CONF" archive --follow --full-every 5s
await said archiver 'wrote the full backup'
tc qdisc add dev port2 root tbf rate 10mbit burst 32kb latency 200ms || skip "the kernel cannot limit a link"

longest=0 values=0
while (($(fulls) < 5)); do
    before=$(archived_until)
    values=$((values + 1))
    submit <<<"value $values"
    decided=${EPOCHREALTIME/./}
    await has_grown "$before"
    delay=$(((${EPOCHREALTIME/./} - decided) / 1000))
    longest=$((delay > longest ? delay : longest))
done
kib=$(awk '/VmHWM/ { print $2 }' "/proc/${pid[archiver]}/status")
stop archiver
[[ $("$paxos" -q history archive --format value | grep -c '^value ') == "$values" ]] || problem "the archive lacks values"
say "during 4 full backups, $values values took at most $longest ms to reach the archive; the archiver's peak was $((kib / 1024)) MiB"
((longest <= 2000)) || problem "a value took more than 2 s"
((kib <= 64 * 1024)) || problem "the archiver takes more than 64 MiB"
stop_all
rm -r archive data?
finish

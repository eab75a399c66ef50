#!/usr/bin/env bash
# run_crowd.sh DIR N [unicast]: N learners start at once beside three nodes, and print the same values. `paxos status`,
# `paxos top` and `paxos exporter` then show all of them. DIR is not used.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_crowd.sh DIR N [unicast], where DIR holds the role scripts and N is the number of learners'
required=1
begin "$@"
cd "$RESULTS"
if [[ ${3-} == unicast ]]; then
    "$paxos" init 127.0.0.1:7000 127.0.0.1:7010 127.0.0.1:7020 >/dev/null
    # A host with a thousand processes needs the default timing, because `suspect 500ms` is too short for it.
    sed -i '/^data /d; /^heartbeat /d; /^suspect /d' paxos.conf
else
    cp -- "$CONF" paxos.conf
fi
echo 'data none' >>paxos.conf

submit() { seq "$1" "$2" | timeout 30 "$paxos" -q client auto paxos.conf 2>>logs/client.log || fail "a client has failed"; }
# shellcheck disable=SC2317,SC2329 # called by await
all_have() { (($(find outputs -type f -size "$(seq "$1" | wc -c)c" | wc -l) == n)); }
milliseconds_since() { echo $(((${EPOCHREALTIME/./} - $1) / 1000)); }

for id in 1 2 3; do launch "node$id" "$paxos" node "$id" paxos.conf; done
submit 1 10
# Node 1 may start last, and then gets the lead only later.
await grep -q 'leading in ballot' logs/node1.log
elections() { cat logs/node*.log | grep -c 'leading in ballot'; }
before=$(elections)
mkdir outputs
begun=${EPOCHREALTIME/./}
# Linux shares the processors among sessions. With a session for each learner, a node would get a thousandth.
# shellcheck disable=SC2016 # for the inner shell
launch learners "$BASH" -c 'for ((i = 0; i < $1; i++)); do "$0" learner auto paxos.conf >"outputs/$i" & done; wait' "$paxos" "$n"
submit 11 20
await all_have 20
say "$n learners have started and printed all values after $(milliseconds_since "$begun") ms"
submit 21 1000
await all_have 1000
[[ $(md5sum outputs/* | cut -d ' ' -f 1 | sort -u) == "$(seq 1000 | md5sum | cut -d ' ' -f 1)" ]] || problem "some outputs differ"

shown=$(sed -E 's/([0-9])([0-9]{3})$/\1,\2/' <<<"$n")
begun=${EPOCHREALTIME/./}
"$paxos" status paxos.conf >status.txt 2>>logs/status.log || problem "status finds a problem: $(tail -n 2 status.txt)"
say "status took $(milliseconds_since "$begun") ms for $(wc -l <status.txt) lines"
grep -q " $shown learners" status.txt || problem "status does not count $shown learners: $(head -n 2 status.txt)"
(($(wc -l <status.txt) <= 50)) || problem "status lists too much"

launch exporter "$paxos" exporter paxos.conf --listen 127.0.0.1:9464
# shellcheck disable=SC2317,SC2329 # called by await
exports_all() {
    took=$(curl -fs -m 10 -o metrics.txt -w '%{time_total}' http://127.0.0.1:9464/metrics) &&
        (($(grep -c '^paxos_process_up{role="learner".* 1$' metrics.txt) == n))
}
await exports_all
await exports_all # the first scrape waits until the exporter has heard everybody
say "a scrape took $took s for $(($(wc -c <metrics.txt) >> 10)) KiB"

if command -v tmux >/dev/null; then
    terminal=(tmux -L "paxos-crowd-$$" -f /dev/null)
    # shellcheck disable=SC2317,SC2329 # called at the end, whatever the reason
    on_exit() { "${terminal[@]}" kill-server 2>/dev/null || true; }
    # shellcheck disable=SC2317,SC2329 # called by await
    shows_all() { "${terminal[@]}" capture-pane -p >top.txt && grep -q " $shown learners" top.txt && grep -q 'all is well' top.txt; }
    "${terminal[@]}" new-session -d -x 140 -y 24 "timeout --foreground 60 $paxos top paxos.conf" 8<&-
    await shows_all
else
    note "tmux is missing: nothing looks at paxos top"
fi
(($(elections) == before)) || problem "the crowd has caused an election"
exit "$failed"

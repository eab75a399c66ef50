#!/usr/bin/env bash
# run_migrate.sh DIR N [SECONDS]: while the clients submit N values each over SECONDS (default 20), `paxos migrate` moves them to
# one cluster after the other: from 3 acceptors to 5, to others that seal and encrypt shorter packets, to a cluster without
# multicast, and back to the first configuration. The old proposers and acceptors are stopped each time.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_migrate.sh DIR N [SECONDS], where DIR holds the role scripts and N is the number of values per client'
begin "$@"
((ours)) || skip "other programs have no \`paxos migrate\`"
pace=${3:-20}
[[ $pace =~ ^[1-9][0-9]*$ ]] || die "'$pace' is no number of seconds"
poll=0.01

times='heartbeat 200ms\nsuspect 500ms\nstatus 200ms\n'
groups_at() { printf 'clients 239.0.0.%s 5100\nproposers 239.0.0.%s 6100\nlearners 239.0.0.%s 8100\n' "$1" "$1" "$1"; }
cd "$RESULTS"
cp "$CONF" a.conf
{
    groups_at 2
    echo 'acceptors 239.0.0.2 7100 1 2 3 4 5'
} >b.conf
{
    groups_at 3
    printf 'acceptors 239.0.0.3 7100 7 8 9\nmtu 1400\nkey the.key\nencrypt yes\n'
} >c.conf
printf 'clients unicast\nlearners unicast\nproposers unicast 1=127.0.0.1:6201 2=127.0.0.1:6202\n' >d.conf
printf 'acceptors unicast 4=127.0.0.1:7201 5=127.0.0.1:7202 6=127.0.0.1:7203\n' >>d.conf
cp a.conf e.conf
for file in [abcde].conf; do printf '%b' "$times" >>"$file"; done
"$paxos" keygen the.key

# starts LETTER ACCEPTOR...: the proposers and acceptors of that cluster.
starts() {
    local cluster=$1 id
    shift
    CONF=$RESULTS/$cluster.conf
    for id; do start "$cluster-acceptor$id" acceptor "$id" </dev/null >>"logs/$cluster-acceptor$id.log"; done
    for id in 1 2; do start "$cluster-proposer$id" proposer "$id" </dev/null >>"logs/$cluster-proposer$id.log"; done
}

# shellcheck disable=SC2317 # called by await
# ended NUMBER: that process is over. Meanwhile the learners' output is watched.
ended() {
    look learn1
    look learn2
    ! kill -0 "$1" 2>/dev/null
}

make_inputs
starts a 1 2 3
start_learners 1 2
start_clock
rate=$(((n + pace - 1) / pace))
for id in 1 2; do
    start "client$id" client "$id" --rate "$rate" <"prop$id" >>"logs/client$id.log"
done
await learned $((n / 8)) learn1
from=a
for to in 'b 1 2 3 4 5' 'c 7 8 9' 'd 4 5 6' 'e 1 2 3'; do
    # shellcheck disable=SC2086 # words
    starts $to
    to=${to%% *}
    before=${seen_lines[learn1]}
    "$paxos" migrate "$from.conf" "$to.conf" 2>>logs/migrate.log &
    await ended $!
    wait $! || fail "from $from to $to: $(tail -n 1 logs/migrate.log)"
    await learned $((before + n / 16)) learn1 learn2
    mapfile -t old < <(printf '%s\n' "${!pid[@]}" | grep "^$from-")
    stop "${old[@]}"
    from=$to
done
if clients_ended; then problem "the clients were done before the last migration: take more SECONDS"; fi
all_learned "on both learners, submitted over $pace s in five clusters,"
seconds() { awk -v us="$1" 'BEGIN { printf "%.2f s", us / 1e6 }'; }
say "longest silence $(seconds "$longest_silence")"
finish

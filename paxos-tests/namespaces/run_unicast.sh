#!/usr/bin/env bash
# run_unicast.sh DIR: a cluster without multicast, on hosts whose firewalls let in only the ports that the configuration
# names. The leader is killed. A host dies with its acceptor, and another one takes its place at another address. With IPv4
# it has the name of the old one; with IPv6 the others still have the old address in their configuration. Client 2 submits
# so much that the processes pass proposals on to each other, and meanwhile a second acceptor dies: the rest needs the new
# one.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_unicast.sh DIR, where DIR holds the role scripts'
(($# == 1)) || set --
required=1
CONF=${CONF:-$suite/lib/conf/unicast.conf}
begin "$@" 1000

command -v "$tables" >/dev/null || skip "$tables is missing"
is_unicast || die "$CONF has multicast groups"
sed 's/^clients.*/clients unicast 5100/; s/^learners.*/learners unicast 8100/' "$CONF" >"$RESULTS/paxos.conf"
printf 'heartbeat 200ms\nsuspect 500ms\nstatus 200ms\n' >>"$RESULTS/paxos.conf"
CONF=$RESULTS/paxos.conf

# lets_in NAME PORT...: the host's firewall lets in these ports and nothing else, not even answers; and no multicast leaves.
lets_in() {
    local name=$1 icmp=icmp
    shift
    if [[ $tables == ip6tables ]]; then icmp=ipv6-icmp; fi # IPv6 finds its neighbours with it
    inside "$name" "$tables" -A INPUT -i lo -j ACCEPT
    inside "$name" "$tables" -A INPUT -p "$icmp" -j ACCEPT
    inside "$name" "$tables" -A INPUT -p udp -m multiport --dports "$(IFS=,; echo "$*")" -j ACCEPT
    inside "$name" "$tables" -P INPUT DROP
    inside "$name" "$tables" -A OUTPUT -p udp -d "$multicast" -j DROP
}
if [[ $tables == ip6tables ]]; then multicast=ff00::/8; else multicast=224.0.0.0/4; fi

for name in acceptor{1,2,3} proposer{1,2} learner{1,2} client{1,2} watcher stranger; do node "$name"; done
for id in 1 2 3; do lets_in "acceptor$id" "710$id"; done
for id in 1 2; do
    lets_in "proposer$id" "610$id"
    lets_in "learner$id" 8100
    lets_in "client$id" 5100
done

lets_in stranger 1

# named HOST NUMBER: that is its name from now on. There is one /etc/hosts for all.
named() {
    grep -v " $1\$" "$RESULTS/hosts" >"$RESULTS/hosts.new" || true
    echo "$(address_at "$2") $1" >>"$RESULTS/hosts.new"
    cat "$RESULTS/hosts.new" >"$RESULTS/hosts"
}
if [[ $tables == iptables ]]; then
    echo '127.0.0.1 localhost' >"$RESULTS/hosts"
    mount --bind "$RESULTS/hosts" /etc/hosts || skip "cannot mount over /etc/hosts"
    for id in 1 2 3; do named "acceptor-$id.test" "$id"; done
    sed -i -E '/^acceptors/s/ ([0-9])=[^ ]+:/ \1=acceptor-\1.test:/g' "$CONF"
fi

# finds WORD: `paxos status` says that.
# shellcheck disable=SC2317 # called by await
finds() {
    inside watcher "$paxos" status "$CONF" >"$RESULTS/status.txt" 2>&1 || true
    grep -q "$1" "$RESULTS/status.txt"
}

make_inputs
start_acceptors 1 2 3
start_proposers 1 2
start_learners 1 2
start client1 client 1 --rate 300 <"$RESULTS/prop1" >>"$RESULTS/logs/client1.log"
await learned 100 learn1 learn2
await finds '3 acceptors of 3, 2 proposers, 2 learners and 1 client;'
# Whoever asks and cannot hear the answers does no harm.
inside stranger "$paxos" status "$CONF" >"$RESULTS/stranger.txt" 2>&1 && problem "a host that lets no answers in sees the cluster"
grep -q 'let their answers in\|lets their answers in' "$RESULTS/stranger.txt" || problem "nobody is told of the firewall"

leader=proposer$(sed -n 's/.*P\([0-9]\) leads.*/\1/p' "$RESULTS/status.txt")
kill_hard "$leader"
await learned 500 learn1 learn2
start_proposers "${leader#proposer}"
say "$leader was killed while it led, and started again"

kill_hard acceptor3
inside acceptor3 ip link set eth0 down
node spare
net_of[acceptor3]=${net_of[spare]}
lets_in acceptor3 7103
old=$CONF
if [[ $tables == iptables ]]; then
    named acceptor-3.test "${#namespaces[@]}"
else
    cp "$CONF" "$RESULTS/moved.conf"
    CONF=$RESULTS/moved.conf
    place_member acceptor3 "${#namespaces[@]}"
fi
start_acceptors 3
CONF=$old
await learned "$n" learn1 learn2
await clients_ended
await grep -q 'knows again what it had forgotten\|member of log' "$RESULTS/logs/acceptor3.log"
await finds '3 acceptors of 3'

many=100000
awk -v many=$many 'BEGIN { for (i = 0; i < many; i++) printf "%d %0500d\n", i, i }' >"$RESULTS/prop2"
start client2 client 2 <"$RESULTS/prop2" >>"$RESULTS/logs/client2.log"
await learned $((n + many / 10)) learn1 learn2
kill_hard acceptor2
at=${EPOCHREALTIME/./}
await learned $((n + many)) learn1 learn2
say "$many values of 500 bytes, of which the last came $(((${EPOCHREALTIME/./} - at) / 1000)) ms after the death of an acceptor"
await clients_ended
await_quiet learn1 learn2
cmp "$RESULTS/learn1" "$RESULTS/learn2" || problem "the learners differ"
cmp <(cat "$RESULTS/prop1" "$RESULTS/prop2") "$RESULTS/learn1" || problem "not every value is there once"
dropped=$(for name in "${!net_of[@]}"; do inside "$name" "$tables" -nvxL OUTPUT | awk '$3 == "DROP" { sum += $1 } END { print sum + 0 }'; done |
    awk '{ sum += $1 } END { print sum + 0 }')
((dropped == 0)) || problem "$dropped packets were sent to multicast groups"
say "a dead host was replaced by one at another address, while the others went on"
finish

#!/usr/bin/env bash
# run_addresses.sh DIR: three hosts behind the usual firewall, which lets in loopback, IGMP, answers, and the four ports of the
# configuration. Their addresses change while client 1 submits: that of a learner and a volatile acceptor, that of the
# leader; two hosts swap theirs; a card is replaced by one of the same name; an interface is down for a while. Nobody may
# end, and every value must be on both learners. In the end acceptor 2 is killed: what client 2 submits needs the memory of
# the two acceptors that moved.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_addresses.sh DIR, where DIR holds the role scripts'
(($# == 1)) || set --
required=1
begin "$@" 8000 # for 20 s, so that a busy host does not run out of values

command -v "$tables" >/dev/null || skip "$tables is missing"
if is_unicast; then skip "$CONF lists addresses; run_unicast.sh changes them"; fi
use_interface eth0
printf 'heartbeat 50ms\nsuspect 250ms\n' >>"$CONF"

# place HOST PROCESS...: these processes will run on that host.
place() {
    local process
    for process in "${@:2}"; do net_of[$process]=${net_of[$1]}; done
}

# filter HOST: the usual firewall.
filter() {
    inside "$1" "$tables" -A INPUT -i lo -j ACCEPT
    inside "$1" "$tables" -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
    inside "$1" "$tables" -A INPUT -p "$membership" -j ACCEPT
    inside "$1" "$tables" -A INPUT -p udp -m multiport --dports "$ports" -j ACCEPT
    inside "$1" "$tables" -P INPUT DROP
}
if is_ipv6; then membership=ipv6-icmp length=64 more=(nodad); else membership=igmp length=24 more=(); fi

# address HOST NUMBER: its only address is that of this number from now on.
address() {
    inside "$1" ip address flush dev eth0 scope global
    inside "$1" ip address add "$(address_at "$2")/$length" dev eth0 "${more[@]}"
}

# decided MORE WHAT: so many more values are on both learners, submitted after the change WHAT.
decided() {
    local at=${EPOCHREALTIME/./}
    look learn1
    look learn2
    local from=$((seen_lines[learn1] > seen_lines[learn2] ? seen_lines[learn1] : seen_lines[learn2]))
    await learned $((from + $1)) learn1 learn2
    say "$2: $1 more values on both learners after $(((${EPOCHREALTIME/./} - at) / 1000)) ms"
}

ports=$(awk '$1 ~ /^(clients|proposers|acceptors|learners)$/ { print $3 }' "$CONF" | sort -u | paste -sd ,)
for host in h1 h2 h3; do
    node "$host"
    filter "$host" || skip "no connection tracking here"
done
place h1 acceptor1 proposer1
place h2 acceptor2 proposer2 learner2 client1
place h3 acceptor3 learner1 client2

make_inputs
sed -i '101,$d' "$RESULTS/prop2"
start_acceptors 1 2 3
start_proposers 1 2
start_learners 1 2
start client1 client 1 --rate 400 <"$RESULTS/prop1" >>"$RESULTS/logs/client1.log"
decided 100 "behind the usual firewall"

address h3 33
decided 200 "another address for a learner and an acceptor"
address h1 11
decided 200 "another address for the leader"
inside h1 ip address flush dev eth0 scope global
address h3 11
address h1 33
decided 200 "two hosts that swap addresses"

inside h3 ip link delete eth0
ip link add port9 type veth peer name eth0 netns "${net_of[h3]}"
ip link set port9 master br0 up
inside h3 ip link set eth0 up
address h3 11
decided 200 "another card of the same name"

inside h1 sysctl -qw net.ipv6.conf.eth0.keep_addr_on_down=1
inside h1 ip link set eth0 down
sleep 0.5
inside h1 ip link set eth0 up
decided 200 "an interface that was down for half a second"

await clients_ended
kill_hard acceptor2
start client2 client 2 <"$RESULTS/prop2" >>"$RESULTS/logs/client2.log"
await learned $((n + 100)) learn1 learn2
await clients_ended
await_quiet learn1 learn2
cmp "$RESULTS/learn1" "$RESULTS/learn2" || problem "the learners differ"
cmp <(cat "$RESULTS/prop1" "$RESULTS/prop2") "$RESULTS/learn1" || problem "not every value is there once"
for id in 1 3; do
    [[ $(grep -c 'has no log' "$RESULTS/logs/acceptor$id.log") -le 1 ]] || problem "acceptor $id lost its memory"
done
finish

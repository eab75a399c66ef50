#!/usr/bin/env bash
# run_doctor.sh DIR: `paxos doctor` on a healthy network, on which a cluster runs, and on broken ones. Each network is three hosts, h1
# to h3, in network namespaces of their own, joined by a bridge in another one, as by a switch. What is broken must be named,
# with the host concerned, by each doctor that can know; nothing must be found where nothing is broken. The networks are
# examined side by side, some at a time.
# shellcheck disable=SC2016 # the backquotes are those of findings
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_doctor.sh DIR, where DIR holds the role scripts'
required=1
begin "${1-}" 1
need_programs
command -v iptables >/dev/null || skip "iptables is missing"
if ! mkdir -p /run/netns || ! mount -t tmpfs paxos-tests /run/netns; then skip "cannot mount over /run/netns"; fi

examined=()         # host of a network, as in loss/h1
declare -A doctor=() # of those, the process
checks=0

# network NAME: h1 to h3, and `hub`, whose br0 joins them. It snoops on IGMP and is the querier, as a good switch is.
# It speaks IGMPv3: in version 2 a host keeps back its report when it hears another's, and a bridge forwards reports to all
# hosts during its first moments, so some would never become members.
network() {
    net=$1
    mkdir "$RESULTS/$net"
    for host in hub h1 h2 h3; do
        ip netns add "$net-$host"
        namespaces+=("$net-$host")
    done
    in_ hub ip link add br0 type bridge mcast_snooping 1 mcast_igmp_version 3 mcast_mld_version 2 mcast_query_response_interval 10
    in_ hub ip link set br0 type bridge mcast_querier 1
    in_ hub ip link set br0 up
    local number
    for number in 1 2 3; do
        in_ hub ip link add "port$number" type veth peer name eth0 netns "$net-h$number"
        in_ hub ip link set "port$number" master br0 up
        in_ "h$number" ip link set lo up
        in_ "h$number" ip address add "10.77.0.$number/24" dev eth0
        in_ "h$number" ip link set eth0 up
        { grep -v '^ *interface' "$CONF" && echo 'interface eth0'; } >"$RESULTS/$net/h$number.conf"
    done
    # The kernel takes note of links that came up once a second, and drops what is sent before, reports of members too.
    for number in 1 2 3; do
        until [[ $(in_ hub cat "/sys/class/net/port$number/brport/state") == 3 &&
            $(in_ "h$number" cat /sys/class/net/eth0/operstate) == up ]]; do sleep 0.02; done
    done
}

# in_ HOST COMMAND...: on a host of the network at hand.
in_() {
    ip netns exec "$net-$1" "${@:2}"
}

# examine SECONDS HOST...: starts the doctor there.
examine() {
    local seconds=$1 host at
    for host in "${@:2}"; do
        at=$RESULTS/$net/$host
        # shellcheck disable=SC2016 # for the inner shell
        setsid -- ip netns exec "$net-$host" unshare --uts "$BASH" -c 'hostname "$1" && exec "${@:2}"' doctor "$host" \
            "$paxos" doctor "$at.conf" --seconds "$seconds" >"$at.out" 2>"$at.log" </dev/null 8<&- &
        doctor[$net/$host]=$!
        groups+=("$!")
        examined+=("$net/$host")
    done
}

# Waits for all doctors. `status` has how they ended. The file mdb of each network keeps the members that its bridge knows.
await_doctors() {
    local host
    for host in "${examined[@]}"; do
        status[$host]=0
        wait "${doctor[$host]}" || status[$host]=$?
        ip netns exec "${host%/*}-hub" bridge -d -s mdb show >"$RESULTS/${host%/*}/mdb"
    done
    examined=()
}

# finds NETWORK HOST... NAME PATTERN: the doctor of each of these hosts names this problem, in these words, and no other.
finds() {
    local network=$1 name=${*: -2:1} pattern=${*: -1} host out others
    for host in "${@:2:$#-3}"; do
        checks=$((checks + 1))
        out=$RESULTS/$network/$host.out
        [[ ${status[$network/$host]} == 1 ]] || problem "$network/$host: status ${status[$network/$host]}, not 1"
        grep -qE "^problem $name: $pattern" "$out" || problem "$network/$host: no problem $name: $pattern"
        others=$(grep '^problem ' "$out" | grep -v "^problem $name: " || true)
        [[ -z $others ]] || problem "$network/$host: besides $name it finds: $others"
        # Every finding has advice, below it or below the next one that has the same.
        awk '/^(problem|warning) / { open = 1 } /^    → ./ { open = 0 } END { exit open }' "$out" ||
            problem "$network/$host: a finding without advice"
    done
}

# well NETWORK HOST...: the doctors of these hosts find no problem.
well() {
    local network=$1 host
    for host in "${@:2}"; do
        checks=$((checks + 1))
        [[ ${status[$network/$host]} == 0 ]] || problem "$network/$host: status ${status[$network/$host]}, not 0"
        grep -q '^no problem found' "$RESULTS/$network/$host.out" || problem "$network/$host: $(grep '^problem ' "$RESULTS/$network/$host.out")"
    done
}

# run_there NAME HOST ROLE ID: a process of the cluster on that host.
run_there() {
    local at=$RESULTS/$net/$1
    setsid -- ip netns exec "$net-$2" "$scripts/$3.sh" "$4" "$RESULTS/$net/$2.conf" >"$at.out" 2>"$at.log" </dev/null 8<&- &
    groups+=("$!")
}

# --- at once: healthy, loss, a blocked group, a short link ---------------------------------------------------------

network healthy
for number in 1 2 3; do run_there "acceptor$number" "h$number" acceptor "$number"; done
run_there proposer1 h1 proposer 1
run_there learner1 h3 learner 1

network loss
in_ h3 iptables -A INPUT -s 10.77.0.1 -p udp -m statistic --mode random --probability 0.3 -j DROP

network group
in_ h2 iptables -A INPUT -d "$(awk '$1 == "acceptors" { print $2 }' "$CONF")" -p udp \
    --dport "$(awk '$1 == "acceptors" { print $3 }' "$CONF")" -j DROP

network length
in_ hub ip link set port3 mtu 1400

for net in healthy loss group length; do examine 2.5 h1 h2 h3; done
net=healthy
seq 1000 | timeout 20 ip netns exec healthy-h2 "$scripts/client.sh" 1 "$RESULTS/healthy/h2.conf" 2>"$RESULTS/healthy/client1.log" ||
    problem "healthy: not all values were decided while doctors ran"
await_doctors

well healthy h1 h2 h3
cmp -s <(seq 1000) "$RESULTS/healthy/learner1.out" || problem "healthy: the learner did not print what was submitted"
for host in h1 h2 h3; do
    for process in P1 A1 A2 A3; do
        grep -qE "^  $process +at 10\.77\.0\.[123]:" "$RESULTS/healthy/$host.out" || problem "healthy/$host: does not list $process"
    done
    grep -q '^querier  *there is one' "$RESULTS/healthy/$host.out" || problem "healthy/$host: does not find the querier"
done
if grep -hE 'refused|configuration' "$RESULTS"/healthy/{acceptor,proposer,learner}*.log; then
    problem "healthy: processes complain of doctors"
fi
finds loss h1 h2 h3 loss 'h3 misses [23][0-9]\.[0-9] % of what h1 sends \(one way only: h1 misses 0\.0 % of h3'
finds group h1 h2 h3 group-blocked 'h2 hears nothing through the group of the acceptors .*, not even its own packets'
finds length h1 h2 h3 path-mtu 'between h3 and the others packets of up to 1400 bytes arrive and those of 1420 bytes do not; `mtu` is 1500'
for group in "${groups[@]}"; do kill -TERM -- "-$group" 2>/dev/null || true; done

# --- at once: firewalls that track connections ------------------------------------------------------------------------

# filter HOST PORT...: lets in loopback, IGMP, answers, and what is sent to these ports.
filter() {
    local ports
    ports=$(IFS=,; echo "${*:2}")
    in_ "$1" iptables -A INPUT -i lo -j ACCEPT
    in_ "$1" iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
    in_ "$1" iptables -A INPUT -p igmp -j ACCEPT
    in_ "$1" iptables -A INPUT -p udp -m multiport --dports "$ports" -j ACCEPT
    in_ "$1" iptables -P INPUT DROP
}

mapfile -t ports < <(awk '$1 ~ /^(clients|proposers|acceptors|learners)$/ { print $3 }' "$CONF")
acceptors=$(awk '$1 == "acceptors" { print $3 }' "$CONF")
mapfile -t others < <(printf '%s\n' "${ports[@]}" | grep -vx "$acceptors")

network firewall
for host in h1 h2 h3; do filter "$host" "${ports[@]}"; done
for number in 1 2 3; do run_there "acceptor$number" "h$number" acceptor "$number"; done
run_there proposer1 h1 proposer 1

network port
filter h2 "${others[@]}"

network direct # the group's packets pass, and nothing else to its port
filter h2 "${others[@]}"
in_ h2 iptables -A INPUT -p udp -m pkttype --pkt-type multicast -j ACCEPT
run_there acceptor2 h2 acceptor 2

for net in firewall port direct; do examine 2.5 h1 h2 h3; done
net=firewall
seq 1000 | timeout 20 ip netns exec firewall-h2 "$scripts/client.sh" 1 "$RESULTS/firewall/h2.conf" 2>"$RESULTS/firewall/client1.log" ||
    problem "firewall: not all values were decided with the ports of the configuration open"
await_doctors

well firewall h1 h2 h3
finds port h1 h2 h3 group-blocked "h2 hears nothing through the group of the acceptors .*, not even its own packets"
finds direct h1 h2 h3 direct-blocked "h2 blocks the unicast packets that h1 and h3 send to its port $acceptors, where its processes receive answers"
for net in port direct; do
    grep -qF "as root on h2: \`iptables -I INPUT -p udp -m multiport --dports $acceptors -j ACCEPT\`" "$RESULTS/$net/h1.out" ||
        problem "$net/h1: no line that opens the port"
done
for group in "${groups[@]}"; do kill -TERM -- "-$group" 2>/dev/null || true; done

# --- at once: buffers, configurations, routes, an interface that is down, and IPv6 ---------------------------------

network ipv6
for number in 1 2 3; do in_ "h$number" ip address add "fd00:77::$number/64" dev eth0 nodad; done
sed -i -E 's/^(clients|proposers|acceptors|learners) +[^ ]+/\1 ff15::7/' "$RESULTS"/ipv6/h?.conf

network buffer
echo 'buffer 1024MiB' >>"$RESULTS/buffer/h1.conf"

network configuration
sed -i -E 's/^(learners +[^ ]+) .*/\1 8999/' "$RESULTS/configuration/h2.conf"

network route
in_ h2 ip address flush dev eth0
in_ h2 ip address add 10.77.0.2/32 dev eth0
in_ h2 sysctl -qw net.ipv4.conf.all.rp_filter=1

network down
in_ h3 ip link set eth0 down

for net in buffer configuration route down ipv6; do examine 2.5 h1 h2 h3; done
await_doctors

well ipv6 h1 h2 h3
if grep -E '^warning (segmentation-off|several-addresses|no-querier|ports-unseen)' "$RESULTS"/ipv6/h?.out; then
    problem "ipv6: a doctor warns of a healthy network"
fi
finds buffer h1 buffer-small 'the (receive|send) buffers should have 1073741824 bytes \(`buffer`\), but the kernel gave [0-9]+$'
grep -qE '^    → as root: `sysctl -w net\.core\.rmem_max=1073741824`' "$RESULTS/buffer/h1.out" || problem "buffer/h1: no line to fix it"
well buffer h2 h3
finds configuration h1 h3 other-configuration 'h2 has another configuration: `learners` is .* 8999 there, .* here$'
finds configuration h2 other-configuration 'h[13] has another configuration: `learners` is .* there, .* 8999 here$'
finds route h2 reverse-path 'this host dropped [0-9]+ packets because its route to their sender leads through another interface'
finds route h1 h3 unheard 'h2 hears nothing at all from '
finds down h3 interface-unusable 'interface eth0 is down$'
well down h1 h2

# --- at once: filters of multicast, snooping whose memberships run out, and a bridge that tells of itself -----------

network filter
in_ h2 iptables -A OUTPUT -p igmp -j DROP # h2 cannot join: of multicast the bridge sends it nothing
in_ hub ip link set port2 type bridge_slave mcast_flood off

# A bridge that takes itself for the querier and never asks: memberships last 2.5 s.
network snooping
in_ hub ip link set br0 type bridge mcast_querier 0 mcast_membership_interval 250 mcast_query_interval 100000 mcast_startup_query_count 1
for host in h1 h2 h3; do in_ "$host" iptables -A INPUT -p igmp -s 0.0.0.0 -j DROP; done # only the bridge's queries
in_ hub ip link set br0 type bridge mcast_querier 1
sleep 0.3 # it sends multicast everywhere so long

network bridge # It floods while it knows no querier, so it is healthy.
in_ hub ip link set br0 type bridge mcast_querier 0
in_ hub ip address add 10.77.0.100/24 dev br0
in_ h1 iptables -A INPUT -p igmp -j DROP
sed 's/^interface .*/interface br0/' "$RESULTS/bridge/h1.conf" >"$RESULTS/bridge/hub.conf"

net=filter
examine 3 h1 h2 h3
net=bridge
examine 3 h1 hub
net=snooping
examine 4.5 h1 h2 h3
await_doctors

finds filter h1 h2 h3 no-multicast 'h2 hears no multicast from any other host, though '
finds snooping h1 h2 h3 snooping-without-querier 'for [0-9.]+ s no multicast of others reached h.* a switch snoops on IGMP without a querier'
grep -q "^    → this host's firewall drops IGMP" "$RESULTS/filter/h2.out" || problem "filter/h2: does not blame its firewall"
well bridge h1 hub
grep -q '^warning no-querier: no IGMP querier' "$RESULTS/bridge/hub.out" || problem "bridge/hub: does not say that there is no querier"
grep -q "^warning no-querier: this host's firewall" "$RESULTS/bridge/h1.out" || problem "bridge/h1: does not blame its firewall"

# --- at once, without multicast: a cluster that runs, one that does not run yet, a closed port, a short link, loss --

# unicast_network NAME: the same hosts with a configuration that lists addresses. Multicast does not leave them.
unicast_network() {
    network "$1"
    for host in h1 h2 h3; do
        in_ "$host" iptables -A OUTPUT -d 224.0.0.0/4 -j DROP
        cat >"$RESULTS/$net/$host.conf" <<'END'
clients   unicast
proposers unicast 1=10.77.0.1:6101 2=10.77.0.2:6102
acceptors unicast 1=10.77.0.1:7101 2=10.77.0.2:7102 3=10.77.0.3:7103
learners  unicast
END
    done
}

unicast_network running
for number in 1 2 3; do run_there "acceptor$number" "h$number" acceptor "$number"; done
for number in 1 2; do run_there "proposer$number" "h$number" proposer "$number"; done

unicast_network before

unicast_network closed
in_ h3 iptables -A INPUT -i eth0 -p udp --dport 7103 -j DROP
run_there acceptor1 h1 acceptor 1

unicast_network tunnel
in_ hub ip link set port3 mtu 1400

unicast_network lossy
in_ h3 iptables -A INPUT -s 10.77.0.1 -p udp -m statistic --mode random --probability 0.3 -j DROP

for net in before tunnel lossy; do examine 3 h1 h2 h3; done
net=running
examine 3 h2
net=closed
examine 3 h2
await_doctors

well running h2
well before h1 h2 h3
well lossy h2
grep -qE '^acceptor 3 +10\.77\.0\.3:7103 +it runs ' "$RESULTS/running/h2.out" || problem "running/h2: acceptor 3 does not answer"
grep -qE '^acceptor 3 +10\.77\.0\.3:7103 +a doctor there ' "$RESULTS/before/h2.out" || problem "before/h2: no doctor answers for acceptor 3"
finds closed h2 unheard 'no answer from acceptor 3 \(10\.77\.0\.3:7103\)$'
grep -q '^warning not-running: .* nothing listens on the port of proposer 1 ' "$RESULTS/closed/h2.out" || problem "closed/h2: does not say that proposer 1 does not run"
finds tunnel h1 h2 path-mtu 'packets of 1420 bytes do not arrive at acceptor 3 \(.*\), while those of 1400 bytes do; `mtu` is 1500$'
finds tunnel h3 path-mtu 'packets of 1420 bytes do not arrive at acceptor 1 .*, acceptor 2 .*, proposer 1 .* and proposer 2 '
finds lossy h1 loss '[0-9.]+ % of the probes to acceptor 3 '
finds lossy h3 loss '[0-9.]+ % of the probes to (acceptor|proposer) 1 '

say "the findings of $checks doctors, on 20 networks of which 15 are broken"
exit "$failed"

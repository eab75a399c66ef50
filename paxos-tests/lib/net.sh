# shellcheck shell=bash
# The networks of the run scripts: namespaces, addresses, loss. lib/run.sh sources it.
# shellcheck disable=SC2154 # lib/run.sh sets what is not set here

# Starts the script again where no other run, no other program's multicast and no rule of the host is met: in a network
# namespace with nothing but its loopback, which vanishes with the last process in it. Root may make one, and so may
# anyone where the kernel allows user namespaces. PRIVATE_NET=0 stays outside. A script that stays outside has `is_shared_net` set.
enter_private_net() {
    local here how=()
    here=$(readlink /proc/self/ns/net)
    if [[ -n ${PAXOS_TESTS_OUTSIDE-} && $PAXOS_TESTS_OUTSIDE != "$here" ]]; then
        ip link set lo up
        ip link set lo multicast on
        ip route add 224.0.0.0/4 dev lo # for programs that name no interface
        return
    fi
    if [[ ${PRIVATE_NET:-1} != 0 ]] && command -v ip unshare >/dev/null; then
        if unshare --net --mount true 2>/dev/null; then
            how=(unshare --net --mount)
        elif unshare --map-root-user --net --mount true 2>/dev/null; then
            how=(unshare --map-root-user --net --mount)
        fi
    fi
    if ((${#how[@]})); then
        PAXOS_TESTS_OUTSIDE=$here exec "${how[@]}" "$BASH" "$0" "${arguments[@]}"
    fi
    [[ -z ${required-} ]] || skip_for_namespace
    # shellcheck disable=SC2034 # for those that source this
    is_shared_net=1
}

skip_for_namespace() {
    skip "this run needs a network namespace of its own; install iproute2, and run it with sudo"
}

# From here on CONF is a copy whose groups no other run uses, because they are made of the id of this process.
use_own_groups() {
    local address=239.$((128 + ($$ >> 16))).$(($$ >> 8 & 255)).$(($$ & 255)) port=$((10000 + $$ % 2000 * 10))
    awk -v address="$address" -v port="$port" '$1 ~ /^(clients|proposers|acceptors|learners)$/ { $2 = address; $3 = ++port } 1' \
        "$CONF" >"$RESULTS/paxos.conf"
    CONF=$RESULTS/paxos.conf
}

# The addresses of the four groups of CONF, each once. For unicast groups that is where anything may go to.
multicast_groups() {
    local all=0.0.0.0/0
    if is_ipv6; then all=::/0; fi
    awk -v all="$all" '$1 ~ /^(clients|proposers|acceptors|learners)$/ {
        to = $2 != "unicast" ? $2 : all
        if (!(to in had)) { had[to]; print to }
    }' "$CONF"
}

# Whether CONF has IPv6 addresses.
is_ipv6() {
    grep -qE '=\[|^[a-z]+ +ff[0-9a-f]+:' "$CONF"
}

# Skips a run that records all packets, unless they all pass loopback.
need_loopback() {
    if is_ipv6 && ! is_unicast; then skip "loopback carries no IPv6 multicast"; fi
}

# Loopback carries no IPv6 multicast. So all processes of the run use one end of a cable.
use_link() {
    ip link add cable0 type veth peer name cable1 || skip "the kernel makes no cables"
    ip link set cable0 up
    ip link set cable1 up
    ip -6 address add fd00:78::1/64 dev cable0 nodad
    use_interface cable0
}

# Whether CONF has no multicast groups.
is_unicast() {
    grep -q '^clients *unicast' "$CONF"
}

# set_loss TEXT: 30, 30% and 0.3 all mean three in ten; sets `loss` as a fraction.
set_loss() {
    loss=$(awk -v text="$1" 'BEGIN {
        if (text !~ /^[0-9]*\.?[0-9]+%?$/) exit 1
        part = text + 0
        if (text ~ /%$/ || part >= 1) part /= 100
        if (part >= 1) exit 1
        printf "%.4f", part
    }') || die "'$1' is no loss: write 30 or 30% or 0.3, below 100%"
}

# inside NAME COMMAND...: in the network namespace of process NAME if it has one of its own, else in that of the run.
# By nsenter and not by ip, which would give the command mounts of its own that an unmount here does not reach.
inside() {
    local ns=${net_of[$1]-}
    shift
    if [[ -n $ns ]]; then set -- nsenter --net="/run/netns/$ns" -- "$@"; fi
    "$@"
}

# drop_multicast NAME: inside NAME every datagram that comes to a group is dropped with probability `loss`; the rule before
# counts them all. gso_max_segs makes the kernel cut a sender's run of packets (UDP_SEGMENT) into datagrams first,
# else the whole run would be lost or kept as one.
drop_multicast() {
    local address device=lo
    [[ -z ${net_of[$1]-} ]] || device=eth0
    inside "$1" ip link set "$device" gso_max_segs 1
    for address in $(multicast_groups); do
        inside "$1" "$tables" -A INPUT -p udp -d "$address"
        inside "$1" "$tables" -A INPUT -p udp -d "$address" -m statistic --mode random --probability "$loss" -j DROP
    done
}

# dropped NAME...: a line "DROPPED ALL" for each, as iptables counted.
dropped() {
    local name
    for name; do
        inside "$name" "$tables" -nvxL INPUT |
            awk '$1 !~ /^[0-9]+$/ { next } $3 == "DROP" { d += $1; next } { a += $1 } END { print d + 0, a + 0 }'
    done
}

# report_loss "DROPPED ALL" lines: how much was really lost; a run in which nothing was has shown nothing.
report_loss() {
    local text
    text=$(awk -v loss="$loss" '{ d += $1; a += $2 } END {
        printf "iptables dropped %d of %d incoming datagrams, %.1f %%", d, a, a ? 100 * d / a : 0
        exit loss > 0 && d == 0
    }' <<<"$1") || problem "no datagram was lost"
    say "$text"
}

# node NAME: the process of that name will run in a network namespace of its own, its eth0 joined to one snooping switch.
node() {
    local ns=paxos-$$-$1 number=$((${#namespaces[@]} + 1))
    if ((number == 1)); then
        # Where namespaces get their names is ours alone as well, so that not even a killed run leaves any behind.
        if ! mkdir -p /run/netns || ! mount -t tmpfs paxos-tests /run/netns; then skip "cannot mount over /run/netns"; fi
        "$suite/lib/switch.sh" br0 || skip "the kernel makes no bridge that snoops"
    fi
    ip netns add "$ns"
    namespaces+=("$ns")
    net_of[$1]=$ns
    ip link add "port$number" type veth peer name eth0 netns "$ns"
    ip link set "port$number" master br0 up
    ip -n "$ns" link set lo up
    ip -n "$ns" address add "10.77.0.$number/24" dev eth0
    ip -n "$ns" -6 address add "fd00:77::$number/64" dev eth0 nodad
    ip -n "$ns" link set eth0 up
    ip -n "$ns" route add 224.0.0.0/4 dev eth0
    # The kernel may take a second to notice a link, and would drop the first reports of groups meanwhile.
    until [[ $(ip link show dev "port$number" && ip -n "$ns" link show dev eth0) == *"state UP"*"state UP"* ]]; do sleep 0.02; done
    place_member "$1" "$number"
}

# address_at NUMBER: the address of that node, of the version that CONF has.
address_at() {
    if is_ipv6; then echo "fd00:77::$1"; else echo "10.77.0.$1"; fi
}

# place_member NAME NUMBER: a CONF with unicast groups says where the process of that name is.
place_member() {
    local id=${1##*[a-z]} host
    host=$(address_at "$2")
    if [[ $host == *:* ]]; then host=[$host]; fi
    sed -i -E "/^${1%%[0-9]*}s +unicast/s/( $id=)[^ ]+:([0-9]+)/\\1$host:\\2/" "$CONF"
}

# From here on CONF is a copy in the results directory that names the interface of the nodes, if it has multicast groups.
# It says `key none` unless it has a key.
use_interface() {
    local text
    text=$(grep -v '^ *interface' "$CONF")
    if ! is_unicast; then text+=$'\n'"interface $1"; fi
    if ! grep -q '^ *key ' "$CONF"; then text+=$'\n'"key none"; fi
    CONF=$RESULTS/paxos.conf
    echo "$text" >"$CONF"
}

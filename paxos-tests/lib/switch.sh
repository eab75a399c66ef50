#!/bin/sh
# switch.sh NAME: makes a bridge that snoops on IGMP and MLD, as real switches do, and its querier.
#
# The querier is a second bridge, NAME-router, at the port NAME-uplink. If the switch itself were
# the querier, it would query each port whose link returns, and so hide what it has forgotten.
# The router asks at once and then every 125 s. It speaks IGMPv3 and MLDv2, because in the versions
# before them a host keeps back its report when it hears that of another.
set -eu
versions='mcast_snooping 1 mcast_igmp_version 3 mcast_mld_version 2'
ip -batch - <<END
link add $1 up type bridge $versions
link add $1-router type bridge $versions mcast_query_response_interval 10 mcast_startup_query_count 1
link add $1-uplink master $1 up type veth peer name $1-cable
link set $1-cable master $1-router up
link set $1-router up
END
ip address add fe80::ffff/64 dev "$1-router" nodad 2>/dev/null || true # IPv6 may be off.
# The kernel may take a second to notice a link, and would drop the first query meanwhile.
for link in "$1-uplink" "$1-cable"; do
    until ip -details link show dev "$link" | grep -q 'state forwarding'; do sleep 0.02; done
done
ip link set "$1-router" type bridge mcast_querier 1

#!/usr/bin/env bash
# run_linearizable.sh DIR FAULTS [SEED [LAYOUT [unicast]]]: callers use three replicas while processes are killed, paused
# and partitioned. LAYOUT is separate (roles), nodes or mixed. With unicast there is a key as well.
# The checker porcupine-rs must accept their history, and reject it with `read_local`: see service/linearizable.rs.
# ci: scenario 9
# ci: scenario 6 1 nodes
# ci: scenario 6 1 mixed unicast
# long: scenario 120 2
# long: scenario 120 3 nodes
# long: scenario 120 4 nodes unicast
# long: scenario 120 5 mixed
# long: scenario 120 6 mixed unicast
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=../lib/service.sh
. "$suite/lib/service.sh"
usage='run_linearizable.sh DIR FAULTS [SEED [separate|nodes|mixed [unicast]]], where DIR holds the role scripts'
# A `service` is a node with a replica, and a `node` is `paxos node`.
case ${4:-separate} in
separate) names=({acceptor,proposer,replica}{1,2,3}) ;;
nodes) names=(service{1,2,3}) ;;
mixed) names=(service1 node2 replica2 {acceptor,proposer,replica}3) ;;
*) die "usage: $usage" ;;
esac
if [[ ${5-} ]]; then CONF=$suite/conf/unicast.conf; fi
begin "$@"

use_interface eth0
printf '%s\n' 'data disks/acceptor%i' 'keep 16MiB' 'heartbeat 100ms' 'suspect 300ms' >>"$CONF"
if [[ ${5-} ]]; then
    "$paxos" -q keygen "$RESULTS/paxos.key"
    echo 'key paxos.key' >>"$CONF"
fi
mkdir "$RESULTS/disks"
mount -t tmpfs disks "$RESULTS/disks"
for name in "${names[@]}"; do
    node "$name"
    if [[ $name == service? || $name == node? ]]; then
        for member in {acceptor,proposer}"${name: -1}"; do place_member "$member" ${#namespaces[@]}; done
    fi
done
ip link add br1 up type bridge mcast_snooping 0
run_group "$service" linearizable "${3:-1}" "$n" "${namespaces[@]}" >"$RESULTS/verdict" || fail "see $RESULTS"
say "$(<"$RESULTS/verdict")"

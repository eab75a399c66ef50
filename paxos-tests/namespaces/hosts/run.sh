#!/usr/bin/env bash
# Clusters on hosts like those that people have. Everything runs in namespaces that end with it.
#   run.sh draws COUNT [FIRST_SEED]   seeded host set-ups, in which a minority then loses power
#   run.sh cases [NAME...]            single faults of names, neighbours, paths and switches
#   run.sh distance [MS...]           bytes sent at these round trips
#   run.sh congestion [CASE...]       a benchmark of imports over narrow links; congestion.py has its options
# PAXOS_BIN names the program. With OLD_PAXOS_BIN, the case `upgrade` starts from that release.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../../lib/build.sh
. "$here/../../lib/build.sh"
need_programs
private=(unshare --net --mount --pid --fork --kill-child --mount-proc)
if ((EUID != 0)); then private+=(--map-root-user); fi
if ! "${private[@]}" sh -c 'ip link add br0 type bridge && iptables -nL' >/dev/null 2>&1; then
    echo "skipped: this needs network namespaces, iproute2 and iptables"
    exit 77
fi
export PYTHONPATH=$workspace/paxos-tests/lib
exec "${private[@]}" python3 -B -u "$here/${1:?draws, cases, distance or congestion}.py" "${@:2}"

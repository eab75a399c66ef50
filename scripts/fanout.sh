#!/usr/bin/env bash
# fanout.sh [OPTION...]   measures one publisher and 1 to 64 subscribers: our multicast, our unicast, and NATS JetStream
#
# Every process has a network namespace behind a link of limited speed. It needs root, python3, iproute2 and iptables, and
# takes about two minutes. --help lists the options. The table and the plot go to paxos-tests/results-fanout.
# PAXOS_BIN and NATS_SERVER name other programs than target/release/paxos and Debian's nats-server.
set -euo pipefail
root=$(dirname "$(dirname "$(readlink -f "$0")")")
target=${CARGO_TARGET_DIR:-$root/target}

die() {
    echo "fanout.sh: $*" >&2
    exit 1
}

((EUID == 0)) || die "only root can make network namespaces with shaped links; run it as root"
for tool in python3 ip tc iptables; do command -v "$tool" >/dev/null || die "$tool is missing; install it"; done

# Unpacked, not installed: the package would start a service of its own.
unpacked=$target/peers-programs
PATH+=:$unpacked/usr/sbin
if [[ -z ${NATS_SERVER-} ]] && ! command -v nats-server >/dev/null; then
    mkdir -p "$unpacked"
    (cd "$unpacked" && apt-get download -q nats-server >&2 && dpkg -x nats-server_*.deb . && rm nats-server_*.deb) ||
        die "cannot fetch nats-server; name one in NATS_SERVER"
fi
nats=$(command -v "${NATS_SERVER:-nats-server}") || die "there is no $NATS_SERVER"
"$root/scripts/start.sh" rebuild
exec python3 -B "$root/paxos-tests/bench/peers/fanout/main.py" --paxos "${PAXOS_BIN:-$target/release/paxos}" --nats "$nats" \
    --results "$root/paxos-tests/results-fanout" "$@"

#!/bin/sh
# demo.sh [N]      builds, runs 3 acceptors, 2 proposers, 2 learners and 2 clients with N values each (default 50,000) on this
#                  machine's loopback. Exit status 0 says that both learners printed the same values in the same order.
# demo.sh --watch  keeps three nodes and a client running until Ctrl-C, and prints the address of their page.
#
# A directory, ports and a cluster name of its own keep it clear of any other run. PAXOS_BIN names a program that is built already.
set -eu
export LC_ALL=C
here=$(dirname "$(readlink -f "$0")")

case $#:${1-} in
0: | 1:--watch) ;;
1:0* | 1:*[!0-9]* | 1:?????????* | 1: | [!1]* | ??*:*)
    echo "usage: demo.sh [N], where N is the number of values per client, or demo.sh --watch" >&2
    exit 2
    ;;
esac

note() { echo "demo.sh: $*" >&2; }

fail() {
    note "$*"
    exit 1
}

target=${CARGO_TARGET_DIR:-$here/../target}
case $target in /*) ;; *) target=$PWD/$target ;; esac
if [ "${PAXOS_BIN-}" ] || [ -x "$target/release/paxos" ] || ! command -v cargo >/dev/null; then
    "$here/start.sh" rebuild
    paxos=$(readlink -f "${PAXOS_BIN:-$target/release/paxos}")
else
    note "building without optimization, which is quicker; the role scripts build the fast program"
    if [ "${1-}" = --watch ]; then features=cli; else features=roles; fi
    (cd "$here/.." && CFLAGS=-O0 CARGO_TARGET_DIR=$target cargo build --profile demo -p paxos --bin paxos \
        --no-default-features --features $features)
    paxos=$target/demo/paxos
fi

work=$(mktemp -d "${TMPDIR:-/tmp}/paxos-demo.XXXXXX")
cd "$work"
running=''
port=$((10000 + $$ % 2000 * 10))

# shellcheck disable=SC2317 # called by the trap
clean_up() {
    status=$?
    # shellcheck disable=SC2086 # several process ids
    kill $running 2>/dev/null || true
    wait
    if [ $status -eq 0 ] || [ $status -gt 128 ]; then rm -rf -- "$work"; else note "every process's output is in $work"; fi
}
trap clean_up EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

# start NAME ARGUMENT...: runs `paxos ARGUMENT...` in the background. It reads NAME.in, if that exists.
start() {
    name=$1
    shift
    [ -e "$name.in" ] || : >"$name.in"
    "$paxos" "$@" <"$name.in" >"$name.out" 2>"$name.log" &
    running="$running $!"
}

# await WHAT COMMAND...: gives the command five minutes to succeed.
await() {
    what=$1 tries=3000
    shift
    until "$@"; do
        [ $((tries -= 1)) -gt 0 ] || fail "timed out waiting for $what"
        sleep 0.1
    done
}

# shellcheck disable=SC2317 # called by await
has_ended() { ! kill -0 "$1" 2>/dev/null; }

# shellcheck disable=SC2317 # called by await
has_printed() { [ "$(wc -l <"$1")" -ge "$2" ]; }

# shellcheck disable=SC2317 # called by await
is_listening() { grep -qs 'listens at' gateway.log || has_ended "$1"; }

values() { awk -v client="$1" -v n="$2" 'BEGIN { for (i = 1; i <= n; i++) print "client", client, "value", i }'; }

check_order() {
    for group in clients proposers acceptors learners; do
        echo "$group 239.0.0.1 $((port += 1))"
    done >paxos.conf
    echo "cluster demo-$$" >>paxos.conf
    note "3 acceptors, 2 proposers, 2 learners, 2 clients with $1 values each"
    for id in 1 2 3; do start "acceptor$id" acceptor $id paxos.conf --data none; done
    for id in 1 2; do start "proposer$id" proposer $id paxos.conf; done
    for id in 1 2; do start "learner$id" learner $id paxos.conf; done
    servers=$running clients=''
    for id in 1 2; do
        values $id "$1" >"client$id.in"
        start "client$id" client $id paxos.conf
        clients="$clients $!"
    done
    for client in $clients; do
        await "the clients" has_ended "$client"
        wait "$client" || fail "a client has failed"
    done
    running=$servers
    for id in 1 2; do await "learner $id" has_printed "learner$id.out" $((2 * $1)); done
    echo "demo.sh: $(($(wc -l <learner1.out))) values were decided"
    verdict=yes
    cmp learner1.out learner2.out >&2 || verdict=no
    [ "$(wc -l <learner1.out)" -eq $((2 * $1)) ] || verdict=no
    for id in 1 2; do grep "^client $id " learner1.out | cmp - "client$id.in" >&2 || verdict=no; done
    echo "demo.sh: the same order on both learners, every value once: $verdict"
    [ $verdict = yes ]
}

watch() {
    "$paxos" init 127.0.0.1:$port 127.0.0.1:$((port + 2)) 127.0.0.1:$((port + 4)) >init.log 2>&1 || fail "paxos init has failed"
    for id in 1 2 3; do
        start "node$id" node $id paxos.conf
        note "node $id is process $!"
    done
    start learner learner 11 paxos.conf
    values 12 1000000 >client.in
    start client client 12 paxos.conf --rate 20
    for address in 127.0.0.1:7080 127.0.0.1:0; do # the system chooses a port if the usual one is taken
        rm -f gateway.log
        start gateway gateway paxos.conf --http $address
        await "the gateway" is_listening $!
        url=$(sed -n 's/.*listens at //p' gateway.log)
        [ -z "$url" ] || break
    done
    [ "$url" ] || fail "the gateway has not started"
    note "kill node 1 to see a failover, and bring it back with: '$paxos' node 1 '$work/paxos.conf'"
    echo "demo.sh: open $url, and end the cluster with Ctrl-C"
    wait $!
}

if [ "${1-}" = --watch ]; then watch; else check_order "${1:-50000}"; fi

#!/usr/bin/env bash
# measure.sh DIR: measures what docs/reference/performance.md shows, and writes the tables and the plot into DIR.
# It takes about twelve minutes after the builds, and needs root for its network namespaces. Leave the machine idle meanwhile.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
if (($# != 1)); then
    echo "usage: measure.sh DIR" >&2
    exit 2
fi
mkdir -p "$1"
results=$(readlink -f "$1")
[[ ${PAXOS_BIN-} ]] || "$here/start.sh" rebuild
export PAXOS_BIN=${PAXOS_BIN:-$here/../target/release/paxos}

# bench NAME ARGUMENT...
bench() {
    echo "paxos bench ${*:2}" | tee "$results/$1.txt"
    "$PAXOS_BIN" -q bench "${@:2}" >>"$results/$1.txt"
}

{ git -C "$here" describe --always --dirty || true; uname -sr; nproc; grep -m 1 'model name' /proc/cpuinfo; } >"$results/machine.txt"
"$here/../paxos-tests/peers/calls.sh" --plot "$results/calls.svg" >"$results/calls.md"

short=(--runs 3 --duration 1 --no-raw)
bench volatile "${short[@]}" --size 64,1024,32768 --reserve 1GiB
bench durable "${short[@]}" --size 64,1024,32768 --data "$results"
bench unicast "${short[@]}" --size 64 --reserve 1GiB --unicast
bench key "${short[@]}" --size 64 --reserve 1GiB --key
bench encrypt "${short[@]}" --size 64 --reserve 1GiB --encrypt
bench trace "${short[@]}" --size 64 --reserve 1GiB --trace "$results/traces"
rm -rf "$results/traces"
bench latency "${short[@]}" --size 64 --rate 1000
bench loss "${short[@]}" --size 64 --loss 10
bench link link --runs 3 --duration 2
bench link-unicast link --runs 3 --duration 2 --unicast
bench failover failover --kills 10
bench catch-up catch-up --runs 3 --rate 200000

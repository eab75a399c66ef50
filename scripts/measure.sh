#!/usr/bin/env bash
# measure.sh [--all] DIR: writes the tables and plots of docs/reference/performance.md into DIR.
# It needs root for its network namespaces. Leave the machine idle meanwhile.
#
# By default it measures calls, streaming, failover and catch-up. --all measures the whole page,
# in about 45 minutes after the builds. It needs wrk, iperf3, iptables and Python's venv, and it downloads etcd,
# NATS and PySyncObj. PAXOS_BIN names a program that is built already, with the Python module beside it.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
root=$(dirname "$here")
suite=$root/paxos-tests
target=$(readlink -m "${CARGO_TARGET_DIR:-$root/target}")
wants_all=''
if [[ ${1-} == --all ]]; then
    wants_all=1
    shift
fi
if (($# != 1)) || [[ $1 == -* ]]; then
    echo "usage: measure.sh [--all] DIR" >&2
    exit 2
fi
mkdir -p "$1"
results=$(readlink -f "$1")

if [[ $wants_all ]]; then
    for tool in wrk iperf3 iptables python3; do
        PATH=$PATH:/usr/sbin:/sbin command -v "$tool" >/dev/null || { echo "measure.sh: $tool is missing; install it" >&2 && exit 2; }
    done
    built=$(dirname "${PAXOS_BIN-}")
    if [[ -z ${PAXOS_BIN-} || ! -f $built/libpaxos_python.so ]]; then
        (cd "$root" && cargo build --release --target-dir "$target" -p paxos -p paxos-python)
        built=$target/release
    fi
    python3 -m venv --clear "$target/measure"
    "$target/measure/bin/pip" install --quiet --disable-pip-version-check pysyncobj
    BUILT=$built "$suite/python/assemble.sh" "$target"/measure/lib/python*/site-packages
elif [[ -z ${PAXOS_BIN-} ]]; then
    "$here/start.sh" rebuild
fi
export PAXOS_BIN=${PAXOS_BIN:-$target/release/paxos}

failures=()
# section NAME COMMAND...: records a failure instead of exiting, so later sections still run.
section() {
    echo "${*:2}" | tee "$results/$1.txt"
    "${@:2}" >>"$results/$1.txt" 2>&1 || failures+=("$1")
}

# bench NAME ARGUMENT...
bench() { section "$1" "$PAXOS_BIN" -q bench "${@:2}"; }

{ git -C "$here" describe --always --dirty || true; uname -sr; nproc; grep -m 1 'model name' /proc/cpuinfo; } >"$results/machine.txt"
# A busy host lowers the figures of a virtual machine, so the results include the steal time.
ticks_at_start=$(head -n 1 /proc/stat)
note_steal_time() {
    awk '{ sign = NR == 1 ? -1 : 1; steal += sign * $9; for (i = 2; i <= 9; i++) all += sign * $i }
        END { printf "steal time: %.0f %%\n", all ? 100 * steal / all : 0 }' <<<"$ticks_at_start"$'\n'"$(head -n 1 /proc/stat)" >>"$results/machine.txt"
}
trap note_steal_time EXIT
calls=$suite/bench/peers/calls.sh
# Every figure that the README repeats rests on five runs of 5 s. The part `production` runs for twice the milliseconds.
section production "$calls" --only production --rounds 5 --millis 2500
section simulated-disks "$calls" --only production --rounds 5 --millis 2500 --disk 1000 --round-trip 200
section spin "$calls" --only production --rounds 11 --sizes 64 --spin 300
section stalls "$calls" --only stalls --rounds 11
on_loopback=(--systems 'multicast,omnipaxos,openraft' --at leader)
section calls "$calls" --only calls,idle "${on_loopback[@]}" --plot "$results/calls.svg"
section durable-calls "$calls" --only calls "${on_loopback[@]}" --storage durable --in-flight 256 --millis 5000

short=(--runs 3 --duration 1 --no-raw)
bench volatile "${short[@]}" --size 64,1024,32768 --reserve 1GiB
bench durable "${short[@]}" --size 64,1024,32768 --data "$results"
bench latency "${short[@]}" --size 64 --rate 1000
bench link link --runs 3 --duration 2
bench link-unicast link --runs 3 --duration 2 --unicast
bench failover failover --kills 10
bench catch-up catch-up --runs 3 --rate 200000

if [[ $wants_all ]]; then
    section python "$target/measure/bin/python" "$suite/python/compare.py" 7
    section large-state "$target/measure/bin/python" "$suite/python/large_state.py" 1000000 1
    section sqlite-batches "$target/measure/bin/python" "$suite/python/batches.py" "$target"
    section archive env RESULTS="$results/archive" "$suite/bench/run_archive_link.sh" "$here" 40
    section congestion "$suite/namespaces/hosts/run.sh" congestion
    section compare env RESULTS="$results/compare" "$here/compare.sh" --only 'paxos etcd nats' --sizes 1024 --runs 5 --seconds 5
    # The later sections use the NATS and etcd that compare.sh has unpacked.
    PATH+=:$target/peers-programs/bin:$target/peers-programs/usr/bin
    section fanout "$here/fanout.sh" --subscribers 1 8 64 --runs 5 --seconds 5 --results "$results/fanout"
    section crowd env RESULTS="$results/crowd" "$suite/namespaces/run_crowd.sh" "$here" 1000
    section gateway "$suite/processes/gateway/run.sh" bench
fi
for name in "${failures[@]}"; do echo "measure.sh: the section $name has failed; see $results/$name.txt" >&2; done
((${#failures[@]} == 0))

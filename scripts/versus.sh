#!/bin/sh
# versus.sh [OPTION...] OLD [NEW]: compares the speed of two commits, or their simulator's hashes.
# --help lists the options, and paxos-tests/bench/versus/README.md has the method.
set -eu
suite=$(dirname "$(dirname "$(readlink -f "$0")")")/paxos-tests
export CALLER_PATH="$PATH"
PATH=$PATH:/usr/sbin:/sbin PYTHONPATH=$suite/bench:$suite/lib exec python3 -B -m versus "$@"

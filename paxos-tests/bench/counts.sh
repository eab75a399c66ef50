#!/usr/bin/env bash
# counts.sh [--check | --record | --causes | ARGUMENT...]: counts the instructions and system calls of a replicated call.
# An argument is a shape such as 256x64 (calls in flight, and their bytes), or a line for the configuration.
#   --check   fails if a count is a tenth above counts.txt
#   --record  writes that file
#   --causes  also groups the instructions by module
# COUNTS_BIN names the program. By default this script makes a release build of it, because the test build does not
# optimize the library. If PROFILES names an empty directory, it gets the files for callgrind_annotate.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"

[[ $(uname -m) == x86_64 ]] || skip "instructions are counted only on x86-64"
command -v valgrind >/dev/null || skip "valgrind is missing"
mode=${1-} baseline=$suite/bench/counts.txt
if [[ $mode == --check || $mode == --record ]]; then
    is_lint_rust rustc || skip "the recorded counts are those of Rust $lint_rust"
    [[ $mode == --record || -f $baseline ]] || die "$baseline is missing; write it with --record"
    set -- 1x64 256x64 256x1024
fi
if [[ -z ${COUNTS_BIN-} ]]; then
    env -C "$workspace" cargo build --release --target-dir target -p paxos-counts
    export COUNTS_BIN=$workspace/target/release/counts
fi
[[ $mode != --causes ]] || shift
(($#)) || set -- 1x64 16x64 256x64 4096x64 256x1024
required=1 enter_private_net

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
directory=${PROFILES:-$scratch}
timeout --foreground --signal KILL "${TIME_LIMIT:-300}" valgrind --quiet --tool=callgrind --instr-atstart=no --separate-threads=yes \
    --collect-systime=yes --callgrind-out-file="$directory/callgrind" "$COUNTS_BIN" "$directory" "$@" >"$scratch/counts"
awk 'BEGIN { print "# per call   instructions, system calls: leader     follower" }
    { printf "%-10s %18d %10.3f %10d %10.3f\n", $1, $2, $3, $4, $5 }' "$scratch/counts" | tee "$scratch/table"

case $mode in
--record) cp "$scratch/table" "$baseline" ;;
--causes) awk -f "$suite/bench/causes.awk" "$scratch/counts" "$directory"/*.node[12].* ;;
--check)
    awk 'BEGIN { split("- instructions_at_the_leader system_calls_at_the_leader instructions_at_a_follower system_calls_at_a_follower", name) }
        /^#/ { next }
        NR == FNR { for (i = 2; i <= 5; i++) before[$1, i] = $i; next }
        { for (i = 2; i <= 5; i++) if ($i >= 1.1 * before[$1, i]) { gsub("_", " ", name[i]); print $1 ": the " name[i] " rose from " before[$1, i] " to " $i; rose = 1 } }
        END { exit rose }' "$baseline" "$scratch/table" ||
        die "calls have become more expensive; if that is intended, run paxos-tests/bench/counts.sh --record"
    ;;
esac

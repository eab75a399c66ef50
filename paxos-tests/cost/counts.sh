#!/usr/bin/env bash
# counts.sh [--check | --record | --causes | ARGUMENT...]: counts the instructions and system calls of a replicated call.
# An argument is a shape such as 256x64 (calls in flight, and their bytes), or a line for the configuration.
#   --check   fails if a count is a tenth above counts.txt, which is for the test build of CI
#   --record  writes that file
#   --causes  also groups the instructions by module
# COUNTS_BIN names the program. By default --check and --record make that build, and otherwise this
# script builds a release. If PROFILES names an empty directory, it gets the files for callgrind_annotate.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"

[[ $(uname -m) == x86_64 ]] || skip "instructions are counted only on x86-64"
command -v valgrind >/dev/null || skip "valgrind is missing"
mode=${1-} baseline=$suite/cost/counts.txt
if [[ $mode == --check || $mode == --record ]]; then
    is_lint_rust rustc || skip "the recorded counts are those of Rust $lint_rust"
    # An incremental build inlines less, so it has other counts.
    [[ ${COUNTS_BIN-} ]] || env -C "$workspace" "${not_incremental[@]}" cargo build "${shared_build[@]}" --bin counts
    export COUNTS_BIN=${COUNTS_BIN:-$workspace/target/debug/counts}
    [[ $mode == --record || -f $baseline ]] || die "$baseline is missing; write it with --record"
    set -- 1x64 256x64 256x1024
elif [[ -z ${COUNTS_BIN-} ]]; then
    (cd "$suite" && cargo build --release --workspace --bin counts)
    export COUNTS_BIN=$suite/../target/release/counts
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
--causes) awk -f "$suite/cost/causes.awk" "$scratch/counts" "$directory"/*.node[12].* ;;
--check)
    awk 'BEGIN { split("- instructions_at_the_leader system_calls_at_the_leader instructions_at_a_follower system_calls_at_a_follower", name) }
        /^#/ { next }
        NR == FNR { for (i = 2; i <= 5; i++) before[$1, i] = $i; next }
        { for (i = 2; i <= 5; i++) if ($i >= 1.1 * before[$1, i]) { gsub("_", " ", name[i]); print $1 ": the " name[i] " rose from " before[$1, i] " to " $i; rose = 1 } }
        END { exit rose }' "$baseline" "$scratch/table" ||
        die "calls have become more expensive; if that is intended, run paxos-tests/cost/counts.sh --record"
    ;;
esac

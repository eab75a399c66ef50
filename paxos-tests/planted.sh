#!/usr/bin/env bash
# planted.sh [SECONDS] [BUG...]: let the simulator look for planted bugs, and print the table of docs/internals/planted.md.
# planted.sh --sample COUNT:     look for a few of them with the debug build. Each commit gets others; CI does this.
#
# The first form builds a program with the bugs of src/core/planted.rs and of planted.patch. It gives each bug, or each one that
# is named, SECONDS on one core (default: 60). It fails if a bug is not found, or if something is found without a bug.
set -euo pipefail
root=$(dirname "$(dirname "$(readlink -f "$0")")")
cd "$root"
work=target/planted
mkdir -p "$work"

usage() {
    echo "usage: planted.sh [SECONDS] [BUG...] | --sample COUNT" >&2
    exit 2
}

# look_for OPTION...: sets `failure` to the line that reports one, if any, and `spent` to the core-seconds that it took.
look_for() {
    local TIMEFORMAT='%U %S' core
    core=$(taskset -cp $$ | grep -o '[0-9]*$')
    { time prlimit --cpu="$limit" taskset -c "$core" "$paxos" -qq sim --first --seeds 100000000 "$@" || true; } \
        >"$work/out.$$" 2>"$work/time.$$"
    failure=$(grep -a -m 1 '^seed ' "$work/out.$$") || true
    spent=$(awk 'END { printf "%.1f", $1 + $2 }' "$work/time.$$")
    rm -- "$work/out.$$" "$work/time.$$"
}

names() { sed -n 's/^    [A-Za-z0-9]* = "\([a-z0-9-]*\)",$/\1/p' "$1"; }

missed=0
if [[ ${1-} == --sample ]]; then
    [[ ${2-} =~ ^[1-9][0-9]*$ ]] || usage
    patch -s -p1 --dry-run <paxos-tests/planted/planted.patch # it must keep up with the code
    paxos=${PAXOS_BIN:-target/debug/paxos} limit=120
    # A debug build is slow, so it gets the bugs that the table lists with less than a second.
    mapfile -t quick < <(grep '| 0\.[0-9] |' docs/internals/planted.md | cut -d '`' -f 2 | grep -Fxf <(names src/core/planted.rs))
    turn=$(git log -1 --format=%ct 2>/dev/null || date +%s)
    bugs=()
    for ((at = 0; at < $2; at++)); do bugs+=("${quick[(turn + at) % ${#quick[@]}]}"); done
else
    limit=${1:-60}
    [[ $limit =~ ^[1-9][0-9]{0,4}$ ]] || usage
    rm -rf -- "$work/source"
    mkdir "$work/source"
    git ls-files -z | xargs -0 cp -p --parents -t "$work/source"
    patch -s -p1 -d "$work/source" <paxos-tests/planted/planted.patch
    RUSTFLAGS="${RUSTFLAGS-} --cfg planted -A unused_parens" \
        cargo build --release --quiet --manifest-path "$work/source/Cargo.toml" --target-dir "$work"
    paxos=$work/release/paxos
    bugs=("${@:2}")
    if ((${#bugs[@]} == 0)); then mapfile -t bugs < <(names "$work/source/src/core/planted.rs"); fi
    look_for
    if [[ $failure ]]; then
        echo "nothing is planted, and yet: $failure" >&2
        exit 1
    fi
fi

echo "| bug | seed | core-seconds | found as |"
echo "|---|--:|--:|---|"
for bug in "${bugs[@]}"; do
    look_for --planted "$bug"
    if [[ $failure =~ ^seed\ ([0-9]+):\ ([^:]*) ]]; then
        echo "| \`$bug\` | ${BASH_REMATCH[1]} | $spent | ${BASH_REMATCH[2]% is broken} |"
    else
        missed=$((missed + 1))
        echo "| \`$bug\` | | | not found |"
    fi
done
echo
echo "$((${#bugs[@]} - missed)) of ${#bugs[@]} found"
((missed == 0))

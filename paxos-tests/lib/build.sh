# shellcheck shell=bash
# The build that all tests share. Sourced, never run. It has debug assertions, and goes into target/debug.

# This comes first, because the Bash of macOS fails on what follows, with messages that hide the cause.
if [[ $OSTYPE != linux* ]]; then
    echo "${0##*/}: the test scripts need Linux; on this system, try scripts/demo.sh" >&2
    exit 2
fi

export PAXOS_SCRATCH=1 # As with the role scripts, an acceptor has a disk only if its test names one.
workspace=$(readlink -f "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../..")
# Each command selects the whole workspace, as `cargo test --workspace` does, so no crate is compiled twice.
shared_build=(--workspace --target-dir "$workspace/target")
build_programs=(cargo build "${shared_build[@]}" --keep-going --lib --bins)
lint_rust=$(sed -n 's/^lint-rust-version = "\(.*\)"$/\1/p' "$workspace/Cargo.toml")

# is_lint_rust RUSTC: whether this is the compiler whose warnings fail the tests. Other versions have other lints.
is_lint_rust() {
    [[ $("$1" --version) == "rustc $lint_rust "* ]]
}

# earlier_releases all|last|VERSION: prints the versions of those releases.
earlier_releases() {
    awk -v wanted="$1" 'wanted == "all" || wanted == $1 { print $1 } END { if (wanted == "last") print $1 }' "$workspace/paxos-tests/compat/releases.txt"
}

# program_of_release VERSION: prints where compat/run.sh builds it.
program_of_release() {
    local commit
    commit=$(awk -v version="$1" '$1 == version { print $2 }' "$workspace/paxos-tests/compat/releases.txt")
    env -C "$workspace" realpath -m -- "${PAXOS_RELEASES:-target/releases}/$commit/target/release/paxos"
}

# Prints a temporary directory that is in memory, if there is room.
quick_directory() {
    local free
    free=$(df -k --output=avail /dev/shm 2>/dev/null | tail -n 1) || true
    if [[ -w /dev/shm ]] && ((free >= 8 << 20)); then echo /dev/shm; else echo "${TMPDIR:-/tmp}"; fi
}

# need_programs [FILE...]: builds the current source, and makes its programs the ones under test. A FILE is another program
# of the tests, such as the harness. If PAXOS_BIN names a program already, it builds only when a FILE is missing. Call it
# while the script still has a network.
# shellcheck disable=SC2120 # most scripts need no other file
need_programs() {
    local file is_built=${PAXOS_BIN-}
    for file; do [[ -e $file ]] || is_built=''; done
    [[ $is_built ]] || env -C "$workspace" "${build_programs[@]}" --examples </dev/null >&2 || exit 2
    PAXOS_BIN=$(readlink -m -- "${PAXOS_BIN:-$workspace/target/debug/paxos}")
    WIRE_BIN=$(readlink -m -- "${WIRE_BIN:-${PAXOS_BIN%/*}/wire}")
    export PAXOS_BIN WIRE_BIN
    # shellcheck disable=SC2034 # for those that source this
    paxos=$PAXOS_BIN wire=$WIRE_BIN
}

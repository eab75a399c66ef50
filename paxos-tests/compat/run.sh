#!/usr/bin/env bash
# run.sh TEST...: tests the promises to users of earlier releases. A TEST is a module in this directory, or one of
# its tests, such as long_rolling.Rolling.test_nodes.
# The TEST parts.sample runs a sample of the modules test_*.py, and parts.rest runs their other tests.
# run.sh record VERSION: writes the fixtures of a release in releases.txt, once.
# run.sh build [VERSION]: only builds the releases, or that one.
#
# PAXOS_BIN names the program under test; harness.py says what must lie beside it. The long modules and `record` run
# the releases in PAXOS_RELEASES/COMMIT/target/release, and first build the missing ones from git. With
# ONLY_RELEASE=VERSION long_data builds no other, so name only tests of that release. SCALE multiplies the long counts.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
(($#)) || die "usage: run.sh TEST... | run.sh record VERSION | run.sh build [VERSION]"
[[ ${SCALE-1} =~ ^[1-9][0-9]*$ ]] || die "SCALE must be a whole number of at least 1"
root=$(dirname "$suite")
PAXOS_RELEASES=$(realpath -m -- "${PAXOS_RELEASES:-$root/target/releases}")
previous=$(earlier_releases last)

# build_releases [VERSION]
build_releases() {
    local version commit release targets
    while read -r version commit; do
        [[ $version == "${1:-$version}" ]] || continue
        release=$PAXOS_RELEASES/$commit
        [[ ! -x $release/target/release/paxos ]] || continue
        git -C "$root" cat-file -e "$commit" || skip "this checkout lacks the commit $commit"
        mkdir -p -- "$release"
        # The files get the present time, so that Cargo takes none of them for one of the release before.
        git -C "$root" archive "$commit" | tar -x -m -C "$release"
        targets=(--lib --bin paxos)
        # Only the previous release runs typed services and records fixtures.
        [[ $version != "$previous" ]] || targets+=(--bin wire --examples)
        # Further optimization would take longer than it saves in the tests. The releases share their dependencies.
        (cd "$release" && CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 \
            CARGO_PROFILE_RELEASE_DEBUG=false CARGO_BUILD_BUILD_DIR=$PAXOS_RELEASES/build CFLAGS=-O0 \
            cargo build --release --workspace --locked --target-dir target \
            --config 'profile.release.package."*".opt-level=0' --config=profile.release.package.{twox-hash,sha2,memchr}.opt-level=2 "${targets[@]}")
    done <"$here/releases.txt"
}

# all.sh runs `build` before the program under test exists.
if [[ $1 == build ]]; then
    build_releases "${2-}"
    exit
fi
need_programs
export PAXOS_RELEASES PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$suite/lib
if [[ $1 == record ]]; then build_releases "${2:?usage: run.sh record VERSION}"; fi
if [[ " $*" == *" long_data"* ]]; then build_releases "${ONLY_RELEASE-}"; fi
if [[ " $*" == *" long_refusal"* ]]; then build_releases 0.6.0; fi
if [[ " $* " == *" long_rolling"[.\ ]* ]]; then build_releases "$previous"; fi
if [[ " $*" == *" long_rolling_shop"* ]]; then build_releases 0.9.0; fi

# Stored data names its ports, so these tests cannot draw any. Without a namespace they take turns,
# and refuse to run beside a program that has one of the ports.
if [[ $1 == record || " $*" == *" long_"* ]]; then required=1; fi
enter_private_net
if [[ $is_shared_net ]]; then
    exec 7<"$here/releases.txt"
    flock 7
    python3 -B "$here/fixed_ports.py"
fi
cd "$here"
if [[ $* == *long_data* ]]; then exec python3 -m unittest -v "$@"; fi # It measures the disk.
if [[ $1 == record ]]; then set -- record.py "${@:2}"; else set -- -m unittest -v "$@"; fi
run_in_memory python3 "$@" 7<&-

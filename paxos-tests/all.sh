#!/usr/bin/env bash
# all.sh [OPTION...]: builds everything once, and runs the Rust tests, the lints, the simulator and the shell suite.
#   --quick         only what everyday work needs: format, Rust tests without real processes, two plain runs
#   --long          also the long steps: new seeds, the large models, earlier releases, packages, longer faults
#   --scale N       multiply the counts of the long steps by N
#   --shell         leave out the Rust tests, and test the release program
#   --list          print the names of the steps, and run nothing
#   --only PATTERN  run only the steps whose names match this extended regular expression
#   --resume        leave out the steps that have passed on this very source; --resume=any accepts any source
# Steps that mostly wait run beside each other: STEPS at once. The default is 2 for each processor.
# The steps that --long adds default to the number of processors plus 1.
# At the end it prints a table and `N passed, N failed, N skipped`, and fails if a step failed. results-all/ (or RESULTS)
# keeps what each step printed, beside the outputs of its processes.
# shellcheck disable=SC2317 # lib/steps.sh calls the prerequisites
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/run.sh
. "$(dirname "$(readlink -f "$0")")/lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=lib/steps.sh
. "$suite/lib/steps.sh"

long='' quick='' shell='' list='' only='' resume='' scale=1
while (($#)); do
    case $1 in
    --long) long=1 ;;
    --quick) quick=1 ;;
    --shell) shell=1 ;;
    --list) list=1 ;;
    --resume) resume=same ;;
    --resume=any) resume=any ;;
    --only)
        [[ ${2-} ]] || die "--only needs a pattern"
        only+=${only:+|}$2
        shift
        ;;
    --scale)
        [[ ${2-} =~ ^[1-9][0-9]?$ ]] || die "--scale needs a whole number from 1 to 99"
        scale=$2
        shift
        ;;
    -h | --help) exec sed -n '/^# shellcheck/q; s/^# //p' "$0" ;;
    *) die "there is no option '$1'; --help lists them" ;;
    esac
    shift
done
[[ $long || $scale == 1 ]] || die "--scale applies only to --long"
[[ ! $long || ! $quick ]] || die "choose either --quick or --long"
root=$workspace
scripts=$root/scripts
jobs=${STEPS:-$((2 * $(nproc)))}
# The limits only end steps that hang.
step_limit=600   # seconds for a run of the shell suite
suite_limit=1800 # for a step that holds many tests
patience=30      # for the steps to end their processes after an interrupt
export SCALE=1
cd "$root"
if [[ ! $list ]]; then
    fresh_results "${RESULTS:-$suite/results-all}"
    base=$RESULTS source=$(fingerprint)
    mkdir -p target
    touch "$record"
    arm
fi

# --- what the steps need --------------------------------------------------------------------------------------------

install_packages() {
    local pair packages=()
    for pair in iptables:iptables ip:iproute2 tshark:tshark shellcheck:shellcheck mkfs.ext4:e2fsprogs \
        tcpdump:tcpdump python3:python3 chromium:chromium systemd-analyze:systemd groff:groff-base tmux:tmux \
        prometheus:prometheus faketime:faketime pkg-config:pkg-config /usr/bin/time:time curl:curl \
        valgrind:valgrind; do
        command -v "${pair%:*}" >/dev/null || packages+=("${pair#*:}")
    done
    python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
    if [[ $long ]]; then
        for pair in mmdebstrap:mmdebstrap nginx:nginx node:nodejs jq:jq; do
            command -v "${pair%:*}" >/dev/null || packages+=("${pair#*:}")
        done
    fi
    if [[ $long && $(uname -m) == x86_64 ]]; then # for ports/arm.sh
        command -v qemu-aarch64 >/dev/null || packages+=(qemu-user)
        command -v aarch64-linux-gnu-gcc >/dev/null || packages+=(gcc-aarch64-linux-gnu)
        [[ -e /usr/aarch64-linux-gnu/lib/libc.so ]] || packages+=(libc6-dev-arm64-cross)
    fi
    ((${#packages[@]})) || return 0
    # shellcheck disable=SC2016 # for the inner shell
    begin_step "install ${packages[*]}" "$NO_LIMIT" "$BASH" -c '
        skip() { echo "skipped: $1; the steps that need these packages skip themselves"; exit 77; }
        { ((EUID == 0)) && command -v apt-get; } || skip "only root with apt-get can install them"
        export DEBIAN_FRONTEND=noninteractive
        { apt-get -q update && apt-get -q -y --no-install-recommends install "$@"; } || skip "apt-get failed"
    ' install "${packages[@]}"
}

# One build serves the lints, the Rust tests and the shell suite, so each crate is compiled once.
build_tests() {
    command -v cargo >/dev/null || die "cargo is missing; install Rust, or set PAXOS_BIN and pass --shell"
    if [[ $quick ]]; then
        begin_step "build the programs" "$NO_LIMIT" env "${test_build[@]}" "${build_programs[@]}"
        await_builds
        begin_step "build the tests" "$NO_LIMIT" "${cargo_test[@]}" --no-run "${quick_tests[@]}"
    else
        begin_step "build the programs and the tests" "$NO_LIMIT" env "${test_build[@]}" "${build_programs[@]}" --all-targets
    fi
    await_builds
    # The steps run copies, so that another build in this checkout does not change them.
    install -D -t target/tested target/debug/{paxos,wire,libpaxos_c.so,libpaxos_python.so}
    ln -sfn ../debug/examples target/tested/examples
    export PAXOS_BIN=$root/target/tested/paxos WIRE_BIN=$root/target/tested/wire FORGE_BIN=$root/target/debug/forge
}

build_release() {
    wait_for_steps 0
    begin_step "build the release" "$NO_LIMIT" cargo build --release --target-dir target \
        --workspace --exclude paxos-tests --lib --bins --example typed
    await_builds
    export PAXOS_BIN=$root/target/release/paxos WIRE_BIN=$root/target/release/wire
}

build_earlier_releases() {
    local releases=${PAXOS_RELEASES:-$root/target/releases} previous last
    begin_step "build the earlier releases" "$NO_LIMIT" "$suite/compat/run.sh" build
    await_builds
    # Life cycles begin on the last release of protocol level 1, so that their upgrade raises the level.
    previous=$releases/$(awk '$1 == "0.2.0" { print $2 }' "$suite/compat/releases.txt")/target/release/paxos
    if [[ -x $previous ]]; then export OLD_PAXOS_BIN=$previous; fi
    # That release cannot change its members, so those runs begin on the latest one.
    last=$releases/$(awk 'END { print $2 }' "$suite/compat/releases.txt")/target/release/paxos
    if [[ -x $last ]]; then export LAST_PAXOS_BIN=$last; fi
}

install_cargo_tools() {
    local tool
    PATH=$root/target/tools/bin:$PATH
    for tool in cargo-deny cargo-deb; do
        command -v "$tool" >/dev/null || begin_step "install $tool" "$NO_LIMIT" cargo install --locked --debug --root target/tools "$tool"
    done
    wait_for_steps 0
}

# Prints a temporary directory that is in memory, if there is room. Test clusters have a `suspect` below a second, and
# each acceptor that starts writes 128 MiB. On a disk that they share, a sync can outlast `suspect`, and then nobody leads.
quick_directory() {
    local free
    free=$(df -k --output=avail /dev/shm 2>/dev/null | tail -n 1) || true
    if [[ -w /dev/shm ]] && ((free >= 8 << 20)); then echo /dev/shm; else echo "${TMPDIR:-/tmp}"; fi
}

cargo_test=(env "${test_build[@]}" cargo test --workspace --no-fail-fast)
quick_tests=(--lib --bins --test roles)
# The program under test is known only after its build.
# shellcheck disable=SC2016 # for the inner shell
simulate=("$BASH" -xc 'exec "$PAXOS_BIN" -qq sim "$@"' simulate)
[[ $quick ]] || prerequisites+=(install_packages)
if [[ ! $shell ]]; then
    prerequisites+=(build_tests)
elif [[ ${PAXOS_BIN-} ]]; then
    prerequisites+=(await_builds)
else
    prerequisites+=(build_tests build_release) # The harness and the examples come from the first of these.
fi

# --- Rust -----------------------------------------------------------------------------------------------------------

if [[ ! $shell ]]; then
    if is_lint_rust rustc && cargo fmt --version &>/dev/null && cargo clippy --version &>/dev/null; then
        beside "cargo fmt --all --check" $step_limit cargo fmt --all --check
        # cargo fmt does not see the modules that a macro declares.
        beside "rustfmt --check processes" $step_limit rustfmt --edition 2024 --check "$suite"/processes/*.rs
    else
        skipped "rustfmt, clippy and rustdoc" "they run only with Rust $lint_rust, because other versions have other rules"
    fi
    if [[ $quick ]]; then
        alone "Rust tests without real processes" $suite_limit "${cargo_test[@]}" "${quick_tests[@]}"
    else
        behind "unit tests" $suite_limit "${cargo_test[@]}" --lib --bins
        # Each benchmark runs once, to see that it does; `cargo bench` measures.
        behind "other Rust tests without real processes" $suite_limit "${cargo_test[@]}" \
            --test allocations --test check --test fuzz --test kit --test model --test roles --bench codec --bench turns
        # These tests keep all processors busy, which would starve the clusters of other steps.
        alone "Rust tests with real processes" $suite_limit env TMPDIR="$(quick_directory)" "${cargo_test[@]}" --test processes
        beside "examples in the API reference" "$NO_LIMIT" "${cargo_test[@]}" --doc
        beside "tests of planted.sh" $step_limit python3 -B -m unittest discover "$suite/planted"
    fi
fi

# --- the simulator and the shell suite -------------------------------------------------------------------------------

if [[ $quick ]]; then
    checked run.sh 1000
    checked run_kill_leader.sh 3000
    conclude
fi

behind "shellcheck" $suite_limit "$suite/lib/shellcheck.sh"
behind "paxos sim --seeds 160" $suite_limit "${simulate[@]}" --from 48 --seeds 160
beside "run_bindings.sh" $suite_limit env TIME_LIMIT=200 "$suite/run_bindings.sh" "$scripts"
declared ci '*'
scenario run_addresses.sh
scenario run_unicast.sh
checked run_migrate.sh 20000
beside "check_selftest.sh" $step_limit "$suite/check_selftest.sh"
beside "check_starters.sh" $step_limit "$suite/check_starters.sh"

checked run.sh 1000
checked run.sh 10000
checked run_2acceptor.sh 1000
scenario run_1acceptor.sh 1000
checked run_late_acceptor.sh 1000
checked run_catch_up.sh 10000
checked run_late_learner.sh 10000
checked run_kill_leader.sh 3000
checked run_kill_leader.sh 300000 0
checked run_kill_acceptors.sh 20000
checked run_rolling_restart.sh 20000 4
scenario run_lines.sh
checked run_deaf_tail.sh 1000
checked run_full_disk.sh
checked run_damaged_disk.sh
checked run_trace.sh 10000
scenario run_dissector.sh 1000
scenario run_flow.sh 10
scenario run_check.sh 20000
scenario run_units.sh 1000
scenario run_status.sh 1000
scenario run_doctor.sh
for loss in 10 30 50; do
    checked run_loss.sh 2000 $loss
    checked run_per_receiver_loss.sh 2000 $loss
done
beside "demo.sh 10000" $step_limit "$scripts/demo.sh" 10000
[[ $long ]] || conclude

# --- the long steps -------------------------------------------------------------------------------------------------

wait_for_steps 0
jobs=${STEPS:-$(($(nproc) + 1))} step_limit=$((3600 * scale)) suite_limit=$((3600 * scale)) SCALE=$scale
if ((scale == 1)); then label='long: '; else label="long x$scale: "; fi
behind "shellcheck with sourced files" $suite_limit "$suite/lib/shellcheck.sh" -x
behind "crowds of a thousand" $suite_limit "${cargo_test[@]}" --test roles crowds -- --ignored --nocapture
beside "slow Rust tests with real processes" $suite_limit "${cargo_test[@]}" --test processes -- --ignored --test-threads 1

# From here on, the runs use the program that users have.
prerequisites+=(build_release build_earlier_releases)
wait_for_steps 0
# A thousand processes start in time only if no other step takes processors from them.
alone "run_crowd.sh 1000" $step_limit "$suite/run_crowd.sh" "$scripts" 1000
alone "run_crowd.sh 1000 unicast" $step_limit "$suite/run_crowd.sh" "$scripts" 1000 unicast
behind "scenarios with at least $((20 * scale)) seeds each" $suite_limit env PAXOS_SEEDS=$((20 * scale)) "${cargo_test[@]}" --test roles
# Each run tries seeds that no run has tried. The step's log begins with the first one, and FIRST_SEED chooses it.
behind "paxos sim with $((4000 * scale)) new seeds" $suite_limit \
    "${simulate[@]}" --from "${FIRST_SEED:-$((EPOCHSECONDS * 100000))}" --seeds $((4000 * scale))
# Each takes gigabytes, so they run one at a time.
behind "the large models" $suite_limit "${cargo_test[@]}" --test model -- --ignored --test-threads 1 --nocapture
declared long '!(building)'
checked run.sh 100000
checked run.sh 500000
checked run_catch_up.sh 500000
checked run_late_learner.sh 500000
checked run_kill_leader.sh 500000 0
checked run_kill_acceptors.sh 100000 4
checked run_rolling_restart.sh 100000 8
for loss in 10 30 50; do
    checked run_loss.sh 10000 $loss
    checked run_per_receiver_loss.sh 10000 $loss
done

# The steps that mostly compile come last, so that they starve no cluster.
wait_for_steps 0
jobs=${STEPS:-1} prerequisites+=(install_cargo_tools)
if is_lint_rust rustc; then beside "cargo clippy" "$NO_LIMIT" cargo clippy --workspace --all-targets -- -D warnings; fi
beside "cargo deny: licences, bans and sources" 300 cargo deny --workspace check licenses bans sources
beside "cargo deny: advisories" 300 "$BASH" -c '
    cargo deny fetch db || { echo "skipped: the database of advisories cannot be fetched"; exit 77; }
    cargo deny --workspace check advisories'
beside "demo.sh with its own build" "$NO_LIMIT" env -u PAXOS_BIN CARGO_TARGET_DIR=target/first-run "$scripts/demo.sh" 10000
beside "run_package.sh" "$NO_LIMIT" "$suite/run_package.sh"
declared long building
conclude

#!/usr/bin/env bash
# all.sh [--quick|--long] [--shell]: run every test; CI does.
#
# It builds everything once, then runs the Rust tests, lints, the simulator and the shell suite.
#   --quick  only what everyday work needs: format, Rust tests without real processes, two plain runs
#   --long   also longer runs: new seeds, the large models, cargo deny, 20 minutes of chaos, the Debian package
#   --shell  only the shell suite, with the release build (built first if it is missing)
# Steps that mostly wait run beside each other: STEPS at once. The default is 2 for each processor.
# The steps that --long adds default to the number of processors plus 1.
# At the end it prints a table and `N passed, N failed, N skipped`, and fails if a step failed. results-all/ (or RESULTS)
# keeps what each step printed, beside the outputs of its processes.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/run.sh
. "$(dirname "$(readlink -f "$0")")/lib/run.sh"

long='' quick='' shell=''
for argument; do
    case $argument in
    --long) long=1 ;;
    --quick) quick=1 ;;
    --shell) shell=1 ;;
    *)
        echo "usage: all.sh [--quick|--long] [--shell]" >&2
        exit 2
        ;;
    esac
done
root=$(dirname "$suite")
scripts=$root/scripts
jobs=${STEPS:-$((2 * $(nproc)))}
step_limit=300 # seconds for a run of the suite
patience=900   # for a step that builds, computes, or holds many tests
leisure=900    # for one that gets only the processor time that the others leave
cd "$root"
fresh_results "${RESULTS:-$suite/results-all}"
base=$RESULTS
arm

# --- steps ----------------------------------------------------------------------------------------------------------

passed=0 failures=0 skips=0 number=0 table=''
active=()                                        # numbers of the steps that run
background=()                                    # the same for those that `behind` has started
declare -A name_of=() log_of=() begun_at=() done_by=() # by number: name, log, start in µs, second at which it must be done

# row RESULT SECONDS NAME DETAIL
row() {
    local text
    text=$(printf '%-7s %7s  %-53s %s' "$@")
    table+=$text$'\n'
    clear_progress
    echo "$text"
}

skipped() {
    skips=$((skips + 1))
    row skipped - "$1" "$2"
}

# begin NAME LIMIT COMMAND...: starts a step in a process group of its own. It has LIMIT seconds.
begin_step() {
    local name=$1 limit=$2
    shift 2
    number=$((number + 1))
    export RESULTS
    RESULTS=$base/$(printf '%02d-%s' $number "${name//[^A-Za-z0-9]/-}")
    name_of[$number]=$name log_of[$number]=$RESULTS.log begun_at[$number]=${EPOCHREALTIME/./}
    done_by[$number]=$((SECONDS + limit))
    # The step leaves its end, its exit status and its processor time in a file: the shell forgets how a process ended once its
    # number is used again.
    # shellcheck disable=SC2016 # for the inner shell
    setsid -- "$BASH" -c '
        # Linux may share the processors among sessions first. Then `nice` alone would change nothing.
        if [[ $1 == nice ]]; then echo 10 2>/dev/null >/proc/self/autogroup; fi
        code=0; "$@" || code=$?; echo "${EPOCHREALTIME/./} $code" >"$0"; times >>"$0"
        trap "" TERM; kill -TERM 0 # Orphans in its process group end with the step.
        exit $code' "$RESULTS.end" "$@" </dev/null >>"$RESULTS.log" 2>&1 8<&- &
    pid[step$number]=$!
    groups+=("$!")
    active+=("$number")
}

# end_step NUMBER: reports a step that has ended, or ends one that took too long. Status 77 means that it skipped itself.
end_step() {
    local step=step$1 name=${name_of[$1]} log=${log_of[$1]} code=0 ended_at='' seconds detail='' give
    if running "$step"; then
        echo "all.sh: not done in time" >>"$log"
        signal "$step" TERM
        give=$((SECONDS + 10)) # for the processes of its own
        while running "$step" && ((SECONDS < give)); do sleep 0.05; done
        signal "$step" KILL
        disown "${pid[$step]}" 2>/dev/null || true
        forget "$step"
        code=124
    else
        reap "$step"
        read -r ended_at code <"${log%.log}.end" || code=${status[$step]}
    fi
    seconds=$(awk -v us=$((${ended_at:-${EPOCHREALTIME/./}} - begun_at[$1])) 'BEGIN { printf "%.1f s", us / 1e6 }')
    if [[ -s ${log%.log}/summary ]]; then
        detail=$(grep -v '^peak memory' "${log%.log}/summary" | awk '{ printf "%s%s", (NR > 1 ? "; " : ""), $0 }') || true
    else
        detail=$(grep -E '^(demo.sh: [0-9]+ values|check_|[0-9]+ runs, )' "$log" | tail -n 1) || true
    fi
    case $code in
    0)
        passed=$((passed + 1))
        row ok "$seconds" "$name" "$detail"
        ;;
    "$SKIPPED")
        skips=$((skips + 1))
        row skipped "$seconds" "$name" "$(grep -m 1 -o 'skipped: .*' "$log" | cut -c 10-)"
        ;;
    *)
        failures=$((failures + 1))
        row FAILED "$seconds" "$name" "status $code; $log; it ended with: $(tail -n 1 -- "$log" | cut -c 1-300)"
        tail -n 60 -- "$log" | cut -c 1-400 | sed 's/^/        | /'
        ;;
    esac
}

# end_finished_steps ARRAY: reports the steps that have ended or are overdue, and removes them.
end_finished_steps() {
    local -n steps=$1
    local each left=()
    for each in "${steps[@]}"; do
        if running "step$each" && ((SECONDS < done_by[$each])); then left+=("$each"); else end_step "$each"; fi
    done
    steps=("${left[@]}")
}

# wait_for_steps MOST: reports steps as they end, until at most MOST run.
wait_for_steps() {
    if (($1 == 0)); then active+=("${background[@]}") background=(); fi
    while ((${#active[@]} > $1)); do
        end_finished_steps active
        # Reap background steps now, because the kernel may reuse their pids later in the run.
        end_finished_steps background
        if [[ -t 2 ]] && ((${#active[@]})); then
            clear_progress
            printf '        %7s  %s' ... "${name_of[${active[0]}]}" >&2
        fi
        if ((${#active[@]} > $1)); then sleep 0.05; fi
    done
}

# alone NAME LIMIT COMMAND...: while no other step runs.
alone() {
    wait_for_steps 0
    begin_step "$@"
    wait_for_steps 0
}

# beside NAME LIMIT COMMAND...: beside others, as soon as there is a place.
beside() {
    wait_for_steps $((jobs - 1))
    begin_step "$@"
}

# behind NAME LIMIT COMMAND...: at once, with the processor time that the other steps leave. It takes none of their places.
# That may be a twentieth of a core, so it is no place for real processes with timeouts.
behind() {
    begin_step "$1" "$2" nice "${@:3}"
    background+=("$number")
    unset 'active[-1]'
}

# scenario SCRIPT ARGUMENT...: a run of the suite.
scenario() {
    beside "$*" "$step_limit" "$suite/$1" "$scripts" "${@:2}"
}

# checked SCRIPT ARGUMENT...: the same, and the four checks look at its outputs.
checked() {
    # shellcheck disable=SC2016 # for the inner shell
    beside "$*" "$step_limit" "$BASH" -c '"$1/$2" "${@:3}" && "$1/check_all.sh"' checked "$suite" "$1" "$scripts" "${@:2}"
}

# declared ci|long: the steps that scripts ask for themselves, in lines such as `# ci: checked 1000`. The first word is
# `scenario`, `checked`, or `plain` for a script that takes no directory of role scripts. `behind` is like `plain`, for a
# script that mostly computes. Its arguments follow.
declared() {
    local script words
    while IFS=: read -r script _ words; do
        read -ra words <<<"$words"
        case ${words[0]} in
        scenario | checked) "${words[0]}" "$script" "${words[@]:1}" ;;
        plain) beside "$script ${words[*]:1}" $patience "$suite/$script" "${words[@]:1}" ;;
        behind) behind "$script ${words[*]:1}" $leisure "$suite/$script" "${words[@]:1}" ;;
        *) beside "$script: unknown kind of step '${words[0]}'" 10 false ;;
        esac
    done < <(cd "$suite" && grep "^# $1: " -- *.sh */*.sh)
}

# --- what is needed -------------------------------------------------------------------------------------------------

packages=()
if [[ ! $quick ]]; then
    for pair in iptables:iptables ip:iproute2 tshark:tshark shellcheck:shellcheck mkfs.ext4:e2fsprogs \
        tcpdump:tcpdump python3:python3 chromium:chromium systemd-analyze:systemd groff:groff-base tmux:tmux \
        prometheus:prometheus faketime:faketime pkg-config:pkg-config /usr/bin/time:time curl:curl \
        valgrind:valgrind; do
        command -v "${pair%:*}" >/dev/null || packages+=("${pair#*:}")
    done
    python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
    if [[ $long ]]; then
        for pair in mmdebstrap:mmdebstrap nginx:nginx node:nodejs; do
            command -v "${pair%:*}" >/dev/null || packages+=("${pair#*:}")
        done
    fi
    if [[ $long && $(uname -m) == x86_64 ]]; then # for ports/arm.sh
        command -v qemu-aarch64 >/dev/null || packages+=(qemu-user)
        command -v aarch64-linux-gnu-gcc >/dev/null || packages+=(gcc-aarch64-linux-gnu)
        [[ -e /usr/aarch64-linux-gnu/lib/libc.so ]] || packages+=(libc6-dev-arm64-cross)
    fi
fi
if ((${#packages[@]} == 0)); then
    :
elif ((EUID != 0)) || ! command -v apt-get >/dev/null; then
    skipped "install ${packages[*]}" "only root with apt-get can; what needs them is skipped below"
else
    # shellcheck disable=SC2016 # for the inner shell
    behind "install ${packages[*]}" 900 "$BASH" -c '
        export DEBIAN_FRONTEND=noninteractive
        { apt-get -q update && apt-get -q -y --no-install-recommends install "$@"; } ||
            { echo "skipped: apt-get failed; what needs them is skipped below"; exit 77; }' install "${packages[@]}"
fi

# --- Rust -----------------------------------------------------------------------------------------------------------

# One profile serves lints, tests and the shell suite, so each crate is compiled once. It has debug assertions.
test_build=(CARGO_INCREMENTAL=0 CFLAGS=-O0 CARGO_PROFILE_DEV_DEBUG=0 CARGO_PROFILE_DEV_CODEGEN_UNITS=1
    "RUSTC_WORKSPACE_WRAPPER=$suite/lib/rustc.sh")
if [[ $shell ]]; then
    alone "build the program, if it is missing" 900 "$scripts/start.sh" build
elif ! cargo --version >/dev/null 2>&1; then
    skipped "everything in Rust" "cargo is missing"
    wait_for_steps 0
else
    export "${test_build[@]}"
    beside "build with clippy and rustdoc" 900 cargo build --workspace --all-targets --profile test
    wait_for_steps 0
    if ((failures)); then
        echo "$passed passed, $failures failed, $skips skipped"
        exit 1
    fi
    # Copies, because run_bindings.sh rebuilds the library while other steps use it.
    install -D -t target/tested target/debug/{paxos,wire,libpaxos_c.so}
    ln -sfn ../debug/examples target/tested/examples
    export PAXOS_BIN=$root/target/tested/paxos WIRE_BIN=$root/target/tested/wire FORGE_BIN=$root/target/debug/forge
    if cargo fmt --version >/dev/null 2>&1; then
        beside "cargo fmt --all --check" 60 cargo fmt --all --check
        # cargo fmt does not see the modules that a macro declares.
        beside "rustfmt --check processes" 60 rustfmt --edition 2024 --check "$suite"/processes/*.rs
    fi
    if [[ $quick ]]; then
        alone "Rust tests without real processes" 300 cargo test --workspace --lib --bins --test roles
    else
        behind "unit tests" 1800 cargo test --workspace --no-fail-fast --lib --bins
        # Each benchmark runs once, to see that it does; `cargo bench` measures.
        behind "other Rust tests without real processes" 1800 cargo test --workspace --no-fail-fast \
            --test allocations --test check --test fuzz --test kit --test model --test roles --bench codec --bench turns
        # Some of these measure, so no other cluster runs beside them.
        beside "Rust tests with real processes" 600 cargo test --workspace --test processes
        while running "step${active[-1]}" && ((SECONDS < done_by[${active[-1]}])); do sleep 0.1; done
        beside "examples in the API reference" 300 cargo test --workspace --doc
        beside "tests of planted.sh" 120 python3 -B -m unittest discover "$suite/planted"
    fi
fi

# --- the simulator and the shell suite -------------------------------------------------------------------------------

if [[ $quick ]]; then
    :
elif command -v shellcheck >/dev/null; then
    # With -x it goes through lib/run.sh again for each script. Without, it cannot tell who declares and reads a variable.
    if [[ $long ]]; then sourced=-x; else sourced=--exclude=SC1091,SC2004,SC2034,SC2153,SC2154; fi
    printf '%s\0' .ci/run scripts/*.sh scripts/debian/{postinst,prerm,postrm} paxos-tests/{,*/}*.sh >"$base/scripts"
    behind "shellcheck" 1800 xargs -0 -n 1 -a "$base/scripts" shellcheck "$sourced"
else
    skipped "shellcheck" "it is missing"
fi

paxos=${PAXOS_BIN:-$paxos}
if [[ $quick ]]; then
    checked run.sh 1000
    checked run_kill_leader.sh 3000
    wait_for_steps 0
elif [[ ! -x $paxos ]]; then
    skipped "the simulator and the shell suite" "$paxos is missing"
else
    beside "paxos sim --seeds 160" 600 "$paxos" -qq sim --from 48 --seeds 160
    beside "run_bindings.sh" 900 env -u RUSTC_WORKSPACE_WRAPPER TIME_LIMIT=200 "$suite/run_bindings.sh" "$scripts"
    declared ci
    scenario run_addresses.sh
    scenario run_unicast.sh
    checked run_migrate.sh 20000
    beside "check_selftest.sh" 150 "$suite/check_selftest.sh"
    beside "check_starters.sh" 150 "$suite/check_starters.sh"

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
    beside "demo.sh 10000" 300 "$scripts/demo.sh" 10000
fi

if [[ $long ]]; then
    wait_for_steps 0
    jobs=${STEPS:-$(($(nproc) + 1))} step_limit=3600 patience=3600 leisure=14400
    export PATH=$root/target/tools/bin:$PATH
    for tool in cargo-deny cargo-deb; do
        command -v $tool >/dev/null || behind "install $tool" $patience env -u RUSTC_WORKSPACE_WRAPPER \
            cargo install --locked --debug --root target/tools $tool
    done
    behind "scenarios with 100 seeds each" $patience env PAXOS_SEEDS=100 cargo test --workspace --test roles
    behind "crowds of a thousand" $patience cargo test --workspace --test roles crowds -- --ignored --nocapture
    beside "slow Rust tests with real processes" 3600 cargo test --workspace --test processes -- --ignored --test-threads 1
    # From here on, the runs use the program that users have.
    unset PAXOS_BIN WIRE_BIN FORGE_BIN "${test_build[@]%%=*}"
    behind "cargo build --release" $patience cargo build --release
    behind "build the earlier releases" $patience "$suite/compat/run.sh" build
    behind "cargo clippy" $patience cargo clippy --workspace --all-targets -- -D warnings
    wait_for_steps 0
    # A thousand processes start in time only if no other step takes processors from them.
    alone "run_crowd.sh 1000" $step_limit "$suite/run_crowd.sh" "$scripts" 1000
    alone "run_crowd.sh 1000 unicast" $step_limit "$suite/run_crowd.sh" "$scripts" 1000 unicast
    beside "cargo deny: licences, bans and sources" 300 cargo deny --workspace check licenses bans sources
    beside "cargo deny: advisories" 300 "$BASH" -c '
        cargo deny fetch db || { echo "skipped: the database of advisories cannot be fetched"; exit 77; }
        cargo deny --workspace check advisories'
    # Each run tries seeds that no run has tried. The name of the step repeats a failure, and so does FIRST_SEED.
    first_seed=${FIRST_SEED:-$((EPOCHSECONDS * 100000))}
    options=(sim --from "$first_seed" --seeds 15000)
    behind "paxos ${options[*]}" $leisure target/release/paxos -qq "${options[@]}"
    # Each takes gigabytes, so they run one at a time.
    behind "the large models" $leisure env "${test_build[@]}" \
        cargo test --workspace --test model -- --ignored --test-threads 1 --nocapture
    beside "run_package.sh" 3600 "$suite/run_package.sh"
    # Life cycles begin on the last release of protocol level 1, so that their upgrade raises the level.
    previous=${PAXOS_RELEASES:-$root/target/releases}/$(awk '$1 == "0.2.0" { print $2 }' "$suite/compat/releases.txt")/target/release/paxos
    if [[ -x $previous ]]; then export OLD_PAXOS_BIN=$previous; fi
    declared long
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
fi

# --- the end --------------------------------------------------------------------------------------------------------

wait_for_steps 0
echo
printf '%-7s %7s  %-53s %s\n' result time step detail
printf '%s\n' "$table"
echo "$passed passed, $failures failed, $skips skipped"
((failures == 0))

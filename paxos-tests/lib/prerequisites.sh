# shellcheck shell=bash
# What the steps of all.sh need: packages and builds. Sourced after lib/steps.sh, never run.
# shellcheck disable=SC2154,SC2317 # all.sh sets what is not set here, and `once` calls the functions

declare -A is_done=()

once() {
    local each
    for each; do
        [[ ! ${is_done[$each]-} ]] || continue
        is_done[$each]=1
        "$each"
    done
}

# prepare_for PLACE COMMAND: provides what this step of the current level needs, unless an earlier step has done so.
prepare_for() {
    if [[ $level == search ]]; then
        once build_tests start_budget
        return
    fi
    if [[ $level != default && ! $quick ]]; then once "install_for_$level"; fi
    if [[ $level == release ]]; then once use_release; fi
    [[ $1 != building ]] || return 0
    [[ ! $shell || ! ${PAXOS_BIN-} ]] || return 0
    # These commands build what they need, or need no program.
    [[ ! $test || ! $2 =~ cargo_test|unittest|planted/|lint/(lint|shellcheck|sizes) ]] || return 0
    once build_tests
    if [[ $shell ]]; then once use_release; fi
    if [[ $2 == with_optimization\ * ]]; then once build_release; fi
    local version versions
    [[ $2 =~ ^with_releases\ ([^ ]+) ]] || return 0
    versions=${BASH_REMATCH[1]}
    for version in $(earlier_releases "$versions"); do build_earlier_release "$version"; done
}

# The budget of --search begins after the test build. The new seeds get at least its last third.
start_budget() {
    [[ $minutes ]] || return 0
    export SEEDS_BEGIN=$((EPOCHSECONDS + 40 * minutes)) SEARCH_ENDS=$((EPOCHSECONDS + 60 * minutes))
}

# install_packages PROGRAM:PACKAGE...: installs the Debian packages of the programs and files that are missing.
install_packages() {
    local pair packages=()
    for pair; do
        command -v "${pair%:*}" >/dev/null || [[ -e ${pair%:*} ]] || packages+=("${pair#*:}")
    done
    python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
    ((${#packages[@]})) || return 0
    # shellcheck disable=SC2016 # for the inner shell
    building "install ${packages[*]}" "$BASH" -c '
        skip() { echo "skipped: $1; the steps that need these packages skip themselves"; exit 77; }
        { ((EUID == 0)) && command -v apt-get; } || skip "only root with apt-get can install them"
        export DEBIAN_FRONTEND=noninteractive
        { apt-get -q update && apt-get -q -y --no-install-recommends install "$@"; } || skip "apt-get failed"
    ' install "${packages[@]}"
}

install_for_system() {
    install_packages iptables:iptables ip:iproute2 tshark:tshark shellcheck:shellcheck mkfs.ext4:e2fsprogs \
        tcpdump:tcpdump strace:strace python3:python3 chromium:chromium systemd-analyze:systemd groff:groff-base tmux:tmux \
        prometheus:prometheus faketime:faketime pkg-config:pkg-config /usr/bin/time:time curl:curl valgrind:valgrind
}

install_for_long() {
    once install_for_system
    install_packages nginx:nginx node:nodejs jq:jq
}

install_for_release() {
    local tool for_arm=()
    once install_for_system
    if [[ $(uname -m) == x86_64 ]]; then
        for_arm=(qemu-aarch64:qemu-user aarch64-linux-gnu-gcc:gcc-aarch64-linux-gnu
            /usr/aarch64-linux-gnu/lib/libc.so:libc6-dev-arm64-cross)
    fi
    install_packages mmdebstrap:mmdebstrap jq:jq "${for_arm[@]}"
    PATH=$workspace/target/tools/bin:$PATH
    for tool in cargo-deny cargo-deb; do
        command -v "$tool" >/dev/null || begin_step "install $tool" "$NO_LIMIT" cargo install --locked --debug --root target/tools "$tool"
    done
    wait_for_steps 0
}

# One build serves the Rust tests and the shell suite, so each crate is compiled once.
build_tests() {
    command -v cargo >/dev/null || die "cargo is missing; install Rust, or set PAXOS_BIN and pass --shell"
    local examples=(--examples) tests=(--tests)
    # The default level alone compiles only the examples and the test programs that it runs.
    if [[ $test ]]; then
        tests=()
    elif [[ $levels == default ]]; then
        examples=(--example={ledger,typed})
        mapfile -t tests < <(awk '$1 == "default" && $4 == "cargo_test_part" { for (i = 6; i <= NF; i++) print "--test=" $i }' "$suite/steps.txt")
    fi
    begin_step "build the programs and the tests" "$NO_LIMIT" "${build_programs[@]}" "${examples[@]}" "${tests[@]}"
    # That build often waits for a single crate, which leaves a processor for the releases that a whole long run needs.
    if [[ $levels == *long* && ! $only$test ]]; then behind "build the earlier releases" "$suite/compat/run.sh" build; fi
    await_builds
    # The steps run copies, so that another build in this checkout does not change them.
    install -D -t target/tested target/debug/{paxos,wire,libpaxos_c.so,libpaxos_python.so}
    ln -sfn ../debug/examples target/tested/examples
    export PAXOS_BIN=$workspace/target/tested/paxos WIRE_BIN=$workspace/target/tested/wire
}

build_release() {
    wait_for_steps 0
    begin_step "build the release" "$NO_LIMIT" cargo build --release --target-dir target \
        --workspace --exclude paxos-tests --exclude paxos-counts --lib --bins --example typed --example ledger
    await_builds
}

use_release() {
    once build_release
    export PAXOS_BIN=$workspace/target/release/paxos WIRE_BIN=$workspace/target/release/wire
}

# build_earlier_release VERSION: waits for the running steps first, because a build would starve their clusters.
build_earlier_release() {
    [[ ! -x $(program_of_release "$1") && ! ${is_done[$1]-} ]] || return 0
    is_done[$1]=1
    wait_for_steps 0
    begin_step "build release $1" "$NO_LIMIT" "$suite/compat/run.sh" build "$1"
    await_builds
}

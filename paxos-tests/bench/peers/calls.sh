#!/usr/bin/env bash
# calls.sh [--tune | --default-profile | --check] [OPTION...]: builds the benchmark in calls/, and runs it in a network of its own.
# It compares replicated calls with OmniPaxos and openraft: see calls/README.md, and --help for the options.
#   --tune   builds incrementally, so that a change to the library takes seconds
#   --default-profile  builds all systems with Cargo's default release profile, as it does without this option
#   --check  lints the benchmark, and runs each part for a moment
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../../lib/run.sh"

crate=$suite/bench/peers/calls profile=release is_check=''
case ${1-} in
--tune)
    profile=tune
    shift
    ;;
--default-profile) shift ;;
--check)
    profile=smoke is_check=1
    set -- --rounds 1 --millis 20 --plot /dev/null "${@:2}"
    ;;
esac

# The script starts again inside the new network, where cargo cannot fetch anything.
if [[ -z ${CALLS_ARE_BUILT-} ]]; then
    package=(--manifest-path "$crate/Cargo.toml" --target-dir "$crate/target" --locked)
    if [[ $is_check ]] && is_lint_rust rustc; then
        (cd "$crate" && cargo fmt --check)
        cargo clippy "${package[@]}" --workspace -- -D warnings
    fi
    cargo build "${package[@]}" --profile "$profile"
    # For `paxos init`, and for the separate roles that streaming is compared with.
    if [[ -z ${PAXOS_BIN-} && $profile == release ]]; then "$suite/../scripts/start.sh" rebuild; fi
    export CALLS_ARE_BUILT=1
fi
required=1 enter_private_net
mount -t tmpfs tmpfs /run # The names of the hosts' namespaces end with this run.
sysctl -qew net.bridge.bridge-nf-call-iptables=0
exec "$crate/target/$profile/calls" --paxos "$paxos" "$@"

#!/usr/bin/env bash
# step.sh COMMAND: runs a command of steps.txt, which may use these functions.
# shellcheck disable=SC2317 # the command calls them
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=build.sh
. "$(dirname "$(readlink -f "$0")")/build.sh"
cd "$workspace/paxos-tests"

cargo_test() {
    cargo test "${shared_build[@]}" --no-fail-fast "$@"
}

# simulate OPTION...: prints its command first, so that the log says how to repeat the seeds.
simulate() {
    echo "paxos sim $*"
    "$PAXOS_BIN" -qq sim "$@"
}

# scenario SCRIPT ARGUMENT...: a run that takes the directory of the role scripts.
scenario() {
    "./$1" "$workspace/scripts" "${@:2}"
}

# checked SCRIPT ARGUMENT...: such a run, followed by the four checks of its outputs.
checked() {
    scenario "$@"
    ./check_all.sh
}

eval "$1"

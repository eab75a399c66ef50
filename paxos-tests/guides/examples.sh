# shellcheck shell=bash
# For runs of Cargo's examples. Sourced after lib/run.sh, never run.
# shellcheck disable=SC2034,SC2154 # lib/run.sh sets and reads the rest

examples=$(readlink -m "${EXAMPLES:-$suite/../target/debug/examples}")
required=1

# start_group COMMAND...: in the background and in RESULTS, as a process group that ends with the script.
start_group() {
    setsid -- env -C "$RESULTS" "$@" 8<&- &
    groups+=("$!")
}

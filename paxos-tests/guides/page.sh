# shellcheck shell=bash
# For scripts that follow a page of the manual in one shell. Sourced after lib/run.sh, never run.
# shellcheck disable=SC2034,SC2154 # lib/run.sh sets and reads the rest

required=1 # the pages use the usual ports

# make_home: gives the reader an empty home in memory, the command `paxos` and the Python package.
make_home() {
    export HOME=$RESULTS/home PYTHONPATH=$RESULTS/python PATH=$RESULTS/bin:$PATH no_proxy='*'
    mkdir -p "$HOME" "$RESULTS/bin"
    mount -t tmpfs home "$HOME"
    ln -s "$(readlink -f "$paxos")" "$RESULTS/bin/paxos"
    "$suite/python/assemble.sh" "$PYTHONPATH"
}

# page_commands PAGE: prints the commands of that page in docs/, without those that install or build.
page_commands() {
    python3 -B "$suite/guides/page_script.py" "$suite/../docs/$1" | grep -vE '^(python3 -m venv|pip install|cargo build) '
}

# follow_commands DIR: runs the file `commands` of the results in that directory.
follow_commands() {
    setsid -- timeout "$time_limit" env -C "$1" \
        "$BASH" -euv -o pipefail "$RESULTS/commands" >"$RESULTS/logs/commands.log" 2>&1 8<&- &
    groups+=("$!")
    wait "$!" || fail "a command failed, or never printed what the page shows"
}

# shows COMMAND PATTERN: page_script.py writes a call of this for each command of a `console` block.
shows() {
    until [[ $(eval "$1" 2>&1 | tee ~/../logs/shown.log) =~ ^$2$ ]]; do sleep 0.2; done
}
export -f shows

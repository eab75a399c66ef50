# shellcheck shell=bash
# Selects, runs and reports the steps of all.sh. Sourced after lib/run.sh, never run.
# shellcheck disable=SC2154 # lib/run.sh and all.sh set what is not set here

NO_LIMIT=100000000 # seconds for a step that compiles, which takes as long as the machine needs
FAILURE='^(FAILED|FAIL:|ERROR:?)( |$)|^test [^ ]+ \.\.\. FAILED' # how the tests report one in their logs
record=$workspace/target/passed-steps # a line for each step that has passed: the source's fingerprint, a tab, and the name
label='' # goes before the names of the steps
passed=0 failures=0 skips=0 number=0 selected=0 table='' failed_rows=''
active=()                                        # numbers of the steps that run
background=()                                    # the same for those that `behind` has started
declare -A name_of=() log_of=() begun_at=() done_by=() # by number: name, log, start in µs, second at which it must be done
declare -A limit_of=()

# row RESULT SECONDS NAME DETAIL
row() {
    local text
    text=$(printf '%-7s %7s  %-34s %s' "$@")
    if [[ $1 == FAILED ]]; then failed_rows+=$text$'\n'; else table+=$text$'\n'; fi
    clear_progress
    echo "$text"
}

# Identifies the source, with uncommitted changes, and whatever else decides what a step tests.
fingerprint() {
    {
        echo "$shell ${PAXOS_BIN-} ${CONF-}"
        rustc --version || true
        # Outside a git checkout no two runs count as the same.
        { git ls-files -z --cached --others --exclude-standard || echo "$EPOCHREALTIME" >&2; } | sort -z | xargs -0 -r cksum || true
    } 2>&1 | sha256sum | cut -c 1-16
}

# is_wanted NAME COMMAND: whether the step must run. --list only prints it, and one that --resume leaves out gets its row here.
is_wanted() {
    local earlier
    [[ -z $only || $label$1 =~ $only || $label$2 =~ $only ]] || return 1
    selected=$((selected + 1))
    if [[ $list ]]; then
        printf '%-30s %s\n' "$label$1" "$2"
        return 1
    fi
    earlier=$(awk -F '\t' -v name="$label$1" '$2 == name { print $1 }' "$record")
    if [[ $resume && $earlier == "$source" ]]; then
        row ok - "$label$1" "it passed in an earlier run"
    elif [[ $resume == any && $earlier ]]; then
        row ok - "$label$1" "it passed in an earlier run, on another source"
    else
        return 0
    fi
    passed=$((passed + 1))
    return 1
}

# forget_pass NAME: only the last attempt of a step counts.
forget_pass() {
    awk -F '\t' -v name="$1" '$2 != name' "$record" >"$record.$$"
    mv -- "$record.$$" "$record"
}

# begin NAME LIMIT COMMAND...: starts a step in a process group of its own. It has LIMIT seconds.
begin_step() {
    local name=$label$1 limit=$2
    shift 2
    forget_pass "$name"
    number=$((number + 1))
    export RESULTS
    RESULTS=$base/$(printf '%02d-%s' $number "${name//[^A-Za-z0-9]/-}")
    name_of[$number]=$name log_of[$number]=$RESULTS.log begun_at[$number]=${EPOCHREALTIME/./}
    limit_of[$number]=$limit done_by[$number]=$((SECONDS + limit))
    # The step leaves its end, its exit status and its processor time in a file: the shell forgets how a process ended once its
    # number is used again.
    # shellcheck disable=SC2016 # for the inner shell
    setsid -- "$BASH" -c '
        # Linux may share the processors among sessions first. Then `nice` alone would change nothing.
        if [[ $1 == nice ]]; then echo 15 2>/dev/null >/proc/self/autogroup; fi
        code=0; "$@" || code=$?; echo "${EPOCHREALTIME/./} $code" >"$0"; times >>"$0"
        trap "" TERM; kill -TERM 0 # Orphans in its process group end with the step.
        exit $code' "$RESULTS.end" "$@" </dev/null >>"$RESULTS.log" 2>&1 8<&- &
    pid[step$number]=$!
    groups+=("$!")
    active+=("$number")
}

# has_skipped STATUS LOG: whether a step left out some of its tests. The pattern fits our scripts, unittest and pytest.
has_skipped() {
    (($1 == SKIPPED)) || { (($1 == 0)) && grep -qE '^([^ ]+: )?skipped: |^OK .*skipped=|passed, [0-9]+ skipped' "$2"; }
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
        detail=$(grep -E '^(demo.sh: [0-9]+ values|check_|[0-9]+ runs, |[0-9]+ passed|Ran [0-9]+ tests|[0-9]+ of [0-9]+ (found|tests catch))' "$log" | tail -n 1) || true
    fi
    if [[ $level == default ]] && has_skipped "$code" "$log"; then
        echo "all.sh: a test was skipped, but the default level must run whole" >>"$log"
        code=1
    fi
    # A search may have found something before its time ran out.
    if [[ $level == search && $code == "$SKIPPED" ]] && grep -qE "$FAILURE" "$log"; then code=1; fi
    case $code in
    0)
        passed=$((passed + 1))
        printf '%s\t%s\n' "$source" "$name" >>"$record"
        row ok "$seconds" "$name" "$detail"
        ;;
    "$SKIPPED")
        skips=$((skips + 1))
        row skipped "$seconds" "$name" "$(grep -m 1 -o 'skipped: .*' "$log" | cut -c 10-)"
        ;;
    *)
        failures=$((failures + 1))
        detail=$(grep -E -m 3 "$FAILURE" "$log" | tr '\n' ' ') || true
        row FAILED "$seconds" "$name" "$(cut -c 1-300 <<<"$detail")status $code; $log; it ended with: $(tail -n 1 -- "$log" | cut -c 1-300)"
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
    local each
    if (($1 == 0 && ${#background[@]})); then
        wait_for_foreground 0
        # Only now do these steps get the processors, so their time begins here.
        for each in "${background[@]}"; do done_by[$each]=$((SECONDS + limit_of[$each])); done
        active=("${background[@]}") background=()
    fi
    wait_for_foreground "$1"
}

wait_for_foreground() {
    while ((${#active[@]} > $1)); do
        end_finished_steps active
        # Reap background steps now, because the kernel may reuse their pids later in the run.
        end_finished_steps background
        if [[ -t 2 ]] && ((${#active[@]})); then
            clear_progress
            printf '        %7s  %s' ... "${name_of[${active[0]}]}" >&2
        fi
        if ((${#active[@]} > $1)); then sleep 0.2; fi
    done
}

# alone NAME COMMAND...: while no other step runs, not even in the background.
alone() {
    wait_for_steps 0
    begin_step "$1" "$limit" "${@:2}"
    wait_for_foreground 0
}

# beside NAME COMMAND...: beside others, as soon as there is a place.
beside() {
    wait_for_foreground $((jobs - 1))
    begin_step "$1" "$limit" "${@:2}"
}

# behind NAME COMMAND...: at once, with the processor time that the other steps leave. It takes none of their places.
# That may be a fiftieth of a core, so it is no place for real processes with timeouts.
behind() {
    begin_step "$1" "$limit" nice "${@:2}"
    done_by[$number]=$NO_LIMIT
    background+=("$number")
    unset 'active[-1]'
}

# building NAME COMMAND...: with the whole machine and without a time limit, for a step that mostly compiles.
building() {
    wait_for_steps 0
    begin_step "$1" "$NO_LIMIT" "${@:2}"
    wait_for_steps 0
}

# Prints the table, and ends the script. Failed steps come last, because a long log is often read only at its end.
conclude() {
    ((selected)) || die "no step of the chosen levels matches '$only'; --long --search --release --list prints all steps"
    [[ ! $list ]] || exit 0
    wait_for_steps 0
    echo
    printf '%-7s %7s  %-34s %s\n' result time step detail
    printf '%s\n' "$table$failed_rows"
    echo "$passed passed, $failures failed, $skips skipped"
    exit $((failures > 0))
}

# Waits for the builds that a prerequisite has begun. If one fails, no later step could test the current source.
await_builds() {
    local before=$failures
    wait_for_steps 0
    ((failures == before)) || conclude
}

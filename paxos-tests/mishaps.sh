#!/usr/bin/env bash
# mishaps.sh [--markdown] [--runs N]   every persistent fault on every role, as a table; with N runs, their medians
# mishaps.sh FAULT TARGET              one cell of it; its logs stay in the results directory
#
# Each cell is a cluster of its own: three acceptors, two proposers, two learners and the clients, on four hosts (network
# namespaces) joined by a bridge. While two clients submit values all the time a fault hits one process, and stays. The
# figure of the cell is the longest time in which a healthy learner then printed no value of a healthy client.
# A cell fails when
#   - that time reaches ten times the suspicion time: "never";
#   - a process that a fault hits only once (another address, a wrong clock for a while) does not take part again;
#   - the cluster is much slower afterwards;
#   - outputs differ, an acknowledged value is missing, or a healthy process ended.
#
#   INTERVAL seconds between two values of a client, and so the precision of the figures (default: 0.04)
#   JOBS     cells that run side by side (default: 6 for each core, for most of the time they wait)
#   RESULTS  where the cells leave logs and outputs (default: results-mishaps)
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/run.sh
. "$(dirname "$(readlink -f "$0")")/lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=lib/chaos.sh
. "$suite/lib/chaos.sh"
# shellcheck source-path=SCRIPTDIR source=lib/disk.sh
. "$suite/lib/disk.sh"
# shellcheck source-path=SCRIPTDIR source=lib/chaos_faults.sh
. "$suite/lib/chaos_faults.sh"
# shellcheck source-path=SCRIPTDIR source=lib/mishaps_faults.sh
. "$suite/lib/mishaps_faults.sh"

usage='usage: mishaps.sh [--markdown] [--runs N], or mishaps.sh FAULT TARGET'
suspect=1000            # ms, the suspicion time of the clusters
bound=$((10 * suspect)) # ms without a value that count as "never"
interval=${INTERVAL:-0.04}

# --- the processes of a cell ----------------------------------------------------------------------------------------

declare -A starts=()   # process -> how often it was started
declare -A ended_at=() # process that ended by itself and may -> when, µs
environment=()         # variables for the next start
looping=''             # the process that `keep_dying` starts and kills
from=0                 # when the fault began, µs

now() { echo "${EPOCHREALTIME/./}"; }

# on_host NAME COMMAND...: becomes that command, on the host of that process.
on_host() { exec setsid -- nsenter --net="/run/netns/${net_of[$1]}" -- env "${environment[@]}" "${@:2}"; }

# launch NAME: starts it, for the first time or again. Each start of a learner prints to a file of its own, and each
# start of a client reads values of its own.
launch() {
    local name=$1 id=${1: -1} run log=$RESULTS/logs/$1.log home=$RESULTS options=()
    starts[$name]=$((${starts[$name]:-0} + 1))
    run=$id.${starts[$name]}
    role[$name]=${name%[0-9]}
    if [[ ${disk_of[$name]-} ]]; then home=${disk_of[$name]}; fi
    case ${role[$name]} in
    acceptor)
        if [[ ${disk_of[$name]-} ]]; then options=(--data "$home/data"); fi
        ;;&
    acceptor | proposer) on_host "$name" "$paxos" "${role[$name]}" "$id" "$CONF" "${options[@]}" </dev/null >>"$log" 2>&1 & ;;
    learner)
        : >"$home/learn$run"
        note_times "$home/learn$run" "$RESULTS/times$run" &
        if [[ $fault-$name == "slow-reader-$struck" ]]; then
            on_host "$name" "$paxos" learner "$id" "$CONF" </dev/null 2>>"$log" > >(read_slowly "$home/learn$run") &
        else
            on_host "$name" "$paxos" learner "$id" "$CONF" </dev/null 2>>"$log" >>"$home/learn$run" &
        fi
        ;;
    client)
        on_host "$name" "$paxos" client "$id" "$CONF" --acked "$home/client$run.acked" \
            < <(feed "$id" "${starts[$name]}") >>"$log" 2>&1 &
        ;;
    esac
    pid[$name]=$!
    groups+=("$!")
}

# feed ID START: values for that start of the client until there is a file `stop`, each noted before it is given away.
feed() {
    local at=0 lines
    while [[ ! -e $RESULTS/stop ]]; do
        lines=()
        long_value "c$1-$2" $((++at))
        echo "$at" >>"$RESULTS/client$1.$2.sent"
        echo "${lines[0]}"
        sleep "$interval"
    done
}

# submit ID: submits stdin, lines that are no values of `feed`, as client ID. Sets `took`, in ms; what takes 20 s is given up.
submit() {
    local begun
    begun=$(now)
    (on_host clients timeout 20 "$paxos" client "$1" "$CONF") >>"$RESULTS/logs/client$1.log" 2>&1 || true
    took=$((($(now) - begun) / 1000))
}

# tend: does what a service manager does. The struck process may end by itself, and is started again 2 s later.
tend() {
    local name
    for name in "${!pid[@]}"; do
        if [[ $name == "$looping" ]] || running "$name"; then continue; fi
        if [[ $name != "$struck" ]]; then
            reap "$name"
            wrong "$name ended by itself with status ${status[$name]}"
        elif [[ -z ${ended_at[$name]-} ]]; then
            ended_at[$name]=$(now)
        elif (($(now) > ended_at[$name] + 2000000)); then
            unset "ended_at[$name]"
            reap "$name"
            launch "$name"
        fi
    done
}

# --- what is measured -----------------------------------------------------------------------------------------------

# note_times OUTPUT TIMES: notes when a value of which client was printed.
note_times() {
    local client
    tail -n +1 -f -- "$1" | grep -o --line-buffered '^c[12]-' |
        while read -r client; do echo "${EPOCHREALTIME/./} $client"; done >"$2"
}

# longest_wait FROM CLIENTS TIMES...: "LONGEST LAST", in ms: the longest time after FROM without a value of one of these
# clients in one of these outputs, and for how long there has been none now.
longest_wait() {
    awk -v from="$1" -v now="$(now)" -v clients="$2" '
        function silent(since, until) { if (until - since > longest) longest = until - since }
        BEGIN {
            count = split(clients, client, " ")
            for (f = 1; f < ARGC; f++) for (c = 1; c <= count; c++) last[ARGV[f], client[c]] = from
        }
        $1 > from && (FILENAME, $2) in last { silent(last[FILENAME, $2], $1); last[FILENAME, $2] = $1 }
        END {
            for (pair in last) {
                silent(last[pair], now)
                if (now - last[pair] > silence) silence = now - last[pair]
            }
            printf "%d %d\n", longest / 1000, silence / 1000
        }' "${@:3}"
}

# observe FROM SECONDS CLIENTS TIMES...: for so long, and then until values come or have not come for too long. Sets
# `waited`, in ms.
observe() {
    local begun=$1 until_at=$(($1 + $2 * 1000000)) silence
    shift 2
    while :; do
        tend
        sleep 0.1
        (($(now) >= until_at)) || continue
        read -r waited silence < <(longest_wait "$begun" "$@")
        if ((silence < 500 || waited >= bound)); then return; fi
        sleep 0.2
    done
}

# depend_on_struck: the others of its role end, so that nothing is decided without it.
depend_on_struck() {
    local begun
    begun=$(now)
    case $struck in
    acceptor2) stop acceptor3 ;;
    proposer1) stop proposer2 ;;
    proposer2) stop proposer1 ;;
    learner1)
        observe "$begun" 1 'c1- c2-' "$RESULTS/times1.${starts[learner1]}"
        return
        ;;
    client1)
        observe "$begun" 1 c1- "$RESULTS/times2.1"
        return
        ;;
    esac
    observe "$begun" 2 'c1- c2-' "$RESULTS"/times{1,2}.1
}

# --- a cell ---------------------------------------------------------------------------------------------------------

# wrong TEXT: what is to be said about a cell beside its figure.
wrong() { echo "$*" >>"$RESULTS/wrong"; }

processes=(acceptor{1,2,3} proposer{1,2} learner{1,2} client{1,2})

# make_hosts: the struck process has a host of its own, `struck`, and so have the clients, `clients`. Those that it does not
# hear when it hears only some are on `far`, all others on `near`.
make_hosts() {
    local name far=proposer1
    if [[ $target == leader ]]; then far='acceptor2 acceptor3'; fi
    nodes=(struck near far clients)
    for name in "${nodes[@]}"; do
        node "$name"
        address_of[$name]=10.77.0.${#namespaces[@]}
    done
    for name in "${processes[@]}"; do
        if [[ " $far " == *" $name "* ]]; then
            net_of[$name]=${net_of[far]}
        elif [[ $name == client* ]]; then
            net_of[$name]=${net_of[clients]}
        else
            net_of[$name]=${net_of[near]}
        fi
    done
    net_of[$struck]=${net_of[struck]}
}

# run_cell FAULT TARGET: leaves "WAITED BACK BEFORE AFTER" in `result`, in ms or `-`: the figure; the same when all depends
# on the struck process; how long the burst of values took before and after.
run_cell() {
    fault=$1 target=$2 struck=${process_of[$2]}
    if [[ $fault == full ]]; then interval=0.04; fi # a file must outgrow its last block
    local name number clients=() outputs=() waits back=- before after=-
    ip link set lo up
    use_interface eth0
    printf '%s\n' 'heartbeat 200ms' "suspect ${suspect}ms" >>"$CONF"
    if [[ $fault == clock ]]; then # the harder case: with a key, others refuse what a former start may have said
        "$paxos" keygen "$RESULTS/paxos.key" 2>>"$RESULTS/logs/keygen.log"
        echo "key $RESULTS/paxos.key" >>"$CONF"
    fi
    make_hosts
    for number in 1 2; do
        if [[ $struck != "client$number" ]]; then clients+=("c$number-"); fi
        if [[ $struck != "learner$number" ]]; then outputs+=("$RESULTS/times$number.1"); fi
    done
    prepare
    for name in "${processes[@]}"; do launch "$name"; done
    until [[ -s $RESULTS/times1.1 && -s $RESULTS/times2.1 ]]; do
        ((SECONDS < 40)) || die "nothing is decided before the fault"
        sleep 0.05
    done
    sleep 0.5
    submit 3 < <(seq "${bursts[$fault]:-2000}")
    before=$took

    from=$(now)
    "begin_${fault//-/_}"
    ask_status &
    observe "$from" "${lasts[$fault]:-4}" "${clients[*]}" "${outputs[@]}"
    waits=$waited
    if ((waits < bound)); then
        submit 3 < <(seq "${bursts[$fault]:-2000}")
        after=$took
        if [[ ${comes_back[$fault]-} ]]; then
            depend_on_struck
            back=$waited
        fi
    fi
    settle
    echo "$waits $back $before $after" >"$RESULTS/result"
}

# ask_status: what `paxos status` finds on a healthy host while the fault lasts, as codes. Of what follows from the death of
# a leader nothing is left when it looks.
ask_status() {
    sleep 1.2
    (on_host near "$paxos" status "$CONF") >"$RESULTS/status" 2>>"$RESULTS/logs/status.log" || true
    awk '$1 == "PROBLEM" { sub(":", "", $2); printf "%s%s", (n++ ? ", " : ""), $2 }' "$RESULTS/status" >"$RESULTS/found"
}

# settle: the healthy clients end when all their values are decided, the learners come to the same end, and all that was
# printed is judged.
settle() {
    local name give sizes='' before=-
    give=$(($(now) + 5000000))
    : >"$RESULTS/stop"
    for name in client1 client2; do
        [[ $name != "$struck" ]] || continue
        while running "$name" && (($(now) < give)); do sleep 0.05; done
        if running "$name"; then
            wrong "values of $name are not decided"
        else
            reap "$name"
            ((status[$name] == 0)) || wrong "$name ended with status ${status[$name]}"
        fi
    done
    until [[ $sizes == "$before" ]] || (($(now) >= give)); do
        before=$sizes
        sleep 0.3
        sizes=$(stat -c %s -- "${outputs[@]/times/learn}")
    done
    tend
    judge
}

# judge: what the struck learner printed must be of the one order, but it may be behind. So the output of the healthy one
# stands for its last start.
judge() {
    local directory=$RESULTS/judged file
    mkdir "$directory"
    for file in "$RESULTS"/learn[0-9].* "${disk_of[$struck]:-$RESULTS}"/learn[0-9].*; do
        if [[ -e $file ]]; then sed -n '/^c/p' <"$file" >"$directory/${file##*/}"; fi
    done
    cp "$RESULTS"/client* "${disk_of[$struck]:-$RESULTS}"/client* "$directory" 2>/dev/null || true
    if [[ $struck == learner1 ]]; then ln "$directory/learn2.1" "$directory/learn1.999"; fi
    "$suite/check_chaos.sh" "$directory" >"$RESULTS/judgement" 2>&1 || wrong "$(head -n 1 "$RESULTS/judgement")"
}

# --- all cells ------------------------------------------------------------------------------------------------------

# begin_cell FAULT TARGET DIRECTORY: runs it in namespaces of its own, so that nothing of it stays, whatever ends it.
begin_cell() {
    mkdir -p "$3/logs"
    RESULTS=$3 setsid -- setpriv --pdeathsig KILL -- "${namespaced[@]}" \
        timeout --foreground -s KILL 90 "$BASH" "$0" cell "$1" "$2" </dev/null >"$3/log" 2>&1 8<&- &
    groups+=("$!")
}

run_all() {
    local run fault target running=0
    for ((run = 1; run <= runs; run++)); do
        for fault in "${faults[@]}"; do
            for target in "${targets[@]}"; do
                if ! can_hit "$fault" "$target"; then continue; fi
                if ((++running > side_by_side)); then wait -n || true; fi
                begin_cell "$fault" "$target" "$RESULTS/$run/$fault-$target"
            done
        done
    done
    wait
    groups=()
}

# blame FAULT TARGET TEXT
blame() {
    failed=1
    problems+=("$1 $2: $3")
}

# judge_cell FAULT TARGET: sets `figure` and `found` of the cell, from all runs of it.
judge_cell() {
    local directory line waits back before after all=() never=''
    figure[$1-$2]='?' found[$1-$2]=nothing
    for directory in "$RESULTS"/*/"$1-$2"; do
        if [[ -s $directory/wrong ]]; then
            while read -r line; do blame "$1" "$2" "$line"; done <"$directory/wrong"
        fi
        if ! read -r waits back before after 2>/dev/null <"$directory/result"; then
            blame "$1" "$2" "no result: $(tail -n 1 "$directory/log")"
            continue
        fi
        all+=("$waits")
        if [[ -s $directory/found ]]; then found[$1-$2]=$(<"$directory/found"); fi
        if ((waits >= bound)); then
            never=never
            blame "$1" "$2" "no value is decided for $((waits / 1000)) s"
        elif [[ $back != - ]] && ((back >= bound)); then
            never='never back'
            blame "$1" "$2" "the process does not take part again"
        elif ((after > 5 * before + 1000)); then
            blame "$1" "$2" "${bursts[$1]:-2000} values took $before ms before and $after ms after"
        fi
    done
    if [[ $never ]]; then
        figure[$1-$2]=$never
    elif ((${#all[@]})); then
        figure[$1-$2]=$(printf '%s\n' "${all[@]}" | sort -n | awk '{ v[NR] = $1 } END { printf "%.1f", v[int((NR + 1) / 2)] / 1000 }')
    fi
}

# table ARRAY: a row for each fault, a column for each role.
table() {
    local -n texts=$1
    local fault target row=('one process …')
    for target in "${targets[@]}"; do row+=("${target_text[$target]}"); done
    print_row "${row[@]}"
    if [[ $markdown ]]; then
        printf '|---'
        printf '|--:%.0s' "${targets[@]}"
        echo '|'
    fi
    for fault in "${faults[@]}"; do
        row=("${fault_text[$fault]}")
        for target in "${targets[@]}"; do row+=("${texts[$fault-$target]:-–}"); done
        print_row "${row[@]}"
    done
    echo
}

# empty_cells: why there is no figure in them.
empty_cells() {
    local fault
    for fault in "${faults[@]}"; do
        if [[ ${only[$fault]-} ]]; then echo "- \"${fault_text[$fault]}\": ${why_only[$fault]}"; fi
    done
}

print_row() {
    if [[ $markdown ]]; then
        printf '|'
        printf ' %s |' "$@"
    else
        printf '%-40s' "$1"
        printf '  %-13s' "${@:2}"
    fi
    echo
}

# conditions: what the figures depend on.
conditions() {
    local processor
    processor=$(awk -F ': ' '/^model name/ { print $2; exit }' /proc/cpuinfo)
    echo
    echo "Seconds; the median of $runs. Measured on $(date -u +%F) with heartbeat 200 ms and suspect 1 s, $side_by_side clusters side by side"
    echo "on $(nproc) cores${processor:+ of an $processor}, Linux $(uname -r)."
}

if [[ ${1-} == cell ]]; then # in namespaces of its own, see `begin_cell`
    CONF=$suite/paxos.conf
    run_cell "$2" "$3"
    exit
fi

# shellcheck disable=SC2034 # `table` reads them
declare -A figure=() found=()
markdown='' runs=1 cell=() problems=()
while (($#)); do
    case $1 in
    --markdown) markdown=1 ;;
    --runs)
        runs=${2-}
        shift
        ;;
    *)
        cell=("$@")
        break
        ;;
    esac
    shift || break
done
if [[ ! $runs =~ ^[1-9][0-9]?$ ]] || ((${#cell[@]} != 0 && ${#cell[@]} != 2)) ||
    { ((${#cell[@]})) && [[ ! ${fault_text[${cell[0]}]-} || ! ${target_text[${cell[1]}]-} ]]; }; then
    echo "$usage" >&2
    echo "FAULT is one of: ${faults[*]}; TARGET is one of: ${targets[*]}" >&2
    exit 2
fi
if ((${#cell[@]})); then
    can_hit "${cell[@]}" || die "\"${fault_text[${cell[0]}]}\": ${why_only[${cell[0]}]}"
    faults=("${cell[0]}") targets=("${cell[1]}")
fi

namespaced=(unshare --net --mount --pid --fork --kill-child --mount-proc)
if ((EUID != 0)); then namespaced+=(--map-root-user); fi
"${namespaced[@]}" true 2>/dev/null || skip "namespaces cannot be made here"
command -v iptables >/dev/null || skip "iptables is missing"
side_by_side=${JOBS:-$((6 * $(nproc)))}
"$suite/../scripts/start.sh" build
fresh_results "${RESULTS:-$suite/results-mishaps}"
arm
run_all
for fault in "${faults[@]}"; do
    for target in "${targets[@]}"; do
        if can_hit "$fault" "$target"; then judge_cell "$fault" "$target"; fi
    done
done
table figure
if ((${#cell[@]} == 0)); then
    echo "Where there is a –, the fault cannot hit the role:"
    empty_cells
fi
if [[ $markdown ]]; then
    conditions
    echo
    echo "What \`paxos status\` finds meanwhile:"
    echo
    table found
fi
for problem in "${problems[@]}"; do note "$problem"; done
exit "$failed"

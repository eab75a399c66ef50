#!/usr/bin/env bash
# all.sh [OPTION...]: builds the programs once, and runs the steps that steps.txt lists for a level.
# The default level needs Rust, a C compiler and Python. --system, --long and --release need root.
#   --system        lints, namespaces, power cuts, the browser, outside tools and the guides
#   --long          the default level, --system, and then longer faults and earlier releases, all with fixed seeds
#   --search [MIN]  planted bugs, the large models, the peers and new seeds, for this many minutes (default: 30)
#   --release       packages, other platforms, Docker and Kubernetes
#   --quick         only what everyday work needs: rustfmt, Rust tests without real processes, two plain runs
#   --shell         the default level and --system without the steps that need Cargo, on the release program
#   --scale N       multiply the counts of --long and --search by N
#   --test NAME     run one Rust test, Python test or step, and build only what it needs
#   --list          print the steps, and run nothing
#   --only PATTERN  run only the steps whose name or command matches this extended regular expression.
#                   Without a level it looks in the default level and --system, and with --long also in --search.
#                   Outside the default level a name begins with its level, as in `system: seeds`.
#   --resume        leave out the steps that have passed on this very source; --resume=any accepts any source
# Steps that mostly wait run beside each other: STEPS at once. The default is 2 for each processor.
# The long steps default to the number of processors plus 1.
# At the end it prints a table and `N passed, N failed, N skipped`, and fails if a step failed. In the default level a
# skipped test is a failure. results-all/ (or RESULTS) keeps what each step printed, beside the outputs of its processes.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/run.sh
. "$(dirname "$(readlink -f "$0")")/lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=lib/steps.sh
. "$suite/lib/steps.sh"
# shellcheck source-path=SCRIPTDIR source=lib/prerequisites.sh
. "$suite/lib/prerequisites.sh"

levels='' quick='' shell='' list='' only='' test='' resume='' scale=1 minutes=''
while (($#)); do
    case $1 in
    --system) levels+=' system' ;;
    --long) levels+=' default system long' ;;
    --search)
        levels+=' search' minutes=30
        if [[ ${2--} != -* ]]; then
            [[ $2 =~ ^[1-9][0-9]{0,4}$ ]] || die "--search takes a whole number of minutes, from 1 to 99999"
            minutes=$2
            shift
        fi
        ;;
    --release) levels+=' release' ;;
    --quick) quick=1 ;;
    --shell) shell=1 ;;
    --list) list=1 ;;
    --resume) resume=same ;;
    --resume=any) resume=any ;;
    --only=* | --test=* | --scale=* | --search=*) set -- "$1" "${1%%=*}" "${1#*=}" "${@:2}" ;;
    --only)
        [[ ${2-} ]] || die "--only needs a pattern"
        grep -qE -- "$2" /dev/null || (($? == 1)) || die "'$2' is not an extended regular expression"
        only+=${only:+|}$2
        shift
        ;;
    --test)
        [[ ${2-} ]] || die "--test needs the name of a test or a step"
        test=$2
        shift
        ;;
    --scale)
        [[ ${2-} =~ ^[1-9][0-9]?$ ]] || die "--scale needs a whole number from 1 to 99"
        scale=$2
        shift
        ;;
    -h | --help) exec sed -n '/^set /q; s/^# //p' "$0" ;;
    *) die "there is no option '$1'; --help lists them" ;;
    esac
    shift
done
if [[ $test ]]; then
    [[ ! $levels$quick$shell$only ]] || die "--test finds its test in any level, so it takes no other selection"
    # A step's name may begin with its level, as in the table. Otherwise the first step of that name runs.
    levels=$(awk -v name="$test" '/^[a-z]/ && (name == $3 || name == $1 ": " $3) { print $1; exit }' "$suite/steps.txt")
    if [[ ! $levels ]]; then
        [[ ! $list$resume && $scale == 1 ]] || die "no step is named '$test', and only steps take further options"
        exec python3 -B "$suite/lib/one_test.py" "$test"
    fi
fi
[[ $levels =~ long|search || $scale == 1 ]] || die "--scale applies only to --long and --search"
[[ ! $levels || ! $quick ]] || die "choose either --quick or a level"
if [[ ! $levels ]]; then
    # A pattern finds its steps in both levels that CI runs.
    if [[ $quick || $shell || $only ]]; then levels='default system'; else levels=default; fi
fi
# With --long, a pattern also finds the searches. They have no time budget then.
if [[ $levels == *long* && $only ]]; then levels+=' search'; fi
quick_steps='^(rustfmt|unit-tests|other-unit-tests|scenarios|run|run-kill-leader)$'

cd "$workspace"
if [[ ! $list ]]; then
    fresh_results "${RESULTS:-$suite/results-all}"
    base=$RESULTS source=$(fingerprint)
    mkdir -p target
    touch "$record"
    arm
fi

# Sets how the steps of a level run. The limit only ends steps that hang.
enter_level() {
    wait_for_steps 0
    level=$1 label="$1: " jobs=${STEPS:-$((2 * $(nproc)))} limit=2400
    export SCALE=1
    case $level in
    default) label='' ;;
    long)
        jobs=${STEPS:-$(($(nproc) + 1))} limit=$((3600 * scale)) SCALE=$scale
        ((scale == 1)) || label="long x$scale: "
        ;;
    search)
        limit=$((3600 * scale + 60 * minutes)) SCALE=$scale
        ((scale == 1)) || label="search x$scale: "
        ;;
    esac
}

# Prints a command with each count such as 20x multiplied by SCALE.
scaled() {
    local text=$1
    while [[ $text =~ ([ =])([0-9]+)x( |$) ]]; do
        text=${text/"${BASH_REMATCH[0]}"/${BASH_REMATCH[1]}$((BASH_REMATCH[2] * SCALE))${BASH_REMATCH[3]}}
    done
    echo "$text"
}

level=''
mapfile -t lines < <(grep '^[^#]' "$suite/steps.txt")
for line in "${lines[@]}"; do
    read -r its_level place name command <<<"$line"
    [[ $its_level =~ ^(default|system|long|search|release)$ && $place =~ ^(beside|behind|alone|building)$ && $command ]] ||
        die "steps.txt has a wrong line: $line"
    [[ " $levels " == *" $its_level "* ]] || continue
    [[ ! $test || $name == "${test#*: }" ]] || continue
    [[ ! $quick || $name =~ $quick_steps ]] || continue
    [[ ! $shell || ! $command =~ cargo_test|lint_rust ]] || continue
    [[ $its_level == "$level" ]] || enter_level "$its_level"
    command=$(scaled "$command")
    is_wanted "$name" "$command" || continue
    prepare_for "$place" "$command"
    "$place" "$name" "$suite/lib/step.sh" "$command"
done
conclude

#!/bin/sh
# start.sh ROLE ID CONF [OPTION...]   becomes `paxos ROLE ID CONF [OPTION...]`, after a build if the source has changed
# start.sh wire [ARGUMENT...]         becomes `wire [ARGUMENT...]` in the same way; wire.sh is short for this
# start.sh roles                      builds only what the role scripts need, so that they start at once
# start.sh build                      builds target/release/paxos, which has all commands, if the source has changed
# start.sh rebuild                    lets cargo decide whether that program needs a build
#
# acceptor.sh, proposer.sh, learner.sh and client.sh are this script with the role filled in. The program replaces the
# shell (same process id) and CONF stays on its command line as the caller wrote it, so that a process can be found by it.
# A role runs target/release/paxos if that is up to date. Otherwise it runs target/roles/paxos, which has only the four
# roles and builds much sooner. PAXOS_BIN names another program to start; then nothing is built. WIRE_BIN does the same
# for `wire`, and defaults to a `wire` beside PAXOS_BIN.
set -eu

root=$(dirname "$(dirname "$(readlink -f "$0")")")
target=${CARGO_TARGET_DIR:-$root/target}
case $target in /*) ;; *) target=$PWD/$target ;; esac
# The package and its program, the variable that may name another program, and the features of the quick build.
if [ "${1-}" = wire ]; then
    name=wire variable=WIRE_BIN given=${WIRE_BIN-} features=tool
    case ${PAXOS_BIN-} in */*) [ "$given" ] || [ ! -x "${PAXOS_BIN%/*}/wire" ] || given=${PAXOS_BIN%/*}/wire ;; esac
else
    name=paxos variable=PAXOS_BIN given=${PAXOS_BIN-} features=roles
fi
whole=$target/release/$name
quick=$target/roles/$name

note() { echo "start.sh: $*" >&2; }

# is_current PROGRAM: it exists, and no source is newer. Asking cargo would take longer, and needs write access.
# PROGRAM.checked has the time at which this script's last build began. The program's own time would miss an edit
# during the build, and does not advance after an edit that needs no build.
is_current() {
    [ -x "$1" ] || return 1
    checked=$1.checked
    [ -e "$checked" ] || checked=$1
    [ -z "$(find "$root/Cargo.toml" "$root/Cargo.lock" "$root/rust-toolchain.toml" "$root/src/" "$root/wire/" \
        \( -name target -o -name __pycache__ -o -name '.?*' \) -prune -o -type f -newer "$checked" -print 2>/dev/null)" ]
}

# build PROGRAM CARGO-OPTION...: sets `program`. If this user cannot build, that is an older program, with a warning.
# Several scripts may come here at once. Cargo's own lock lets one build, and ends with its holder.
build() {
    program=$1
    shift
    if ! command -v cargo >/dev/null; then
        fall_back "cargo is not on PATH"
    elif ! begun=$({ mkdir -p "${program%/*}" && mktemp "$program.XXXXXX"; } 2>/dev/null); then
        fall_back "${program%/*} cannot be written"
    else
        if [ -x "$program" ]; then note "updating $program"; else note "building $program, which takes a few minutes"; fi
        # Cargo must neither write to a learner's stdout nor read the values that wait on a client's stdin.
        (cd "$root" && CARGO_TARGET_DIR=$target exec cargo build "$@" -p $name --bin $name </dev/null >&2) &
        cargo=$!
        for signal in HUP INT TERM; do
            # shellcheck disable=SC2064 # each trap has its own signal
            trap "abandon_build $signal" $signal
        done
        if wait $cargo; then
            trap - HUP INT TERM
            mv -f "$begun" "$program.checked"
        else
            status=$?
            rm -f "$begun"
            [ ! -x "$program" ] || note "the build has failed; $variable='$program' would run the earlier program"
            exit $status
        fi
    fi
}

# abandon_build SIGNAL: ends the build together with this script.
# shellcheck disable=SC2317 # a trap calls it
abandon_build() {
    kill "$cargo" 2>/dev/null || true
    rm -f "$begun"
    trap - "$1"
    kill -s "$1" $$
}

# fall_back REASON: takes the newest program that will do.
fall_back() {
    if [ -x "$whole" ] && { [ ! -x "$program" ] || [ "$(find "$whole" -newer "$program")" ]; }; then program=$whole; fi
    if [ ! -x "$program" ]; then
        note "cannot build $program, because $1"
        exit 1
    fi
    is_current "$program" || note "warning: $program is older than its source, and cannot be built because $1"
}

# choose_program: sets `program` to the one to run, and builds it if necessary.
choose_program() {
    if [ "$given" ]; then
        program=$given
        if ! command -v "$program" >/dev/null; then
            note "$variable names '$program', which is not a program"
            exit 127
        fi
    elif is_current "$whole"; then
        program=$whole
    elif is_current "$quick"; then
        program=$quick
    else
        build "$quick" --profile roles --no-default-features --features $features
    fi
}

role=${1-}
case $role in
acceptor) options='--data DIR, ' ;;
proposer) options= ;;
learner) options='--until-now, --output FILE, --from INSTANCE, --format json, ' ;;
client) options='--rate N, --resume, --acked FILE, ' ;;
roles)
    choose_program
    exit
    ;;
wire)
    shift
    choose_program
    exec "$program" "$@"
    ;;
build | rebuild)
    [ "$given" ] || { [ "$role" = build ] && is_current "$whole"; } || build "$whole" --release
    exit
    ;;
-h | --help) exec sed -n '2,/^set /s/^# \{0,1\}//p' "$0" ;;
*)
    echo "usage: start.sh acceptor|proposer|learner|client ID CONF [OPTION...], start.sh wire ARGUMENT..., or start.sh roles|build|rebuild" >&2
    exit 2
    ;;
esac
shift

usage="usage: $role.sh ID CONF [OPTION...], where ID is a number from 0 to 65535 and CONF is a file like paxos.conf"
case $role in client | learner) usage="$usage; the ID auto takes a free one" ;; esac
refuse() {
    echo "$usage" >&2
    exit 2
}
case $role:${1-} in
*:-h | *:--help) # This must not wait for a build.
    echo "$usage"
    echo "The main options are $options--trace FILE, -q and -v."
    echo "\`$role.sh ID CONF --help\` explains all of them."
    exit
    ;;
client:auto | learner:auto) ;;
*: | *:*[!0-9]* | *:??????*) refuse ;;
esac
case ${2-} in '' | -*) refuse ;; esac
if [ ! -r "$2" ]; then
    echo "$role.sh: cannot read the configuration '$2'" >&2
    refuse
fi

choose_program
export PAXOS_SCRATCH=1 # Without a `data` line or --data, the acceptor begins with an empty log in memory.
exec "$program" "$role" "$@"

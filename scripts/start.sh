#!/bin/sh
# start.sh ROLE ID CONF [OPTION...]   becomes `paxos ROLE ID CONF [OPTION...]`, building the program first if it is missing
# start.sh build                      builds target/release/paxos, which has all commands, if it is missing
# start.sh rebuild                    brings that program up to date
#
# acceptor.sh, proposer.sh, learner.sh and client.sh are this script with the role filled in. The program replaces the
# shell (same process id) and CONF stays on its command line as the caller wrote it, so that a process can be found by it.
# A role runs target/release/paxos if that exists. Otherwise it runs target/roles/paxos, which has only the four roles and
# builds much sooner. PAXOS_BIN names another program to start; then nothing is built.
set -eu

root=$(dirname "$(dirname "$(readlink -f "$0")")")
target=${CARGO_TARGET_DIR:-$root/target}
case $target in /*) ;; *) target=$PWD/$target ;; esac
program=${PAXOS_BIN:-$target/release/paxos}
options=--release

# build missing|always: several starters may come here at once; the lock lets one build and the others wait for it.
# Everything cargo says goes to stderr, and it must not read the values waiting on a client's stdin.
build() {
    [ -z "${PAXOS_BIN-}" ] || return 0
    [ "$1" = always ] || [ ! -x "$program" ] || return 0
    if ! command -v cargo >/dev/null; then
        [ ! -x "$program" ] || return 0
        echo "start.sh: $program is missing and cargo, which would build it, is not on PATH" >&2
        exit 1
    fi
    mkdir -p "$target"
    # The lock is a link that names its holder, because macOS has no flock(1). It only spares waiting: cargo has its own.
    lock=$target/.start.pid tries=3000
    [ ! -L "$lock" ] || echo "start.sh: waiting for another script's build" >&2
    until ln -s $$ "$lock" 2>/dev/null || [ ! -w "$target" ] || [ $((tries -= 1)) -eq 0 ]; do
        if holder=$(readlink "$lock") && ! kill -0 "$holder" 2>/dev/null; then rm -f "$lock"; else sleep 0.2; fi
    done
    status=0
    if [ "$1" = always ] || [ ! -x "$program" ]; then
        [ -x "$program" ] || echo "start.sh: building $program; this happens once, and takes a few minutes" >&2
        # shellcheck disable=SC2086 # several options
        (cd "$root" && CARGO_TARGET_DIR=$target cargo build $options -p paxos --bin paxos </dev/null >&2) || status=$?
    fi
    rm -f "$lock"
    return $status
}

role=${1-}
case $role in
acceptor | proposer | learner | client) shift ;;
build)
    build missing
    exit
    ;;
rebuild)
    build always
    exit
    ;;
*)
    echo "usage: start.sh acceptor|proposer|learner|client ID CONF [OPTION...], or start.sh build|rebuild" >&2
    exit 2
    ;;
esac

usage="usage: $role.sh ID CONF [OPTION...], where ID is a number from 0 to 65535 and CONF is a file like paxos.conf"
refuse() {
    echo "$usage" >&2
    exit 2
}
case $role:${1-} in
*:-h | *:--help)
    echo "$usage"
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

if [ -z "${PAXOS_BIN-}" ] && [ ! -x "$program" ]; then
    program=$target/roles/paxos options='--profile roles --no-default-features --features roles'
fi
build missing
exec "$program" "$role" "$@"

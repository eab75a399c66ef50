#!/usr/bin/env bash
# run_lesson.sh DIR: follows docs/start/watch.md, as run_tutorial.sh follows the tutorial. Each line that the page shows must
# be printed, apart from what differs between runs. DIR is not used.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=page.sh
. "$here/page.sh"
usage='run_lesson.sh DIR, where DIR holds the role scripts'
TIME_LIMIT=${TIME_LIMIT:-110}
command -v iptables >/dev/null || skip "iptables is missing"
begin "$@" 1

export TMPDIR=$RESULTS/work shown=$RESULTS/logs/shown.log
mkdir "$TMPDIR"
mount -t tmpfs work "$TMPDIR"

# shellcheck disable=SC2317,SC2329 # the shell that follows the page calls these
{
    # Leaves out times, routes, counts, rounds, which acceptors were first, how a catch-up or an election was split,
    # what the test run has lost, who has just ended, and which evidence shows that a majority is missing.
    steps() {
        sed -E 's/\\//g; s/^ *[0-9.]+  [^a-z]*(→ [^ ]+ +)?//; s/ \([0-9]+ retr.*//; s/^wire: [^;]*//; s/[0-9]+\.P/P/g
            s/chosen by A. and A./chosen/; s/^(catch-up|learn|compare) .*/\1/; /^\.\*$/d
            s/^(promise .*P3).*/\1/; s/^(accept) .*"c[12]-.*/\1/; s/^(lost) .*: accept .*/\1/
            s/, since .*//; s/^(heard +A1).*/\1/; s/(no majority): .*/\1/' | sort -u
    }

    # shows COMMAND PATTERN
    shows() {
        until eval "$1" &>"$shown" && [[ -z $(comm -23 <(steps <<<"$2") <(steps <"$shown")) ]]; do sleep 0.2; done
    }
}
export -f steps shows

# The clients of the second and the fourth scene must fail.
page_commands start/watch.md | sed -E 's/timeout [38] client.*/& \&\& exit 1/' >"$RESULTS/commands"
(($(grep -c '^shows .*--explain' "$RESULTS/commands") == 7)) || fail "the page lacks a scene that this script checks"
echo 'grep -q "abandoned instance 3: &quot;fig" paxos.html' >>"$RESULTS/commands"
echo 'wire.sh story loss/traces/*.pcapng --value c1-000500 | grep "submit → ack$"' >>"$RESULTS/commands"
unset PAXOS_TESTS_OUTSIDE # The test runs of the last scenes make namespaces of their own.
follow_commands "$(dirname "$suite")"
say "the seven scenes of the lesson print what the page shows"

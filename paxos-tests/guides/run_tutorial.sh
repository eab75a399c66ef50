#!/usr/bin/env bash
# run_tutorial.sh DIR: follows docs/start/tutorial.md in one shell. It runs each `sh` block once, and repeats each command of a
# `console` block until that prints what the page shows. The workspace's dev build (or the one in BUILT) takes the place of
# what the page installs. DIR is not used.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=page.sh
. "$here/page.sh"
usage='run_tutorial.sh DIR, where DIR holds the role scripts'
root=$(dirname "$suite")
built=${BUILT:-$root/target/debug}
need_programs "$built"/{examples/counter,libpaxos_python.so}
command -v curl >/dev/null || skip "curl is missing"
TIME_LIMIT=${TIME_LIMIT:-240}
begin "$@" 1

make_home
unset PYTHONUNBUFFERED # with it `print` writes a number and its newline apart, and the lines of two counters can merge
mkdir -p "$HOME/paxos-tutorial" "$RESULTS/repository/target"
ln -s "$root/docs" "$RESULTS/repository/docs"
ln -s "$(readlink -f "$built")" "$RESULTS/repository/target/debug"
ln -s "$HOME/paxos-tutorial/messages" "$RESULTS/logs/nodes.log"

# shellcheck disable=SC2317,SC2329 # the shell that follows the page calls these
{
    highest() { sort -n "$1" | tail -n 1; }

    # The page says in prose that the reader can see this.
    counting_continues() {
        local before
        before=$(highest "$1")
        until (($(highest "$1") > before + 3)); do sleep 0.2; done
    }
}
export -f highest counting_continues

# A busy test machine pauses processes for longer than the `suspect` that `paxos init` writes, so the script raises it.
page_commands start/tutorial.md | sed -E '
    /^paxos init /a sed -i "s/^suspect .*/suspect 2s/" paxos.conf
    /^shows .*"leader":"P2"/a counting_continues counts
    /^shows .*v1.ready/a curl -fsS localhost:7080 -o page.html; grep -q id=.findings page.html
    /^paxos -q backup /i highest counts >before-backup
    /^paxos -q backup /a highest counts >after-backup; counting_continues counts
    /^shows .*restored/s/[0-9]+$/"[0-9]+"/
    /^shows .*restored/a counting_continues restored
    / >in-rust /a shows "head -n 1 in-rust" "[0-9]+"; counting_continues in-rust' >"$RESULTS/commands"
(($(grep -c counting_continues "$RESULTS/commands") == 4)) || fail "the page lacks a step that this script checks"
follow_commands "$RESULTS/repository"

cd "$HOME/paxos-tutorial"
cat in-rust >>restored
for file in counts restored; do
    [[ -z $(sort -n $file | uniq -d) ]] || fail "a number came twice in $file"
done
# The backup may hold one call of each program that had not printed its reply yet.
first=$(sort -n restored | sed -n 1p)
((first > $(<before-backup) && first <= $(<after-backup) + 4)) ||
    fail "the backup was made between $(<before-backup) and $(<after-backup), but the counter resumed at $first"
say "the tutorial works as written, and the restored counter resumed at $first"

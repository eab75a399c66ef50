#!/usr/bin/env bash
# run_nodes.sh DIR: runs the shell blocks of docs/operate/nodes.md in one shell. Then it kills the first of the three nodes,
# and the others must still have all values and take a new one. DIR is not used.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_nodes.sh DIR, where DIR holds the role scripts'
required=1 # the guide uses the usual ports
TIME_LIMIT=${TIME_LIMIT:-180}
begin "$@" 1

mkdir "$RESULTS"/{bin,work}
ln -s "$(readlink -f "$paxos")" "$RESULTS/bin/paxos"
mount -t tmpfs work "$RESULTS/work"
cd "$RESULTS/work"
# shellcheck disable=SC2016 # Markdown, not a command substitution
sed -n '/^```sh$/,/^```$/{/^```/!p}' "$suite/../docs/operate/nodes.md" >../commands
cat >>../commands <<'END'
kill -KILL %1
echo three | paxos client 100 paxos.conf
paxos learner 100 paxos.conf --from oldest --until-now >../values
END
PATH=$RESULTS/bin:$PATH setsid -- timeout "$time_limit" "$BASH" -euxo pipefail ../commands >../logs/commands.log 2>&1 8<&- &
groups+=("$!")
wait "$!" || fail "a command failed: $(grep '^+' ../logs/commands.log | tail -n 1)"
[[ $(<../values) == $'one\ntwo\nthree' ]] || fail "the nodes hold other values than one, two and three"
say "one node grew to three as the guide says, and the cluster outlived the first"

#!/usr/bin/env bash
# run_readme.sh DIR: runs the shell blocks of the README in one shell, and checks what the page promises.
# It leaves out all.sh, which calls this script, and `cargo run` starts the example that is already built.
# Then it sends the README's HTTP request to `demo.sh --watch`.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_readme.sh DIR, where DIR holds the role scripts'
root=$(dirname "$suite")
need_programs "$root/target/debug/examples/readme"
required=1 # the README's configuration names the usual ports
begin "$@" 1000

cd "$RESULTS"
ln -s "$root"/{scripts,paxos.conf,target} .
# shellcheck disable=SC2016 # Markdown, not a command substitution
sed -n '/^```sh$/,/^```$/p' "$root/README.md" |
    sed -E '/^(```|paxos-tests\/all.sh$)/d; s#^cargo run --example #target/debug/examples/#p' >commands
echo wait >>commands
setsid -- timeout "$time_limit" "$BASH" -euo pipefail commands >printed 2>logs/commands.log 8<&- &
groups+=("$!")
wait "$!" || fail "a command failed, or the cluster did not stop"
grep -q '^demo.sh: the same order .*: yes$' printed || fail "the demo gave no verdict"
grep -v '^demo.sh: ' printed | cmp - <(seq "$n" && seq 2) || fail "expected 1 to $n from the learner, then 1 and 2 from the counter"
timeout "$time_limit" "$BASH" -c "$(sed -n 's#^\$ scripts/wire.sh#scripts/wire.sh#p' "$root/README.md")" >explained 2>logs/wire.log ||
    fail "wire.sh cannot read the trace"
grep -q 'decided .* chosen by .*: "1" "2" "3" ' explained || fail "the trace does not show the first values decided"
grep -q ' position  L1 had delivered ' explained || fail "the trace does not end with the learner's position"

without_position() { sed -E 's/[0-9a-f]{8}\.[0-9]+\.[0-9]+\.[0-9a-f]{16}/POSITION/'; }
grep -A 1 '^\$ curl ' "$root/README.md" >exchange
launch watch scripts/demo.sh --watch
await curl -sf -o /dev/null localhost:7080/v1/ready
timeout "$time_limit" "$BASH" -c "$(sed -n 's/^\$ //p' exchange)" >answer 2>logs/curl.log || fail "the HTTP request failed"
[[ $(without_position <answer) == "$(tail -n 1 exchange | without_position)" ]] || fail "the gateway answered $(<answer)"
say "the demo, the counter, the cluster, its trace and the HTTP request work as the README says"

#!/usr/bin/env bash
# run_kv.sh DIR 1: the commands in docs/examples/kv/README.md print what that page shows. Then a worker of the example
# `tasks` is killed, and another one must finish its task.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=examples.sh
. "$suite/guides/examples.sh"
usage='run_kv.sh DIR 1, where DIR holds the role scripts'
command -v curl >/dev/null || skip "curl is missing"
need_programs "$examples"/{kv,tasks}
begin "$@"
cd "$RESULTS"
export no_proxy='*'

soon() {
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < deadline)) || fail "timed out waiting for: $*"
        sleep 0.05
    done
}

mkdir kv-data
mount -t tmpfs disks kv-data
start_group "$examples/kv" >logs/kv.log 2>&1
for port in 8001 8002 8003; do soon curl -f "localhost:$port/v1/ready"; done
# shellcheck disable=SC2016 # the backquotes are Markdown
sed -n '/^```console/,/^```$/{/^```/!p}' "$suite/../docs/examples/kv/README.md" >expected
[[ -s expected ]] || fail "the page shows no commands"
sed -n 's/^\$ //p' expected | while read -r line; do
    echo "\$ $line"
    timeout 40 bash -c "$line" 2>>logs/curl.log </dev/null || echo "exit status $?"
done >printed
diff expected printed || fail "docs/examples/kv/README.md shows something else"

start_acceptors 1 2 3
start_proposers 1
start_group "$examples/tasks" 1 "$CONF" work laundry >logs/worker1.log 2>&1
worker=$!
soon grep -q 'started laundry' logs/worker1.log
disown "$worker"
kill -KILL "$worker"
start_group "$examples/tasks" 2 "$CONF" work >logs/worker2.log 2>&1
soon grep -q 'finished laundry' logs/worker2.log
say "the guide's commands print what it shows, and a dead worker's task is reassigned"
finish

#!/usr/bin/env bash
# run_web.sh DIR: follows docs/program/web.md with the real uvicorn and gunicorn, which it installs into target/web.
# It also edits the application under the reloader. Buyers then count the seats while the leader is killed, workers are
# replaced, and the page deploys its second release. DIR is not used.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=page.sh
. "$here/page.sh"
usage='run_web.sh DIR, where DIR holds the role scripts'
root=$(dirname "$suite")
tools=$root/target/web
need_programs "${BUILT:-$root/target/debug}/libpaxos_python.so"
command -v curl >/dev/null || skip "curl is missing"
python3 -c 'import sys; sys.exit(sys.version_info < (3, 10))' || skip "the page needs Python 3.10"
if [[ -z ${PAXOS_TESTS_OUTSIDE-} ]]; then # where pip has a network
    "$tools/bin/pip" --version &>/dev/null || python3 -m venv --clear "$tools"
    read -ra packages < <(sed -n 's|^pip install ./src/capi ||p' "$root/docs/program/web.md")
    "$tools/bin/pip" install --quiet --disable-pip-version-check "${packages[@]}"
fi
TIME_LIMIT=${TIME_LIMIT:-480}
begin "$@" 1

make_home
export PATH=$tools/bin:$PATH buy_tickets=$here/buy_tickets.py

# shellcheck disable=SC2154,SC2317,SC2329 # the shell that follows the page calls these, and has the page's variables
{
    edit_application() {
        sed -i 's/"free"/"left"/' app.py
        shows 'curl -s localhost:8000/seats' '\{"left":49999\}'
        sed -i 's/"left"/"free"/' app.py
    }

    selling_continues() {
        local before
        before=$(wc -l <seats)
        until (($(wc -l <seats) > before + 100)); do
            kill -0 "$buyers"
            sleep 0.2
        done
    }

    sell_through_faults() {
        local signal worker
        touch selling seats
        python3 "$buy_tickets" selling >seats &
        buyers=$!
        selling_continues
        shows "curl -s localhost:7082/v1/status | grep -o '\"leader\":\"P.\"'" '"leader":"P1"'
        kill -KILL "$node1"
        for signal in TERM KILL; do
            worker=$(pgrep -o -P "$web")
            kill -"$signal" "$worker"
            selling_continues
            shows "pgrep -P $web | grep -cvx $worker" 4
        done
        python3 node.py 1 paxos.conf &
        node1=$!
    }

    count_seats() {
        selling_continues
        rm selling
        wait "$buyers"
    }
}
export -f edit_application selling_continues sell_through_faults count_seats

# shellcheck disable=SC2016 # the page's variables
page_commands program/web.md | sed -E '
    /^kill \$web \$node1/i edit_application
    /^python3 node.py 1 paxos.conf/{x; s/^/x/; /^xx$/{x; s/$/\nsell_through_faults/; x}; x}
    /^kill \$web; wait/i count_seats' >"$RESULTS/commands"
(($(grep -cxE 'edit_application|sell_through_faults|count_seats' "$RESULTS/commands") == 3)) ||
    fail "the page lacks a step that this script checks"
follow_commands "$HOME"
say "the guide works as written, and four workers sold each of $(wc -l <"$HOME/box-office/seats") seats once"

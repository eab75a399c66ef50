#!/usr/bin/env bash
# run_exchange.sh DIR: follows docs/examples/exchange/README.md, and kills the leader and the read model during a trade.
# The read model and the audit must then have the same fills as the service. DIR is not used.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=examples.sh
. "$here/examples.sh"
# shellcheck source-path=SCRIPTDIR source=page.sh
. "$here/page.sh"
usage='run_exchange.sh DIR, where DIR holds the role scripts'
need_programs "$examples/exchange"
TIME_LIMIT=${TIME_LIMIT:-180}
begin "$@" 1

make_home
export PATH=$examples:$PATH

# shellcheck disable=SC2317,SC2329,SC2154 # the shell that follows the page calls these, and has its variables
{
    stored_fills() {
        python3 -c 'import sqlite3
for row in sqlite3.connect("fills.db").execute("SELECT * FROM fills"): print(*row, sep="|")'
    }

    trade_with_kills() {
        local trader fills
        fills=$(stored_fills | wc -l)
        exchange trade "$urls" 5000 >summary &
        trader=$!
        shows "((\$(stored_fills | wc -l) > $fills)) && echo more" more
        kill -KILL "${nodes[1]}" "$store"
        wait "$trader"
        grep -q 'orders: 6000, .*is_balanced: true' summary
        exchange store "$urls" fills.db &
        store=$!
        fills=$(sed -E 's/.*fills: ([0-9]+).*/\1/' summary)
        shows 'stored_fills | wc -l' "$fills"
        kill "$store" "$archiver"
        wait "$archiver"
        exchange audit archive | cmp - <(stored_fills)
        kill "${nodes[2]}" "${nodes[3]}"
        wait "${nodes[2]}"
    }
}
export -f stored_fills trade_with_kills

{ page_commands examples/exchange/README.md; echo trade_with_kills; } >"$RESULTS/commands"
follow_commands "$HOME"
say "the read model and the audit have each fill once"

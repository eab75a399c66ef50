#!/usr/bin/env bash
# run_undo.sh DIR: follows docs/operate/backups.md, as run_tutorial.sh follows the tutorial. DIR is not used.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=page.sh
. "$here/page.sh"
usage='run_undo.sh DIR, where DIR holds the role scripts'
root=$(dirname "$suite")
need_programs "${BUILT:-$root/target/debug}/libpaxos_python.so"
TIME_LIMIT=${TIME_LIMIT:-120}
begin "$@" 1

make_home
ln -s "$RESULTS/logs/nodes.log" "$HOME/messages"
page_commands operate/backups.md >"$RESULTS/commands"
follow_commands "$HOME"
say "the harmful command was found and undone, which left $(<"$HOME/orders")"

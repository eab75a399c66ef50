#!/usr/bin/env bash
# run_bindings.sh DIR: installs the workspace's dev build of the libraries for C and Python below target/bindings. Then nodes
# in C and Python count together, and whole_api.c runs under AddressSanitizer.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../../lib/run.sh"
usage='run_bindings.sh DIR, where DIR holds the role scripts'
(($# == 1)) || set --
root=$(dirname "$suite")
built=$root/target/debug
installed=$root/target/bindings
export PYTHONPATH=$installed/python PKG_CONFIG_PATH=$installed/lib/pkgconfig
if [[ -z ${PAXOS_TESTS_OUTSIDE-} ]]; then # where cargo has a network
    for tool in cargo pkg-config cc python3; do command -v $tool >/dev/null || skip "$tool is missing"; done
    need_programs "$built"/{paxos,libpaxos_c.so,libpaxos_python.so}
    rm -rf -- "$installed"
    BUILT=$built "$root/scripts/capi.sh" "$installed"
    BUILT=$built "$suite/python/assemble.sh" "$PYTHONPATH"
fi
required=1 # the programs name their ports
begin "$@" 1000

examples=$root/docs/examples
cp -- "$examples/counter.py" "$examples/counter.c" "$examples/table.py" "$RESULTS" # not from the source tree
cd "$RESULTS"
read -ra flags <<<"$(pkg-config --cflags --libs paxos)"
cc -Wall -Wextra -Werror -pthread counter.c "${flags[@]}" -o counter

"$built/paxos" init --dir nodes 127.0.0.1:7100 127.0.0.1:7102 127.0.0.1:7104 >logs/init.log
# shellcheck disable=SC2317 # `await` calls it
counted() { [[ -s counted1 && -s counted2 && -s counted3 ]] && (($(cat counted* | wc -l) >= 9)); }
counters=()
for command in "./counter 1" "python3 counter.py 2" "./counter 3"; do
    # shellcheck disable=SC2086 # a program and its first argument
    $command nodes/paxos.conf >"counted${command##* }" 2>>logs/counters.log &
    counters+=("$!")
done
trap 'kill "${counters[@]}" 2>/dev/null; clean_up' EXIT
await counted
for counter in "${counters[@]}"; do # The last one has no majority any more.
    kill "$counter"
    wait "$counter" || problem "a counter ended with status $? on SIGTERM"
done
arm
rm -rf data-?
sort -n counted* >all
[[ -z $(uniq -d all) ]] || problem "some numbers came twice"
(($(tail -n 1 all) - $(wc -l <all) <= 3)) || problem "numbers are missing" # each may have been killed before it printed one

for count in 1 2; do
    launch alone python3 counter.py
    await said alone "^$count\$"
    stop alone
done
[[ -z $(sort logs/alone.log | uniq -d) ]] || problem "counter.py without arguments did not continue after its restart"

cc -std=c11 -Wall -Wextra -Werror -g -fsanitize=address,undefined -fno-sanitize-recover=all "$suite/processes/bindings/whole_api.c" \
    "${flags[@]}" -o whole_api
readelf -d whole_api | grep -qF '[libpaxos.so.1]' || problem "the library lacks its SONAME"
timeout 120 ./whole_api 2>>logs/whole_api.log || fail "whole_api.c failed: $(tail -n 1 logs/whole_api.log)"

start_acceptors 1 2 3
start_proposers 1
if python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))'; then
    table() { python3 table.py 14 "$CONF" "$@"; }
    table 'CREATE TABLE pets (name TEXT)' "INSERT INTO pets VALUES ('cat')" nonsense >/dev/null
    [[ $(table 'SELECT * FROM pets') == '[["cat"]]' ]] || problem "the table has other rows"
fi
finish

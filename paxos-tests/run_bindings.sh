#!/usr/bin/env bash
# run_bindings.sh DIR: installs the library for C and the package for Python, as a user would, below target/bindings. Then
# counters in C, Python and Rust count together, and bindings.py asks the package what the Rust tests ask the library.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/run.sh
. "$(dirname "$(readlink -f "$0")")/lib/run.sh"
usage='run_bindings.sh DIR, where DIR holds the role scripts'
(($# == 1)) || set --
root=$(dirname "$suite")
installed=$root/target/bindings
python=$installed/python/bin/python3
if [[ -z ${PAXOS_TESTS_OUTSIDE-} ]]; then # where pip has a network
    command -v cargo pkg-config cc >/dev/null || skip "cargo, pkg-config or a C compiler is missing"
    rm -rf -- "$installed"
    CARGO_PROFILE_DEV_OPT_LEVEL=0 PROFILE=dev "$root/scripts/capi.sh" "$installed"
    python3 -m venv "$installed/python" || skip "python3 has no venv"
    CARGO_PROFILE_DEV_OPT_LEVEL=0 MATURIN_PEP517_ARGS='--profile dev' "$python" -m pip install -q --disable-pip-version-check "$root/src/capi"
    [[ -x $root/target/debug/examples/counter && -x $root/target/debug/examples/api && -x $root/target/debug/paxos ]] ||
        (cd "$root" && cargo build --profile test --example counter --example api --bin paxos)
    PAXOS_BIN=$root/target/debug/paxos PAXOS_PYTHON=$python "$suite/compat/run.sh" test_programs || (($? == SKIPPED))
fi
begin "$@" 1000

examples=$root/docs/examples
cp -- "$examples/counter.py" "$examples/counter.c" "$examples/table.py" "$RESULTS" # not from the source tree
cd "$RESULTS"
export PKG_CONFIG_PATH=$installed/lib/pkgconfig LD_LIBRARY_PATH=$installed/lib
# shellcheck disable=SC2046 # several words
cc -Wall -Wextra -Werror counter.c $(pkg-config --cflags --libs paxos) -o counter

start_acceptors 1 2 3
start_proposers 1
# shellcheck disable=SC2317 # `await` calls it
counted() { (($(cat counted* 2>/dev/null | wc -l) >= 12)); }
counters=()
for command in "./counter 11" "$python counter.py 12" "$root/target/debug/examples/counter 13"; do
    # shellcheck disable=SC2086 # a program and its first argument
    $command "$CONF" >"counted${command##* }" 2>>logs/counters.log &
    counters+=("$!")
done
await counted
kill "${counters[@]}"
wait "${counters[@]}" 2>/dev/null || true
sort -n counted* >all
[[ -z $(uniq -d all) ]] || problem "some numbers came twice"
(($(tail -n 1 all) - $(wc -l <all) <= 3)) || problem "numbers are missing" # each may have been killed before it printed one

table() { "$python" table.py 14 "$CONF" "$@"; }
table 'CREATE TABLE pets (name TEXT)' "INSERT INTO pets VALUES ('cat')" nonsense >/dev/null
[[ $(table 'SELECT * FROM pets') == '[["cat"]]' ]] || problem "the table has other rows"

"$python" "$suite/lib/bindings.py" "$CONF" "$RESULTS" 2>>logs/bindings.log || problem "bindings.py failed; see logs/bindings.log"
finish

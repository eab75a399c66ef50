#!/usr/bin/env bash
# run_shop.sh DIR: follows docs/examples/shop/README.md with the real uvicorn, which it installs into target/shop.
# It also follows the live page, repeats the order, and searches the node's files for the address. DIR is not used.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=page.sh
. "$here/page.sh"
usage='run_shop.sh DIR, where DIR holds the role scripts'
root=$(dirname "$suite")
tools=$root/target/shop
need_programs "${BUILT:-$root/target/debug}/libpaxos_python.so"
curl --help all 2>/dev/null | grep -e --json >/dev/null || skip "the page needs curl 7.82"
python3 -c 'import sys; sys.exit(sys.version_info < (3, 10))' || skip "the page needs Python 3.10"
if [[ -z ${PAXOS_TESTS_OUTSIDE-} ]]; then # where pip has a network
    "$tools/bin/pip" --version &>/dev/null || python3 -m venv --clear "$tools"
    read -ra packages < <(sed -n 's|^pip install ./src/capi ||p' "$root/docs/examples/shop/README.md")
    "$tools/bin/pip" install --quiet --disable-pip-version-check "${packages[@]}"
fi
begin "$@" 1

make_home
export PATH=$tools/bin:$PATH

# shellcheck disable=SC2317,SC2329 # the shell that follows the page calls these
{
    order() {
        curl -s localhost:8000/customers/7/orders -H "Idempotency-Key: $1" -o /dev/null -w '%{http_code}' \
            --json "{\"address\":\"ada@example.org\",\"items\":[\"$2\"]}"
    }

    open_live_page() {
        [[ "$(order a tea) $(order a cake) $(order b soup)" == '200 409 409' ]]
        shows 'curl -s localhost:8000/orders/2/status' '\{"detail":"there is no order 2"\}'
        curl -sN localhost:8000/orders/1/status >statuses &
        shows 'cat statuses' 'data: placed'
    }

    check_page_and_files() {
        shows 'grep . statuses | paste -s -d ,' 'data: placed,data: paid'
        grep -rqa '"tea"' data-1
        shows 'grep -rla ada@example data-1 keys.db' ''
    }
}
export -f order open_live_page check_page_and_files

# shellcheck disable=SC2016 # the page's variables
page_commands examples/shop/README.md | sed -E '
    /^python3 worker.py charges/i open_live_page
    /^kill \$web/i check_page_and_files' >"$RESULTS/commands"
(($(grep -cxE 'open_live_page|check_page_and_files' "$RESULTS/commands") == 2)) ||
    fail "the page lacks a step that this script checks"
follow_commands "$root"
say "the shop works as its page says"

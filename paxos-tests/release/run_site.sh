#!/usr/bin/env bash
# run_site.sh [DIR]: builds the site, or takes the one in DIR, and tries its links and its search in Chromium.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"

browser=$(command -v google-chrome || command -v chromium) || skip "chromium is missing"
site=${1-}
if [[ ! $site ]]; then
    site=$(mktemp -d)
    trap 'rm -rf -- "$site"' EXIT
    # A ready mdBook saves the minutes in which site.sh would build one.
    ready=$suite/../target/mdbook
    PATH=$PATH:$ready/bin
    command -v mdbook >/dev/null || timeout 120 micromamba create -y -q -p "$ready" -c conda-forge mdbook=0.5 || true
    "$suite/../scripts/site.sh" "$site"
fi
PYTHONPATH=$suite/lib python3 -B "$suite/release/try_site.py" "$browser" "$site"

#!/usr/bin/env bash
# check_docs.sh [-k PATTERN]: checks the manual's links, its commands and options, and its picture of the crates.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/build.sh
. "$(dirname "$(readlink -f "$0")")/../lib/build.sh"
need_programs
exec python3 -B -m unittest discover "$(dirname "$(readlink -f "$0")")" "$@"

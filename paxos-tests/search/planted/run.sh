#!/usr/bin/env bash
# run.sh [SECONDS] [BUG...]: build a copy of the source with the bugs of bugs/, and let the simulator look for each.
# run.sh --help lists the other forms, and README.md explains them.
set -euo pipefail
exec python3 -B "$(dirname "$(readlink -f "$0")")/search.py" "$@"

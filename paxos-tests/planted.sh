#!/usr/bin/env bash
# planted.sh [SECONDS] [BUG...]: build a copy of the source with the bugs of planted/bugs, and let the simulator look for each.
# planted.sh --help lists the other forms, and docs/internals/planted.md explains them.
# ci: plain --check
# long: building --sample 20x
set -euo pipefail
exec python3 -B "$(dirname "$(readlink -f "$0")")/planted/search.py" "$@"

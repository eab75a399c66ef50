#!/usr/bin/env bash
# run.sh [SCHEDULES [TEXT]]: runs each variant of each scenario under this many random thread schedules, 500 by default.
# TEXT selects the scenarios whose names contain it.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
exec cargo run --quiet --manifest-path "$here/Cargo.toml" --target-dir "$here/target" -- "${1:-500}" "${2-}"

#!/usr/bin/env bash
# run.sh [FILTER]: runs the tests of main.rs.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
exec cargo test --quiet --manifest-path "$here/Cargo.toml" --target-dir "$here/../../../target/serde" -- "$@"

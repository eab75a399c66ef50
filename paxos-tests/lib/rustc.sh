#!/usr/bin/env bash
# rustc.sh RUSTC ARGUMENT...: compiles a crate of this workspace for all.sh, as cargo's RUSTC_WORKSPACE_WRAPPER.
#
# `cargo clippy` and `cargo doc` would go through all dependencies again, so this runs both tools within the build. It also
# leaves most tests unoptimized: they take longer to optimize than to run. A cargo profile cannot say that for single targets.
# With any other compiler than the one that Cargo.toml names for lints, neither tool runs and no warning is an error.
set -euo pipefail
[[ ${CARGO_CRATE_NAME-} ]] || exec "$@" # cargo only asks about the compiler
# shellcheck source-path=SCRIPTDIR source=build.sh
. "$(dirname "$0")/build.sh"

if [[ " $* " == *" --crate-type lib "* ]]; then
    is_lint_rust "$1" || exec "$@"
    # Clippy sees a library together with its unit tests.
    "$@" -D warnings &
    options=()
    while shift && (($#)); do
        case $1 in
        --crate-name | --crate-type | --cfg | --check-cfg | --extern | -L) options+=("$1" "$2") ;;
        --edition=* | --allow=* | --warn=* | *.rs) options+=("$1") ;;
        --out-dir) options+=(--out-dir "$2/../doc/$CARGO_CRATE_NAME") ;;
        esac
    done
    status=0
    rustdoc "${options[@]}" -D warnings || status=$?
    wait $!
    exit "$status"
fi

case $CARGO_CRATE_NAME in
counts | model) ;; # one counts instructions, the other computes for a long time
*) set -- "$@" -C opt-level=0 ;;
esac
is_lint_rust "$1" || exec "$@"
if clippy-driver --version >/dev/null 2>&1; then set -- clippy-driver "$@"; fi
exec "$@" -D warnings

#!/usr/bin/env bash
# rustc.sh RUSTC ARGUMENT...: compiles a crate of this workspace for all.sh, as cargo's RUSTC_WORKSPACE_WRAPPER.
#
# `cargo clippy` and `cargo doc` would go through all dependencies again, so this runs both tools within the build. It also
# leaves most tests unoptimized: they take longer to optimize than to run. A cargo profile cannot say that for single targets.
set -euo pipefail
[[ ${CARGO_CRATE_NAME-} ]] || exec "$@" # cargo only asks about the compiler

if [[ " $* " == *" --crate-type lib "* ]]; then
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
counts | model | speed) ;; # one computes for a long time, the others measure
*) set -- "$@" -C opt-level=0 ;;
esac
if clippy-driver --version >/dev/null 2>&1; then set -- clippy-driver "$@"; fi
exec "$@" -D warnings

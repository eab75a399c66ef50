#!/usr/bin/env bash
# clippy.sh RUSTC ARGUMENT...: lints a crate of this workspace within `cargo check`, as cargo's RUSTC_WORKSPACE_WRAPPER.
# `cargo clippy` would lint each library twice, with and without its tests, and `cargo doc` would check them all again.
set -euo pipefail
[[ ${CARGO_CRATE_NAME-} ]] || exec "$@" # Cargo only asks about the compiler.
# Clippy sees a library together with its unit tests.
[[ " $* " == *" --crate-type lib "* ]] || exec clippy-driver "$@" -D warnings

"$@" -D warnings
options=()
while shift && (($#)); do
    case $1 in
    --crate-name | --crate-type | --cfg | --check-cfg | --extern | -L) options+=("$1" "$2") ;;
    --edition=* | --allow=* | --warn=* | *.rs) options+=("$1") ;;
    --out-dir) options+=(--out-dir "$2/../doc/$CARGO_CRATE_NAME") ;;
    esac
done
exec rustdoc "${options[@]}" -D warnings

#!/usr/bin/env bash
# lint_rust.sh fmt|clippy: runs rustfmt, or clippy and rustdoc, on the workspace. A warning is an error.
# lint_rust.sh features: fails if the program and the whole workspace choose different features for a crate.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
cd "$workspace"
is_lint_rust rustc || skip "the lints run only with Rust $lint_rust, because other versions have other rules"

features_of() {
    cargo tree --locked --prefix none --format '{p} {f}' "$@" | sed 's/ (\*)$//' | sort -u
}

case ${1-} in
features)
    least=$(features_of -p paxos --edges no-dev)
    most=$(features_of --workspace)
    ! grep -vxFf <(echo "$most") <<<"$least" || die "the workspace enables more features of these crates; add them to src/cli/Cargo.toml"
    ;;
fmt) cargo fmt --all --check ;;
clippy) RUSTC_WORKSPACE_WRAPPER=$suite/lint/clippy.sh cargo check "${shared_build[@]}" --all-targets --keep-going ;;
*) die "usage: lint_rust.sh fmt|clippy|features" ;;
esac

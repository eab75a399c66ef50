#!/usr/bin/env bash
# deb.sh [OPTION...]: makes the Debian package, and prints its name; OPTIONs go to `cargo deb`.
# Builds both programs, has them write their man pages and completions, and packs them with the manual. That takes Python 3
# and `cargo install cargo-deb --locked`.
# DEB_BUILT=1 packs the programs that stand in target/release, or below CARGO_TARGET_DIR, as they are.
# PROFILE=release builds without link-time optimization.
set -euo pipefail

root=$(dirname "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")")
cd "$root"
target=${CARGO_TARGET_DIR:-target}
if ! cargo deb --version >/dev/null 2>&1; then
    echo "deb.sh: cargo deb is missing; install it: cargo install cargo-deb --locked" >&2
    exit 1
fi
if [[ ${DEB_BUILT-} ]]; then
    profile=release
else
    profile=${PROFILE:-lto}
    cargo build --profile "$profile" --locked --bins >&2
fi

made=$target/$profile/package
rm -rf -- "$made"
mkdir -p "$made"/{man,bash,zsh,fish}
for program in paxos wire; do
    run=$target/$profile/$program
    "$run" man "$made/man"
    "$run" completions bash >"$made/bash/$program"
    "$run" completions zsh >"$made/zsh/_$program"
    "$run" completions fish >"$made/fish/$program.fish"
done
gzip -9n "$made"/man/man?/*
python3 scripts/manual.py "$made/doc"
cargo deb --no-build --profile "$profile" --strip "$@"

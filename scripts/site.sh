#!/usr/bin/env bash
# site.sh DIR: builds the site into the new folder DIR: the manual, and the references for Python and for Rust.
# Its pages and their search work from the disk, and under any path of a web server.
# It installs pdoc into target/site. It also builds mdBook there, unless `mdbook` 0.5 is on the PATH.
set -euo pipefail
mkdir -p "${1:?usage: site.sh DIR}"
out=$(cd "$1" && pwd)
if [[ $(ls -A "$out") ]]; then # mdBook would delete it all
    echo "site.sh: $1 is not empty; remove it, or name a new folder" >&2
    exit 2
fi
cd "$(dirname "$(readlink -f "$0")")/.."
export CARGO_TARGET_DIR=$PWD/target/site

tools=$CARGO_TARGET_DIR/tools
"$tools/bin/pip" --version &>/dev/null || python3 -m venv --clear "$tools" # also if the checkout has moved
PATH=$tools/bin:$PATH
pip install --quiet --disable-pip-version-check pdoc==16.0.0 typing-extensions
[[ $(mdbook --version 2>/dev/null) == 'mdbook v0.5.'* ]] || cargo install --locked --debug --root "$tools" mdbook@0.5.4

cargo doc --locked --no-deps --package paxos --lib --no-default-features --features gateway,remote,testing
python3 -B scripts/site_pages.py "$CARGO_TARGET_DIR/doc" "$out"
echo "site.sh: open $out/index.html"

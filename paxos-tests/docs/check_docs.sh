#!/usr/bin/env bash
# check_docs.sh: checks the manual's links, its commands and options, its length, and its picture of the crates.
# ci: plain
set -euo pipefail
exec python3 -B -m unittest discover "$(dirname "$(readlink -f "$0")")"

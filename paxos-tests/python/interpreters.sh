#!/usr/bin/env bash
# interpreters.sh [PYTEST ARGUMENT...]: runs one cluster on the oldest and the newest supported Python, and then the tests of
# services on each of them. It installs both from conda-forge into target/, with micromamba.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
root=$(dirname "$suite")
pythons=()
for version in 3.9 3.15; do
    prefix=$root/target/python-$version
    if ! "$prefix/bin/python" -c '' 2>/dev/null; then
        command -v micromamba >/dev/null || skip "micromamba is missing"
        micromamba create -y -q -p "$prefix" -c conda-forge "python=$version" pip || skip "micromamba cannot install Python $version"
    fi
    PYTHON=$prefix/bin/python "$here/run.sh" -k 'test_annotations or test_door or test_grammar or test_deploys or test_state or test_models or test_posts or test_exact'
    pythons+=("--python=$root/target/python/$("$prefix/bin/python" -c 'import platform; print(platform.python_version())')/bin/python")
done
PYTHON=$prefix/bin/python "$here/run.sh" -k test_interpreters "${pythons[@]}" "$@"

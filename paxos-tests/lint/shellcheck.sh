#!/usr/bin/env bash
# Lints every shell script of the project, as a step of all.sh. With -x it follows the sourced files, which is much slower.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/../.."
if ! command -v shellcheck >/dev/null; then
    echo "skipped: shellcheck is missing"
    exit 77
fi
# Without the sourced files it cannot tell who declares and reads a variable.
(($#)) || set -- --exclude=SC1091,SC2004,SC2034,SC2153,SC2154
# Other versions have other warnings, which must not fail the tests.
[[ $(shellcheck --version) == *'version: 0.9.'* ]] || set -- "$@" --severity=error
git ls-files -z --cached --others --exclude-standard -- '*.sh' .ci/run scripts/debian/{postinst,prerm,postrm} |
    xargs -0 -n 1 shellcheck "$@"

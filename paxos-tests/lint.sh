#!/usr/bin/env bash
# lint.sh: ruff for Python, and mypy for Python that is not a test. It installs both into target/lint.
# all.sh itself runs rustfmt, clippy, rustdoc and shellcheck.
# ci: plain
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
tools=target/lint
"$tools/bin/pip" --version &>/dev/null || python3 -m venv --clear "$tools" # also if the checkout has moved
"$tools/bin/pip" install --quiet --disable-pip-version-check ruff==0.17.8 mypy==2.5.0

exempt=(':!'paxos-tests/lib/{bindings,flow_page}.py)
files() { git ls-files -z --cached --others --exclude-standard -- '*.py' "${exempt[@]}" "$@"; }
files | xargs -0 "$tools/bin/ruff" check --no-cache --config paxos-tests/lib/ruff.toml
files ':!*/test_*.py' ':!paxos-tests/'{compat,hosts,lib,python/{conftest,machines}.py} |
    MYPYPATH=src/capi/python xargs -0 "$tools/bin/mypy" --strict --follow-imports silent --cache-dir "$tools/cache"

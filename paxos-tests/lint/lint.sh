#!/usr/bin/env bash
# lint.sh: ruff for Python, and mypy for Python that is not a test. It installs both into target/lint.
# actionlint checks the workflows and Helm the chart, if they are there or micromamba can install them.
# It also refuses `read` with a timeout in shell scripts, and outdated notices of the libraries.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/../.."

# Bash 5.2 blocks arbitrary signals if the timeout of `read` expires before the wait begins, as on a
# busy machine. If it blocks SIGCHLD, it stops reaping children, and they seem to run for ever.
if git grep -nE '\bread( -[a-z]+( [^ -]+)?)* -[a-z]*t' -- '*.sh' .ci; then
    echo "lint.sh: wait with sleep or timeout, not with the timeout of read" >&2
    exit 1
fi

if ! python3 scripts/notices.py | cmp -s - LICENSE-THIRD-PARTY; then
    echo "lint.sh: the notices are outdated; run python3 scripts/notices.py >LICENSE-THIRD-PARTY" >&2
    exit 1
fi

tools=target/lint
"$tools/bin/pip" --version &>/dev/null || python3 -m venv --clear "$tools" # also if the checkout has moved
"$tools/bin/pip" install --quiet --disable-pip-version-check ruff==0.17.8 mypy==2.5.0

exempt=(':!paxos-tests/lib/flow_page.py')
files() { git ls-files -z --cached --others --exclude-standard -- '*.py' "${exempt[@]}" "$@"; }
files | xargs -0 "$tools/bin/ruff" check --no-cache --config paxos-tests/lint/ruff.toml
files ':!*/test_*.py' ':!docs/examples/shop/'{app,vault}.py ':!paxos-tests/'{compat,processes/gateway,namespaces/hosts,lib/{lab,router}.py,python/{conftest,machines,ordinary}.py} |
    MYPYPATH=src/python:paxos-tests/lib xargs -0 "$tools/bin/mypy" --strict --follow-imports silent \
        --untyped-calls-exclude lab --cache-dir "$tools/cache"

PATH=$PATH:$PWD/target/actionlint/bin
if command -v actionlint >/dev/null || timeout 120 micromamba create -y -q -p "$PWD/target/actionlint" -c conda-forge --no-deps actionlint=1.7.12; then
    actionlint .github/workflows/*.yml
else
    echo "lint.sh: the workflows are skipped, because actionlint is missing and micromamba could not install it"
fi

PATH=$PWD/target/helm/bin:$PATH
if command -v helm >/dev/null || timeout 120 micromamba create -y -q -p "$PWD/target/helm" -c conda-forge --no-deps kubernetes-helm=4.2; then
    helm lint --quiet --strict docs/containers/chart --set image=paxos
    if ! docs/containers/manifest.sh | diff docs/containers/kubernetes-nodes.yaml -; then
        echo "lint.sh: the manifest is outdated; run docs/containers/manifest.sh >docs/containers/kubernetes-nodes.yaml" >&2
        exit 1
    fi
else
    echo "lint.sh: the chart is skipped, because helm is missing and micromamba could not install it"
fi

#!/usr/bin/env bash
# manifest.sh [OPTION...]: prints kubernetes-nodes.yaml. The options go to `helm template`, as in `--set image=NAME`.
set -euo pipefail
here=$(dirname "$0")
echo "# manifest.sh generates this file from the chart. docs/containers/README.md says how to apply it."
# kubectl knows no hooks, and would run the job `shrink` at the wrong time.
helm template paxos "$here/chart" --values "$here/plain-values.yaml" "$@" |
    sed '/^# Source: .*shrink.yaml$/,/^---$/d' | sed -e '/^ *$/d' -e '${/^---$/d;}'

#!/usr/bin/env bash
# run_containers.sh DIR N [nodes]: the configuration, commands and probe of docs/containers/kubernetes[-nodes].yaml, without Kubernetes.
# Each pod is a network namespace with an overlay's MTU, and runs as the manifest's user. N values are submitted before and
# after a rolling update in which every acceptor loses its volume, and the learner is killed. The nodes also grow to four.
# ci: scenario 1000
# ci: scenario 1000 nodes
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_containers.sh DIR N [nodes], where DIR holds the role scripts and N is the number of values'
separate=$suite/../docs/containers/kubernetes.yaml
manifest=$separate voter=acceptor pods=(acceptor-{0,1,2} proposer-{0,1}) later=()
if [[ ${3-} == nodes ]]; then manifest=${separate%.yaml}-nodes.yaml voter=node pods=(node-{0,1,2}) later=(node-3); fi
setting() { grep -m 1 -oP "$1: \K\d+" "$manifest"; }
as_user=(setpriv --reuid "$(setting runAsUser)" --regid "$(setting fsGroup)" --clear-groups --no-new-privs)
"${as_user[@]}" true 2>/dev/null || skip "only root can become the user of the manifest"
required=1
begin "$@"

place=$(mktemp -d)
# shellcheck disable=SC2317 # called by lib/run.sh
on_exit() { rm -rf -- "$place"; }
chmod 755 "$place"
install -m 755 "$paxos" "$place/paxos"
"$paxos" -q keygen "$place/paxos.key"
use_interface eth0
for pod in "${pods[@]}" "${later[@]}" learner-0; do
    node "$pod"
    inside "$pod" ip link set eth0 mtu 1370
    echo "$(address_at ${#namespaces[@]}) $pod.paxos paxos" >>"$place/hosts"
    install -D -g "$(setting fsGroup)" -m "$(setting defaultMode)" "$place/paxos.key" "$place/$pod/etc/paxos-key/paxos.key"
    install -d -g "$(setting fsGroup)" -m 2775 "$place/$pod/data"
    mkdir "$place/$pod/etc/paxos"
    sed -n "/paxos.conf: |/,/^---/{s# /# $place/$pod/#; s/^    //p}" "$manifest" >"$place/$pod/etc/paxos/paxos.conf"
    for file in node.sh ready.sh; do
        sed -n "/^  $file: |/,/^  [a-z]/{s# /# $place/$pod/#g; s/^    //p}" "$manifest" >"$place/$pod/etc/paxos/$file"
    done
done
mount --bind "$place/hosts" /etc/hosts

# in_pod POD COMMAND: sets `line` to the manifest's `paxos COMMAND`, with its paths below the pod's directory.
in_pod() {
    local script
    # The manifest of the nodes leaves the learner to the user's program.
    script=$({ grep -o "sh, -e, /etc/paxos/$2.sh" "$manifest" || grep -o "exec paxos $2 [^']*" "$separate"; } | sed 's/^sh, -e,/exec sh -e/')
    line=(nsenter --net="/run/netns/${net_of[$1]}" "${as_user[@]}" env HOSTNAME="$1" PATH="$place:$PATH"
        sh -c "${script// \// $place/$1/}")
}
start_pod() {
    in_pod "$1" "${1%-*}"
    setsid -- "${line[@]}" </dev/null >>"$RESULTS/logs/$1.log" 2>&1 8<&- &
    pid[$1]=$! role[$1]=${1%-*}
    groups+=("$!")
}
# shellcheck disable=SC2317 # called by await
is_ready() { in_pod "$1" ready && "${line[@]}" 2>>"$RESULTS/logs/probe.log"; }
submit() {
    "$suite/generate.sh" "$1" "$n" | tee -a "$RESULTS/expected" |
        inside learner-0 timeout "$time_limit" "$paxos" -q client "$1" "$place/learner-0/etc/paxos/paxos.conf" ||
        fail "client $1 failed"
    await cmp -s "$RESULTS/expected" "$place/learner-0/data/values"
}

for pod in "${pods[@]}" learner-0; do start_pod "$pod"; done
submit 1
for pod in "$voter"-{2,1,0}; do
    stop "$pod"
    find "$place/$pod/data" -mindepth 1 -delete
    start_pod "$pod"
    await is_ready "$pod"
done
for pod in "${later[@]}"; do
    start_pod "$pod"
    await is_ready "$pod"
done
signal learner-0 KILL
reap learner-0 2>/dev/null
start_pod learner-0
submit 2
say "$((2 * n)) values, each once, across a rolling update by the manifest's commands"
finish

#!/usr/bin/env bash
# run_kubernetes.sh [CASE...]: the commands of docs/operate/kubernetes.md, on the Kubernetes of kubernetes.sh. The cases are:
#   updates    an update with a pod down, a faulty update, and 3, 5 and 3 nodes, under load through the gateways' Service
#   disasters  two lost claims, a restore into a new namespace, the loss of all claims, and a restore in place
#   survivors  a recovery from the last of five nodes, beside another survivor; a removed founder; a refusal to shrink
#   outages    a recovery beside the pods of a dead host, and a renewed certificate and token
#   program    the key-value example in place of `paxos node`, and a gateway with TLS
#   manifest   the plain manifest over that of release 0.4.0
# It is a building step because those run one at a time, and Kubernetes would starve beside other steps.
# shellcheck disable=SC2317 # the cases are called by their names
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=guide.sh
. "$suite/release/guide.sh"
if [[ ! ${IN_KUBERNETES-} ]]; then
    export PROGRAMS=${EXAMPLES:-$workspace/target/debug/examples}/kv
    need_programs "$PROGRAMS"
    exec "$suite/release/kubernetes.sh" timeout 3600 "$0" "$@"
fi
fresh_results "${RESULTS:-$suite/results-kubernetes}"
guide=$workspace/docs/operate/kubernetes.md CHART=$workspace/docs/containers/chart pause=0.5 poll=2 time_limit=300

on_exit() {
    (($1)) || return 0
    kubectl get pods,jobs,pvc
    kubectl logs -l app=paxos --all-containers --prefix --tail=100 --ignore-errors >"$RESULTS/pods.log"
}
arm

standing() { echo "waiting for: $condition"; }
soon() {
    condition=$*
    deadline=$((SECONDS + time_limit))
    await "$@"
}
address_of() { kubectl get service "$1" -o 'jsonpath={.spec.clusterIP}'; }
volume_of() { echo "$WORK/volumes/$(kubectl get pvc "$1" -o 'jsonpath={.spec.volumeName}' | tr -dc 0-9)"; }
has_logged() { [[ $(kubectl logs "$1" 2>&1) == *"$2"* ]]; }
# runs_of POD...: changes when one of these pods is replaced or restarts.
runs_of() { kubectl get pod "$@" -o 'custom-columns=:.metadata.deletionTimestamp,:.status.containerStatuses[0].containerID'; }
newest_log() { kubectl exec deploy/paxos-archive -- ls -t /archive | grep -m 1 ^log-; }

# expect_voters POD COUNT
expect_voters() {
    kubectl exec "$1" -- paxos -q member list /etc/paxos/paxos.conf --json |
        jq -e "[.members[] | [.id, .votes]] == [range($2) | [., true]]" || fail "the members are not $2 voters"
}

find_gateway() {
    kubectl rollout status deployment paxos-gateway --timeout 5m
    values=http://$(address_of paxos-gateway):7080/v1/values
    soon curl -fs --max-time 5 -o /dev/null "${values%values}ready"
}

install_chart() {
    # All pods share one small and busy host.
    printf '%s: {resources: {requests: {cpu: 50m}}}\n' node gateway >values.yaml
    echo 'settings: {heartbeat: 500ms, suspect: 2s}' >>values.yaml
    documented Install
    documented "Submit a value"
    find_gateway
    write_token=$(token write) count=0
    check "after the install"
}

resize() {
    sed -i "s/^nodes: .*/nodes: $1/" values.yaml
    documented Update
    expect_voters paxos-node-0 "$1"
}

have_ended() { [[ ! $(kubectl get pod "$@" --ignore-not-found -o 'jsonpath={..deletionTimestamp}') ]]; }
# Deletes several pods at once, and waits until they have ended. The wait of kubectl 1.34 can hang,
# because it mistakes a pod that has been replaced meanwhile for the old one.
delete_pods() {
    kubectl delete --wait=false pod "$@"
    soon have_ended "$@"
}

lose_claims() {
    local id
    for id; do kubectl delete --wait=false pvc "data-paxos-node-$id"; done
    delete_pods "${@/#/paxos-node-}"
}

update_with_a_pod_down() {
    local volume before update
    volume=$(volume_of data-paxos-node-0) before=$(runs_of paxos-node-{1,2})
    chmod 0 "$volume"/[0-9]*
    kubectl delete pod paxos-node-0
    kubectl delete job paxos-rollout --ignore-not-found
    sed -i 's/^settings: {/&cache: 32MiB, /' values.yaml
    documented Update &
    update=$!
    soon has_logged job/paxos-rollout 'replacing paxos-node-0'
    sleep 20
    [[ $(runs_of paxos-node-{1,2}) == "$before" ]] || fail "the update has stopped a second node"
    kubectl wait pod paxos-node-{1,2} --for condition=Ready --timeout 0
    chmod 600 "$volume"/[0-9]*
    kubectl delete pod paxos-node-0
    wait "$update"
    for id in 0 1 2; do kubectl exec paxos-node-"$id" -- grep '^cache *32MiB' /data/cluster.conf; done
}

faulty_update() {
    local before
    before=$(runs_of paxos-node-{0,1})
    if helm upgrade paxos "$CHART" -f values.yaml --set program.image="$IMAGE",program.args='{no-such-command}' --timeout 50s; then
        fail "Helm reports a faulty update as a success"
    fi
    soon has_logged job/paxos-rollout 'waiting for paxos-node-2, which is down'
    documented "Take back a faulty update"
    [[ $(runs_of paxos-node-{0,1}) == "$before" ]] || fail "the faulty update has stopped a second node"
}

updates() {
    install_chart
    [[ $(curl -s --max-time 10 -o /dev/null -w '%{http_code}' "$values") == 401 ]] || fail "the gateway asks for no token"
    kubectl wait deployment paxos-{metrics,archive} --for condition=Available --timeout 5m
    curl -fsS --retry 5 --retry-connrefused "$(address_of paxos-metrics):9464/metrics" | grep ^paxos_failure_tolerance
    under_load "an update with a pod down" update_with_a_pod_down
    under_load "a faulty update" faulty_update
    under_load "growth to five nodes" resize 5
    under_load "shrinking to three nodes" resize 3
    under_load "growth onto the claim of a removed node" resize 4
}

# Sets `count` to the numbers that a new log has kept. `check` then finds any gap or repetition among them.
count_kept() {
    find_gateway
    count=$(curl -fsS --max-time 60 -H "Authorization: Bearer $(token read)" "$values?until=now" | grep -c '"value":"[0-9]')
}

# lose_majority ID...: loses these claims under load, and recovers from node $ID among the $SURVIVORS.
lose_majority() {
    local feeder before=$count vouched promised
    # The line number of a position is its value less `before`. The first failure ends the load.
    for ((value = count + 1; value < count + 1000; value++)); do
        curl -fs --max-time 20 -H "Authorization: Bearer $write_token" "$values?producer=500&sequence=$((value - 1))" -d "$value" || break
        sleep 0.1
    done | jq --unbuffered -r '.positions[]' >positions &
    feeder=$!
    soon test -s positions
    lose_claims "$@"
    wait "$feeder"
    if [[ ${HOST-} ]]; then report_beside_dead_host "$@"; else documented "Recover from a lost majority"; fi
    documented "Continue from a survivor" | tee recovery
    vouched=$(grep -oP 'Below instance \K[\d,]+' recovery | tr -d ,)
    promised=$(awk -F . -v below="$vouched" '$2 < below' positions | wc -l)
    count_kept
    ((count >= before + promised)) || fail "the recovery has lost values below instance $vouched"
    check "after $# lost claims; the recovery has kept $count numbers, and $((before + $(wc -l <positions))) were acknowledged"
}

# bind_to_dead_host POD: the host has no kubelet, so the pod will never start, and never end.
bind_to_dead_host() {
    jq -n --arg pod "$1" --arg host "$HOST" \
        '{apiVersion: "v1", kind: "Binding", metadata: {name: $pod}, target: {kind: "Node", name: $host}}' |
        kubectl create -f - &>/dev/null
}

# report_beside_dead_host ID...: moves these pods to $HOST, and begins the recovery before it gives that host up.
report_beside_dead_host() {
    local id report
    echo "{apiVersion: v1, kind: Node, metadata: {name: $HOST}}" | kubectl create -f -
    kubectl cordon host
    lose_claims "$@"
    for id; do soon bind_to_dead_host "paxos-node-$id"; done
    kubectl uncordon host
    kubectl delete job paxos-rollout --ignore-not-found
    documented "Recover from a lost majority" &
    report=$!
    for id; do soon has_logged job/paxos-rollout "waiting for paxos-node-$id, which is leaving host $HOST"; done
    [[ ! $(kubectl get job -l role=recover -o name) ]] || fail "the recovery has begun beside nodes that may still vote"
    documented "Give up a dead host"
    wait "$report"
    kubectl delete node "$HOST"
}

is_archived() {
    LOG=$(newest_log)
    [[ $(kubectl exec deploy/paxos-archive -- paxos -q history "/archive/$LOG") == *" $count" ]]
}

replace_volume() {
    ID=1 documented "Replace a lost volume"
    soon kubectl wait pod paxos-node-1 --for condition=Ready
}

disasters() {
    local archived
    install_chart
    under_load "a lost claim" replace_volume
    SURVIVORS=2 ID=2 lose_majority 0 1

    soon is_archived
    archived=$count
    under_load "a copy of the archive" documented Restore
    documented "Into a new namespace"
    count_kept
    tar -xf archive.tar
    [[ $count -ge $archived && $(paxos -q history "$LOG") == *" $count" ]] || fail "the restore lacks values of the archive"
    check "after a restore into a new namespace"
    kubectl delete namespace "$namespace" --wait=false

    soon is_archived
    # A process that remembers the log would also keep the nodes from founding.
    helm uninstall paxos --cascade foreground --wait
    kubectl delete pvc -l app=paxos,role=node
    if helm install paxos "$CHART" -f values.yaml --timeout 40s; then fail "empty nodes have begun a second log"; fi
    for id in 0 1 2; do soon has_logged paxos-node-"$id" 'still has no log'; done
    documented "In place"
    find_gateway
    check "after the loss of all claims, and a restore in place"
}

refused_shrink() {
    chmod 0 "$(volume_of data-paxos-node-0)"/[0-9]* "$(volume_of data-paxos-node-1)"/[0-9]*
    delete_pods paxos-node-{0,1}
    if helm upgrade paxos "$CHART" -f values.yaml --set nodes=3; then fail "the cluster has shrunk to one working node"; fi
    expect_voters paxos-node-2 5
    check "after a refusal to shrink"
}

survivors() {
    install_chart
    resize 5
    SURVIVORS=1,4 ID=4 lose_majority 0 2 3
    expect_voters paxos-node-0 5
    kubectl exec paxos-node-1 -- paxos member remove /data 0
    kubectl wait pod paxos-node-0 --for condition=Ready=false --timeout 5m
    under_load "the return of a removed founder" resize 5
    refused_shrink
}

issue_certificate() {
    openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=gateway 2>/dev/null
    kubectl create secret tls site --cert tls.crt --key tls.key --dry-run=client -o yaml | kubectl apply -f -
}

# answers_over_tls TOKEN STATUS: whether the gateway has the newest certificate, and answers so.
answers_over_tls() {
    [[ $(curl -s --max-time 10 -o /dev/null -w '%{http_code}' --cacert tls.crt --connect-to "::$(address_of paxos-gateway):" \
        -H "Authorization: Bearer $1" 'https://gateway:7080/v1/values?limit=1') == "$2" ]]
}

outages() {
    local pod before revoked begun
    install_chart
    HOST=dead SURVIVORS=2 ID=2 lose_majority 0 1

    issue_certificate
    echo 'gateway: {replicas: 1, tlsSecret: site, resources: {requests: {cpu: 50m}}}' >tls.yaml
    helm upgrade paxos "$CHART" -f values.yaml -f tls.yaml
    revoked=$(token read)
    soon answers_over_tls "$revoked" 200
    pod=$(kubectl get pod -l role=gateway --sort-by .metadata.creationTimestamp -o 'jsonpath={.items[-1].metadata.name}')
    before=$(runs_of "$pod") begun=$SECONDS
    issue_certificate
    sed -i "s/^read .*/read $(openssl rand -hex 16)/" tokens
    documented "Renew a certificate or revoke a token"
    soon answers_over_tls "$revoked" 401
    answers_over_tls "$(token read)" 200 || fail "the gateway refuses the new token"
    [[ $(runs_of "$pod") == "$before" ]] || fail "the gateway has restarted"
    say "the gateway had the new certificate and tokens $((SECONDS - begun)) s after the change of their Secrets"
}

# call RIGHT ROUTE BODY
call() {
    curl -fsS --max-time 30 --retry 10 --retry-connrefused -H "Authorization: Bearer $(sed -n "s/^$1 //p" tokens)" \
        "$(address_of paxos-program):8080/v1/$2" -d "$3"
}

program() {
    issue_certificate
    cat >values.yaml <<END
settings: {heartbeat: 500ms, suspect: 2s}
gateway: {replicas: 1, tlsSecret: site}
node: {volumes: [{name: tokens, secret: {secretName: paxos-tokens, defaultMode: 0440}}]}
program:
  image: $IMAGE
  command: [kv, \$(PAXOS_ID), \$(PAXOS_CONF), "0.0.0.0:8080", /etc/tokens/tokens]
  workingDir: /data
  ports: [{containerPort: 8080}]
  volumeMounts: [{name: tokens, mountPath: /etc/tokens}]
END
    documented Install
    soon curl -fsS --cacert tls.crt --connect-to "::$(address_of paxos-gateway):" https://gateway:7080/v1/ready
    call write commands '{"write":{"key":"colour","value":"red"}}'
    echo 'podAnnotations: {restart: 1}' >>values.yaml
    resize 4
    [[ $(call read queries '{"get":"colour"}') == *'"red","revision":1'* ]] || fail "the program has lost its state"
    kubectl wait deployment paxos-archive --for condition=Available --timeout 5m
    say "the program has kept its state through an update and growth"
}

# apply_first SET: applies the manifest on stdin, and waits for this StatefulSet.
apply_first() {
    paxos keygen paxos.key
    kubectl create secret generic paxos --from-file=paxos.key
    sed "s|image: paxos$|image: $IMAGE|" | kubectl apply -f -
    await_pods "$1" 3
    count=0
}
await_pods() { kubectl wait statefulset "$1" --for "jsonpath={.status.readyReplicas}=$2" --timeout 5m; }

# check_in POD WHEN: like `check`, without a gateway.
check_in() {
    seq $((count + 1)) $((count + 100)) | kubectl exec -i "$1" -- timeout 60 paxos -q client auto /etc/paxos/paxos.conf
    count=$((count + 100))
    kubectl exec "$1" -- paxos -q learner auto /etc/paxos/paxos.conf --until-now | cmp - <(seq "$count") || fail "the order is wrong $2"
    say "$count values, each once, $2"
}

manifest() {
    git -C "$workspace" show "$(awk '$1 == "0.4.0" { print $2 }' "$suite/compat/releases.txt"):docs/containers/kubernetes-nodes.yaml" >old.yaml
    apply_first node <old.yaml
    kubectl scale statefulset node --replicas 5
    await_pods node 5
    check_in node-0 "with the manifest of 0.4.0"
    for replicas in 5 3; do
        sed "s/replicas: 3/replicas: $replicas/" "$CHART/../kubernetes-nodes.yaml" >kubernetes-nodes.yaml
        guide=$CHART/../README.md documented "Without Helm"
        expect_voters node-0 "$replicas"
        check_in node-0 "with today's manifest and $replicas pods"
    done
}

(($#)) || set -- updates disasters survivors outages program manifest
for case; do
    [[ $case =~ ^(updates|disasters|survivors|outages|program|manifest)$ ]] || die "there is no case '$case'"
    namespace=$case-$$
    mkdir "$RESULTS/$case"
    cd "$RESULTS/$case"
    kubectl create namespace "$namespace"
    kubectl label namespace "$namespace" pod-security.kubernetes.io/enforce=restricted
    kubectl config set-context --current --namespace "$namespace"
    "$case"
    kubectl delete namespace "$(kubectl config view --minify -o 'jsonpath={..namespace}')" --wait=false
done
finish

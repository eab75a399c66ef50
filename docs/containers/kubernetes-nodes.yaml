# manifest.sh generates this file from the chart. docs/containers/README.md says how to apply it.
---
# Source: paxos/templates/nodes.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: node
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: paxos, role: node}
---
# Source: paxos/templates/rollout.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: paxos-rollout
---
# Source: paxos/templates/config.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: paxos-config
data:
  paxos.conf: |
    clients   unicast 5000
    proposers unicast 0=node-0.paxos:7001 1=node-1.paxos:7001 2=node-2.paxos:7001
    acceptors unicast 0=node-0.paxos:7000 1=node-1.paxos:7000 2=node-2.paxos:7000
    learners  unicast 8000
    founders  0,1,2
    cluster   example
    data      /data
    key       /etc/paxos-key/paxos.key
    heartbeat 100ms
    mtu       1300
    suspect   500ms
  api.sh: |
    # shellcheck shell=bash
    # What the jobs `rollout` and `shrink` share. Sourced, never run.
    # shellcheck source-path=SCRIPTDIR source=common.sh
    . /etc/paxos/common.sh
    account=/var/run/secrets/kubernetes.io/serviceaccount
    server=${KUBERNETES_SERVICE_HOST:?}
    [[ $server != *:* ]] || server=[$server]
    # api GROUP PATH [OPTION...]: sends a request about this namespace to Kubernetes.
    api() {
        curl --fail --silent --show-error --max-time 20 --noproxy '*' --cacert $account/ca.crt \
            --header @<(echo "Authorization: Bearer $(<$account/token)") "${@:3}" \
            "https://$server:${KUBERNETES_SERVICE_PORT:?}/$1/namespaces/$(<$account/namespace)/$2"
    }
    stateful_set() { api apis/apps/v1 "statefulsets/${STATEFUL_SET:?}"; }
    # remove_from FIRST IDS: removes the members from this id on. The cluster refuses a removal that would stop it.
    remove_from() {
        local id is_done=true
        for id in $2; do
            # A refusal may end once a later node, which is down, has been removed.
            ((id < $1 || id < 3)) || paxos member remove "$shared" "$id" || is_done=false
        done
        $is_done
    }
  archive.sh: |
    #!/usr/bin/env bash
    # archive.sh [OPTION...]: keeps the archive of the current log. A recovery or a restore begins another log, so each log
    # gets its own directory.
    # shellcheck source-path=SCRIPTDIR source=common.sh
    . /etc/paxos/common.sh
    current_log() {
        # The status is a failure whenever the cluster has a problem.
        { paxos -q status "$shared" --json || true; } |
            jq -er '.leader as $leader | first(.processes[] | select("P\(.id)" == $leader and .role == "proposer")).log'
    }
    until log=$(current_log) && [[ $log ]]; do
        echo "the archiver waits for a leader"
        sleep 2
    done
    exec paxos backup "$shared" "/archive/log-$log" --follow --metrics /tmp/archive.prom "$@"
  common.sh: |
    # shellcheck shell=bash
    # What the scripts of the chart share. Sourced, never run.
    set -euo pipefail
    # Process 1 of a container gets only the signals that it catches.
    trap 'exit 143' TERM
    # It lists only nodes 0 to 2, which every cluster has. So it stays the same when the number of nodes changes.
    shared=/etc/paxos/paxos.conf
    host_of() { sed -n "s/^acceptors unicast 0=\([^.]*\)-0\([^:]*\):.*/\1-$1\2/p" "$shared"; }
    # conf_of ID: prints a configuration that also lists this node.
    conf_of() {
        if (($1 < 3)); then
            cat "$shared"
        else
            sed "/^acceptors/s/$/ $1=$(host_of "$1"):7000/; /^proposers/s/$/ $1=$(host_of "$1"):7001/" "$shared"
        fi
    }
    # members TIMEOUT: prints their ids. It fails unless a leader answers, because any other list may be outdated.
    members() {
        local list
        list=$(paxos -qq member list "$shared" --json --timeout "$1") && [[ $list != *'"leader":null'* ]] || return 1
        grep -oP '"id":\K\d+' <<<"$list"
    }
    # Empties the data directory, and deletes nothing.
    move_data_aside() {
        local entry aside
        printf -v aside '/data/former-%(%Y%m%dT%H%M%S)T' -1
        for entry in /data/*; do
            [[ -e $entry && $entry != /data/former-* && $entry != /data/lost+found ]] || continue
            mkdir -p "$aside"
            mv -v "$entry" "$aside"
        done
    }
  listen.sh: |
    #!/usr/bin/env bash
    # listen.sh PORT COMMAND...: runs a command that listens at all addresses of the pod.
    set -euo pipefail
    # A socket of IPv6 serves IPv4 too, but a kernel may have no IPv6.
    if [[ ${POD_IPS:?} == *:* ]]; then any='[::]'; else any=0.0.0.0; fi
    exec "${@:2}" --listen "$any:$1"
  prepare.sh: |
    #!/usr/bin/env bash
    # Makes the node of a new pod a member, and writes its configuration. The pod keeps that copy, so a faulty setting
    # reaches only the pods that an update has replaced.
    # shellcheck source-path=SCRIPTDIR source=common.sh
    . /etc/paxos/common.sh
    id=${PAXOS_ID:?}
    has_data() { [[ $(ls --ignore 'former-*' --ignore lost+found /data) ]]; }
    take_seat() {
        local ids
        # A later node may be returning to the data that it had before its removal, so it asks again.
        if ! ids=$(members 5s || { ((id >= 3)) && members 20s; }); then
            # The cluster may need this very node to elect a leader.
            ((id < 3)) || has_data
        elif ! grep -qx "$id" <<<"$ids"; then
            # A removed node never votes again with its old data.
            move_data_aside && paxos member add "$shared" "$(host_of "$id")" --id "$id" --json
        fi
    }
    until take_seat; do
        echo "node $id waits until the cluster can add it"
        sleep 2
    done
    if [[ ${FOUNDED-} ]] || ((id >= 3)); then
        conf_of "$id"
    else
        echo "Kubernetes has no record of a log, so nodes 0 to 2 begin one if all of them are empty" >&2
        grep -v '^founders' "$shared"
    fi >"${PAXOS_CONF:?}"
  ready.sh: |
    #!/usr/bin/env bash
    # The readiness probe of a node. Without --spare, the outage of another node does not fail it.
    # shellcheck source-path=SCRIPTDIR source=common.sh
    . /etc/paxos/common.sh
    paxos -q ready "${PAXOS_ID:?}" "${PAXOS_CONF:?}" --wait 5s
    # There is a log now, so this pod must not begin another one if its container restarts with an empty volume.
    grep -q '^founders' "$PAXOS_CONF" || grep '^founders' "$shared" >>"$PAXOS_CONF"
  recover.sh: |
    #!/usr/bin/env bash
    # recover.sh report|continue|yield ID [OPTION...]: the part of one survivor in a recovery.
    # shellcheck source-path=SCRIPTDIR source=common.sh
    . /etc/paxos/common.sh
    if [[ $1 == yield ]]; then
        move_data_aside
        exit
    fi
    [[ $1 == report ]] || set -- "$@" --yes
    # The new log has nodes 0 to 2 and the survivor. The other pods add themselves again.
    conf_of "$2" >/tmp/paxos.conf
    exec paxos recover "$2" /tmp/paxos.conf --accept-members "${@:3}"
  rollout.sh: |
    #!/usr/bin/env bash
    # Runs after each change, until the pods and the members match the StatefulSet. Kubernetes would replace a pod even while
    # another one is down, so the StatefulSet leaves that to this job. It keeps no state, and may be ended at any time.
    # shellcheck source-path=SCRIPTDIR source=api.sh
    . /etc/paxos/api.sh
    # No release owns the record, so it outlives an uninstall, as the claims do.
    record_founding() {
        api api/v1 "configmaps/${RELEASE:?}-founded?fieldManager=rollout" --request PATCH --output /dev/null \
            --header 'Content-Type: application/apply-patch+yaml' \
            --data "{apiVersion: v1, kind: ConfigMap, metadata: {name: $RELEASE-founded}, data: {founded: 'yes'}}"
    }
    # list_pods REVISION: prints NAME UID HOST current|outdated ready|unready|down|pending|leaving.
    # The usual leader comes last.
    list_pods() {
        api api/v1 "pods?labelSelector=app=$RELEASE,role=node" | jq -r --arg revision "$1" '.items | reverse[] | [
            .metadata.name, .metadata.uid, .spec.nodeName // "none",
            if .metadata.labels["controller-revision-hash"] == $revision then "current" else "outdated" end,
            if .metadata.deletionTimestamp then "leaving"
            elif any(.status.conditions[]?; .type == "Ready" and .status == "True") then "ready"
            elif any(.status.containerStatuses[]?; .name == "node" and .state.running) then "unready"
            elif .status.phase == "Pending" then "pending"
            else "down" end] | join(" ")'
    }
    # evict NAME UID. Unlike a deletion, this respects the disruption budget, so it is safe during the drain of a host.
    evict() {
        echo "replacing $1"
        jq -n --arg name "$1" --arg uid "$2" \
            '{apiVersion: "policy/v1", kind: "Eviction", metadata: {$name}, deleteOptions: {preconditions: {$uid}}}' |
            api api/v1 "pods/$1/eviction" --header 'Content-Type: application/json' --data @- --output /dev/null
    }
    # can_spare ID STATE UNAVAILABLE. The readiness of a pod is some seconds old, so the cluster has the last word.
    can_spare() {
        case $2 in
        down | pending) true ;;
        unready) ! paxos -q ready "$1" "$shared" && members 10s >/dev/null ;;
        ready) (($3 == 0)) && paxos -q ready $(($1 == 0 ? 1 : 0)) "$shared" --spare ;;
        *) false ;;
        esac
    }
    # lacks_seat ID STATE: whether the node of a started pod is no member, as after a failed shrink. A new pod adds it again.
    lacks_seat() {
        local ids
        [[ $2 == down || $2 == unready ]] && ids=$(members 10s) && ! grep -qx "$1" <<<"$ids"
    }
    # explain_wait NAME HOST STATE. Kubernetes cannot tell a dead host from one that is cut off, where
    # the node may still vote. So only an operator can say that its pods have ended.
    explain_wait() {
        local advice=''
        [[ $3 != leaving ]] || advice=" host $2. If that host is switched off, run:
        kubectl taint node $2 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
        [[ ! $1 || $3 == ready ]] || echo "waiting for $1, which is $3$advice"
    }
    # Takes at most one pod down, and succeeds once nothing is left to do.
    step() {
        local ids set replicas available revision pods id name uid host age state
        # The members come first. Otherwise a node that has just been added could look like a surplus one.
        ids=$(members 10s) || ids=''
        set=$(stateful_set | jq -r 'select(.status.observedGeneration == .metadata.generation)
            | "\(.spec.replicas) \(.status.availableReplicas // 0) \(.status.updateRevision)"') && [[ $set ]] || return 1
        read -r replicas available revision <<<"$set"
        # A release that begins stopped waits for a restore, so it must not begin an empty log either.
        if [[ $ids ]] || ((replicas == 0)); then record_founding || return 1; fi
        pods=$(list_pods "$revision") || return 1
        if ((replicas == 0)); then
            while read -r name uid host age state; do explain_wait "$name" "$host" "$state"; done <<<"$pods"
            [[ ! $pods ]]
            return
        fi
        [[ $ids ]] || echo "waiting for a leader"
        remove_from "$replicas" "$ids" || ids=''
        while read -r name uid host age state; do
            id=${name##*-}
            if lacks_seat "$id" "$state" || { [[ $age == outdated ]] && can_spare "$id" "$state" $((replicas - available)); }; then
                evict "$name" "$uid"
                return 1
            fi
            explain_wait "$name" "$host" "$state"
        done <<<"$pods"
        [[ $ids ]] && ((available == replicas)) && ! grep -qv ' current ready$' <<<"$pods"
    }
    until step; do sleep 3; done
    echo "the pods and the members are as requested"
  settings.sh: |
    #!/usr/bin/env bash
    # settings.sh TEXT: refuses a new configuration with which the archiver and the gateways would lose the cluster.
    # shellcheck source-path=SCRIPTDIR source=common.sh
    . /etc/paxos/common.sh
    new=/tmp/paxos.conf
    printf '%s\n' "$1" >$new
    # Only status 78 blames the file. This pod lacks the volume of a node.
    if ! report=$(paxos check $new 2>&1 || (($? != 78))); then
        echo "$report" >&2
        exit 1
    fi
    for setting in cluster mtu; do
        line=$(grep "^$setting " "$shared") || true
        # If no leader answers, the present value may be the mistake.
        if [[ $(grep "^$setting " $new) != "$line" ]] && members 10s >/dev/null; then
            echo "the setting $setting can never change; the cluster runs with: ${line:-the default}" >&2
            exit 1
        fi
    done
  shrink.sh: |
    #!/usr/bin/env bash
    # shrink.sh NODES TEXT: checks the new configuration, and removes the surplus members while their pods still run.
    # If either fails, Helm changes nothing.
    # shellcheck source-path=SCRIPTDIR source=api.sh
    . /etc/paxos/api.sh
    bash /etc/paxos/settings.sh "$2"
    replicas=$(stateful_set | jq -e .spec.replicas)
    ((replicas > $1)) || exit 0
    if ! ids=$(members 30s); then
        echo "no leader answers, so the cluster cannot shrink; repair it first, with nodes=$replicas" >&2
        exit 1
    fi
    remove_from "$1" "$ids"
---
# Source: paxos/templates/rollout.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: paxos-rollout
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [node]}
  - {apiGroups: [""], resources: [configmaps], verbs: [create, patch], resourceNames: [paxos-founded]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
    resourceNames: [node-0, node-1, node-2, node-3, node-4, node-5, node-6, node-7, node-8]
---
# Source: paxos/templates/rollout.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: paxos-rollout
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: paxos-rollout}
subjects:
  - {kind: ServiceAccount, name: paxos-rollout}
---
# Source: paxos/templates/nodes.yaml
# Gives each pod its name. They need the names before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: paxos
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: paxos, role: node}
---
# Source: paxos/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: node
spec:
  serviceName: paxos
  replicas: 3
  podManagementPolicy: Parallel
  # The job `rollout` replaces the pods.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  minReadySeconds: 10
  selector:
    matchLabels: {app: paxos, role: node}
  template:
    metadata:
      labels: {app: paxos, role: node}
      annotations:
        checksum/conf: "be81b10e6077c9b1991cd7ec343f77ae8a198c7175770d05791fa2bcb2fe9c00"
        kubectl.kubernetes.io/default-container: node
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: conf, configMap: {name: paxos-config}}
        - {name: key, secret: {secretName: paxos, defaultMode: 0440}}
        - {name: tmp, emptyDir: {}}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: paxos, role: node}
      initContainers:
        - name: prepare
          command: [bash, /etc/paxos/prepare.sh]
          resources: {"requests":{"cpu":"25m","memory":"32Mi"}}
          image: paxos
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: conf, mountPath: /etc/paxos}
            - {name: key, mountPath: /etc/paxos-key}
            - {name: tmp, mountPath: /tmp}
            - {name: data, mountPath: /data}
          env:
            - {name: PAXOS_ID, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            - {name: PAXOS_CONF, value: /tmp/paxos.conf}
            - name: FOUNDED
              valueFrom:
                configMapKeyRef: {name: paxos-founded, key: founded, optional: true}
      containers:
        - name: node
          command: [paxos, node, $(PAXOS_ID), $(PAXOS_CONF)]
          resources: {"requests":{"cpu":"100m","memory":"768Mi"}}
          image: paxos
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: conf, mountPath: /etc/paxos}
            - {name: key, mountPath: /etc/paxos-key}
            - {name: tmp, mountPath: /tmp}
            - {name: data, mountPath: /data}
          env:
            - {name: PAXOS_ID, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            - {name: PAXOS_CONF, value: /tmp/paxos.conf}
          # There is no liveness probe. An unready node waits for its peers or for space, and a restart would not help.
          readinessProbe:
            exec:
              command: [bash, /etc/paxos/ready.sh]
            periodSeconds: 5
            timeoutSeconds: 8
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi}
---
# Source: paxos/templates/rollout.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: paxos-rollout
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
spec:
  # `kubectl apply` starts the job again only when it is gone.
  ttlSecondsAfterFinished: 60
  template:
    metadata:
      labels: {app: paxos, role: rollout}
      annotations:
        checksum/conf: "be81b10e6077c9b1991cd7ec343f77ae8a198c7175770d05791fa2bcb2fe9c00"
    spec:
      serviceAccountName: paxos-rollout
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: conf, configMap: {name: paxos-config}}
        - {name: key, secret: {secretName: paxos, defaultMode: 0440}}
        - {name: tmp, emptyDir: {}}
      restartPolicy: OnFailure
      containers:
        - name: rollout
          command: [bash, /etc/paxos/rollout.sh]
          env:
            - {name: RELEASE, value: paxos}
            - {name: STATEFUL_SET, value: node}
          resources: {"requests":{"cpu":"25m","memory":"32Mi"}}
          image: paxos
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: conf, mountPath: /etc/paxos}
            - {name: key, mountPath: /etc/paxos-key}
            - {name: tmp, mountPath: /tmp}

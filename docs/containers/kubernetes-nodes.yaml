# Three nodes, each with an acceptor and a proposer. docs/operate/containers.md explains the choices.
#   paxos keygen paxos.key && kubectl create secret generic paxos --from-file=paxos.key
#   kubectl apply -f docs/containers/kubernetes-nodes.yaml
# Replace the image `paxos` by the name under which you pushed the Containerfile's image.
apiVersion: v1
kind: ConfigMap
metadata:
  name: paxos
data:
  # The first three pods found the cluster. Each further one adds itself, and joins through any pod.
  node.sh: |
    id=${HOSTNAME##*-}
    if [ "$id" -lt 3 ]; then exec paxos node "$id" /etc/paxos/paxos.conf; fi
    [ -e /data/cluster.conf ] || paxos member add /etc/paxos/paxos.conf "$HOSTNAME.paxos" --id "$id"
    exec paxos node "$id" --join paxos --key /etc/paxos-key/paxos.key --data /data
  ready.sh: |
    if [ -e /data/cluster.conf ]; then set -- /data/cluster.conf; else set -- /etc/paxos/paxos.conf; fi
    exec paxos ready "${HOSTNAME##*-}" "$1" --spare --wait 5s
  paxos.conf: |
    clients   unicast 5000
    proposers unicast 0=node-0.paxos:7001 1=node-1.paxos:7001 2=node-2.paxos:7001
    acceptors unicast 0=node-0.paxos:7000 1=node-1.paxos:7000 2=node-2.paxos:7000
    learners  unicast 8000
    cluster   example
    data      /data
    key       /etc/paxos-key/paxos.key
    mtu       1300
    heartbeat 100ms
    suspect   500ms
---
# Gives each pod its name. They need the names before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: paxos
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: paxos
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: node
spec:
  serviceName: paxos
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: paxos, role: node}
  template:
    metadata:
      labels: {app: paxos, role: node}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity: # at most one on a host
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: paxos, role: node}
      containers:
        - name: node
          image: paxos
          command: [sh, -e, /etc/paxos/node.sh]
          readinessProbe:
            exec:
              command: [sh, -e, /etc/paxos/ready.sh]
            periodSeconds: 10
            timeoutSeconds: 8
          resources:
            requests: {cpu: 100m, memory: 768Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: conf, mountPath: /etc/paxos}
            - {name: key, mountPath: /etc/paxos-key}
            - {name: data, mountPath: /data}
      volumes:
        - name: conf
          configMap: {name: paxos}
        - name: key
          secret: {secretName: paxos, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi} # four times `keep`, spare segments, and a margin
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: node
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: paxos, role: node}

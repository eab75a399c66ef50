# Three acceptors, two proposers and a learner. docs/containers/README.md says how to update them.
#   paxos keygen paxos.key && kubectl create secret generic paxos --from-file=paxos.key
#   kubectl apply -f docs/containers/kubernetes.yaml
# Replace the image `paxos` by the name under which you pushed the Containerfile's image.
apiVersion: v1
kind: ConfigMap
metadata:
  name: paxos
data:
  paxos.conf: |
    clients   unicast 5000
    proposers unicast 0=proposer-0.paxos:6000 1=proposer-1.paxos:6000
    acceptors unicast 0=acceptor-0.paxos:7000 1=acceptor-1.paxos:7000 2=acceptor-2.paxos:7000
    learners  unicast 8000
    cluster   example
    data      /data
    key       /etc/paxos-key/paxos.key
    mtu       1300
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
  name: acceptor
spec:
  serviceName: paxos
  replicas: 3
  podManagementPolicy: Parallel
  # A rolling update would stop an acceptor even while another one is down.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels: {app: paxos, role: acceptor}
  template:
    metadata:
      labels: {app: paxos, role: acceptor}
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
        podAntiAffinity: # at most one acceptor on a node
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: paxos, role: acceptor}
      containers:
        - name: acceptor
          image: paxos
          command: [sh, -c, 'exec paxos acceptor "${HOSTNAME##*-}" /etc/paxos/paxos.conf']
          readinessProbe:
            exec:
              command: [sh, -c, 'exec paxos ready "${HOSTNAME##*-}" /etc/paxos/paxos.conf --wait 5s']
            periodSeconds: 10
            timeoutSeconds: 8
          resources:
            requests: {cpu: 100m, memory: 512Mi}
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
  name: acceptor
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: paxos, role: acceptor}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: proposer
spec:
  serviceName: paxos
  replicas: 2
  podManagementPolicy: Parallel
  minReadySeconds: 10 # a restarted proposer is trusted after `suspect`
  selector:
    matchLabels: {app: paxos, role: proposer}
  template:
    metadata:
      labels: {app: paxos, role: proposer}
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
        podAntiAffinity: # at most one proposer on a node
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: paxos, role: proposer}
      containers:
        - name: proposer
          image: paxos
          command: [sh, -c, 'exec paxos proposer "${HOSTNAME##*-}" /etc/paxos/paxos.conf']
          resources:
            requests: {cpu: 100m, memory: 320Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: conf, mountPath: /etc/paxos}
            - {name: key, mountPath: /etc/paxos-key}
      volumes:
        - name: conf
          configMap: {name: paxos}
        - name: key
          secret: {secretName: paxos, defaultMode: 0440}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: proposer
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: paxos, role: proposer}
---
# Appends the values to a file. Replace it by the program that needs them.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: learner
spec:
  serviceName: paxos
  replicas: 1
  selector:
    matchLabels: {app: paxos, role: learner}
  template:
    metadata:
      labels: {app: paxos, role: learner}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: learner
          image: paxos
          command: [sh, -c, 'exec paxos learner "${HOSTNAME##*-}" /etc/paxos/paxos.conf --output /data/values']
          resources:
            requests: {cpu: 100m, memory: 320Mi}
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
          requests: {storage: 8Gi} # the file grows until you rotate it

# docs/operate/kubernetes.md is the guide to this chart. RELEASE stands for the name of the release.

# The name under which you have pushed the image of docs/containers/Containerfile.
image: ""
imagePullSecrets: []

# From 3 to 9. The members of the cluster follow this number. The claims of removed nodes stay until you delete them.
# A node that returns to such a claim moves the old data into a folder /data/former-TIME, and starts empty.
nodes: 3

# Lines of the configuration: see docs/reference/configuration.md. `cluster` and `mtu` can never change,
# and the probes need a `status` of at most the default.
settings:
  # The default is NAMESPACE.RELEASE.
  cluster: ""
  # Overlay networks carry less than 1,500 bytes.
  mtu: 1300
  heartbeat: 100ms
  suspect: 500ms
  # Without this line, the log keeps every value that no saved state holds, and full volumes make clients wait.
  # keep: 1GiB

# The Secret with the file `paxos.key`. The default is RELEASE.
keySecret: ""
# With an empty domain the nodes get short names, which resolve only in their own namespace.
clusterDomain: cluster.local

# These apply to all pods. A changed annotation restarts them, for example after you have changed the key.
podAnnotations: {}
nodeSelector: {}
tolerations: []
# The pods run as user 10001. Set this where the platform demands a user of its own choice, as OpenShift does.
platformAssignsUser: false

node:
  # The name of the StatefulSet. The default is RELEASE-node.
  name: ""
  # No two nodes share a value of this label. With an empty name they may all run on one host.
  topologyKey: kubernetes.io/hostname
  # An update goes on when the last new pod has been ready for this long.
  minReadySeconds: 10
  resources:
    requests: {cpu: 100m, memory: 768Mi}
  # Allow for four times `keep`, spare segments, and your snapshots. Kubernetes refuses a later change of these two.
  storage: 8Gi
  storageClass: ""
  # Further volumes of the pod, for `program.volumeMounts`.
  volumes: []

# A container that embeds a node, and runs in place of `paxos node`. It takes any field of a container, and needs `image`.
# Its `ports` get the Service RELEASE-program, which leads to the pods whose replicas answer. `kubectl exec` enters a
# second container, which has `paxos`, and `kubectl logs POD -c node` shows the output of the program.
program: {}

gateway:
  enabled: true
  replicas: 2
  # The Secret with the file `tokens`. The default is RELEASE-tokens.
  tokenSecret: ""
  # A Secret of the type kubernetes.io/tls, which turns on HTTPS.
  tlsSecret: ""
  serviceType: ClusterIP
  # Further options of `paxos gateway`.
  args: []
  resources:
    requests: {cpu: 100m, memory: 512Mi}

metrics:
  enabled: true

archive:
  enabled: true
  # Choose storage that does not fail together with that of the nodes.
  storage: 32Gi
  storageClass: ""
  # Further options of `paxos backup --follow`.
  args: [--keep-for, 7d, --keep-size, 16GiB]
  resources:
    requests: {cpu: 50m, memory: 128Mi}

# For the exporter, the jobs and the helper containers.
toolResources:
  requests: {cpu: 25m, memory: 32Mi}

# Each of the remaining values stops the cluster. Pass them with --set, and keep them out of your file.
stopped: false

recover:
  # The ids of all nodes that still have their data. A job reports what each one would keep.
  survivors: []
  # The id of the survivor to continue from. The others move their data aside.
  from: null
  # Further options of `paxos recover`.
  args: []

restore:
  # The name of an archive or a backup on the archive's volume.
  from: null
  # Further options of `paxos restore`.
  args: []

#!/usr/bin/env bash
# kubernetes.sh COMMAND...: runs a command beside a real Kubernetes of one host, and removes that afterwards.
# The command has `kubectl`, `helm` and `paxos`, and $IMAGE names an image with `paxos`. PROGRAMS lists further files for that
# image. It needs root, micromamba, containerd, runc and a C compiler, and installs the rest into target/cross.
#
# All runs in network, mount, process and cgroup namespaces of its own, with its own containerd and no route out. It differs from
# a production cluster in three ways:
# - The host has no label kubernetes.io/hostname, so pods that must avoid each other's host all fit on it.
# - dnsmasq serves the names of services and pods, which it learns within two seconds.
# - There are 60 volumes, which are directories below $WORK/volumes. Each is used once.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=../release/toolchain.sh
. "$suite/release/toolchain.sh"
(($#)) || die "usage: kubernetes.sh COMMAND..."
tools=$cross/kubernetes

install_packages() {
    local tool
    ((EUID == 0)) || skip "only root can run Kubernetes"
    [[ $(findmnt -t cgroup) ]] || skip "this Kubernetes is set up for cgroup v1"
    for tool in containerd ctr runc ip iptables openssl cc curl jq apt-get; do
        command -v $tool >/dev/null || skip "$tool is missing"
    done
    install_tools "$tools" kubernetes-{server,node,client}=1.34 kubernetes-helm=4.2 etcd
    [[ -x $tools/debian/usr/sbin/dnsmasq ]] || (
        cd "$tools" && apt-get -qq download containernetworking-plugins dnsmasq-base &&
            for deb in *.deb; do dpkg -x "$deb" debian; done
    ) || skip "apt-get cannot download the network plugins and dnsmasq"
}

# A new control group in each hierarchy, below that of this process, so its limits hold for the pods too.
new_groups() {
    local controllers path mount
    while IFS=: read -r _ controllers path; do
        if [[ $controllers ]]; then mount=$(findmnt -nfo TARGET -t cgroup -O "$controllers"); else mount=$(findmnt -nfo TARGET -t cgroup2); fi
        echo "$mount${path%/}/kubernetes-$$"
    done </proc/self/cgroup
}

if [[ ${IN_KUBERNETES-} != 1 ]]; then
    install_packages
    need_programs
    WORK=$(mktemp -d)
    export WORK IN_KUBERNETES=1
    mapfile -t cgroups < <(new_groups)
    trap 'kill -KILL $(jobs -p) 2>/dev/null && sleep 3; find "${cgroups[@]}" -depth -type d -delete; rm -rf "$WORK"' EXIT
    (
        for group in "${cgroups[@]}"; do
            mkdir "$group"
            for file in cpuset.cpus cpuset.mems; do [[ ! -e $group/$file ]] || cat "$group/../$file" >"$group/$file"; done
            # By default its dozens of processes would together get the processor time of one.
            [[ ! -e $group/cpu.shares ]] || echo 4096 >"$group/cpu.shares"
            echo $BASHPID >"$group/cgroup.procs"
        done
        exec unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc bash "$(realpath "$0")" "$@"
    ) <&0 &
    wait $!
    exit
fi

export PATH=$WORK/image/usr/local/bin:$tools/bin:$tools/debian/usr/sbin:$PATH KUBECONFIG=$WORK/kubeconfig KUBECACHEDIR=$WORK/cache
export IMAGE=localhost/paxos:test TMPDIR=$WORK
export HELM_{CACHE,CONFIG,DATA}_HOME="$WORK"/helm
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
host=10.88.0.1 services=10.89.0

daemon() { "$@" </dev/null >"$WORK/$1.log" 2>&1 & }
retry() {
    local end=$((SECONDS + 180))
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < end)) || { echo "kubernetes.sh: timed out: $*"; tail -n 5 "$WORK"/*.log; exit 2; } >&2
        sleep 1
    done
}

isolate() {
    local directory setting mounts target type options
    for directory in /run /var/lib /var/log; do mount -t tmpfs tmpfs $directory; done
    mounts=$(findmnt -rno TARGET,FSTYPE,FS-OPTIONS -t cgroup,cgroup2)
    while read -r target type options; do umount "$target" && mount -t "$type" -o "$options" cgroup "$target"; done <<<"$mounts"
    # containerd puts all pods into this group. They have timeouts to meet, so they come before the control plane.
    directory=$(findmnt -nfo TARGET -t cgroup -O cpu)/k8s.io
    mkdir "$directory"
    echo 8192 >"$directory/cpu.shares"
    # The kubelet would change these for the whole machine, so it gets copies.
    for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
        cat "/proc/sys/$setting" >"/run/${setting##*/}"
        mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
    done
    mount --make-rshared / # only within this namespace: unshare has made all mounts private
    hostname host
    ip link set lo up
    ip link add pods address 02:00:00:00:00:01 type bridge
    ip addr add $host/24 dev pods
    ip link set pods up promisc on
    ip route add $services.0/24 dev pods
    echo 1 | tee /proc/sys/net/{ipv4/ip_forward,bridge/bridge-nf-call-iptables} >/dev/null # of this namespace
    echo "nameserver $host" >resolv.conf
    mount --bind resolv.conf /etc/resolv.conf
}

# import NAME ENTRYPOINT DIRECTORY: makes an image of one layer.
import() {
    tar -C "$3" -cf layer.tar .
    cat >config.json <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux",
 "config": {"Entrypoint": ["$2"], "User": "10001:10001", "Env": ["PATH=/usr/local/bin:/bin"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <layer.tar | cut -c -64)"]}}
END
    echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$1\"], \"Layers\": [\"layer.tar\"]}]" >manifest.json
    tar -c manifest.json config.json layer.tar | ctr -a "$WORK/containerd.sock" -n k8s.io images import --snapshotter native - >/dev/null
}

start_containerd() {
    mkdir -p cni pause image/{bin,etc,tmp,usr/local/bin}
    cat >cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods",
 "plugins": [{"type": "bridge", "bridge": "pods", "hairpinMode": true,
   "ipam": {"type": "host-local", "subnet": "${host%.*}.0/24", "routes": [{"dst": "$services.0/24", "gw": "$host"}]}}]}
END
    cat >containerd.toml <<END
version = 2
root = "$WORK/containerd"
grpc.address = "$WORK/containerd.sock"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
restrict_oom_score_adj = true
containerd.snapshotter = "native"
cni.bin_dir = "$tools/debian/usr/lib/cni"
cni.conf_dir = "$WORK/cni"
END
    daemon containerd --config containerd.toml
    echo 'int pause(void); int main(void) { for (;;) pause(); }' | cc -static -x c -o pause/pause -
    cp /bin/{sh,bash,cat,mv,ls,mkdir,sleep,seq,sed,grep,head,timeout,tar} "$(command -v curl)" "$(command -v jq)" image/bin
    cp "$paxos" image/usr/local/bin/paxos
    xargs -r cp -t image/usr/local/bin <<<"${PROGRAMS-}"
    ldd image/{,usr/local/}bin/* | grep -o '\s/[^ ]*' | sort -u | xargs cp --parents -t image
    echo 'hosts: files dns' >image/etc/nsswitch.conf
    retry ctr -a "$WORK/containerd.sock" version
    import localhost/pause:test /pause pause
    import $IMAGE paxos image
}

start_control_plane() {
    # One certificate, made for this run, serves as authority, server and administrator.
    openssl req -x509 -newkey rsa:2048 -nodes -days 2 -keyout tls.key -out tls.crt -subj /O=system:masters/CN=admin \
        -addext "subjectAltName=IP:127.0.0.1,IP:$host,IP:$services.1" 2>/dev/null
    cat >kubeconfig <<END
{apiVersion: v1, kind: Config, current-context: test, contexts: [{name: test, context: {cluster: test, user: admin}}],
 clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: tls.crt}}],
 users: [{name: admin, user: {client-certificate: tls.crt, client-key: tls.key}}]}
END
    daemon etcd --data-dir /run/etcd
    daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $host --service-cluster-ip-range $services.0/24 \
        --tls-cert-file tls.crt --tls-private-key-file tls.key --client-ca-file tls.crt --authorization-mode RBAC \
        --kubelet-client-certificate tls.crt --kubelet-client-key tls.key --kubelet-preferred-address-types InternalIP \
        --service-account-issuer test --service-account-key-file tls.key --service-account-signing-key-file tls.key
    retry kubectl get --raw /readyz
    daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file tls.crt \
        --flex-volume-plugin-dir "$WORK/plugins"
    daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
}

start_kubelet() {
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://$WORK/containerd.sock
authentication: {x509: {clientCAFile: $WORK/tls.crt}}
clusterDNS: [$host]
clusterDomain: cluster.local
volumePluginDir: $WORK/plugins
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
makeIPTablesUtilChains: false
oomScoreAdj: $(</proc/self/oom_score_adj)
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
END
    daemon kubelet --config kubelet.yaml --kubeconfig kubeconfig --root-dir "$WORK/kubelet" --node-ip $host
    retry kubectl wait node host --for condition=Ready
    kubectl label node host kubernetes.io/hostname- >/dev/null
    # Without a limit of its own, kube-proxy leaves the machine's table of connections alone.
    daemon kube-proxy --kubeconfig kubeconfig --conntrack-max-per-core 0 --oom-score-adj "$(</proc/self/oom_score_adj)"
    retry kubectl get serviceaccount default
}

start_dns() {
    # shellcheck disable=SC2016 # for jq
    local names='.items[] | "\(.metadata.labels["kubernetes.io/service-name"] // .metadata.name).\(.metadata.namespace).svc.cluster.local" as $name
        | (.spec.clusterIP // empty | select(. != "None") | "\(.) \($name)"),
          (.endpoints[]? | select(.conditions.ready and .hostname) | "\(.addresses[0]) \(.hostname).\($name) \($name)")'
    : >names
    daemon dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --addn-hosts="$WORK/names"
    local server=$!
    while sleep 2; do
        if curl -fsS --cacert tls.crt --cert tls.crt --key tls.key https://127.0.0.1:6443/{api/v1/services,apis/discovery.k8s.io/v1/endpointslices} |
            jq -r "$names" >names.new && ! cmp -s names{.new,}; then
            mv names{.new,}
            kill -HUP $server
        fi
    done </dev/null >names.log 2>&1 &
}

make_volumes() {
    local i
    for i in {1..60}; do
        install -d -m 700 "volumes/$i/lost+found"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$i}
spec:
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $WORK/volumes/$i}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
END
    done | kubectl create -f - >/dev/null
}

cd "$WORK"
isolate
start_containerd
start_control_plane
start_kubelet
start_dns
make_volumes
cd "$OLDPWD"
note "$(kubelet --version) is up after $SECONDS s"
"$@"

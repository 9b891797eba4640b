#!/bin/bash
# Runs a Kubernetes of one node in the current directory, which has the files of images.ts in images/.
# Start it through isolate.sh. It creates the file `ready`, and then waits to be killed.
set -eu
work=$PWD
mkdir log lib cni volumes
hostname node
mount --bind lib /var/lib
mount --bind log /var/log
# The kubelet insists on these values. It is shown plain files, and the kernel's settings stay as they are.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp -p /run)
  echo "${setting#*=}" >"$file"
  mount --bind -o ro "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared /
# On a busy machine, the pods come before the control plane.
for top in /sys/fs/cgroup/cpu /sys/fs/cgroup/cpu,*; do
  [ ! -d "$top" ] || { mkdir "$top/k8s.io" && echo 3072 >"$top/k8s.io/cpu.shares"; }
done

ip link set lo up
ip link add pods up address 02:00:00:00:00:01 type bridge
ip address add 10.244.0.1/16 dev pods
ip route add 10.96.0.0/16 dev pods
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables

token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens
openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out certificate -subj /CN=node \
  -addext subjectAltName=IP:10.244.0.1,IP:10.96.0.1 2>/dev/null
kubectl config set-cluster test --server=https://10.244.0.1:6443 --certificate-authority="$work/certificate"
kubectl config set-credentials test --token="$token"
kubectl config set-context test --cluster=test --user=test
kubectl config use-context test

cat >containerd.toml <<EOF
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:test"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$work/cni" }
EOF
cat >cni/pods.conflist <<EOF
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "pods", "hairpinMode": true,
  "ipam": { "type": "host-local", "subnet": "10.244.0.0/16", "gateway": "10.244.0.1", "routes": [{ "dst": "0.0.0.0/0" }] } }] }
EOF
cat >kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: { KubeletInUserNamespace: true }
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: 0
failSwapOn: false
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 1Mi }
volumePluginDir: $work/plugins
clusterDNS: [10.244.0.1]
clusterDomain: cluster.local
resolvConf: /dev/null
EOF
# The cache has kubeadm's lifetime. Other names do not exist.
cat >Corefile <<EOF
cluster.local in-addr.arpa {
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $KUBECONFIG test
    ttl 30
  }
  cache 30
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
EOF

start() { "$@" &>"log/$1" </dev/null & }
await() { until "$@" &>/dev/null; do sleep 0.5; done; }

start etcd --data-dir /run/etcd
start containerd --config containerd.toml
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.244.0.1 \
  --service-cluster-ip-range 10.96.0.0/16 --tls-cert-file certificate --tls-private-key-file key \
  --token-auth-file tokens --authorization-mode RBAC --kubelet-preferred-address-types InternalIP \
  --service-account-key-file key --service-account-signing-key-file key --service-account-issuer https://10.244.0.1 \
  --feature-gates SizeBasedListCostEstimate=false
await test -S /run/containerd/containerd.sock
(cd images && tar -c ./*.json ./*.tar) | ctr --namespace k8s.io images import -
await kubectl get --raw /readyz
start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
  --service-account-private-key-file key --root-ca-file certificate --flex-volume-plugin-dir "$work/plugins"
start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
start kubelet --kubeconfig "$KUBECONFIG" --config kubelet.yaml --node-ip 10.244.0.1
start kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --cluster-cidr 10.244.0.0/16 \
  --oom-score-adj 0 --conntrack-max-per-core 0
start coredns -conf Corefile

# Each volume is used once. Like a new disk, it belongs to root, and has lost+found.
{
  cat <<EOF
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: 'true' } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
EOF
  for name in volume{1..40}; do
    mkdir "volumes/$name"
    mkdir -m 700 "volumes/$name/lost+found"
    cat <<EOF
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: $name }
spec:
  storageClassName: local
  capacity: { storage: 30Gi }
  accessModes: [ReadWriteOnce]
  local: { path: $work/volumes/$name }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] } }
EOF
  done
} | kubectl create --validate=false --filename -
await kubectl wait node/node --for=condition=Ready
touch ready
wait

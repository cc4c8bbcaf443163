#!/usr/bin/env bash
# kubernetes.sh ADDRESS IMAGE...: turns a disposable system into a Kubernetes cluster of one node, with these images of its
# Docker. The system has no route to the outside, cannot change kernel settings and may have no cgroup controllers, so the
# components run with their settings for unprivileged nodes.
set -euo pipefail
[ "$(systemd-detect-virt --container)" = systemd-nspawn ] || {
  echo 'kubernetes.sh reconfigures its machine, so it runs only in a system of the tests' >&2
  exit 1
}
address=$1
shift
readonly PARTS=/mnt/cache/kubernetes CONFIG=/root/.kube/config
mkdir -p /etc/kubernetes /etc/cni/net.d
cd /etc/kubernetes
ln -sf "$PARTS"/bin/{etcd,kube*} "$PARTS/debian/usr/sbin/dnsmasq" /usr/local/bin/

start() {
  systemd-run --quiet --unit "$1" --same-dir --property Restart=always --property RestartSec=5 --setenv HOME=/root "$@"
}

start_runtime() {
  printf 'FROM paxosd\nENTRYPOINT ["/paxosd/busybox", "sleep", "1d"]\n' | docker build --quiet --tag pause -
  docker save pause "$@" | ctr --namespace k8s.io images import -
  systemctl stop docker.socket docker
  iptables --policy FORWARD ACCEPT
  cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:latest"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$PARTS/debian/usr/lib/cni"
END
  cat >/etc/cni/net.d/pods.conf <<END
{ "cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": true,
  "ipam": { "type": "host-local", "subnet": "10.244.0.0/24" } }
END
  systemctl restart containerd
}

start_control_plane() {
  local token
  token=$(cat /proc/sys/kernel/random/uuid)
  echo "$token,admin,admin,system:masters" >tokens.csv
  kubectl config set-cluster test --server "https://$address:6443" --certificate-authority "$PWD/apiserver.crt"
  kubectl config set-credentials admin --token "$token"
  kubectl config set-context test --cluster test --user admin
  kubectl config use-context test
  start etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls http://127.0.0.1:2380
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$address" --cert-dir "$PWD" \
    --token-auth-file tokens.csv --service-cluster-ip-range 10.96.0.0/24 --service-account-issuer test \
    --service-account-key-file apiserver.key --service-account-signing-key-file apiserver.key \
    --kubelet-preferred-address-types InternalIP
  timeout 600 sh -c 'until kubectl get --raw /readyz 2>/dev/null; do sleep 5; done'
  start kube-controller-manager --kubeconfig "$CONFIG" --leader-elect=false --secure-port 0 --root-ca-file apiserver.crt
  start kube-scheduler --kubeconfig "$CONFIG" --leader-elect=false --secure-port 0
}

start_node() {
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupsPerQOS: false
enforceNodeAllocatable: []
localStorageCapacityIsolation: false
failSwapOn: false
oomScoreAdj: 0
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ''
END
  # The kubelet requires a kernel log, and the system has none.
  ln -s /dev/null /dev/kmsg
  # It also sets these, which would affect the host and are therefore read-only. It gets ordinary files in their place.
  for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
    cat "/proc/sys/$setting" >"${setting##*/}"
    mount --bind "${setting##*/}" "/proc/sys/$setting"
  done
  start kubelet --kubeconfig "$CONFIG" --config kubelet.yaml --node-ip "$address"
  start kube-proxy --kubeconfig "$CONFIG" --oom-score-adj 0 --conntrack-max-per-core 0 \
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

# dnsmasq takes the place of CoreDNS, and like it serves the ready endpoints of each service by host name.
start_dns() {
  cat >hosts.template <<'END'
{{range .items}}{{$service := index .metadata.labels "kubernetes.io/service-name"}}
{{range .endpoints}}{{if and .hostname .conditions.ready}}
{{index .addresses 0}} {{.hostname}}.{{$service}}.default.svc.cluster.local
{{end}}{{end}}{{end}}
END
  install /dev/stdin /usr/local/bin/publish-hosts <<'END'
#!/bin/sh
kubectl get endpointslices --watch --output name | while read -r _; do
  kubectl get endpointslices --output go-template-file=hosts.template >hosts.new && mv hosts.new hosts
  systemctl kill --signal HUP dnsmasq
done
END
  cp -an "$PARTS"/debian/usr/lib/*-linux-gnu /usr/lib/
  start dnsmasq --keep-in-foreground --no-resolv --no-hosts --local=/#/ --addn-hosts "$PWD/hosts"
  start publish-hosts
}

create_volumes() {
  local number
  for number in {1..8}; do
    install -d -o 1000 "/var/volumes/$number"
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-$number }
spec: { capacity: { storage: 10Gi }, accessModes: [ReadWriteOnce], hostPath: { path: /var/volumes/$number } }
END
  done | kubectl create --filename -
}

start_runtime "$@"
start_control_plane
start_node
start_dns
create_volumes

# shellcheck shell=bash
# A Kubernetes of one machine that runs pods: the control plane, containerd, a kubelet, kube-proxy and CoreDNS.
source "$REPO/tests/root/packages/control-plane.sh"
mount -t tmpfs tmpfs /var/log

# A kubelet wants these settings, which are the whole machine's. It gets private files, and protectKernelDefaults forbids it to write.
for setting in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1,keys/root_max{keys=1000000,bytes=25000000}}; do
    echo "${setting#*=}" >"$kube/${setting##*/}"
    mount --bind "$kube/${setting##*/}" "/proc/sys/${setting%=*}"
done

mkdir "$kube/cni"
cat >"$kube/cni/pods.conflist" <<END
{ "cniVersion": "0.4.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "pods", "isDefaultGateway": true, "ipam": { "type": "host-local", "subnet": "10.77.0.0/16" }
}] }
END
cat >"$kube/containerd.toml" <<END
version = 2
root = "$kube/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "busybox:1.37"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$kube/cni" }
END
cat >"$kube/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { x509: { clientCAFile: $kube/pem } }
clusterDNS: [$machine]
clusterDomain: cluster.local
resolvConf: ""
podLogsDir: $kube/pod-logs
volumePluginDir: $kube/plugins
protectKernelDefaults: true
failSwapOn: false
oomScoreAdj: 0
# How soon a pod sees a changed Secret.
syncFrequency: 5s
END
cat >"$kube/Corefile" <<END
. {
    kubernetes cluster.local {
        kubeconfig $KUBECONFIG test
    }
    template ANY ANY svc {
        rcode NXDOMAIN
    }
}
END
rm -f /etc/resolv.conf
printf 'nameserver %s\nsearch cluster.local\noptions ndots:5\n' "$machine" >/etc/resolv.conf

daemon containerd --config "$kube/containerd.toml"
eventually ctr version
import_image() { ctr --namespace k8s.io images import "$1" >/dev/null; }
import_image kunci-*-image.tar

# The image with a shell that the chart names. It also holds each pod's namespaces.
mkdir -p "$kube/image/usr/bin"
cp "$(command -v busybox)" "$kube/image/usr/bin"
for program in sh ls tail xargs rm sleep; do ln -s busybox "$kube/image/usr/bin/$program"; done
# add_image NAME
add_image() {
    tar -c -C "$kube/image" . | podman import --quiet --change 'CMD ["sleep", "1d"]' --change 'ENV PATH=/usr/bin' - "docker.io/library/$1"
    podman save "docker.io/library/$1" | import_image -
}
add_image busybox:1.37

daemon kubelet --config "$kube/kubelet.yaml" --kubeconfig "$KUBECONFIG" --root-dir "$kube/kubelet" --hostname-override machine \
    --node-ip "$machine" --node-labels topology.kubernetes.io/zone=north
# The size of the table of connections is the whole machine's too, and 0 leaves it alone.
daemon kube-proxy --kubeconfig "$KUBECONFIG" --hostname-override machine --masquerade-all --conntrack-max-per-core 0 --oom-score-adj 0
daemon coredns -conf "$kube/Corefile"
ip route add 10.78.0.0/16 dev pods
kubectl wait --for=create --timeout=2m node/machine
kubectl wait --for=condition=ready --timeout=2m node/machine
# Without this label, the rule of one node for each machine doesn't apply. admission.sh tests that rule.
kubectl label node/machine kubernetes.io/hostname-

members() { kunci cluster status --json | jq -r '[.nodes[] | select(.healthy and .role != "learner") | .id] | sort | join(" ")'; }
# run_job CRONJOB NAME
run_job() { kubectl create job "$2" --from="cronjob/$1" && kubectl wait --for=condition=complete --timeout=1m "job/$2"; }

# Kubernetes on the systems of engines-lib.sh: the control plane on machine 3, and a kubelet with containerd on others.
# A node has the credential, the authorizer and the admission plug-in that it has in k3s. Bash.
#
#     control_plane_start
#     node_start 1                              # also on machine 3
#     admin_config 3                            # the kubeconfig of a k3s server
#     csi_start 1                               # the kubelet has registered the CSI driver
#     csi_claim db ReadWriteOnce                # what the provisioner would make of a claim
#     pod one db busybox "mountPath: /data" "nodeName: kv1"
kube_bin=/opt/kubernetes pki=/etc/kubernetes

# service MACHINE NAME COMMAND…
service() {
    printf '%s\n' '[Unit]' StartLimitIntervalSec=0 "After=containerd.service" '[Service]' "ExecStart=${*:3}" \
        Restart=always RestartSec=1 KillMode=process '[Install]' WantedBy=multi-user.target \
        >"$work/$1/root/etc/systemd/system/$2.service"
    on "$1" systemctl enable -q --now "$2"
}
# certificate NAME SUBJECT
certificate() {
    local signer=(-CA "$work/pki/ca.crt" -CAkey "$work/pki/ca.key" -addext subjectAltName=IP:10.0.0.3
        -addext basicConstraints=CA:FALSE)
    [ "$1" != ca ] || signer=()
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj "$2" "${signer[@]}" \
        -keyout "$work/pki/$1.key" -out "$work/pki/$1.crt" 2>/dev/null
}
# credential MACHINE NAME FILE
credential() {
    local root=$work/$1/root
    mkdir -p "$root$pki" "$root${3%/*}"
    cp "$work/pki"/{ca.crt,"$2".crt,"$2".key} "$root$pki"
    echo "{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
 clusters: [{name: c, cluster: {server: 'https://10.0.0.3:6443', certificate-authority: $pki/ca.crt}}],
 users: [{name: u, user: {client-certificate: $pki/$2.crt, client-key: $pki/$2.key}}]}" >"$root$3"
}
# The machines see this system's root, but not the file systems that are mounted on it.
link_programs() {
    local program root=$work/$1/root
    mkdir -p "$root$kube_bin"
    for program in "${@:2}"; do
        if on "$1" test -x "$RGKVFS_KUBERNETES/$program"; then
            ln -sf "$RGKVFS_KUBERNETES/$program" "$root$kube_bin"
        else
            cp "$RGKVFS_KUBERNETES/$program" "$root$kube_bin"
        fi
    done
}
kubectl() { on 3 kubectl "$@"; }
admin_config() { credential "$1" admin /etc/rancher/k3s/k3s.yaml; }

control_plane_start() {
    local admin=/root/.kube/config
    mkdir -p "$work/pki"
    certificate ca /CN=ca && certificate server /CN=server && certificate admin /O=system:masters/CN=admin || return 1
    credential 3 admin $admin
    cp "$work/pki"/server.* "$work/3/root$pki"
    link_programs 3 etcd kube-apiserver kube-controller-manager kube-scheduler kubectl
    ln -sf $kube_bin/kubectl "$work/3/root/usr/local/bin"
    service 3 etcd $kube_bin/etcd --data-dir /var/lib/etcd
    service 3 kube-apiserver $kube_bin/kube-apiserver --etcd-servers http://127.0.0.1:2379 \
        --advertise-address 10.0.0.3 --service-cluster-ip-range 10.43.0.0/24 --client-ca-file $pki/ca.crt \
        --tls-cert-file $pki/server.crt --tls-private-key-file $pki/server.key --service-account-issuer lab \
        --service-account-key-file $pki/server.crt --service-account-signing-key-file $pki/server.key \
        --authorization-mode Node,RBAC --enable-admission-plugins NodeRestriction
    wait_until 180 kubectl get --raw /readyz || return 1
    service 3 kube-controller-manager $kube_bin/kube-controller-manager --kubeconfig $admin --leader-elect=false \
        --secure-port 0 --root-ca-file $pki/ca.crt
    service 3 kube-scheduler $kube_bin/kube-scheduler --kubeconfig $admin --leader-elect=false --secure-port 0
    wait_until 180 kubectl get serviceaccount default
}

# The machines have no cgroup controllers and no network for pods, so each pod needs hostNetwork.
node_start() {
    local root=$work/$1/root image own=/var/lib/rancher/k3s/agent/kubelet.kubeconfig
    unpack "$1" containerd runc && certificate "kv$1" "/O=system:nodes/CN=system:node:kv$1" || return 1
    credential "$1" "kv$1" $own
    link_programs "$1" kubelet kubectl
    printf '#!/bin/sh\n[ "$1" = kubectl ] && shift && exec %s "$@"\n' $kube_bin/kubectl >"$root/usr/local/bin/k3s"
    chmod 755 "$root/usr/local/bin/k3s"
    mkdir -p "$root/etc/cni/net.d"
    rm -f "$root"/etc/cni/net.d/*
    echo '{"cniVersion": "0.3.1", "name": "lo", "type": "loopback"}' >"$root/etc/cni/net.d/lo.conf"
    printf '%s\n' 'version = 2' '[plugins."io.containerd.grpc.v1.cri"]' 'sandbox_image = "docker.io/library/busybox"' \
        'restrict_oom_score_adj = true' 'disable_cgroup = true' 'disable_apparmor = true' \
        'cni.bin_dir = "/usr/lib/cni"' 'containerd.snapshotter = "native"' >"$root/etc/containerd/config.toml"
    on "$1" systemctl enable -q --now containerd || return 1
    for image in busybox postgres; do
        on "$1" ctr -n k8s.io images import --snapshotter native - <"$work/images/$image.tar" >/dev/null || return 1
    done
    echo "---
{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, cgroupsPerQOS: false,
 enforceNodeAllocatable: [], failSwapOn: false, oomScoreAdj: 0, protectKernelDefaults: true, evictionHard: {},
 localStorageCapacityIsolation: false, imageGCHighThresholdPercent: 100, resolvConf: '',
 readOnlyPort: 10255, volumeStatsAggPeriod: 10s}" >"$root$pki/kubelet.yaml"
    echo 'L /dev/kmsg - - - - /dev/null' >"$root/etc/tmpfiles.d/kmsg.conf"
    on "$1" systemd-tmpfiles --create kmsg.conf
    service "$1" k3s-agent $kube_bin/kubelet --config $pki/kubelet.yaml --kubeconfig $own --node-ip "10.0.0.$1" \
        --hostname-override "kv$1"
}
is_ready() { kubectl wait --timeout=0 --for condition=Ready "$@"; }

# ---- pods ----

# spec CLAIM IMAGE MOUNT [FIELDS]: prints a pod's specification.
spec() {
    echo "{hostNetwork: true, volumes: [{name: v, persistentVolumeClaim: {claimName: $1}}], ${4:+$4,}
        containers: [{name: c, image: '$2', imagePullPolicy: Never, volumeMounts: [{name: v, $3}]}]}"
}
pod() { kubectl apply -f - <<<"{apiVersion: v1, kind: Pod, metadata: {name: $1}, spec: $(spec "${@:2}")}" >/dev/null; }
deployment() {
    kubectl apply -f - >/dev/null <<<"{apiVersion: apps/v1, kind: Deployment, metadata: {name: $1}, spec: {
        strategy: {type: Recreate}, selector: {matchLabels: {app: $1}},
        template: {metadata: {labels: {app: $1}}, spec: $(spec "${@:2}" |
            sed 's/imagePullPolicy/env: [{name: POSTGRES_PASSWORD, value: secret}], &/')}}}"
}
# inside MACHINE POD COMMAND: runs it as the pod's user. A Deployment's pod is named by a pattern.
inside() {
    local id
    id=$(on "$1" ctr -n k8s.io containers ls -q \
        "labels.\"io.kubernetes.pod.name\"~=\"^$2\",labels.\"io.kubernetes.container.name\"==c" | head -n 1)
    on "$1" ctr -n k8s.io tasks exec --exec-id "x$RANDOM" "$id" sh -ec "$3" </dev/null
}
has_event() { kubectl get events --field-selector "involvedObject.name=$1" | grep -F "$2" >/dev/null; }
pods_of() { kubectl get pods -l "app=$1" -o name; }
has_no_binds() { ! on "$1" grep /var/lib/kubelet/pods/.*fuse.rgkvfs /proc/1/mountinfo; }

# ---- CSI ----

csi_sidecars=/run/rgkvfs-csi/csi.sock
csi_is_registered() { [ "$(kubectl get csinode "kv$1" -o 'jsonpath={.spec.drivers[*].nodeID}')" = "kv$1" ]; }
# The driver starts by itself beside the kubelet. Without sidecar images, only the CSIDriver object is applied.
csi_start() {
    link_programs "$1" grpcurl
    cp "$source/fuse/csi/csi.proto" "$work/$1/root$kube_bin"
    on 3 rgkvfs plugin manifest | awk -v 'RS=---\n' '/kind: CSIDriver/' | kubectl apply -f - >/dev/null || return 1
    wait_until 120 csi_is_registered "$1"
}
# csi_grpc SOCKET SERVICE/METHOD JSON: calls the driver of machine $csi_machine, and prints the reply.
csi_machine=1
csi_grpc() {
    on $csi_machine $kube_bin/grpcurl -plaintext -import-path $kube_bin -proto csi.proto -d "$3" "unix://$1" "csi.v1.$2"
}
csi_control() { csi_grpc $csi_sidecars "Controller/$1" "$2"; } # As a sidecar does.
# csi_bind CLAIM VOLUME MODE [ATTRIBUTES [FIELDS]]: makes a claim, and a PersistentVolume of 1 GiB for it.
csi_bind() {
    kubectl apply -f - >/dev/null <<END
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $2}, spec: {capacity: {storage: 1Gi}, accessModes: [$3],
 storageClassName: rgkvfs, claimRef: {namespace: default, name: $1}, ${5:+$5,}
 csi: {driver: rgkvfs, volumeHandle: $2, volumeAttributes: {${4:-}}}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: $1}, spec: {storageClassName: rgkvfs, volumeName: $2,
 accessModes: [$3], resources: {requests: {storage: 1Gi}}}}
END
}
# csi_claim CLAIM MODES [PARAMETERS [FIELDS]]: plays the provisioner. The volume is pvc-CLAIM. PARAMETERS are those of
# the class, such as '"failover": "false"', and FIELDS are added to the request. MODES is a list with commas.
csi_claim() {
    local -A modes=([ReadWriteOnce]=SINGLE_NODE_MULTI_WRITER [ReadWriteOncePod]=SINGLE_NODE_SINGLE_WRITER
        [ReadWriteMany]=MULTI_NODE_MULTI_WRITER [ReadOnlyMany]=MULTI_NODE_READER_ONLY)
    local reply mode capabilities=''
    for mode in ${2//,/ }; do capabilities+=', {"mount": {}, "access_mode": {"mode": "'${modes[$mode]}'"}}'; done
    reply=$(csi_control CreateVolume '{"name": "pvc-'"$1"'", "capacity_range": {"required_bytes": 1073741824},
        "volume_capabilities": ['"${capabilities#,}"'], '"${4:+$4,}"'
        "parameters": {'"${3:+$3,}"' "csi.storage.k8s.io/pv/name": "pvc-'"$1"'",
        "csi.storage.k8s.io/pvc/namespace": "default", "csi.storage.k8s.io/pvc/name": "'"$1"'"}}') || return 1
    csi_bind "$1" "pvc-$1" "$2" "$(tr -d '\n' <<<"$reply" | sed -n 's/.*"volumeContext": {\([^}]*\)}.*/\1/p')"
}

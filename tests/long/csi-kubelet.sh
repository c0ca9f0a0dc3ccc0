#!/bin/bash
# The CSI driver with the programs of Kubernetes itself, and containerd on two nodes. The script plays the sidecars.
#
# RGKVFS_KUBERNETES names a directory with etcd, kube-apiserver, kube-controller-manager, kube-scheduler, kubelet,
# kubectl and grpcurl, which Debian lacks.
set -euo pipefail
. "$(dirname "$0")/../lib/csi-kubelet-lib.sh"
csi_cluster_start 1 2

# starts POD CLAIM MACHINE [MOUNT_FIELDS [POD_FIELDS]]
starts() {
    pod "$1" "$2" busybox "mountPath: /data${4:+, $4}" "nodeName: kv$3${5:+, $5}" && wait_until 120 is_ready "pod/$1"
}
remove() { kubectl delete --timeout=120s "$@" >/dev/null; }
# The lab's kubelet collects the statistics, but shows no gauges: it lacks the figures of its own disk.
collects_statistics() {
    on 1 curl -sS http://127.0.0.1:10255/metrics |
        grep '^kubelet_volume_metric_collection_duration_seconds_count.*rgkvfs' >/dev/null &&
        [ "$(on 1 curl -sS http://127.0.0.1:10255/metrics | grep '^csi_operations_seconds_count.*VolumeStats' |
            grep -o 'grpc_status_code="[^"]*"')" = 'grpc_status_code="OK"' ]
}
# reports PATTERN: the statistics for the path of the pod `one` match PATTERN.
reports() {
    local path
    path=/var/lib/kubelet/pods/$(kubectl get pod/one -o 'jsonpath={.metadata.uid}')/volumes/kubernetes.io~csi/pvc-own
    csi_grpc /var/lib/kubelet/plugins_registry/rgkvfs.sock Node/NodeGetVolumeStats \
        "{\"volume_id\": \"pvc-own\", \"volume_path\": \"$path/mount\"}" | tr -d ' \n"' | grep -E "$1" >/dev/null
}
container_of() { kubectl get "pod/$1" -o 'jsonpath={.status.containerStatuses[0].containerID}'; }

# ---- an owned volume ----

step "a claim gets a private volume" csi_claim own ReadWriteOnce '"private": "true"'
step "a pod has it" starts one own 1 "" "securityContext: {runAsUser: 1000, fsGroup: 2000}"
step "fsGroup lets its user write" inside 1 one \
    'mkdir /data/part; echo one >/data/part/log; head -c 3000000 /dev/zero >/data/big; sync /data/big /data/part/log'
step "files of that group" test "$(on 3 stat -c %u:%g /mnt/kv/pvc-own/part/log)" = 1000:2000
pod far own busybox "mountPath: /data" "nodeName: kv2"
step "a second pod of that machine has a subPath" starts part own 1 "subPath: part"
step "with the files" inside 1 part 'grep -qx one /data/log'
step "a third one has the claim read-only" starts reader "own, readOnly: true" 1
step "and cannot write" inside 1 reader 'grep -qx one /data/part/log; touch /data/new 2>&1 | grep -q Read-only'
step "a pod on the other node learns the owner" wait_until 120 has_event far "owned by a mount on kv1"
step "as FailedPrecondition" has_event far FailedPrecondition

# ---- statistics, a snapshot and expansion ----

step "the kubelet collects statistics" wait_until 120 collects_statistics
step "which have the limit and the usage" reports 'total:1073741824,used:3[0-9]{6},'
remove pod/far pod/part
step "a snapshot is made" csi_control CreateSnapshot '{"source_volume_id": "pvc-own", "name": "snapshot-1"}'
inside 1 one 'echo later >/data/part/log; sync /data/part/log'
step "a claim is made from it" csi_claim copy ReadWriteOncePod "" \
    '"volume_content_source": {"snapshot": {"snapshot_id": "pvc-own@snapshot-1"}}'
step "its pod starts on the other node" starts solo copy 2
step "with the files of that time" inside 2 solo 'grep -qx one /data/part/log; echo solo >/data/part/log'
step "the volume grows" csi_control ControllerExpandVolume \
    '{"volume_id": "pvc-own", "capacity_range": {"required_bytes": 2147483648}}'
step "for the running pod" wait_until 60 inside 1 one 'df -k /data | grep -qw 2097152'
step "and in the statistics" reports total:2147483648,

# ---- ReadWriteOncePod: nodeName bypasses the scheduler ----

pod rival copy busybox "mountPath: /data" "nodeName: kv2"
step "a second pod is refused" wait_until 120 has_event rival "ReadWriteOncePod"
remove pod/solo
step "until the first has gone" wait_until 180 inside 2 rival 'grep -qx solo /data/part/log'
remove pod/rival

# ---- a shared volume, and mountOptions ----

step "a claim gets a shared volume" csi_claim web ReadWriteMany
kubectl patch pv pvc-web -p '{"spec": {"mountOptions": ["noexec"]}}' >/dev/null
for i in 1 2; do step "a pod on $i has it" starts web$i web $i; done
step "one writes" inside 1 web1 'echo page >/data/index; grep -q " /data .*noexec" /proc/mounts'
step "and the other reads" inside 2 web2 'grep -qx page /data/index'
remove pod/web1 pod/web2

# ---- one writing machine, with readers ----

step "a claim has one writer and many readers" csi_claim front ReadWriteOnce,ReadOnlyMany
step "another one has these modes in the other order" csi_claim back ReadOnlyMany,ReadWriteOnce
step "a third volume has no modes in its record, as in release 0.13.0" on 1 rgkvfs volume create old shared=true
csi_bind old old ReadWriteOnce,ReadOnlyMany
for name in front back old; do
    step "$name: a writer starts" starts "$name-first" $name 1
    step "and writes" inside 1 "$name-first" 'echo first >>/data/log; sync /data/log /data'
    step "a reader starts on the other node" starts "$name-far" $name 2 "readOnly: true" \
        "securityContext: {fsGroup: 2000}"
    step "and reads" inside 2 "$name-far" 'grep -qx first /data/log'
    step "another one starts beside the writer" starts "$name-near" "$name, readOnly: true" 1
done
# The kubelet has one back-off for all pods of a volume, so these refused pods come last. They would delay the readers
# on their node.
for name in front back old; do pod "$name-second" $name busybox "mountPath: /data" "nodeName: kv2"; done
for name in front back old; do
    step "$name: a second writer learns the owner" wait_until 120 has_event "$name-second" "owned by a mount on kv1"
done
remove pod/{front,back}-first
step "the mount of the third writer is killed" on 1 systemctl kill -s KILL rgkvfs-volume@old:writer
for name in front back old; do
    step "$name: the second writer starts now" wait_until 240 is_ready "pod/$name-second"
    step "and writes" inside 2 "$name-second" 'echo second >>/data/log; sync /data/log'
    step "for the reader that stayed" wait_until 30 inside 1 "$name-near" '[ "$(xargs </data/log)" = "first second" ]'
done
remove pod/{front,back,old}-{second,far,near}

# ---- a late API server, and a new host name ----

n_said() { on 1 journalctl -u rgkvfs-csi | grep -c "the kubelet has $1 the driver" || true; }
before=$(n_said registered)
on 3 systemctl stop kube-apiserver
on 1 systemctl restart rgkvfs-csi
step "a registration fails without the API server" wait_until 180 eval '[ "$(n_said "not registered")" -gt 1 ]'
on 3 systemctl start kube-apiserver
step "and succeeds after its start" wait_until 180 eval '[ "$(n_said registered)" -gt $before ]'
step "a pod starts there" wait_until 60 starts late web 1
remove pod/late
has_id() { [ "$(kubectl get csinode kv1 -o 'jsonpath={.spec.drivers[*].nodeID}')" = "$1" ]; }
for name in attic kv1; do
    on 1 sh -c "hostname $name && systemctl restart rgkvfs-csi"
    step "the driver is registered with the new host name $name" wait_until 120 has_id $name
done

# ---- restarts under a writing pod ----

container=$(container_of one)
inside 1 one 'touch /data/go; while [ -e /data/go ]; do echo x >>/data/log; sync /data/log; sleep 0.1; done' &
writer=$!
writes_on() { inside 1 one 'n=$(wc -l </data/log); sleep 1; [ $(wc -l </data/log) -gt $n ]'; }
registrations() { on 1 journalctl -u k3s-agent | grep -c 'Register new plugin with name: rgkvfs'; }
registers_after() {
    local before
    before=$(registrations)
    on 1 systemctl "$@" && wait_until 120 eval '[ "$(registrations)" -gt $before ]' && wait_until 60 csi_is_registered 1
}
step "a pod writes" wait_until 60 writes_on
step "a killed driver is registered again" registers_after kill -s KILL rgkvfs-csi
on 1 systemctl restart rgkvfs-plugin
on 1 systemctl stop k3s-agent
kubectl delete pod reader --wait=false >/dev/null
step "a new kubelet registers it, too" registers_after start k3s-agent
step "and unpublishes for a pod that was deleted meanwhile" kubectl wait --timeout=120s --for delete pod/reader
step "the pod still writes" wait_until 60 writes_on
inside 1 one 'rm /data/go'
step "none of its writes has failed" wait $writer
step "in its first container" test "$(container_of one)" = "$container"
remove pod/one
step "the mount ends with its last pod" wait_until 60 is_released 1 pvc-own

# ---- a deleted claim ----

step "a claim gets a volume" csi_claim lost ReadWriteOnce
step "with a file" on 3 sh -c 'echo kept >/mnt/kv/pvc-lost/file'
remove pvc/lost pv/pvc-lost
step "the volume is deleted with its claim" csi_control DeleteVolume '{"volume_id": "pvc-lost"}'
step "and is gone" on 3 test ! -e /mnt/kv/pvc-lost
step "the manual restores it" types_example 3 kubernetes/restore-deleted-claim s/pvc-UID/pvc-lost/
example kubernetes/database-2 | kubectl apply -f - >/dev/null
step "a pod gets the manual's claim" starts restored data 1
step "with the file" inside 1 restored 'grep -qx kept /data/file'
remove pod/restored

# ---- a claim for an existing volume ----

step "a volume is made" on 3 rgkvfs volume create db size=20G
step "the manual gives it a claim" types_example 3 rgkvfs-csi/claim-existing-volume
deployment db db postgres:17 "mountPath: /var/lib/postgresql/data" "nodeName: kv2"
step "a database serves from it" has_new_table
step "through CSI" on 2 grep -q 'kubernetes.io~csi/db/mount' /proc/1/mountinfo

# ---- a dead mount, and a reboot ----

old=$(pods_of db)
step "the database's processes end with their mount" kill_database_mount db
step "its pod is deleted" kubectl wait --timeout=120s --for delete "$old"
step "the next one has all rows" has_all_rows

step "a further pod runs on that node" starts gone web 2
halt 2
kubectl delete pod gone --wait=false >/dev/null
step "the node boots again" power_on 2
step "the database is back" has_all_rows
step "the pod that was deleted meanwhile goes" kubectl wait --timeout=180s --for delete pod/gone

remove deployment/db
for i in 1 2; do
    step "node $i keeps no bind" wait_until 120 has_no_binds $i
    step "no mount" wait_until 60 eval "! on $i grep /run/rgkvfs-volumes/ /proc/1/mountinfo"
    step "and no pod's directory" wait_until 120 on $i sh -c '! ls -d /var/lib/kubelet/pods/*/volumes/*csi/*'
done
echo "csi-kubelet: all done"

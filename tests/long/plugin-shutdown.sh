#!/bin/bash
# A machine with the real kubelet and containerd is shut down without a drain. The two programs leave the pods running
# when they stop, as k3s does. Each container must get one SIGTERM, and save its state. RGKVFS_KUBERNETES is as for
# csi-kubelet.sh.
set -euo pipefail
. "$(dirname "$0")/../lib/csi-kubelet-lib.sh"
csi_cluster_start 1
for name in db one two; do step "the claim $name" csi_claim $name ReadWriteOnce; done

# saver NAME FIELD: a pod with two volumes. It logs each signal, and needs three seconds to save.
saver() {
    local script="trap \"echo signal >>/one/$1; ends=1\" TERM; : >/one/$1; until [ \"\$ends\" ]; do sleep 1; done;"
    script+=" sleep 3; echo saved >/two/$1"
    kubectl apply -f - >/dev/null <<END
---
{apiVersion: v1, kind: Pod, metadata: {name: $1}, spec: {hostNetwork: true, nodeName: kv1, $2,
 volumes: [{name: one, persistentVolumeClaim: {claimName: one}}, {name: two, persistentVolumeClaim: {claimName: two}}],
 containers: [{name: c, image: busybox, imagePullPolicy: Never, command: [sh, -c, '$script'],
  volumeMounts: [{name: one, mountPath: /one}, {name: two, mountPath: /two}]}]}}
END
}
saver plain "hostPID: false"
saver sharing "shareProcessNamespace: true"
saver host "hostPID: true"
deployment db db postgres:17 "mountPath: /var/lib/postgresql/data" "nodeName: kv1"
for name in plain sharing host; do step "the pod $name runs" wait_until 180 inside 1 $name "test -e /one/$name"; done
step "the database serves" has_new_table

step "another target" on 1 systemctl isolate multi-user.target
step "stops no volume" unit_has 1 rgkvfs-volume@pvc-db ActiveState active

on 1 systemctl poweroff || true
step "the machine does not wait its minute" wait_until 55 eval "! kill -0 ${pid[1]}"
unset "pid[1]"
for name in plain sharing host; do
    step "the pod $name got one signal" test "$(on 3 cat /mnt/kv/pvc-one/$name)" = signal
    step "and has saved" test "$(on 3 cat /mnt/kv/pvc-two/$name)" = saved
done
step "the database has shut down in order" on 3 sh -c \
    '/usr/lib/postgresql/*/bin/pg_controldata /mnt/kv/pvc-db | grep "cluster state: *shut down$"'
step "the machine boots" power_on 1
step "the database is back" has_all_rows
echo "plugin-shutdown: all done"

#!/bin/bash
# A real control plane accepts `rgkvfs plugin manifest`, makes the sidecars' pods, and gives them few rights.
# No kubelet runs, so no image is pulled. RGKVFS_KUBERNETES is as in csi-kubelet.sh.
set -euo pipefail
[ -x "${RGKVFS_KUBERNETES:-}/kube-apiserver" ] || { echo "SKIP: RGKVFS_KUBERNETES has no kube-apiserver"; exit 77; }
. "$(dirname "$0")/../lib/machines-lib.sh"
. "$(dirname "$0")/../lib/kubelet-lib.sh"
program=$(realpath "${top_builddir:-.build/dev}")/rgkvfs
machines_start
step "the control plane starts" control_plane_start

apply() { "$program" plugin manifest "$@" | kubectl apply --validate=strict --warnings-as-errors -f -; }
stays() { apply "$@" >/dev/null && "$program" plugin manifest "$@" | kubectl diff -f -; }
# answers yes|no VERB RESOURCE [OPTION…]
answers() { [ "$(kubectl auth can-i --as system:serviceaccount:rgkvfs:sidecars "${@:2}" 2>/dev/null)" = "$1" ]; }
right() { step "can-i ${*:2}: $1" wait_until 20 answers "$@"; }
prints() { [ "$(kubectl "${@:2}")" = "$1" ]; }
pods_are_for() {
    prints "$1" -n rgkvfs get pods -o 'jsonpath={..matchFields[0].values[0]}'
}
claim_gets() {
    prints "$1" create --dry-run=server -o 'jsonpath={.spec.storageClassName}' -f - <<<"{apiVersion: v1,
        kind: PersistentVolumeClaim, metadata: {name: c},
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"
}

kubectl create -f - >/dev/null <<<"{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: local-path},
    provisioner: rancher.io/local-path}"
sleep 1 # Creation times are in seconds, and local-path must be older than our class, as in k3s.
step "a cluster without the snapshot CRDs accepts it" apply
step "a second time changes nothing" stays
step "the class is not the default one" claim_gets ""
right yes create persistentvolumes -A
right yes patch persistentvolumeclaims --subresource status -A
right yes update leases -n rgkvfs
right no update leases -n kube-system
right no delete persistentvolumeclaims -A
for resource in secrets pods nodes; do right no get $resource -n default; done

kubectl create -f - >/dev/null <<'END'
---
{apiVersion: v1, kind: Node, metadata: {name: client, labels: {rgkvfs/sidecars: "false"}}}
---
{apiVersion: v1, kind: Node, metadata: {name: server},
 spec: {taints: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}}
END
step "a tainted node gets a pod, and a labelled one gets none" wait_until 60 pods_are_for server

# This definition has only the fields that the manifest sets.
kubectl create -f - >/dev/null <<'END'
---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition,
 metadata: {name: volumesnapshotclasses.snapshot.storage.k8s.io, annotations: {api-approved.kubernetes.io: unapproved}},
 spec: {group: snapshot.storage.k8s.io, scope: Cluster,
  names: {kind: VolumeSnapshotClass, plural: volumesnapshotclasses},
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object,
   required: [driver, deletionPolicy],
   properties: {driver: {type: string}, deletionPolicy: {type: string, enum: [Delete, Retain]}}}}}]}}
END
step "the definition is served" wait_until 60 kubectl get volumesnapshotclasses
right no list volumesnapshotclasses.snapshot.storage.k8s.io -A
step "all options are accepted on top" apply --snapshots --default --registry mirror.example/k8s
step "a second time changes nothing" stays --snapshots --default --registry mirror.example/k8s
right yes list volumesnapshotclasses.snapshot.storage.k8s.io -A
right no get secrets -n default
step "the class is the default one" wait_until 20 claim_gets rgkvfs
kubectl annotate storageclass local-path storageclass.kubernetes.io/is-default-class=true >/dev/null
step "and stays so beside an older default, which is marked later" claim_gets rgkvfs
step "the options can be undone" apply
step "the older default then serves" wait_until 20 claim_gets local-path
on 3 mkdir -p /var/lib/rancher/k3s/server/manifests # A k3s server has this directory.
step "the manual's commands unmark it" types_example 3 kubernetes/default-class
step "the class is not the default one again" wait_until 20 claim_gets ""
right no list volumesnapshotclasses.snapshot.storage.k8s.io -A

# ---- the manual's objects; csi-kubelet.sh restores the volume itself ----

cp "$program" "$work/3/root/usr/local/sbin"
kubectl delete storageclass rgkvfs >/dev/null
step "the manual's command applies the manifest" types_line 3 kubernetes/intro "plugin manifest"
step "which adds the class" prints rgkvfs get storageclass rgkvfs -o 'jsonpath={.provisioner}'

accepts() { example "$1" | kubectl apply --validate=strict -f -; }
step "a restored volume gets its PersistentVolume" \
    types_example 3 kubernetes/restore-deleted-claim '/^rgkvfs /d; s/pvc-UID/pvc-1/'
step "the claim is accepted" accepts kubernetes/database-2
step "and gets that volume" wait_until 60 prints "Bound pvc-1" get pvc data -o 'jsonpath={..phase} {.spec.volumeName}'

# This part comes before the StatefulSet, whose pending claim could take the new PersistentVolume.
kubectl create -f - >/dev/null <<'END'
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: foreign}, spec: {capacity: {storage: 1Gi},
 accessModes: [ReadWriteOnce], flexVolume: {driver: other/volume}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: db}, spec: {capacity: {storage: 20Gi},
 accessModes: [ReadWriteOnce], flexVolume: {driver: rgkvfs/volume}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: db}, spec: {volumeName: db, storageClassName: "",
 accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}}
END
db_is_bound() { prints "Bound db" get pvc db -o 'jsonpath={.status.phase} {.spec.volumeName}'; }
lists_flexvolumes() {
    local names
    names=$(types_example 3 releases/from-flexvolume-csi-1) && [ "$names" = "$1" ]
}
step "an old claim has a FlexVolume" wait_until 60 db_is_bound
step "the release notes list only that volume" lists_flexvolumes db
step "and replace it" types_example 3 releases/from-flexvolume-csi-3
step "the new claim is bound" wait_until 60 db_is_bound
step "to a volume of the CSI driver" prints "rgkvfs db" get pv db \
    -o 'jsonpath={.spec.csi.driver} {.spec.csi.volumeHandle}'
step "the list is empty now" lists_flexvolumes ""

step "the StatefulSet is accepted" accepts kubernetes/database-1
step "its claim waits for the driver" wait_until 60 prints rgkvfs get pvc data-db-0 \
    -o 'jsonpath={.metadata.annotations.volume\.kubernetes\.io/storage-provisioner}'
echo "csi-manifest: all done"

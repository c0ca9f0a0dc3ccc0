#!/bin/bash
# The fail-over of pods with a real store, and a script in place of Kubernetes. tests/long/csi-failover.sh has the real
# Kubernetes, and the unit tests test_failover* cover the decisions.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 200
machines_make 2
on 1 mount --mkdir -t tmpfs tmpfs /var/lib/rgkv
with_dictated_space plugins_start

# Each request is a line in `requests`, and its body goes to a file. A deletion notes who owns the volume at that
# moment.
api=$work/api
mkdir "$api"
cat >"$api/k3s" <<END
#!/bin/bash
cd "$api"
verb=\$5 name=\${7##*/}
name=\${name%%\?*}
[ \$verb = get ] || cat >\$verb.body
case \$verb/\$name in
get/nodes) echo "{\"items\": [\$(cat one), \$(cat two)]}" ;;
get/two) echo "{\"spec\": {\"renewTime\": \"\$EPOCHREALTIME\"}}" ;;
get/*) cat \$name ;;
replace/two) tee two <replace.body ;;
create/events) echo 'Error from server (AlreadyExists): it is there' >&2; status=1 ;;
delete/db-0) "$rgkvfs" volume list --json db >owners; echo '{"items": []}' >pods ;;
esac
echo "\$verb \$7" >>requests
exit \${status:-0}
END
chmod +x "$api/k3s"
for name in one two; do
    echo '{"metadata": {"name": "'$name'"}, "spec": {},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]}}' >"$api/$name"
done
echo '{"items": [{"metadata": {"name": "one"}, "spec": {"drivers": [{"name": "rgkvfs", "nodeID": "kv1"}]}},
    {"metadata": {"name": "two"}, "spec": {"drivers": [{"name": "rgkvfs", "nodeID": "kv2"}]}}]}' >"$api/csinodes"
echo '{"items": [{"status": {"phase": "Bound"}, "spec": {"claimRef": {"namespace": "shop", "name": "data"},
    "csi": {"driver": "rgkvfs", "volumeHandle": "db"}}}]}' >"$api/persistentvolumes"
echo '{"items": [{"metadata": {"namespace": "shop", "name": "db-0", "uid": "u1",
    "ownerReferences": [{"kind": "StatefulSet", "controller": true}]},
    "spec": {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]},
    "status": {"conditions": [{"type": "PodScheduled", "status": "True"}]}}]}' >"$api/pods"
with_kubeconfig() { PATH=$api:$PATH RGKVFS_KUBECONFIG=$api/k3s plugin_start "$1"; }

succeeds 1 Create "$(with_options db {})"
container_start 2 db pod
check "a pod writes" inside pod 'echo row >file; sync file .'
plugin_stop 1
if [ -n "${RGKVFS_FULL:-}" ]; then
    dictate_free 20 "$(data_of 1)"
    check "the cluster is full" wait_until 60 eval '! put 1 probe more 2>/dev/null'
fi
with_kubeconfig 1
plugin_stop 2 KILL
kill -KILL "$(mount_of 2 db)"

if [ -n "${RGKVFS_FULL:-}" ]; then
    check "the plug-in watches" wait_until 60 test -s "$api/requests"
    sleep 20 # Two leases.
    check_same "full disks move nothing" "$(grep -cv '^get' "$api/requests")" 0
    check "and the log says so" wait_until 30 grep -q "must wait: the cluster's disks are full" "$work/node-plugin1.log"
    restore_free "$(data_of 1)"
fi

check "the pod of the dead machine is deleted" wait_until 60 grep -qs '^delete' "$api/requests"
check_same "after the taint and the Event" "$(grep -v '^get' "$api/requests" | xargs)" \
    "replace /api/v1/nodes/two create /api/v1/namespaces/shop/events delete /api/v1/namespaces/shop/pods/db-0"
check "when its volume has no owner" grep -q '"name": "db", "owner": null' "$api/owners"
check "at once, and by its UID" grep -q '"preconditions": {"uid": "u1"}, "gracePeriodSeconds": 0' "$api/delete.body"
check "the Event names the machine and the volume, and has a time" \
    grep -q 'machine kv2 .* volume db,.*"lastTimestamp": "2[-0-9]*T[:0-9]*Z"' "$api/create.body"
check "the node has the taint" grep -q '"key": "rgkvfs/unreachable", "effect": "NoSchedule"' "$api/two"
container_start 1 db successor
check "the successor has the data" inside successor 'grep -x row file'

plugin_stop 1 KILL
with_kubeconfig 2
check "a plug-in that has not set the taint removes it" wait_until 60 grep -q '"taints": \[\]' "$api/two"
plugin_stop 2
container_kill successor
done_testing

# A PersistentVolumeClaim of Kubernetes, for the tests of releases. Bash, after own-net.sh and lib.sh.
#
#     driver_start PROGRAM                              # a driver for $controllers, at the socket $csi
#     csi_call "$csi" CreateVolume "$claim_request"     # makes the volume db, of 8 MiB, for the claim shop/data
. "$top_srcdir/tests/lib/csi-lib.sh" || exit 1
csi=$work/csi.sock
claim_access="volume_capabilities { mount {} access_mode { mode: SINGLE_NODE_MULTI_WRITER } }"
claim_request="name: 'db' capacity_range { required_bytes: 8388608 } $claim_access
    parameters { key: 'csi.storage.k8s.io/pvc/namespace' value: 'shop' }
    parameters { key: 'csi.storage.k8s.io/pvc/name' value: 'data' }
    parameters { key: 'uid' value: '999' }"
mount -t tmpfs tmpfs /run || skip "no tmpfs here" # The driver keeps its files there.

driver_start() {
    "$1" --endpoint "$csi" "$controllers" -o "key=$RGKVFS_KEY" >>"$work/node-csi.log" 2>&1 </dev/null &
    csi_pid=$!
    mount_pids+=("$csi_pid")
    disown
    wait_until 30 csi_call "$csi" GetPluginInfo || die "the driver does not start"
}
driver_stop() { kill "$csi_pid" && wait_until 30 process_gone "$csi_pid"; }

# copy_request NAME SNAPSHOT: the request for a claim with the files of a snapshot of db.
copy_request() {
    echo "name: '$1' capacity_range { required_bytes: 16777216 } $claim_access"
    echo "volume_content_source { snapshot { snapshot_id: 'db@$2' } }"
}

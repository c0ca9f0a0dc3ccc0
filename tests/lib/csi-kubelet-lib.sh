# A Kubernetes cluster whose nodes have the CSI driver. Bash. RGKVFS_KUBERNETES is as for tests/long/csi-kubelet.sh.
#
#     . "$(dirname "$0")/../lib/csi-kubelet-lib.sh"    # includes engines-lib.sh and kubelet-lib.sh
#     csi_cluster_start 1 2                     # the control plane on machine 3, and these machines as nodes
for program in kubelet grpcurl; do
    [ -x "${RGKVFS_KUBERNETES:-}/$program" ] || { echo "SKIP: RGKVFS_KUBERNETES has no $program"; exit 77; }
done
. "$(dirname "${BASH_SOURCE[0]}")/engines-lib.sh"
. "$(dirname "${BASH_SOURCE[0]}")/kubelet-lib.sh"

csi_cluster_start() {
    local node
    engines_start
    step "the control plane starts" control_plane_start
    for node; do step "node $node starts" node_start "$node"; done
    step "each node is ready" wait_until 180 is_ready "${@/#/node/kv}"
    for node; do step "the driver registers itself on $node" csi_start "$node"; done
}

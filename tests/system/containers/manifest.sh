#!/bin/bash
# What `rgkvfs plugin manifest` prints with each option. It runs as nobody, and without a cluster.
# tests/long/csi-manifest.sh gives the result to a real API server.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 60
[ "$(id -u)" = 0 ] || skip "this needs root"
. "${top_srcdir:-.}/fuse/data/rgkvfs.bash"
cp "$rgkvfs" "$work/rgkvfs"
chmod 755 "$work"
manifest() { setpriv --reuid 65534 --regid 65534 --clear-groups "$work/rgkvfs" plugin manifest "$@"; }
kinds() { manifest "$@" | sed -n 's/^kind: //p' | xargs; }
images() { manifest "$@" | sed -n 's/^ *image: "\(.*\):v[0-9]*\.[0-9]*\.[0-9]*"$/\1/p' | xargs; }
refuses() { # TEXT WORD…
    manifest "${@:2}" >"$work/out" 2>"$work/err"
    [ $? = 3 ] && [ ! -s "$work/out" ] && grep -qF -- "$1" "$work/err"
}

basic="CSIDriver StorageClass Namespace ServiceAccount ClusterRole ClusterRoleBinding Role RoleBinding DaemonSet"
check "it succeeds" manifest >"$work/plain"
check_same "the objects" "$(kinds)" "$basic"
check_same "nothing needs the snapshot CRDs" "$(grep -ci snapshot "$work/plain")" 0
check_same "--snapshots adds a class" "$(kinds --snapshots)" "$basic VolumeSnapshotClass"
check_same "--default adds one line" "$(manifest --default | diff "$work/plain" - | grep '^[<>]')" \
    '>   annotations: {storageclass.kubernetes.io/is-default-class: "true"}'
check "and tells of the other default class of k3s" grep -q local-path <(manifest --default 2>&1 >/dev/null)
check_same "without it nothing is said" "$(manifest 2>&1 >/dev/null)" ""
# shellcheck disable=SC2016 # The file has a dollar sign.
check_same "all options print the whole file" "$(manifest --default --snapshots --registry m)" \
    "$(sed '/^#if /d; /^#endif$/d; s/\$REGISTRY/m/' "${top_srcdir:-.}/fuse/plugin/kubernetes/manifest.yaml")"

check "the images have a host and fixed versions" \
    grep -qxE '([a-z0-9]+\.[^ ]+)/csi-provisioner \1/csi-resizer' <(images)
for m in mirror.example mirror.example:5000/a/b '[::1]:5000'; do
    check_same "--registry $m" "$(images --snapshots --registry "$m")" \
        "$m/csi-provisioner $m/csi-resizer $m/csi-snapshotter"
done
check_same "a final slash is dropped" "$(images --registry=m/)" "m/csi-provisioner m/csi-resizer"
for wrong in '' / https://mirror.example 'a b' 'a"' $'a\nb'; do
    check "the registry '$wrong' is refused" refuses "needs HOST[:PORT][/PATH]" --registry "$wrong"
done
check "a misspelt option is refused" refuses "did you mean --snapshots?" --snapshot
check "an operand is refused" refuses "has other arguments" snapshots
check_fails "a full disk is an error" eval 'manifest >/dev/full'

offered() { COMP_WORDS=("$work/rgkvfs" "$@") COMP_CWORD=$# COMP_LINE="" && _rgkvfs && echo "${COMPREPLY[*]}"; }
check_same "bash completes the action" "$(offered plugin m)" manifest
check_same "and its options" "$(offered plugin manifest --)" "--default --snapshots --registry"
done_testing

#!/bin/bash
# Old file handles open no file of a restored tree (V18): not in a new cluster or private store, which gives out the
# same inode numbers again, and not in a clone, a recreated volume or a snapshot of the same cluster.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
. "$top_srcdir/tests/lib/handles-lib.sh" || exit 1
limit 300
tree=$work/export/tree
volume() { "$rgkvfs" volume "$@" "$m" >"$work/out" 2>&1 || die "volume $*: $(cat "$work/out")"; }

# fill NAME ROUND: makes the tree in the mount `export`. Round 1 takes its handles, and round 2 tries them.
fill() {
    make_tree "$tree"
    inode_numbers "$tree" >"$work/$1.numbers$2"
    handles show "$work/export" . >"$work/$1.root$2" || die "$1: the root has no handle"
    if [ "$2" = 1 ]; then
        must handles take "$tree" "$work/$1.saved"
        return
    fi
    check "$1: the new cluster has the same inode numbers" cmp "$work/$1".numbers{1,2}
    check "$1: the old handles are stale" handles stale "$tree" "$work/$1.saved"
    check "$1: the root keeps its handle" cmp "$work/$1".root{1,2}
}

fill_mount() { mount_start export "nfs,$3" && fill "$1" "$2" && mount_stop export; } # NAME ROUND OPTIONS

# fill_store NAME ROUND OPTIONS: the same in a new private store.
fill_store() {
    "$rgkvfs" "$work/export" -o "data=$work/$1$2,$3" || die "$1: no private store"
    mounted[export]=1
    fill "$1" "$2"
    "$rgkvfs" umount "$work/export" && unset 'mounted[export]'
}

# ---- new clusters ----

for round in 1 2; do
    one_group
    must mkdir "$m/shared"
    fill_mount whole $round hard
    fill_mount prefix $round prefix=shared
    fill_mount volume $round volume=db
    [ $round = 1 ] || break
    mount_stop a
    node_kill 1
    rm -r "$work/node1"
done
for round in 1 2; do
    fill_store shared-store $round nfs
    fill_store volume-store $round volume=db,nfs
done

# ---- the same cluster ----

saved=$work/saved
mount_start all nfs || exit 1
must handles take "$work/all/db/tree" "$saved"
mount_start export nfs,volume=db || exit 1
check "a volume's mount and a shared mount have the same handles" has_handles "$tree" "$saved"
mount_stop export

# check_stale WHAT OPTIONS
check_stale() {
    mount_start export "nfs,$2" || exit 1
    check "the handles are stale in $1" handles stale "$tree" "$saved"
    mount_stop export
}

volume snapshot db@old
volume clone db@old copy
check_stale "a clone" volume=copy
check_stale "a snapshot" snapshot=db@old

mount_start export volume=db || exit 1
must rm -r "$tree"
make_tree "$work/export/other"
mount_stop export
volume rollback db@old
check_stale "a volume whose rollback has recreated the files" volume=db

mount_start export nfs,snapshot=db@old || exit 1
must handles take "$tree" "$saved"
mount_stop export
check_stale "another mount of their snapshot" snapshot=db@old

must handles take "$work/all/copy/tree" "$saved"
volume remove copy
mount_start export volume=copy || exit 1
make_tree "$tree"
mount_stop export
check_stale "a volume that was removed and restored" volume=copy
done_testing

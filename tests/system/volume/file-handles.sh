#!/bin/bash
# A file handle, as an NFS server uses it, reaches its own file or none: in a volume (V18) and on a shared mount, after
# the kernel has forgotten the file, after an upgrade in place, and after a remount. tests/long/nfs.sh has real NFS.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
. "$top_srcdir/tests/lib/handles-lib.sh" || exit 1
limit 300
one_group
# A remount makes the kernel forget the unused files of this mount only.
forget() { must mount -i -o remount --options-mode ignore none "$work/export"; }
tree=$work/export/tree saved=$work/saved
for credential in "all write" "own write own"; do
    mkdir "$m/${credential%% *}"
    echo "$credential" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/${credential%% *}.key") ||
        die "no invite"
done

# try_mount DIRECTORY OPTIONS
try_mount() {
    mkdir -p "$m/$1/tree"
    mount_start export "hard,nfs,$2" || exit 1
    must handles make "$tree"
    must handles take "$tree" "$saved"
    must handles change "$tree"
    forget
    check "$1: the kernel has forgotten the files" handles check "$tree" "$saved"
    must "$rgkvfs" upgrade "$work/export"
    forget
    check "$1: after an upgrade" handles check "$tree" "$saved"
    mount_stop export
    mount_start export "hard,nfs,$2" || exit 1
    check "$1: after a remount" handles check "$tree" "$saved"
    check_same "$1: the writes through a handle are stored" "$(cat "$m/$1/tree/target/renamed2")" renamed+++
    mount_stop export

    # The tree keeps its shard and its inode numbers.
    must python3 -c 'import os, sys; os.rename(*sys.argv[1:])' "$m/$1/tree" "$m/$1-outside"
    mkdir "$m/$1/tree"
    mount_start export "hard,nfs,$2" || exit 1
    must handles make "$tree"
    check "$1: no handle leads out of the directory" handles stale "$tree" "$saved"
    mount_stop export
}
try_mount shared prefix=shared
try_mount volume volume=volume
try_mount all "volume=all,key=$work/all.key"
try_mount own "volume=own,key=$work/own.key"
done_testing

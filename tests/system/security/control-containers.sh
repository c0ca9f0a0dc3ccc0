#!/bin/bash
# Root in a container with a bind of the mount point does not administer the cluster, and reads no invite. Services of
# root, and an ordinary user on that user's own mount, still do.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
ip link set lo up
limit 120
one_group
mount_start shared allow_other || exit 1 # Newer kernels name no user in the requests of such a mount.
kv=$work/bound
mkdir "$kv"
check "a snapshot" wait_until 30 mkdir "$m/.snapshots/kept"

no_admin=(setpriv --bounding-set -sys_admin --inh-caps -sys_admin)
# bound OPTIONS COMMAND…: runs the command in a new mount namespace, which has a bind of $host at $kv.
bound() { unshare --mount sh -c 'mount --bind -o "$0" "$1" "$2" && shift 2 && exec "$@"' "$1" "$host" "$kv" "${@:2}"; }
container() { bound rw unshare --pid --fork "${no_admin[@]}" "$@"; }
writes=(sh -c 'echo "$1" | cat >"$0"')

for host in "$m" "$work/shared"; do
    echo "ops admin" >"$host/.ctrl/invite"
    check_errno EPERM "a read-only bind gives no invite" bound ro "${no_admin[@]}" cat "$kv/.ctrl/invite"
    check_errno ENOKEY "not even to a privileged container" bound ro cat "$kv/.ctrl/invite"
    check "the host still reads it" grep -qx "# credential: ops" "$host/.ctrl/invite"

    n=0
    while read -r file; do
        n=$((n + 1))
        check_errno EPERM "writing $file" container tee "$kv/.ctrl/$file" <<<"inside admin"
    done < <(find "$host/.ctrl" -type f -perm -u+w ! -name txn -printf '%P\n')
    check "every writable file was tried" test "$n" -ge 15
    check_errno EPERM "clearing the log" \
        container python3 -Sc 'import os, sys; os.truncate(sys.argv[1], 0)' "$kv/.ctrl/error"
    check "the log says why" grep -q "EPERM a program in a container" "$host/.ctrl/error"
    check_status 1 "the command is refused" container "$rgkvfs" invite inside admin "$kv"
    check_errno EPERM "also with the host's pid namespace" \
        bound rw "${no_admin[@]}" tee "$kv/.ctrl/invite" <<<"inside admin"
    check_errno EPERM "and with the capabilities of a user namespace" \
        bound rw unshare --map-root-user tee "$kv/.ctrl/invite" <<<"inside admin"
    check_errno EPERM "taking a snapshot" container mkdir "$kv/.snapshots/new"
    check_errno EPERM "dropping one" container rmdir "$kv/.ctrl/snapshots/kept"

    check "the container uses files" container "${writes[@]}" "$kv/file" text
    check "and reads the state" container "$rgkvfs" status "$kv"
    check "a service with its own mount namespace administers" bound rw "$rgkvfs" invite service read / "$kv"
    check "so does a privileged container" bound rw unshare --pid --fork "$rgkvfs" invite service read / "$kv"
    check "and root without the capability on the host" "${no_admin[@]}" "$rgkvfs" invite service read / "$host"
done
check "no container has made a credential" no_match "^inside " "$m/.ctrl/keys"

# ---- the mount of an ordinary user ----

user=(setpriv --reuid 65534 --regid 65534 --clear-groups) # fusermount3 wants a user with a name.
install -d -o 65534 "$work/home" "$work/home/kv"
install -o 65534 -m 600 "$RGKVFS_KEY" "$work/home/key"
install -m 755 "$rgkvfs" "$work/rgkvfs"
# Only this mount namespace sees the device, which some systems reserve for root.
mkdir "$work/dev" && mount -t tmpfs tmpfs "$work/dev" && mknod -m 666 "$work/dev/fuse" c 10 229 &&
    mount --bind "$work/dev/fuse" /dev/fuse && umount "$work/dev" || die "no /dev/fuse for users"
own=$work/home/kv
rgkvfs=$work/rgkvfs mount_by home/kv "key=$work/home/key" "${user[@]}"
invites=("$work/rgkvfs" invite own read / "$own")
check "the user administers" "${user[@]}" "${invites[@]}"
check "also with echo" "${user[@]}" "${writes[@]}" "$own/.ctrl/invite" "own read"
check "and cat" "${user[@]}" grep -qx "# credential: own" "$own/.ctrl/invite"
check "and in a service with its own mount namespace" unshare --mount "${user[@]}" "${invites[@]}"
check_errno EPERM "but not in a container" unshare --mount --pid --fork "${user[@]}" "${invites[@]}"
done_testing

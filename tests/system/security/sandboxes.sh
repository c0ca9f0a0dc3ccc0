#!/bin/bash
# Transactions, snapshots and watches obey the read-only and covering mounts of their caller.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
ip link set lo up
one_group
mount_start b allow_other || exit 1
export kv=$work/b other=$work/other
user=4001

must mkdir -p "$other" "$kv"/{photos/inbox,secret,own/deep/locked,own/deep/secret}
for dir in photos secret own own/deep/locked own/deep/secret; do echo text >"$kv/$dir/f"; done
must ln -s target "$kv/secret/link"
must chown -R $user "$kv"/{photos,secret,own}
must mkdir "$kv/.snapshots/one"

# These run inside a sandbox.
read_only() { mount --rbind "$1" "$1" && mount -o remount,bind,ro "$1"; }
writable() { mount --rbind "$1" "$1" && mount -o remount,bind,rw "$1"; }
cover() { mount -t tmpfs -o mode=0 none "$1"; }
txn() { printf '%s\n' "$@" commit | cat >"${through:-$kv}/.ctrl/txn"; }
export -f read_only writable cover txn

# sandboxed COMMAND: runs the shell command as $user, in a mount namespace that the commands in $sandbox have prepared.
sandboxed() {
    unshare --mount bash -c "{ $sandbox; } 2>/dev/null || exit 99
        exec setpriv --reuid $user --regid $user --clear-groups bash -c \"\$0\"" "$1"
}

# ---- transactions ----

sandbox='read_only $kv/photos && writable $kv/photos/inbox && cover $kv/secret'
for line in "put photos/f = x" "append photos/f = x" "put photos/new = x" "rm photos/f" "mkdir photos/d" \
    "setfattr photos user.a b" "mv photos/f photos/inbox/f" "mv own/f photos/g"; do
    check_errno EROFS "$line" sandboxed "txn 'put own/new = x' '$line'"
done
check_errno EACCES "a change of a hidden file" sandboxed 'txn "put secret/f = x"'
check_errno EACCES "a condition on a hidden file" sandboxed 'txn "if secret/f exists"'
check_same "nothing was changed" "$(cat "$m"/{photos,secret}/f; ls "$m/own")" $'text\ntext\ndeep\nf'
check "the log names the cause" grep -q "put photos/f: .*read-only mount" "$kv/.ctrl/error"
check "other paths work" sandboxed 'txn "if photos/f exists" "put own/new = x" "put photos/inbox/f = x"'
user=0 check_errno EROFS "root is restricted, too" sandboxed 'txn "put photos/f = x"'

sandbox='read_only $kv/photos && writable $kv/photos/f'
check_errno EROFS "a writable file keeps its name in a read-only directory" sandboxed 'txn "rm photos/f"'
sandbox='read_only $kv && writable $kv/.ctrl && writable $kv/own'
check_errno EROFS "a read-only mount point with a writable .ctrl" sandboxed 'txn "put photos/f = x"'
check "its writable directory" sandboxed 'txn "put own/new = x"'
sandbox='mount --bind $kv $other && read_only $other/photos'
through=$other check_errno EROFS "a container's bind" sandboxed 'txn "put photos/f = x"'
through=$other check "the rest of that bind" sandboxed 'txn "put own/new = x"'
sandbox='mount --bind $kv $other && read_only $other'
check "a read-only bind elsewhere restricts nothing" sandboxed 'txn "put photos/new = x"'
sandbox='cover $other && chmod 755 $other && mkdir $other/.ctrl && mount --bind $kv/.ctrl $other/.ctrl && cover $kv'
through=$other check_errno EACCES "a bind of .ctrl alone" sandboxed 'txn "put photos/f = x"'
sandbox='read_only $kv/own/deep/locked'
check_errno EROFS "a rename after the open moves the restriction" sandboxed 'exec 3>$kv/.ctrl/txn &&
    mv $kv/own/deep $kv/own/moved && printf "put own/moved/locked/f = x\ncommit\n" | cat >&3'

# ---- snapshots ----

sandbox='read_only $kv/photos && cover $kv/secret && cover $kv/own/moved/secret'
must cat "$kv"/.snapshots/one/{secret,own/deep/secret}/f >/dev/null # Fills the kernel's cache of names.
check_errno EACCES "a hidden file" sandboxed 'cat $kv/.snapshots/one/secret/f'
check_errno EACCES "a hidden directory" sandboxed 'ls $kv/.ctrl/snapshots/one/secret'
check_errno EACCES "a hidden link" sandboxed 'readlink -v $kv/.snapshots/one/secret/link'
check_errno EACCES "a hidden directory under its old name" sandboxed 'cat $kv/.snapshots/one/own/deep/secret/f'
user=0 check_errno EACCES "a service of root" sandboxed 'cat $kv/.snapshots/one/secret/f'
check_same "a read-only directory is read" "$(sandboxed 'cat $kv/.snapshots/one/photos/f')" text
if as $user unshare --user --map-root-user --mount true 2>/dev/null; then
    check_errno EACCES "hiding the mount point does not lift the restriction" sandboxed \
        'cd $kv/.snapshots && unshare -Urm bash -c "cover $kv && cat one/secret/f"'
else
    not_tried "user namespaces"
fi
sandbox='mount --bind $kv/.snapshots/one/photos $other && cover $kv'
check_same "root's bind of a snapshot is read" "$(sandboxed 'cat $other/f')" text
must cover "$kv/secret"
check_same "a mount of the host does not restrict its root" "$(cat "$kv/.snapshots/one/secret/f")" text
must umount "$kv/secret"

# ---- watches ----

sandbox='cover $kv/own/moved/secret'
check_errno EACCES "the watch of a hidden directory" sandboxed ': <$kv/.ctrl/watch/own/moved/secret'
sandboxed 'stdbuf -oL head -n 2 $kv/.ctrl/watch/own@' >"$work/lines" &
watcher=$!
check "the watch above it begins" wait_until 10 grep -q . "$work/lines"
must "$rgkvfs" upgrade "$kv" >/dev/null
must mkdir "$m/own/moved/secret/hidden" "$m/own/shown"
must wait $watcher
check "and omits its names, even after an upgrade" grep -q own/shown "$work/lines"

# ---- root without capabilities, on a mount without allow_other ----

powerless() { setpriv --bounding-set -all --inh-caps -all bash -c "$1"; }
must chmod 700 "$m/photos"
through=$m check_errno EACCES "its transaction obeys modes" powerless 'txn "put photos/f = x"'
check_errno EACCES "and so does its snapshot" powerless "cat $m/.snapshots/one/photos/f"

# ---- a caller that /proc does not show ----

mount --make-shared "$(findmnt -no TARGET -T "$work" | tail -n 1)" || die "no shared mount"
mount_by blind timeout=10 unshare --mount --propagation unchanged
must nsenter --mount --target "$(mount_pid blind)" sh -c 'mount --make-private /proc && mount -t tmpfs none /proc'
through=$work/blind check_errno EACCES "a transaction" txn "put own/new = x"
check_errno EACCES "a snapshot" cat "$work/blind/.snapshots/one/photos/f"
check "the log says why" grep -q "cannot see the caller in /proc" "$work/blind/.ctrl/error"
done_testing

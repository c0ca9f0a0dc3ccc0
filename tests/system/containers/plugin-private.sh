#!/bin/bash
# Private volumes: ordinary users reach them by no path from the root of a mount, and root keeps its access.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
command -v setfattr >/dev/null || skip "there is no setfattr"
limit 240
chmod a+x "$work"
umask 022
machines_make 1
plugins_start
kv=/mnt/kv mark=trusted.rgkv.private
as_user="setpriv --reuid 1000 --regid 1000 --clear-groups"
root() { on 1 sh -ec "$1"; }
# shellcheck disable=SC2086 # it has several words
user() { on 1 $as_user sh -ec "$1"; }
mount_at() {
    root "mkdir -p $1; $rgkvfs 10.0.0.1 $1 -o allow_other,$2" >>"$work/node1.log" 2>&1 || die "no mount with $2"
}
# Root reads first, so that the user's read finds the names in the kernel's dentry cache.
is_closed() {
    check_same "root reads $1" "$(root "cat $1/config")" password
    check_errno EACCES "a user does not read $1" user "cat $1/config"
}
is_open() { check_same "a user reads $1" "$(user "cat $1/config")" password; }
txn() { printf '%s\ncommit\n' "$2" | "${3:-user}" "$rgkvfs txn $1"; }

root "chmod 777 $kv; mkdir $kv/adopted"
check "a volume is made" succeeds 1 Create "$(with_options app '{"uid":"1000"}')"
for name in open old; do succeeds 1 Create "$(with_options $name '{"private":"false"}')"; done
succeeds 1 Create "$(with_options adopted {})"
for name in app open old adopted; do put 1 $name/config password; done
check_same "it is listed as private" "$(summary_of 1 app)" "False None 9 None True"
root "mkdir $kv/.snapshots/first"

# ---- lookups ----

for cache in 0 none kernel 60; do
    mount_at /mnt/$cache cache=$cache,acl
    for way in . .snapshots/first .ctrl/snapshots/first; do
        is_closed /mnt/$cache/$way/app
        is_open /mnt/$cache/$way/open
    done
done
is_open $kv/adopted
check_same "root sees the true owner and mode" "$(root "stat -c '%u %a' $kv/app $kv/.snapshots/first/app" | xargs)" \
    "1000 755 1000 755"
check_same "a user lists the root" "$(user "ls $kv" | xargs)" "adopted app old open"
check_errno EACCES "its owner does not rename it" user "mv $kv/app $kv/mine"
check_errno EPERM "nor sets a mark" user "mkdir $kv/own; setfattr -n $mark -v 1 $kv/own"
check_fails "root of a user namespace is a user" user "unshare --map-root-user cat $kv/app/config"
check "a backup's capability is enough" \
    root "$as_user --inh-caps +dac_read_search --ambient-caps +dac_read_search test -s $kv/app/config"

# ---- transactions and watches ----

check "a user's transaction reads an open volume" txn $kv "if open/config exists"
for line in "if app/config exists" "put app/new = x" "setfattr app user.a x"; do
    txn $kv "$line" 2>"$work/out"
    check "but not: $line" printed "forbids it"
done
check_same "which has changed nothing" "$(root "ls $kv/app; getfattr -d $kv/app")" config
check "root's does" txn $kv "if app/config exists" root
check_errno EACCES "a user does not watch it" user "timeout 20 head -n 1 $kv/.ctrl/watch/app/config"
user "exec <$kv/.ctrl/watch; echo begun; sed /app$/q" >"$work/events" &
must wait_until 20 grep -q begun "$work/events"
root "touch $kv/app/secret; chmod 755 $kv/app"
wait $!
check "a watch of the root has the directory" grep -q ' app$' "$work/events"
check_fails "but no name in it" grep secret "$work/events"

# ---- mounts and binds that root makes ----

mount_at /mnt/prefix prefix=app
is_open /mnt/prefix
is_open /mnt/prefix/.snapshots/first
check "a transaction works below a prefix" txn /mnt/prefix "put new = x"
namespace_start 1 bound "mkdir -p /mnt/data; mount --bind $kv/app /mnt/data"
root "echo bound >/mnt/file; mount --bind /mnt/file /mnt/prefix/secret"
check_errno EACCES "a bind opens no other way" user "cat $kv/app/config"
check_same "and works after the refusal" "$(inside bound "$as_user cat config")" password
check "also as a working directory" wait_until 20 inside bound "env pwd -P >/dev/null"
check_same "a bind below a prefix stays" "$(root "cat /mnt/prefix/secret; umount /mnt/prefix/secret")" bound
container_root="setpriv --bounding-set -sys_admin"
check_errno EPERM "a container's root does not remove the mark" inside bound "$container_root setfattr -n $mark -v 0 ."
check "nor sees it" prints_nothing inside bound "$container_root getfattr -m - ."
container_kill bound

check "a container gets the volume" container_start 1 app one
check_same "with its owner and mode" "$(inside one "$as_user stat -c '%u %a' .")" "1000 755"
check "and changes them" inside one "chown 1000:1000 .; chmod 777 .; setfacl -m u:7:rx .; setfacl -b .; sync ."
is_closed $kv/app
container_stop one

# ---- copies ----

check "a backup is made" run 1 backup $kv -- tar --xattrs -cf /mnt/backup.tar app
succeeds 1 Remove "$(named app)"
root "mkdir $kv/.snapshots/second"
removed=$(root "cd $kv; echo .removed-app-*")
for path in "$removed" ".snapshots/second/$removed" .snapshots/first/app; do is_closed "$kv/$path"; done
check "the volume is restored" run 1 volume restore app back
is_closed $kv/back
root "cp -a $kv/.snapshots/first/app $kv/copy; mv $kv/back $kv/own/"
root "tar -C $kv --xattrs-include='*' -xf /mnt/backup.tar"
for path in copy own/back app; do is_closed $kv/$path; done
check "rsync -X copies an open directory over a private one" root "rsync -aX $kv/open/ $kv/copy/"
is_closed $kv/copy
check "the value 0 opens it, also twice" root "setfattr -n $mark -v 0 $kv/copy $kv/copy"
is_open $kv/copy
root "rm -r $kv/app"
mount_at /mnt/restore/app volume=app
root "tar -C /mnt/restore --xattrs-include='*' -xf /mnt/backup.tar; $rgkvfs umount /mnt/restore/app"
is_closed $kv/app

# ---- existing volumes ----

succeeds 1 Remove "$(named old)"
container_start 1 open running
is_open $kv/open
says 3 "private --all" 1 plugin private
says 0 "open is private now" 1 plugin private --all
check "a running container goes on" inside running "$as_user test -s config; touch new; chmod 775 .; sync ."
removed=$(root "cd $kv; echo .removed-old-*")
for path in open adopted "$removed" .snapshots/first/{open,old}; do is_closed "$kv/$path"; done
for path in kernel/open 60/.snapshots/first/open; do
    check "the kernel's name $path runs out" wait_until 20 eval "! user 'cat /mnt/$path/config'"
done
succeeds 1 Create "$(with_options open '{"private":"false"}')"
is_closed $kv/open
check "one command opens a volume" run 1 volume set open private=false
is_open $kv/open
container_stop running
done_testing

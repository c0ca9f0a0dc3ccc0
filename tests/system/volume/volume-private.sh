#!/bin/bash
# A volume that a mount or a command creates is private, unless its user says private=false. plugin-private.sh tests
# what the flag forbids.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 120
chmod a+x "$work"
umask 022
nodes_as_another_user
cluster_start 1
mount_start a allow_other || exit 1
join_all 101 || exit 1
m=$work/a user=4001

volume() { "$rgkvfs" volume "$@" "$m"; }
put_password() { echo password >"$1/config" && sync "$1/config"; }
is_closed() {
    check_same "root reads $1" "$(cat "$m/$1/config")" password
    check_errno EACCES "a user does not read $1" as $user cat "$m/$1/config"
}
is_open() { check_same "a user reads $1" "$(as $user cat "$m/$1/config")" password; }

# fill NAME [OPTIONS]: mounts the volume, writes its password, and unmounts it.
fill() {
    volume_on alpha own "$@"
    must put_password "$work/own"
    mount_stop own
}

# ---- mounts ----

fill mounted
is_closed mounted
check_same "its owner and mode are as usual" "$(stat -c '%u %a' "$m/mounted")" "0 755"
fill open private=false
is_open open
fill open
is_open open
fill mounted private=false
is_closed mounted
check "private=true is refused, because it would not close an existing volume" \
    exits 1 "rgkvfs volume set" "$rgkvfs" "$controllers" "$work/own" -o volume=open,private=true

must volume mount by-verb "$work/own"
must put_password "$work/own"
must "$rgkvfs" umount "$work/own"
is_closed by-verb
fill standby wait=forever
is_closed standby

# ---- credentials ----

invite tenant tenant
fill tenant "key=$work/keys/tenant"
is_closed tenant
invite limited "limited max=4M"
fill limited "key=$work/keys/limited"
is_closed limited
invite generous generous
fill generous "key=$work/keys/generous,private=false"
is_open generous
check_fails "a credential creates no other volume" \
    "$rgkvfs" "$controllers" "$work/own" -o "volume=other,key=$work/keys/tenant"
check "nor its directory" test ! -e "$m/other"

# ---- commands ----

mkdir "$work/tree" && must put_password "$work/tree"
must volume create created && must put_password "$m/created"
must volume import "$work/tree" imported
must volume clone mounted closed-clone
must volume clone open open-clone
for name in created imported closed-clone; do is_closed $name; done
is_open open-clone

# ---- an ordinary user's private store ----

install -d -o $user "$work/home" "$work/home/mnt"
install -m 755 "$rgkvfs" "$work/rgkvfs"
mnt=$work/home/mnt
# mount_store OPTIONS: the capability only replaces fusermount3, which the user may lack here.
mount_store() {
    must as $user --inh-caps +sys_admin,+dac_override --ambient-caps +sys_admin,+dac_override \
        env -u RGKVFS_KEY HOME="$work/home" "$work/rgkvfs" none "$mnt" -o "data=$work/home/store,$1"
    mounted[home/mnt]=1
}
mount_store volume=db
must as $user sh -c "echo password >'$mnt/config'"
must "$rgkvfs" umount "$mnt"
mount_store rw
check_same "the user reads their volume through a mount of all files" "$(as $user cat "$mnt/db/config")" password
must as $user mkdir "$mnt/.snapshots/first"
check_same "and its snapshot" "$(as $user cat "$mnt/.snapshots/first/db/config")" password
must "$rgkvfs" umount "$mnt"
mount_store allow_other
check_errno EACCES "another user does not" as 4002 cat "$mnt/db/config"
must "$rgkvfs" umount "$mnt"
done_testing

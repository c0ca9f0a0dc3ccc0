#!/bin/bash
# Access control lists and file capabilities, compared with a local disk, on each kind of mount (also acl-options.sh).
. "${top_srcdir:-.}/tests/lib/acl-lib.sh" || exit 1

run '*' lists/shared lists shared
run 'any_*' volume volume db
run 'any_root_*' own-volume own-volume private

# ---- the roots of mounts ----

check_errno ENOTSUP "the cluster's root has no list" setfacl -m u:5001:r "$work/lists"
check_errno ENOTSUP "a mount with noacl sets no list" setfacl -m u:5001:r "$work/plain/shared"
check_errno ENOTSUP "and no capabilities" setfattr -n security.NTACL -v x "$work/plain/shared"
for name in volume prefix; do
    chmod 750 "$work/$name"
    check "the root of $name takes a list" setfacl -m u:5001:rx,d:u:5001:r "$work/$name"
    check "which lets its user in" as 5001 test -r "$work/$name/.ctrl/version"
    check_errno EACCES "and nobody else" as 5002 ls "$work/$name"
    (umask 077 && echo text >"$work/$name/inherits")
    check_same "new files inherit from it" "$(as 5001 cat "$work/$name/inherits")" text
    chmod 755 "$work/$name"
done
setfacl -m u:5001:rw "$work/volume/inherits"
volume_stop volume
volume_start volume db allow_other
chmod 640 "$work/volume/inherits"
check_same "the next owner finds the lists" "$(as 5001 cat "$work/volume/inherits")" text
check_errno EACCES "and its chmod has changed the mask" as 5001 truncate -s0 "$work/volume/inherits"
echo text >"$work/volume/later"
check "and inherits them" grep -q '^user:5001:r--' <(getfacl -np "$work/volume/later")

# ---- a mode that the kernel has kept ----

mount_start keeps allow_other,cache=600 || exit 1
file=shared/kept
echo text >"$work/lists/$file" && chown :5002 "$work/lists/$file"
setfacl --set u::rw,u:5001:rw,g::-,o::- "$work/lists/$file"
check_same "the mode shows the mask" "$(stat -c %a "$work/keeps/$file")" 660
setfacl --set u::rw,g::-,o::- "$work/lists/$file"
check_errno EACCES "which does not become the group's right when the list goes" as 5002 cat "$work/keeps/$file"

# ---- a capability that follows a buffered write ----

head -c 9000 /dev/urandom >"$work/program" && setcap cap_net_raw+p "$work/program"
echo old >"$work/lists/shared/existing"
for name in fresh existing; do
    cp --preserve=xattr "$work/program" "$work/lists/shared/$name"
    check_same "the $name copy keeps it" "$(getcap "$work/lists/shared/$name" | cut -d' ' -f2)" cap_net_raw=p
done

# ---- options ----

check_same "the option shows" "$(grep -h '^acl' "$work"/{lists,volume,plain}/.ctrl/mount/options | xargs)" \
    "acl 1 acl 1 acl 0"
check "a remount cannot add it" says 32 "cannot add the option acl" "$rgkvfs" none "$work/plain" -o remount,acl
check "or remove it" says 32 "cannot add the option noacl" "$rgkvfs" none "$work/lists" -o remount,noacl
check "but may repeat it" "$rgkvfs" none "$work/lists" -o remount,acl

node_stop 1
for name in volume prefix; do
    check "$name: the list of the root does not bar .ctrl in an outage" as 5001 test -r "$work/$name/.ctrl/version"
done
node_continue 1
done_testing

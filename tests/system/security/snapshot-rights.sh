#!/bin/bash
# A snapshot gives a user only the rights that it has recorded and that the live file still grants.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
ip link set lo up
one_group
mount_start b allow_other || exit 1
s=$work/b/.snapshots/one
alice=4001 bob=4002

reads() { [ "$(as "$1" cat "$2")" = text ]; }
is_refused() { { as "$1" "${@:2}" 2>&1 || true; } | grep -q "Permission denied"; }
# closes WHAT USER FILE: the user soon loses the file, and does not regain it from the names that root has cached.
closes() {
    check "$1 closes the snapshot" wait_until 10 is_refused "$2" cat "$3"
    check "$1 leaves root its access" reads 0 "$3"
    check_errno EACCES "$1: a read after root's" as "$2" cat "$3"
}
# set_acl PATH USER RIGHTS: the owner has all rights, that user has RIGHTS (a digit), and nobody else has any.
set_acl() {
    setfattr -n system.posix_acl_access -v "$(printf '0x02000000%s0200%02x00%02x%02x0000%s' 01000700ffffffff \
        "$3" $(($2 & 255)) $(($2 >> 8)) 04000000ffffffff10000700ffffffff20000000ffffffff)" "$1"
}
mount_start acl acl,allow_other || exit 1

dirs=(top renamed inner/dir given listed private/dir unlisted files replaced deleted reused volume)
for dir in "${dirs[@]}"; do must mkdir -p "$m/$dir" && echo text >"$m/$dir/f"; done
echo text | tee "$m/root-file" "$m/files/edited" "$m/files/kept" >/dev/null
must setfattr -n user.note -v text "$m/files/f"
must install -m 755 /bin/true "$m/files/program"
must chown -R $alice "$m/given" "$m/deleted" "$m/reused"
must chmod 700 "$m/given" "$m/deleted"
must mkdir "$m/.snapshots/one"
must "$rgkvfs" volume snapshot volume@own "$m" >/dev/null
for dir in "${dirs[@]}"; do check "at first the user reads $dir" reads $alice "$s/$dir/f"; done

# ---- directories ----

must chmod 700 "$m/top" "$m/inner/dir"
must mv "$m/renamed" "$m/new-name" && must chmod 700 "$m/new-name"
must chown $bob "$m/given"
must set_acl "$work/acl/listed" $bob 5
must setfattr -n trusted.rgkv.private -v 1 "$m/private/dir"
must rm -r "$m/replaced" "$m/deleted" "$m/reused" && must mkdir -m 700 "$m/replaced" "$m/reused"
must chmod 711 "$m/unlisted"
closes "chmod of a top-level directory" $alice "$s/top/f"
closes "chmod of an inner directory" $alice "$s/inner/dir/f"
closes "chmod after a rename" $alice "$s/renamed/f"
closes "chown" $alice "$s/given/f"
closes "an access control list" $alice "$s/listed/f"
closes "the private flag of an inner directory" $alice "$s/private/dir/f"
closes "a closed successor" $alice "$s/replaced/f"
check_errno EACCES "the other entrance" as $alice cat "$work/b/.ctrl/snapshots/one/top/f"
check_errno EACCES "the new owner lacks the recorded rights" as $bob cat "$s/given/f"
check "the user whom the list names still reads" reads $bob "$s/listed/f"
check_errno EACCES "a directory of mode 711 is not listed" as $alice ls "$s/unlisted"
check "but its files are read" reads $alice "$s/unlisted/f"
check "a user gets a deleted directory back" reads $alice "$s/deleted/f"
check "even if its name was reused" reads $alice "$s/reused/f"
must cp -a "$s/top" "$work/copy"
check_same "a copy has the recorded mode" "$(stat -c %a "$work/copy")" 755
must chmod 755 "$m/top"
check "opening the directory opens the snapshot" reads $alice "$s/top/f"

# ---- files ----

must chmod 600 "$m/files/f" "$m/root-file" && must mv "$m/files/f" "$m/files/moved"
must install -m 600 /dev/null "$m/files/edited"
must chmod 711 "$m/files/program"
closes "chmod of a renamed file" $alice "$s/files/f"
closes "chmod of a file in the root" $alice "$s/root-file"
closes "a closed file of the same name" $alice "$s/files/edited"
check_errno EACCES "the attributes of a closed file" as $alice getfattr -n user.note "$s/files/f"
check "their neighbour is read" reads $alice "$s/files/kept"
check "a program of mode 711 runs" as $alice "$s/files/program"

# ---- mounts of one directory ----

mount_start prefix prefix=inner,allow_other && mount_start owner volume=files,allow_other || exit 1
closes "on a mount with a prefix, chmod" $alice "$work/prefix/.snapshots/one/dir/f"
closes "on a volume's mount, chmod" $alice "$work/owner/.snapshots/one/f"
check "a volume's open file is read" reads $alice "$work/owner/.snapshots/one/kept"

mount_start shown snapshot=volume@own,allow_other || exit 1
check "a mounted snapshot is read" reads $alice "$work/shown/f"
must chmod 700 "$m/volume"
closes "on a mounted snapshot, chmod of the volume" $alice "$work/shown/f"
must chmod 755 "$m/volume" && must setfattr -n trusted.rgkv.private -v 1 "$m/volume"
mkdir "$work/open" && install -d -m 700 "$work/closed"
if said=$("$rgkvfs" "$controllers" "$work/open" -o snapshot=volume@own,allow_other 2>&1); then umount "$work/open"; fi
check "a private volume's snapshot is not mounted for all users" grep -q "volume is private" <<<"$said"
mount_start closed/shown snapshot=volume@own,allow_other || exit 1
in_container() { (cd "$work/closed/shown" && reads $alice f); }
check "inside a closed directory it serves those whom root lets in" in_container
done_testing

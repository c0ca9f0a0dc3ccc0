#!/bin/bash
# A mount of 0.16.0 that is upgraded in place says which rights it can enforce only after a remount. A creation that the
# old program has buffered joins only a file that its creator could have opened.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.16.0}")
[ -x "$old/rgkvfs" ] || skip "release 0.16.0 is not built in $old"
limit 120
one_group

# advice MOUNT: upgrades the mount, and prints what follows the report of the pause.
advice() { "$rgkvfs" upgrade "$work/$1" | sed -n 's/.*: upgraded from .* ms/>/p'; }

modes=">; it needs a remount to enforce modes and access control lists: unmount it and mount it again"
lists=">; it needs a remount to enforce access control lists: unmount it and mount it again"
while read -r name options wanted; do
    rgkvfs=$old/rgkvfs mount_start "$name" "$options" || exit 1
    check_same "the upgrade of $options" "$(advice "$name")" "$wanted"
    check_same "and a second one" "$(advice "$name")" "$wanted"
    check "the mount still takes files" touch "$work/$name/f"
    mount_stop "$name"
done <<ROWS
own rw $modes
volume volume=db $modes
others allow_other $lists
checked default_permissions $lists
complete allow_other,acl >
ROWS
for options in rw noacl; do
    mount_start new $options || exit 1
    check_same "a new mount with $options needs no remount" "$(advice new)" ">"
    mount_stop new
done

# ---- buffered creations ----

rgkvfs=$old/rgkvfs mount_start shared allow_other || exit 1
mkdir -m 777 "$m/spool"
mkfifo -m 666 "$work/opened" "$work/go"
as 4001 sh -c 'exec 3>>"$0/log" 4>>"$0/secret"; echo >"$1/opened"; read -r _ <"$1/go"; echo job >&3; echo job >&4' \
    "$work/shared/spool" "$work" 2>/dev/null &
job=$!
read -r _ <"$work/opened"
must "$rgkvfs" upgrade "$work/shared"
install -m 666 /dev/null "$m/spool/log"
install -m 600 /dev/null "$m/spool/secret"
echo >"$work/go"
check_fails "the job's second write fails" wait $job
check_same "it shares the open file, and not the private one" "$(cat "$m/spool/log"):$(cat "$m/spool/secret")" job:
done_testing

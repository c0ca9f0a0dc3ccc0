#!/bin/bash
# Modes and access control lists count on a mount that has no options for them.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
has setfacl "access control lists" || done_testing
cluster_start 1 1 16
mount_start a allow_other && join_all 101 || exit 1
m=$work/a
owner=4000 guest=4001 member=4002 staff=100

# ---- root without its capabilities, on mounts without allow_other ----

powerless() { setpriv --bounding-set -all --inh-caps -all "$@"; }
mkdir "$m/files"
for kind in prefix=files volume=disk prefix=files,noacl; do
    mount_start own $kind || exit 1
    install -d -o $owner -m 700 "$work/own/closed"
    install -o $owner -m 600 /dev/null "$work/own/closed/file"
    install -o $owner -m 600 /dev/null "$work/own/file"
    check_errno EACCES "$kind: root without capabilities cannot read a private file" powerless cat "$work/own/file"
    check_errno EACCES "$kind: or remove one from a closed directory" powerless rm "$work/own/closed/file"
    check_errno EPERM "$kind: or change its mode" powerless chmod 666 "$work/own/file"
    check "$kind: root with its capabilities can" rm "$work/own/file" "$work/own/closed/file"
    mount_stop own
done

# ---- copies keep their ACL ----

in_group() { setpriv --reuid $member --regid $staff --clear-groups "$@"; }

# keeps_list WHAT FILE: the file is open to the guest and closed to its group, as the original is.
keeps_list() {
    check_same "$1: the guest still reads the file" "$(as $guest cat "$2")" salaries
    check_errno EACCES "$1: and its group does not" in_group cat "$2"
}

install -m 600 -g $staff /dev/null "$work/pay" && echo salaries >"$work/pay"
setfacl -m u:$guest:rw "$work/pay" || skip "the temporary directory has no access control lists"
mkdir "$m/office"
must mv "$work/pay" "$m/office/"
keeps_list "mv into the mount" "$m/office/pay"
must mkdir "$m/.snapshots/before"
must rm -r "$m/office"
must cp -a "$m/.snapshots/before/office" "$m/"
keeps_list "cp -a from a snapshot" "$m/office/pay"

setfacl -m d:u:$guest:r "$m/office"
echo salaries >"$m/office/closed" && setfacl -b "$m/office/closed" && chmod 640 "$m/office/closed"
must sed -i s/salaries/wages/ "$m/office/closed"
check_errno EACCES "sed -i does not give a file the default ACL of its directory" as $guest cat "$m/office/closed"
done_testing

#!/bin/bash
# The manual's examples that admit users to files, or keep them out: groups, access control lists, private directories
# and volumes, and snapshots.
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1
limit 120
has setfacl "the examples" && has setfattr "the examples" || exit 77
PATH=$PATH:/usr/sbin
mount -t tmpfs tmpfs /var/log || die "no tmpfs" # useradd writes there.
sed -i -E '/^(anna|family):|^[^:]*:x:200[01]:/d' /etc/{passwd,shadow,group,gshadow}
new_cluster allow_other

as() { setpriv --reuid "$1" --regid "$(id -g "$1")" --init-groups "${@:2}"; } # USER COMMAND…
is_closed() { check_errno EACCES "$1" as nobody cat "$2"; }                   # WHAT FILE
is_open() { check_same "$1" "$(as nobody cat "$2")" text; }

check "a group gets a directory" types acl/users-groups
check_same "the user has the fixed numbers" "$(id -u anna) $(getent group family)" "2001 family:x:2000:anna"
check "the user creates a file there" as anna touch /mnt/kv/family/list
check_same "which belongs to the group" "$(stat -c %u:%g /mnt/kv/family/list)" 2001:2000
check_errno EACCES "other users create none" as nobody touch /mnt/kv/family/other

check "a directory gets a list" types acl/access-control-lists
check_same "getfacl shows the entries" "$(getfacl -p /mnt/kv/reports | grep www-data | xargs)" \
    "user:www-data:rwx default:user:www-data:rwx"
check "www-data works in it" as www-data mkdir /mnt/kv/reports/own
echo text >/mnt/kv/reports/later
check "and in a file that root has created later" as www-data sh -c 'echo more >>/mnt/kv/reports/later'
is_closed "other users stay out" /mnt/kv/reports/later

# The last two lines are alternatives.
must types_line acl/private-directories mkdir
echo text >/mnt/kv/payroll/file
is_open "a new directory is open" /mnt/kv/payroll/file
check "it becomes private" types_line acl/private-directories "# private"
is_closed "a user cannot enter it" /mnt/kv/payroll/file
check "but sees its name" grep -qx payroll <(as nobody ls /mnt/kv)
check "it is opened again" types_line acl/private-directories "# open again"
is_open "the user reads its file" /mnt/kv/payroll/file

for name in photos db; do rgkvfs volume create $name private=false && echo text >/mnt/kv/$name/file || exit 1; done
is_open "a volume is open" /mnt/kv/db/file
check "all volumes become private, and one is opened" types volumes-spec/private-volumes
is_closed "the other one is private" /mnt/kv/db/file
is_open "that one is open" /mnt/kv/photos/file

mkdir /mnt/kv/mail && echo text >/mnt/kv/mail/file && mkdir /mnt/kv/.snapshots/monday || die "no snapshot"
is_open "a user reads a snapshot" /mnt/kv/.snapshots/monday/mail/file
check "the live directory is restricted" types snapshots-spec/who-may-read
sleep 1 # The page allows this time.
is_closed "so is its snapshot" /mnt/kv/.snapshots/monday/mail/file
check_same "which shows the recorded mode" "$(stat -c %a /mnt/kv/.snapshots/monday/mail)" 755
umount /mnt/kv
done_testing

# A cluster with each kind of mount, for the tests of access control lists. Bash.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
limit 180
mkdir -m 755 "$work/local"
has setfacl "access control lists" && has setcap "file capabilities" && has rsync "copies" || done_testing
setfacl -m u:1:r "$work/local" && setfacl -b "$work/local" || skip "the temporary directory has no access control lists"
hold_timers
one_group
mkdir "$m/shared" "$m/private"
mount_start plain noacl,allow_other || exit 1
mount_start lists allow_other || exit 1
mount_start second allow_other || exit 1
mount_start prefix allow_other,prefix=shared,cache=kernel,commit=close || exit 1
mount_start own || exit 1
volume_start volume db allow_other,private=false
volume_start own-volume private private=false

# run PATTERN A MOUNT_OF_A B: B is A on a mount with lists. The cases also get it on a mount without.
run() {
    CASES=$1 RGKVFS=$rgkvfs check "$1 in $2" \
        cases "$work/$2" "$work/second/$4" "$work/plain/$4" "$work/local" "$work/$3" \
        <"$top_srcdir/tests/system/shared/acl.py"
}

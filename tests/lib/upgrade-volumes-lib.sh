# The last steps of an upgrade with the busy volume db, and the volume v with large files. Bash, after
# busy-volumes-lib.sh and extents-lib.sh.

# Upgrades the mounts of both volumes in place, then ends the work on db and releases it.
upgrade_volume_mounts() {
    local name
    for name in db v; do
        check "the mount of $name is upgraded in place" wait_until 30 "$rgkvfs" upgrade "$work/$name"
        check_same "it runs the new release" "$(cat "$work/$name/.ctrl/version")" "$(cat "$work/b/.ctrl/version")"
    done
    check_work all-upgraded
    : >"$work/stop"
    check "no call on db has failed" wait "${busy_pid[db]}"
    check "db is released" "$rgkvfs" umount "$work/db"
}

# Compares both volumes with their twins, through the old mount `a` and the new mount `b`.
check_upgraded_volumes() {
    local mount
    check "the owner reads the large files" diff -r -x filler "$twin" "$v"
    for mount in a b; do
        check "the mount $mount reads all changes of db" diff -r "$work/twin-db" "$work/$mount/db"
        check "the mount $mount reads the large files" diff -r -x filler "$twin" "$work/$mount/v"
        check "the mount $mount calls the cluster sound" wait_until 60 "$rgkvfs" check "$work/$mount"
    done
    check "the replicas agree" copies_agree
}

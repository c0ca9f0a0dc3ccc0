# The checks of locks in a rolling upgrade. The mount `a` is of the old release, and `b` is new. Bash; after lib.sh.
#
#     check_locks_before_format     while a node is old; mounts the new `c`
#     check_locks_after_format N    N mounts of the old release are connected

declare -A holder_pid

# hold MOUNT/PATH: a process holds an exclusive flock on the file until `release`.
hold() {
    rm -f "$work/held"
    (exec 9>>"$work/$1" && flock -w 20 9 && : >"$work/held" && exec sleep infinity) &
    holder_pid[$1]=$!
    mount_pids+=($!)
    wait_until 20 test -e "$work/held" || die "$1 cannot be locked"
}
release() {
    kill "${holder_pid[$1]}"
    wait "${holder_pid[$1]}"
}
can_lock() { flock -n "$work/$1" true; }
is_refused() {
    flock -n -E 9 "$work/$1" true
    [ $? = 9 ]
}
# Unlike mv, this does not copy after EXDEV.
rename() { python3 -c 'import os, sys; os.rename(*sys.argv[1:])' "$work/$1" "$work/$2"; }
# names_mounts N REASON
names_mounts() { [ "$(grep -c "^  [0-9.]*\(, key .*\)\?: it.*$2" "$work/b/.ctrl/details")" = "$1" ]; }
lists_old_mounts() { [ "$(grep -cE '^  - +[0-9.]+ +< 0.8.0 .* locks=local' "$work/b/.ctrl/details")" = "$1" ]; }
has_early_locks() { grep -q "^why the locks on 1 file hold only on this mount" "$work/b/.ctrl/health"; }
has_no_early_locks() { no_match -q "^why the locks" "$work/b/.ctrl/health"; }

check_locks_before_format() {
    mount_start c || exit 1
    mkdir "$work/b/locks"
    hold b/locks/early
    check "before the format, a new mount excludes its own programs" is_refused b/locks/early
    check "but not those of another new mount" can_lock c/locks/early
    check "and it says so" grep -q "locks hold only on this mount until" "$work/b/.ctrl/error"
}

check_old_mount_renames_claimed_files() {
    local other
    for other in other{1..20}; do
        mkdir "$work/b/$other"
        [ "$(shard_of "$work/b/$other")" = "$(shard_of "$work/b/locks")" ] || break
    done
    check "two directories are in different shards" test "$(shard_of "$work/b/$other")" != "$(shard_of "$work/b/locks")"
    hold b/locks/moved
    check "the old mount renames a locked file in its directory" rename a/locks/moved a/locks/renamed
    check "the lock follows the file" is_refused c/locks/renamed
    check_errno EXDEV "the old mount renames it to another shard" rename a/locks/renamed "a/$other/renamed"
    release b/locks/moved
    check "a new mount has locked and unlocked the file" wait_until 20 can_lock b/locks/renamed
    check "the old mount renames it to another shard then" rename a/locks/renamed "a/$other/renamed"
    hold "c/$other/renamed"
    check "it can be locked there" is_refused "b/$other/renamed"
    check "the old mount removes a locked file" rm "$work/a/$other/renamed"
    release "c/$other/renamed"
}

check_locks_after_format() {
    check "status names the old mounts, and no other client" wait_until 20 names_mounts "$1" "older than 0.8.0"
    check "and lists them among the mounts" wait_until 40 lists_old_mounts "$1"
    check "a lock from before the format still excludes its own mount" is_refused b/locks/early
    check "that mount's health says so" has_early_locks
    release b/locks/early
    check "until the lock is released" wait_until 20 has_no_early_locks
    hold b/locks/early
    check "the same mounts now lock across machines" is_refused c/locks/early
    check "the old mount locks locally" can_lock a/locks/early
    check "and writes the locked file" cp "$0" "$work/a/locks/early"
    release b/locks/early
    hold a/locks/early
    check "the old mount excludes its own programs" is_refused a/locks/early
    check "but not those of a new mount" wait_until 20 can_lock b/locks/early
    release a/locks/early
    check_old_mount_renames_claimed_files

    check "status names no new mount" names_mounts "$1" ""
    mount_start local locks=local || exit 1
    check "status names a mount with locks=local" wait_until 20 names_mounts 1 locks=local
    mount_stop local
    check "and forgets it after its unmount" wait_until 20 names_mounts 0 locks=local
}

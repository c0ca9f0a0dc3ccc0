#!/bin/bash
# Which backup a restore takes: never one that has failed, and one without a manifest only if the user names it. It runs
# with borg, which keeps what a failed run has read. RGKVFS_FULL=1 adds restic, whose keys take seconds.
. "${top_srcdir:-.}/tests/lib/restore-lib.sh" || exit 1
limit 300
has borg "its backups" && has strace "an interrupted rollback" || exit 77

fill() { for i in {1..40}; do echo "$1" >"$m/db/$i"; done; }
files_with() { grep -lsx "$1" "$m"/db/* | wc -l; }
interrupt_rollback() {
    # shellcheck disable=SC2094 # strace only compares the path
    { ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 strace -o "$work/trace" -P "$work/marked" -e trace=write \
        -e inject=write:signal=KILL:when=1 "$rgkvfs" volume rollback db@old "$m" >"$work/marked" 2>&1; } 2>/dev/null
    evict_all
    volume list db && printed "does not start" || die "the rollback is not interrupted"
}

# passes_over_failed_backup TOOL
passes_over_failed_backup() {
    new_cluster
    use_tool "$1"
    volume create db && fill old && volume snapshot db@old && fill new && backs_up || die "no backup"
    interrupt_rollback
    check_fails "$1: the next backup fails" backs_up
    check "$1: a volume with an unfinished rollback is restored" restores db
    check_same "$1: from the good backup" "$(files_with new)" 40
    check "$1: and starts" volume snapshot db@usable
    check "$1: the backups are listed" restores --list
    failed=$(awk 'END { print $1 }' "$work/out")
    fill later
    check_status 1 "$1: the failed backup is refused by name, too" restore --from "$failed" --all
    check_same "$1: which changes nothing" "$(files_with later)$(hidden)" 40
}

passes_over_failed_backup borg
[ -z "${RGKVFS_FULL:-}" ] || ! has restic "its backups" || passes_over_failed_backup restic

# ---- an incomplete backup ----

use_tool tar
echo "RGKVFS_BACKUP_COMMAND='tar --numeric-owner --xattrs --exclude=./db/1 -cf $repository .'" >>"$settings"
backs_up >/dev/null
fill newest
check_status 1 "a backup that lacks a file is not chosen" restore db
check "nor taken by its name" refuses --incomplete --from "$repository" db
check "but with --incomplete" restores --from "$repository" --incomplete db
check_same "which gives what it has" "$(files_with later) $(files_with newest)" "39 0"

# ---- backups as release 0.16.0 has made them ----

use_tool tar
volume set db size=20M snapshots=off && volume create open private=false && mkdir "$m/plain" || die "no volumes"
echo old | tee "$m"/{open/file,note} >/dev/null
describe db open plain note >"$work/all"
tar=(tar --numeric-owner --hard-dereference --exclude=./.rgkvfs-manifest -Scz)
must logged "$rgkvfs" backup "$m" -- "${tar[@]}" --xattrs -f "$repository" .
must logged "$rgkvfs" backup "$m" -- "${tar[@]}" -f "$work/bare.tar.gz" .
new_cluster
check_status 1 "a backup without a manifest is not chosen" restore --all
check_same "and nothing is left" "$(ls -A "$m")" ""
sed -i 's/$/\r/' "$settings"
check "it is restored by its name, with CRLF in the settings" restores --from "$repository" --all
check "exactly" is_as all db open plain note
check_same "with the settings in its attributes" "$(settings_of db), $(settings_of open)" \
    "20971520 1 off, none none none"
check "and a volume can be removed" volume remove db
new_cluster
check "a backup without attributes is restored" restores --from "$work/bare.tar.gz" --all
check_same "its volumes are private, and plain directories are not" "$(settings_of db), $(settings_of plain)" \
    "none 1 none, none none none"
done_testing

#!/bin/bash
# A restore beside other users, beside volumes in use, and without space; and the rehearsal.
. "${top_srcdir:-.}/tests/lib/restore-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 240
has strace "a stopped restore" || exit 77
chmod 755 "$work"

# This tar counts its extractions. It loses a file if $work/loses exists, and waits while $work/waits does.
mkdir "$work/bin"
cat >"$work/bin/tar" <<END
#!/bin/bash
[[ " \$* " == *" --directory "* ]] || exec $(command -v tar) "\$@"
echo >>"$work/downloads"
$(command -v tar) "\$@" || exit
[ ! -e "$work/loses" ] || rm /run/rgkvfs/workspace/root/db/file
touch "$work/extracted"
while [ -e "$work/waits" ]; do sleep 0.05; done
END
chmod +x "$work/bin/tar"
PATH=$work/bin:$PATH
downloads() { wc -l <"$work/downloads"; }
as_user() { setpriv --reuid 7 --regid 7 --clear-groups "$@"; }
# pause ARGUMENT…: starts a restore, and waits until it has extracted the files. go_on lets it finish.
pause() {
    rm -f "$work/extracted" && touch "$work/waits"
    "$rgkvfs" restore --config "$settings" "$@" >"$work/paused" 2>&1 &
    paused=$!
    echo $paused >>"$work/pids"
    wait_until 60 test -e "$work/extracted" || die "the restore does not extract: $(cat "$work/paused")"
}
go_on() { rm "$work/waits" && wait $paused; }
is_unchanged() { is_as later db web && same "$(hidden)" ""; }
status_has() { "$rgkvfs" status "$m" | grep -qE "$1"; }

mkdir "$work/node1" && mount -t tmpfs -o size=600M tmpfs "$work/node1" || die "no tmpfs"
before_cleanup() { umount -l "$work/node1"; }
with_dictated_space cluster_start 1
mount_start a acl,allow_other && join_all 101 || exit 1
use_tool tar
volume create db && mkdir "$m/web" || die "no volume"
echo old | tee "$m"/{db,web}/file >/dev/null
head -c 20M /dev/urandom >"$m/db/large"
describe db web >"$work/backup"
must backs_up
change() { echo new | tee "$m"/{db,web}/file >/dev/null && describe db web >"$work/later" && : >"$work/downloads"; }
change

# ---- the command line ----

for words in "" "db --all" "db web" "../db" "/elsewhere/db" "--resume db" "--incomplete db" "--overwrite db/file" \
    "--check --overwrite" "--from" "--al"; do
    # shellcheck disable=SC2086 # several words
    check_status 3 "\"$words\" is wrong usage" restore $words
done
check "a name that the backup lacks is refused" refuses missing missing
check_status 1 "so is a deeper one" restore db/missing
check "there is nothing to resume" refuses "there is no unfinished restore" --resume
mv "$m/web" "$m/aside"
check "a path whose directory is missing is refused" refuses "create it" web/file
touch "$m/web"
check "a file does not give way to a directory" refuses "rename or remove it" --all
rm "$m/web" && mv "$m/aside" "$m/web"
touch "$work/loses"
check_status 1 "a download that differs from the manifest is refused" restore --all
rm "$work/loses"
check "none of these changes a file" is_unchanged

# ---- in use ----

change
volume_on alpha web web
check "a mounted volume is refused" refuses "is in use" --all
check_same "before the download" "$(downloads)" 0
check_fails "no rehearsal is recorded yet" status_has "restore checked"
check "a rehearsal works beside it" restores --check
check "and is recorded" wait_until 20 status_has "restore checked"
mount_stop web
check "neither changes a file" is_unchanged
touch "$work/loses"
check_status 1 "a rehearsal notices a missing file" restore --check
rm "$work/loses"
pause --check
{ kill -KILL $paused && wait $paused; } 2>/dev/null
rm "$work/waits" && evict_all
check "the files of a killed rehearsal are deleted" refuses "interrupted rehearsal" --undo
check "all of them" is_unchanged

pause --all
check "a second restore is refused" refuses "another restore is running" db
check_same "the download is in the cluster" "$(cat "$m"/.staging-*/file | xargs)" "old old"
for name in $(hidden); do check_errno EACCES "no other user enters the download" as_user ls "$m/$name/"; done
check "no old file has changed yet" is_as later db web
volume_on alpha web web
check_status 1 "a volume that was mounted during the download is refused" go_on
mount_stop web
check "before any directory has changed" is_as later db web
: >"$work/downloads"
check "the restore goes on" restores --resume
check_same "without another download" "$(downloads)" 0
check "to the end" is_as backup db web

change
pause db
kill -TERM $paused
check_status 1 "a signal ends the download" wait $paused
rm "$work/waits"
check "and leaves nothing" is_unchanged

check "a restore is killed under its marker" killed_at write 3 web
check_errno EACCES "no other user enters half a directory" as_user ls "$m/web/"
check "status says how to go on" wait_until 30 status_has "rgkvfs restore --resume"
check "which works" restores --resume
check_same "and opens the directory again" "$(as_user cat "$m/web/file")" old

# ---- no space ----

has_less_than() { [ "$(df -BM --output=avail "$m" | tr -dc 0-9)" -lt "$1" ]; } # MIB
change
undos() { "$rgkvfs" volume list db "$m" | grep -c undo-; }
before=$(undos)
check "with space, --overwrite deletes nothing first" restores --overwrite db
check_same "and takes an undo snapshot" "$(undos)" $((before + 1))
change
dictate_free 76 "$work/node1"
wait_until 60 has_less_than 20 || die "the disk does not fill"
check "a restore that does not fit is refused" refuses "add --overwrite" db
check_same "before the download" "$(downloads)" 0
check "and changes nothing" is_unchanged
pause --overwrite db
check_same "--overwrite deletes the old files first" "$(ls -A "$m/db")" ""
check "the empty volume does not start" exits 32 "restore is unfinished" \
    "$rgkvfs" "$controllers" "$work/web" -o volume=db
restore_free "$work/node1"
check "the restore succeeds" go_on
check_same "with the files of the backup" "$(cat "$m/db/file") $(stat -c %s "$m/db/large")" "old 20971520"
check_same "and without an undo snapshot" "$(undos)" $((before + 1))
done_testing

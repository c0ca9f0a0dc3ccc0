#!/bin/bash
# A restore and the cluster's root: its mode, its locked and newer files, and a half restored volume that is renamed.
. "${top_srcdir:-.}/tests/lib/restore-lib.sh" || exit 1
limit 300
has strace "the kills" || exit 77

rights() { stat -c '%a %u:%g' "$m"; }
has_rights() { [ "$(rights)" = "$1" ]; } # A mount sees another mount's change of the root after a moment.
files() { find "$m" -maxdepth 1 -type f -printf '%f\n' | sort | xargs; }
# killed_after TEXT: kills a restore of all files when it is about to print the line after the one with that text.
killed_after() {
    local n
    for n in $(seq 20); do
        killed_at write "$n" --all || break
        ! grep -qF "$1" "$work/out" || return 0
        restores --undo >/dev/null
    done
    die "the restore does not print $1"
}

new_cluster
use_tool tar
volume create db size=1M || die "no volume"
echo old | tee "$m"/{db/file,a.db} >/dev/null
chown 0:55 "$m" && chmod 750 "$m"
must backs_up

new_cluster
check "all files are restored into a new cluster" restores --all
check "the root has its owner and mode" wait_until 20 has_rights "750 0:55"

chown 0:0 "$m" && chmod 711 "$m"
echo new | tee "$m"/{db/file,a.db,a.db-wal} >/dev/null
check_status 1 "a locked file of the root is refused" flock -s "$m/a.db" "$rgkvfs" restore --config "$settings" --all
check_status 1 "so is the second one" flock "$m/a.db-wal" "$rgkvfs" restore --config "$settings" --resume
check "the tests for locks leave no lock behind" flock -n "$m/a.db" true
check_same "and nothing has changed" "$(rights) $(cat "$m"/{db/file,a.db} | xargs)" "711 0:0 new new"
must restores --undo

killed_after "files of the cluster's root in place"
check_same "a newer file of the root is removed" "$(files)" a.db
check "an undo succeeds" restores --undo
check_same "and brings that file back" "$(files) $(cat "$m"/a.db* | xargs)" "a.db a.db-wal new new"
check "with the root's owner and mode" wait_until 20 has_rights "711 0:0"

for ((n = 1; n < 20; n++)); do
    killed_at rename $n db || die "no kill meets the marker"
    ! "$rgkvfs" volume list db "$m" | grep -q "rgkvfs restore --resume" || break
    restores --undo >/dev/null
done
must volume rename db other
for way in undo resume; do
    check "--$way refuses a half restored volume that was renamed" refuses "is now called other" --$way
done
must volume rename other db
check "the advice works" restores --undo
check_same "the volume is as before" "$(cat "$m/db/file")" new

volume set db size=50M && head -c 3M /dev/zero | tr '\0' x >"$m/db/large" || die "no large file"
check "a restore lowers the limit" restores db
undo=$(sed -n "s|.*to undo: ||; T; s|rgkvfs |$rgkvfs |g; s| &&| $m \&\&|; s|\$| $m|p" "$work/out")
check "the printed undo works" logged sh -c "$undo"
check_same "and raises the limit again" "$(attribute db user.rgkv.max) $(stat -c %s "$m/db/large")" "52428800 3145728"
done_testing

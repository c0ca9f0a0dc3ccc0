#!/bin/bash
# Kills a restore before each save of its journal, and then resumes or undoes it. The short form alternates between
# the two; RGKVFS_FULL=1 tries both after each kill, and also kills at each line of output.
. "${top_srcdir:-.}/tests/lib/restore-lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
limit 900
has strace "the kills" || exit 77

# state: prints the files and the settings of all names that the restore concerns.
state() {
    local name
    for name in db fresh note added; do
        [ ! -e "$m/$name" ] || describe "$name"
    done
    settings_of db
    ls "$m/.volumes"
}
is_in() { state | diff "$work/$1" -; }
is_marked() { "$rgkvfs" volume list db "$m" | grep -q "rgkvfs restore --resume"; }
# change: leads from the state of the backup to the later one.
change() {
    rm -rf "$m"/{fresh,.volumes/fresh,added,db/1} && echo new | tee "$m"/{db/2,db/later,note} >/dev/null &&
        touch -d 2020-01-01 "$m"/{db/2,db/later,note} && volume set db size=30M private=false || die "no changes"
}
# gets_out WAY: a kill before the plan or after its deletion leaves nothing to resume or undo.
gets_out() {
    logged run_example_line restore/interrupted-restore "--$1" "s,\$, --config $settings," >/dev/null ||
        printed "there is no unfinished restore"
}

# kills CALL N WAY: returns 1 if the restore has ended before that call.
kills() {
    local what="$1 $2, $3" wanted=later
    killed_at "$1" "$2" --all || return 1
    if is_marked; then
        marked=$((marked + 1))
        check "$what: half a volume does not start" exits 32 "restore is unfinished" \
            "$rgkvfs" "$controllers" "$work/mount" -o volume=db
        check "$what: another restore is refused" refuses "must be finished or undone" db
    else
        check "$what: the volume is whole" \
            grep -qxE 'old old|new new' <<<"$(cat "$m"/db/{1,2,later} 2>/dev/null | xargs)"
    fi
    check "$what: it succeeds" gets_out "$3"
    [ "$3" = undo ] || grep -q "there is no unfinished restore" "$work/out" || wanted=backup
    check "$what: the state is the $wanted one" is_in $wanted
    check_same "$what: nothing is left" "$(hidden)" ""
    change
}

new_cluster
use_tool tar
mkdir "$work/mount"
volume create db size=20M && volume create fresh || die "no volumes"
echo old | tee "$m"/{db/{1,2},fresh/file,note,added} >/dev/null
state >"$work/backup"
must backs_up
change
state >"$work/later"

marked=0
if [ -n "${RGKVFS_FULL:-}" ]; then
    for call in rename write; do
        for way in resume undo; do
            for ((n = 1; ; n++)); do kills $call $n $way || break; done
            check "$call $n: the restore ends by itself" is_in backup
            change
        done
    done
else
    ways=(resume undo)
    for ((n = 1; ; n++)); do kills rename $n "${ways[n % 2]}" || break; done
    check "the restore ends by itself" is_in backup
    change
fi
check "a kill has met the marker" test $marked -ge 1

# ---- a volume that is used between the kill and the way out ----

killed_when() { # TEXT ARGUMENT…: kills the restore when it is about to print the line after the one with that text.
    local n
    must restores "${@:2}"
    n=$(grep -nF -m 1 "$1" "$work/out" | cut -d : -f 1)
    change
    killed_at write $((n + 1)) "${@:2}" || die "the restore is not killed"
}
killed_when "putting fresh in place" --all
echo written | tee "$m"/{db,fresh}/since >/dev/null
check "a resume succeeds" restores --resume
check_same "and keeps later files in finished directories" "$(cat "$m"/{db,fresh}/since | xargs)" "written written"

rm "$m/db/since"
killed_when "putting fresh in place" --all
echo written >"$m/fresh/since"
check "an undo is killed" killed_at write 1 --undo
check "the restore cannot go on then" refuses "is being undone" --resume
check "the undo goes on" restores --undo
kept=$(sed -n 's/.*its snapshot \(.*\) remains/\1/p' "$work/out")
check "to the end" is_in later
check "a deleted directory has a snapshot" volume clone "fresh@$kept" kept
check_same "with what was written into it" "$(cat "$m/kept/since")" written
done_testing

#!/bin/bash
# Types the recipes of rgkv-backup(7) that back up a cluster, and restores one volume. PostgreSQL is busy on that volume
# during the backup, and must come back consistent, with all that it had committed before.
. "${top_srcdir:-.}/tests/lib/backup-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/postgres-lib.sh" || exit 1
limit 300
has restic "its backup" && has rsync "its backup" || exit 77
data=$work/db/data

volume_start() { volume_on alpha db db allow_other; }
volume_stop() { "$rgkvfs" umount "$work/db" && unset "mounted[db]"; }
# What the directory itself has.
own_attributes() { stat -c '%a %u:%g' "$1" && (cd "$1" && getfattr -d . data && getfacl -n . data data/PG_VERSION); }

without_ids() { sed -E 's/backup [0-9a-f]{8} /backup ID /; s/[0-9]/0/g'; }

# restores TOOL
restores() {
    local tool=$1 before after attributes undo
    load_start
    check "$tool: PostgreSQL is busy" commits_more
    check "$tool: a first backup succeeds" backs_up alpha
    commits_more
    sql "insert into marks values ('before $tool')"
    before=$(commits) attributes=$(own_attributes "$work/db")
    check "$tool: and a second one, of the changes" backs_up bravo
    check "$tool: PostgreSQL is still busy" commits_more
    after=$(commits)
    kill "$load" && wait "$load"
    sql "insert into marks values ('after $tool'); create table later_$tool as select 1"
    server_stop
    setfacl -m u:10:rx,d:u:10:rwx "$work/db"
    touch "$data/later" && chmod 700 "$work/db" && setfattr -x user.made_by "$work/db"
    echo "$tool" >/mnt/kv/docs/note
    volume_stop

    check "$tool: the volume is restored" logged run_console restore/restore-one-volume
    [ "$tool" != restic ] || check_same "the command prints the manual's lines" \
        "$(grep -E '^(using|db is) ' "$work/typed" | without_ids)" \
        "$(console_output restore/restore-one-volume | without_ids)"
    undo=$(sed -n 's/.*rgkvfs volume rollback \([^ ]*\).*/\1/p' "$work/typed")
    check "$tool: the state before that is kept" logged rgkvfs volume remove "$undo" /mnt/kv
    check_same "$tool: other directories stay as they are" "$(cat /mnt/kv/docs/note)" "$tool"
    volume_start
    check_same "$tool: the directory has its attributes" "$(own_attributes "$work/db")" "$attributes"
    check "$tool: and no later file" test ! -e "$data/later"
    server_start
    check_same "$tool: the last commit before the backup is there, and none after it" \
        "$(sql "select * from marks where mark like '% $tool'")" "before $tool"
    check "$tool: so are all earlier transactions" has_commits "$before"
    check_fails "$tool: but not the latest" has_commits "$after"
    check_same "$tool: each is whole" "$(balances)" 1
    check "$tool: tables and indexes are sound" pg_amcheck --install-missing --heapallindexed
    echo "$tool: $before transactions before the backup, $(commits) in it, $after after it"
}

new_cluster
mkdir /mnt/kv/docs && echo old >/mnt/kv/docs/note
# A renamed directory is stored in another way, and must keep its attributes in the backup, too.
install -d -o 7 -g 8 -m 751 /mnt/kv/aside && setfattr -n user.made_by -v test /mnt/kv/aside
mv /mnt/kv/aside /mnt/kv/db
volume_start
setfattr -n user.rgkv.max -v 20G /mnt/kv/db
install -d -o nobody -m 700 "$data" && setfattr -n user.note -v kept "$data"
as_nobody initdb --data-checksums --wal-segsize=1 --no-locale -A trust -U test "$data" >/dev/null || die "initdb fails"
setfacl -m u:9:rx,d:u:9:r "$work/db" && setfacl -m u:9:r "$data/PG_VERSION" || die "no lists"
server_start
pgbench -iq 2>/dev/null && sql "create table marks (mark text)" || die "pgbench makes no tables"

check "restic gets its settings" types backup/with-restic-1
check "and its repository" types backup/with-restic-2
restores restic
check "rsync gets its settings" types backup/with-rsync
restores rsync
server_stop
done_testing

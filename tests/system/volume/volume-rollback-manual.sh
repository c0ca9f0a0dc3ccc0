#!/bin/bash
# Types the recipes of rgkv-snapshots(7) and rgkv-import(7). PostgreSQL is busy during the snapshot, and must start from
# a clone of it and after a rollback to it. A function stands in for docker.
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/postgres-lib.sh" || exit 1
limit 300
mount -t tmpfs tmpfs /var/lib || die "no tmpfs"
top_srcdir=$(realpath "$top_srcdir")
export work

docker() {
    case $1 in
    stop) env -C / setpriv --reuid nobody pg_ctl -s -D "$work/$2/data" stop && rgkvfs umount "$work/$2" ;;
    run) ! setpriv --reuid nobody test -e "${4%:*}" && # No user of the host reaches the snapshot.
        unshare --mount sh -c 'mount --bind "$0" /var/backups && ls /var/backups' "${4%:*}" ;;
    esac
}
export -f docker
starts() {
    data=$work/$1/data
    volume_on alpha "$1" "$1" allow_other,nocreate
    server_start
    check "$1 has all transactions before the snapshot" has_commits "$before"
    check_fails "$1 lacks the later ones" has_commits "$after"
    check_same "each transaction in $1 is whole" "$(balances)" 1
    check_fails "$1 lacks the upgrade" sql "select * from upgraded"
    check "the tables and indexes of $1 are sound" pg_amcheck --install-missing --heapallindexed
    docker stop "$1"
}

new_cluster
cd /mnt/kv || exit 1 # The commands choose this mount.
rgkvfs volume create db size=1G && rgkvfs volume create cam || die "no volumes"
volume_on alpha db db allow_other
data=$work/db/data
install -d -o nobody -m 700 "$data"
as_nobody initdb --data-checksums --wal-segsize=1 --no-locale -A trust -U test "$data" >/dev/null || die "initdb fails"
server_start
pgbench -iq 2>/dev/null || die "pgbench makes no tables"
load_start
check "PostgreSQL is busy" commits_more
before=$(commits)
check "a snapshot is taken" types snapshots/upgrade-went-wrong-1
check "PostgreSQL is still busy" commits_more
check "a clone is made meanwhile" types snapshots/clones
after=$(commits)
kill "$load" && wait "$load"
sql "create table upgraded as select 1; drop table pgbench_tellers" && sql checkpoint || die "no upgrade"
check "the snapshot is mounted" types snapshots/read-snapshot
check_same "and has the files" "$(cat "$work/typed")" data
check "the volume is rolled back" types snapshots/upgrade-went-wrong-2
starts db
starts db-test
check "the snapshot is dropped" types snapshots/upgrade-went-wrong-4
check "and the list has shown the undo" grep -q 'db@undo-' "$work/typed"

check "a volume is left out of schedules" types snapshots/snapshots-one-volume
check_same "by its attribute" "$(getfattr --only-values -n user.rgkv.snapshots cam)" off

mkdir /var/lib/shop && echo goods >/var/lib/shop/stock
check "a directory is imported" types import/import-directory
check_same "with its files" "$(cat shop/stock)" goods
cd / || exit 1
done_testing

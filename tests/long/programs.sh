#!/bin/bash
# Everyday programs on a mount: databases that are killed, backups, servers. Their packages are installed in an overlay
# on the system's files, in namespaces that end with the test.
#
#     tests/long/programs.sh [PROGRAM…]     all of them: only with RGKVFS_FULL=1
#
# SYSTEM=DIR keeps what was installed there for the next time. NODES=3 runs them on so many nodes.
programs="postgresql mariadb restic borg nginx rsyslog redis git snapshot_postgresql snapshot_restic snapshot_borg"
[ $# != 0 ] || [ -n "${RGKVFS_FULL:-}" ] ||
    { echo "SKIP: only in the long form (RGKVFS_FULL=1), for it installs packages"; exit 77; }
if [ -z "${IN_NAMESPACE:-}" ] && [ "$(id -u)" = 0 ]; then
    IN_NAMESPACE=1 exec unshare --mount --pid --fork --kill-child --mount-proc --propagation private bash "$0" "$@"
fi
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 1500

# ---- a system to install in ----

files=${SYSTEM:-$work/files}
root=$work/root
before_cleanup() { umount -lR "$root" 2>/dev/null; }
inside() {
    chroot "$root" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 \
        DEBIAN_FRONTEND=noninteractive "$@"
}
# as USER COMMAND…
as() { local user=$1; shift; inside runuser -u "$user" -- "$@"; }

make_system() {
    mkdir -p "$files/upper" "$files/work" "$root"
    mount -t overlay overlay -o "lowerdir=/,upperdir=$files/upper,workdir=$files/work" "$root" 2>/dev/null ||
        skip "no overlayfs above this system's files"
    mount --rbind /dev "$root/dev" && mount -t proc proc "$root/proc" &&
        mount -t tmpfs tmpfs "$root/run" && mount -t tmpfs -o mode=1777 tmpfs "$root/tmp" ||
        die "the system cannot be made"
    printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d" # no service is started
    chmod 755 "$root/usr/sbin/policy-rc.d"
}

install_all() {
    [ ! -e "$root/.installed" ] || return 0
    mkdir -p "$root/etc/postgresql-common"
    echo "create_main_cluster = false" >"$root/etc/postgresql-common/createcluster.conf"
    inside apt-get update -q && inside apt-get install -q -y --no-install-recommends postgresql postgresql-contrib \
        mariadb-server restic borgbackup nginx-light rsyslog redis-server curl git && : >"$root/.installed"
}

mounted_again() {
    mount_stop root/kv
    mount_start root/kv allow_other
}

# step WHAT COMMAND…: a check that says how long it took.
step() { local begin=$SECONDS; check "$@"; echo "  $1: $((SECONDS - begin)) s"; }

# ---- programs: each has its own folder in /kv, and checks ----

pg() { as postgres "$(cd "$root" && echo usr/lib/postgresql/*/bin)/$1" "${@:2}"; }
pg_start() { pg pg_ctl -D /kv/pg -l /tmp/pg.log -w -t 60 -o "-k /tmp -c listen_addresses=" start >/dev/null; }
pg_says() { pg psql -h /tmp -d bench -Atc "$1"; }
kill_postgres() { pkill -KILL -u "$(inside id -u postgres)"; wait_until 20 no_postgres; }
no_postgres() { ! pgrep -u "$(inside id -u postgres)"; }
balance="select (select sum(abalance) from pgbench_accounts) = (select sum(bbalance) from pgbench_branches)"

test_postgresql() {
    local lister
    install -d -o "$(inside id -u postgres)" "$mnt/pg"
    step "initdb" pg initdb -D /kv/pg >/dev/null
    step "PostgreSQL starts" pg_start
    step "createdb" pg createdb -h /tmp bench
    step "pgbench -i" pg pgbench -h /tmp -i -q -s 2 bench 2>/dev/null
    while :; do ls -lR "$mnt/pg" >/dev/null 2>&1; done &
    lister=$!
    step "pgbench, while its directory is listed" pg pgbench -h /tmp -c 4 -T 10 bench >"$work/pgbench" 2>&1
    grep -E '^(tps|number of transactions actually)' "$work/pgbench"
    check "no error in its log" no_match -E 'ERROR|FATAL|PANIC' "$root/tmp/pg.log"
    pg pgbench -h /tmp -c 4 -T 20 bench >/dev/null 2>&1 &
    sleep 3
    step "killed" kill_postgres
    wait $!
    step "it starts again" pg_start
    kill $lister
    check_same "and every transaction is there as a whole" "$(pg_says "$balance")" t
    step "pg_amcheck" pg pg_amcheck -h /tmp --install-missing --heapallindexed bench
    step "it stops" pg pg_ctl -D /kv/pg -w stop >/dev/null
}

maria() { inside mariadb -S /tmp/maria.sock "$@"; }
maria_start() {
    inside mariadbd --no-defaults --user=mysql --datadir=/kv/maria --socket=/tmp/maria.sock --skip-networking \
        --pid-file=/tmp/maria.pid >>"$work/maria.log" 2>&1 &
    wait_until 60 maria -e "select 1"
}
maria_transfers() {
    local i
    for i in {1..500}; do
        echo "start transaction; update t set v = v - $i where id = $((i % 50 + 1));" \
            "update t set v = v + $i where id = $((i * 7 % 50 + 1)); commit;"
    done | maria bench
}

test_mariadb() {
    local writers=() i
    install -d -o "$(inside id -u mysql)" "$mnt/maria"
    step "mariadb-install-db" inside mariadb-install-db --no-defaults --user=mysql --datadir=/kv/maria \
        --skip-test-db >"$work/maria.install" 2>&1
    step "MariaDB starts" maria_start
    maria -e "create database bench; create table bench.t (id int primary key, v int, index (v)) engine=innodb"
    for i in {1..50}; do echo "insert into t values ($i, 1000);"; done | maria bench
    for i in {1..4}; do maria_transfers >/dev/null 2>&1 & writers+=($!); done
    wait "${writers[@]}"
    for i in {1..4}; do maria_transfers >/dev/null 2>&1 & writers+=($!); done
    sleep 1
    kill -KILL "$(cat "$root/tmp/maria.pid")"
    wait "${writers[@]}"
    step "it starts again" maria_start
    check_same "and every transaction is there as a whole" "$(maria -N bench -e 'select sum(v) from t')" 50000
    check_same "mariadb-check" "$(inside mariadb-check -S /tmp/maria.sock --extended bench | awk '{ print $NF }')" OK
    step "it stops" inside mariadb-admin -S /tmp/maria.sock shutdown
}

# Both the source and the repository of a backup are on the mount.
make_source() {
    [ ! -d "$mnt/source" ] || return 0
    mkdir "$mnt/source"
    cp -r /usr/share/doc/[a-d]* "$mnt/source/" 2>/dev/null
    head -c 20000000 /dev/urandom >"$mnt/source/large"
    sleep 0.1
    echo x >"$mnt/source/newest"
}
same_files() { diff -r --no-dereference "$@"; }

test_restic() {
    make_source
    restic() { inside env RESTIC_PASSWORD=x XDG_CACHE_HOME=/tmp restic -r /kv/restic "$@"; }
    step "restic init" restic init >/dev/null
    step "restic backup" restic backup -q /kv/source
    mounted_again
    check_same "after a remount no file is read again" \
        "$(restic backup -vv /kv/source | grep -E '^(new|modified) +[^,]*[^/],')" ""
    step "restic check --read-data" restic check -q --read-data
    step "restic restore" restic restore -q latest --target /kv/restored
    step "all is as it was" same_files "$mnt/source" "$mnt/restored/kv/source"
}

test_borg() {
    local again
    make_source
    borg() { inside env BORG_BASE_DIR=/tmp/borg BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes borg "$@"; }
    step "borg init" borg init -e none /kv/borg
    step "borg create" borg create /kv/borg::one /kv/source
    mounted_again
    again=$(borg create --list --filter AM /kv/borg::two /kv/source 2>&1)
    check_same "after a remount no file is read again, but the newest, which borg never trusts" \
        "$again" "A /kv/source/newest"
    step "borg check" borg check --verify-data /kv/borg
    mkdir "$mnt/extracted"
    step "borg extract" inside sh -c 'cd /kv/extracted &&
        BORG_BASE_DIR=/tmp/borg BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes borg extract /kv/borg::two'
    step "all is as it was" same_files "$mnt/source" "$mnt/extracted/kv/source"
}

# A page repeats one letter, so a mixture of two versions shows.
page() { head -c "$2" /dev/zero | tr '\0' "$1"; }
test_nginx() {
    local end pages=0 bad=0 got i=0 writer
    mkdir "$mnt/www"
    page a 300000 >"$mnt/www/page"
    cat >"$root/tmp/nginx.conf" <<'CONF'
pid /tmp/nginx.pid; error_log /tmp/nginx.log; events {}
http { sendfile on; tcp_nopush on; open_file_cache max=100 inactive=1s; open_file_cache_valid 1s;
       access_log /kv/www/access.log; server { listen unix:/tmp/nginx.sock; location / { root /kv/www; } } }
CONF
    step "nginx starts" inside nginx -c /tmp/nginx.conf
    get() { inside curl -sf --unix-socket /tmp/nginx.sock http://x/page; }
    end=$((SECONDS + 8))
    while [ $SECONDS -lt $end ]; do
        i=$((i + 1))
        page "$(printf "\\$(printf %o $((98 + i % 20)))")" $((200000 + i * 9973 % 200000)) >"$work/new"
        if [ $((i % 2)) = 0 ]; then
            cp "$work/new" "$mnt/www/page"
        else
            cp "$work/new" "$mnt/www/.new" && mv "$mnt/www/.new" "$mnt/www/page"
        fi
    done &
    writer=$!
    while [ $SECONDS -lt $end ]; do
        got=$(get | fold -w1 | sort -u | wc -l)
        pages=$((pages + 1))
        [ "$got" = 1 ] || bad=$((bad + 1))
    done
    wait $writer
    check_same "each of $pages pages is of one version" "$bad" 0
    sleep 1.1 # nginx itself keeps an open file for a second
    step "the last one is served" cmp <(get) "$mnt/www/page"
    check_same "no error in its log" "$(cat "$root/tmp/nginx.log")" ""
    check_same "each request is in the log on the mount" "$(wc -l <"$mnt/www/access.log")" $((pages + 1))
    inside nginx -c /tmp/nginx.conf -s stop
}

test_rsyslog() {
    local i all
    mkdir "$mnt/log" "$mnt/queue" # a disk queue: one thread reads a file to its end while another one writes it
    cat >"$root/tmp/rsyslog.conf" <<'CONF'
global(workDirectory="/kv/queue")
module(load="imuxsock" SysSock.Use="off") input(type="imuxsock" Socket="/tmp/log.sock" RateLimit.Interval="0")
template(name="plain" type="string" string="%msg%\n")
action(type="omfile" file="/kv/log/messages" template="plain"
       queue.type="Disk" queue.filename="messages" queue.maxFileSize="50k")
CONF
    inside rsyslogd -n -f /tmp/rsyslog.conf -i /tmp/rsyslog.pid &
    step "rsyslog starts" wait_until 10 test -S "$root/tmp/log.sock"
    for i in {1..5}; do
        seq -f "line $i %04g" 1000 | inside logger -u /tmp/log.sock -t x
        mv "$mnt/log/messages" "$mnt/log/messages.$i" 2>/dev/null # as logrotate does
        kill -HUP "$(cat "$root/tmp/rsyslog.pid")"
    done
    lines() { cat "$mnt"/log/messages* | grep -c '^ *line'; }
    all() { [ "$(lines)" = 5000 ]; }
    must wait_until 20 all
    check_same "each line is there once, beside rotation" \
        "$(cat "$mnt"/log/messages* | grep '^ *line' | sort -u | wc -l) of $(lines)" "5000 of 5000"
    kill "$(cat "$root/tmp/rsyslog.pid")"
    wait
}

test_redis() {
    install -d -o "$(inside id -u redis)" "$mnt/redis"
    redis() { inside redis-cli -s /tmp/redis.sock "$@"; }
    redis_start() {
        as redis redis-server --port 0 --unixsocket /tmp/redis.sock --dir /kv/redis --appendonly yes \
            --appendfsync always --save 1 1 --pidfile /tmp/redis.pid --daemonize yes --logfile /tmp/redis.log
        wait_until 20 sh -c "[ \"\$(chroot '$root' redis-cli -s /tmp/redis.sock ping)\" = PONG ]"
    }
    step "Redis starts" redis_start
    yes "incr counter" | head -n 3000 | redis >"$work/redis.answers" &
    sleep 0.5
    step "its log is written anew meanwhile" redis bgrewriteaof
    wait $!
    kill -KILL "$(cat "$root/tmp/redis.pid")"
    step "it starts again" redis_start
    check_same "and knows each acknowledged change" "$(redis get counter)" 3000
    redis shutdown
}

# Many threads, maps and renames.
test_git() {
    local repository=$mnt/git
    git() { inside git -c user.name=x -c user.email=x@x -c safe.directory='*' -C /kv/git "$@"; }
    mkdir "$repository"
    step "git init" git init -q
    cp -r /usr/share/doc/[am]* "$repository/" 2>/dev/null
    step "git add" git add -A
    step "git commit" git commit -qm all
    step "git repack with threads" git -c pack.threads=8 repack -adfq
    step "git gc" git gc -q --prune=now
    check "git status" prints_nothing git status --porcelain
    step "git fsck" git fsck --full --strict
}

# ---- programs and snapshots ----

# The snapshot is taken under load, and the server starts from its restored copy as after a power cut.
test_snapshot_postgresql() {
    rm -rf "$mnt/pg" "$root/tmp/pg.log"
    install -d -o "$(inside id -u postgres)" "$mnt/pg"
    pg initdb -D /kv/pg >/dev/null && pg_start && pg createdb -h /tmp bench &&
        pg pgbench -h /tmp -i -q -s 1 bench 2>/dev/null || fail "PostgreSQL does not start"
    pg pgbench -h /tmp -c 4 -T 8 bench >/dev/null 2>&1 &
    has_history() { [ "$(pg_says "select count(*) from pgbench_history")" -ge "$1" ]; }
    must wait_until 30 has_history 100
    pg_says checkpoint >/dev/null
    local committed
    committed=$(pg_says "select count(*) from pgbench_history")
    step "a snapshot under load" mkdir "$mnt/.snapshots/pg"
    wait $!
    pg pg_ctl -D /kv/pg -w stop >/dev/null
    rm -r "$mnt/pg"
    step "cp -a restores it" cp -a "$mnt/.snapshots/pg/pg" "$mnt/"
    step "it starts" pg_start
    check "after a recovery" grep -q "redo done" "$root/tmp/pg.log"
    check "with all that was committed before the snapshot" has_history "$committed"
    check_same "and only whole transactions" "$(pg_says "$balance")" t
    step "pg_amcheck" pg pg_amcheck -h /tmp --install-missing --heapallindexed bench
    step "it stops" pg pg_ctl -D /kv/pg -w stop >/dev/null
    rmdir "$mnt/.snapshots/pg"
}

# in_snapshot COMMAND…: runs it in a new snapshot on a new mount, and notes how many bytes it read from the files there.
in_snapshot() {
    local status
    mounted_again
    mkdir "$mnt/.snapshots/backup"
    inside env -C /kv/.snapshots/backup/source RESTIC_PASSWORD=x XDG_CACHE_HOME=/tmp BORG_BASE_DIR=/tmp/borg \
        BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes "$@"
    status=$?
    bytes_read=$(sed -n 's/^read_bytes //p' "$mnt/.ctrl/mount/stats")
    rmdir "$mnt/.snapshots/backup"
    return $status
}

test_snapshot_restic() {
    make_source
    inside env RESTIC_PASSWORD=x restic -r /tmp/restic init >/dev/null
    step "restic backup" in_snapshot restic -r /tmp/restic backup -q .
    check "it reads everything" test "$bytes_read" -gt 20000000
    echo changed >"$mnt/source/newest"
    step "a second run" in_snapshot restic -r /tmp/restic backup -q .
    check_same "it reads only the changed file" "$bytes_read" 8
    step "restic restore" in_snapshot restic -r /tmp/restic restore -q latest --target /kv/from-snapshot
    step "all is as it was" same_files "$mnt/source" "$mnt/from-snapshot"
}

test_snapshot_borg() {
    make_source
    echo newest >"$mnt/source/newest" # Borg never trusts the newest file.
    in_snapshot borg init -e none /tmp/borg-repository
    step "borg create" in_snapshot borg create /tmp/borg-repository::one .
    check "it reads everything" test "$bytes_read" -gt 20000000
    echo changed >"$mnt/source/newest"
    step "a second run" in_snapshot borg create /tmp/borg-repository::two .
    check_same "it reads only the changed file" "$bytes_read" 8
    mkdir "$mnt/from-borg"
    step "borg extract" in_snapshot env -C /kv/from-borg borg extract /tmp/borg-repository::two
    step "all is as it was" same_files "$mnt/source" "$mnt/from-borg"
}

# ---- all of them ----

make_system
install_all >"$work/install.log" 2>&1 ||
    { tail -n 3 "$work/install.log"; skip "the packages cannot be installed: no network?"; }

mnt=$root/kv
cluster_start "${NODES:-1}"
mount_start root/kv allow_other || exit 1
join_all 101 || exit 1
# shellcheck disable=SC2086
[ $# != 0 ] || set -- $programs
for program in "$@"; do
    begin=$SECONDS before=$(count_failures)
    "test_$program"
    echo "$program: $(($(count_failures) - before)) failures, $((SECONDS - begin)) s"
done
done_testing

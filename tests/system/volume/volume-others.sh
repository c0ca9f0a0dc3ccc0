#!/bin/bash
# Other mounts meet an owned volume. Each change and lock fails with EROFS and one line that names the owner. Reads,
# snapshots, watches and backups work. Without its owner the directory is an ordinary one again.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 120
cluster_start 2 1
mount_start a || exit 1
m=$work/a
join_group 101 1 && join_group 102 2 || exit 1

mkdir -p "$m/db/sub" "$m/db/empty"
echo old >"$m/db/sub/f"
for ((i = 0; i < 200; i++)); do # One neighbour in the volume's shard, and one in another.
    mkdir "$m/n$i"
    if [ "$(shard_of "$m/n$i")" = "$(shard_of "$m/db")" ]; then near=n$i; else far=n$i; fi
    [ -z "${near:-}" ] || [ -z "${far:-}" ] || break
done
for dir in "$near" "$far"; do echo outside >"$m/$dir/out"; done
mount_start inside prefix=db/sub || exit 1
echo "guest write db" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/guest.key")
mount_start guest "key=$work/guest.key" || exit 1
exec {early}>>"$m/db/sub/f"

volume_on bravo db db
v=$work/db
contents() { (cd "$1" && find . -mindepth 1 -printf '%p %y %m %U %l\n' | sort && grep -r . . | sort); }
before=$(contents "$m/db")

# ---- changes and locks ----

# refused PYTHON [MOUNT]: the statement fails with EROFS in the mount's root, and leaves one line.
refused() {
    local root=$work/${2:-a}
    : >"$root/.ctrl/error"
    check_errno EROFS "$1" env -C "$root" python3 -c "import fcntl, os; $1"
    check_same "$1: the line" "$(sed 's/.* EROFS \(.*: \)\?the volume/the volume/' "$root/.ctrl/error")" \
        "the volume db is owned by a mount on bravo; other mounts can only read it"
}
# writes PATH FLAGS BYTES: a statement that opens, writes and closes.
writes() { echo "fd = os.open('$1', os.O_WRONLY | $2); os.write(fd, b'x' * $3); os.close(fd)"; }

refused "$(writes db/new os.O_CREAT 10)"
refused "$(writes db/new 'os.O_CREAT | os.O_EXCL' 10)"
refused "$(writes db/sub/f os.O_APPEND 10)"
refused "$(writes db/sub/f 0 4096)"
refused "$(writes db/sub/f os.O_TRUNC 4096)"
refused "os.write($early, b'late')"
refused "os.truncate('db/sub/f', 1)"
refused "os.chmod('db/sub/f', 0o600)"
refused "os.chown('db/sub', 1, 1)"
refused "os.chmod('db', 0o700)"
refused "os.utime('db/sub/f')"
refused "os.setxattr('db/sub/f', 'user.a', b'1')"
refused "os.setxattr('db/sub/f', 'user.rgkv.ttl', b'1')"
refused "os.mkdir('db/new')"
refused "os.symlink('f', 'db/new')"
refused "os.mkfifo('db/new')"
refused "os.open('db', os.O_TMPFILE | os.O_WRONLY)"
refused "os.unlink('db/sub/f')"
refused "os.rmdir('db/empty')"
refused "os.link('db/sub/f', 'db/new')"
refused "os.rename('db/sub/f', 'db/new')"
refused "os.rename('db', 'other')"
refused "os.rename('db/sub', 'other')"
for dir in "$near" "$far"; do
    refused "os.rename('db/sub/f', '$dir/f')"
    refused "os.rename('$dir/out', 'db/out')"
    refused "os.rename('$dir/out', 'db/sub/f')"
    check_fails "no link leaves the volume" ln "$m/db/sub/f" "$m/$dir/link"
    check_fails "no link enters it" ln "$m/$dir/out" "$m/db/link"
done
refused "os.rename('$near', 'db/in')"
refused "fcntl.flock(os.open('db/sub/f', os.O_RDONLY), fcntl.LOCK_EX)"
refused "fcntl.flock(os.open('db/sub/f', os.O_RDONLY), fcntl.LOCK_SH | fcntl.LOCK_NB)"
refused "fcntl.lockf(os.open('db/sub/f', os.O_RDWR), fcntl.LOCK_EX, 1)"
refused "os.mkdir('new')" inside
refused "os.chmod('f', 0o600)" inside
refused "os.unlink('sub/f')" guest
refused "fcntl.flock(os.open('sub/f', os.O_RDONLY), fcntl.LOCK_EX)" guest

commits() { echo "os.write(os.open('.ctrl/txn', os.O_WRONLY), b'$1\\ncommit\\n')"; }
refused "$(commits 'put db/new = 1')"
refused "$(commits "put $near/t = 1\\nrm db/sub/f")"
refused "$(commits "put $far/t = 1\\nput db/sub/f = 1")"
refused "$(commits 'put new = 1')" inside
check_fails "no part of these transactions has happened" test -e "$m/$near/t" -o -e "$m/$far/t"

exec {early}>&-
check_same "the volume is as it was" "$(contents "$m/db")" "$before"
check_same "also for its owner" "$(contents "$v")" "$before"
check_same "its neighbours are, too" "$(cat "$m/$near/out" "$m/$far/out")" $'outside\noutside'

# ---- readers ----
exec {watch}<"$m/.ctrl/watch/db"
cat <&"$watch" >"$work/watch.out" &
mount_pids+=($!)
exec {watch}<&-
echo new >"$v/sub/f.new" && mv "$v/sub/f.new" "$v/sub/f" && sync "$v/sub"
check_same "a reader that has cached the file sees what the owner has synced" "$(cat "$m/db/sub/f")" new
check "a watch reports it" wait_until 20 grep -q 'db/sub/f.new db/sub/f$' "$work/watch.out"
echo unsynced >"$v/later"
check "other changes arrive by themselves" wait_until 20 grep -q unsynced "$m/db/later"

head -c 3M /dev/urandom >"$v/large" && cp "$v/large" "$work/large" && sync "$v"
check "another mount takes a snapshot" mkdir "$m/.snapshots/one"
rm "$v/large" && echo newer >"$v/sub/f" && sync "$v"
check "it has the synced files" cmp "$m/.snapshots/one/db/large" "$work/large"
check_same "and no later change" "$(cat "$m/.snapshots/one/db/sub/f")" new
check "the owner restores from it" cp -a "$v/.snapshots/one/large" "$v/large"
sync "$v"
mkdir "$work/backup"
check "another mount makes a backup" tar -C "$m/db" -cf "$work/backup.tar" .
tar -C "$work/backup" -xf "$work/backup.tar"
check "which is whole" diff -r "$work/backup" "$v"
check "a file is copied out" cp "$m/db/large" "$m/$near/large"
check "which is whole, too" cmp "$m/$near/large" "$work/large"
check "root sets a limit from another mount" setfattr -n user.rgkv.max -v 1G "$m/db"
check "and lowers it" setfattr -n user.rgkv.max -v 1M "$m/db"
round_trips() { awk '$1 == "round_trips" { print $2 }' "$v/.ctrl/mount/stats"; }
has_renewed_since() { [ "$(round_trips)" -ge $(($1 + 3)) ]; }
check "the idle owner renews its lease" wait_until 20 has_renewed_since "$(round_trips)"
check_errno EDQUOT "and then refuses the first write" bash -c "head -c 64K /dev/zero >>'$v/large'"
check "root removes the limit" setfattr -x user.rgkv.max "$m/db"
check "the replicas agree" exits 0 "" "$rgkvfs" verify "$m"

# ---- without its owner ----
check "the owner unmounts" "$rgkvfs" umount "$v"
check "the directory takes changes and locks at once" flock "$m/db/sub/f" mv "$m/db/later" "$m/db/moved"
check "and transactions" "$rgkvfs" txn "$m" <<<$'put db/t = 1\ncommit'
done_testing

#!/bin/bash
# With two of three machines down, `-o stale` shows the survivor's own copy to root with the cluster secret, whether its
# node runs, has crashed or has restarted. The mount changes no file, and outlasts the return of the quorum.
. "${top_srcdir:-.}/tests/lib/stale-lib.sh" || exit 1
limit 200

node_extra[1]="--snapshot-bytes 2M"
nodes_start 3 3 4
mount_start a && join_all 101 || exit 1
echo "helper admin" >"$m/.ctrl/invite" && (umask 77 && cat "$m/.ctrl/invite" >"$work/credential") || die "no credential"
want=$work/want
must mkdir -p "$want"/{etc/app,other}
for n in $(seq 30); do echo "value $n" >"$want/etc/app/key$n"; done
must ln -s app/key1 "$want/etc/link"
must dd if=/dev/urandom of="$want/other/photo" bs=1M count=6 status=none
must cp -a "$want/." "$m"
check_extents 1 1

# A stop flushes the table. The later changes are only in the log, and the last one may lie beyond its commit index.
node_kill 1 TERM
node_extra[1]=
node_again 1
node_kill 3
for dir in "$want" "$m"; do
    must rm "$dir/etc/app/key2"
    echo changed >"$dir/etc/app/key3" && echo newest >"$dir/etc/last" || die "a write fails"
done
node_kill 2
is_whole() { diff -r --no-dereference -x .ctrl "$want" "$s"; }

# ---- the node runs without a leader ----

check "the copy is mounted" stale_mount 1
check "the mount warns" reported "acknowledged changes may be missing"
check "it has all files, and no others" is_whole
check "it says what it is" grep -qx "stale 1" "$s/.ctrl/mount/options"
check "and does not report a healthy cluster" grep -qx degraded "$s/.ctrl/health"
check "df works" df "$s"
check "a lock works" flock "$s/etc/last" true
refuses() { # STATUS ARGUMENT…
    timeout 20 "$rgkvfs" "${@:2}" >"$work/report" 2>&1
    check_same "rgkvfs ${*:2}" "$? $(wc -l <"$work/report")" "$1 1"
    check "it names the cause and the remedy: $(cat "$work/report")" reported "stale copy.*mount without -o stale"
}
refuses 3 watch "$s/etc"
refuses 3 status "$s"
for name in last new; do refuses 78 lock "$s/etc/$name" -- true; done
check_errno ENOENT "a missing name is missing" cat "$s/etc/app/key2"
check_errno EROFS "a write is refused" touch "$s/etc/new"
must mount -i -o remount,rw "$s"
check_errno EPERM "also if the kernel lets it pass" mkdir "$s/etc/new"
check "with the cause" grep -q "a stale copy can only be read" "$s/.ctrl/error"
check_errno EACCES "another user cannot enter" setpriv --reuid 7 ls "$s"
check "the mount is upgraded in place" "$rgkvfs" upgrade "$s"
check_same "and still reaches its server" "$(ls "$s/other")" photo

# Other users do not get past the server's port, even with the cluster secret.
port=$(sed -n 's/^controller //p' "$s/.ctrl/mount/options")
must chmod 711 "$work"
must install -o 7 -m 600 "$RGKVFS_KEY" "$work/users-key"
must install -o 7 -d "$work/users"
must install "$rgkvfs" "$rgkvd" "$work/users"
as_user() { setpriv --reuid 7 "$work/users/$1" "${@:2}" >"$work/report" 2>&1; }
check_fails "another user cannot use the server" \
    as_user rgkvfs "$port" "$work/users" -o "nonempty,timeout=2,key=$work/users-key"
check "because no key fits" reported "another .*key"
check_fails "another user cannot mount" as_user rgkvfs "$work/users" -o "nonempty,stale=$work/node1,key=$work/users-key"
check "the message names root" reported "only root"
check_fails "nor start the server" as_user rgkvd --serve-stale --data "$work/node1" --key "$work/users-key"
check "that message names root, too" reported "only root"

# ---- status names a command that works as printed ----

# Without a mount point, status must pass the stale mount over.
find_command() { command=$("$rgkvfs" status | grep -o '`[^`]*-o stale`' | tr -d '`' | grep .); }
check "status names the option" wait_until 30 find_command
check_same "the command of status mounts the service's copy" "$(PATH=$(realpath "$builddir"):$PATH unshare -m bash -c "
    mount -t tmpfs tmpfs /mnt && mount -t tmpfs tmpfs /var/lib && ln -s '$work/node1' /var/lib/rgkv &&
    $command && cat /mnt/stale/etc/last && umount /mnt/stale")" newest
stale_stop

check "a credential is refused" stale_refuses "needs the cluster secret" 1 "key=$work/credential"
must mkdir "$work/stranger"
must "$rgkvd" --make-key --listen 127.0.0.1:1 --data "$work/stranger" --key "$work/other-key"
check "another secret is refused" stale_refuses "does not have the cluster secret" 1 "key=$work/other-key"
check "a missing key is refused" stale_refuses "no-key" 1 "key=$work/no-key"
check "a machine without a node is refused" stale_refuses "not the data directory of a node" 9

# ---- the node has crashed ----

node_kill 1
files() { find "$work/node1" "$work"/key* -printf '%p %s %T@ %C@\n' | sort; }
before=$(files)
check "the copy of a crashed node is mounted" stale_mount 1
check "it has all files" is_whole
must kill -KILL "$(ps -o ppid= -p "$(stale_server)")"
stale_stop
check_same "a killed mount has changed no file, and leaves none" "$(files)" "$before"

# ---- the node has restarted alone, and then the others return ----

node_options+=(--snapshot-bytes 20000)
node_again 1
check "the copy of a restarted node is mounted" stale_mount 1
tables=("$(copies_of 1)"/table.*/*.sst)
for i in 2 3; do node_again $i; done
check "the cluster is healthy again" wait_until 60 is_healthy 3
check "it has all files" diff -r --no-dereference -x .ctrl -x .snapshots "$want" "$m"
echo later >"$m/etc/last" || fail "the cluster takes no write"
compacts() { overwrite_filler && [ ! -e "${tables[0]}" ]; }
check "the node deletes a file of the table" wait_until 60 compacts
check "the stale copy stays as it was" is_whole
stale_stop
done_testing

#!/bin/bash
# Runs the playground's lines of the README and of rgkv-groups(7), and checks their results. Then a newcomer's detours:
# a port or a mount point in use, a second start, a dead node or mount, a reboot, and a user who is not root.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/readme-lib.sh" || exit 1
limit 400
ip link set lo up || skip "no loopback"
unset MAKEFLAGS MFLAGS MAKELEVEL XDG_DATA_HOME

# A clone whose build is finished. Any user can read it.
mkdir -p "$work"/{home,fuse,tests,.build/quickstart}
chmod 755 "$work"
cp "$top_srcdir"/fuse/{build,quickstart,playground}.sh "$work/fuse"
cp "$rgkvd" "$rgkvfs" "$work/.build/quickstart"
echo 'rgkvd rgkvfs:' >"$work/.build/quickstart/Makefile"
touch "$work/tests/packages.sh"
readme_split "$top_srcdir/README.md" "$work/blocks" || exit 1
own_mount="s|/mnt/playground|$work/kv|g"
sed "$own_mount" "$work"/blocks/*-kill_a_node >"$work/readme-lines"
{ example groups/trying-them-playground-1 && example groups/trying-them-playground-2; } |
    sed "$own_mount" >"$work/manual-lines"
cd "$work" || exit 1
export HOME=$work/home
data=$HOME/.rgkvfs-playground ctrl=$work/kv/.ctrl

nodes() { pgrep -f -- "^$work/.build/quickstart/rgkvd "; }
mount_processes() { pgrep -f -- "^$work/.build/quickstart/rgkvfs "; }
before_cleanup() {
    mounted=([kv]=1 [user/kv]=1)
    mapfile -t mount_pids < <(nodes; mount_processes)
}
is_gone() { [ -z "$(nodes; mount_processes)" ] && [ ! -e "$data" ] && ! grep -F " $work/" /proc/self/mounts; }
printed() { grep -qF -- "$1" out || { cat out; return 1; }; }
start() { sh fuse/quickstart.sh --cluster "$work/kv" >out 2>&1; }
state_is() { head -n 1 "$ctrl/status" | grep -q "^$1"; }
groups_with_shards() { awk '$3 == "serving" { print $2 }' "$ctrl/shards" | sort -u | xargs; }
group_of() { python3 -c 'import os, sys; print(int(os.getxattr(sys.argv[1], "user.rgkv.group")))' "$1"; }
without_seconds() { sed 's/ [0-9]* s$/ N s/' "$@"; }

# types TEXT: runs the next line of descriptor 3, which must contain TEXT, in this shell.
types() {
    local line
    read -r -u 3 line && [[ $line == *"$1"* ]] || die "the next line lacks '$1': $line"
    eval "$line" >out 2>&1 3<&- || die "$line: $(cat out)"
    cat out >>all-output
}

# ---- the README ----

exec 3<readme-lines
types --cluster
types ">> $work/kv/lines"
check "the appends begin" wait_until 60 test -s kv/lines
check "7501 to 7503 store the file" \
    grep -qx "group $(group_of kv/lines) 127.0.0.1:7501 127.0.0.1:7502 127.0.0.1:7503" "$ctrl/config"
types "kill -9"
check "the node dies during the appends" test "$(wc -l <kv/lines)" -lt 1000
types cmp
types /status
check "each line is there once" lines_are kv/lines 1000
check_same "one node is dead" "$(nodes | wc -l)" 8
types --end
check "the README leaves nothing" is_gone
check_fails "the README has no further line" read -r -u 3
check_same "the output is as the README shows it" "$(without_seconds all-output)" \
    "$(without_seconds blocks.output/*-kill_a_node)"

# ---- the manual ----

exec 3<manual-lines
types --cluster
check_same "nine nodes run" "$(nodes | wc -l)" 9
check_same "they listen on loopback" "$(ss -Hltn | awk '{ print $4 }' | sort)" "$(seq -f 127.0.0.1:%g 7501 7509)"
check "the script says how to end them" printed "sh $work/fuse/playground.sh --end"
check_same "it writes only its own directory" "$(ls -A "$HOME")" .rgkvfs-playground
check "it has its own key" test -s "$data/key" -a ! -e "$RGKVFS_KEY"
types /config
check_same "the shards are split between two groups" "$(grep ^shard out)" \
    "$(seq -f 'shard %g 101' 0 5; seq -f 'shard %g 102' 6 11)"
types /join
check_same "the new group gets a third" "$(grep -c '^shard .* 103$' "$ctrl/config")" 4
types /leave
check_fails "the group has left" grep -w 101 "$ctrl/config"
cp "$ctrl/config" before
types /move
moved=$(diff before "$ctrl/config" | sed -n 's/^> shard \(.*\) 103$/\1/p')
types /settled
check "the shards have arrived" printed ok
check_same "two groups serve them" "$(groups_with_shards)" "102 103"
seq 1000 >kv/count
check_same "the moved shard holds the file" \
    "$(python3 -c 'import os; print(int(os.getxattr("kv/count", "user.rgkv.shard")))')" "$moved"
check_same "which is the one that the manual names" "$moved" 9
kill -9 "$(cat ~/.rgkvfs-playground/7507.pid)"
check "the file outlasts a node of its group" lines_are kv/count 1000
check "the cluster notices" wait_until 60 state_is degraded
check_same "one node is dead" "$(nodes | wc -l)" 8
dead=$(grep -o '127.0.0.1:[0-9]* has been silent' "$ctrl/status" | head -n 1)
check "status names a member of group 103" grep -qE "^group 103.* ${dead%% *}( |$)" "$ctrl/config"

# ---- a second start ----

running=$(nodes; mount_processes) config=$(cat "$ctrl/config")
check "a second start" start
check_same "it keeps the running processes" "$({ nodes; mount_processes; } | grep -xF "$running")" "$running"
check_same "it brings the node back" "$(nodes | wc -l)" 9
check "the cluster is sound again" wait_until 60 state_is sound
check_same "the groups stay" "$(cat "$ctrl/config")" "$config"
umount kv
check "a start after an unmount" start
check "it finds the data" lines_are kv/count 1000

mapfile -t pids < <(nodes; mount_processes)
kill -KILL "${pids[@]}"
for pid in "${pids[@]}"; do must wait_until 30 process_gone "$pid"; done
check "a start after all processes have died" start
check "it finds the data, too" lines_are kv/count 1000

# After a reboot, a pid file may name another program. This sleep is that program, and also keeps the mount busy.
sleep 400 4<kv/count &
stranger=$!
echo $stranger >"$data/7501.pid"
mkdir own && RGKVFS_KEY=$data/key "$rgkvfs" 127.0.0.1:7501 own || die "a second mount"
own=$(pgrep -f -- "^$rgkvfs 127.0.0.1:7501 own")
types --end
check "the end names a mount that the user has added" printed "$work/own is still mounted"
kill -KILL "$own" && umount -l own
check "the end leaves nothing" is_gone
check "other programs live on" kill $stranger
check_fails "the manual has no further line" read -r -u 3
check "a second end is harmless" sh fuse/playground.sh --end

# ---- a mount point or a port in use ----

check_status 2 "an option is no mount point" sh fuse/quickstart.sh --help
check_fails "and no directory is made for it" test -e ./--help
check "the plain quick start" sh fuse/quickstart.sh "$work/kv" >out
check_fails "the playground refuses its mount point" start
check "it says why" printed "another store is mounted at $work/kv"
check "its end" sh fuse/playground.sh --end
check "the plain quick start goes on" grep -q hello kv/greeting
umount kv
check "nothing is left" wait_until 30 is_gone

python3 -c 'import signal, socket; s = socket.create_server(("127.0.0.1", 7503)); signal.pause()' &
stranger=$!
check "a port is taken" wait_until 30 sh -c 'ss -Hltn | grep :7503'
check_fails "the playground does not start" start
check "it names the port" grep -q "127.0.0.1:7503.*in use" out
check "the failed start leaves nothing" is_gone
rmdir kv
for lines in readme-lines manual-lines; do
    timeout 100 bash <$lines >out 2>&1
    check "the $lines are pasted all the same" printed "127.0.0.1:7503"
    check "they write nowhere" test ! -e kv
done
kill $stranger
wait $stranger

# ---- another user ----

as_user() { setpriv --reuid=65534 --regid=65534 --clear-groups env HOME="$work/user" "$@" >out 2>&1; }
mkdir user && chown -R 65534 user .build
data=$work/user/.rgkvfs-playground
check_fails "a user cannot make root's mount point" as_user sh fuse/quickstart.sh --cluster "$work/other"
check "the script says why" printed "Permission denied"
check "that start leaves nothing" is_gone
# Only this mount namespace sees the device, which some containers reserve for root.
mkdir dev && mount -t tmpfs tmpfs dev && mknod -m 666 dev/fuse c 10 229 && mount --bind dev/fuse /dev/fuse &&
    umount dev || die "no /dev/fuse for users"
check "a user starts it in a directory of their own" as_user sh fuse/quickstart.sh --cluster user/kv
check "the user writes" as_user sh -c 'echo mine >user/kv/file && cat user/kv/file'
check "and reads" printed mine
check "the user ends it" as_user sh fuse/playground.sh --end
check "the user's end leaves nothing" is_gone
done_testing

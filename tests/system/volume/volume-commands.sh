#!/bin/bash
# What operators see of volumes: .ctrl/volumes, /volumes.json, `rgkvfs evict` and `rgkvfs umount`.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/http-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 200
ip link set lo up
chmod 755 "$work"
nodes_start 2 1
serves_http 1
mount_start a allow_other || exit 1
m=$work/a
check_same "a cluster without groups has no directories" "$(cat "$m/.ctrl/json/volumes" 2>&1)" "[]"
join_group 101 1 && join_group 102 2 || exit 1

holds() { python3 -c 'import json, sys; j = json.load(sys.stdin); sys.exit(not eval(sys.argv[1]))' "($1)"; }
list_holds() { head -n 1 "$m/.ctrl/json/volumes" | holds "$1"; }
page_holds() { get 1 /volumes.json | holds "$1"; }
attribute() { getfattr --absolute-names --only-values -n "user.rgkv.$1" "$m/$2"; }
put_into_group() { echo "$(attribute shard "$1") $2" >"$m/.ctrl/move" && settled a; }

# ---- the list ----
mkdir -p "$m/photos/private-album" "$m/before"
echo file >"$m/no-directory"
head -c 5000 /dev/urandom >"$m/photos/one"
setfattr -n user.rgkv.max -v 1M "$m/photos"
echo 123 >"$m/before/f"
mv "$m/before" "$m/renamed"
started=$(date -u +%FT%TZ)
volume_on bravo db db
echo 123456789 >"$work/db/f" && sync "$work/db"
check_same "the list has each top-level directory, and no file" \
    "$(sed 's/since=[0-9][-0-9T:]*Z/since=TIME/; s/silent_s=[0-9] /silent_s=N /' "$m/.ctrl/volumes")" \
    "db owner=bravo since=TIME files=1 bytes=10 limit=- silent_s=N counting=0
photos owner=- since=- files=2 bytes=5000 limit=1048576 silent_s=- counting=0
renamed owner=- since=- files=1 bytes=4 limit=- silent_s=- counting=0"
check "the time is that of the mount" sort -C <<<"$started"$'\n'"$(field db since)"$'\n'"$(date -u +%FT%TZ)"
check "the JSON has the same" list_holds '[(v["name"], v["owner"], v["files"], v["bytes"], v["limit"]) for v in j] ==
    [("db", "bravo", 1, 10, None), ("photos", None, 2, 5000, 1048576), ("renamed", None, 1, 4, None)]'
check "and the time" list_holds "[v['since'] for v in j] == ['$(field db since)', None, None]"
check "the control files of a volume can be listed" grep -qx volumes <(ls "$work/db/.ctrl")
check_same "the owner's mount has the list, too" "$(field photos bytes db)" 5000
. "$top_srcdir/fuse/data/rgkvfs.bash"
offered() { COMP_WORDS=("$rgkvfs" "$@") COMP_CWORD=$# COMP_LINE="" && cd "$m" && _rgkvfs && echo "${COMPREPLY[*]}"; }
check_same "bash completes evict with the volumes that have an owner" "$(offered evict "")" db
check_errno EACCES "other users may not read it" setpriv --reuid 4242 --regid 4242 --clear-groups cat "$m/.ctrl/volumes"
check "nor the list of locks" exits 1 "with sudo" \
    setpriv --reuid 4242 --regid 4242 --clear-groups /proc/self/fd/3 locks "$m" 3<"$rgkvfs"

check "the page's node lists on demand" wait_until 20 page_holds \
    'j["complete"] and [(v["name"], v["owner"]) for v in j["volumes"]][:2] == [("db", "bravo"), ("photos", None)]'
check "it shows no deeper name" prints_no private- get 1 /volumes.json

echo "guest write photos/private-album" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/guest.key")
mount_start guest "key=$work/guest.key" || exit 1
check_errno EPERM "a credential for one directory gets no list of damaged files" cat "$work/guest/.ctrl/damaged"
check_same "a credential sees only its own top-level directory" "$(cut -d ' ' -f 1 "$work/guest/.ctrl/volumes")" photos
check_fails "and evicts nobody" "$rgkvfs" evict db "$work/guest"

odd=$'#odd \e[2J\n"\xff;'
volume_on $'evil\e[2J host' odd "$odd"
check "odd names are quoted" grep -qF '"#odd \x1b[2J\n\"\xff;" owner="evil\x1b[2J host" ' "$m/.ctrl/volumes"
check "the JSON has their bytes" list_holds 'j[0]["name"] == "#odd \x1b[2J\n\"\udcff;"'
check "such a volume can be named" "$rgkvfs" evict "$odd" "$m"
mount_stop odd
rmdir "$m/$odd"

python3 -c 'import os, sys; [os.mkdir(f"{sys.argv[1]}/{i:04}" + "x" * 250) for i in range(1100)]' "$m"
check_same "a long list is whole" "$(cut -d ' ' -f 1 "$m/.ctrl/volumes" | uniq | wc -l)" 1103
check "the page keeps the volumes of a long list" wait_until 30 page_holds \
    'j["omitted"] == 102 and len(j["volumes"]) == 1001 and j["volumes"][-1]["owner"] == "bravo"'
rmdir "$m"/*xxx

put_into_group db 101
put_into_group photos 102
check_same "the owner has moved with its shard" "$(field db owner)" bravo
node_stop 2
check "a silent group makes the list incomplete" grep -qx "# incomplete: group 102 does not answer" "$m/.ctrl/volumes"
check "the JSON has the rest" list_holds '"db" in [v["name"] for v in j] and "photos" not in [v["name"] for v in j]'
node_continue 2

# ---- evict ----
check "a directory without an owner" exits 1 "photos has no owner" "$rgkvfs" evict photos "$m"
check "a missing one" exits 1 "nothing is no top-level directory" "$rgkvfs" evict nothing "$m"
check "two names" exits 3 "takes one volume" "$rgkvfs" evict db photos "$m"
for line in end "end db photos" "end /db" 'end "db' "take db"; do
    check_errno EINVAL "$line" bash -c 'echo "$0" >"$1"' "$line" "$m/.ctrl/volumes"
done
check_same "none of these has ended the ownership" "$(field db owner)" bravo

frozen=$(mount_pid db)
kill -STOP "$frozen"
is_silent() { [ "$(field db silent_s)" -ge 2 ]; }
check "the list shows that an owner is silent" wait_until 20 is_silent
for right in read write; do
    echo "may-$right $right" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/$right.key")
    mount_start "may-$right" "key=$work/$right.key" || exit 1
done
check_fails "a credential that only reads evicts nobody" "$rgkvfs" evict db "$work/may-read"
check "one that writes everywhere evicts a frozen owner" "$rgkvfs" evict db "$work/may-write"
check_same "the directory has no owner then" "$(field db owner)" -
volume_on charlie next db wait=0
kill -CONT "$frozen"
check "the former owner says why" wait_until 20 grep -q 'volume db is lost' "$work/db/.ctrl/error"
check "it has contact again" wait_until 20 grep -q '^ctl ok' "$work/db/.ctrl/health"
check "its health says so" exits 1 "volume db is lost" "$rgkvfs" health "$work/db"
check "and so does check" exits 2 "volume db is lost" "$rgkvfs" check "$work/db"
check_errno EIO "it changes nothing" mkdir "$work/db/late"

# ---- umount ----
check "a lost volume is unmounted with its reason" exits 1 "lost" "$rgkvfs" umount "$work/db"
check_fails "it is gone all the same" mountpoint -q "$work/db"
check_same "the next owner has kept it" "$(field db owner)" charlie

exec {busy}<"$work/next/f"
check "a busy volume stays" exits 1 "busy" "$rgkvfs" umount "$work/next"
exec {busy}<&-
mkdir "$work/bound" && mount --bind "$work/next" "$work/bound" && mounted[bound]=1
check "a volume that is mounted elsewhere is not released" exits 1 "still mounted at $work/bound" \
    "$rgkvfs" umount "$work/next"
check "an upgrade in place" exits 0 upgraded "$rgkvfs" upgrade "$work/bound"
put_into_group db 102
echo first >"$work/bound/last" && sync "$work/bound"
exec {file}>>"$work/bound/last"
node_stop 2
echo second >&"$file"
exec {file}>&-
"$rgkvfs" umount "$work/bound" 2>"$work/umount.out" &
command=$!
check "the command waits for the cluster" wait_until 20 grep -q waiting "$work/umount.out"
node_continue 2
check "and succeeds then" wait "$command"
check_same "the queue is stored, and the volume released" "$(paste -s "$m/db/last") $(field db owner)" \
    $'first\tsecond -'

volume_on delta next db wait=0,ctrl=none,timeout=1
exec {file}>>"$work/next/last"
node_stop 2
echo third >&"$file"
exec {file}>&-
check "with a time-out it fails, and says why" exits 1 "volume db" "$rgkvfs" umount "$work/next"
node_continue 2

volume_on echo killed other
kill -KILL "$(mount_pid killed)"
must wait_until 20 process_gone "${mount_pids[-1]}"
unset 'mount_pids[-1]'
check "a killed mount has not released its volume" exits 1 "had ended" "$rgkvfs" umount "$work/killed"
mount_start killed || exit 1
check "its socket does not disturb the next mount" "$rgkvfs" umount "$work/killed"

# ---- the end by a signal, as systemd has it ----
mkdir "$work/service"
"$rgkvfs" "$controllers" "$work/service" -f -o volume=service &
service=$!
mount_pids+=("$service")
mounted[service]=1
check "a service mounts" wait_until 20 mountpoint -q "$work/service"
echo kept >"$work/service/f"
kill -TERM "$service"
check "it ends well" wait "$service"
check_same "with its queue stored and its volume released" "$(cat "$m/service/f") $(field service owner)" "kept -"
done_testing

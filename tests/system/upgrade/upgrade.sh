#!/bin/bash
# rgkvfs upgrade: what programs hold survives (upgrade.py), a failure changes nothing, and only the host may order it.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 240
install -m 755 "$rgkvfs" "$work/rgkvfs" # The build directory may be closed to other users.
rgkvfs=$work/rgkvfs
nodes_as_another_user
one_group
mount_start b || exit 1

# says STATUS TEXT COMMAND…
says() {
    local output status=0
    output=$("${@:3}" 2>&1) || status=$?
    [ "$status" = "$1" ] && [[ $output == *"$2"* ]] || { echo "  status $status: $output"; return 1; }
}
upgrades() { says 0 "upgraded from" "$rgkvfs" upgrade "$@"; }
runs() { [ "$(readlink "/proc/$1/exe")" = "$2" ]; }
# names_of MOUNTPOINT: the distinct names of the processes of that mount. Helpers have its command line.
names_of() {
    grep -lszxF -- "$1" /proc/[0-9]*/cmdline | sed 's/cmdline$/comm/' | xargs grep -hsvxE 'grep|fusermount3' | sort -u
}
descriptors() { find "/proc/$1/fd" -mindepth 1 ! -lname 'socket:*' | wc -l; }

# ---- what programs hold ----

# run_cases MOUNT PATTERN…
run_cases() {
    local pattern
    for pattern in "${@:2}"; do
        CASES=$pattern OPTIONS=$1 RGKVFS=$rgkvfs MOUNT_PID=$(mount_pid "$1") \
            check "cases on $1" cases "$work/$1" "$work/b" <"$top_srcdir/tests/lib/upgrade.py"
    done
}
run_cases a '*'
for options in commit=close cache=kernel cache=1; do mount_start $options $options || exit 1; done
if [ -n "${RGKVFS_FULL:-}" ]; then
    for options in commit=close cache=kernel cache=1; do run_cases $options '*'; done
else
    run_cases commit=close 'unsent_*' 'an_idle_*'
    run_cases cache=kernel 'no_read_*' 'working_*'
    run_cases cache=1 'a_shared_mapping*'
fi

# ---- the process ----

pid=$(mount_pid a)
before=$(descriptors "$pid")
echo "timeout=7 cache_size=1M" >"$m/.ctrl/mount/options"
options=$(cat "$m/.ctrl/mount/options")
cp "$rgkvfs" "$work/newer"
check "the command's own program takes over" says 0 "upgraded from" "$work/newer" upgrade "$m"
check "in the same process" runs "$pid" "$work/newer"
check "--same-path leaves other programs alone" says 0 "left alone" "$rgkvfs" upgrade --same-path "$m"
cp "$rgkvfs" "$work/next" && mv "$work/next" "$work/newer"
check "but follows a replaced file" says 0 "upgraded from" "$work/newer" upgrade --same-path "$m"
check "the replaced file is not in use" runs "$pid" "$work/newer"
check_same "changed options stay" "$(cat "$m/.ctrl/mount/options")" "$options"
check_same "no descriptor leaks" "$(descriptors "$pid")" "$before"
check "rgkvfs lock lets its command finish" "$rgkvfs" lock "$m/job" -- "$work/newer" upgrade "$m" >/dev/null

sleeps() { grep -q '^State:.S' "/proc/$1/status"; }
awaits_reply() { runs "$1" "$work/newer" && find "/proc/$1/fd" -lname '/run/rgkvfs' | grep -q . && sleeps "$1"; }
files_max=$(prlimit --pid "$pid" --nofile --output SOFT --noheadings --raw)
prlimit --pid "$pid" --nofile=3:
"$work/newer" upgrade "$m" >/dev/null &
order=$!
check "an order waits while the mount has no free descriptor" wait_until 20 awaits_reply "$order"
check "the mount does not spin meanwhile" wait_until 10 sleeps "$pid"
prlimit --pid "$pid" --nofile="$files_max:"
check "and takes the order later" wait "$order"

check "a directory is no mount" says 3 "not an rgkvfs mount" "$rgkvfs" upgrade "$work"
check "an unknown option" says 3 "no option --now" "$rgkvfs" upgrade --now

# ---- a new program that fails ----

# script NAME TEXT
script() { printf '#!/bin/bash\n%s\n' "$2" >"$work/$1" && chmod +x "$work/$1"; }
refused() { says 1 "$2" "$rgkvfs" upgrade --program "$1" "$m"; }
with_field() { script "$1" "printf '$2' >>/proc/self/fd/\$RGKVFS_HANDOVER; exec $rgkvfs \"\$@\""; }
script crashes 'ulimit -c 0; kill -SEGV $$'
script complains 'echo a library is missing >&2; exit 1'
script silent 'exec sleep 600'
script slow "sleep 1.6; exec $rgkvfs \"\$@\""
with_field required '\x50\x01'
with_field optional '\x64\x01'
exec 7>"$m/half" 8>"$m/lock"
head -c 100000 /dev/zero >&7
flock 8
check "a crash" refused "$work/crashes" "crashed (Segmentation fault)"
check "a failure" refused "$work/complains" "a library is missing"
check "a program that would make the pause too long" refused "$work/slow" "not ready in time"
# The orders queue up, so that their pauses follow each other.
"$rgkvfs" lock "$m/job" -- bash -c 'for _ in 1 2 3; do "$0" upgrade --program "$1" "$2" & done; wait' \
    "$rgkvfs" "$work/silent" "$m" 2>"$work/refusals"
check_same "rgkvfs lock sits out several refused upgrades" $? 0
check_same "silence" "$(grep -c "not ready in time" "$work/refusals")" 3
check "another program" refused /bin/true "has failed"
check "a file that is no program" refused /etc/passwd "Permission denied"
check "a program that lacks a section" refused "$work/required" "unknown field 40"
cp /bin/true "$m/program"
check "a program on the mount itself" refused "$m/program" "on this very mount"
head -c 128K /dev/zero >"$m/small"
copies=() # Each open file has the value in memory: 20 MiB together.
for _ in {1..160}; do exec {fd}<"$m/small" && copies+=("$fd"); done
prlimit --pid "$pid" --fsize=1000000:
check "a state above the limit of file size" refused "$rgkvfs" "cannot be saved: File too large"
prlimit --pid "$pid" --fsize=unlimited:
if ! sanitized; then
    prlimit --pid "$pid" --as="$(awk '/^VmSize/ { print ($2 + 8192) "K" }' "/proc/$pid/status" | numfmt --from=iec):"
    check "a state above the limit of memory" refused "$rgkvfs" "out of memory"
    prlimit --pid "$pid" --as=unlimited:
fi
for fd in "${copies[@]}"; do exec {fd}<&-; done
check "the old program goes on" runs "$pid" "$work/newer"
check "an optional section is passed over" upgrades --program "$work/optional" "$m"
check_fails "the lock is still held" flock -n "$work/b/lock" true
echo end >&7
exec 7>&-
check_same "the open file is whole" "$(stat -c %s "$work/b/half")" 100004

mount_start killed || exit 1
script hangs "sleep 60 & echo \$! >$work/trial; wait"
"$rgkvfs" upgrade --program "$work/hangs" "$work/killed" 2>/dev/null &
killed_pid=$(mount_pid killed)
check "a trial runs" wait_until 20 test -s "$work/trial"
kill -KILL "$killed_pid"
check "it ends with a killed mount" wait_until 20 process_gone "$(cat "$work/trial")"
umount -l "$work/killed" && unset 'mounted[killed]'

# ---- who may order it ----

check "not another user" says 1 "only root" as 4444 "$rgkvfs" upgrade "$m"
check "not root in a container, even with the host's /run" says 1 "namespace" unshare -m "$rgkvfs" upgrade "$m"
check "nor with its own processes" says 1 "namespace" unshare -mpf --mount-proc "$rgkvfs" upgrade "$m"
mount_start none ctrl=none || exit 1
check "a mount without control files" upgrades "$work/none"
check_fails "still has none" test -e "$work/none/.ctrl"

mkdir "$m/app" && echo inside >"$m/app/f"
invite app app
mount_start invited "key=$work/keys/app" || exit 1
check "a mount with a credential" upgrades "$work/invited"
check "keeps its directory and its access" sh -c 'cp "$0/f" "$0/g"' "$work/invited"
mv "$work/keys/app" "$work/keys/gone"
check "and is not upgraded without that file" says 1 "key file" "$rgkvfs" upgrade "$work/invited"
install -m 644 "$work/keys/gone" "$work/keys/app"
check "the refusal names a file that others may read" says 1 "$work/keys/app" "$rgkvfs" upgrade "$work/invited"
mkdir "$m/other"
invite other other
mv "$work/keys/other" "$work/keys/app"
check "another credential is refused" says 1 "another secret or credential" "$rgkvfs" upgrade "$work/invited"
mv "$work/keys/gone" "$work/keys/app"
check_same "the mount goes on" "$(cat "$work/invited/g")" inside
check "and is upgraded with its own file" upgrades "$work/invited"

if has fusermount3 "the mount of a user"; then
    user=65534
    install -d -o $user "$work/user"
    install -o $user -m 600 "$RGKVFS_KEY" "$work/user.key"
    mknod -m 666 "$work/fuse" c 10 229 && mount --bind "$work/fuse" /dev/fuse # The system's may be for root alone.
    mount_by user "key=$work/user.key,timeout=10" as $user
    check "the owner upgrades" says 0 "$work/user: upgraded" as $user "$rgkvfs" upgrade --same-path
    if has systemd-tmpfiles "the cleaning of /tmp"; then
        touch "/tmp/rgkvfs-$user/unused"
        systemd-tmpfiles --clean - <<<"e /tmp/rgkvfs-$user - - - 0"
        check "a cleaning of /tmp removes files" test ! -e "/tmp/rgkvfs-$user/unused"
        check "but not the socket" upgrades "$work/user"
    fi
    check "root upgrades it, too" upgrades "$work/user"
    check_same "the mount works" "$(as $user cat "$work/user/app/f")" inside
    user_pid=$(mount_pid user)
    check_same "the mount and its helpers have kept their names" "$(names_of "$work/user")" rgkvfs
    check "the owner unmounts" as $user fusermount3 -u "$work/user"
    check "and the process ends" wait_until 20 process_gone "$user_pid"
    umount -l /dev/fuse
    rmdir "/tmp/rgkvfs-$user" 2>/dev/null
fi

# ---- the embedded node, and a mount without a socket ----

mkdir "$work/embedded"
"$rgkvfs" "$work/embedded" -f -o "data=$work/data" &
embedded_pid=$!
mount_pids+=("$embedded_pid")
mounted[embedded]=1
socket_of() { echo "/run/rgkvfs/$(mountpoint -d "$1")"; }
check "a mount with an embedded node, in the foreground" wait_until 60 mountpoint -q "$work/embedded"
check "can be upgraded at once" upgrades "$work/embedded"
node=$(children_of "$embedded_pid")
echo kept >"$work/embedded/f"
socket=$(socket_of "$work/none")
mv "$socket" "$socket.late"
"$work/newer" upgrade --program "$rgkvfs" "$work/none" >/dev/null &
order=$!
check "the command waits for a socket" wait_until 20 awaits_reply "$order"
mv "$socket.late" "$socket"
check "that comes late" wait "$order"
rm "$socket"
mount_start detached || exit 1
device=$(mountpoint -d "$work/detached")
exec 6<"$work/detached/app/f"
umount -l "$work/detached" && unset 'mounted[detached]'
all=$("$rgkvfs" upgrade --same-path 2>&1) # Other mounts of this machine run another path.
check_same "without a name the command fails for one mount" $? 1
check "it asks for a remount there" grep -q "$work/none: not upgraded: it needs a remount" <<<"$all"
check "and upgrades the later ones" grep -q "$work/embedded: upgraded" <<<"$all"
check "and one that only an open file keeps" grep -q "^detached mount $device: upgraded" <<<"$all"
check_same "which stays open" "$(cat <&6)" inside
exec 6<&-
check_same "the refused mount goes on" "$(cat "$work/none/app/f")" inside
check_same "the node goes on" "$(children_of "$embedded_pid") $(cat "$work/embedded/f")" "$node kept"
check_fails "its directory stays locked" flock -n "$work/data" true
socket=$(socket_of "$work/embedded")
check "the upgraded mount has a socket" test -S "$socket"
kill "$embedded_pid"
check "a signal still ends the mount" wait "$embedded_pid"
check "with its node" process_gone $node
check "and its socket" test ! -e "$socket"
check_fails "it is unmounted" mountpoint -q "$work/embedded"

# ---- a cluster that is down ----

echo timeout=60 >"$m/.ctrl/mount/options"
node_stop 1
check "an idle mount is upgraded, with its lock" upgrades "$m"
pauses_briefly() { [[ $("$rgkvfs" upgrade "$m") =~ pause\ of\ ([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -lt 300 ]; }
check "the pause does not wait for a group that is known to be down" wait_until 20 pauses_briefly
mkdir "$m/waits" &
waiting=$!
check "a call waits" wait_until 20 grep -q "/waits" "$m/.ctrl/mount/inflight"
check "then the upgrade is refused" says 1 "a call still waits" "$rgkvfs" upgrade "$m"
node_continue 1
check "and the call succeeds" wait "$waiting"
check_fails "the lock is held after all this" flock -n "$work/b/lock" true
done_testing

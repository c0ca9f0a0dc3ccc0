#!/bin/bash
# The volume plug-in when something dies: a mount, its supervisor, the plug-in, an engine or a machine. Then the same
# with the calls of the kubelet.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
limit 300
machines_make 2
plugins_start
for name in db other forgotten jailed; do succeeds 1 Create "$(with_options $name {})"; done
succeeds 1 Create "$(with_options web '{"shared":"true"}')"

# Only the kernel knows of these uses. The first one's minute ends before that of the volume "forgotten" below.
succeeds 1 Create "$(with_options thread {})"
succeeds 1 Create "$(with_options socket '{"shared":"true"}')"
for way in thread socket; do
    succeeds 2 Mount "$(named $way id)"
    nsenter --target "${holder[2]}" --mount python3 - $way $volumes/$way "$work/$way" \
        <"${top_srcdir:-.}/tests/system/containers/hidden_use.py" &
    container_pid[$way]=$!
    mount_pids+=($!)
    check "a $way uses a volume" wait_until 20 test -e "$work/$way.up"
done
mount_line() { on 2 grep " $volumes/$1 " /proc/self/mounts; }
line_before=$(mount_line socket)
succeeds 2 Unmount "$(named socket id)"
check "a volume that is in use after its Unmount can be mounted" succeeds 2 Mount "$(named socket id)"
check_same "it is the same mount" "$(mount_line socket)" "$line_before"
says 0 "$volumes/socket: upgraded" 2 upgrade $volumes/socket
# This namespace has a copy of each mount, which is no use.
namespace_start 2 idler true

# An engine is killed with its container, and sends no Unmount. The test comes back to that at its end.
container_start 2 forgotten orphan
container_start 2 other bystander
# A daemon may call chroot(2), after which its own mount table is empty.
jail() {
    namespace_start 2 "$2" "mkdir -p /mnt/data /mnt/jail; mount --bind $volumes/$1 /mnt/data" \
        "python3 -c 'import os, time; os.chroot(\"/mnt/jail\"); time.sleep(1000)'"
    wait_until 20 eval "[ \$(readlink /proc/${container_pid[$2]}/root) = /mnt/jail ]"
}
succeeds 2 Mount "$(named jailed id)"
check "a container is in a jail" jail jailed prisoner
container_kill orphan

# ---- the mount or its supervisor dies ----

dies_with_containers() {
    container_start 2 "$1" one && container_start 2 "$1" two || return 1
    # A sandboxed service has a copy of each mount. So has a monitor that binds the host's root.
    namespace_start 2 service true
    namespace_start 2 monitor "mkdir -p /mnt/host; mount --rbind /run /mnt/host"
    inside one 'echo synced >>log; sync log'
    kill "-$3" "$("$2" 2 "$1")"
    check "both containers end after $*" wait_until 30 eval 'has_ended one && has_ended two'
    check "no directory is left for a restart without Mount" is_gone 2 "$1"
    for name in service monitor bystander; do check_fails "the $name lives" has_ended $name; done
    container_kill service
    container_kill monitor
    must wait_until 20 eval "! supervisor_of 2 $1"
    check_fails "nothing mounts it again by itself" mount_of 2 "$1"
}
dies_with_containers db mount_of KILL
dies_with_containers db supervisor_of KILL
dies_with_containers web mount_of KILL
dies_with_containers web mount_of TERM
container_start 2 db one
jail db two
on 2 umount $volumes/db
check "an unmount ends the containers, also one in a jail" wait_until 30 eval 'has_ended one && has_ended two'
check "and leaves no directory" is_gone 2 db
must wait_until 20 eval '! supervisor_of 2 db'
on 2 mkdir -p $volumes/db/stray $volumes/unmounted/stray
check "a new Mount takes the volume again" container_start 2 db three
check_same "with all that was synced" "$(inside three 'xargs <log')" "synced synced"
succeeds 2 Unmount "$(named db one)"
check "a late Unmount of a killed container leaves it alone" is_mounted 2 db

# ---- the plug-in is restarted, and the mount upgraded ----

mount_before=$(mount_of 2 db)
plugin_stop 2 KILL
check "a container works without the plug-in" inside three 'echo alone >>log'
plugin_start 2
says 0 "$volumes/db: upgraded" 2 upgrade $volumes/db
check "the new plug-in knows the mount" container_start 2 db four
check_same "which is the same process" "$(mount_of 2 db)" "$mount_before"

# ---- the volume is lost ----

check "an operator evicts the owner" run 1 evict db /mnt/kv
check "the containers of a lost volume end" wait_until 30 eval 'has_ended three && has_ended four'
check "and so does its mount" wait_until 20 eval "! mount_of 2 db"

container_start 1 db first
container_start 1 web first-web
kill -STOP "$(mount_of 1 db)"
check "another machine gets the volume of a frozen one" container_start 2 db second
kill -CONT "$(mount_of 1 db)"
check "whose container ends when it comes back" wait_until 30 has_ended first
check_fails "and not the new one" has_ended second

# ---- a power cut ----

container_stop first-web
container_start 2 web second-web
for name in db web; do
    supervisor=$(supervisor_of 2 $name)
    [ $name != db ] || plugin_stop 2 KILL
    kill -KILL "$supervisor"
    on 2 sh -c "umount -l $volumes/$name; rm -r $volumes/$name /run/rgkvfs-plugin/slots/$name"
done
container_kill second
container_kill second-web
check "a silent machine still counts as a user" refuses "in use on kv2" 1 Remove "$(named web)"
plugin_start 2
check "until it is back" wait_until 30 run 1 volume remove web
check "a dead owner does not stand in the way" wait_until 30 run 1 volume remove db

# ---- a supervisor is stopped, as at a shutdown ----

succeeds 1 Create "$(with_options db {})"
# The container has two volumes, a child, and a process of `exec`. Each process logs its signals, and goes on.
succeeds 1 Create "$(with_options more {})"
for name in db more; do succeeds 1 Mount "$(named $name stopping)"; done
echo 'trap "echo $1 >>/mnt/data/signals" TERM; : >"/mnt/data/$1"; while :; do sleep 0.1; done' >"$work/logs-signals"
namespace_start 1 stopping "mkdir -p /mnt/data /mnt/more; mount --bind $volumes/db /mnt/data
    mount --bind $volumes/more /mnt/more" "sh -c 'unshare --mount sh $work/logs-signals child &
    exec sh $work/logs-signals first'"
inside stopping "sh $work/logs-signals exec >/dev/null 2>&1 &"
check "its processes are ready" wait_until 20 inside stopping 'ls first child exec'
kill -TERM "$(supervisor_of 1 db)" "$(supervisor_of 1 more)"
check "the container is asked to end" wait_until 20 inside stopping 'test -s signals'
check "the container can still write" inside stopping 'echo goodbye >log'
check "a further one does not get that mount" refuses "has not ended yet" 1 Mount "$(named db further)"
mapfile -t processes < <(pgrep -f "^sh $work/logs-signals")
kill -KILL "${processes[@]}"
check "the mounts end after it" wait_until 20 eval '! supervisor_of 1 db && ! supervisor_of 1 more'
check_same "only its first process got SIGTERM, and only once" "$(get 1 db/signals)" first
check_same "and has stored everything" "$(get 1 db/log)" goodbye

# ---- an engine that copies an image's files by their paths, and holds none open ----

succeeds 1 Create "$(with_options copied {})"
# This curl lives on after its request, because its output has no reader.
mkfifo "$work/unread"
nsenter --target "${holder[1]}" --mount curl -s -o "$work/unread" --unix-socket $socket -d "$(named copied copy)" \
    http://plugin.moby.localhost/VolumeDriver.Mount &
container_pid[engine]=$!
mount_pids+=($!)
disown
users=/run/rgkvfs-plugin/slots/copied/users
must wait_until 60 on 1 grep -qs copy $users
a_minute_passes() {
    on 1 flock ${users%/*}/lock sed -i -E 's/("used_us": )[0-9]+/\10/' $users
    wait_until 90 eval "! on 1 grep -qs 'used_us.: 0' $users"
}
a_minute_passes
check "the count of a running engine holds its volume" on 1 touch $volumes/copied/first
a_minute_passes
check "as long as the kernel sees accesses" is_mounted 1 copied
a_minute_passes
check "but a lost Unmount does not hold it for ever" wait_until 20 eval '! supervisor_of 1 copied'
container_kill engine

# ---- what nothing uses ----

check "a volume without a container is released" wait_until 90 is_gone 2 forgotten
check "and a stray directory is moved away" is_gone 2 unmounted
check "a volume with a container is not released" inside bystander 'echo hello >file'
check "even if that is in a jail" is_mounted 2 jailed
container_stop bystander
for way in thread socket; do
    check "nor one that only a $way has" wait_until 20 is_mounted 2 $way
    : >"$work/$way.go"
    must wait_until 20 has_ended $way
    succeeds 2 Unmount "$(named $way id)"
    check "the mount ends after that use" wait_until 30 eval "! supervisor_of 2 $way"
    check_same "and has stored its write" "$(get 1 $way/$way)" kept
done
container_kill idler
done_testing

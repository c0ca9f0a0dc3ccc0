#!/bin/bash
# The volume plug-in, with the requests that Docker's engine sends: names and options, one owner, shared volumes,
# removing and restoring, and an outage. No engine runs here; plugin-podman.sh has one.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 240
chmod a+x "$work"
machines_make 2
on 1 mount --mkdir -t tmpfs tmpfs /var/lib/rgkv
with_dictated_space plugins_start
check "init offers the plug-in" printed "rgkvfs plugin enable"

# ---- the handshake ----

reply=$(post 1 Plugin.Activate "")
check_same "it is a volume driver" "$(field 'r["Implements"]')" "['VolumeDriver']"
call 1 Capabilities
check_same "its volumes exist on all machines" "$(field 'r["Capabilities"]["Scope"]')" global
check_same "only root can use the socket" "$(on 1 stat -c '%a %u' $socket)" "600 0"
on 1 chmod -R a+rwX /run/docker
check_fails "also if its mode is opened" on 1 setpriv --reuid 7 curl -sf --unix-socket $socket -d {} x/Plugin.Activate
check "an unknown call is not found" test "$(post 1 VolumeDriver.Resize {} | tail -n 1)" = 404
check "a large request is refused" test "$(post 1 VolumeDriver.Get "$(printf %70000s "")" | tail -n 1)" = 413
says 1 "runs already" 1 plugin
says 3 "did you mean enable?" 1 plugin enbale

# ---- names and options are text ----

for name in "" . .. ../etc a/b a,ro "a b" -o .ctrl .volumes a@b 'a\nb' 'a%n' 'ä' "$(printf 'n%.0s' {1..181})"; do
    for what in Create Get Mount Unmount Path Remove; do
        check "$what refuses the name $name" refuses "is no name for a volume" 1 $what "$(named "$name")"
    done
done
for body in " " "[]" '{"Name":"a\u0000b"}' '{"Name":'; do
    check "the body $body is refused" refuses "no JSON object" 1 Create "$body"
done
check "a misspelt option is named" refuses "did you mean size?" 1 Create "$(with_options x '{"sise":"1G"}')"
check "a size has no further options" refuses "write a size" 1 Create "$(with_options x '{"size":"1G,ro"}')"
check "mount options are none" refuses "its options are size" 1 Create "$(with_options x '{"o":"prefix=/"}')"
check "none of that made a file" prints_nothing on 1 ls -A /mnt/kv

# ---- one owner ----

check "an unknown volume is not found" refuses "no such volume" 1 Get "$(named db)"
check "nor mounted" refuses "no such volume" 1 Mount "$(named db id)"
check "a size without a unit is accepted" succeeds 1 Create "$(with_options tiny '{"size":"20"}')"
call 1 Get "$(named tiny)"
check_same "with a warning" "$(field 'r["Volume"]["Status"]["warning"]')" \
    "size=20 means 20 bytes; did you mean 20M or 20G?"
on 1 rm -rf /mnt/kv/tiny /mnt/kv/.volumes/tiny
check "a volume is made" succeeds 1 Create "$(with_options db '{"size":"2M","uid":"70","gid":"71"}')"
check "again, as Swarm does on each machine" succeeds 2 Create "$(with_options db null)"
check "but not as a shared one" refuses "exists with shared=false" 2 Create "$(with_options db '{"shared":"true"}')"
check_same "it is a top-level directory" "$(on 1 stat -c '%F %a %u %g' /mnt/kv/db)" "directory 755 70 71"
check_same "the other machine lists it" "$(listed 2)" db
call 2 Path "$(named db)"
check_same "it has no path before it is mounted" "$(field 'r["Mountpoint"]')" ""

check "a container gets it" container_start 1 db one
check_same "at its mount point" "$(field 'r["Mountpoint"]')" $volumes/db
check "it has neither .ctrl nor .snapshots" inside one 'test ! -e .ctrl -a ! -e .snapshots; echo hello >file'
check "commands still find the mount of the cluster" on 1 setpriv --reuid 7 "$rgkvfs" health
check_errno EDQUOT "its size is a limit" inside one 'head -c 3M /dev/zero >large'
inside one 'rm large'
call 2 Get "$(named db)"
check_same "Get names the owner" "$(field 'r["Volume"]["Status"]["owner"]')" kv1
check "another machine fails with the owner's host" refuses kv1 2 Mount "$(named db two)"
check "and has no directory that a container could get" is_gone 2 db
check "nobody can remove it" refuses "in use on kv1" 2 Remove "$(named db)"

check "a second container shares the mount" container_start 1 db beside
check "docker cp repeats an ID" succeeds 1 Mount "$(named db one)"
succeeds 1 Unmount "$(named db one)"
succeeds 1 Unmount "$(named db never-mounted)"
container_stop beside
check "the mount stays for the first container" inside one 'echo last >>file'
patience=1 call 2 Mount "$(named db impatient)"
post 2 VolumeDriver.Mount "$(named db two)" >"$work/waiter" &
must wait_until 20 mount_of 2 db
check "it ends with its last container" container_stop one
check "and leaves no directory" wait_until 20 is_gone 1 db
wait $!
check_same "a waiting machine gets all that was written" "$(on 2 cat $volumes/db/file | xargs)" "hello last"
succeeds 2 Unmount "$(named db two)"
check "a request that its engine gave up is no user" is_gone 2 db

container_start 1 db one
post 2 VolumeDriver.Mount "$(named db late)" >"$work/waiter" &
must wait_until 20 mount_of 2 db
kill -STOP "$(mount_of 2 db)"
container_stop one
check "a volume is removed while a standby waits for it" wait_until 20 run 1 volume remove db
kill -CONT "$(mount_of 2 db)"
wait $!
check "the standby fails" grep -q "no such directory" "$work/waiter"
check "and makes no empty one in its place" run 1 volume restore db

# ---- shared volumes ----

check "a shared volume is made" succeeds 1 Create "$(with_options web '{"shared":"true"}')"
check "two machines mount it" eval 'container_start 1 web web1 && container_start 2 web web2'
inside web1 'echo 1 >>log'
inside web2 'echo 2 >>log; test ! -e .ctrl'
check_same "and both write" "$(inside web1 'xargs <log')" "1 2"
check "it has access control lists" inside web1 'setfacl -m u:9:r log; getfacl -n log | grep -q ^user:9:r'
check_same "its calls never time out" "$(tr '\0,' '\n' <"/proc/$(mount_of 2 web)/cmdline" | grep -cx hard)" 1
container_stop web1
check "it cannot be removed while another machine uses it" refuses "in use on kv2" 1 Remove "$(named web)"
container_stop web2
check "an engine cannot afterwards either" refuses "may still need the volume web" 1 Remove "$(named web)"
check "but a command can" run 1 volume remove web
check "a shared volume is restored" run 2 volume restore web
check "a restored volume is still shared" eval 'container_start 1 web web1 && container_start 2 web web2'
container_stop web1
check "--force ignores its users" run 1 volume remove --force web
succeeds 1 Create "$(with_options web '{"shared":"true"}')"
check "a further container gets the new volume of that name" \
    eval 'container_start 2 web new && inside new "! test -e log"'
check "and the container of the removed one ends" wait_until 30 has_ended web2
on 1 rm /mnt/kv/.volumes/web
succeeds 1 Create "$(with_options web {})"
check "so does one whose volume has got an owner" wait_until 60 has_ended new
on 1 rm /mnt/kv/.volumes/web
succeeds 1 Create "$(with_options web '{"shared":"true"}')"
container_start 2 web new
on 1 rmdir /mnt/kv/web
check "and one whose directory is removed by hand" wait_until 60 has_ended new

# ---- directories that the plug-in did not make ----

on 1 sh -c 'mkdir /mnt/kv/photos && echo picture >/mnt/kv/photos/1.jpg && echo text >/mnt/kv/note'
check "Docker does not find one by accident" refuses "no such volume" 1 Get "$(named photos)"
check "it is not removed" refuses "did not make" 1 Remove "$(named photos)"
check "Create adopts it" succeeds 1 Create "$(with_options photos '{"shared":""}')"
check "Get says so" eval 'succeeds 1 Get "$(named photos)" && [[ $reply == *"existed before the volume"* ]]'
check "with its files" eval 'container_start 2 photos viewer && inside viewer "test -s 1.jpg" && container_stop viewer'
check "and it is still not removed" refuses "did not make" 1 Remove "$(named photos)"
says 1 "did not make" 1 volume remove --force photos
succeeds 1 Create "$(with_options replaced {})"
on 1 sh -c 'rmdir /mnt/kv/replaced && mkdir /mnt/kv/replaced'
check "nor is one that has replaced the plug-in's" refuses "did not make" 1 Remove "$(named replaced)"
put 1 .volumes/replaced '{"adopted": false}'
check "a creation that has ended half-way is completed" succeeds 1 Create "$(with_options replaced '{"size":"1M"}')"
check_same "with its limit" "$(summary_of 1 replaced)" "False None 0 1048576 False"
must run 1 volume set replaced size=2M
succeeds 2 Create "$(with_options replaced '{"size":"1M"}')"
check_same "a repeated Create does not lower a raised limit" "$(summary_of 1 replaced)" "False None 0 2097152 False"
put 1 .volumes/replaced garbage
says 0 photos 1 volume list
check "a damaged record is named" printed ".volumes/replaced is damaged"
on 1 rm -r /mnt/kv/replaced /mnt/kv/.volumes/replaced
check "a file is no volume" refuses "no directory" 1 Create "$(with_options note {})"

# ---- removing and restoring ----

# An engine's `volume prune` sends the same request as its `volume rm`.
is_spared() { refuses "run: rgkvfs volume remove $2" "$1" Remove "$(named "$2")"; } # MACHINE VOLUME
uses() { succeeds "$1" Mount "$(named "$2" brief)" && succeeds "$1" Unmount "$(named "$2" brief)"; }
for name in own moved; do must succeeds 1 Create "$(with_options $name {})" && must uses 1 $name; done
must succeeds 2 Create "$(with_options own {})"
check "a standby does not remove a stopped database" is_spared 2 own
on 2 hostname kv1 && on 2 sh -c 'echo 0123456789abcdef0123456789abcdef >/etc/machine-id'
check "even with the creator's host name" is_spared 2 own
on 2 hostname kv2
must run 1 volume rename moved renamed && must uses 2 renamed && must run 1 volume rename renamed moved
for i in 1 2; do check "machine $i does not remove a volume that both have used" is_spared $i moved; done
must run 1 volume create by-hand && must succeeds 1 Create "$(with_options by-hand {})"
check "no engine removes a volume that it has not created" is_spared 1 by-hand
check "the only machine of a volume removes it" succeeds 1 Remove "$(named own)"
for name in moved by-hand db; do check "the command removes $name" run 2 volume remove $name; done
check_same "for all machines" "$(listed 1)" photos
says 0 "$(date -u -d '7 days' +%Y-%m)" 1 volume list
check "a removed volume is listed" printed .removed-db-
check "the name is free" succeeds 1 Create "$(with_options db {})"
check "for an empty volume" prints_nothing on 1 ls -A /mnt/kv/db
says 1 "add a new name" 1 volume restore db
says 3 "no name for a volume" 1 volume restore db db,ro
for odd in '[]' 7 '{"name": [], "volume": 1, "delete_logged_s": "x"}'; do put 1 ".volumes/.removed-${#odd}" "$odd"; done
on 1 mkdir /mnt/kv/.volumes/{.removed-,}folder /mnt/kv/folder "/mnt/kv/.volumes/.removed-$(printf '\377%.0s' {1..200})"
says 0 .removed-db- 1 volume list
check "a record that is no object is named" printed ".volumes/.removed-2 is damaged"
on 1 rmdir /mnt/kv/folder
check "it is restored under another name" run 1 volume restore db old
check_same "one command restores the files" "$(get 1 old/file | xargs)" "hello last"
check_same "with its limit" "$(summary_of 2 old)" "False None 11 2097152 True"
says 1 "not among the removed" 1 volume restore old

# The test edits the two deadlines in a record, since it cannot wait for seven days.
expire() { on 1 sh -c "sed -i -E 's/(\"$2\": )[0-9]+/\\10/' /mnt/kv/.volumes/.removed-$1-*"; }
is_kept() { on 1 sh -c "ls -d /mnt/kv/.removed-$1-* || ls /mnt/kv/.volumes/.removed-$1-*" >/dev/null 2>&1; }
on 1 python3 -c 'import os
os.chdir("/mnt/kv/old")
for i in range(150): os.symlink("/mnt/kv/photos", str(i))
for i in range(30): os.mkdir("d" * 100); os.chdir("d" * 100); open("f", "w").close(); os.link("f", "g")'
run 1 volume snapshot old@last && run 1 volume snapshot db@last || die "no snapshots"
must run 1 volume remove old
succeeds 1 Remove "$(named db)"
expire db expires_s
expire old expires_s
expire old delete_logged_s
for i in 1 2; do plugin_stop $i; done
for i in 1 2; do plugin_start $i; done
check "a removed volume is deleted when its time is over" wait_until 60 eval '! is_kept old'
check "but not because of a wrong wall clock" is_kept db
check "and not before" is_kept web
says 1 "no snapshot old@last" 1 volume remove old@last # It has gone with its volume.
check "a volume that is kept has its snapshot" run 1 volume remove db@last
check_same "a symbolic link is not followed" "$(get 1 photos/1.jpg)" picture

# ---- an outage ----

succeeds 1 Create "$(with_options elsewhere {})"
plugin_stop 2
plugin_start 2
check "a machine learns of the others' volumes" wait_until 60 test -e "$work/2/lib/rgkvfs-plugin/known/elsewhere"
node=$(processes 1 rgkvd)
kill -STOP "$node"
plugin_stop 2 KILL
says 3 "does not go with volume=" 2 plugin -o cache=5
plugin_start 2 10.0.0.1
check "Get answers for them in an outage, and after a restart" succeeds 2 Get "$(named elsewhere)"
check_same "so does List" "$(listed 2)" "elsewhere photos"
check "Get invents no volume" refuses "" 2 Get "$(named unknown)"
kill -CONT "$node"

# ---- full disks ----

on 1 sh -c 'echo picture >/mnt/kv/elsewhere/2.jpg'
succeeds 1 Remove "$(named elsewhere)"
expire elsewhere expires_s
expire elsewhere delete_logged_s
says 1 "not among the removed" 1 volume restore elsewhere
must succeeds 1 Create "$(with_options cramped '{"shared":"true"}')"
dictate_free 20 "$(data_of 1)"
check "the cluster is full" wait_until 60 eval '! put 1 probe more'
check "an existing volume needs no space for a Create" succeeds 2 Create "$(with_options photos '{"size":"1G"}')"
check "a shared volume is still mounted" container_start 2 photos cleaner
check "so that its files can be deleted" inside cleaner 'rm 1.jpg'
must uses 2 cramped
plugin_stop 1
plugin_start 1
check "an expired volume is deleted" wait_until 60 eval '! is_kept elsewhere'
restore_free "$(data_of 1)"
check "a use on full disks counts against the creator" is_spared 1 cramped
check "with space, the use is recorded" wait_until 60 refuses "in use on kv2" 1 Remove "$(named photos)"
container_stop cleaner
done_testing

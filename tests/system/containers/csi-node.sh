#!/bin/bash
# The Node service of the CSI driver, with the calls that a kubelet makes.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/csi-lib.sh"
limit 300
machines_make 3
mkdir "$work/bin"
printf '#!/bin/sh\necho "$@" "$(cat)" >>%s/k3s.log\n' "$work" >"$work/bin/k3s"
chmod +x "$work/bin/k3s"
PATH=$work/bin:$PATH
other=${holder[3]} # Machine 3 gets a cluster of its own.
unset 'holder[3]'
plugins_start
holder[3]=$other
for name in db far solo; do succeeds 1 Create "$(with_options $name '{"size":"64M","private":"true"}')"; done
succeeds 1 Create "$(with_options web '{"shared":"true"}')"

driver_start() {
    nsenter --target "${holder[$1]}" --mount --net --uts "$csi_program" --endpoint "$work/$1.sock" \
        >>"$work/node-csi$1.log" 2>&1 &
    mount_pids+=($!)
    disown
    wait_until 20 csi_is_ready "$work/$1.sock" || die "the driver of machine $1 does not start"
}
# The kubelet's directory is a link, as it often is.
pods=/var/lib/kubelet/pods
for i in 1 2; do
    on $i sh -ec 'mkdir -p "/var/lib/big disk/pods"; ln -s "big disk" /var/lib/kubelet'
    driver_start $i
done
# answers STATUS MACHINE METHOD [REQUEST]
answers() {
    csi_call "$work/$2.sock" "$3" "${4:-}"
    [ "$csi_status" = "$1" ] || { echo "  $csi_status: $csi_message"; return 1; }
}
# publish STATUS MACHINE VOLUME POD [MODE [FIELDS [MOUNT_FIELDS]]]
publish() {
    answers "$1" "$2" NodePublishVolume "volume_id: '$3' target_path: '$pods/$4' ${6:-}
        volume_capability { mount { ${7:-} } access_mode { mode: ${5:-SINGLE_NODE_MULTI_WRITER} } }"
}
unpublish() { answers "$1" "$2" NodeUnpublishVolume "volume_id: '$3' target_path: '$pods/$4'"; }
stats() { answers "$1" "$2" NodeGetVolumeStats "volume_id: '$3' volume_path: '$pods/$4'"; }
said() { [[ $csi_message == *"$1"* ]] || { echo "  $csi_message"; return 1; }; }
binds() { on "$1" grep "/pods/$2 " /proc/self/mountinfo; }
no_trace() { on "$1" sh -c "! test -e $pods/$2 && ! grep -rqs '$pods/$2\"' /run/rgkvfs-plugin"; }
aside() { csi_files=$work/csi-$1 "${@:2}" & }

check "the node has an id" answers OK 2 NodeGetInfo
check_same "its host name" "$csi_reply" 'node_id: "kv2"'
# The name of the fail-over's ping file has a hash of the node's id.
ping=.volumes/.ping-5341aba436c11a47
on 2 hostname attic
check "a renamed machine is pinged by its id" put 1 $ping '{}'
check "and answers" wait_until 60 on 1 test ! -e /mnt/kv/$ping
on 2 hostname kv2
check "the node says that it moves no pods" \
    wait_until 20 grep -q "no administrator's kubeconfig" "$work/node-plugin2.log"
check "and capabilities" answers OK 2 NodeGetCapabilities
check_same "without staging" "$(grep -o '[A-Z_]\{4,\}' <<<"$csi_reply" | xargs)" \
    "GET_VOLUME_STATS SINGLE_NODE_MULTI_WRITER"

# ---- an owned volume ----

plugin_stop 1
check "a volume is published without the plug-in" publish OK 1 db a
publish OK 1 solo b
nsenter --target "${holder[1]}" --mount sh -c "cd $pods/b; : >$work/busy; exec sleep 1000" &
busy=$!
mount_pids+=($!)
must wait_until 20 test -e "$work/busy"
check "a busy volume is unpublished" unpublish OK 1 solo b
kill $busy
wait $busy
check "the repetition releases it" eval 'unpublish OK 1 solo b && wait_until 20 is_gone 1 solo'
plugin_start 1
check "and written" on 1 sh -ec "head -c 1000000 /dev/zero >$pods/a/file; sync $pods/a/file"
is_refused_with_owner() { publish FAILED_PRECONDITION 2 db a && said "owned by a mount on kv1"; }
aside owner is_refused_with_owner # It waits for the owner.
waiting=$!
line=$(binds 1 a)
check "a repetition succeeds" publish OK 1 db a
check "read-only is another publication" publish ALREADY_EXISTS 1 db a "" "readonly: true"
check "as is another mode" publish ALREADY_EXISTS 1 db a SINGLE_NODE_SINGLE_WRITER
check "and another volume" publish ALREADY_EXISTS 1 web a
check "which cannot unpublish it" unpublish OK 1 web a
check_same "the bind is still the first one" "$(binds 1 a)" "$line"

check "the statistics come" stats OK 1 db a
check "with the limit and the usage" grep -qE 'available: 66[0-9]{6} total: 67108864 used: 10[0-9]{5} ' <<<"$csi_reply"
check "but not for another path" stats NOT_FOUND 1 db b
check "or another volume" stats NOT_FOUND 1 web a

for i in 1 2 3; do
    aside $i publish OK 1 db b
    calls[i]=$!
done
for i in 1 2 3; do check "concurrent call $i succeeds" wait "${calls[i]}"; done
check_same "and they make one bind" "$(binds 1 b | wc -l)" 1
check "it is unpublished" unpublish OK 1 db b
check "again" unpublish OK 1 db b
check "without a trace" no_trace 1 b

# ---- read-only, and mount flags ----

is_read_only() {
    publish OK 1 db b "$@" && on 1 test -s $pods/b/file && on 1 touch $pods/b/new 2>&1 | grep -q Read-only &&
        unpublish OK 1 db b
}
check "readonly counts" is_read_only "" "readonly: true" "mount_flags: 'rw'"
check "as does a reader's mode" is_read_only SINGLE_NODE_READER_ONLY
check "and a flag" is_read_only "" "" "mount_flags: 'ro'"
# The bind must have its flags from the start: a later remount would not reach its copy in a slave mount namespace.
on 1 mount --make-shared /var/lib
nsenter --target "${holder[1]}" --mount unshare --mount --propagation slave sh -c ": >$work/slave; exec sleep 1000" &
slave=$!
mount_pids+=($!)
disown
must wait_until 20 test -e "$work/slave"
check "harmless flags are taken" publish OK 1 db b "" "" "mount_flags: ['noexec,noatime', 'ro']"
check "the bind appears with them" grep -q '/pods/b ro,nosuid,nodev,noexec,noatime ' /proc/$slave/mountinfo
check_same "the other pod has none" "$(binds 1 a | cut -d' ' -f6)" "$(cut -d' ' -f6 <<<"$line")"
unpublish OK 1 db b
kill $slave

# ---- refusals ----

check "an option of the mount is refused" publish INVALID_ARGUMENT 1 db b "" "" "mount_flags: 'ro,prefix=web'"
check "by its name" said "mountOptions cannot have prefix"
for name in missing ../db db,ro; do check "$name is no volume" publish NOT_FOUND 1 $name b; done
check_same "and none is made" "$(listed 1)" "db far solo web"
succeeds 1 Create "$(with_options old '{}')"
run 1 volume remove old
check "nor is a removed one" publish NOT_FOUND 1 old b
check "which can be restored" said "rgkvfs volume restore old"
for name in db solo; do
    check "$name is not for many machines" publish FAILED_PRECONDITION 1 $name b MULTI_NODE_MULTI_WRITER
done
check "a mode is needed" publish INVALID_ARGUMENT 1 db b UNKNOWN
check "a volume, too" publish INVALID_ARGUMENT 1 "" b
check "block is refused" answers INVALID_ARGUMENT 1 NodePublishVolume \
    "volume_id: 'db' target_path: '$pods/b' volume_capability { block {} access_mode { mode: SINGLE_NODE_WRITER } }"
check "the refusals leave nothing" no_trace 1 b
pods=var/lib check "a target is absolute" publish INVALID_ARGUMENT 1 db b
on 1 sh -ec "cd $pods; mkdir real foreign full empty; ln -s real link; : >full/data; mount -t tmpfs other foreign"
for name in link link/ link/.; do check "$name is no target" publish INVALID_ARGUMENT 1 db $name; done
check "nor is a foreign mount" publish FAILED_PRECONDITION 1 db foreign
for name in link foreign full empty; do check "the unknown target $name is unpublished" unpublish OK 1 db $name; done
check_same "only the empty one goes" "$(on 1 ls $pods/ | xargs) $(binds 1 foreign | wc -l)" "a foreign full link real 1"
publish OK 1 db b
on 1 mount -t tmpfs other $pods/b
check "a mount on top of the bind stays" unpublish FAILED_PRECONDITION 1 db b
on 1 umount $pods/b
check "until it has gone" unpublish OK 1 db b

# ---- ReadWriteOncePod ----

check "a pod cannot be alone beside another" publish FAILED_PRECONDITION 1 db b SINGLE_NODE_SINGLE_WRITER
for i in 1 2; do
    aside $i publish OK 1 solo s$i SINGLE_NODE_SINGLE_WRITER >/dev/null
    calls[i]=$!
done
wait "${calls[1]}" "${calls[2]}"
check_same "one of two concurrent pods wins" "$(binds 1 's[12]' | wc -l)" 1
check "and stays alone" publish FAILED_PRECONDITION 1 solo b
for i in 1 2; do unpublish OK 1 solo s$i; done
check "the mount ends with it" wait_until 20 is_gone 1 solo

# ---- a shared volume, whose mount hangs ----

for i in 1 2; do check "machine $i has a shared volume" publish OK $i web w MULTI_NODE_MULTI_WRITER; done
on 2 sh -c "echo page >$pods/w/index"
check "and a reader" publish OK 1 web r MULTI_NODE_READER_ONLY
check_same "which reads" "$(on 1 cat $pods/r/index)" page
check_errno EROFS "only" on 1 touch $pods/r/new
frozen=$(mount_of 1 web)
kill -STOP "$frozen"
check "a repetition does not wait for the mount" publish OK 1 web r MULTI_NODE_READER_ONLY
check "nor do the statistics" stats OK 1 web r
check "which have the cluster's room" grep -qE 'available: [0-9]+ total: [0-9]+ ' <<<"$csi_reply"
check "nor does the end" unpublish OK 1 web r
kill -CONT "$frozen"
for i in 1 2; do unpublish OK $i web w; done

# ---- calls that end while they wait for an owner ----

publish OK 2 far f
ends_while_waiting() {
    csi_on="on 1" aside far publish NONE 1 far f
    local call=$!
    wait_until 20 supervisor_of 1 far || return 1
    processes 1 "$1" | xargs kill -KILL
    wait $call
}
check "a caller gives up" ends_while_waiting curl
check "a cancelled call leaves nothing" wait_until 20 eval 'no_trace 1 f && ! supervisor_of 1 far'
check "the driver is killed with a call" ends_while_waiting rgkvfs-csi
check "a pod outlives the driver" on 1 sh -ec "echo more >>$pods/a/file; sync $pods/a/file"
driver_start 1
unpublish OK 2 far f
check "the repetition of a killed call gets the volume" publish OK 1 far f
check "and its end" unpublish OK 1 far f
check "leaves nothing" wait_until 20 eval 'no_trace 1 f && is_gone 1 far'

# ---- the plug-in's chores ----

users=/run/rgkvfs-plugin/slots/db/users
on 1 flock ${users%/*}/lock sed -i -E 's/("used_us": )[0-9]+/\10/' $users
check "the chore visits a volume that seems idle" wait_until 60 eval "! on 1 grep -qs 'used_us.: 0' $users"
check "and leaves it to its pod" is_mounted 1 db

many=MULTI_NODE_MULTI_WRITER pod=
for pair in name=db-0 namespace=shop uid=uid-1; do
    pod+=" volume_context { key: 'csi.storage.k8s.io/pod.${pair%=*}' value: '${pair#*=}' }"
done
publish OK 1 web d $many "$pod"
namespace_start 1 service true
namespace_start 1 pod "mkdir -p /mnt/data; mount --bind $pods/d /mnt/data"
check "no pod is deleted so far" test ! -e "$work/k3s.log"
kill -KILL "$(mount_of 1 web)"
check "the containers of a dead mount end" wait_until 30 has_ended pod
check "their pod is deleted by its UID" \
    wait_until 30 grep -q 'delete --raw /api/v1/namespaces/shop/pods/db-0 .*"uid": "uid-1"' "$work/k3s.log"
check_fails "a service with a copy of the pod's mount lives" has_ended service
container_kill service
check "a repetition does not hide that" publish UNAVAILABLE 1 web d $many "$pod"
check "the next pod gets a new mount" publish OK 1 web w $many
check "the old one goes" unpublish OK 1 web d
check_same "and the files stay" "$(on 1 cat $pods/w/index)" page
unpublish OK 1 web w

check "the other machine has heard of the owner" wait $waiting
check "and keeps nothing" no_trace 2 a

# ---- a driver of another cluster ----

set_up 3 init /mnt/kv
for words in db "web shared=true" "aside shared=true"; do run 3 volume create $words; done
cp "$work/3/etc/rgkvfs/key" "$work/other.key"
csi_start 1 "$work/other.sock" 10.0.0.3 -o "key=$work/other.key"
publish OK 1 web w $many
for words in "db b" "db a" "web b $many"; do
    check "the mount of $words does not serve it" publish FAILED_PRECONDITION other $words
    check "and it hears why" said "of another cluster, at 10.0.0.1"
done
check_same "the shared mount goes on" "$(on 1 cat $volumes/web/index)" page
unpublish OK 1 web w
check "it mounts a volume with another name" publish OK other aside o $many
check "which the plug-in does not hand out" refuses "of another cluster, at 10.0.0.3" 1 Mount "$(named aside id)"

plugin_stop 1
on 1 sed -i 's/10\.0\.0\.1/10.0.0.99/g' ${users%/*}/controllers
check "a mount with former addresses serves its own cluster" publish OK 1 db b
unpublish OK 1 db b
plugin_start 1
check "it gets the present ones" wait_until 30 grep -q "db has the new addresses" "$work/node-plugin1.log"
check "but the other cluster's mount does not" no_match "aside has the new addresses" "$work/node-plugin1.log"
unpublish OK other aside o
node=$(processes 1 rgkvd)
kill -STOP "$node"
check "a repetition needs no cluster" publish OK 1 db a
kill -CONT "$node"
done_testing

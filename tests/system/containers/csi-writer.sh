#!/bin/bash
# A claim without ReadWriteMany has one writing machine, although its readers make its volume a shared one.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/csi-lib.sh"
limit 300
machines_make 2

# The API server's objects are files.
api=$work/api
mkdir "$api"
printf '#!/bin/sh\ncat "%s/${7##*/}"\n' "$api" >"$api/k3s"
chmod +x "$api/k3s"
export PATH=$api:$PATH RGKVFS_KUBECONFIG=$api/k3s
# persistent VOLUME MODES
persistent() {
    echo '{"spec": {"accessModes": ['"$2"'], "claimRef": {"name": "data"}, "csi": {"volumeHandle": "'"$1"'"}}}' \
        >"$api/pv-$1"
}
plugins_start
for i in 1 2; do csi_start $i "$work/$i.sock"; done

once=SINGLE_NODE_MULTI_WRITER readers=MULTI_NODE_READER_ONLY many=MULTI_NODE_MULTI_WRITER
create() {
    csi_expect OK "$work/1.sock" CreateVolume \
        "name: '$1' $(printf 'volume_capabilities { mount {} access_mode { mode: %s } } ' "${@:2}")"
}
at() { echo "/var/lib/pods/$2/pv-$1/mount"; } # VOLUME POD
# publish STATUS MACHINE VOLUME POD MODE [FIELDS]
publish() {
    csi_call "$work/$2.sock" NodePublishVolume "volume_id: '$3' target_path: '$(at "$3" "$4")' ${6:-}
        volume_capability { mount {} access_mode { mode: $5 } }
        volume_context { key: 'csi.storage.k8s.io/pod.namespace' value: 'shop' }
        volume_context { key: 'csi.storage.k8s.io/pod.name' value: '$4' }"
    [ "$csi_status" = "$1" ] || { echo "  $csi_status: $csi_message"; return 1; }
}
unpublish() { csi_call "$work/$1.sock" NodeUnpublishVolume "volume_id: '$2' target_path: '$(at "$2" "$3")'"; }
# MACHINE VOLUME POD
writes() { on "$1" sh -ec "cd $(at "$2" "$3"); echo $3 >>log; sync log ."; }
is_read_only() { writes "$@" 2>&1 | grep -q Read-only; }
reads() { [ "$(on "$1" cat "$(at "$2" "$3")/log" | xargs)" = "$4" ]; }
# waits MACHINE VOLUME POD MODE TEXT
waits() { publish FAILED_PRECONDITION "${@:1:4}" && [[ $csi_message == *"$5"* ]]; }
aside() { csi_files=$work/csi-$3 "$@" & }

# ---- the record has the modes, in either order ----

create db $once $readers
create back $readers $once
create both $readers $once $many
check "a reader comes first" publish OK 1 db near $once "readonly: true"
check "a writer of its machine gets the claim" publish OK 1 db first $once
check "and writes" writes 1 db first
check "a repetition succeeds" publish OK 1 db first $once
check "a reader of another machine gets the claim" publish OK 2 db far $once "readonly: true"
check "and reads" reads 2 db far first
check "a writer gets a claim that begins with ReadOnlyMany" publish OK 1 back first $readers
check "and writes" writes 1 back first

# These volumes have no access modes in their records, like the volumes of release 0.13.0.
for name in old wide blind narrowed; do succeeds 1 Create "$(with_options $name '{"shared":"true"}')"; done
persistent old '"ReadWriteOnce", "ReadOnlyMany"'
persistent wide '"ReadWriteOnce", "ReadWriteMany"'
check "a claim without recorded modes gets a writer" publish OK 1 old first $once
check "so does a claim whose modes are unknown" eval "publish OK 1 blind first $once && writes 1 blind first"
check "and the log names the cause" grep -q "only one machine can write to the shared volume blind, .* is unknown" \
    "$work/node-csi1.log"

# Each of these calls waits for the owner.
declare -A calls
for words in "db $once" "back $readers" "old $once" "blind $once"; do
    aside waits 2 "${words% *}" second "${words#* }" "owned by a mount on kv1"
    calls[${words% *}]=$!
done

# ---- what the API server adds ----

echo '{"spec": {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}],
    "containers": [{"volumeMounts": [{"name": "v", "readOnly": true}]}]}}' >"$api/modest"
check "a pod with read-only volumeMounts is a reader" publish OK 2 old modest $once
check "and cannot write" is_read_only 2 old modest
for i in 1 2; do
    check "ReadWriteMany in the record lets machine $i write" eval "publish OK $i both w $readers && writes $i both w"
    check "as it does in the PersistentVolume" eval "publish OK $i wide w $once && writes $i wide w"
done
check_same "known modes leave no such line" "$(cat "$work"/node-csi?.log | grep "only one" | grep -vc blind)" 0

persistent narrowed '"ReadWriteOnce", "ReadWriteMany"'
must publish OK 1 narrowed w $once
persistent narrowed '"ReadWriteOnce", "ReadOnlyMany"'
check "a writer on the shared mount keeps a second machine out" waits 2 narrowed second $once "a pod on kv1 can write"
check "but not a pod of its own machine" eval "publish OK 1 narrowed next $once && writes 1 narrowed next"
check "and goes on" writes 1 narrowed w

for name in db back old blind; do check "$name refuses a second writing machine" wait "${calls[$name]}"; done

# ---- unknown modes turn out to have ReadWriteMany ----

check "a reader needs no modes" eval "publish OK 2 blind far $once 'readonly: true' && reads 2 blind far first"
persistent blind '"ReadWriteOnce", "ReadWriteMany"'
check "no pod starts that the owner would keep from writing" waits 2 blind third $once "did not know of ReadWriteMany"
check "a pod with read-only volumeMounts does" publish OK 2 blind modest $once
unpublish 1 blind first
for i in 1 2; do
    check "after the owner's pod, machine $i writes" \
        eval "wait_until 20 publish OK $i blind w $once && writes $i blind w"
done

# ---- the writer changes ----

unpublish 1 db first
check "the reader that stays does not keep the next writer out" publish OK 2 db second $once
check "which writes" writes 2 db second
check "for that reader" wait_until 20 reads 1 db near "first second"

frozen=$(mount_of 1 back:writer)
kill -STOP "$frozen"
check "a silent writer loses the claim" wait_until 90 publish OK 2 back second $readers
kill -CONT "$frozen"
check "and cannot write after its return" eval '! writes 1 back first 2>/dev/null'
check "its successor can" eval 'writes 2 back second && reads 2 back second "first second"'

kill -KILL "$(mount_of 1 narrowed)"
check "a dead writer on the shared mount blocks nobody" wait_until 120 publish OK 2 narrowed second $once
unpublish 2 db second
check "the writer's mount ends with its pod" wait_until 20 is_gone 2 db:writer
done_testing

#!/bin/bash
# The program rgkvfs-csi: its command line, its sockets, and what it does with bad requests.
. "${top_srcdir:-.}/tests/lib/setup-lib.sh" || exit 1
. "$top_srcdir/tests/lib/csi-lib.sh" || exit 1
limit 240
machines_make 1
init_first
endpoint=$work/registry/rgkvfs.sock sidecars=$work/sidecars/csi.sock log=$work/node-csi1.log
version=$("$rgkvfs" --version | cut -d' ' -f2)
csi_start 1 "unix://$endpoint" --sidecars "$sidecars"

# ---- Identity and Registration ----

csi_expect OK "$endpoint" GetPluginInfo
check_same "the driver's name" "$csi_reply" "name: \"rgkvfs\" vendor_version: \"$version\""
csi_expect OK "$sidecars" GetPluginCapabilities
check_same "its abilities" "$csi_reply" \
    'capabilities { service { type: CONTROLLER_SERVICE } } capabilities { volume_expansion { type: ONLINE } }'
csi_expect OK "$endpoint" GetInfo
check_same "what the kubelet learns" "$csi_reply" 'type: "CSIPlugin" name: "rgkvfs" supported_versions: "1.0.0"'
check "the driver is ready" wait_until 60 csi_is_ready "$sidecars"
ln "$endpoint" "$work/first.sock"
csi_expect OK "$endpoint" NotifyRegistrationStatus 'error: "no\nnode"'
check "the kubelet's refusal is logged" grep -qxF 'rgkvfs: the kubelet has not registered the driver: no\nnode' "$log"
check "and the kubelet gets a new socket" wait_until 30 test -S "$endpoint" -a ! "$endpoint" -ef "$work/first.sock"
check "which serves" wait_until 30 csi_call "$endpoint" GetInfo
csi_expect UNIMPLEMENTED "$sidecars" NodeGetInfo
csi_expect UNIMPLEMENTED "$sidecars" GetInfo
for method in $(sed -n 's/^ *rpc \([A-Za-z]*\).*/\1/p' "$top_srcdir/fuse/csi/csi.proto"); do
    csi_call "$endpoint" "$method"
    check "$method has a handler, which bears an empty request" grep -qxE 'OK|INVALID_ARGUMENT' <<<"$csi_status"
done

# ---- the command line ----

# STATUS TEXT ARGUMENT…
ends_with() {
    on 1 "$csi_program" "${@:3}" >"$work/out" 2>&1
    check_same "the exit status with ${*:3}" $? "$1"
    check "the driver says \"$2\"" printed "$2"
}
other=$work/other.sock
ends_with 0 "Usage: rgkvfs-csi" --help
ends_with 0 "rgkvfs-csi (rgkvfs) $version" --version
ends_with 3 "needs --endpoint"
ends_with 3 "--endpoint needs a value" --endpoint
ends_with 3 "has no option --frob" --endpoint "$other" --frob
ends_with 3 "PATH or unix://PATH" --endpoint tcp://127.0.0.1:1
ends_with 3 "at most 107 bytes" --endpoint "$work/$(printf %0100d 0)"
ends_with 3 "one word" --endpoint "$other" 10.0.0.1 10.0.0.1
ends_with 3 "frob" --endpoint "$other" -o frob
check "a wrong command line makes no socket" test ! -e "$other"

# ---- the sockets ----

ends_with 1 "is in use" --endpoint "$endpoint"
ends_with 1 "is in use" --endpoint "$other" --sidecars "$sidecars"
csi_expect OK "$sidecars" GetPluginInfo
echo precious >"$work/file"
ln -s "$endpoint" "$work/link"
ends_with 1 "is not a socket" --endpoint "$work/file"
ends_with 1 "is not a socket" --endpoint "$work/link"
check_same "the file and the link stay" "$(cat "$work/file") $(readlink "$work/link")" "precious $endpoint"

check_same "the modes of the sockets" "$(stat -c %a "$endpoint" "$sidecars" | xargs)" "600 600"
chmod a+rwx "$work" "${endpoint%/*}" "$endpoint"
check_fails "a user is refused whatever the mode is" setpriv --reuid 1000 --regid 1000 --clear-groups \
    curl --http2-prior-knowledge --noproxy '*' --unix-socket "$endpoint" http://localhost/
check "the refusal is logged" grep -q "a connection of user 1000 is refused" "$log"

# ---- the end of the driver ----

use='{ mount {} access_mode { mode: SINGLE_NODE_WRITER } }' pod='volume_id: "db" target_path: "/mnt/pod"'
csi_expect OK "$sidecars" CreateVolume "name: \"db\" volume_capabilities $use"
csi_expect OK "$endpoint" NodePublishVolume "$pod volume_capability $use"
for signal in TERM KILL; do
    kill -$signal "$csi_pid"
    check "SIG$signal ends the driver" wait_until 30 process_gone "$csi_pid"
    check "its socket stays" test -S "$endpoint"
    check "the pod writes on" on 1 sh -c "echo $signal >>/mnt/pod/file && sync /mnt/pod/file"
    csi_start 1 "$endpoint"
done
check_same "the socket is new" "$(stat -c %a "$endpoint")" 600
check_same "the file has both lines" "$(on 1 cat /mnt/pod/file | xargs)" "TERM KILL"
csi_expect OK "$endpoint" NodeUnpublishVolume "$pod"
rm "$endpoint"
check "the driver ends without its socket" wait_until 30 process_gone "$csi_pid"

# ---- settings ----

# The two failing probes are slow, so they run at the same time.
csi_start 1 "$work/keyless.sock" 10.0.0.1 -o "key=$work/file"
(csi_files=$work/background csi_call "$work/keyless.sock" Probe; echo "$csi_status") >"$work/probed" &
prober=$!
# Nobody listens on this port of the machine.
stored='{"controllers":"10.0.0.1:9","options":""}'
on 1 sh -c "echo '$stored' >/run/rgkvfs-plugin/settings"
csi_start 1 "$endpoint"
csi_expect OK "$endpoint" Probe
check_same "the driver is not ready without the plug-in's cluster" "$csi_reply" "ready { }"
csi_start 1 "$other" 10.0.0.1 -o noatime
check "CONTROLLERS override the plug-in's" wait_until 60 csi_is_ready "$other"
check_same "the plug-in's settings stay" "$(on 1 cat /run/rgkvfs-plugin/settings)" "$stored"
wait "$prober"
check_same "a wrong key is an error" "$(cat "$work/probed")" FAILED_PRECONDITION

# ---- calls, with handlers that do what the test says ----

cp "$builddir/tests/tools/csi-fake" "$work" || die "make daemon-programs builds csi-fake"
csi_program=$work/csi-fake fake=$work/fake.sock
csi_start 1 "$fake" 10.0.0.1
check "frames by hand" python3 -B "$top_srcdir/tests/system/containers/csi_frames.py" "$fake" "$log" "$csi_pid"

for signal in TERM KILL; do
    : >"$log"
    (csi_files=$work/background csi_call "$fake" DeleteVolume 'volume_id: "stay"') &
    caller=$!
    wait_until 30 grep -q stays "$log" || die "the call does not start"
    worker=$(sed -n 's/^rgkvfs: stays //p' "$log")
    check_same "a call's process has only the standard streams and its pipe" "$(ls "/proc/$worker/fd" | wc -l)" 4
    kill -$signal "$csi_pid"
    check_fails "the caller learns of SIG$signal" wait "$caller"
    wait_until 30 process_gone "$csi_pid" || die "SIG$signal does not end the driver"
    csi_start 1 "$fake" 10.0.0.1
    check "the call goes on beside the next driver" kill "$worker"
done

done_testing

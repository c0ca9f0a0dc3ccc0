#!/bin/bash
# Pods leave a dead machine, with the programs of Kubernetes itself and their default timers. PostgreSQL in a
# StatefulSet must keep each commit that its client saw confirmed. RGKVFS_KUBERNETES is as for csi-kubelet.sh.
#
#     ONLY="others moves"     runs these of the parts quiet, renamed, others and moves
#     FAULTS="power port"     the fail-overs of the part moves: power, link, freeze, port or shutdown; eleven by default
#     LIMIT_S=20              fails if a new pod needs more seconds to get its volume. Use it only on a quiet machine.
set -euo pipefail
. "$(dirname "$0")/../lib/csi-kubelet-lib.sh"
csi_cluster_start 1 2

# Two plug-ins run the fail-over: that of machine 3 because of this setting, and that of machine 1 because the machine
# is a k3s server. Machine 2 is only a k3s agent.
echo RGKVFS_KUBECONFIG=/root/.kube/config >"$work/3/root/etc/default/rgkvfs-plugin"
on 3 systemctl restart rgkvfs-plugin
admin_config 1

# ---- faults ----

has_ended() { ! kill -0 "$1"; }
machine_cgroup() { find "$cgroups" -maxdepth 1 -name "$1.*" -printf '%T@ %p\n' | sort -n | tail -n 1 | cut -d' ' -f2; }
port_rules() {
    local way
    for way in sport dport; do ip -n "m$2" rule "$1" ipproto tcp $way 7400 blackhole || return 1; done
}
shut_down() {
    on "$1" systemctl poweroff || true # The shutdown may end the command, too.
    wait_until 180 has_ended "${pid[$1]}" && unset "pid[$1]"
}
# strike FAULT MACHINE, mend FAULT MACHINE. A power cut takes the link down first, so that no TCP reset is sent.
strike() {
    case $1 in
    power) ip link set "v$2" down && halt "$2" ;;
    link) ip link set "v$2" down ;;
    freeze) echo 1 >"$(machine_cgroup "$2")/cgroup.freeze" ;;
    port) port_rules add "$2" ;;
    shutdown) shut_down "$2" ;;
    esac
}
mend() {
    case $1 in
    power) ip link set "v$2" up && power_on "$2" ;;
    link) ip link set "v$2" up ;;
    freeze) echo 0 >"$(machine_cgroup "$2")/cgroup.freeze" ;;
    port) port_rules del "$2" ;;
    shutdown) power_on "$2" ;;
    esac
}

# ---- what Kubernetes shows ----

uid_of() { kubectl get pods -l "app=$1" -o 'jsonpath={.items[*].metadata.uid}'; }
taints_of() { kubectl get "node/kv$1" -o 'jsonpath={.spec.taints[*].key}'; }
is_tainted() { [[ $(taints_of "$1") == *rgkvfs/unreachable* ]]; }
is_schedulable() { is_ready "node/kv$1" && [ "$(taints_of "$1")" = foreign ]; }
events_of() { kubectl get events --field-selector "reason=FailOver,involvedObject.uid=$1" --no-headers 2>/dev/null; }
has_one_event() { [ "$(events_of "$1" | grep -c "machine kv$2 .* volume pvc-$3,")" = 1 ]; }
has_volume() { grep -q "/var/lib/kubelet/pods/.*/pvc-$2/mount .*fuse.rgkvfs" "/proc/${pid[$1]}/mountinfo"; }
plugin_log() { on "$1" journalctl -u rgkvfs-plugin; }
n_logged() { plugin_log 3 | grep -cF "$1" || true; }
n_taints() { all plugin_log | grep -c "gets the taint" || true; }
is_logged_once() { [ "$(n_logged "$1")" = 1 ]; }

# ---- the database ----

# The client stays connected to the old server through the fault. If that server confirms a commit after it was fenced,
# a later check finds the row missing.
n_clients=0
client_start() {
    local server first=$((++n_clients * 1000000))
    server=$(postmaster "$active") || return 1
    seq $first $((first + 99999)) | sed 's/.*/insert into t values (&); select &; select pg_sleep(0.1);/' |
        on "$active" nsenter --target "$server" --net psql -h 127.0.0.1 -U postgres -qAt -v ON_ERROR_STOP=1 \
            >>"$work/confirmed" 2>/dev/null &
    client=$!
    wait_until 60 grep -qx $((first + 5)) "$work/confirmed"
}
has_each_commit() {
    local lost
    grep . "$work/confirmed" | sort >"$work/expected"
    sql "$active" "select n from t" | sort >"$work/stored" || return 1
    lost=$(comm -23 "$work/expected" "$work/stored" | xargs)
    [ -z "$lost" ] || { echo "lost commits: $lost"; return 1; }
}

for i in 1 2; do kubectl taint node kv$i foreign:PreferNoSchedule >/dev/null; done
step "the database gets a claim" csi_claim db ReadWriteOnce
kubectl apply -f - >/dev/null <<END
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}}, template: {
 metadata: {labels: {app: db}}, spec: $(spec db postgres:17 "mountPath: /var/lib/postgresql/data" |
    sed 's/imagePullPolicy/env: [{name: POSTGRES_PASSWORD, value: x}], &/')}}}
END
step "it serves" wait_until 300 find_active
sql "$active" "create table t (n int)"
step "a client commits" client_start

# fail_over FAULT [COMMAND…]: the command runs while the machine is away.
times=()
fail_over() {
    local fault=$1 dead=$active old from took_ms
    old=$(uid_of db)
    from=${EPOCHREALTIME/./}
    step "$fault: machine $dead fails" strike "$fault" "$dead"
    [ "$fault" != shutdown ] || from=${EPOCHREALTIME/./} # The old pod serves until then.
    step "the new pod has its volume" wait_until 120 has_volume "$standby" db
    took_ms=$(((${EPOCHREALTIME/./} - from) / 1000))
    times+=("$fault $((took_ms / 1000)).$((took_ms % 1000 / 100))")
    step "within the limit" test $took_ms -le $((${LIMIT_S:-120} * 1000))
    active=$standby standby=$dead
    step "the database serves on $active" wait_until 180 sql "$active" "select 1"
    step "the move has left an Event" has_one_event "$old" "$dead" db
    step "the dead node has the taint" is_tainted "$dead"
    "${@:2}"
    step "the machine returns" mend "$fault" "$dead"
    step "the old server ends" wait_until 120 has_ended $client
    step "no commit is lost" has_each_commit
    step "a new client commits" client_start
    step "only the foreign taint stays" wait_until 180 is_schedulable "$dead"
    step "the old pod leaves no bind" wait_until 120 eval "! has_volume $dead db"
}

# ---- what moves nothing ----

# moves_nothing UID TAINTS: the sleep is long enough for a lease to expire, and for a wrong move to follow.
moves_nothing() {
    local n
    sleep 12
    n=$(grep -c . "$work/confirmed")
    wait_until 60 eval "[ \$(grep -c . $work/confirmed) -gt $n ]" && [ "$(uid_of db)" = "$1" ] &&
        [ "$(n_taints)" = "$2" ]
}
part_quiet() {
    local uid taints i
    uid=$(uid_of db) taints=$(n_taints)
    for i in 1 2 3; do on $i systemctl kill -s STOP rgkvd; done
    sleep 12
    for i in 1 2 3; do on $i systemctl kill -s KILL rgkvd; done
    step "an outage of the cluster moves nothing" moves_nothing "$uid" "$taints"
    step "an upgrade" on "$active" sh -c 'rgkvfs upgrade | grep "pvc-db: upgraded" && systemctl restart rgkvd'
    step "moves nothing" moves_nothing "$uid" "$taints"
    strike freeze "$active"
    sleep 8
    mend freeze "$active"
    step "a freeze of 8 s moves nothing" moves_nothing "$uid" "$taints"

    step "a mount is killed on a healthy machine" kill_database_mount pvc-db
    step "the database returns" wait_until 180 find_active
    step "without a taint or an Event" test "$(n_taints)$(events_of "$uid")" = "$taints"
    step "and with each commit" has_each_commit
    step "a new client commits" client_start
}

# ---- a machine that is renamed while it runs ----

part_renamed() {
    local uid taints
    taints=$(n_taints)
    step "a further claim is made" csi_claim job ReadWriteOnce
    pod job job busybox "mountPath: /data" "nodeName: kv$active"
    step "its pod runs beside the database" wait_until 120 is_ready pod/job
    on "$active" hostname attic
    kubectl cordon "kv$standby" >/dev/null
    kubectl delete --timeout=120s pod/db-0 >/dev/null
    step "the database starts again" wait_until 180 sql "$active" "select 1"
    kubectl uncordon "kv$standby" >/dev/null
    step "its owner has the new name" on 3 grep -q "^pvc-db owner=attic " /mnt/kv/.ctrl/volumes
    step "a new client commits" client_start
    uid=$(uid_of db)
    kubectl delete --timeout=120s pod/job >/dev/null
    sleep 12 # The release of the pod's volume starts a ping, whose reply may take as long as a lease.
    step "the end of the older pod moves nothing" moves_nothing "$uid" "$taints"
    fail_over power
}

# ---- other pods of the dead machine ----

# with_claims NAME CLAIM CLAIM: a Deployment with two claims.
with_claims() {
    kubectl apply -f - >/dev/null <<END
{apiVersion: apps/v1, kind: Deployment, metadata: {name: $1}, spec: {selector: {matchLabels: {app: $1}}, template: {
 metadata: {labels: {app: $1}}, spec: {hostNetwork: true,
 volumes: [{name: a, persistentVolumeClaim: {claimName: $2}}, {name: b, persistentVolumeClaim: {claimName: $3}}],
 containers: [{name: c, image: busybox, imagePullPolicy: Never,
  volumeMounts: [{name: a, mountPath: /data}, {name: b, mountPath: /more}]}]}}}}
END
}
check_others() {
    step "a Deployment with two volumes has moved, too" wait_until 120 inside "$active" web 'grep -x a /data/f /more/f'
    step "the log says once that a foreign claim keeps a pod" wait_until 60 is_logged_once 'it can write to "b"'
    step "and that the class does" is_logged_once "its volume pvc-fixed has failover=false"
    step "both pods stay" test "$(uid_of mixed) $(uid_of fixed)" = "$1"
}
part_others() {
    local name
    for name in web logs mixed; do csi_claim $name ReadWriteOnce; done
    csi_claim fixed ReadWriteOnce '"failover": "false"'
    kubectl apply -f - >/dev/null <<END
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: foreign}, spec: {capacity: {storage: 1Gi},
 accessModes: [ReadWriteOnce], claimRef: {namespace: default, name: foreign}, hostPath: {path: /srv}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: foreign}, spec: {volumeName: foreign,
 accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
END
    kubectl cordon "kv$standby" >/dev/null
    with_claims web web logs
    with_claims mixed mixed foreign
    deployment fixed fixed busybox "mountPath: /data"
    step "three Deployments run beside the database" \
        kubectl wait --timeout=180s --for condition=Available deployment/{web,mixed,fixed}
    kubectl uncordon "kv$standby" >/dev/null
    inside "$active" web 'echo a | tee /data/f >/more/f; sync /data/f /more/f /data /more'
    fail_over link check_others "$(uid_of mixed) $(uid_of fixed)"
    step "the pod that stayed still has its volume" inside "$standby" fixed 'echo a >/data/f; sync /data/f'
    kubectl delete --wait=false deployment/{web,mixed,fixed} >/dev/null
}

part_moves() {
    local fault
    for fault in ${FAULTS:-power link freeze port power link freeze power link freeze shutdown}; do
        fail_over "$fault"
    done
}

for part in ${ONLY:-quiet renamed others moves}; do "part_$part"; done
[ ${#times[@]} = 0 ] || printf 'csi-failover: until the new pod has its volume: %s s\n' "${times[@]}"
echo "csi-failover: all done, with $(grep -c . "$work/confirmed") confirmed commits"

#!/bin/bash
# A cluster of two x86-64 machines and an emulated arm64 machine, which the installer sets up and upgrades from one
# build directory. A volume, the leadership and whole copies go from one processor to the other, in both directions.
#
#     tests/long/mixed-cluster.sh       PAGES=4k: the Pi has pages of 4 KiB, and not of 16 KiB
set -euo pipefail
. "$(dirname "$0")/../lib/pi-lib.sh"

# ---- the installer ----

# in_sources COMMAND…: the command's example runs in the real sources, and with the real Makefile.
in_sources() {
    local clone=$source before_install=(env "RGKVFS_BUILD=$build")
    "$@"
}
has_both_bundles() {
    runs env -C "$build/bundle" sha256sum -c SHA256SUMS && said x86_64.tar.gz && said aarch64.tar.gz
}
# Forces another cross build, which will use the cached package lists, because kv1 has no network.
forget_cross_build() { on 1 rm -f "$build/cross/made" "$build/bundle/rgkvfs-$version-aarch64.tar.gz"; }
# shellcheck disable=SC2016 # The machine's shell expands it.
pi_runs_bundle() { on_pi sh -c 'grep -q /usr/local/lib/rgkvfs/ "/proc/$(pidof rgkvd)/maps" && ! command -v cc'; }
pi_node() { on_pi systemctl show -p MainPID rgkvd; }
restarts_nothing() {
    local before
    before=$(pi_node) && forget_cross_build && runs_installer kv2 pi && [ "$(pi_node)" = "$before" ]
}

change_sources() {
    on 1 sed -i '$a static const char mark[] __attribute__((used)) = "the second build";' \
        "$source"/{src/rgkvd,fuse}/main.c
}
# shellcheck disable=SC2016 # The machine's shell expands it.
runs_second_build='for name in rgkvd rgkvfs; do grep -q "the second build" "/proc/$(pgrep -oxP 1 $name)/exe"; done'

# ---- a volume ----

# This script mounts the volume, verifies the previous round, writes more, and unmounts. Its arguments are the round and
# the number of rows so far. It uses names with bytes above 127, which sort differently where `char` is unsigned, and
# SQLite's WAL mode, which maps a file.
# shellcheck disable=SC2016 # The machine's shell expands it.
visit='mkdir -p /mnt/db
    rgkvfs volume mount db /mnt/db -o wait=60
    cd /mnt/db
    if [ "$1" != 1 ]; then
        sha256sum --quiet -c sums
        [ "$(sqlite3 db "pragma integrity_check; select count(*) from t" | xargs)" = "ok $2" ]
    fi
    head -c 8M /dev/urandom >large$1
    dd if=/dev/urandom of=large1 bs=5000 seek=$((100 * $1)) count=3 conv=notrunc status=none
    truncate -s 1G sparse
    fallocate -p -o 100000 -l 300000 large$1
    echo $1 | tee größe$1 gz$1 >>log
    sqlite3 db "pragma journal_mode = wal; create table if not exists t(a);
        insert into t select randomblob(500) from generate_series(1, 1000)" >/dev/null
    sha256sum large* g* log >sums
    cd /
    rgkvfs umount /mnt/db'

# ---- leaders and copies ----

# The emulated processor stalls while it translates code, which would cost the Pi its leadership.
slow_elections='sed -i "s/^RGKVD_OPTIONS=\"/&--election-ms 3000 /" /etc/default/rgkvd && systemctl restart rgkvd'
slow_down_elections() {
    on 1 sh -c "$slow_elections" && on 2 sh -c "$slow_elections" && on_pi sh -c "$slow_elections" && gets_three_voters
}

# serves_as_leader MACHINE: it leads the controller and the group, while each processor reads what the other writes.
serves_as_leader() {
    takes_leadership "$1" /mnt/kv/.ctrl/groups/ctl && takes_leadership "$1" &&
        on 2 sh -c "head -c 4M /dev/urandom >/mnt/kv/from-kv2-$1" &&
        on_pi cp "/mnt/kv/from-kv2-$1" "/mnt/kv/from-pi-$1" && on 1 cmp "/mnt/kv/from-kv2-$1" "/mnt/kv/from-pi-$1" &&
        on_pi mkdir "/mnt/kv/.snapshots/led-by-$1" && leads "$1" && leads "$1" /mnt/kv/.ctrl/groups/ctl
}

is_replaced() { [ "$(member_id "$1")" != "$2" ] && ! on 1 grep -E 'learner|change=' $group/members && is_sound 1; }
# rebuilds TARGET SOURCE RUNNER…: the target loses its table, and the cluster replaces that member by a new one, which
# copies the data from the leader. RUNNER runs a command on the target.
rebuilds() {
    local old
    old=$(member_id "$1") && takes_leadership "$2" &&
        "${@:3}" sh -ec 'systemctl stop rgkvd; rm /srv/rgkv/replicas/101-*/table.*/MANIFEST-*; systemctl start rgkvd' &&
        wait_until 600 is_replaced "$1" "$old" && leads "$2"
}

pi_start 2048
on 1 rm -f "$build/bundle/SHA256SUMS"
step "the bundles are built" in_sources types_in_clone setup/building-bundles-elsewhere-1
step "with their checksums" has_both_bundles
forget_cross_build
step "the installer cross-builds, and sets up all three" \
    in_sources installs_by install/raspberry-pi-another 's,second,--data /srv/rgkv kv2,'
step "the cluster has three voters" gets_three_voters
step "the Pi runs the bundle, and has no compiler" pi_runs_bundle
step "a second cross build is the same, so nothing restarts" restarts_nothing

step "kv1 fills a volume" on 1 sh -ec "$visit" sh 1 0
step "it moves to the Pi" on_pi sh -ec "$visit" sh 2 1000
step "and on to kv2" on 2 sh -ec "$visit" sh 3 2000
step "and back to the Pi" on_pi sh -ec "$visit" sh 4 3000

step "longer election time-outs" slow_down_elections
step "the Pi leads" serves_as_leader 3
step "kv1 leads" serves_as_leader 1
step "the copies agree" runs rgkvfs verify
step "the Pi's copy is rebuilt from kv1" rebuilds 3 1 on_pi
step "kv2's copy is rebuilt from the Pi" rebuilds 2 3 on 2
step "the new copies agree" runs rgkvfs verify

change_sources
step "the installer upgrades all three" runs_installer kv2 pi
step "kv2 runs the new build" on 2 sh -ec "$runs_second_build"
step "and so does the Pi" on_pi sh -ec "$runs_second_build"

halt 1
step "without kv1, kv2 and the Pi serve the volume" on 2 sh -ec "$visit" sh 5 4000
echo PASS

#!/bin/bash
# A standby of 0.16.0, whose services wait in queued jobs, still takes over once the new units are installed: with its
# old program, and after an upgrade in place.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
set -euo pipefail
. "$(dirname "$0")/../lib/standby-lib.sh"
builddir=$build # The plan of CI finds the release that a script needs by this name.
old=${RGKVFS_OLD:-$builddir/releases/0.16.0}
[ -x "$old/rgkvfs" ] || skip "release 0.16.0 is not built in $old"
machines_start 1
step "make install" install_build "$build"
step "a cluster" make_cluster

service db && bind_service db BindsTo
service web {Requires,After}=db.service
service stopped && bind_service stopped Requires
on 1 mkdir /srv/db
echo RGKVFS_OPTIONS=volume=db,allow_other,ctrl=none,wait=forever >"$root/etc/default/rgkvfs@srv-db"

# The old units in /etc hide the new ones.
install -D -t "$root/opt/old" "$old/rgkvfs" "$old"/fuse/data/rgkvfs-{standby,dependents}
old_units=(rgkvfs@.service rgkvfs-standby.service)
use_old_units() {
    local name
    for name in "${old_units[@]}"; do
        sed -E 's,@(sbindir|pkglibexecdir)@,/opt/old,' "$old/fuse/data/$name.in" >"$units/$name" || return 1
    done
    on 1 systemctl daemon-reload
}
use_new_units() { rm "${old_units[@]/#/$units/}" && on 1 systemctl daemon-reload; }
# The helper of the old standby cancels the jobs and queues them again.
has_requeued() {
    local job
    job=$(on 1 systemctl show -P Job db) && [ "${job:-$1}" != "$1" ] && all_are inactive rgkvfs-standby
}
start_old_standby() {
    runs 'systemctl stop rgkvfs@srv-db' && hold_volume && use_old_units &&
        runs 'systemctl start --no-block web stopped' &&
        eventually has_requeued "$(on 1 systemctl show -P Job db)" && use_new_units
}
takes_over() {
    runs 'systemctl stop stopped' && release_volume && eventually has_taken_over db web && all_are inactive stopped
}

step "an old standby waits under the new units" start_old_standby
step "and takes over" takes_over

step "another one waits" start_old_standby
step "and is upgraded in place" runs 'rgkvfs upgrade /srv/db | grep "as a standby"'
step "its services then wait without a job" eventually stands_by db web stopped
step "and it takes over" takes_over
step "no service has started without its volume" none_was_early

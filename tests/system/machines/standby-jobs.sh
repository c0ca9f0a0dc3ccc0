#!/bin/bash
# No job of systemd waits for a standby, and a takeover starts exactly the services that still wait for it.
# RGKVFS_FULL=1 adds a restart of the standby.
# shellcheck disable=SC2016 # the machine's shell expands it
set -euo pipefail
. "$(dirname "$0")/../../lib/standby-lib.sh"
machines_start 1
step "make install" install_build "$build"
step "a cluster" make_cluster
step "another mount owns the volume" hold_volume
# The system may have failed units of its own.
failed_units() { on 1 systemctl list-units --failed --plain --no-legend --full | cut -d ' ' -f 1; }
failed_before=$(failed_units)
none_has_failed() { ! failed_units | grep -vxF -- "$failed_before"; }
recipe=$(example failover/standby)

# ---- the recipe, and the drop-ins of 0.16.0 ----

unit prepare '[Service]' Type=oneshot "ExecStart=sh -c 'echo ran >>/run/runs; mkdir /run/db'"
service db {Requires,After}=prepare.service
for name in stopped disabled; do service $name; done
for name in 'old\x2dbound' old@instance old-stopped old-disabled; do
    service "$name" && bind_service "$name" BindsTo
done
service old-required && bind_service old-required Requires
unit migrate '[Service]' Type=oneshot "ExecStart=sh -c 'echo ran >>/run/migrations'" && bind_service migrate Requires
service indirect {Requires,After}={old-required,migrate}.service
service behind-stopped {Requires,After}=old-stopped.service
old=('old\x2dbound' old@instance old-required indirect)

on 1 systemctl -q enable db # As its package would.
for name in db stopped disabled; do step "the recipe for $name" runs "${recipe/service=db/service=$name}"; done
on 1 systemctl -q enable --now --no-block "${old[@]}" old-stopped old-disabled behind-stopped
waiting=(db "${old[@]}" migrate behind-stopped {,old-}{stopped,disabled})
step "the services wait without a job" eventually stands_by "${waiting[@]}"

is_refused() { local status=0 && runs "$1" || status=$?; [ $status = 1 ]; }
for name in db old-required rgkvfs@srv-db; do step "a reload of $name returns" is_refused "systemctl reload $name"; done
step "a start returns" is_refused 'systemctl start indirect'
step "and so does a restart" is_refused 'systemctl restart old-required'

# Each start arrives while the scans for the earlier ones run.
burst=(burst@{1..6})
service burst@ && bind_service burst@ BindsTo
runs 'systemctl daemon-reload; for name; do systemctl start --no-block "$name"; done' sh "${burst[@]}"
step "no start of a quick series is lost" eventually stands_by "${waiting[@]}" "${burst[@]}"
on 1 systemctl stop "${burst[@]:1}"
waiting+=(burst@1)

on 1 systemctl kill --kill-who=main --signal=KILL rgkvfs@srv-db
has_restarted() { [ "$(on 1 systemctl show -P NRestarts rgkvfs@srv-db)" = 1 ] && stands_by "${waiting[@]}"; }
step "the services outlast a crash of the standby" eventually has_restarted

# ---- a takeover ----

runs 'systemctl stop stopped old-stopped; systemctl -q disable disabled old-disabled'
step "no unit has failed" none_has_failed
step "the owner unmounts" release_volume
step "the takeover starts the services" eventually has_taken_over db "${old[@]}" burst@1
step "but none that was stopped or disabled" all_are inactive {,old-}{stopped,disabled} behind-stopped "${burst[@]:1}"
step "a waiting oneshot that another service requires has run once" test "$(on 1 cat /run/migrations)" = ran
step "the oneshot has run once" test "$(on 1 cat /run/runs)" = ran

# ---- a boot ----

# `careless` and `unprivileged` have no requirement. The other owner is back before the standby starts.
unit careless After=rgkvfs@srv-db.service '[Service]' Type=oneshot \
    "ExecStart=sh -c 'mkdir /srv/db/data 2>/run/careless || true'"
unit unprivileged After=rgkvfs@srv-db.service '[Service]' Type=oneshot User=nobody \
    StandardError=file:/run/unprivileged 'ExecStart=-ls /srv/db'
unit owner Before=rgkvfs@srv-db.service After=rgkvfs@mnt-kv.service '[Service]' Type=forking \
    'ExecStart=rgkvfs --config /etc/default/rgkvfs /srv/owner -o volume=db,wait=60'
unit later After=multi-user.target '[Service]' 'ExecStart=sleep infinity'
runs 'systemctl -q enable careless unprivileged owner later; systemctl stop rgkvfs@srv-db'
step "the machine boots" eval 'halt 1 && power_on 1'
has_booted() { [[ $(on 1 systemctl is-system-running) =~ running|degraded ]] && all_are active later; }
step "the boot finishes" eventually has_booted
step "no unit has failed" none_has_failed
waiting=(db "${old[@]}" migrate {,old-,behind-}stopped)
step "the enabled services wait" eventually stands_by "${waiting[@]}"
step "root cannot write to the mount point" on 1 grep -q "Operation not permitted" /run/careless
step "and other users cannot read it" on 1 grep -q "Permission denied" /run/unprivileged

if [ -n "${RGKVFS_FULL:-}" ]; then
    on 1 systemctl restart --no-block rgkvfs@srv-db
    step "the services outlast a restart of the standby" eventually stands_by "${waiting[@]}"
fi
on 1 systemctl stop rgkvfs@srv-db
step "a stop of the mount ends all waits" eventually eval '[ -z "$(waiting_services)" ]'
on 1 systemctl start rgkvfs-standby@db
step "the owner unmounts" release_volume
step "rgkvfs-standby@db starts the mount, and then the service" eventually has_taken_over db
step "and no other" all_are inactive "${old[@]}" stopped old-stopped
step "the oneshot has run once" test "$(on 1 cat /run/runs)" = ran

# No target wants db, so systemd would unload it when it stops.
invocation=$(on 1 systemctl show -P InvocationID db)
has_returned() { has_taken_over db && [ "$(on 1 systemctl show -P InvocationID db)" != "$invocation" ]; }
runs 'rmdir /run/db; systemctl kill --kill-who=main --signal=KILL rgkvfs@srv-db'
step "the service returns after a crash of its mount" eventually has_returned
step "no service has started without its volume" none_was_early

# ---- the seal of other mount points ----

seal_of() { runs 'stat -c %a "$0"; ! mkdir "$0/new" 2>/dev/null || echo writable' "$1" | paste -sd' '; }
runs 'mkdir /srv/tab; chown nobody /srv/tab; chattr +i /srv/tab
    echo "10.0.0.1 /srv/tab rgkvfs volume=tab 0 0" >>/etc/fstab
    systemctl daemon-reload; systemctl start srv-tab.mount; mkdir /srv/tab/data; systemctl stop srv-tab.mount'
step "a mount point of /etc/fstab is sealed" test "$(seal_of /srv/tab)" = 0
step "that of a mount by hand is not" test "$(seal_of /srv/owner)" = "755 writable"

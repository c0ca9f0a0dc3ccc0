# One system with systemd, whose unit rgkvfs@srv-db stands by for a mount of the same system. Bash, as root.
#
#     service db '[Service]' …        # writes db.service, which notes each start without the volume
#     bind_service db BindsTo         # gives it the drop-in of release 0.16.0
#     hold_volume; release_volume     # the other owner comes and goes
#     eventually stands_by db web     # exactly these services wait, and no job does
# shellcheck disable=SC2016 # the machine's shell expands it
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "${BASH_SOURCE[0]}")/machines-lib.sh"
root=$work/1/root
units=$root/etc/systemd/system

runs() { on 1 timeout 60 bash -ec "$@"; }
# Polls only once a second, because a standby takes 11 seconds, and each poll runs systemctl.
succeeds_or_pauses() { "$@" || { sleep 1 && false; }; }
eventually() { wait_until 90 succeeds_or_pauses "$@"; }
all_are() { [ "$(on 1 systemctl is-active "${@:2}" | sort -u)" = "$1" ]; }

# unit NAME LINE…
unit() { printf '%s\n' '[Install]' WantedBy=multi-user.target '[Unit]' "${@:2}" >"$units/$1.service"; }
service() {
    unit "$@" '[Service]' "ExecStartPre=sh -c 'mountpoint -q /srv/db || echo %p >>/too-early'" \
        'ExecStart=sleep infinity' ExecReload=true
}
none_was_early() { ! grep -s . "$root/too-early"; }
bind_service() {
    mkdir -p "$units/$1.service.d"
    printf '%s\n' '[Unit]' {"$2",After}=rgkvfs@srv-db.service >"$units/$1.service.d/rgkvfs-srv-db.conf"
}

make_cluster() {
    echo 'RGKVD_OPTIONS="--memory-bytes 64M --shards 16"' >"$root/etc/default/rgkvd"
    runs 'rgkvfs init /mnt/kv >/dev/null; mkdir /srv/owner'
}
hold_volume() { runs 'rgkvfs --config /etc/default/rgkvfs /srv/owner -o volume=db'; }
release_volume() { runs 'rgkvfs umount /srv/owner'; }

has_no_job() { local jobs && jobs=$(on 1 systemctl list-jobs --no-legend) && [ -z "$jobs" ]; }
waiting_services() {
    on 1 systemctl list-units --state=active --plain --no-legend --full 'rgkvfs-waiting@*' |
        sed 's/^[^@]*@//; s/\.service .*//; s/\.service$//' | sort | paste -sd' '
}
stands_by() {
    all_are activating rgkvfs@srv-db && has_no_job &&
        [ "$(waiting_services)" = "$(printf '%s\n' "$@" | sort | paste -sd' ')" ]
}
has_taken_over() { all_are active rgkvfs@srv-db "$@" && [ -z "$(waiting_services)" ] && has_no_job; }

#!/bin/bash
# The examples of rgkv-monitoring(7), and those of rgkv-notify(7) for cron, before and after the loss of a machine.
# Prometheus and its node exporter are real, and a script stands in for mail(1).
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1
. "$top_srcdir/tests/lib/hosts-lib.sh" || exit 1
limit 240
has curl "the examples" && has jq "the examples" || exit 77
name_nodes alpha bravo charlie
for i in 1 2 3; do
    node_extra[$i]="--http 10.0.0.$i:7480"
    mount --mkdir -t tmpfs -o size=8g tmpfs "$work/node$i" || die "no tmpfs" # A nearly full disk would add warnings.
done
three_machines
for i in 1 2 3; do mounted[node$i]=1; done
must rgkvfs copies 3 >/dev/null
must rgkvfs grow on >/dev/null
cd "$work" || exit 1

get() { curl -sf --noproxy '*' --max-time 20 "$@"; }
# serve COMMAND…: runs a server until the test ends.
serve() {
    "$@" >"$work/$1.log" 2>&1 &
    mount_pids+=($!)
    disown
}
# Removes the figures that differ between clusters.
without_figures() {
    sed -E 's/[0-9a-f]{16}/ID/; s/release [0-9.]+/release N/; s/[0-9.]+( [KMGT]?i?B|%| s$)/N/g; s/ +/ /g'
}
# prints_as_shown EXAMPLE: the output begins with the lines of the manual.
prints_as_shown() {
    local shown
    shown=$(console_output "$1" | grep -vxF ... | without_figures)
    run_console "$1" >typed
    echo $? >status
    same "$(head -n "$(wc -l <<<"$shown")" typed | without_figures)" "$shown"
}

# ---- a healthy cluster ----

is_complete() { rgkvfs status | grep -cE '^  (alpha|bravo|charlie) .* voter .* now$' | grep -x 3 && is_sound; }
must wait_until 60 is_complete
check "status looks as in the manual" prints_as_shown monitoring/intro
check "cron has nothing to mail" prints_nothing run_cron monitoring/checking-from-cron-2

if has prometheus "its settings"; then
    example monitoring/prometheus | sed "s,/usr/share/rgkvfs,$top_srcdir/fuse/data," >prometheus.yml
    echo 'global: {scrape_interval: 1s, evaluation_interval: 1s}' >>prometheus.yml
    serve prometheus --config.file prometheus.yml --storage.tsdb.path series --web.listen-address 127.0.0.1:9090
    query_gives() { # QUERY VALUES
        same "$(get --data-urlencode "query=$1" 127.0.0.1:9090/api/v1/query | jq -r '.data.result[].value[1]' |
            xargs)" "$2"
    }
    check "Prometheus reads all machines" wait_until 60 query_gives rgkv_cluster_state "0 0 0"
    check "the page's query gives one state" query_gives "max without (instance, job) (rgkv_cluster_state)" 0
fi

printf '#!/bin/sh\n{ echo "To $3: $2"; cat; } >>%s/mails\n' "$work" | install /dev/stdin /usr/local/sbin/mail
PATH=/usr/local/sbin:$PATH
must types notify/setting-it-up-1
check "notify runs with its settings" types_line notify/without-systemd --config
check "and sends a first report" grep -q "^To root: rgkvfs: sound" mails

# ---- a machine is lost ----

node_kill 3
has_lost() { rgkvfs check | grep "has been silent"; }
must wait_until 60 has_lost
check "check prints the manual's line" prints_as_shown monitoring/checking-from-cron-1
check_same "and only that, with its exit status" "$(wc -l <typed) $(<status)" "1 1"
check_same "cron mails that line" "$(run_cron monitoring/checking-from-cron-2 | without_figures)" \
    "$(without_figures <typed)"

: >mails
check "notify runs with a command line" types_line notify/without-systemd "-- mail"
check_same "and reports the change" "$(head -n 2 mails | without_figures)" \
    $'To root: rgkvfs\ndegraded: charlie (10.0.0.3:7400) has been silent for N'

if command -v prometheus >/dev/null; then
    for alert in 'RgkvfsNodeAbsent", instance="10.0.0.3:7480' RgkvfsDegraded; do
        check "the alert ${alert%%\"*} begins" wait_until 60 query_gives "ALERTS{alertname=\"$alert\"}" 1
    done
fi

# ---- the metrics of a mount ----

textfiles=/var/lib/prometheus/node-exporter
mkdir -p $textfiles
check "cron stores the mount's metrics" run_cron monitoring/metrics-mount
check "they are complete" grep -qx "rgkv_mount_cluster_reached.* 1" $textfiles/kv.prom
if has prometheus-node-exporter "the metrics of a mount"; then
    serve prometheus-node-exporter --web.listen-address 127.0.0.1:9100 --collector.disable-defaults --collector.textfile
    must wait_until 60 get -o exported 127.0.0.1:9100/metrics
    check "the node exporter passes them on" grep -qx "rgkv_mount_cluster_reached.* 1" exported
    check "without an error" grep -qx "node_textfile_scrape_error 0" exported
fi
kill -KILL "$(mount_pid a)"
is_dead() { ! stat /mnt/kv/.ctrl/version; }
must wait_until 20 is_dead
check "cron runs beside a dead mount" logged run_cron monitoring/metrics-mount
check "and leaves no old metrics" prints_nothing cat $textfiles/kv.prom
umount -l /mnt/kv
done_testing

#!/bin/bash
# The status of five machines fits on a screen, names hosts, and advises commands that work as printed.
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
limit 400

# shows PATTERN [ARGUMENT…]: keeps the output of `rgkvfs status`, in which a line must match.
shows() { (cd "$m" && "$rgkvfs" status "${@:2}") >"$work/shown" && has_line "$1"; }
has_line() { grep -qE -- "$1" "$work/shown"; }
soon() {
    check "$1" wait_until 90 shows "${@:2}"
    cat "$work/shown"
}
is_narrow() { awk 'NR > 1 && length > 80 { exit 1 }' "$work/shown"; }
fits() { shows "$@" && has_line ^sound && [ "$(wc -l <"$work/shown")" -le 20 ] && is_narrow; }
follow() { eval "\"\$rgkvfs\" $(sed -n 's/^    rgkvfs //p' "$work/shown") \"\$m\""; }

node_hosts[4]=twin node_hosts[5]=twin
fleet_shards=4
fleet_start 400 400 400
machine_add 400
machine_add 400

# ---- a machine dies, and is replaced ----

eventually "the overview is short" fits "^cluster [0-9a-f]{16} .* can lose 1 machine$"
soon "a running spare is called so" "^  twin +${node_addr[5]} +spare +[0-9]+% +400 MiB +now$"
check_same "a machine is listed once" "$(grep -c "${node_addr[2]} " "$work/shown")" 1
check "installers find the cluster" grep -q "^$(grep '^cluster ' "$m/.ctrl/mount/options") " "$m/.ctrl/status"
eventually "the controller has stored the host name" lists "^machine ${node_addr[3]} host=m3 "
machines_command heal 30m
node_kill 3
soon "equal host names come with the address" "twin \\(127.0.0.1:[0-9]+\\) replaces it"
check "the problem names the host" has_line "^- m3 has been silent"
check "the first line keeps the address" has_line "^degraded: ${node_addr[3]} has been silent"
check "the advice fits a terminal" is_narrow
machines_command heal 10s
soon "the replaced machine is unused" "^- m3 is unused, and has been silent"
machines_command heal 30m
check_fails "and no spare" shows "(m3|${node_addr[3]}).*spare|spare ${node_addr[3]}" --verbose
check "but for the JSON" grep -q "the spare ${node_addr[3]} has been silent" "$m/.ctrl/json/status"

# ---- more notices than fit ----

grow on
mount_start b locks=local
mkdir "$m"/tight-{1..12} && setfattr -n user.rgkv.max -v 1K "$m"/tight-* || die "the limits are not set"
eventually "a backup runs" "$rgkvfs" backup "$m" -- true
lists_all() { [ "$(grep -c '^- the directory tight-.* is full' "$m/.ctrl/details")" = 12 ]; }
eventually "the details have all notices" lists_all
soon "the overview counts the others" "^- [0-9]+ more notices"
for line in "^room " "^backup " "^locks " "^- m3 is unused" "^- the directory tight-.* is full"; do
    eventually "it is short, and has $line" fits "$line"
done
eventually "also without a mount" fits "^- the directory tight-" --cluster="${node_addr[1]}"
eventually "--verbose has the groups" shows "^101 +up" --verbose
rmdir "$m"/tight-*
has_one_notice() { shows "^    rgkvfs remove" && [ "$(grep -c '^- ' "$work/shown")" = 1 ]; }
eventually "one notice is left" has_one_notice
check "its command works" follow

# ---- no leader ----

for i in 2 4 5; do node_kill "$i"; done
names_silent_host() { grep -qE "^(-| ) .* m2([ ;]|$)" <("$rgkvfs" status "$m" | tee "$work/shown"); }
eventually "an outage names hosts, too" names_silent_host
cat "$work/shown"
done_testing

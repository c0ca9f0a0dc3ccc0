#!/bin/bash
# What the commands, the status, the metrics and the page say while a cluster grows. SCREENSHOTS=DIR keeps a picture.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
. "$top_srcdir/tests/lib/slow-link-lib.sh"
limit 400
must ip link set lo up
links_start
node_options+=(--http 0)
fleet_shards=16
fleet_start 400 400 400

soon() { steps_lead_to "$1" status_says "$2"; }
has_metric() { grep -qE -- "^$1$" "$m/.ctrl/metrics"; }
json_holds() { python3 -c "import json, sys; j = json.load(sys.stdin); sys.exit(not ($1))" <"$m/.ctrl/json/status"; }
attribute() { getfattr --absolute-names --only-values -n "user.rgkv.$1" "$m/films"; }

# says_with_free MIB PATTERN: another program fills the disk of machine 1, and also takes what the node frees later.
says_with_free() {
    local excess=$(($(disk_free_mib 1) - $1))
    [ $excess -le 0 ] || head -c ${excess}M /dev/zero >>"$work/node1/filler"
    status_says "$2"
}

# ---- three machines ----

mkdir "$m/films" && head -c 120M /dev/urandom >"$m/films/one" || die "the file is not written"
check_fails "growth is not shown before it is on" status_says "^(growth|room|loss|disks) "
ends 1 "grow off" grow maybe
ends 0 "no single machine holds all files" grow on
soon "each disk is shown" "^  ${node_addr[2]} +[3-6][0-9]% +400 MiB +1[12][0-9.]+ MiB +ctl,101$"
soon "three machines could not heal" "^loss .*could not heal.*needs another machine"
check_fails "the directory is far from the maximum" status_says "nears the most"

steps_lead_to "a smaller disk lowers the maximum" says_with_free 70 "the directory films nears the most that a group"
rm "$work/node1/filler"
eventually "the cluster is sound" status_says "^sound"

# ---- a command by hand ----

transfers() { echo 1001 >"$m/.ctrl/groups/101/leader"; }
eventually "member 1001 has caught up, and takes the lead" transfers
check "a leadership transfer has a warning" grep -q "101/leader WARNING balancing is paused" "$m/.ctrl/error"
grow on
ends 0 "warning: balancing is paused" move "$(attribute shard)" 101
ends 0 paused grow
check "the status says how to resume" status_says "^    rgkvfs grow on$"
fallocate -l 70M "$work/node1/filler"
machine_add 1000

# ---- a step ----

# Each poll saves the metrics, for the check of notices below.
keep_metrics() { cat "$m/.ctrl/metrics" >>"$work/seen"; }
file_has() { keep_metrics && grep -qE -- "$2" "$m/.ctrl/$1"; }
# shows WHAT CONTROL_FILE PATTERN
shows() { steps_lead_to "$1" file_has "$2" "$3"; }
is_relieved() {
    keep_metrics && run volume list films >/dev/null && grep -q "holds it, on .*${node_addr[4]}" "$work/said" &&
        lists "^balance settled"
}

# At full speed the copy could end between two reports of the group's leader, and never show progress.
link_to 4 8
grow on
shows "the step has a reason and progress" details "^step .*, to even out the disks: .* of .*%"
shows "the overview names its hosts" status "^step    m4 replaces m[123] in group 101"
shows "also in the JSON" json/status '"reason": *"balance"[^}]*"total_bytes"'
shows "and in the metrics" metrics '^rgkv_growth_step\{reason="balance"\} 1$'
shows "the status has the whole job" status "^left .* MiB in [0-9]+ step"
shows "also the JSON" json/status '"left": *\{"steps": *[1-9]'
shows "and the metrics" metrics '^rgkv_growth_left_bytes [1-9]'
link_to 4 1000
steps_lead_to "the directory moves to the new machine" is_relieved
kinds='member_change|small_group|fewer_copies|node_missing|spares_idle'
check_fails "the step was no notice" grep -E "^rgkv_problems.kind=.($kinds).. [1-9]" "$work/seen"

# ---- the loss of the largest machine ----

rm "$work/node1/filler"
soon "the cluster could heal" "^loss .*could heal .* ${node_addr[4]}$"
eventually "the metrics agree" has_metric "rgkv_can_heal 1"
steps_lead_to "but not without room" says_with_free 150 "^loss .*could not heal .*the others lack [0-9.]+ MiB"
eventually "the JSON agrees" json_holds 'j["growth"]["after_loss"]["missing_bytes"] > 50 << 20'
if has chromium "the page"; then
    check "the page shows growth" env PYTHONPATH="$top_srcdir/tests/system/status" python3 -B \
        "$top_srcdir/tests/system/growth/growth_page.py" "$(grep -om 1 'http://[^ ]*' "$work/node1.log")" "$work"
fi
node_kill 4
soon "a dead machine has the missing bytes" "The other machines lack [0-9.]+ MiB for its copies"
soon "and the balancing waits" "^growth  on; balancing waits, because "
ends 0 "Growth is off" grow off
done_testing

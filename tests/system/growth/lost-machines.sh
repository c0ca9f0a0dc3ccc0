#!/bin/bash
# `rgkvd --lost` in a grown cluster, as in rgkv-failures(7). Six machines lose two of their controllers, and heal.
# Then the other four lose all members of a group.
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
limit 400
fleet_shards=16
fleet_start 400 400 400
grow on
machine_add 400
steps_lead_to "the groups overlap" has_group 4
machine_add 400
machine_add 400
balance_settles

dirs=(d{1..60})
for dir in "${dirs[@]}"; do mkdir "$m/$dir" && echo "$dir" >"$m/$dir/file" || die "$dir is not written"; done
are_whole() { for dir; do [ "$(cat "$m/$dir/file")" = "$dir" ] || return 1; done; }
group_of() { getfattr --absolute-names --only-values -n user.rgkv.group "$m/$1"; }
is_member() { grep -qF "addr=${node_addr[$1]} " "$m/.ctrl/groups/$2/members"; }
said() { grep -q -- "$1" "$work/said" || { cat "$work/said" && return 1; }; }
has_recovered() { grep -q '"recovery": *{"running": *false' "$m/.ctrl/json/status"; }

# The node's file `groups` has each member's address.
knows_groups() {
    [ "$(grep -aoP '127\.0\.0\.1:\d+' "$work/node$1/groups" | sort)" = \
        "$(grep -ohP ' addr=\K\S+' "$m"/.ctrl/groups/*/members | sort)" ]
}

# A verification ends only after all members have applied all earlier entries.
quiesce() {
    balance_settles
    ends 0 agree verify
    for i; do eventually "machine $i knows the groups" knows_groups "$i"; done
}

# lost SURVIVOR "MACHINE…" [--yes]
lost() {
    local i addrs=
    for i in $2; do addrs+=,${node_addr[$i]}; done
    "$unnamed_rgkvd" --data "$work/node$1" --lost "${addrs#,}" "${@:3}" >"$work/said" 2>&1 || die "$(cat "$work/said")"
}

# ---- two machines ----

quiesce 1 4 5 6
lacking=$(for group in $(data_groups); do is_member 6 "$group" || echo "$group"; done)
for i in 2 3; do machine_dies $i; done
for i in 1 4 5 6; do node_kill $i; done
lost 6 "1 2 3"
check "the loss of all controllers is named" said "the controller  *has NO COPY LEFT, so no file can be used"
lost 6 "2 3"
check_same "a machine without the controller names the groups that it lacks" \
    "$(sed -n '/lacks these groups/,$s/^  group \([0-9]*\) .*/\1/p' "$work/said")" "$lacking"
check "and the machine that can continue group 101" said "group 101 .*run --lost also on ${node_addr[1]}$"
for i in 6 5 4 1; do lost $i "2 3" --yes && node_again $i; done
eventually "the recovery ends" has_recovered
check "all files are there" are_whole "${dirs[@]}"
echo recovery >"$m/.ctrl/acknowledge"
for i in 2 3; do ends 0 "is removed" remove "${node_addr[$i]}"; done
steps_lead_to "the cluster heals without a new machine" lists "^may_fail 1"

# ---- all members of a group ----

quiesce 1 4 5 6
for survivor in 1 4 5 6; do
    lacking=$(for group in $(data_groups); do is_member $survivor "$group" || echo "$group"; done)
    [ -z "$lacking" ] || ! is_member $survivor ctl || break
done
check "some controller lacks a group" test -n "$lacking"
kept=() gone=()
for dir in "${dirs[@]}"; do
    if is_member "$survivor" "$(group_of "$dir")"; then kept+=("$dir"); else gone+=("$dir"); fi
done
others=$(tr -d "$survivor" <<<"1 4 5 6")
for i in $others; do machine_dies "$i"; done
node_kill "$survivor"
lost "$survivor" "$others" --yes
node_again "$survivor"
for group in $lacking; do
    check "group $group is named as lost" said "group $group  *has NO COPY LEFT, so its files are lost"
    echo "$group $group" >"$m/.ctrl/abandon" || die "group $group is not abandoned: $(cat "$m/.ctrl/error")"
done
eventually "the second recovery ends" has_recovered
check "the survivor's files are there" are_whole "${kept[@]}"
check "the lost directories can be made again" mkdir "${gone[@]/#/$m/}"
done_testing

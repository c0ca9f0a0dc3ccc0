#!/bin/bash
# With growth, df rises with each machine, new volumes spread over the groups, and mkdir avoids a nearly full group.
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 400

free_mib() { echo $(($(stat -f -c %a "$m") / 256)); }
shows_free() { (($(free_mib) >= $1 && $(free_mib) <= $2)); }
shows_capacity() { (($(stat -f -c %b "$m") == $(sed -n "s/^capacity_bytes //p" "$m/.ctrl/machines") / 4096)); }
holder() { awk -v shard="$1" '$1 == shard { print $2 }' "$m/.ctrl/shards"; }
group_of() { holder "$(shard_of "$m/$1")"; }
names_in_shard() { "$builddir/key_shard" "$shards" "$2"{0..999} | sed -n "s/^$1 //p" | head -n "$3"; }

# Machine 1 has the smallest disk, so the second group is founded without it.
with_dictated_space fleet_start 600 700 700
dictate_free 564 "$work/node1"
dictate_free 664 "$work"/node[23]
grow on
eventually "df shows the second disk of three" shows_free 595 605
with_dictated_space machine_add 700
dictate_free 764 "$work/node4"
eventually "df shows a third of four disks" shows_free 795 805
eventually "its size is the cluster's capacity" shows_capacity
steps_lead_to "machine 4 gets a group" has_group 4
balance_settles

mapfile -t names < <(names_in_shard 0 v 4)
for name in "${names[@]}"; do "$rgkvfs" volume create "$name" "$m" || die "no volume"; done
check_same "four volumes with one hash spread evenly" \
    "$(for name in "${names[@]}"; do group_of "$name"; done | sort | uniq -c | awk '{ print $1 }' | xargs)" "2 2"
read -r one other < <(names_in_shard 0 m 2 | xargs)
volume_on alpha first "$one" hard
volume_on alpha second "$other" hard
check "so do those that mounts make" test "$(group_of "$one")" != "$(group_of "$other")"
own=$(names_in_shard "$(shard_of "$m/$one")" t 1)
echo "tenant write $own" >"$m/.ctrl/invite" && (umask 77 && cat "$m/.ctrl/invite" >"$work/tenant.key") ||
    die "no invite"
volume_on bravo tenant "$own" "hard,key=$work/tenant.key"
check_same "a credential for one directory makes it in the name's shard" "$(shard_of "$m/$own")" "$(shard_of "$m/$one")"

# The command by hand keeps the planner from relieving group 101.
echo "$(awk '$2 != 101 { print $1; exit }' "$m/.ctrl/shards") 101" >"$m/.ctrl/move" && settled a || die "no move"
eventually "while balancing is paused, df shows the room of the groups" shows_free 595 605
dictate_free 100 "$work"/node[12]
both_have_reported() { [ "$(grep -c "disk_free=$((100 << 20)) " "$m/.ctrl/nodes")" = 2 ]; }
eventually "two disks of group 101 are nearly full" both_have_reported
mount_start b hard
name=$(names_in_shard "$(awk '$2 == 101 { print $1; exit }' "$m/.ctrl/shards")" d 1)
nearly_full_in_b() { (($(stat -f -c %a "$work/b") < 100 * 256)); }
eventually "a new mount sees that" nearly_full_in_b
check "mkdir works" mkdir "$work/b/$name"
check "and avoids that group" test "$(group_of "$name")" != 101
done_testing

#!/bin/bash
# A leadership transfer by hand pauses balancing, and the next `grow on` spreads the leaders again (P102, P106).
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
limit 400

member_on() { grep "addr=${node_addr[$2]} " "$m/.ctrl/groups/$1/members" | grep -o '[0-9]\+' | head -n 1; }
transfer() { member_on "$1" "$2" >"$m/.ctrl/groups/$1/leader"; }
leaders_differ() {
    local first second
    first=$(leader_of "${groups[0]}") && second=$(leader_of "${groups[1]}") && [ "$first" != "$second" ]
}

fleet_shards=8
fleet_start 400 400 400
grow on
machine_add 400
steps_lead_to "machine 4 has a group" has_group 4
balance_settles
mapfile -t groups < <(data_groups)
for shared in 1 2 3; do [ -z "$(member_on "${groups[1]}" "$shared")" ] || break; done

eventually "the controller gets another leader" transfer ctl $(($(leader_of ctl) % 3 + 1))
check "that pauses nothing" lists "^grow on"
for group in "${groups[@]:0:2}"; do
    eventually "machine $shared leads group $group" transfer "$group" "$shared"
    check "balancing is paused" lists "^grow paused"
done
grow on
eventually "the two groups have different leaders" leaders_differ
check "that pauses nothing either" lists "^grow on"
done_testing

#!/bin/bash
# A directory outgrows its smallest disk, and the only larger disk holds another group. That group makes way, so the
# directory can go on growing. Five copies of it do not fit, and `copies 5` and df say so.
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
limit 600
fleet_shards=16

attribute() { getfattr --absolute-names --only-values -n "user.rgkv.$2" "$m/$1"; }
holds() { grep -q "addr=${node_addr[$1]} .*role=voter" "$m/.ctrl/groups/$(attribute "$2" group)/members"; }
has_left() { ! holds "$@"; }
df_shows_all() { [ "$(df -m --output=used "$m" | tail -n 1)" -ge 150 ]; }

# store DIRECTORY MIB
store() {
    dd if=/dev/urandom of="$m/$1/$2" bs=1M count="$2" status=none || die "$1 gets no room: $(cat "$m/.ctrl/status")"
}

# directory_in GROUP: makes a directory in that group, and prints its name.
directory_in() {
    local name
    for name in d$1-{1..100}; do
        mkdir "$m/$name" || return
        [ "$(attribute "$name" group)" != "$1" ] || { echo "$name" && return; }
    done
    return 1
}

# Steps leave 128 MiB free, so they may fill machine 1 with 82 MiB, machine 4 with 142, and machines 5 and 6 with 92.
fleet_start 210 1000 1000
machine_add 270
machine_add 220
machine_add 220
join_group 102 2 3 4 || exit 1
films=$(directory_in 101) && photos=$(directory_in 102) || die "a group gets no directory"
store "$films" 105
store "$photos" 40
check_extents 1 50
grow on
steps_lead_to "the directory gets the larger disk" holds 4 "$films"
steps_lead_to "it leaves the small disk" has_left 1 "$films"
check "the other group has made way" has_left 4 "$photos"
store "$films" 20
balance_settles

ends 1 "has too little room: a copy needs about" copies 5
check "the cluster names its smallest group" lists "^fewest_copies 3"
eventually "df counts the data that lacks copies" df_shows_all
done_testing

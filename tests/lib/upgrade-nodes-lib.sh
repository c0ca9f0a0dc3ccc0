# Replaces the programs of three nodes that have the groups in $data_groups. Bash, after lib.sh.
# The test sets $old to the old release's directory. For replace_node, it defines `check_service NAME`.
. "$top_srcdir/tests/lib/format-lib.sh" || exit 1
declare -A node_program=([old]=$old/rgkvd [new]=$rgkvd) mount_program=([old]=$old/rgkvfs [new]=$rgkvfs)
data_groups=(101)

format_of() { od -An -tu1 -j29 -N1 "$work/node$1/manifest" | tr -d ' '; }
has_new_format() { [ "$(format_of "$1")" = "$(newest_format)" ]; }
caught_up() {
    local members=$((3 + 3 * ${#data_groups[@]})) # The controller has three, too.
    [ "$(cat "$work"/a/.ctrl/groups/*/members | grep -cE 'state=(leader|follower) ')" = $members ]
}
# make_leader I GROUP
make_leader() {
    sed -n "s/^\([0-9]*\) addr=${node_addr[$1]} .*/\1/p" "$work/a/.ctrl/groups/$2/members" \
        >"$work/a/.ctrl/groups/$2/leader"
    leader_now a "$2" && [ "$leader" = "$1" ]
}

# replace_node I old|new NAME
replace_node() {
    node_kill "$1" TERM
    rgkvd=${node_program[$2]} node_again "$1"
    check "$3: the node joins its groups again" wait_until 30 caught_up
    for group in "${data_groups[@]}"; do check "$3: it can lead $group" wait_until 30 make_leader "$1" $group; done
    check_service "$3"
}

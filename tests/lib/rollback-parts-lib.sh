# A cluster of three nodes with dictated space, for scripts of rollbacks that consist of parts. Bash.
#
#     if part "moves"; then …; fi               # ONLY=TEXT runs the parts with that text in their name
#     parts_done
. "${top_srcdir:-.}/tests/lib/rollback-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
over_tcp
if [ -n "${RGKVFS_FULL:-}" ]; then limit 3000; else limit 400; fi
mkdir "$work/disk"
mount -t tmpfs -o size=4g tmpfs "$work/disk" || skip "no tmpfs"
for i in 1 2 3; do mkdir "$work/disk/$i" && ln -s "disk/$i" "$work/node$i"; done
with_dictated_space nodes_start 3
mount_start a acl && join_all 101 || exit 1
mounted[disk]=1
part() { [[ $1 == *${ONLY:-}* ]] && echo "$SECONDS s: $1"; }
parts_done() {
    [ "$checks" != 0 ] || fail "no part matches ${ONLY:-}"
    done_testing
}

# prepare NAME SEED [OPTION…]: the volume's snapshot `old` has the state old, and the volume the state new.
prepare() {
    volume create "$1" "${@:3}" || die "no volume"
    own "$1"
    tree change "$v" "$2" 80 && sync "$v" && volume snapshot "$1@old" || die "no tree"
    remember "$1" old
    tree change "$v" "$(($2 + 1000))" 50 || die "no changes"
    disown_volume
    remember "$1" new
}
option() { getfattr --only-values -n "$2" "$m/$1" 2>/dev/null; }
options() { echo "$(option "$1" user.rgkv.max) $(option "$1" user.rgkv.snapshots) $(option "$1" $private)"; }
private=trusted.rgkv.private
refuses_start() { mkdir -p "$v" && exits 32 "rgkvfs volume rollback $1@" "$rgkvfs" "$controllers" "$v" -o "volume=$1"; }
hidden() { find "$m" -maxdepth 1 -name '.staging-*' -printf '%f\n'; }

sent_bytes() { awk -F '[: ]+' '$2 == "lo" { print $3 }' /proc/net/dev; }
gid=101
move_all() { join_all $((gid + 1)) && echo $((gid++)) >"$m/.ctrl/leave" && settled a; }

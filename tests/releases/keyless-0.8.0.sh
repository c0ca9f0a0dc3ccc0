#!/bin/bash
# Root's mount of release 0.8.0 has no key file, and its node runs as another user, as the service does. The mount is
# upgraded in place before the node, as rgkv-upgrade(7) says, and goes on working.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.8.0}")
[ -x "$old/rgkvd" ] || skip "release 0.8.0 is not built in $old"
limit 120
new_rgkvd=$rgkvd

rgkvd=$old/rgkvd
nodes_as_another_user
one_group
rgkvfs=$old/rgkvfs mount_by keyless timeout=10 env RGKVFS_KEY="$work/absent"
check "the old mount writes" dd of="$work/keyless/f" status=none <<<old
check "it is upgraded in place" wait_until 30 "$rgkvfs" upgrade "$work/keyless"

node_kill 1 TERM
install -m 755 "$new_rgkvd" "$work/rgkvd"
node_start 1
check "it writes to the new node" dd of="$work/keyless/g" status=none <<<new
check_same "and reads" "$(cat "$work/keyless/f" "$m/g" | xargs)" "old new"
done_testing

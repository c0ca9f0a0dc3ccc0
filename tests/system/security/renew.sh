#!/bin/bash
# A stolen cluster key is replaced while everything runs. Mounts and appends go on, the stolen key loses access, a node
# that was down returns, and a mount with its own key follows by itself. Status names each node that has only the old
# key.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
limit 120

netns_make 3
netns_daemon
controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]}
n_nodes=3
shards=4
key_of() { [ "$1" = 1 ] && echo "$RGKVFS_KEY" || echo "$work/machine$1/key"; }
copy_to() { install -Dm 600 "$RGKVFS_KEY" "$(key_of "$1")"; }
for i in 1 2 3; do
    [ "$i" = 1 ] || copy_to "$i"
    node_extra[$i]="--key $(key_of "$i")"
    node_again "$i"
done
mount_start a || exit 1
join_all 101 || exit 1
c=$work/a/.ctrl

# ---- a mount with its own key, and one with the stolen cluster key ----

mkdir "$work/a/web" "$work/w" "$work/t"
echo "web write web" >"$c/invite"
(umask 77; cat "$c/invite" >"$work/web.key"; cp "$RGKVFS_KEY" "$work/stolen.key")
"$rgkvfs" "$controllers" "$work/w" -o "key=$work/web.key,timeout=5" && mounted[w]=1
"$rgkvfs" "$controllers" "$work/t" -o "key=$work/stolen.key,timeout=5" && mounted[t]=1
(umask 77; "$rgkvfs" invite ci write web reusable "$work/a" >"$work/ci.key")
mount --bind "$work/ci.key" "$work/ci.key" # This file cannot be replaced.
mount_start ci "key=$work/ci.key" || exit 1
check "the thief reads" test -d "$work/t/web"
appends_start "$work/a/log" 1000000
appends_start "$work/w/log" 1000000 web

# ---- a new key ----

check_fails "nothing is ended that was not begun" bash -c "echo 'renew end' >'$c/keys'"
check_fails "a mount's own key cannot renew the cluster key" bash -c "echo renew >'$work/w/.ctrl/keys'"
# No node reads the key file of this mount, as if no service was restarted.
install -m 600 "$RGKVFS_KEY" "$work/unread.key"
mkdir "$work/u"
"$rgkvfs" "$controllers" "$work/u" -o "key=$work/unread.key,timeout=5" && mounted[u]=1
echo renew >"$work/u/.ctrl/keys"
check_fails "a renewal that no node knows cannot be ended" bash -c "echo 'renew end' >'$work/u/.ctrl/keys'"
check "the key file keeps the old key" grep -q before= "$work/unread.key"
mount_stop u
node_kill 3 TERM
check "node 3 is off" wait_until 10 grep -q "${node_addr[3]} .*state=silent" "$c/nodes"
echo renew >"$c/keys" || cat "$c/error"
check "status names the node with the old key" \
    wait_until 10 status_says "${node_addr[2]} has only the old key of the cluster"
check_fails "it cannot be ended yet" bash -c "echo 'renew end' >'$c/keys'"
check "and says why" grep -q "${node_addr[2]} has only the old key" "$c/error"
progress 20; progress 20 web
copy_to 2
check "with the file there it has both" wait_until 10 status_says 'echo "renew end" >'
check "the thief still reads" test -d "$work/t/web"
for name in a w; do check "the renewal is no obstacle to an upgrade of $name" "$rgkvfs" upgrade "$work/$name"; done
echo "renew end" >"$c/keys" || cat "$c/error"
check_status 2,124 "the old key is refused as soon as that returns" timeout 1 ls "$work/t/web"
check "its mount names the cause" \
    wait_until 10 grep -q "^why the key of this mount is refused: .*another cluster key" "$work/t/.ctrl/health"
check_errno EKEYREJECTED "and its calls fail before their timeout" timeout 4 ls "$work/t/web"
check "the old key is forgotten" wait_until 5 \
    no_match -q before= "$RGKVFS_KEY" "$work"/{machine2,node1,node2}/key
check "status says nothing more of it" wait_until 5 no_match "key of the cluster" "$c/status"
progress 20; progress 20 web
appends_stop; appends_stop web
check "a mount with a read-only key file follows, too" touch "$work/ci/after"
check "also through an upgrade" "$rgkvfs" upgrade "$work/ci"
check "after which it connects again" touch "$work/ci/upgraded"
mount_stop ci
umount "$work/ci.key"
out=$("$rgkvfs" "$controllers" "$work/ci" -o "key=$work/ci.key,timeout=3" 2>&1)
check "its next start says what to do ($out)" grep -q "get a new credential" <<<"$out"
check "no append failed" prints_nothing cat "$work/appends.failed" "$work/web.failed"
check "none was lost or doubled" lines_are "$work/a/log" "$(appends_done)"
check "nor of the mount with a key of its own" lines_are "$work/a/web/log" "$(appends_done web)"

# ---- the node that was down ----

mount_stop w # Before node 3 starts: its mount namespace would keep a copy of these mounts.
mount_stop t
node_again 3
check "a node that was off says what it needs" wait_until 10 said 3 "has another cluster key"
copy_to 3
check "and goes on with the new file" wait_until 20 all_up 3
check_fails "the old key opens nothing" \
    timeout 20 "$rgkvfs" "$controllers" "$work/t" -o "key=$work/stolen.key,timeout=3"
mount_again() { "$rgkvfs" "$controllers" "$work/w" -o "key=$work/web.key,timeout=5" && mounted[w]=1; }
check "the other mount's key file knows the new key" mount_again
done_testing

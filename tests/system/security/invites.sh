#!/bin/bash
# Keys of mounts. An invite is written, copied and exchanged for a key. Its mount shows one directory and has the key's
# rights. A removed key loses access within two seconds. The node has its own network namespace, as on another
# machine.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
limit 180

netns_make 1
netns_daemon
controllers=${node_addr[1]}
n_nodes=1
shards=4
node_again 1
mount_start a || exit 1
join_all 101 || exit 1
c=$work/a/.ctrl
mkdir -p "$work/a/projects/web" "$work/a/projects/mail" "$work/a/webx"
echo mine >"$work/a/projects/web/page"
echo other >"$work/a/projects/mail/letter"

# invited FILE NAME: mounts with that key file at $work/NAME.
invited() { mkdir -p "$work/$2"; "$rgkvfs" "$controllers" "$work/$2" -o "key=$1,timeout=5" 2>&1 && mounted[$2]=1; }

check "before the first one the file says how" grep -q '^echo "web write projects/web" > .*/.ctrl/invite' "$c/invite"
echo "web write projects/web" >"$c/invite" || cat "$c/error"
(umask 77; cat "$c/invite" >"$work/web.key"; cp "$work/web.key" "$work/stolen.key")
check "an invite is a key file" grep -q "^rgkv1 pin=.* once path=projects/web at=" "$work/web.key"
check "the list shows it" grep -q "^web write /projects/web key=.* once" "$c/keys"
check "it is let in" invited "$work/web.key" w
check_same "it shows its directory" "$(ls "$work/w")" page
check_same "and reads there" "$(cat "$work/w/page")" mine
echo new >"$work/w/page" && mkdir "$work/w/sub" && mv "$work/w/page" "$work/w/sub/"
check_same "and writes there" "$(cat "$work/a/projects/web/sub/page")" new
head -c 3000000 /dev/urandom >"$work/large"
cp "$work/large" "$work/w/large"
check "large files too" cmp "$work/large" "$work/a/projects/web/large"
check_fails "it does not administer" bash -c "echo 101 >'$work/w/.ctrl/leave'"
check_fails "nor does it set growth" bash -c "echo grow off >'$work/w/.ctrl/machines'"
check_fails "it sees no status" cat "$work/w/.ctrl/status"
check_errno EPERM "and no details" cat "$work/w/.ctrl/details"
out=$("$rgkvfs" status "$work/w" && "$rgkvfs" status --json "$work/w")
check_same "but the command shows the state" "$? $(grep -cE '^(sound|degraded): |"summary": ' <<<"$out")" "0 2"
check_fails "nor the keys" cat "$work/w/.ctrl/keys"
check_fails "its file is no invite any more" grep -q once "$work/web.key"
check "nor is the line" grep -q "^web write /projects/web key=[0-9a-f]*$" "$c/keys"
out=$(invited "$work/stolen.key" s)
check "a copy of the invite is worth nothing ($out)" grep -q "does not know the key" <<<"$out"
out=$("$rgkvfs" "$controllers" "$work/s" -o "key=$work/web.key,prefix=projects/mail,timeout=5" 2>&1)
check "another directory is not for it ($out)" \
    grep -q "may not do that: its right is write, below /projects/web" <<<"$out"

mkdir "$work/a/box"
echo "box write box max=8M" >"$c/invite"
(umask 77; cat "$c/invite" >"$work/box.key")
check "a key with a quota is let in" invited "$work/box.key" q
check "what fits is stored" cp "$work/large" "$work/q/one"
check_same "df shows the quota" "$(df -k --output=size "$work/q" | tail -n 1 | tr -d ' ')" 8192
cat "$work/large" "$work/large" "$work/large" >"$work/larger"
out=$(cp "$work/larger" "$work/q/two" 2>&1)
check "what does not is refused ($out)" grep -q "quota exceeded" <<<"$out"
check "a sentence says why" grep -q "the directory has reached its size limit" "$work/q/.ctrl/error"
check "what is full can be written in place" dd if=/dev/urandom of="$work/q/one" bs=1M count=2 conv=notrunc status=none
rm -f "$work/q/one" "$work/q/two"
check "and there is room after a deletion" cp "$work/large" "$work/q/three"

echo "reader read projects" >"$c/invite"
(umask 77; cat "$c/invite" >"$work/reader.key")
check "a reader is let in" invited "$work/reader.key" r
check_same "reads" "$(cat "$work/r/mail/letter")" other
check_fails "and writes nothing" bash -c "echo x >'$work/r/mail/letter'"
check "and can see why" \
    grep -q "the key reader may not do that: its right is read, below /projects" "$work/r/.ctrl/error"

echo "ann admin" >"$c/invite"
(umask 77; cat "$c/invite" >"$work/ann.key")
check "an administrator is let in" invited "$work/ann.key" n
check "and administers" grep -q "^reader read" "$work/n/.ctrl/keys"
cat "$work/w/sub/page" >/dev/null # The page is in the cache now.
echo "remove web" >"$work/n/.ctrl/keys"
removed=${EPOCHREALTIME/./}
while ls "$work/w/sub" >/dev/null 2>&1 && [ $((${EPOCHREALTIME/./} - removed)) -lt 10000000 ]; do :; done
took_ms=$(((${EPOCHREALTIME/./} - removed) / 1000))
check "a removed key loses access within two seconds ($took_ms ms)" test $took_ms -lt $((2000 * time_factor))
# rejected COMMAND…: the command fails for that reason, before the mount's timeout.
rejected() { timeout 4 "$@" 2>&1 | grep -q "Key was rejected"; }
check "for good: the cache does not answer" rejected cat "$work/w/sub/page"
check "a write fails at once, too" rejected cp "$work/large" "$work/w/late"
check "a sentence says why" grep -q "EKEYREJECTED .*does not know the key: it was removed" "$work/w/.ctrl/error"
check "and so does health" grep -q "^why the key of this mount is refused: .*removed" "$work/w/.ctrl/health"
accepted() { grep "^rgkv_node_connections_accepted_total" "$c/metrics"; }
is_quiet() { before=$(accepted) && sleep 3 && [ "$(accepted)" = "$before" ]; }
check "the refused mount pauses between its connections" wait_until 60 is_quiet
check "and its calls still fail at once" rejected cat "$work/w/sub/page"
echo "web write projects/web" >"$c/invite"
(umask 77; cat "$c/invite" >"$work/next.key")
check "the machine is invited again" invited "$work/next.key" x
cp "$work/next.key" "$work/web.key"
check "the running mount takes the new credential from its file" wait_until 10 cat "$work/w/sub/page"
check_same "the others are not" "$(cat "$work/r/mail/letter")" other

# ---- an exchange whose reply is lost ----

# The node closes an invite's connection once the list has the new key, and the reply may come later than that. Here a
# second mount makes the same exchange, while the first one stands still in the write of its new key.
echo "late read projects/mail" >"$c/invite"
(umask 77; cat "$c/invite" >"$work/late.key"; cp "$work/late.key" "$work/twin.key")
mkdir "$work/late"
touch "$work/delay"
LD_PRELOAD=$faults ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0 RGKV_FAULT_PATH=late.key.new \
    RGKV_FAULT_CALLS=sr RGKV_FAULT_DELAY_MS=3000 RGKV_FAULT_WHILE=$work/delay \
    "$rgkvfs" "$controllers" "$work/late" -o "key=$work/late.key,timeout=20" &
late=$!
copy_new_key() { cp -p "$work"/late.key.new* "$work/twin.key.new" && [ -s "$work/twin.key.new" ]; }
wait_until 20 copy_new_key && kill -STOP $late || die "the mount writes no new key"
check "the exchange is made" invited "$work/twin.key" twin
rm "$work/delay"
kill -CONT $late
wait $late && mounted[late]=1
check_same "a mount without the reply goes on with its new key" "$(cat "$work/late/letter")" other

# ---- on the node's machine, where its user needs no key ----

echo "local read projects/mail" >"$c/invite"
(umask 77; cat "$c/invite" >"$work/local.key")
mkdir "$work/l"
beside_node() {
    nsenter --net=/run/netns/n1 "$rgkvfs" "$controllers" "$work/l" -o "key=$work/local.key,timeout=$1" &&
        mounted[l]=1
}
chmod 644 "$work/local.key"
check_fails "a key file that cannot be used is not ignored" beside_node 1
chmod 600 "$work/local.key"
check "an invite is exchanged on the node's machine" beside_node 5
check "the list has its credential" grep -q "^local read /projects/mail key=[0-9a-f]*$" "$c/keys"
check_same "it reads" "$(cat "$work/l/letter")" other
check_fails "its right counts there, too" bash -c "echo x >'$work/l/letter'"
check_fails "it takes no snapshot" mkdir "$work/l/.snapshots/s"
echo "remove local" >"$c/keys"
check "and it can be revoked" wait_until 10 rejected cat "$work/l/letter"

for text in "web" "web own" "web read /../x" "ann admin" "bob admin projects" "bob write projects/web two"; do
    check_fails "no invite: $text" bash -c "echo '$text' >'$c/invite'"
done
check "a sentence says why" grep -q "admin is for the whole cluster" "$c/error"
done_testing

#!/bin/bash
# Keys and their limits hold through renames, hard links, restores and the death of a leader.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
limit 180

netns_make 3
netns_daemon
controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]}
n_nodes=3
shards=4
for i in 1 2 3; do node_again "$i"; done
mount_start a || exit 1
join_all 101 || exit 1
a=$work/a
c=$a/.ctrl

invite() { echo "$*" >"$c/invite" && (umask 077; cat "$c/invite" >"$work/$1.key"); }
# The mount has the name of its key.
enter() {
    mkdir -p "$work/$1" && "$rgkvfs" "$controllers" "$work/$1" -o "key=$work/$1.key,timeout=20" && mounted[$1]=1
}
fill() { dd if=/dev/zero of="$1" bs="$2" count=1 status=none; }
stored() { find "$1" -type f -printf '%i %s\n' | sort -u | awk '{ n += $2 } END { print n + 0 }'; }

# ---- a restore changes no key ----

mkdir "$a/gone" "$a/kept" "$work/backup"
invite gone write gone
cat "$c/keys" >"$work/backup/.rgkvfs-keys" # as in a backup of release 0.4.1
tar -C "$work/backup" -cf "$work/old.tar" .rgkvfs-keys
check "the root does not show the list" prints_nothing find "$a" -maxdepth 1 -name "*keys*"
echo "remove gone" >"$c/keys"
invite kept write kept
before=$(cat "$c/keys")
check "an old backup is restored" tar -C "$a" --xattrs -xf "$work/old.tar"
check_fails "the removed key does not mount" enter gone
invite all read /
check "a key for all files mounts" enter all
check "and makes a backup" tar -C "$work/all" --xattrs -cf "$work/new.tar" .
check_fails "that contains no valid key" grep -qa "kept write" "$work/new.tar"
echo "remove all" >"$c/keys"
check "the backup is restored over itself" tar -C "$a" --xattrs -xf "$work/old.tar"
check "its list is an ordinary file" cmp "$work/backup/.rgkvfs-keys" "$a/.rgkvfs-keys"
check "that can be replaced by a rename" sed -i s/write/read/ "$a/.rgkvfs-keys"
check "and removed" rm "$a/.rgkvfs-keys"
check_same "the keys are as before" "$(cat "$c/keys")" "$before"

# ---- a key follows its directory ----

echo mine >"$a/kept/file"
mv "$a/kept" "$a/moved"
mkdir "$a/kept"
echo other >"$a/kept/file"
check "a key mounts after its directory was renamed" enter kept
check_same "and shows that directory" "$(cat "$work/kept/file")" mine
mv "$a/moved" "$a/moved again"
echo new >"$work/kept/second"
check_same "a running mount follows, too" "$(cat "$a/moved again/second")" new
mount_stop kept
rm -r "$a/moved again"
check "a key whose directory is gone mounts the one at its path" wait_until 5 enter kept
check_same "and shows it" "$(cat "$work/kept/file")" other

mkdir -p "$a/top/inner"
echo inner >"$a/top/inner/file"
for i in 1 2 3 4; do # Some of these names belong to another shard than the contents.
    mv "$a"/top* "$a/top$i"
    invite "inner$i" read "top$i/inner"
done
mv "$a/top4/inner" "$a/outer"
for i in 1 2 3 4; do
    enter "inner$i"
    check_same "a key follows a directory that left its parent ($i)" "$(cat "$work/inner$i/file")" inner
done

# ---- the limit ----

mkdir "$a/box"
invite box write box max=4M
enter box || die "the key with a limit does not mount"
q=$work/box
release() {
    mkdir "$q/next" && fill "$q/next/f" 700000 &&
        printf x | dd of="$q/next/f" conv=notrunc status=none && mv "$q/next" "$q/r$1"
}
for i in 1 2 3 4 5 6 7 8; do release "$i" 2>/dev/null || break; done
check_same "files in renamed directories count" "$(stored "$a/box")" 3500000
rm -r "${q:?}"/*

writers=()
for i in 1 2 3 4 5 6 7 8; do
    (fill "$q/t$i" 1500000 && mv "$q/t$i" "$q/f$i") 2>/dev/null &
    writers+=($!)
done
wait "${writers[@]}"
# A file is stored once all its writes have succeeded, and the open uploads may be as large as the limit.
check "parallel writers exceed the limit only by their open uploads" test "$(stored "$a/box")" -le $((2 * 4194304))
check_same "refused files store nothing" "$(stored "$a/box")" "$(($(find "$a/box" -name 'f?' | wc -l) * 1500000))"
# The uploads may also have left no room for each other, so that none was stored. Three more files never fit.
before=$(stored "$a/box")
for i in 1 2 3; do fill "$q/later$i" 1500000 2>/dev/null; done
check "later writers stop at the limit" test "$(stored "$a/box")" -le $((before > 4194304 ? before : 4194304))
rm -r "${q:?}"/*

wait_until 20 fill "$q/one" 1900000 && ln "$q/one" "$q/two" && ln "$q/one" "$q/three" || fail "no file with three names"
check_fails "a file beyond the limit is refused, after a count" fill "$q/other" 3000000
# The mount drops a refused upload in the background, and it counts until then.
check "a file with three names counts once" wait_until 20 fill "$q/other" 1900000
check_fails "a copy counts" cp "$q/other" "$q/copy"
rm -f "$q/copy"
check "a smaller file replaces a larger one near the limit" wait_until 20 fill "$q/other" 1800000
check "a hole does not count" truncate -s 1G "$q/other"
rm -r "${q:?}"/*

# The file is never stored, and has no name when its upload is dropped.
out=$(python3 "$top_srcdir/tests/system/security/removed_upload.py" "$q/removed" 2>&1)
check "a removed file beyond the limit is refused ($out)" grep -q "quota exceeded\|too large" <<<"$out"
check "and its upload does not count" wait_until 20 fill "$q/next" 3900000
rm -f "$q/next"

long=$(printf '%0250d' 0)
mkdir -p "$q/x/$long/$long/$long" "$q/y/$long/$long/$long"
must wait_until 20 fill "$q/y/$long/$long/$long/f" 3000000
mv "$q/y" "$q/x/$long/$long/$long/"
out=$(fill "$q/f" 2000000 2>&1)
check "a file at any depth counts ($out)" grep -q "quota exceeded" <<<"$out"
check "and the rest of the space can be used" wait_until 20 fill "$q/f" 1000000

# ---- a refusal after the leader died ----

exec 3>>"$q/f"
leader=$(leader_number 101)
node_stop "$leader"
head -c 500000 /dev/zero | dd bs=500000 iflag=fullblock status=none 2>"$work/refusal" >&3 &
writer=$!
wait_until 10 grep -q write "$q/.ctrl/mount/inflight"
node_kill "$leader"
wait "$writer"
exec 3>&-
check "the request ends with the refusal ($(cat "$work/refusal"))" grep -q "quota exceeded" "$work/refusal"
done_testing

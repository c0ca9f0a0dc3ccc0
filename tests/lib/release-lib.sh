# Shared checks for the data directories written by releases since 0.4.1. Bash, after own-net.sh and cases-lib.sh.
#
#     open_release VERSION     starts a node on release-VERSION.tar.gz, mounts it at $m, and makes the tree $want
#     check_release            checks the contents and keys, changes them, and kills the node
#     check_later_release      the same since 0.8.0, with snapshots, inode numbers, lifetimes and locks
#     check_extent_volume A B  compares the volume db with $twin, changes its files A and B, and deletes it
. "$top_srcdir/tests/lib/format-lib.sh" || exit 1
m=$work/a want=$work/want

format() { od -An -tu1 -j29 -N1 "$work/node1/manifest"; }
has_new_format() { [ "$(format)" -eq "$(newest_format)" ]; } # The last release may have that format already.
xattr() { python3 -c 'import os, sys; print(os.getxattr(*sys.argv[1:]).decode())' "$@"; }
patch_at() { printf %s "$3" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }

# The expected tree, on a local disk.
make_wanted() (
    cd "$want" || exit
    mkdir -p dir/sub links large web top{1,2,3,4}/renamed
    echo hello >greeting
    ln -s greeting link
    seq 3000 >dir/sub/numbers
    head -c 300000 /dev/zero >zeros
    printf 'line%s\n' 1 2 3 >log
    printf 'shared\nlast\n' >links/one
    ln links/one links/two
    yes 0123456789abcde | head -c 1500000 | tee large/original large/clone >large/patched-clone
    patch_at large/patched-clone 700000 clone
    yes edcba9876543210 | head -c 1400000 >large/patched
    patch_at large/patched 5 first
    patch_at large/patched 1000000 second
    echo travelled >large/traveller
    for i in 1 2 3 4; do echo "$i" >"top$i/renamed/file"; done
    echo page >web/page
)

open_release() {
    ip link set lo up || skip "no loopback"
    nodes_as_another_user # A node would let its own user in without a key.
    mkdir "$work/want" "$work/web"
    tar -C "$work/node1" -xzf "$top_srcdir/tests/data/release-$1.tar.gz" || die "the archive does not unpack"
    agree_to_upgrade "$work/node1"
    mv "$work/node1/web.key" "$work/web.key"
    chown -R --reference="$work/keys" "$work/node1"
    cp -p "$work/node1/key" "$RGKVFS_KEY"
    node_addr[1]=127.0.0.1:7461 controllers=127.0.0.1:7461 shards=4 n_nodes=1
    node_start 1
    mount_start a || exit 1
    make_wanted
}

check_contents() {
    check "$1: names and contents" diff -r --no-dereference -x .ctrl "$want" "$m"
    check_same "$1: the mode" "$(stat -c %a "$m/greeting")" 600
    check_same "$1: extended attributes" "$(xattr "$m/greeting" user.color), $(xattr "$m/links" user.purpose)" \
        "blue, hard links"
    check_same "$1: two names of one file" "$(stat -c '%h %i' "$m/links/two")" "2 $(stat -c %i "$m/links/one")"
    check "$1: the list of keys" grep -q "^web write /web " "$m/.ctrl/keys"
}

# change DIRECTORY: changes one old object of each kind.
change() {
    echo more >>"$1/links/one" &&
        patch_at "$1/large/clone" 300000 changed &&
        rm "$1/large/original" &&
        patch_at "$1/large/patched" 1000003 third &&
        mv "$1/large/traveller" "$1/top1/renamed/" &&
        mv "$1/top2" "$1/before2" &&
        mv "$1/top3/renamed" "$1/dir/" &&
        rm -r "$1/top4"
}

check_release() {
    check_contents "as unpacked"
    check "the directory gets the new format" wait_until 20 has_new_format
    check_contents "in the new format"

    check "the old key file mounts" "$rgkvfs" "$controllers" "$work/web" -o "key=$work/web.key,timeout=10"
    mounted[web]=1
    check_same "and shows its directory" "$(cat "$work/web/page")" page
    check_errno EDQUOT "its quota holds" dd if=/dev/zero of="$work/web/large" bs=5M count=1 conv=fsync
    rm -f "$work/web/large"

    change "$want"
    check "old files and directories can be changed" change "$m"
    check_contents "after the changes"
    node_kill 1
    node_start 1
    check_contents "after a kill"
}

# Needs extents-lib.sh. The write at 128 KiB crosses the edge of a hole, if the file has been punched.
check_extent_volume() {
    local directory
    check "the files are whole" diff -r "$twin" "$m/db"
    check "the directory gets the new format" wait_until 20 has_new_format
    check "a verification finds each extent" copies_agree

    mount_start v volume=db,wait=60 || exit 1
    check "a new owner reads the files" diff -r "$twin" "$v"
    check "old extents are punched" punch "$1"
    for directory in "$twin" "$v"; do patch_at "$directory/$2" $(((128 << 10) - 3)) "across two rows"; done
    check "a large file is written" store random 2M
    check "the volume is released" "$rgkvfs" umount "$v"
    node_kill 1
    node_start 1
    check "old and new data outlast a kill" diff -r "$twin" "$m/db"
    check "a verification still finds each extent" wait_until 30 copies_agree
    check "the volume can be deleted" rm -r "$m/db"
}

check_later_release() {
    local later=$m/later name
    check "a file with a short TTL expires" wait_until 40 test ! -e "$later/expiring"
    check "the ephemeral file of a dead mount goes" wait_until 40 test ! -e "$later/ephemeral"
    check "its lock passes on" wait_until 40 flock -n "$later/locked" true
    check_same "a long TTL stays" "$(xattr "$later/lasting" user.rgkv.ttl)" 315360000
    check_same "the root's mode" "$(stat -c %a "$m")" 751
    check_same "an inode number" "$(stat -c %i "$later/kept")" "$(cat "$later/kept.inode")"
    check_same "a transaction over shards" "$(cat "$later/by-txn" "$m"/by-txn{1..4})" 11111
    check_same "the other files" "$(cat "$later"/{kept,changed,lasting,locked} | xargs)" "before after lasting locked"
    check "an old etag holds" "$rgkvfs" txn "$m" \
        < <(printf '%s\n' "if later/kept etag $(cat "$later/kept.etag")" "put later/kept = new" commit)
    check "these files can be removed" rm -r "$later" "$m"/by-txn{1..4}
    cp -a "$want" "$work/snapshot"
    mkdir "$work/snapshot/later"
    for name in kept changed removed; do echo before >"$work/snapshot/later/$name"; done

    check_release

    check_same "the list of snapshots" "$(ls "$m/.snapshots")" first
    check "the snapshot is whole after all this" diff -r --no-dereference -x db -x .volumes \
        "$work/snapshot" "$m/.snapshots/first"
    check "and can be dropped" rmdir "$m/.snapshots/first"
}

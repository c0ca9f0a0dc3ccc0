# The files that make-release-data.sh and record-archive.sh write through an old release's mount. Bash, after lib.sh.
# Call the functions in the root of that mount, with `set -e`.

set_xattr() { python3 -c 'import os, sys; os.setxattr(sys.argv[1], sys.argv[2], sys.argv[3].encode())' "$@"; }
patch_at() { printf %s "$3" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }

write_0.1.0() {
    echo hello >greeting
    chmod 600 greeting
    set_xattr greeting user.color blue
    ln -s greeting link
    mkdir -p dir/sub
    seq 3000 >dir/sub/numbers
    echo gone >gone
    head -c 300000 /dev/zero >zeros
    rm gone
    for i in 1 2 3; do echo "line$i" >>log; done
}

# The files of 0.1.0, and one of each kind that later formats brought.
write_0.4.1() {
    write_0.1.0
    mkdir links large
    echo shared >links/one
    ln links/one links/two
    ln links/one links/removed
    rm links/removed
    set_xattr links user.purpose "hard links"

    yes 0123456789abcde | head -c 1500000 >large/original
    cp large/original large/clone
    cp large/original large/patched-clone
    patch_at large/patched-clone 700000 clone
    yes edcba9876543210 | head -c 1500000 >large/patched
    patch_at large/patched 5 first
    patch_at large/patched 1000000 second
    truncate -s 1400000 large/patched

    # With four shards, some of these names hash to another shard than the one that holds the contents.
    for i in 1 2 3 4; do
        mkdir -p "before$i/inner"
        echo "$i" >"before$i/inner/file"
        mv "before$i" "top$i"
        mv "top$i/inner" "top$i/renamed"
    done
    echo travelled >links/traveller
    for i in 1 2 3 4; do
        [ "$(shard_of "top$i")" = "$(shard_of links)" ] || break
    done
    mv links/traveller "top$i/traveller"
    mv "top$i/traveller" large/traveller

    mkdir web
    echo page >web/page
    echo "web write web max=4M" >.ctrl/invite
    (umask 77 && cat .ctrl/invite >"$work/web.key")
    mkdir "$work/web"
    "$rgkvfs" "$controllers" "$work/web" -o "key=$work/web.key" # The first mount exchanges the invite for a key.
    umount "$work/web"
    [ "$(grep -c once "$work/web.key")" = 0 ]
    echo "last" >>links/two # This entry is only in the log.
}

# Writes the kinds of rows that 0.8.0 introduced. Afterwards this shell holds a lock, and its mount owns an ephemeral
# file.
write_later_files() {
    chmod 751 .
    mkdir later
    for name in kept changed removed; do echo before >"later/$name"; done
    mkdir .snapshots/dropped .snapshots/first
    echo after >later/changed
    rm later/removed
    rmdir .snapshots/dropped
    printf '%s\n' "put later/by-txn = 1" "put by-txn"{1..4}" = 1" commit >.ctrl/txn
    for name in lasting expiring ephemeral locked; do echo "$name" >"later/$name"; done
    stat -c %i later/kept | tr -d '\n' >later/kept.inode
    getfattr --only-values -n user.rgkv.etag later/kept >later/kept.etag
    set_xattr later/lasting user.rgkv.ttl 315360000
    set_xattr later/ephemeral user.rgkv.owner mount
    exec 9<later/locked
    flock 9
}

#!/bin/bash
# The manual's examples that create, use, list and revoke credentials. A function stands in for ssh.
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1
limit 120
new_cluster
rm -f /etc/rgkvfs/key
cd "$work" || exit 1
echo text >/mnt/kv/secret

ssh() { [ "$1" = web ] && sh -c "$2"; }
export -f ssh
has_mode_600() { same "$(stat -c %a "$1")" 600; }
is_rejected() { LC_ALL=C touch "$1" 2>&1 | grep "Key was rejected"; }
# opens_web KEY_FILE: the credential `web` writes in projects/web and sees nothing else, until it is revoked.
opens_web() {
    check "$1 is closed to other users" has_mode_600 "$1"
    RGKVFS_KEY=$1 mount_start web || exit 1
    echo "$1" >web/page
    check_same "its mount writes in projects/web" "$(cat /mnt/kv/projects/web/page)" "$1"
    check_same "and shows nothing else" "$(ls -A web)" page
    check "the credential is revoked" types clients/revoke-client
    check "its calls fail" wait_until 20 is_rejected web/new
    mount_stop web
    rm -r /mnt/kv/projects/web/* "$1"
}

check "a machine gets a credential" types clients/restrict-machine-one
opens_web /etc/rgkvfs/key
check "rgkvfs invite writes a key file" types rgkvfs-commands/rgkvfs-invite
check "whose second line names the credential" grep -qw web <(sed -n 2p web.key)
opens_web "$work/web.key"
check "so do echo and cat" types rgkvfs-ctrl/invite
opens_web "$work/web.key"

check "a reusable credential is created" types clients/credentials-containers-deployment
check "its file is closed to other users" has_mode_600 shop.key
cp -p shop.key copy.key
mount_start shop "key=$work/shop.key" && mount_start copy "key=$work/copy.key" || exit 1
echo tea >shop/stock
check_same "two copies of it work at once" "$(cat copy/stock /mnt/kv/apps/shop/stock | xargs)" "tea tea"
check_same "under the quota" "$(df --output=size -BG copy | tail -n 1 | xargs)" 10G
mount_stop shop
mount_stop copy

mkdir /mnt/kv/app
check "a job stores a key without a mount" types keys/without-mount
check_same "below its directory" "$(cat /mnt/kv/app/db/host)" 10.0.0.6

must rgkvfs token --client >/dev/null
check "all who have access are listed" types security/intro
for name in shop ci; do check "the credential $name" printed "^$name "; done
check "the token" printed '^[0-9a-f]{8} for=clients seconds_left=[0-9]+$'
check "but no revoked credential" no_match '^web ' typed
umount /mnt/kv
done_testing

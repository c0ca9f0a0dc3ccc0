#!/bin/bash
# The manual's examples that manage volumes and show the use of space. A function stands in for docker.
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1
limit 180
new_cluster
lists() { logged rgkvfs volume list && printed "$1"; }

# ---- resizing, renaming and removing ----

example=volumes/resizing-renaming-removing
check "a volume is created" types_line $example create
check "with a limit" lists '^wiki .* 10 GiB'
echo text >/mnt/kv/wiki/page
check "it is resized" types_line $example set
check "to the new limit" lists '^wiki .* 20 GiB'
check "it is renamed" types_line $example rename
check_same "and has only the new name" "$(ls /mnt/kv)" old-wiki
check "it is removed" types_line $example remove
check "and is gone" prints_nothing ls /mnt/kv
check_same "but its files are kept" "$(cat /mnt/kv/.removed-old-wiki-*/page)" text
check "it is restored" types_line $example restore
check_same "with its files" "$(cat /mnt/kv/old-wiki/page)" text
check "and its limit" lists '^old-wiki .* 20 GiB'
rgkvfs volume rename old-wiki archive || die "the name stays in use"
check "the lines also run without a pause" types $example
check "and leave the volume" lists '^old-wiki .* 20 GiB'

# ---- an import from Docker ----

# The container writes a last file when it stops.
docker() {
    case $* in
    "stop shop") echo stopped >/var/lib/shop-data/state ;;
    "volume inspect -f {{.Mountpoint}} shop-data") echo /var/lib/shop-data ;;
    *) return 1 ;;
    esac
}
export -f docker
mkdir /var/lib/shop-data && echo goods >/var/lib/shop-data/stock
check "a volume of Docker is imported" types import/import-volume-docker
check_same "after its container has stopped" "$(cat /mnt/kv/shop/{stock,state} | xargs)" "goods stopped"
check "with a limit" lists '^shop .* 20 GiB'

# ---- a file from the snapshot of a mounted volume ----

mount_start db volume=db && mount --mkdir --bind "$work/db" /mnt/db || die "no volume"
echo "3 teas" >/mnt/db/orders && sync /mnt/db/orders
head -c 3M /dev/urandom >/mnt/kv/archive/film
mkdir /mnt/kv/.snapshots/before-upgrade
rm /mnt/db/orders /mnt/kv/archive/film
check "a deleted file is copied back" types snapshots/getting-deleted-file-2
check_same "as it was" "$(cat /mnt/db/orders)" "3 teas"

# ---- overviews ----

check "the first commands of rgkvfs-commands(8) run" types rgkvfs-commands/intro
check "they show the state" printed '^sound: '
check "the owner of a volume" printed "^db +$HOSTNAME "
check "and the help" printed 'rgkvfs replace '

head -c 5M /dev/urandom >/mnt/kv/archive/photo
must rgkvfs volume remove shop >/dev/null
snapshot_holds() { rgkvfs snapshots | grep -E ' 3(\.[0-9])? MiB$'; }
must wait_until 30 snapshot_holds
check "the space is examined" types space/find-what-takes
check "status shows how full the disk is" printed " ${node_addr[1]} .* [0-9]+% "
check "df shows the free space" printed '[0-9]+% /mnt/kv$'
check "the list shows the size of a directory" printed '^archive +- +5(\.[0-9])? MiB'
check "and the removed volume" printed '^shop .* \.removed-shop-'
check "the snapshot holds the deleted file" printed '^before-upgrade .* 3(\.[0-9])? MiB$'

check "the nodes are listed" types releases/intro
check "with their release" printed "^${node_addr[1]} .* version=$(rgkvd --version | grep -oEm 1 '[0-9]+\.[0-9.]+') "
umount /mnt/db /mnt/kv
done_testing

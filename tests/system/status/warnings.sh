#!/bin/bash
# Directories near their limits are named by `status`, `check`, the JSON and the alerts, and the cluster stays sound.
# A volume whose owner is silent is a warning, too.
. "${top_srcdir:-.}/tests/lib/state-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/hosts-lib.sh" || exit 1
limit 400

m=$work/a
limited() { mkdir "$m/$1" && setfattr -n user.rgkv.max -v "$2" "$m/$1"; }
fill() { head -c "$2" /dev/urandom >>"$1"; }
warnings() {
    python3 -c 'import json, sys
found = [w for w in json.load(sys.stdin)["warnings"] if w["kind"] != "disk_filling"]  # The host may have a full disk.
print(*sorted(w["kind"] + ":" + w["subject"] for w in found))' <"$1/.ctrl/json/state"
}
as_nobody() { setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; }
rgkvfs() { "$rgkvfs" "$@"; }
types_advice() { (cd "$m" && eval "$("$rgkvfs" status "$m" | grep -E "rgkvfs (volume set|evict) .*$1")"); }

nodes_start 3 3 4
serves_http 1
chmod 755 "$work"
mount_start a allow_other || exit 1
join_group 101 1 2 3 && settled a || exit 1
soon "status shows the free space" 0 $'\nfree    [0-9.]+ .iB of ' "$rgkvfs" status "$m"

# Each shard gets more directories with limits than one page of a reply holds.
mkdir "$m"/idle-{1..160} && setfattr -n user.rgkv.max -v 1M "$m"/idle-*
limited ledger 4M
volume_on alpha v ledger
fill "$work/v/table" 3800K && sync "$work/v/table"
soon "a volume above 90 % is a warning" 0 '^volume_nearly_full:ledger$' warnings "$m"
soon "which leaves the first line alone" 0 '^sound: all files can be read and written$' "$rgkvfs" check "$m"
soon "and fires an alert" 0 '^RgkvfsVolumeNearlyFull$' eval 'alerts 1 | grep Volume'

truncate -s 3600K "$work/v/table" && sync "$work/v/table"
soon "the warning stays at 88 %" 0 'ledger is nearly full .3\.5 MiB' "$rgkvfs" status "$m"
limited tiny 1K
soon "a limit without room for a file is full" 0 '^volume_full:tiny ' warnings "$m"
rmdir "$m/tiny"

dd if=/dev/urandom of="$work/v/table" bs=4k count=1000 oflag=append conv=notrunc 2>/dev/null
soon "check names a full volume" 0 '^sound: the directory ledger is full' "$rgkvfs" check "$work/v"
soon "also without a mount" 0 'directory ledger is full' "$rgkvfs" check --cluster="${node_addr[1]}"
soon "its alert fires" 0 '^RgkvfsVolumeFull$' eval 'alerts 1 | grep Volume'
check "the health of the page stays good" health_is 1 200 sound

soon "other users get no name" 0 '^sound: a directory with a limit is full$' as_nobody "$rgkvfs" check "$m"
echo "guest write idle-1" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/guest.key")
mount_start guest "key=$work/guest.key,prefix=idle-1"
soon "nor does a credential for another directory" 0 '^volume_full:$' warnings "$work/guest"

check "the advice raises the limit" types_advice ledger
soon "and the warning ends" 0 '^$' warnings "$m"

limited shared 1M && fill "$m/shared/file" 1000K
limited .removed-old-1 1M && fill "$m/.removed-old-1/file" 1000K
soon "a shared directory counts, but no removed volume" 0 '^volume_full:shared$' warnings "$m"
mv "$m/shared" "$m/it's new"
soon "the warning follows a rename" 0 "^volume_full:it's new\$" warnings "$m"

for i in 1 2 3; do node_kill "$i"; done
for i in 1 2 3; do node_again "$i"; done
soon "restarted nodes find it on their disks" 0 "^volume_full:it's new\$" warnings "$m"
check "the advice quotes the name" types_advice new
soon "and ends that warning, too" 0 '^$' warnings "$m"

volume_on alpha w "my db"
kill -STOP "${mount_pids[-1]}"
soon "a silent owner is a warning" 0 '^owner_silent:my db$' warnings "$m"
soon "check names its volume" 0 '^sound: the volume "my db" is read-only, because its owner' "$rgkvfs" check "$m"
soon "but not to other users" 0 '^sound: a volume is read-only' as_nobody "$rgkvfs" check "$m"
check "shared mounts cannot write there" exits 1 "Read-only" touch "$m/my db/file"
check "the advice evicts the owner" types_advice "my db"
kill -CONT "${mount_pids[-1]}"
soon "which ends the warning" 0 '^$' warnings "$m"
check "and lets them write" touch "$m/my db/file"
done_testing

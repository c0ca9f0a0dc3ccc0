#!/bin/bash
# New volumes and directories avoid a full group, although it holds their names and the records. df shows their room.
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 300
small_disk 1 400M
small_disk 2 400M
with_dictated_space cluster_start 2 1 64
mount_start a hard && mount_start b hard && join_group 1 1 && join_group 2 2 || exit 1 # Node N is group N.
m=$work/a

volume() { "$rgkvfs" volume "$@" "$m"; }
holder() { awk -v shard="$1" '$1 == shard { print $2 }' "$m/.ctrl/shards"; }
group_of() { holder "$(shard_of "$m/$1")"; }
shows_mib() { [ $(($(stat -f -c %a "$work/$1") / 256)) = "$2" ]; }
hidden() { find "$m" "$m/.volumes" -maxdepth 1 -name '.staging-*' -o -name '.mkdir-*'; }
nothing_is_hidden() { prints_nothing hidden; }

# leave_free MIB MIB: on the disks of $full and $roomy, of which 64 MiB each are the reserve.
leave_free() {
    dictate_free "$1" "$work/node$full"
    dictate_free "$2" "$work/node$roomy"
    check "df adds the room of the groups" wait_until 60 shows_mib a $((($1 > 64 ? $1 - 64 : 0) + $2 - 64))
}

full=$(holder "$("$builddir/key_shard" "$shards" .volumes | cut -d ' ' -f 1)")
roomy=$((3 - full))
read -r home made mounted_name imported cloned renamed plain raced refused _ < <(
    "$builddir/key_shard" "$shards" v{0..99} |
        awk -v gid="$full" 'NR == FNR { of[$1] = $2; next } of[$1] == gid { printf "%s ", $2 }' "$m/.ctrl/shards" -
)

leave_free 164 364
volume create "$home" || die "no volume"
check_same "without growth a volume stays in its name's group" "$(group_of "$home")" "$full"
mount_start prefix "hard,prefix=$home"
check "a mount of the directory shows the room of its group" wait_until 30 shows_mib prefix 100
check "so does the directory in a mount of the cluster" wait_until 30 shows_mib "b/$home" 100
echo "tenant write $made" >"$m/.ctrl/invite" && (umask 77 && cat "$m/.ctrl/invite" >"$work/tenant.key") ||
    die "no invite"

# ---- each way to a new directory ----
leave_free 50 364
check_errno ENOSPC "the group is full" mkdir "$m/$home/more"
check "a volume is made" volume create "$made" size=1G
volume_on alpha first "$mounted_name" hard
mkdir "$work/tree" && echo old >"$work/tree/file"
check "a volume is imported" volume import "$work/tree" "$imported"
check "mkdir works" python3 -c 'import os, sys; os.mkdir(sys.argv[1], 0o710)' "$m/$plain"
check_same "another mount finds the directory" "$(stat -c '%a %i' "$work/b/$plain")" "710 $(stat -c %i "$m/$plain")"
check_same "one of two racing calls makes a directory" \
    "$(for mount in a b; do mkdir "$work/$mount/$raced" 2>/dev/null && echo made & done)" made
for name in "$made" "$mounted_name" "$imported" "$plain" "$raced"; do
    check_same "$name is in the other group" "$(group_of "$name")" "$roomy"
done
for name in "$made" "$mounted_name" "$imported"; do
    check "$name is private" getfattr --absolute-names -n trusted.rgkv.private "$m/$name"
done
check "a volume shows the room of its data's group" wait_until 30 shows_mib first 300
must mkdir "$m/$plain/below"
check "so does a directory below a redirect" wait_until 30 shows_mib "b/$plain/below" 300
check "a directory of the full group shows no room" wait_until 30 shows_mib "b/$home" 0

# ---- a volume whose name is in the full group ----
check "a snapshot is taken" volume snapshot "$imported@old"
check "the volume takes writes" cp "$0" "$m/$imported/file"
check "it is cloned" volume clone "$imported@old" "$cloned"
check_same "in its own shard" "$(shard_of "$m/$cloned")" "$(shard_of "$m/$imported")"
check "it is rolled back" volume rollback "$imported@old"
check "renamed" volume rename "$imported" "$renamed"
check "removed" volume remove "$renamed"
check "and restored" volume restore "$renamed"
check_same "both have the old file" "$(cat "$work/b/$renamed/file" "$work/b/$cloned/file")" $'old\nold'
check_same "the list has each once" "$(volume list | grep -cE "^($imported|$renamed|$cloned) ")" 2

volume_on bravo tenant "$made" "hard,key=$work/tenant.key"
check "the owner of a credential writes" dd if="$0" of="$work/tenant/file" conv=fsync status=none
check "and sees less room than its limit" wait_until 30 shows_mib tenant 300

# ---- the end of the reserve ----
leave_free 30 300
has_reported() { grep -q "disk_free=$((30 << 20)) " "$m/.ctrl/nodes"; }
check "the node sees its disk" wait_until 60 has_reported
check_errno ENOSPC "redirects leave room for the overwrites of volumes" mkdir "$m/$refused"
check_fails "and so do records" volume create "$refused"
check "nothing hidden is left" wait_until 30 nothing_is_hidden
done_testing

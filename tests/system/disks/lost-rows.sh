#!/bin/bash
# The same rows are damaged on all three members. .ctrl/damaged names their files and snapshots, and other files work.
# Once the named ones are gone, the cluster becomes sound without a restart, and replaces a dead machine (P132, P134).
. "${top_srcdir:-.}/tests/lib/spares-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh"
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 400
odd=$'odd name\n'
hit=(v/patched v/restored shared/album/photo shared/open)

path_of() { if [[ $1 = v/* ]]; then echo "$work/$1"; else echo "$m/$1"; fi; }
lists_damaged() { cat "$work/$1/.ctrl/damaged" >"$work/listed" && same "$(cat "$work/listed")" "$2"; }
member_ids() { cut -d ' ' -f 1 "$m/.ctrl/groups/101/members"; }
overwrite_around() { dd if="$twin/v/whole" of="$2" bs=64K seek=$(($1 >> 16)) count=1 conv=notrunc,fsync status=none; }

for i in 1 2 3 4; do mount --mkdir -t tmpfs -o size=500m tmpfs "$work/node$i" && mounted[node$i]=1; done
node_options=("${extent_options[@]}")
with_dictated_space nodes_start 4 3 1
mount_start a timeout=60 && echo "101 ${controllers//,/ }" >"$m/.ctrl/join" && settled a || exit 1
echo "copies 3" >"$m/.ctrl/machines" && echo "heal 10s" >"$m/.ctrl/machines" || die "$(cat "$m/.ctrl/error")"
mount_start v volume=v,timeout=60 || exit 1
mkdir -p {"$m","$twin"}/shared/album "$twin/v"
for name in v/whole "${hit[@]}"; do
    head -c 3M /dev/urandom >"$twin/$name"
    copy_synced "$twin/$name" "$(path_of "$name")" && copies_agree || die "$name is not stored"
done
for i in 1 2 3; do eventually in_extents "$twin/${hit[-1]}" $i || die "node $i makes no extents"; done
check "a sound cluster lists nothing" lists_damaged a ""
members=$(member_ids)

# ---- the list ----
exec 7<"$m/shared/open"
open_ino=$(stat -c %i "$m/shared/open")
must ln "$m/shared/album/photo" "$m/shared/$odd"
must mkdir "$m/.snapshots/monday"
must mv "$m/shared/album" "$m/shared/moved"
mount_stop v
declare -A offset
for name in "${hit[@]}"; do
    offset[$name]=$(extents lose "$twin/$name" "$work"/node[123]/replicas/101-*) || die "$name is not damaged"
done
mount_start v volume=v,timeout=60 7<&- && mount_start shared prefix=shared 7<&- || exit 1
for file in {"$work","$twin"}/v/patched; do must overwrite_around "${offset[v/patched]}" "$file"; done
expected='file "/shared/odd name\n"
file /shared/moved/photo
file /shared/open
file /v/restored
snapshot "/shared/odd name\n" monday
snapshot /shared/album/photo monday
snapshot /shared/open monday
snapshot /v/patched monday
snapshot /v/restored monday'
ends 1 "damaged on all members" verify
check_same "verify ends with the list" "$(tail -n 9 "$work/said")" "$expected"
ends 1 "file /v/restored" repair
check "the control file has the list" lists_damaged a "$expected"
check "a prefix sees only its own files" lists_damaged shared "$(sed -n 's|/shared||p' <<<"$expected")"
check "so does a volume" lists_damaged v "$(sed -n 's|/v/|/|p' <<<"$expected")"
check "the status leads to the list" wait_until 30 status_says "cat .*/.ctrl/damaged"
for name in shared/moved/photo v/restored .snapshots/monday/v/patched; do
    check_errno EIO "$name is damaged" md5sum "$m/$name"
done
for name in v/whole v/patched; do check "$name works" cmp "$twin/$name" "$m/$name"; done

# ---- the remedy ----
must run volume snapshot v@own
must rm -r "$m/shared"/{moved,"$odd",open}
must copy_synced "$twin/v/restored" "$v/restored"
must rmdir "$m/.snapshots/monday"
check "a volume's snapshot keeps its whole shard" wait_until 30 lists_damaged a 'snapshot "/shared/odd name\n" v@own
snapshot /shared/moved/photo v@own
snapshot /shared/open v@own
snapshot /v/restored v@own
unnamed '"$open_ino"
must run volume remove v@own
exec 7<&-
hurry_garbage 1 2 3
check "the lost rows are collected" wait_until 150 no_match -q files_damaged "$m/.ctrl/json/state"
for i in 1 2 3; do restore_free "$work/node$i"; done
check "the cluster becomes sound" wait_until 60 is_sound
check "the list is empty" wait_until 30 lists_damaged a ""
check "the copies agree" copies_agree
check_same "no member was replaced" "$(member_ids)" "$members"

node_kill 1
check "the spare replaces a dead machine" wait_until 100 voters_are 2 3 4
check "the volume is whole" diff -r -x filler "$twin/v" "$m/v"

mount_stop v
mount_start impatient timeout=2 || exit 1
node_kill 2 && node_kill 3
check_errno EHOSTDOWN "a silent group fails the read" cat "$work/impatient/.ctrl/damaged"
done_testing

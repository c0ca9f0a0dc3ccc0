#!/bin/bash
# The snapshots of one volume: taking, finding and dropping them, and reading them through mounts.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
has setfacl "access control lists" || exit 77
has setfattr "snapshots=off" || exit 77
limit 240
chmod a+x "$work"
umask 022
cluster_start 2 1 # The controller's node has no group, so it must search for a credential's directory.
mount_start a && join_group 101 2 || exit 1
m=$work/a v=$work/v old=$work/old
volume() { "$rgkvfs" volume "$@" "$m" >"$work/out" 2>&1 || { cat "$work/out"; return 1; }; }
refused() { exits 1 "$1" "$rgkvfs" volume "${@:2}" "$m"; }
no_mount() { mkdir -p "$work/none" && exits "$1" "$2" "$rgkvfs" "$controllers" "$work/none" -o "$3"; }
# reads VOLUME@NAME [OPTIONS]: prints the snapshot's file `state`.
reads() {
    mount_start brief "snapshot=$1${2:+,$2}" >&2 || return
    cat "$work/brief/state"
    mount_stop brief
}
snapshots_in() { (cd "$1/.snapshots" && LC_ALL=C && echo *); }
as_user() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }
invite() { echo "$*" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/$1.key") || die "no invite"; }

# ---- taking ----

mkdir "$m/.snapshots/empty"
volume create db private=true && mkdir "$m/web" || die "no volumes"
volume_on alpha v db
mkdir -p "$v/sub/deep" && head -c 300000 /dev/urandom >"$v/sub/deep/large" && ln -s sub/deep/large "$v/link"
echo secret >"$v/listed" && chmod 600 "$v/listed" && setfacl -m u:1000:r "$v/listed"
echo one >"$v/state" && sync "$v" && cp -a "$v" "$work/copy"
check "a volume in use gets a snapshot" volume snapshot db@one
check_fails "which has no neighbour" grep -q shard "$work/out"
check "a name is used once" refused "db@one exists" snapshot db@one
echo web >"$m/web/state"
check "but another directory may have it" volume snapshot web@one
check "a missing directory has none" refused "no such volume" snapshot nothing@one
check "a name may come from the time" volume snapshot db
timed=$(grep -o 'db@[^ ]*' "$work/out" | head -n 1)
check_same "and is printed" "$(reads "$timed")" one
odd=$'a b\xe2\x80\xae'
check "an odd name is quoted" exits 0 "\$'db@a b\\xe2" "$rgkvfs" volume snapshot "db@$odd" "$m"
echo two >"$v/state" && sync "$v" && mkdir "$m/.snapshots/"{all,one}
echo three >"$v/state" && sync "$v"

# A renamed directory stays in the shard of its first name.
volume snapshot web@alone
mv "$m/web" "$m/site" && mkdir "$m/web" && echo next >"$m/web/state"
check "a neighbour is named" exits 0 "site" "$rgkvfs" volume snapshot web@beside "$m"

# ---- .snapshots ----

check_same "the owner sees its own and the cluster's, each name once" \
    "$(snapshots_in "$v")" "${timed#db@} $odd all empty one"
check_same "its own one goes first" "$(cat "$v/.snapshots/"{one,all}/state | xargs)" "one two"
check_errno EPERM "rmdir does not drop it" rmdir "$v/.snapshots/one"
check_same "a mount of the cluster has only the cluster's" "$(snapshots_in "$m")" "all empty one"
check_errno ENOENT "also by name" ls "$m/.snapshots/beside"
mount_start prefix prefix=site || exit 1
check_same "a prefix has its directory's, after a rename" "$(snapshots_in "$work/prefix")" \
    "all alone empty one"
check_same "with only its files" "$(cat "$work/prefix/.snapshots/alone/"*)" web

# ---- a mount of a snapshot ----

chmod 700 "$work" # The volume is private, so allow_other needs a closed directory.
mount_start old snapshot=db@one,allow_other || exit 1
chmod a+x "$work"
check "it works beside the owner" diff -r --no-dereference "$work/copy" "$old"
check_same "its root is the directory's" "$(stat -c '%a %u %Y' "$old")" "$(stat -c '%a %u %Y' "$work/copy")"
check "the owner stays" field_is db owner alpha
check_same "a list admits its user" "$(as_user 1000 cat "$old/listed")" secret
check_errno EACCES "and no other" as_user 1001 cat "$old/listed"
check "df works" exits 0 "$old" df "$old"
mount -i -o remount,rw "$old"
for change in "touch new" "mkdir new" "rm state" "mv state new" "chmod 700 ." "truncate -s 0 state"; do
    # shellcheck disable=SC2086 # it has several words
    check_errno EROFS "even a remount does not allow: $change" env -C "$old" $change
done
exec 3<"$old/sub/deep/large"
check "an upgrade in place" exits 0 "upgraded from" "$rgkvfs" upgrade "$old"
check "keeps the open file" cmp - "$work/copy/sub/deep/large" <&3
exec 3<&-
check "and the root" diff -r --no-dereference "$work/copy" "$old"
check_same "a snapshot of the cluster is mounted, too" "$(reads db@all)" two
check "a wrong name gets advice" no_mount 32 "did you mean db@one?" snapshot=db@onw
check "an older snapshot lacks the volume" no_mount 32 "does not have" snapshot=db@empty
check "volume= makes no directory of that name" no_mount 32 "write snapshot=db@one" volume=db@one
check "the option needs both names" no_mount 1 "write VOLUME@NAME" snapshot=db
mount_start brief snapshot=web@beside || exit 1
check_same "a neighbour stays unseen" "$(ls -A "$work/brief") $(cat "$work/brief/state")" "state next"
mount_stop brief

# ---- credentials ----

invite guest write site
check_same "a credential reads its own" "$(reads site@alone "key=$work/guest.key")" web
check_same "and the cluster's" "$(reads site@all "key=$work/guest.key")" web
mount_start guest "key=$work/guest.key" || exit 1
check_same "it learns of no others" "$(snapshots_in "$work/guest")" "all alone empty one"
check "it gets no older one as empty" no_mount 32 "does not have" "snapshot=site@empty,key=$work/guest.key"
check "nor its neighbour's" no_mount 32 "may not do that" "snapshot=web@beside,key=$work/guest.key"

# ---- names change ----

check_same "snapshots follow a rename" "$(reads site@one) $(reads site@all)" "web web"
check "a new directory of the name does not get them" no_mount 32 "of an earlier directory" snapshot=web@alone
"$rgkvfs" umount "$v" && unset "mounted[v]"
check "a volume with snapshots is removed" volume remove db
check_same "its snapshot is still mounted" "$(cat "$old/state")" one
check "it is restored under another name" volume restore db back
check_same "with its snapshots" "$(reads back@one) $(reads back@all)" "one two"

# ---- dropping ----

check "the cluster's snapshot stays" refused "rmdir" remove back@all
check "a volume's is dropped" volume remove back@one
check "and the cluster's of that name stays" test -d "$m/.snapshots/one"
is_stale() { [[ $(ls "$old" 2>&1) == *"Stale file handle"* ]]; }
check "its mount is stale, and not empty" wait_until 20 is_stale
check_errno ESTALE "also for a file" cat "$old/state"
mount_stop old
check "an odd name is dropped" volume remove "back@$odd"
check "but not twice" refused "no snapshot" remove "back@$odd"
rm -r "$m/site"
check "a deleted directory's snapshot is dropped by its name of then" volume remove web@one
mv "$m/web" "$m/aside"
check "the list shows those that are left" exits 0 alone "$rgkvfs" volume list "$m"
check_same "and is found by it while that is free" "$(reads web@alone)" web

check "the list of a name has those of its earlier directories" \
    exits 0 web@alone sh -c "mkdir '$m/web' && '$rgkvfs' volume list web '$m'"
volume snapshot back@kept && volume rename back last && volume remove last || die "no removed volume"
check "the list has a removed volume's" exits 0 @kept "$rgkvfs" volume list "$m"
check "also under its last name" exits 0 @kept "$rgkvfs" volume list last "$m"
check "to which a wrong name leads" refused "volume list names" clone last@kept no
check "a clone takes that name" volume clone "$(cd "$m" && echo .removed-last-*)@kept" again

# ---- odd names ----

mkdir "$m/"{u@h,@home,-d} && echo mail >"$m/u@h/state" && echo home >"$m/@home/state" && mkdir "$m/.snapshots/a@b"
check "a directory with @ gets a snapshot" volume snapshot u@h
mkdir "$m/u"
check "but none by a guess" exits 3 "could also be" "$rgkvfs" volume snapshot u@h "$m"
check "nor is one dropped by a guess" exits 3 "could also be" "$rgkvfs" volume remove u@h "$m"
volume snapshot u@h@s && volume snapshot @home@s && rm "$m/u@h/state"
check "it is rolled back" volume rollback u@h@s
check_same "and mounted" "$(cat "$m/u@h/state") $(reads u@h@a@b) $(reads @home@s)" "mail mail home"
rm -r "$m/u@h"
check "its snapshot is dropped after its deletion" volume remove u@h@s
check "a snapshot's own name has no @" exits 3 "has no @" "$rgkvfs" volume snapshot u@x@s "$m"
check "nor is it a clone's" exits 3 "unfinished clones" "$rgkvfs" volume snapshot u@.staging-x "$m"
check "the records are no volume" refused "no volume" rollback .volumes@a@b
check "an undo can be typed" exits 0 "rollback -- -d@undo" "$rgkvfs" volume rollback -- -d@a@b "$m"

# ---- private directories inside ----

marks() { getfattr --absolute-names --only-values -n trusted.rgkv.private "${@/#/$m/}"; }
mkdir -p "$m/u/"{gone,opened} && echo pay >"$m/u/gone/f" && setfattr -n trusted.rgkv.private -v 1 "$m/u/"{gone,opened}
volume snapshot u@marked && rm -r "$m/u/gone" && setfattr -n trusted.rgkv.private -v 0 "$m/u/opened"
volume rollback u@marked && volume clone u@marked twin
are_marked() { same "$(marks {u,twin}/{gone,opened})" 1111; }
check "a rollback and a clone have their marks" wait_until 10 are_marked

# ---- snapshots that give no volume ----

mkdir -p "$m/aside/deep" && mv "$m/aside/deep" "$m/risen" && echo risen >"$m/risen/state"
volume snapshot risen@one
check_same "a directory from deep in another shard is found" "$(reads risen@one)" risen
volume create cam && setfattr -n user.rgkv.snapshots -v off "$m/cam" || die "no camera"
echo "every 1d keep 1" >"$m/.ctrl/schedule"
scheduled() { (cd "$m/.snapshots" && compgen -G "@GMT-*"); }
must wait_until 20 scheduled
check "a snapshot that left the volume out is not empty" no_mount 32 "left the volume out" "snapshot=cam@$(scheduled)"
echo "102 ${node_addr[1]}" >"$m/.ctrl/join" && settled a || die "no second group"
place() { echo "$(getfattr --absolute-names --only-values -n user.rgkv.shard "$m/$1") $2" >"$m/.ctrl/move"; }
mkdir "$m/extra" && place extra 102 && rmdir "$m/extra"
place risen 101 && place @home 102 && place .volumes 102 && settled a || die "the shards do not move"
node_kill 2
check "a clone needs no other volume's group" volume clone @home@s extra
wait_until 30 sh -c "echo '101 101' >'$m/.ctrl/abandon'" 2>/dev/null && settled a || die "the group is not abandoned"
check "nor is an incomplete one" no_mount 32 "is incomplete" snapshot=risen@one
check "an incomplete one gives no clone" refused "shows what is left" clone @home@a@b no
check "but it is mounted, with a warning" no_mount 0 "is incomplete" snapshot=@home@a@b
check_same "and has what is left" "$(cat "$work/none/state")" home
umount "$work/none"
check "an incomplete one can be dropped" volume remove risen@one
done_testing

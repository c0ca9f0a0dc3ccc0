#!/bin/bash
# One stale mount shows all groups of its machine together. What lies in a shard without a local copy gives an error,
# and never looks absent. Node 1 has the groups 101 and 102, and at last only node 2 has group 103.
. "${top_srcdir:-.}/tests/lib/stale-lib.sh" || exit 1
limit 200

node_options=(--insecure) # A cluster without a secret needs only root.
nodes_start 2 1 6
mount_start a && join_group 101 1 && join_group 102 1 || exit 1
for n in $(seq 30); do must mkdir "$m/d$n" && echo "$n" >"$m/d$n/file"; done
check "the copy is mounted while the cluster works" stale_mount 1
check_same "the root lists both groups" "$(ls "$s")" "$(ls "$m")"
check "no shard is reported as missing" no_match shards "$work/report"
stale_stop

join_group 103 2 || exit 1
declare -A names_in
for n in $(seq 30); do names_in[$(getfattr --absolute-names --only-values -n user.rgkv.group "$m/d$n")]+="$n "; done
read -r a a2 a3 _ <<<"${names_in[101]}"
read -r b b2 _ <<<"${names_in[102]}"
read -r c c2 _ <<<"${names_in[103]}"
# A renamed top-level directory keeps its shard, and the shard of its new name has a redirect.
must rm -r "$m/d$b2" "$m/d$a3" "$m/d$c2"
must mv -T "$m/d$a2" "$m/d$b2"
must mv -T "$m/d$c" "$m/d$a3"
node_kill 2
node_kill 1

check "the copy is mounted" stale_mount 1
check "the mount says that shards are missing" reported "only 4 of the 6 shards"
check_same "it shows both groups" "$(cat "$s/d$a/file" "$s/d$b/file")" "$a"$'\n'"$b"
check_same "it follows a redirect" "$(cat "$s/d$b2/file")" "$a2"
check_errno ENOENT "a name that is missing from a local shard is missing" stat "$s/d$a2"
check_errno EIO "a name of the third group gives an error, although it was removed" stat "$s/d$c2"
check "with the cause" grep -q "this machine has no copy of shard" "$s/.ctrl/error"
check_errno EIO "so does a redirect to that group" cat "$s/d$a3/file"
check_errno EIO "and the listing of the root" ls "$s"
check_errno EIO "and a copy of everything" cp -a "$s" "$work/rescued"
check_same "get reads the stale mount" "$("$rgkvfs" get "$s/d$a/file")" "$a"
check_same "and needs none" "$("$rgkvfs" get --stale="$work/node1" "d$b2/file" 2>"$work/report")" "$a2"
check "it warns" reported "may be missing"
check_same "an export has no revision" \
    "$("$rgkvfs" export --stale="$work/node1" "d$b" | jq -c '.key // .revision' | paste -sd" ")" '"file" null'
check_status 3 "get does not call a key of the third group missing" "$rgkvfs" get --stale="$work/node1" "d$c2"
check_status 3 "an export of the root is not silently incomplete" "$rgkvfs" export --stale="$work/node1" / >/dev/null
stale_stop

check "one directory is mounted" stale_mount 1 "prefix=d$a"
check_same "and listed" "$(ls "$s")" file
stale_stop
check "a prefix of the third group is refused" stale_refuses "no copy of shard" 1 "prefix=d$c2"

must rm -r "$(copies_of 1)/wal"
check "a damaged replica does not hide the other one" stale_mount 1
check "the mount names it" reported "the copy of group 101 is left out"
check_errno EIO "its files give an error" cat "$s/d$a/file"
check_same "the other group is readable" "$(cat "$s/d$b/file")" "$b"
stale_stop
must rm -r "$work/node2/replicas"
check "a node without a readable copy is refused" stale_refuses "no readable copy" 2
done_testing

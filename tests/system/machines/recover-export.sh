#!/bin/bash
# `rgkvfs recover --export` makes a kept copy readable (P146), also on a machine without a copy of the controller, and
# while the cluster runs. Node 1 has the controller, the nodes 2 to 4 have group 101, and 1, 5 and 6 have group 102.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 300

nodes_start 6 1 4
mount_start a timeout=60 && join_group 101 2 3 4 && join_group 102 1 5 6 || exit 1
for n in $(seq 20); do
    must mkdir "$m/d$n"
    name_in[$(getfattr --absolute-names --only-values -n user.rgkv.group "$m/d$n")]=d$n
done
dir=${name_in[102]} # After this rename, the directory has its files in group 101, and its name in the other group.
must mv -T "$m/${name_in[101]}" "$m/$dir"
must dd if=/dev/urandom of="$work/photo" bs=1M count=3 status=none
echo early >"$m/$dir/note"
node_kill 2
echo late >>"$m/$dir/note"
must cp "$work/photo" "$m/$dir"
node_kill 3
node_kill 4
node_again 2
check "the lagging copy continues" recover_exits 0 --lost "${node_addr[3]},${node_addr[4]}" --yes
node_again 3
node_again 4
check "the machines become members again" wait_until 60 is_healthy 3
check "the late changes are lost" no_match late "$m/$dir/note"
check "status names the command" wait_until 30 status_prints "On ${node_addr[3]}: .*rgkvfs recover --export DIRECTORY"

export_from() { "$rgkvfs" recover --data "$work/node$1" --export "$2" >"$work/report"; }
sums() { find "$(copies_of 3 | cut -d ' ' -f 1)" -type f -exec md5sum {} + | sort; }
before=$(sums)
check_fails "a machine without an old copy is refused" export_from 2 "$work/stores"
check_status 3 "a comma is refused" export_from 3 "$work/a,b"
check "the copy is exported" export_from 3 "$work/stores"
options=$(sed -n 's|.* rgkvfs none /mnt/old -o ||p' "$work/report" | grep data=) || die "no mount command"
check_fails "an existing store is not overwritten" export_from 3 "$work/stores"

# Makes the store's start slow: a mount's first attempt ends after five seconds.
pause_node() {
    local find=(pgrep -f -- "--data $work/stores/")
    wait_until 20 "${find[@]}" && kill -STOP "$("${find[@]}")" && sleep 6 && kill -CONT "$("${find[@]}")"
}
must mkdir "$work/old"
pause_node &
pauser=$!
for time in first second; do
    check "the printed options mount it a $time time" env -u RGKVFS_KEY "$rgkvfs" none "$work/old" -o "$options"
    [ $time = second ] || check "its node was paused" wait $pauser
    mounted[old]=1
    check "its root lists the directory" wait_until 30 test -d "$work/old/$dir"
    check_same "it has the lost line" "$(cat "$work/old/$dir/note")" $'early\nlate'
    check "it has the lost file" cmp "$work/photo" "$work/old/$dir/photo"
    check "the cluster works beside it" cp "$work/photo" "$m/$dir/$time"
    mount_stop old
done
check "the cluster is still healthy" is_healthy 3
check "the cluster has kept its own history" no_match late "$m/$dir/note"
check_same "the old copy is unchanged" "$(sums)" "$before"

# ---- a node that starts during the export ----

# This cp lists the files as the real one does, but at its first call it copies them only after the node has restarted.
real_cp=$(command -v cp)
must mkdir "$work/bin"
must mkfifo "$work/restarted"
cat >"$work/bin/cp" <<END
#!/bin/bash
[ ! -e "$work/listed" ] || exec "$real_cp" "\$@"
cd "\$3/.." && mapfile -t files < <(find "\${3##*/}" -type f) && touch "$work/listed" && read -r <"$work/restarted" &&
    exec "$real_cp" -a --parents -- "\${files[@]}" "\$4"
END
must chmod +x "$work/bin/cp"
PATH=$work/bin:$PATH export_from 3 "$work/racing" &
exporter=$!
wait_until 20 test -e "$work/listed" || die "the export does not run cp"
replaced=("$(copies_of 3 | cut -d ' ' -f 1)"/table.*/MANIFEST-*)
node_kill 3
node_again 3
check "a start replaces a file of the old copy" wait_until 30 test ! -e "${replaced[0]}"
echo >"$work/restarted"
check "the export succeeds all the same" wait $exporter
check "its store is mounted" env -u RGKVFS_KEY "$rgkvfs" none "$work/old" -o "${options/stores/racing}"
mounted[old]=1
check "and has the lost file" wait_until 30 cmp "$work/photo" "$work/old/$dir/photo"
mount_stop old

# ---- damaged old copies ----

old_copy=$(copies_of 4 | cut -d ' ' -f 1)
must sed -i s/late/LATE/ "$old_copy"/wal/*.wal
check "a copy with a damaged log is exported" export_from 4 "$work/cut"
check "the report says that changes are missing" reported "it has lost later entries"
must rm -r "$old_copy"/wal
check_fails "a copy that cannot be opened is refused" export_from 4 "$work/broken"
check_fails "no mount command is printed for it" reported "rgkvfs none"
done_testing

# Opens the archives of record-archive.sh with today's programs. Bash, after own-net.sh and cases-lib.sh.
#
#     check_archive KIND VERSION     checks tests/data/KIND-VERSION.tar.xz
. "$top_srcdir/tests/lib/archive-layout-lib.sh" || exit 1
. "$top_srcdir/tests/lib/format-lib.sh" || exit 1
replay_log=$builddir/tests/tools/replay-log
poll_seconds=0.3

unpack() {
    tar -C "$work" --no-overwrite-dir -xJf "$1" || die "$1 does not unpack"
    [ "$kind" = embedded ] || agree_to_upgrade "$work"/node?
    [ "$kind" = embedded ] || chown -R --reference="$work/keys" "$work"/node? "$work/keys"
    cat "$evidence/claims"
}

# Ends the programs of a cluster's archive and deletes its files, so that another archive can be unpacked.
discard_archive() {
    kill_all
    rm -rf "$work"/node? "$work"/keys/* "$work/web.key" "$evidence"
}

# releases_below_floor RELEASE…: prints the arguments, or with RGKVFS_FULL=1 all releases before the previous one.
releases_below_floor() {
    if [ -n "${RGKVFS_FULL:-}" ]; then sed '$d; s/ .*//' "$top_srcdir/tests/releases/commits"; else echo "$@"; fi
}

# Starts the archive's nodes, and mounts it at $m. No other function of these tests starts a node.
start_archive() {
    local i
    if [ "$kind" = embedded ]; then
        # The store's port is an ephemeral one, which no outgoing connection may take.
        must cp "$work/store/port" /proc/sys/net/ipv4/ip_local_reserved_ports
        mount_store
    else
        for i in 1 2 3; do node_start $i; done
        mount_start a timeout=60 || exit 1
    fi
}

# True if each uncompacted log has switched to today's format. A live log may change while it is copied, so callers
# retry after a failure.
has_switched() {
    local logs
    logs=$(replay_logs "$replay_log") && grep -q hashes <<<"$logs" &&
        [ "$(grep " format $(newest_format)\$" <<<"$logs" | sort -u | wc -l)" = "$(grep -c hashes <<<"$logs")" ]
}

await_interrupted_operations() {
    local verb path
    settled a
    [ "$kind" = embedded ] || check "the move ends" grep -q '^1 103 serving ' "$m/.ctrl/shards"
    while read -r verb path _; do
        [[ $verb != @(rename|expire) ]] || check "$verb $path ends" wait_until 60 test ! -e "$m/$path"
    done <"$evidence/in-flight"
}

# Runs `rgkvfs verify`, and stores its exit status in $verdict. Fails for status 2, which means that a replica lags.
verify_has_verdict() {
    "$rgkvfs" verify "$m" >"$work/verified" 2>&1
    verdict=$?
    [ $verdict != 2 ]
}

check_files() {
    local verdict
    check "$1: all files and attributes" listing compare "$m" "$evidence/listing" "$evidence/in-flight"
    wait_until 60 verify_has_verdict
    check_same "$1: the replicas agree ($(<"$work/verified"))" "$verdict" 0
    [ -e "$evidence/volume-listing" ] || return 0
    mount_start prefix prefix=db,timeout=60
    check "$1: the volume's snapshots" listing compare "$work/prefix" "$evidence/volume-listing" \
        <(echo recount . && sed -n "/^recover /p" "$evidence/in-flight")
}

# check_replicated_files NAME: checks files of group 101, the only group with three members. It needs no other group.
check_replicated_files() {
    check "$1: the files of group 101" \
        listing compare "$m" "$evidence/listing" "$evidence/in-flight" greeting late zeros
}

# append_to PATH: changes an old file, and updates only that file in the listing.
append_to() {
    { cat "$m/$1" && echo appended; } >"$work/wanted" && echo appended >>"$m/$1" && cmp "$work/wanted" "$m/$1" &&
        listing record "$m" "$1" >>"$evidence/listing" && echo "recount ${1%%/*}" >>"$evidence/in-flight"
}

change_files() {
    local path
    for path in "$m"/{log,large/clone,moving*/changed}; do
        [ ! -e "$path" ] || check "$path can be changed" append_to "${path#"$m"/}"
    done
    check "a new file" cp "$evidence/claims" "$m/dir/new"
    must listing record "$m" dir/new >>"$evidence/listing"
    echo "create dir/new" >>"$evidence/in-flight"
}

# Checks the features that a listing cannot show, as far as the archive's release had them.
check_features() {
    if [ -e "$work/web.key" ]; then
        mount_start web "key=$work/web.key"
        check_same "the credential shows its directory" "$(ls "$work/web")" page
    fi
    [ ! -e "$m/later" ] || check "the dead mount's lock passes on" wait_until 60 flock -n "$m/later/locked" true
    [ ! -e "$m/later" ] || check_same "the schedule" "$(<"$m/.ctrl/schedule")" "every 1w keep 3"
    [ -e "$m/db" ] || return 0
    mount_start db volume=db,wait=60
    check "a new owner reads the volume" diff -r "$m/db" "$work/db"
    check_errno EDQUOT "its limit holds" fallocate -l 40M "$work/db/beyond"
}

check_archive() {
    use_layout "$1"
    unpack "$top_srcdir/tests/data/$1-$2.tar.xz"
    check "each log replays as in its release" diff "$evidence/logs" <(replay_logs "$replay_log")
    start_archive
    await_interrupted_operations
    check "each group switches to today's format" wait_until 60 has_switched
    check_files "as recorded"
    change_files
    kill_all
    start_archive
    check_files "after changes and a kill"
    check_features
}

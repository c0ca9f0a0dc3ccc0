# Copies of large files that a test feeds step by step. Bash, after cluster-lib.sh. The mounts need hold_timers,
# because otherwise a pause between two feeds would commit the file.
#
#     copy_begin one "$work/a/file"      # The name `one` stands for the copy.
#     copy_feed one 4                    # returns when the copy has written 4 more MiB
#     check "it ends well" copy_end one  # closes the file; "$work/one.fed" has all that was fed

declare -A copy_pid copy_holder

# The shell holds neither the file nor the pipe, because its children would keep them open.
copy_begin() {
    mkfifo "$work/$1.pipe"
    dd if="$work/$1.pipe" of="$2" bs=64k iflag=fullblock status=none 2>"$work/$1.error" &
    copy_pid[$1]=$!
    { : >"$work/$1.fed" && exec sleep infinity; } >"$work/$1.pipe" &
    copy_holder[$1]=$!
    printf '%s\n' "${copy_pid[$1]}" $! >>"$work/pids"
    wait_until 20 test -e "$work/$1.fed" || die "the copy $1 does not start"
}

copy_has_written_all() {
    [ "$(awk '$1 == "wchar:" { print $2 }' "/proc/${copy_pid[$1]}/io")" -ge "$(stat -c %s "$work/$1.fed")" ]
}

# copy_send NAME MIB: like copy_feed, but it waits only for the pipe. The first redirection keeps the second from
# waiting for a copy that has failed.
copy_send() { head -c "$2M" /dev/urandom | tee -a "$work/$1.fed" 1<>"$work/$1.pipe" >"$work/$1.pipe"; }
copy_feed() { copy_send "$@" && wait_until 60 copy_has_written_all "$1"; }

copy_end() {
    kill "${copy_holder[$1]}"
    wait "${copy_pid[$1]}"
}

has_no_pieces_in_flight() { no_match -q "op=piece" "$work/$1/.ctrl/mount/inflight"; } # MOUNT

before_cleanup() { kill "${copy_holder[@]}" 2>/dev/null; }

# cases-lib.sh, and mounts of volumes. Bash.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1

# volume_start MOUNT VOLUME [OPTIONS]: mounts the volume at $work/MOUNT, without a time-out.
volume_start() { mount_by "$1" "volume=$2${3:+,$3}" env; }

# volume_stop MOUNT: returns when the volume is stored and released.
volume_stop() { "$rgkvfs" umount "$work/$1" && unset "mounted[$1]"; }

# says STATUS TEXT COMMAND…
says() {
    local output status=0
    output=$("${@:3}" 2>&1) || status=$?
    [ "$status" = "$1" ] && [[ $output == *"$2"* ]] || { echo "  status $status: $output"; return 1; }
}

# waits MOUNT OPERATION: true if a call of that operation is in flight in the mount.
waits() { grep -q " op=$2 " "$work/$1/.ctrl/mount/inflight"; }

# What the tests of volumes for operators and other mounts share. Bash; it needs tests/lib/lib.sh.

# volume_on HOST MOUNT VOLUME [OPTIONS]: mounts the volume at $work/MOUNT, on a machine of that name.
volume_on() {
    mkdir -p "$work/$2"
    unshare --uts sh -c 'printf %s "$0" >/proc/sys/kernel/hostname && exec "$@"' "$1" \
        "$rgkvfs" "$controllers" "$work/$2" -o "volume=$3${4:+,$4}" || die "mounting the volume $3"
    mounted[$2]=1
    mount_pids+=("$(mount_pid "$2")")
    echo "${mount_pids[-1]}" >>"$work/pids"
}

# exits CODE TEXT COMMAND…: the command has that exit status, and prints the text.
exits() {
    local said code
    said=$("${@:3}" 2>&1)
    code=$?
    [ "$code" = "$1" ] && [[ $said == *"$2"* ]] || { echo "  exit status $code: $said"; return 1; }
}

# field DIRECTORY KEY [MOUNT]: a value of the directory's line in the list.
field() { sed -n "s/^$1 \(.* \)\?$2=\([^ ]*\).*/\2/p" "$work/${3:-a}/.ctrl/volumes"; }
field_is() { [ "$(field "$1" "$2")" = "$3" ]; }

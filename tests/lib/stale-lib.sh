# Fixtures for the tests of `-o stale`. The mount of a stale copy is $s.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
s=$work/stale
export RGKVFS_KEY=$work/key
node_options=(--key "$RGKVFS_KEY")
mkdir "$s"

# stale_mount I [OPTIONS]: mounts the copy of node I. The command's output is kept for `reported`.
stale_mount() {
    mounted[stale]=1
    "$rgkvfs" "$s" -o "stale=$work/node$1,timeout=10${2:+,$2}" >"$work/report" 2>&1
    local status=$?
    sed 's/^/# /' "$work/report"
    return $status
}
stale_server() { pgrep -f -- "--serve-stale --data $work/"; }
stale_server_gone() { ! stale_server >/dev/null; }
stale_stop() { must umount "$s" && check "the server ends with the mount" wait_until 20 stale_server_gone; }

# stale_refuses PATTERN I [OPTIONS]: the mount fails with such a message.
stale_refuses() { ! stale_mount "${@:2}" && reported "$1" && ! mountpoint -q "$s"; }

# For tests that compare a volume with ext4: one node, the shared mount `a`, and $ext4, an empty directory. Bash.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
export PYTHONDONTWRITEBYTECODE=1

twins_start() {
    ext4_start
    cluster_start 1
    mount_start a allow_other,timeout=120 || exit 1
    echo "101 ${node_addr[1]}" >"$work/a/.ctrl/join" && settled a || die "the node does not join"
}

# What the tests of extent reads (V17) share. Bash; after own-net.sh.
#
# Node 1 runs on the reader's machine as another user, like the service, and its disk can hang or garble. Nodes 2 and 3
# have other network namespaces. The mount `v` is the reader, and $work/v/file must equal $work/data.
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1

# Runs rgkvd as another user, in the network namespace of its node.
# The sick disk gives all files to root, so links need CAP_FOWNER. A short log makes the nodes store the extents soon.
as_other_user() {
    local machine=${2#10.77.}
    exec nsenter "--net=/run/netns/n${machine%%.*}" setpriv --reuid 4343 --regid 4343 --clear-groups \
        --inh-caps +fowner --ambient-caps +fowner "$work/rgkvd" "$@" --snapshot-bytes 4M
}

# True if node 2 leads. Otherwise it is asked to.
node_2_leads() {
    local group=$work/a/.ctrl/groups/101
    grep -q " ${node_addr[2]}$" "$group/leader" && return 0
    sed -n "s/ addr=${node_addr[2]} .*//p" "$group/members" >"$group/leader"
    return 1
}

has_extents() { find "$work/store" -name '*.ext' | grep -q .; }
counter() { awk -v name="$2" '$1 == name { print $2 }' "$work/$1/.ctrl/mount/stats"; }
helpers() { pgrep -f -- " $work/$1 " | grep -Fx -f <(pgrep -x rgkv-extents); }
has_helper() { helpers "$1" >/dev/null; }
has_no_helper() { ! has_helper "$1"; }

# Prints the octal flags of the segments that any process of the mount has open.
open_segments() {
    local pid
    for pid in $(pgrep -f -- " $work/v "); do
        find "/proc/$pid/fd" -lname '*.ext*' -printf "/proc/$pid/fdinfo/%f\n"
    done 2>/dev/null | xargs -r sed -n 's/^flags:\s*//p' 2>/dev/null | sort -u
}
has_no_segments() { [ -z "$(open_segments)" ]; }

# Reads 4 MiB through the mount $1, and aborts the test if a byte differs.
reads_right() {
    timeout 60 dd if="$work/$1/file" iflag=direct bs=512k count=8 status=none | cmp -n 4M - "$work/data" ||
        die "the mount does not give what was written"
}

reads_extents() {
    local before
    before=$(counter v extent_reads)
    reads_right v
    (($(counter v extent_reads) > before))
}
reads_no_extents() { ! reads_extents; }
has_reason() { reads_right "$1" && grep -q "^$2: " "$work/$1/.ctrl/mount/extent_reads"; }

bytes_read() { awk '/^rgkv_node_read_bytes_total/ { sum += $2 } END { printf "%.0f", sum }' "$work/a/.ctrl/metrics"; }
has_counted() { (($(bytes_read) >= $1)); }
# The mount may keep the last 4 MiB for its next report.
nodes_count_reads() {
    local before
    before=$(bytes_read)
    for _ in {1..12}; do reads_right v; done
    wait_until 30 has_counted $((before + (44 << 20)))
}

reads_by_safe_descriptors() {
    local flags cloexec=02000000 access_mode=3
    reads_extents && flags=$(open_segments) && (((flags & (cloexec | access_mode)) == cloexec))
}

# Makes the disk hang, and reads the file. True if a thread of the helper is then stuck in a direct read, that is, in a
# system call whose buffer and length are whole pages.
hang_in_a_read() {
    rm -f "$work/disk/hang"
    reads_extents || return 1
    touch "$work/disk/hang"
    reads_right v
    helpers v | xargs -I {} sh -c 'cat /proc/{}/task/*/syscall' | grep -qE '^[0-9]+ \w+ \w+000 \w+000 '
}

# Reads the file, and is true if more than N extent reads have failed.
fails_more_than() { reads_right v && (($(counter v extent_read_failures) > $1)); }

# Starts the cluster and the mount `a` on the router. Later mounts are on the machine of node 1.
start_cluster() {
    netns_make 3
    mkdir "$work/store" "$work/disk" "$work/node1"
    { cp "$rgkvd" "$work/rgkvd" && chown 4343 "$work" "$work/store"; } || die "no directory for the nodes' user"
    "$builddir/tests/tools/sick-disk" "$work/store" "$work/disk" "$work/node1" &
    mount_pids+=($!)
    disown $!
    before_cleanup() { rm -f "$work/disk/hang"; umount -l "$work/node1"; }
    wait_until 20 mountpoint "$work/node1" || die "no sick disk: make daemon-programs builds it"
    rgkvd=as_other_user n_nodes=3 shards=4 controllers=${node_addr[2]}
    node_start 2
    node_start 3
    node_start 1 --avoid-leading
    mount_start a || exit 1
    join_group 101 2 3 1 || exit 1
    wait_until 30 node_2_leads || die "node 2 does not lead"
    mount_env=(nsenter --net=/run/netns/n1)
}

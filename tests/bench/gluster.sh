#!/bin/bash
# Small files with 16 threads in one directory: a mount of rgkvfs against one of GlusterFS, each with three copies on
# this machine's disk. It prints a table, and is no part of `make check`. GlusterFS has its default settings.
# The kernel lets one thread at a time create a file in a directory, so creations gain little from the threads.
#
#     gluster.sh [ROUNDS]     default 3; a figure is the median. It needs: apt-get install glusterfs-server
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
over_tcp
command -v glusterd >/dev/null || skip "GlusterFS is not installed"
rounds=${1:-3}
limit $((rounds * 90 + 120))

gluster_start() {
    local dir host=10.77.0.1 # it refuses loopback addresses
    ip addr add $host/32 dev lo
    for dir in /var/lib/glusterd /var/log/glusterfs /run; do mkdir -p $dir && mount -t tmpfs none $dir || return 1; done
    unshare --pid --fork --kill-child --mount-proc glusterd --no-daemon >/dev/null 2>&1 & # its bricks end with it
    mount_pids+=($!)
    disown $!
    wait_until 20 gluster volume list || return 1
    mkdir "$work/gluster"
    gluster volume create bench replica 3 "$host:$work"/brick{1,2,3} force >/dev/null &&
        gluster volume start bench >/dev/null || return 1
    mount -t glusterfs $host:/bench "$work/gluster" && mounted[gluster]=1
}

# median FILE OP
median() {
    sed -n "s/^op=$2 [a-z]*=16 .*ops_per_s=\([0-9]*\) .*/\1/p" "$work/$1.figures" |
        sort -n | sed -n "$(((rounds + 1) / 2))p"
}

ip link set lo up
nodes_start 3
mount_start a allow_other 2>/dev/null || exit 1
join_all 101 || exit 1
gluster_start || die "GlusterFS does not start"
for ((round = 0; round < rounds; round++)); do
    for name in gluster a; do
        "$builddir/fs-bench" "$work/$name" 1.5 >>"$work/$name.figures" || die "fs-bench on $name"
    done
    "$builddir/tests/bench/rgkv-bench" --controllers "$controllers" --clients 16 --value-bytes 100 --seconds 1.5 \
        --verify >>"$work/a.figures" || die "rgkv-bench"
done
echo "| per second | $(glusterd --version | head -n 1) | rgkvfs |"
echo "| --- | --- | --- |"
for op in create create-plain overwrite append; do echo "| $op | $(median gluster $op) | $(median a $op) |"; done
echo "| puts of 16 clients without a mount | | $(median a put) |"

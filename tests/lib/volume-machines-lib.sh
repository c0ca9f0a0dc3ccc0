# A cluster of three nodes for the machines of volume_machine.py, and a shared mount `a`. Bash, after own-net.sh.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1

# The nodes listen at an address that exists only in this script's network namespace, and that each machine
# reaches through its veth link.
machines_cluster_start() {
    local node host=10.78.0.1
    ip link set lo up && ip addr add $host/32 dev lo || die "no address for the nodes"
    ip link add probe type veth peer name probe-peer && ip link del probe || skip "no veth here"
    chmod 755 "$work" # The programs run as another user.
    ulimit -c 0       # Databases abort when their disk fails.
    for directory in /usr/lib/postgresql/*/bin; do PATH=$directory:$PATH; done
    PATH=$PATH:/usr/sbin
    n_nodes=3 shards=16 controllers=$host:7401,$host:7402,$host:7403
    for node in 1 2 3; do
        node_addr[$node]=$host:740$node
        node_again $node
    done
    mount_start a allow_other,timeout=120 && join_all 101 || exit 1
}

declare -A driver_pid=()

# driver_start NAME SCRIPT ARGUMENT…: runs a script of tests/system/volume in the background, in a subnet of its own.
driver_start() {
    SUBNET=10.78.$((${#driver_pid[@]} + 1)) RGKVFS=$rgkvfs CONTROLLERS=$controllers WORK=$work \
        python3 -B -u "$top_srcdir/tests/system/volume/$2" "${@:3}" &
    driver_pid[$1]=$!
    mount_pids+=($!)
}

# driver_check NAME: waits for the script, and checks that it has succeeded.
driver_check() { check "$1" wait "${driver_pid[$1]}"; }

declare -A command_of=([postgresql]=postgres [mariadb]=mariadbd [redis]=redis-server [sqlite]=sqlite3 [git]=git)

# A cluster with `copies 3` whose machines have small disks and the host names m1, m2 and so on. Mount a is $m, and a
# machine is named by its node's number. spares-lib.sh has `run`, `ends`, `lists` and `eventually`. Bash.
#
#     fleet_start 300 400 500       # Three machines with disks of so many MiB hold group 101. Growth is off.
#     grow on
#     machine_add 600               # Machine 4. Further words are options of its node.
#     balance_settles
#     machine_dies 2                # Its disk is lost, too. `node_kill 2` and `node_again 2` keep the disk.
#     machine_remove 4
#
# Steps leave 128 MiB free, so a disk needs about 300 MiB. A disk is a tmpfs, unless the test redefines `disk_make`.
. "${top_srcdir:-.}/tests/lib/spares-lib.sh" || exit 1
. "$top_srcdir/tests/lib/hosts-lib.sh" || exit 1

name_nodes m{1..30}
node_options=(--snapshot-bytes 4M --nice -10) # As in the unit. Otherwise compactions starve on a busy machine.
fleet_shards=32
settle_s=180 # The time limit of each wait for steps.

# disk_make MACHINE MIB: mounts a file system at the node's data directory.
disk_make() { mount -t tmpfs -o "size=$2m" tmpfs "$work/node$1"; }

disk_add() {
    mkdir "$work/node$1" && disk_make "$1" "$2" || die "machine $1 gets no disk"
    mounted[node$1]=1
}

# fleet_start MIB MIB MIB
fleet_start() {
    local i
    for i in 1 2 3; do disk_add "$i" "${!i}"; done
    nodes_start 3 3 "$fleet_shards"
    mount_start a hard || exit 1
    echo "101 ${controllers//,/ }" >"$m/.ctrl/join" && settled a || die "group 101 does not join"
    eventually "the cluster has its format" lists "^copies off"
    machines_command copies 3
}

machines_command() { echo "$*" >"$m/.ctrl/machines" || die "$*: $(cat "$m/.ctrl/error")"; }
grow() { machines_command grow "$1"; }

# machine_add MIB [OPTION…]: starts the next machine, whose number is then $n_nodes.
machine_add() {
    n_nodes=$((n_nodes + 1))
    node_addr[$n_nodes]=127.0.0.1:$(free_ports 1)
    node_extra[$n_nodes]=${*:2}
    disk_add "$n_nodes" "$1"
    node_again "$n_nodes"
    eventually "machine $n_nodes reports" lists "^machine ${node_addr[$n_nodes]} .* state=up"
}

machine_dies() {
    node_kill "$1"
    umount "$work/node$1" || die "the disk of machine $1 is busy"
    unset "mounted[node$1]" "node_pid[$1]"
}

# Deleted files take room for another minute, so a refusal for lack of room is retried. Other refusals are fatal.
removal_is_accepted() {
    echo "remove ${node_addr[$1]}" 2>/dev/null >"$m/.ctrl/machines" && return
    grep -q "the other machines lack" "$m/.ctrl/error" || die "remove: $(cat "$m/.ctrl/error")"
    return 1
}

# machine_remove MACHINE: waits until the other machines have its copies, and turns it off.
machine_remove() {
    steps_lead_to "the other machines have room for machine $1" removal_is_accepted "$1"
    steps_lead_to "machine $1 is removed" role_is "$1" removed
    machine_dies "$1"
}

# A test may redefine this function, to disturb the steps.
between_polls() { :; }
poll_steps() {
    between_polls
    "$@"
}

# steps_lead_to WHAT COMMAND…: waits until the command succeeds.
steps_lead_to() {
    wait_until "$settle_s" poll_steps "${@:2}" || die "$1: $(cat "$m"/.ctrl/{machines,moves,details})"
    checks=$((checks + 1))
}
balance_settles() { steps_lead_to "the balance settles" lists "^balance settled"; }

data_groups() { find "$m/.ctrl/groups" -mindepth 1 -maxdepth 1 ! -name ctl -printf '%f\n' | sort -n; }
has_group() { grep -qs "addr=${node_addr[$1]} " "$m"/.ctrl/groups/[0-9]*/members; }
disk_free_mib() { echo $(($(stat -f -c '%a * %S' "$work/node$1") >> 20)); }
disk_used_mib() { df --output=used -m "$work/node$1" | tail -n 1 | tr -d ' '; }

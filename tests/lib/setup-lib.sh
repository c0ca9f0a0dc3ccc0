# Machines without systemd, for tests of init, connect and token. Each has its own network, host name, /etc, /var/lib,
# /run and /mnt, and lives as long as the test. Bash.
#
#     . "${top_srcdir:-.}/tests/lib/setup-lib.sh" || exit 1
#     machines_make 3                           # 10.0.0.1 to 10.0.0.3; their files are in $work/1 to $work/3
#     init_first                                # sets $token
#     set_up 2 connect "$token" /mnt/kv         # also runs the commands that it prints
#     says 1 "TEXT" 2 init /mnt/kv              # on machine 2, rgkvfs exits with 1 and prints TEXT
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
unset RGKVFS_KEY XDG_DATA_HOME
declare -A holder
cp "$rgkvd" "$rgkvfs" "$work" # A machine's mounts may hide the build directory.
rgkvd=$work/rgkvd rgkvfs=$work/rgkvfs

on() { nsenter --target "${holder[$1]}" --mount --net --uts env HOME=/var/lib/home "${@:2}"; }
data_of() { echo "/proc/${holder[$1]}/root/var/lib/rgkv"; } # The data directory of a machine's node, from outside.

# shellcheck disable=SC2016 # the inner shell expands it
machine_make() {
    local dir=$work/$1
    mkdir -p "$dir"/{etc/default,lib}
    cp -a /etc/ld.so.cache /etc/alternatives "$dir/etc"
    echo 'RGKVD_OPTIONS="--memory-bytes 64M --shards 16"' >"$dir/etc/default/rgkvd"
    unshare --mount --net --uts --propagation private sh -ec '
        mount --bind "$0/etc" /etc
        mount --bind "$0/lib" /var/lib
        mount -t tmpfs tmpfs /run
        mount -t tmpfs tmpfs /mnt
        hostname "kv$1"
        : >"$0/up"
        exec sleep infinity' "$dir" "$1" &
    holder[$1]=$!
    disown
    wait_until 20 test -e "$dir/up" || die "machine $1 does not start"
    ip link add "v$1" type veth peer name eth0 netns "${holder[$1]}" || skip "no veth here"
    ip link set "v$1" master br0 up
    on "$1" sh -ec "ip addr add 10.0.0.$1/24 dev eth0; ip link set eth0 up; ip link set lo up" || die "no network"
}

machines_make() {
    local i
    ip link add br0 up type bridge || skip "no bridge here"
    for ((i = 1; i <= $1; i++)); do machine_make "$i"; done
}

# processes I [NAME]: the processes in the namespace that this test has made for machine I.
processes() { [ ! -e "$work/$1/up" ] || pgrep --ns "${holder[$1]}" --nslist uts ${2:+-x "$2"}; }

# end I NAME [SIGNAL]: ends rgkvd or rgkvfs on a machine.
end() {
    local pid
    for pid in $(processes "$1" "$2"); do
        kill "-${3:-KILL}" "$pid"
        wait_until 30 process_gone "$pid" || fail "$2 does not end on machine $1"
    done
}

before_cleanup() {
    local i pid
    for i in "${!holder[@]}"; do
        for pid in $(processes "$i" rgkvfs); do mount_pids+=("$pid"); done
        for pid in $(processes "$i" rgkvd) "${holder[$i]}"; do node_pid[$pid]=$pid; done
    done
}

# run I ARGUMENT…: runs rgkvfs, with its output in $work/out.
run() { on "$1" "$rgkvfs" "${@:2}" >"$work/out" 2>&1; }
printed() { grep -qF -- "$1" "$work/out" || { cat "$work/out"; return 1; }; }

says() {
    run "${@:3}"
    check_same "the exit status of ${*:4} on $3" $? "$1"
    check "${*:4} on $3 explains itself" printed "$2"
}

# start_printed I: runs the commands for the node and the mount that are in $work/out.
start_printed() {
    local line
    while read -r line; do
        on "$1" bash -c "$line" >>"$work/node$1.log" 2>&1 </dev/null || return 1
        [[ $line != *"&" ]] || wait_until 60 listens "$1" || return 1
    done < <(grep '^    .* --config ' "$work/out")
}
listens() { [ -n "$(on "$1" ss -Hltn src "10.0.0.$1")" ]; }

# set_up I ARGUMENT…: repeats the command until it has nothing more to start.
set_up() {
    for _ in 1 2 3; do
        run "$@" || break
        grep -q "no systemd" "$work/out" || return 0
        start_printed "$1" || break
    done
    cat "$work/out"
    die "${*:2} on machine $1"
}

# shellcheck disable=SC2034 # for the tests
take_token() { token=$(grep -o 'rgkv1-[^ ]*' "$work/out") || die "no token was printed"; }
init_first() {
    set_up 1 init /mnt/kv
    take_token
}

put() { on "$1" sh -c "echo '$3' >/mnt/kv/$2"; }
get() { on "$1" cat "/mnt/kv/$2"; }
settings() { cat "$work/$1"/etc/{default/rgkvd,default/rgkvfs,rgkvfs/key} 2>/dev/null; }
has_voters() { [ "$(get "$1" .ctrl/groups/101/members | grep -c role=voter)" = "$2" ]; }

# What every test of the mount begins with: daemons on free loopback ports, mounts, and a clean end. Bash.
#
#     . "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
#     limit 60                      # seconds for the whole test
#     cluster_start 3               # nodes 1 … 3, all of them controllers; waits for `ready`
#     mount_start a                 # "$work/a"; -o options as a second word
#     join_all 101                  # all nodes as group 101; waits until settled
#     check "what must hold" command…
#     done_testing
#
# To wait for something to happen, use wait_until, which asks again until a condition holds. A script sleeps only to pace
# its load or faults, to outlast a timer of the product, or to show that something does not happen.
# A failed check or a missing command fails the test, also in a subshell (failures-lib.sh). All is undone by a trap: mounts
# are detached, daemons are killed by the ids that were started here. Exit 77: skipped, with a reason.

set -u
# The system's programs come first: a version manager's wrapper for python3 takes ten times as long to start.
PATH=/usr/bin:$PATH
# Run by hand, from the top directory: the programs are where tests/README.md builds them.
top_srcdir=$(realpath "${top_srcdir:-.}") # Some scripts change their directory.
export top_srcdir
[ -n "${top_builddir:-}" ] || [ -x rgkvd ] || export top_builddir=.build/dev
builddir=${top_builddir:-.}
PYTHONPATH=$(realpath "$(dirname "$0")"):$(realpath "$top_srcdir/tests/lib")
export PYTHONPATH
rgkvd=${RGKVD:-$builddir/rgkvd}
rgkvfs=${RGKVFS:-$builddir/rgkvfs}
time_factor=${RGKVFS_TIME_FACTOR:-1} # for slow machines: it multiplies the times of limit and wait_until
timed=${RGKVFS_TIMED:-} # tests/bench/timing.sh runs the script, on a quiet machine
checks=0
n_nodes=0
declare -A node_pid node_addr mounted
mount_pids=()
mount_env=()
node_transport=()

skip() { echo "SKIP: $*"; exit 77; }
. "$top_srcdir/tests/lib/failures-lib.sh" || exit 1
. "$top_srcdir/tests/lib/examples-lib.sh" || exit 1

[ -e /dev/fuse ] || skip "there is no /dev/fuse"
[ "$(id -u)" = 0 ] || skip "mounting in tests wants root"
[ -x "$rgkvd" ] && [ -x "$rgkvfs" ] || die "rgkvd and rgkvfs are not built in $builddir"
rgkvd=$(realpath "$rgkvd")
rgkvfs=$(realpath "$rgkvfs")
work=$(mktemp -d "${TMPDIR:-/tmp}/rgkvfs-test.XXXXXX") || die "no temporary directory"
failures_begin "$work" || die "no file for the failures"
export RGKVFS_KEY=$work/key # of this test's clusters: nothing is left in /etc

# terminate PID…: ends them with SIGTERM, and waits. LeakSanitizer checks only a process that exits by itself.
# It stops the threads for that with SIGSTOP, and waits for ever if a SIGCONT has discarded that signal.
terminate() {
    local pid
    for pid in "$@"; do
        ! grep -qs '^State:.T' "/proc/$pid/status" || kill -CONT "$pid"
        kill -TERM "$pid"
    done 2>/dev/null
    for pid in "$@"; do
        wait_until 20 process_gone "$pid" || { echo "FAIL: SIGTERM does not end $(ps -o args= "$pid")"; return 1; }
    done
}

# A script that has more to undo defines this again. A trap of its own could lose the exit status.
before_cleanup() { :; }

cleanup() {
    local status=$? name pid
    trap - EXIT INT TERM
    nothing_failed || status=1 # Before the daemons end: that may make background jobs fail.
    before_cleanup
    [ -n "${watchdog:-}" ] && kill "$watchdog" 2>/dev/null
    if [ -n "${RGKVFS_CHECK_LEAKS:-}" ] && [ "$status" = 0 ]; then
        terminate "${mount_pids[@]}" && terminate "${node_pid[@]}" || status=1
    fi
    for name in "${!mounted[@]}"; do umount -l "$work/$name" 2>/dev/null; done
    for pid in "${mount_pids[@]}"; do kill -KILL "$pid" 2>/dev/null; done
    for pid in "${node_pid[@]}"; do kill -CONT "$pid" 2>/dev/null; kill -KILL "$pid" 2>/dev/null; done
    if [ "$status" != 0 ] && [ "$status" != 77 ]; then
        tail -n 20 "$work"/node*.log 2>/dev/null
        failures_print
    fi
    [ -n "${KEEP:-}" ] || rm -rf --one-file-system "$work"
    exit "$status"
}
trap cleanup EXIT
trap 'exit 1' INT TERM

# A process that waits inside a mount whose daemon hangs cannot even be killed, and a shell that waits for it runs no trap:
# only the kernel can end the wait, by aborting the connection.
abort_mounts() {
    local minor
    mountpoint -q /sys/fs/fuse/connections || mount -t fusectl fusectl /sys/fs/fuse/connections
    for minor in $(awk -v w="$work/" 'index($5, w) == 1 && / fuse/ { sub(/.*:/, "", $3); print $3 }' /proc/self/mountinfo); do
        echo 1 >"/sys/fs/fuse/connections/$minor/abort"
    done 2>/dev/null
}

children_of() { ps -o pid= --ppid "$1"; }

# over_limit TEST SECONDS: what the test would do at its end, for a shell that may be stuck; then the shell itself.
over_limit() {
    failure_record "FATAL: over the time limit of $2 s"
    abort_mounts
    kill -TERM "$1" 2>/dev/null
    sleep 3
    kill -0 "$1" 2>/dev/null || return
    local path pid
    for path in $(awk -v w="$work/" 'index($5, w) == 1 { print $5 }' /proc/self/mountinfo); do umount -l "$path"; done
    for pid in $(children_of "$1") $(cat "$work/pids" 2>/dev/null) "$1"; do
        [ "$pid" = "$BASHPID" ] || kill -KILL "$pid"
    done 2>/dev/null
    rm -rf --one-file-system "$work"
}

# limit SECONDS: the test ends as failed when it takes longer, whatever its commands are doing.
limit() {
    local test=$$
    ( sleep $(($1 * time_factor)) & nap=$!; trap 'kill $nap 2>/dev/null; exit' TERM; wait "$nap"; trap - TERM; over_limit "$test" "$1" ) &
    watchdog=$!
    disown "$watchdog"
}

# not_tried WHAT, WHY: a part of a test that this machine cannot have, as of a kernel without a feature.
not_tried() { echo "not tried: $*"; }

# has PROGRAM WHAT: is it installed? If not, what wants it is not tried. With CI=true that has failed: tests/packages.sh installs it.
has() {
    command -v "$1" >/dev/null && return
    not_tried "$2: no $1"
    [ "${CI:-}" != true ] || fail "$2: $1 is not installed"
    return 1
}

# wait_until SECONDS COMMAND…: asks again until it succeeds. When the time is over, returns the command's last status.
wait_until() {
    local end=$((SECONDS + $1 * time_factor)) wait_polls=0 wait_status
    shift
    until "$@" >/dev/null 2>&1; do
        wait_status=$?
        [ "$SECONDS" -lt "$end" ] || return "$wait_status"
        # Each try starts processes, so a long wait tries less often, unless a benchmark measures it.
        if [ $((++wait_polls)) -le 25 ] || [ -n "$timed" ]; then sleep 0.02; else sleep "${poll_seconds:-0.1}"; fi
    done
}

# ---- nodes ----

free_ports() {
    python3 - "$1" <<'PY' || die "no free ports"
import socket, sys
s = [socket.socket() for _ in range(int(sys.argv[1]))]
for x in s: x.bind(("127.0.0.1", 0))
print(*[x.getsockname()[1] for x in s])
PY
}

# Was it built with AddressSanitizer, which has a memory of its own?
sanitized() { grep -qa __asan_init "$rgkvfs"; }

# kernel_is_at_least SERIES
kernel_is_at_least() { printf '%s\n' "$1" "$(uname -r)" | sort -C -V; }

# Sets $ext4 to a new directory on ext4, for comparisons. $work may be on a tmpfs, which behaves differently: before
# Linux 6.6 it has no `user` attributes, for example.
ext4_start() {
    mkdir "$work/disk"
    if [ "$(findmnt -n -o FSTYPE -T "$work" | tail -n 1)" != ext4 ]; then
        truncate -s 1G "$work/disk.img" && mkfs.ext4 -q -b 4096 "$work/disk.img" &&
            mount -o loop "$work/disk.img" "$work/disk" || skip "there is no ext4 to compare with"
        mounted[disk]=1
    fi
    ext4=$work/disk/local
    mkdir -m 755 "$ext4"
}

node_is_ready() { grep -q "ready on" "$work/node$1.log"; }

# over_tcp: the nodes that start from now on use TCP in clear text, for tests that count the traffic on loopback or
# compare with other systems. With a secret, the nodes and mounts of one machine would use Unix sockets.
over_tcp() { node_transport=(--insecure); }

# node_start I [options…]: starts (or starts again) node I, whose address is known; waits for `ready`.
node_start() {
    local i=$1
    shift
    : >"$work/node$i.log"
    "$rgkvd" --listen "${node_addr[$i]}" --data "$work/node$i" --controllers "$controllers" --shards "$shards" \
        "${node_transport[@]}" "$@" >>"$work/node$i.log" 2>&1 </dev/null &
    node_pid[$i]=$!
    echo $! >>"$work/pids"
    disown "${node_pid[$i]}"
    wait_until 20 node_is_ready "$i" || die "node $i is not ready: $(cat "$work/node$i.log")"
}

node_gone() { ! kill -0 "${node_pid[$1]}" 2>/dev/null; }

# node_kill I [SIGNAL]: KILL unless another is given; waits until it is gone.
node_kill() {
    kill -"${2:-KILL}" "${node_pid[$1]}" || return 1
    wait_until 20 node_gone "$1" || fail "node $1 does not end on ${2:-KILL}"
}
node_stop() { kill -STOP "${node_pid[$1]}"; }
node_continue() { kill -CONT "${node_pid[$1]}"; }

# cluster_start N [CONTROLLERS [SHARDS]]: N nodes, of which the first CONTROLLERS (default: all, at most 3) are the controllers.
cluster_start() {
    local i port
    n_nodes=$1
    local n_controllers=${2:-$(($1 < 3 ? $1 : 3))}
    shards=${3:-16}
    controllers=
    i=0
    for port in $(free_ports "$n_nodes"); do
        i=$((i + 1))
        node_addr[$i]=127.0.0.1:$port
        [ "$i" -le "$n_controllers" ] && controllers=$controllers${controllers:+,}127.0.0.1:$port
    done
    for ((i = 1; i <= n_nodes; i++)); do node_start "$i"; done
}

# ---- mounts ----

# hold_timers: the mounts that start from now on commit no idle write buffer. timers.py changes what is held.
hold_timers() {
    local library
    library=$(realpath -e "$builddir/tests/tools/timers.so") || die "make daemon-programs builds timers.so"
    export RGKV_HELD=$work/held
    mkdir "$RGKV_HELD" && : >"$RGKV_HELD/idle"
    mount_env=(env "LD_PRELOAD=$library" "ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0")
}

# mount_start NAME [OPTIONS]: mounts the cluster at $work/NAME; returns when it can be used.
mount_start() {
    mkdir -p "$work/$1" 2>/dev/null # it may be the mount point of a mount that is dead
    "${mount_env[@]}" "$rgkvfs" "$controllers" "$work/$1" -o "timeout=10${2:+,$2}" || { fail "mounting $1"; return 1; }
    mounted[$1]=1
    mount_pids+=("$(mount_pid "$1")")
    echo "${mount_pids[-1]}" >>"$work/pids"
}

# mount_pid NAME: the process that serves it. Its helpers are younger.
mount_pid() { pgrep -o -f -x -- "$rgkvfs $controllers $work/$1 .*" || true; }
process_gone() { ! kill -0 "$1" 2>/dev/null; }

# mount_stop NAME: unmounts and waits for the daemon to end.
mount_stop() {
    local pid
    pid=$(mount_pid "$1")
    umount "$work/$1" || fail "umount $1"
    unset "mounted[$1]"
    [ -z "$pid" ] || wait_until 20 process_gone "$pid" || fail "the daemon of $1 outlives its mount"
}

# join_group GID NODE…: the nodes (by number) as one group; waits until the placement is settled.
join_group() {
    local gid=$1 line i name
    shift
    line=$gid
    for i in "$@"; do line="$line ${node_addr[$i]}"; done
    for name in "${!mounted[@]}"; do break; done
    echo "$line" >"$work/$name/.ctrl/join" || { cat "$work/$name/.ctrl/error"; fail "join $line"; return 1; }
    settled "$name"
}
join_all() { join_group "$1" $(seq 1 "$n_nodes"); }
settled() { [ "$(timeout 60 cat "$work/$1/.ctrl/settled")" = ok ] || { fail "not settled"; cat "$work/$1/.ctrl/moves"; return 1; }; }

# one_group: the usual start of a test: one node, one group, mounted as `a`.
one_group() {
    cluster_start 1
    mount_start a || exit 1
    join_all 101 || exit 1
    m=$work/a
}

# ---- asking the cluster ----

# status_says PATTERN [MOUNT]: does a line of .ctrl/details match the extended regular expression? The default mount is `a`.
# That file has all notices, with addresses and without line breaks. Mounts before 0.15.0 call it `status`.
status_says() {
    local control=$work/${2:-a}/.ctrl name=details
    [ -e "$control/$name" ] || name=status
    grep -qE -- "$1" "$control/$name"
}

# status_prints PATTERN: the same for `rgkvfs status --verbose`, which also explains an outage. Status 2 if that prints nothing.
status_prints() {
    local text
    text=$("$rgkvfs" status --verbose "$work/a")
    [ -n "$text" ] || return 2
    grep -qE -- "$1" <<<"$text"
}

is_sound() { "$rgkvfs" check "$work/a"; }

# shard_of PATH: prints the shard of a file. shard_of_name NAME: the shard that a top-level name hashes to.
shard_of() { getfattr --absolute-names --only-values -n user.rgkv.shard "$1" && echo || fail "$1 has no shard" >&2; }
shard_of_name() { "$builddir/key_shard" "$shards" "$1" | grep -oE '^[0-9]+' || fail "no shard for the name $1" >&2; }

# first_shard_in GID: prints the first shard of a group.
first_shard_in() { awk -v g="$1" '$2 == g { print $1; exit }' "$work/a/.ctrl/shards"; }

# random_text BYTES: random data that gets no extents. A table stores it as it is, because LZ4 finds no repeats.
random_text() { base64 -w 0 /dev/urandom 2>/dev/null | head -c "$1"; }

# ---- checking ----

check() {
    local what=$1
    shift
    checks=$((checks + 1))
    "$@" || fail "$what ($*)"
}

same() { [ "$1" = "$2" ] || { echo "  is:     $1"; echo "  wanted: $2"; return 1; }; }
check_same() { checks=$((checks + 1)); same "$2" "$3" || fail "$1"; }

# check_fails WHAT COMMAND…: the command runs and says no. These statuses do not count, for they say that it could not answer:
# 2 (trouble of grep, cmp, diff and test; wrong usage), 124 and 125 (of timeout), 126 and 127 (no such program), and signals.
check_fails() {
    checks=$((checks + 1))
    "${@:2}" >/dev/null 2>&1
    set -- $? "$@"
    if [ "$1" = 0 ]; then
        fail "$2: succeeded (${*:3})"
    elif [ "$1" = 2 ] || { [ "$1" -ge 124 ] && [ "$1" -le 192 ]; }; then
        fail "$2: status $1 is no refusal (${*:3})"
    fi
}

# check_status STATUSES WHAT COMMAND…: the command ends with that status, or with one of a list like 1,124.
check_status() {
    checks=$((checks + 1))
    "${@:3}" >/dev/null 2>&1
    set -- $? "$@"
    [[ ,$2, == *,$1,* ]] || fail "$3: status $1, wanted $2 (${*:4})"
}

# must COMMAND…: like `check`, but without a description. A failure prints the line and the command.
must() { "$@" || fail "${BASH_SOURCE[1]:-$0}:${BASH_LINENO[0]}: $*"; }

# These say that something is absent. Unlike `! grep` and a comparison with "", they fail if nothing could be read.
#     no_match GREP_ARGUMENT…            grep has read all its files, and has found no line
#     prints_no PATTERN COMMAND…         the command succeeds, and no line matches the extended regular expression
#     prints_nothing COMMAND…            the command succeeds, and prints nothing
no_match() { grep "$@"; [ $? = 1 ]; }
prints_no() {
    local prints_text
    prints_text=$("${@:2}") && no_match -E -- "$1" <<<"$prints_text"
}
prints_nothing() { prints_no . "$@"; }

# figure NAME INTEGER: prints a time or a rate. A test does not judge it; tests/bench/timing.sh has its limit.
figure() { echo "figure $1 $2"; }

# errno_says[NAME]: what strerror says of it. Asked once, for a process takes its time to start.
declare -A errno_says=()
errnos_ask() {
    local name says
    while read -r name says; do errno_says[$name]=$says; done < \
        <(python3 -c 'import errno, os; [print(name, os.strerror(getattr(errno, name))) for name in errno.errorcode.values()]')
}

# check_errno NAME WHAT COMMAND…: the command fails and says what strerror says of the errno.
check_errno() {
    local name=$1 what=$2 text wanted
    shift 2
    checks=$((checks + 1))
    text=$(LC_ALL=C "$@" 2>&1) && { fail "$what: succeeded, $name was wanted"; return; }
    [ "${#errno_says[@]}" != 0 ] || errnos_ask
    wanted=${errno_says[$name]:-no errno of this name}
    case $text in
    *"$wanted"*) ;;
    *) fail "$what: \"$text\", wanted \"$wanted\"" ;;
    esac
}

done_testing() {
    if nothing_failed; then
        echo "$checks checks hold"
        exit 0
    fi
    echo "$(count_failures) of $checks failed"
    for name in "${!mounted[@]}"; do timeout 2 cat "$work/$name/.ctrl/error" 2>/dev/null; done
    exit 1
}

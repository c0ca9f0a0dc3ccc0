#!/bin/bash
# The mount and /proc: no read of it holds up the loop, a /proc of another pid namespace counts as absent, and watches
# that the mount cannot find, or finds late, leave a sign.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
ip link set lo up
limit 240
one_group
export PYTHONDONTWRITEBYTECODE=1 rgkvfs
user=1234
mkdir -m 777 "$m/public"

# ---- reads that wait ----

cat >"$work/waiting.py" <<'PY'
import contextlib, mmap, random, select, signal, subprocess, threading

mount_pid, other_pid = map(int, sys.argv[3:5])

def waiting(call, *args, where=("request", "fuse")):
    """A thread that has made the call, and sleeps in a function of the kernel with one of these words."""
    thread = threading.Thread(target=call, args=args, daemon=True)
    thread.start()
    wchan = f"/proc/self/task/{thread.native_id}/wchan"
    def sleeps():
        try: return any(w.encode() in read(wchan) for w in where)
        except (FileNotFoundError, ProcessLookupError): return False  # The thread has just ended.
    wait_until(20, lambda: not thread.is_alive() or sleeps(), "the call waits")
    return thread

@contextlib.contextmanager
def stopped(pid):
    """The mount gets the requests of this block in their order, after it."""
    os.kill(pid, signal.SIGSTOP)
    wait_until(20, lambda: b") T " in read(f"/proc/{pid}/stat"), "the mount stops")
    try: yield
    finally: os.kill(pid, signal.SIGCONT)

def abort(why):
    libc.umount2(top_a.encode(), 1)  # MNT_FORCE ends the calls that no signal ends.
    assert False, why

def all_end(*threads):
    for thread in threads:
        thread.join(20 * TIME_FACTOR)
        if thread.is_alive(): abort("the mount hangs")
PY

cat "$work/waiting.py" - >"$work/epoll.py" <<'PY'
@contextlib.contextmanager
def as_another_user():
    """The mount may not read this program's `fd` then, so it reads the `fdinfo` of all descriptors.
    os.seteuid would wait for the threads that hang."""
    setresuid = {"x86_64": 117, "aarch64": 147}[os.uname().machine]
    libc.syscall(setresuid, -1, 1234, -1), libc.prctl(4, 1)  # PR_SET_DUMPABLE
    try: yield
    finally: libc.syscall(setresuid, -1, 0, -1)

def emptied_twice(path):
    """At the close of the result the mount searches the program's descriptors for the other one."""
    put(path, b"old")
    return os.dup(os.open(path, os.O_WRONLY | os.O_TRUNC))

@case
def a_program_that_adds_a_file_to_epoll_while_it_closes_another(a, b):
    epoll = select.epoll()
    put(f"{a}/polled")
    polled, fd = os.open(f"{a}/polled", os.O_RDONLY), emptied_twice(f"{a}/f")
    with as_another_user():
        with stopped(mount_pid): calls = waiting(os.close, fd), waiting(epoll.register, polled)
        all_end(*calls)
    equal(read(f"{b}/f"), b"old")

@case
def a_program_that_waits_for_another_file_system_delays_only_an_upgrade(a, b):
    def upgrade(): return subprocess.run([os.environ["rgkvfs"], "upgrade", top_a], capture_output=True, text=True)
    (go, start), (said, say) = os.pipe(), os.pipe()
    if not os.fork():  # A later child would close its copies of the descriptors, and so wait for the stopped mount.
        os.read(go, 1), os.write(say, upgrade().stderr.encode() + b"."), os._exit(0)
    epoll = select.epoll()
    put(f"{a}/polled")
    polled, fd = os.open(f"{b}/polled", os.O_RDONLY), emptied_twice(f"{a}/f")
    with stopped(other_pid):
        poll = waiting(epoll.register, polled)
        with as_another_user(): all_end(waiting(os.close, fd))
        holders = []
        for t in os.listdir(f"/proc/{mount_pid}/task"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # A short-lived thread has ended.
                if b"show_fdinfo" in read(f"/proc/{mount_pid}/task/{t}/stack"): holders.append(t)
        equal([[link for link in os.listdir(f"/proc/{mount_pid}/task/{t}/fd")
                if os.readlink(f"/proc/{mount_pid}/task/{t}/fd/{link}") == "/dev/fuse"] for t in holders], [[]])
        os.write(start, b".")
        assert b"a read of /proc still waits" in os.read(said, 4096)
        put(f"{a}/g", b"x")
    all_end(poll)
    equal(upgrade().returncode, 0)
PY
mount_by searching timeout=10,allow_other setpriv --bounding-set -dac_override,-dac_read_search
check "searches of descriptors that wait" cases "$work/searching" "$m" "$(mount_pid searching)" "$(mount_pid a)" \
    <"$work/epoll.py"

cat "$work/waiting.py" - >"$work/waits.py" <<'PY'
# This can fail only under Yama with ptrace_scope=1.
@case
def a_program_that_maps_a_file_while_it_reads_a_mapping(a, b):
    put(f"{b}/large", bytes(4 << 20))
    # On Linux 6.1 the waiting mmap blocks each page fault of this process, which then cannot continue the mount.
    # mlockall avoids most faults, and a child continues the mount if one occurs.
    rescuer = os.fork()
    if not rescuer: time.sleep(10), os.kill(mount_pid, signal.SIGCONT), os._exit(0)
    libc.mlockall(1)  # MCL_CURRENT
    fd = os.open(f"{a}/large", os.O_RDONLY)
    libc.mmap.restype = ctypes.c_void_p
    size = ctypes.c_size_t(4 << 20)
    def map_it(): return libc.mmap(None, size, mmap.PROT_READ, mmap.MAP_PRIVATE, fd, ctypes.c_long())
    def later(call, *args):
        """No thread can start while the address space is locked."""
        event = threading.Event()
        thread = threading.Thread(target=lambda: (event.wait(), call(*args)), daemon=True)
        thread.start()
        return event, thread
    calls = later(libc.memchr, ctypes.c_void_p(map_it() + (3 << 20)), 1, 1), later(map_it), later(os.stat, f"{a}/large")
    with stopped(mount_pid):
        for event, thread in calls:
            event.set()
            wait_until(20, lambda: b"futex" not in read(f"/proc/self/task/{thread.native_id}/wchan"), "it begins")
            thread.join(0.1)
    os.kill(rescuer, signal.SIGKILL), os.waitpid(rescuer, 0)
    all_end(*(thread for _, thread in calls))

# Many groups make a read of `status` long enough for the program to end during it.
@case
def programs_that_end_with_a_changed_mapping(a, b):
    put(f"{a}/f", bytes(4096))
    os.setgroups(range(10**9, 10**9 + 60000))
    def program():
        pages = outcome(mmap.mmap, os.open(f"{a}/f", os.O_RDWR), 4096)
        if pages != "ENODEV":  # Linux 6.1 has no shared mappings here.
            pages[0] = 1
            threading.Thread(target=lambda: (os.stat(a), signal.pause()), daemon=True).start()
            time.sleep(random.uniform(0.008, 0.02))
        os._exit(0)
    for _ in range(2000 if FULL else 150):
        all_end(waiting(os.waitpid, os.fork() or program(), 0, where=[""]))
PY
# Yama treats a mount without CAP_SYS_PTRACE like that of an ordinary user.
without_ptrace=(setpriv --bounding-set -sys_ptrace)
[ -z "${RGKVFS_GUEST:-}" ] || echo 1 >/proc/sys/kernel/yama/ptrace_scope
grep -qs '[12]' /proc/sys/kernel/yama/ptrace_scope || not_tried "a refusal by Yama: tests/vm.sh tries that"
mount_by reading timeout=10 "${without_ptrace[@]}"
check "reads of /proc that wait" "${without_ptrace[@]}" python3 "$cases_py" "$work/reading" "$m" \
    "$(mount_pid reading)" "$(mount_pid a)" <"$work/waits.py"
[ -z "${RGKVFS_GUEST:-}" ] || echo 0 >/proc/sys/kernel/yama/ptrace_scope

# ---- a /proc of another pid namespace ----

# The user's shell gets the number that a process of root has in the /proc outside.
cat >"$work/foreign.sh" <<'SH'
top=$1 user=$2 number=$3
shift 3
try() {
    echo $((number - 1)) >/proc/sys/kernel/ns_last_pid
    setpriv --reuid "$user" --regid "$user" --groups 77 \
        sh -c 'echo $$; printf "put public/%s = new\ncommit\n" "$1" >"$0/.ctrl/txn"' "$top" "$1" 2>/dev/null
}
"$rgkvfs" "$@" || exit 1
try of-root
try not-for-group
"$rgkvfs" upgrade "$top" >/dev/null && try of-root
cat "$top/.ctrl/error" >"$top.error"
umount "$top"
SH
echo old | tee "$m/public/of-root" >"$m/public/not-for-group"
chmod 644 "$m/public/of-root"
chown 0:77 "$m/public/not-for-group" && chmod 606 "$m/public/not-for-group"
mkdir "$work/foreign"
check_same "the user runs under the number of root's process, also after an upgrade" \
    "$(unshare --pid --fork --kill-child bash "$work/foreign.sh" "$work/foreign" $user "$(mount_pid a)" \
        "$controllers" "$work/foreign" -o allow_other,timeout=10 | uniq -c | xargs)" "3 $(mount_pid a)"
check_same "its transaction does not replace root's file" "$(cat "$m/public/of-root")" old
check_same "… nor a file that only its group may not write" "$(cat "$m/public/not-for-group")" old
check "the mount says that it finds no watches" grep -q "no /proc of its own pid namespace" "$work/foreign.error"

# ---- watches that cannot be found ----

warnings() { grep -c "inotify - WARNING .*$2" "$work/$1/.ctrl/error"; }
has_warned() { [ "$(warnings "$@")" != 0 ]; }

# says_once NAME TEXT COMMAND…: two programs that use the mount, each started by the command, cause one warning.
says_once() {
    local name=$1 text=$2 i
    for i in 1 2; do
        "${@:3}" sh -c 'test -e "$0"; exec sleep 1.5' "$work/$name/public/$i"
    done
    wait_until 20 has_warned "$name" "$text" && same "$(warnings "$name" "$text")" 1
}

mount_by blind allow_other,timeout=10 "${without_ptrace[@]}"
check "a mount without CAP_SYS_PTRACE says so" says_once blind CAP_SYS_PTRACE as $user

cat >"$work/own-proc.sh" <<'SH'
# own-proc.sh OPTIONS COMMAND…: the command sees a /proc with these options, until it has mounted.
mount -t proc -o "$1" proc /proc && shift && exec "$@"
SH
if kernel_is_at_least 5.8; then # Before that, all mounts of /proc share their options.
    mount_by hidden allow_other,timeout=10 sh "$work/own-proc.sh" hidepid=2,gid=99 "${without_ptrace[@]}"
    check "… and so does one under hidepid" says_once hidden CAP_SYS_PTRACE as $user
    umount -l /proc
fi

mount_start b allow_other || exit 1
for i in $(seq 50); do as $user test -e "$work/b/public/$i"; done
check_same "a mount that sees all programs has no warning" "$(warnings b '')" 0

# ---- watches that are found late ----

check "watches of a busy thread" cases "$m" "$work/b" <<'PY'
from inotify_help import *

def be_busy(b):
    """This uses up the probes of the thread."""
    for _ in range(70): os.stat(b)

CHANGES = {
    "create": lambda d: put(f"{d}/new"),
    "write": lambda d: put(f"{d}/old", b"x"),
    "remove": lambda d: os.unlink(f"{d}/old"),
}

@case
def a_change_just_after_a_new_watch_gives_an_event(a, b):
    for name in CHANGES: os.mkdir(f"{a}/{name}"), put(f"{a}/{name}/old")
    for name, change in CHANGES.items():
        def watcher():
            be_busy(b)
            w = Watcher().watch(f"{b}/{name}")
            change(f"{a}/{name}")
            assert w.take(PATIENCE_S), f"no event for: {name}"
            yield
        Process(watcher)

@case
def a_directory_that_has_not_changed_gives_none(a, b):
    os.makedirs(f"{a}/d/below"), put(f"{a}/d/old"), os.mkdir(f"{a}/changed")
    def watcher():
        be_busy(b)
        w = Watcher().watch(f"{b}/d").watch(f"{b}/changed", "changed:")
        put(f"{a}/d/below/f"), put(f"{a}/changed/f")
        assert w.take(PATIENCE_S)
        wait_until(20, lambda: b"op=inotify" not in read(f"{top_b}/.ctrl/mount/inflight"), "both are checked")
        equal([e for e in w.so_far(f"{a}/d") if "changed:" not in e], [])
        yield
    Process(watcher)

@case
def the_same_holds_for_a_name_that_leaves_the_clusters_root(a, b):
    w = Watcher().watch(top_b)
    os.rmdir(a)
    assert w.take(PATIENCE_S)

@case
def a_thread_with_an_inotify_instance_gets_the_events_themselves(a, b):
    w = Watcher()
    for i in range(10): os.mkdir(f"{a}/{i}")
    def gets_event(i):
        be_busy(b)
        w.watch(f"{b}/{i}", f"{i}:")
        os.mkdir(f"{a}/{i}/first")
        assert w.take(PATIENCE_S)
        return f"CREATE {i}:first/" in w.unread
    assert any(gets_event(i) for i in range(10))  # The first scan has to find the instance.
PY
done_testing

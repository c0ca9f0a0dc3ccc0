#!/bin/bash
# What a mount without /proc does: a case for each row of the table in fuse/core/caller/answer.h.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
ip link set lo up
limit 180
export PYTHONDONTWRITEBYTECODE=1
hold_timers
cluster_start 2 1
mount_start b || exit 1
join_group 101 1 && join_group 102 2 || exit 1

# The mount gets a namespace of its own, from which only its mount point reaches the test.
mount --make-shared "$(findmnt -no TARGET -T "$work" | tail -n 1)" || die "no shared mount"
mount_by blind allow_other,cache=none,timeout=100 unshare --mount --propagation unchanged
nsenter --mount --target "$(mount_pid blind)" mount -t tmpfs none /proc || die "/proc is not covered"
position=works
! kernel_is_at_least 6.13 || position=refused

check "each row of the table" \
    cases "$work/blind" "$work/b" "$top_srcdir/fuse/core/caller/answer.h" "$rgkvfs" $position \
    "${node_pid[1]}" "${node_pid[2]}" <<'PY'
import contextlib, fcntl, re, signal, subprocess
from concurrent.futures import ThreadPoolExecutor, wait
from inotify_help import Watcher
from uring_help import POSITION, Ring

table, rgkvfs, position, *nodes = sys.argv[3:]
untested = set(re.findall(r"^ +X\((\w+),", read(table).decode(), re.M))
AT_FDCWD = -100

def rows(*names):
    """A case for these rows."""
    for name in names: untested.remove(name)
    return case

def in_thread(call, *args):
    return ThreadPoolExecutor().submit(call, *args)

@contextlib.contextmanager
def stopped(*pids):
    for pid in pids: os.kill(int(pid), signal.SIGSTOP)
    wait_until(20, lambda: all(b") T " in read(f"/proc/{pid}/stat") for pid in pids), "the nodes stop")
    try: yield
    finally:
        for pid in pids: os.kill(int(pid), signal.SIGCONT)

def top_in_group(group):
    """The name of a new top-level directory that this group holds."""
    for i in range(100):
        name = f"top{os.getpid()}-{group}-{i}"
        os.mkdir(f"{top_b}/{name}")
        if int(os.getxattr(f"{top_b}/{name}", "user.rgkv.group")) == group: return name
    assert False, f"no directory in group {group}"

def half_written(path):
    put(path, b"old")
    fd = os.open(path, os.O_WRONLY | os.O_TRUNC)
    os.write(fd, b"n" * 8192)
    return fd

# ---- closes, and the users of an open file ----

@rows("EXITS", "EXECUTES")
def a_close_commits_and_reports_the_error(a, b):
    os.mkdir(f"{a}/d")
    fd = os.open(f"{a}/d/f", os.O_WRONLY | os.O_CREAT)
    os.write(fd, b"n" * 8192)
    equal(outcome(os.rmdir, f"{b}/d"), None)
    assert isinstance(outcome(os.close, fd), str), "the close succeeds"

@rows("KEEPS_FILE_OPEN")
def an_emptied_file_is_stored_at_its_release(a, b):
    put(f"{a}/f", b"old")
    fd = os.open(f"{a}/f", os.O_WRONLY | os.O_TRUNC)
    os.close(os.dup(fd))
    equal(read(f"{b}/f"), b"old")
    os.close(fd)
    wait_until(20, lambda: read(f"{b}/f") == b"", "the empty file is stored")

@rows("IS_SAME_PROCESS")
def the_close_of_another_thread_stores_nothing(a, b):
    fd = half_written(f"{a}/f")
    in_thread(os.close, os.dup(fd)).result()
    equal(read(f"{b}/f"), b"old")

@rows("INHERITED_FILE")
def nor_does_the_close_of_the_writers_child(a, b):
    fd = half_written(f"{a}/f")
    def child():
        os.close(fd)
        yield
    Process(child)
    equal(read(f"{b}/f"), b"old")

# ---- moved names ----

def move_known_directory(a, b):
    os.makedirs(f"{a}/p/x"), os.mkdir(f"{a}/q"), os.chdir(f"{a}/p/x")
    os.rename(f"{b}/p/x", f"{b}/q/x")

@rows("RENAMES_DIRECTORY")
def a_working_directory_gets_its_new_path(a, b):
    move_known_directory(a, b)
    os.stat(f"{a}/q/x")
    equal(os.getcwd(), f"{a}/q/x")

@rows("IS_IN_SAME_CALL")
def a_moved_directory_can_be_renamed(a, b):
    move_known_directory(a, b)
    os.rename(f"{a}/q/x", f"{a}/y")
    equal(sorted(os.listdir(b)), ["p", "q", "y"])

@rows("RENAMES_FILE")
def a_file_from_another_shard_is_another_inode_for_the_kernel(a, b):
    def handle(path):
        result = ctypes.create_string_buffer((64).to_bytes(4, sys.byteorder), 72)
        only_to_compare = 0x200 if KERNEL >= (6, 9) else 0  # AT_HANDLE_FID
        checked(libc.name_to_handle_at(AT_FDCWD, path.encode(), result, ctypes.byref(ctypes.c_int()), only_to_compare))
        return result.raw
    old, new = f"{top_in_group(101)}/f", f"{top_in_group(102)}/f"
    put(f"{top_b}/{old}")
    number, before = os.fstat(os.open(f"{top_a}/{old}", os.O_PATH)).st_ino, handle(f"{top_a}/{old}")
    os.rename(f"{top_b}/{old}", f"{top_b}/{new}")
    assert handle(f"{top_a}/{new}") != before
    equal(os.stat(f"{top_a}/{new}").st_ino, number)

# ---- reads and writes ----

@rows("COPIES_AT_FIRST_END", "COPIES_AT_LATER_END")
def the_third_read_at_the_end_follows_the_file(a, b):
    put(f"{b}/f", b"old")
    fd = os.open(f"{a}/f", os.O_RDONLY)
    equal(os.read(fd, 100), b"old")
    put(f"{b}/f", b"new value")
    equal([os.read(fd, 100) for _ in range(3)], [b"", b"", b" value"])

@rows("USES_POSITION_AT_NEW_OFFSET", "USES_POSITION_AT_SAME_OFFSET")
def the_mount_refuses_io_uring_at_the_same_offset_only(a, b):
    def has_refused(): return f"{os.path.basename(a)}/f EOPNOTSUPP".encode() in read(f"{top_a}/.ctrl/error")
    put(f"{b}/f", b"abcdef")
    ring, fd = Ring(), os.open(f"{a}/f", os.O_RDONLY)
    equal((ring.read(fd, 3, POSITION), has_refused()), (b"abc", False))
    ring.read(fd, 3, POSITION)
    equal(has_refused(), position == "refused")

@rows("IS_URING_WORKER")
def an_ordinary_read_may_repeat_the_offset_of_io_uring(a, b):
    put(f"{b}/f", b"abc")
    fd = os.open(f"{a}/f", os.O_RDONLY)
    equal([Ring().read(fd, 3, 0), os.pread(fd, 3, 0)], [b"abc", b"abc"])

# ---- rights ----

def watch_hides(a, b, mode):
    os.mkdir(f"{b}/d"), os.chmod(f"{b}/d", mode), os.chmod(b, 0o755)
    with open(f"{top_a}/.ctrl/watch/{os.path.basename(a)}") as lines:
        os.mkdir(f"{b}/d/hidden"), os.mkdir(f"{b}/shown")
        assert "shown" in (line := lines.readline()), line

@rows("HAS_CAPABILITY")
def roots_watch_omits_a_private_directory(a, b):
    watch_hides(a, b, 0o700)

@rows("HAS_GROUP_RIGHT")
def a_watch_omits_a_directory_that_its_group_may_not_read(a, b):
    watch_hides(a, b, 0o705)

@rows("SHARES_MOUNTS")
def an_upgrade_and_administration_are_refused(a, b):
    equal(outcome(os.open, f"{top_a}/.ctrl/invite", os.O_RDWR), "EPERM")
    said = subprocess.run([rgkvfs, "upgrade", top_a], capture_output=True, text=True).stderr
    assert "in the mount namespace in which it was started" in said, said

# ---- inotify ----

@rows("ADDS_WATCH", "ENTERS_DIRECTORY")
def nothing_is_replayed_so_a_working_directory_needs_no_sparing(a, b):
    os.mkdir(f"{a}/d")
    watcher = Watcher().watch(a)
    os.chdir(f"{a}/d")
    os.rmdir(f"{b}/d"), os.mkdir(f"{b}/d")
    assert not watcher.take(1), watcher.unread
    equal(os.getcwd(), f"{a}/d")
    assert b"no /proc of its own pid namespace" in read(f"{top_a}/.ctrl/error")

# ---- silent groups ----

@rows("HOLDS_LOCK")
def a_lock_waits_for_the_writes_of_an_unknown_program(a, b):
    lock, data = f"{top_in_group(101)}/lock", f"{top_in_group(102)}/data"
    put(f"{top_b}/{lock}"), put(f"{top_b}/{data}", bytes(16384))
    def holder():
        fd = os.open(f"{top_a}/{lock}", os.O_RDONLY)
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
        fcntl.flock(fd, fcntl.LOCK_UN)
        yield
    holding = Process(holder)
    fd, next_holder = os.open(f"{top_a}/{data}", os.O_RDWR), os.open(f"{top_b}/{lock}", os.O_RDONLY)
    os.pwrite(fd, b"o", 0)  # The reply allows the next write to be buffered.
    with stopped(nodes[1]):
        in_thread(os.pwrite, fd, b"n" * 8192, 0).result()
        os.write(holding.go, b".")
        granted = in_thread(fcntl.flock, next_holder, fcntl.LOCK_EX)
        assert not wait([granted], 5).done, "the lock passes on"  # Another program's writes delay it for 3 s.
    granted.result()
    equal(read(f"{top_b}/{data}")[:1], b"n")

@rows("IS_KILLED", "IS_ASKED_TO_END")
def any_signal_ends_a_call_after_three_seconds(a, b):
    signal.signal(signal.SIGALRM, lambda *_: None)
    with stopped(*nodes):
        began = time.monotonic()
        signal.setitimer(signal.ITIMER_REAL, 0.1, 0.1)
        result = libc.stat(f"{a}/new".encode(), ctypes.create_string_buffer(256)), ctypes.get_errno()
        waited = time.monotonic() - began
    equal(result, (-1, errno.EINTR))
    assert waited >= 3, waited

assert not untested, f"rows without a case: {sorted(untested)}"
PY
done_testing

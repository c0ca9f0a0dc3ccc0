#!/bin/bash
# inotify(7) on one mount reports the changes of another, as a local disk would report them. The replay changes nothing
# in the store, and goes on across kills and upgrades. RGKVFS_FULL=1 tries more options of the watching mount.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
ip link set lo up
limit 240
one_group
export PYTHONDONTWRITEBYTECODE=1 work rgkvfs

# These cases come first, because a shard stays watched for an hour.
mount_start b || exit 1
check "closes in shards that nobody watches" cases "$m" "$work/b" <<'PY'
from inotify_help import *

def revision(path): return int(os.getxattr(path, "user.rgkv.version"))

@case
def they_cost_no_commit_and_a_later_watch_or_a_rename_still_reports_them(a, b):
    for i in range(5): put(f"{a}/{i}", b"x")
    equal(min(revision(f"{a}/{i + 1}") - revision(f"{a}/{i}") for i in range(4)), 1)
    early = open(f"{a}/early", "wb", 0)
    early.write(b"x")
    time.sleep(1)  # The writer's mount relies so long on the reply that nobody watches.
    w = Watcher().watch(b)
    early.close()
    equal(w.so_far(a), ["CLOSE_WRITE early"])
    for i in range(4):
        with open(f"{top_a}/moved{i}", "wb", 0) as f:
            f.write(b"x")
            os.rename(f.name, f"{a}/moved{i}")
        w.until(f"CLOSE_WRITE moved{i}")
PY
mount_stop b

cat >"$work/events.py" <<'PY'
from inotify_help import *
import subprocess, tempfile

def append(path):
    with open(path, "ab") as f: f.write(b"more")

def set_attribute(path):
    """The local disk may be a tmpfs, which has no `user` attributes before Linux 6.6."""
    local = os.getcwd().startswith(os.environ["work"] + "/tmp")
    os.setxattr(path, "trusted.colour" if local else "user.colour", b"red")

def exchange(one, other): checked(libc.renameat2(-100, one.encode(), -100, other.encode(), 2))

def watcher_after_close(written, watched, name, data):
    """A close is reported in the background, so a watch that begins after `put` may still get its event."""
    w = Watcher().watch(watched)
    put(f"{written}/{name}", data)
    w.until(f"CLOSE_WRITE {name}"), w.so_far(written)
    return w

CHANGES = {
    "create": lambda: put("new", b"x"),
    "append": lambda: append("new"),
    "overwrite": lambda: put("new", b"y"),
    "truncate": lambda: os.truncate("new", 3),
    "chmod": lambda: os.chmod("new", 0o600),
    "setxattr": lambda: set_attribute("new"),
    "rename": lambda: os.rename("new", "newer"),
    "rename to a watched directory": lambda: os.rename("newer", "sub/newer"),
    "rename to another directory": lambda: os.rename("sub/newer", "unwatched/newer"),
    "rename from it": lambda: os.rename("unwatched/newer", "new"),
    "symlink": lambda: os.symlink("new", "symlink"),
    "link": lambda: os.link("new", "link"),
    "unlink": lambda: os.unlink("link"),
    "exchange": lambda: exchange("new", "symlink"),
    "mkdir": lambda: os.mkdir("dir"),
    "rename a directory": lambda: os.rename("dir", "dir2"),
    "rmdir": lambda: os.rmdir("dir2"),
    "append to a watched file": lambda: append("file"),
    "chmod it": lambda: os.chmod("file", 0o600),
    "link it": lambda: os.link("file", "second"),
    "unlink that": lambda: os.unlink("second"),
    "rename it": lambda: os.rename("file", "file2"),
    "replace it": lambda: os.rename("symlink", "file2"),
    "chmod a watched directory": lambda: os.chmod("sub", 0o700),
    "move it": lambda: os.rename("sub", "unwatched/sub"),
    "create in it": lambda: put("unwatched/sub/f", b"x"),
    "unlink in it": lambda: os.unlink("unwatched/sub/f"),
    "remove it": lambda: os.rmdir("unwatched/sub"),
}

def events_of_changes(written, watched):
    os.chdir(written)
    os.mkdir("sub"), os.mkdir("unwatched")
    w = watcher_after_close(written, watched, "file", b"x")
    w.watch(f"{watched}/sub", "sub:").watch(f"{watched}/file", "file:").so_far(written)
    return {name: (change(), w.so_far(written))[1] for name, change in CHANGES.items()}

@case
def the_events_are_those_of_a_local_disk(a, b):
    local = tempfile.mkdtemp(dir=os.environ["work"])
    wanted, got = events_of_changes(local, local), events_of_changes(a, b)
    wrong = {name: (got[name], wanted[name]) for name in CHANGES if got[name] != wanted[name]}
    assert all(wanted.values()) and not wrong, wrong

@case
def no_change_after_inotify_add_watch_is_missed(a, b):
    for i in range(20):
        os.mkdir(f"{a}/{i}")
        w = Watcher().watch(f"{b}/{i}")
        os.mkdir(f"{a}/{i}/first")
        equal(w.until("CREATE first/"), [])
        os.close(w.fd)

@case
def a_change_by_the_watchers_own_mount_is_reported_once(a, b):
    w = Watcher().watch(b)
    put(f"{b}/f", b"x"), os.rename(f"{b}/f", f"{b}/g"), os.unlink(f"{b}/g")
    equal(w.so_far(a), ["CREATE f", "MODIFY f", "CLOSE_WRITE f", "MOVED_FROM f", "MOVED_TO g", "DELETE g"])

@case
def a_read_after_the_event_sees_the_change(a, b):
    put(f"{a}/f")
    w = Watcher().watch(b)
    for size in range(1, 20):
        put(f"{a}/f", b"x" * size)
        assert "CLOSE_WRITE f" in w.so_far(a)
        equal((os.stat(f"{b}/f").st_size, read(f"{b}/f")), (size, b"x" * size))

@case
def a_reader_of_an_old_version_keeps_its_pages_and_gets_events(a, b):
    import mmap
    put(f"{a}/f", b"o" * 20000)
    w = Watcher().watch(b).watch(f"{b}/f", "file:")
    pages = mmap.mmap(os.open(f"{b}/f", os.O_RDONLY), 0, mmap.MAP_PRIVATE, mmap.PROT_READ)
    for value in b"new", b"newer":
        put(f"{a}/f", value)
        w.until("MODIFY file:")
        w.so_far(a)
        equal(read(f"{b}/f"), value)
    if "cache" not in sys.argv[3]: equal(pages[:], b"o" * 20000)

@case
def readers_get_whole_versions_during_a_replay(a, b):
    def version(i): return bytes([i]) * (100 * i)
    def by_sendfile(fd):
        with open(os.memfd_create("copy"), "rb", 0) as out:
            return os.pread(out.fileno(), os.sendfile(out.fileno(), fd, 0, 1 << 20), 0)
    if "cache=60" in sys.argv[3]: return
    put(f"{a}/overwritten", version(1)), put(f"{a}/replaced", version(1))
    w = Watcher().watch(b).watch(f"{b}/overwritten", "file:")
    if not os.fork():
        for i in range(1000 if FULL else 20):
            put(f"{a}/overwritten", version(1 + i * 37 % 250)), replace(f"{a}/replaced", version(1 + i * 37 % 250))
        os._exit(0)
    os.chdir(b)
    while not os.waitpid(-1, os.WNOHANG)[0]:
        for name in "overwritten", "replaced":
            with open(name, "rb", 0) as f: got = by_sendfile(f.fileno())
            equal((got, os.getcwd()), (version(got[0]), b))
        w.take(0)
    assert "MOVED_TO replaced" in w.so_far(a)

@case
def a_working_directory_follows_a_rename(a, b):
    os.mkdir(f"{a}/old")
    w = Watcher().watch(b)
    os.chdir(f"{b}/old")
    os.rename(f"{a}/old", f"{a}/new")
    w.so_far(a)
    equal(os.getcwd(), f"{b}/new")

@case
def a_script_can_be_executed_during_the_replay_of_its_changes(a, b):
    put(f"{a}/script", b"#!/bin/true\n"), os.chmod(f"{a}/script", 0o755)
    w = Watcher().watch(b)
    if not (writer := os.fork()):
        for _ in range(1000 if FULL else 100): append(f"{a}/script")
        os._exit(0)
    while not os.waitpid(writer, os.WNOHANG)[0]: subprocess.run([f"{b}/script"], check=True)
    assert {"ATTRIB script", "CLOSE_WRITE script"} & set(w.so_far(a))

@case
def what_the_kernel_refuses_gets_a_plainer_event(a, b):
    import fcntl, signal
    os.mkdir(f"{a}/covered")
    w = watcher_after_close(a, b, "leased", b"")
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    fcntl.fcntl(os.open(f"{b}/leased", os.O_RDONLY), fcntl.F_SETLEASE, fcntl.F_RDLCK)
    append(f"{a}/leased")
    equal([e for e in w.so_far(a) if e != "MODIFY leased"], ["ATTRIB leased"])
    checked(libc.mount(b"none", f"{b}/covered".encode(), b"tmpfs", 0, None))
    os.rename(f"{a}/covered", f"{a}/moved")
    events = w.so_far(a)
    checked(libc.umount(f"{b}/moved".encode()))
    equal(events, ["MOVED_TO moved/"])

# On most of these mounts the kernel sends no request for this watch.
@case
def a_watch_in_a_container_gets_events(a, b):
    code = ("import os, sys; from inotify_help import *; w = Watcher().watch(sys.argv[2]);"
            "w.await_subscription(sys.argv[1]); os.mkdir(sys.argv[1] + '/d'); w.until('CREATE d/')")
    subprocess.run(["unshare", "--mount", "--pid", "--fork", "--mount-proc", "sh", "-ec",
                    'mount --bind -o ro "$1" "$4"; exec python3 -c "$2" "$3" "$4"', "-", b, code, a,
                    tempfile.mkdtemp(dir=os.environ["work"])], check=True)
PY

variants="rw allow_other,cache=kernel"
[ -z "${RGKVFS_FULL:-}" ] || variants+=" allow_other cache=60 cache=none prefix=top"
mkdir "$m/top"
for options in $variants; do
    mount_start b "$options" || exit 1
    [[ $options == prefix* ]] && same_dir=$m/top || same_dir=$m
    check "events with -o $options" cases "$same_dir" "$work/b" "$options" <"$work/events.py"
    check "no error is recorded" no_match inotify "$work/b/.ctrl/error"
    mount_stop b
done

cat >"$work/closes.py" <<'PY'
from inotify_help import *
import fcntl, mmap, signal, subprocess

PAGE = bytes(65536)

def closes(w, a): return [e for e in w.so_far(a) if e.startswith("CLOSE_WRITE")]

def is_reported_at_the_last_close(w, a, close, name="f"):
    equal(closes(w, a), [])
    close()
    equal(w.so_far(a), [f"CLOSE_WRITE {name}"])
    equal(w.so_far(a), [])

def stored(path, data=PAGE, flags=os.O_WRONLY):
    fd = os.open(path, flags | os.O_CREAT)
    os.write(fd, data), os.fsync(fd)
    return fd

@case
def a_slow_upload_is_closed_once_and_whole(a, b):
    w = Watcher().watch(b)
    with open(f"{a}/f", "wb", 0) as upload:
        upload.write(PAGE)
        equal(w.until("MODIFY f"), ["CREATE f"])
        equal(closes(w, a), [])
        upload.write(PAGE)
    equal(w.until("CLOSE_WRITE f"), ["MODIFY f"])
    equal((read(f"{b}/f"), w.so_far(a)), (PAGE * 2, []))

@case
def each_kind_of_stored_write_gives_only_modify(a, b):
    w = Watcher().watch(b)
    for flags in os.O_EXCL, os.O_APPEND, os.O_TRUNC, os.O_SYNC:
        fd = os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT | flags)
        for data in b"short", PAGE:
            os.write(fd, data), os.fsync(fd)
            equal([e for e in w.so_far(a) if e != "CREATE f"], ["MODIFY f"])
        os.ftruncate(fd, 3)
        is_reported_at_the_last_close(w, a, lambda: os.close(fd))

@case
def an_empty_file_is_closed_too(a, b):
    w = Watcher().watch(b)
    fd = os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT | os.O_EXCL)
    is_reported_at_the_last_close(w, a, lambda: os.close(fd))
    put(f"{a}/g")
    w.until("CLOSE_WRITE g")
    equal(w.so_far(a), [])

@case
def copies_of_the_descriptor_and_children_close_nothing(a, b):
    w = Watcher().watch(b)
    fd = stored(f"{a}/f")
    copy = os.dup(fd)
    subprocess.run(["head", "-c", "70000", "/dev/zero"], stdout=fd, check=True)
    os.write(fd, PAGE), os.close(fd), os.fsync(copy)
    is_reported_at_the_last_close(w, a, lambda: os.close(copy))

@case
def each_of_two_writers_has_its_close(a, b):
    w = Watcher().watch(b)
    for fd in [stored(f"{a}/f", flags=os.O_WRONLY | os.O_APPEND) for _ in range(2)]:
        is_reported_at_the_last_close(w, a, lambda: os.close(fd))

@case
def a_mapping_keeps_the_file_open(a, b):
    w = Watcher().watch(b)
    fd = stored(f"{a}/f", flags=os.O_RDWR)
    pages = outcome(mmap.mmap, fd, len(PAGE))
    if pages == "ENODEV": return  # Shared mappings need Linux 6.6, or the option cache=SECONDS.
    os.close(fd)
    pages[:3] = b"new"
    pages.flush()
    is_reported_at_the_last_close(w, a, pages.close)

@case
def a_close_that_ends_a_lock_is_reported(a, b):
    w = Watcher().watch(b)
    fd = stored(f"{a}/f")
    fcntl.flock(fd, fcntl.LOCK_EX), os.write(fd, b"x"), os.fsync(fd)
    is_reported_at_the_last_close(w, a, lambda: os.close(fd))

@case
def copies_are_closed_once(a, b):
    put(f"{a}/source", os.urandom(9 << 20))
    w = Watcher().watch(b)
    for program in ["cp"], ["cp", "-p", "--reflink=never"]:
        subprocess.run([*program, f"{a}/source", f"{a}/f"], check=True)
        events = w.so_far(a)
        equal((events[-1], events.count("CLOSE_WRITE f")), ("CLOSE_WRITE f", 1))
        assert read(f"{b}/f") == read(f"{a}/source")

@case
def a_close_and_a_rename_keep_their_order(a, b):
    w = Watcher().watch(b)
    for _ in range(10):
        replace(f"{a}/f", b"x")
        equal(w.so_far(a), ["CREATE f.new", "MODIFY f.new", "CLOSE_WRITE f.new", "MOVED_FROM f.new", "MOVED_TO f"])
    fd = stored(f"{a}/f")
    os.rename(f"{a}/f", f"{a}/g")
    is_reported_at_the_last_close(w, a, lambda: os.close(fd), "g")

@case
def an_upgrade_of_the_writers_mount_closes_nothing(a, b):
    w = Watcher().watch(b)
    fd = stored(f"{a}/f")
    subprocess.run([os.environ["rgkvfs"], "upgrade", top_a], check=True, stdout=subprocess.DEVNULL)
    is_reported_at_the_last_close(w, a, lambda: os.close(fd))

@case
def the_end_of_the_writers_mount_closes_nothing(a, b):
    w, pid = Watcher().watch(b), int(sys.argv[3])
    fd = stored(f"{a}/f")
    os.write(fd, PAGE)
    os.kill(pid, signal.Signals[sys.argv[4]])
    wait_until(30, lambda: outcome(read, f"/proc/{pid}/cmdline") in (b"", "ENOENT", "ESRCH"), "the mount ends")
    equal(closes(w, f"{os.environ['m']}/{os.path.basename(b)}"), [])
PY
export m
mount_start b || exit 1
for writer in auto:SIGKILL close:SIGTERM; do
    name=${writer%:*}
    mount_start "$name" "commit=$name" || exit 1
    check "closes on a mount with commit=$name" \
        cases "$work/$name" "$work/b" "$(mount_pid "$name")" "${writer#*:}" <"$work/closes.py"
done

check "closes in an outage" cases "$m" "$work/b" "${node_pid[1]}" <<'PY'
from inotify_help import *
import resource, signal, subprocess

# The stopped node gets the reports of both programs afterwards. The long form overfills a session's window.
@case
def an_upgrade_is_not_held_up_and_each_close_is_reported_once(a, b):
    w, node, names = Watcher().watch(b), int(sys.argv[3]), [f"f{i}" for i in range(1100 if FULL else 50)]
    resource.setrlimit(resource.RLIMIT_NOFILE, (2048, 2048))
    fds = [os.open(f"{a}/{name}", os.O_WRONLY | os.O_CREAT) for name in names]
    for fd in fds: os.write(fd, b"x")
    w.so_far(a)
    inflight = os.open(f"{top_a}/.ctrl/mount/inflight", os.O_RDONLY)
    os.kill(node, signal.SIGSTOP)
    try:
        for fd in fds: os.close(fd)
        wait_until(20, lambda: os.pread(inflight, 1 << 20, 0).count(b"op=release") == len(fds), "the reports wait")
        for _ in range(2):
            subprocess.run([os.environ["rgkvfs"], "upgrade", top_a], check=True, stdout=subprocess.DEVNULL)
    finally:
        os.kill(node, signal.SIGCONT)
    equal(sorted(w.so_far(a)), sorted(f"CLOSE_WRITE {name}" for name in names))
    assert b" release " not in read(f"{top_a}/.ctrl/error")
PY
mount_stop b

cat >"$work/faults.py" <<'PY'
from inotify_help import *
import contextlib, signal, subprocess

mount_pid = int(sys.argv[3])

def helpers():
    """The other processes with the mount's command line."""
    own = read(f"/proc/{mount_pid}/cmdline")
    return [int(p) for p in os.listdir("/proc") if p.isdigit() and outcome(read, f"/proc/{p}/cmdline") == own
            and int(p) != mount_pid]

def churn(a, i):
    """A replay of any of these in the store would leave other files."""
    put(f"{a}/f", b"old"), os.unlink(f"{a}/f"), put(f"{a}/f", b"%d" % i), os.rename(f"{a}/f", f"{a}/kept{i}")
    os.mkdir(f"{a}/d{i}"), os.rmdir(f"{a}/d{i}"), os.mkdir(f"{a}/d{i}"), put(f"{a}/gone{i}"), os.unlink(f"{a}/gone{i}")

def is_as_churned(top, rounds):
    equal({n for n in os.listdir(top) if not n.startswith("fence")},
          {f"{kind}{i}" for kind in ("kept", "d") for i in range(rounds)})
    for i in range(rounds):
        equal((read(f"{top}/kept{i}"), os.path.lexists(f"{top}/gone{i}")), (b"%d" % i, False))

@contextlib.contextmanager
def backlog(a, w):
    """The events of the changes in this block are replayed after it."""
    w.so_far(a)
    stopped = helpers()
    assert stopped
    for pid in stopped: os.kill(pid, signal.SIGSTOP)
    try:
        os.symlink("-", f"{a}/fence{time.monotonic_ns()}")
        yield
    finally:
        for pid in stopped: os.kill(pid, signal.SIGCONT)

def behind_a_stopped_helper(a, w, rounds):
    with backlog(a, w):
        for i in range(rounds): churn(a, i)

def events_while_working_in(path, a, w):
    fence = f"fence{time.monotonic_ns()}"
    os.symlink("-", f"{a}/{fence}")
    while f"CREATE {fence}" not in w.unread:
        equal(os.getcwd(), path)
        w.take(0)
    equal(os.getcwd(), path)
    return [e for e in w.until(f"CREATE {fence}") if "fence" not in e]

@case
def a_directory_that_is_entered_before_its_event_keeps_its_path(a, b):
    w = Watcher().watch(b)
    for i in range(3):
        os.mkdir(f"{a}/old{i}"), w.so_far(a), os.stat(f"{b}/old{i}")
        with backlog(a, w):
            os.rename(f"{a}/old{i}", f"{a}/new{i}")
            os.chdir(f"{b}/new{i}")
        equal(events_while_working_in(f"{b}/new{i}", a, w), [f"MOVED_FROM old{i}/", f"ATTRIB new{i}/"])
        os.stat(f"{b}/new{i}")

@case
def only_a_working_directory_gets_a_plainer_event(a, b):
    w = Watcher().watch(b)
    with backlog(a, w):
        os.mkdir(f"{a}/seen"), os.mkdir(f"{a}/entered")
        os.stat(f"{b}/seen"), os.fchdir(os.open(f"{b}/entered", os.O_RDONLY))
    equal(events_while_working_in(f"{b}/entered", a, w), ["CREATE seen/", "ATTRIB entered/"])

@case
def late_renames_do_not_move_a_directory_that_has_come_back(a, b):
    os.makedirs(f"{a}/x/below")
    w = Watcher().watch(b)
    for path in f"{b}/x", f"{b}/x/below":
        with backlog(a, w):
            os.rename(f"{a}/x", f"{a}/y")
            for i in range(20): put(f"{a}/f{i}", b"x")
            os.rename(f"{a}/y", f"{a}/x")
            os.chdir(path)
        assert {"MOVED_TO y/", "MOVED_FROM y/"} <= set(events_while_working_in(path, a, w))

@case
def late_events_change_nothing_and_give_no_false_reply(a, b):
    w = Watcher().watch(b)
    behind_a_stopped_helper(a, w, 30)
    os.chdir(f"{b}/d29")
    while "DELETE gone29" not in w.unread and w.take(PATIENCE_S): is_as_churned(b, 30)
    equal(w.so_far(a).count("MOVED_FROM f"), 30)
    equal(os.getcwd(), f"{b}/d29")
    put("in the working directory")
    is_as_churned(a, 30)

@case
def a_killed_helper_is_replaced(a, b):
    w = Watcher().watch(b)
    behind_a_stopped_helper(a, w, 30)
    for i in range(0, 30, 6):
        w.until(f"DELETE gone{i}")
        for pid in helpers(): outcome(os.kill, pid, signal.SIGKILL)
    w.so_far(a)
    is_as_churned(a, 30), is_as_churned(b, 30)

@case
def an_upgrade_loses_and_repeats_no_event(a, b):
    w = Watcher().watch(b)
    behind_a_stopped_helper(a, w, 60)
    subprocess.run([os.environ["rgkvfs"], "upgrade", os.path.dirname(b)], check=True, stdout=subprocess.DEVNULL)
    churn(a, 60)
    equal([e for e in w.so_far(a) if e.startswith("MOVED_TO")], [f"MOVED_TO kept{i}" for i in range(61)])
    is_as_churned(a, 61)

@case
def a_watch_that_passes_to_a_child_goes_on_and_one_that_ends_frees_the_helper(a, b):
    if not FULL: return
    (done, tell) = os.pipe()
    if not os.fork():
        w = Watcher().watch(b)
        if os.fork(): os._exit(0)
        time.sleep(12)  # Two audits have missed the first process by then.
        w.so_far(a)
        os.write(tell, b".")
        os._exit(0)
    os.close(tell)
    equal(os.read(done, 1), b".")
    wait_until(60, lambda: not helpers(), "the helper ends")

@case
def the_end_of_the_mount_during_a_replay_changes_nothing(a, b):
    w = Watcher().watch(b)
    behind_a_stopped_helper(a, w, 60)
    w.until("DELETE gone1")
    left = helpers() + [mount_pid]
    if sys.argv[4] == "kill": os.kill(mount_pid, signal.SIGKILL)
    else: checked(libc.umount(os.path.dirname(b).encode()))
    wait_until(20, lambda: all(outcome(read, f"/proc/{p}/cmdline") in (b"", "ENOENT") for p in left), "all have ended")
    is_as_churned(a, 60)
PY
mount_start b || exit 1
check "faults, and umount" cases "$m" "$work/b" "$(mount_pid b)" umount <"$work/faults.py"
mount_start b || exit 1
CASES='the_end*' check "kill -9" cases "$m" "$work/b" "$(mount_pid b)" kill <"$work/faults.py"

mount_start b || exit 1
mount_start off inotify=off || exit 1
check "the root, and the option" cases "$m" "$work/b" "$work/off" <<'PY'
from inotify_help import *

@case
def the_clusters_root_can_be_watched(a, b):
    w = Watcher().watch(top_b)
    os.stat(top_b)
    w.await_subscription(top_a)
    for i in range(8):
        put(f"{top_a}/top{i}", b"x")
        w.until(f"CLOSE_WRITE top{i}")
        os.rename(f"{top_a}/top{i}", f"{top_a}/renamed{i}")
        w.until(f"MOVED_TO renamed{i}")

@case
def a_watch_follows_a_top_level_directory_through_renames(a, b):
    w, root = Watcher().watch(b), Watcher().watch(top_b)
    root.await_subscription(top_a)
    for i in range(4):
        os.rename(a, a := f"{top_a}/place{i}")
        root.until(f"MOVED_TO place{i}/")
        w.so_far(a)
    for name in os.listdir(a): os.unlink(f"{a}/{name}")
    os.rmdir(a)
    w.until("DELETE_SELF "), root.until("DELETE place3/")

@case
def the_own_mount_reports_its_transactions_and_expired_files(a, b):
    import subprocess
    w = Watcher().watch(b)
    subprocess.run([os.environ["rgkvfs"], "txn", top_b], check=True, stdout=subprocess.DEVNULL,
                   input=f"put {os.path.basename(b)}/f = x\ncommit\n".encode())
    equal(w.until("CLOSE_WRITE f"), ["CREATE f", "MODIFY f"])
    os.setxattr(f"{b}/f", "user.rgkv.ttl", b"1")
    w.until("DELETE f")

@case
def inotify_off_reports_only_the_own_mount(a, b):
    off = f"{sys.argv[3]}/{os.path.basename(a)}"
    silent, control = Watcher().watch(off), Watcher().watch(b)
    for _ in range(5): control.so_far(a)
    os.mkdir(f"{off}/own")
    equal(silent.until("CREATE own/"), [])
PY

# The example of the manual, with two mounts for its two machines.
if has inotifywait "the manual's example"; then
    example watch/programs-use-inotify-1 | sed "s|/mnt/kv|$work/b|g; s|^inotifywait|exec &|" >"$work/example"
    bash -e "$work/example" >"$work/said" 2>&1 &
    echo $! >>"$work/pids"
    check "inotifywait begins" wait_until 30 grep -q established "$work/said"
    check "the other machine writes" run_example watch/programs-use-inotify-2 "s|/mnt/kv|$m|g"
    shown=$(output_after watch/programs-use-inotify-2)
    said_all() { same "$(sed "1,/established/d; s|$work/b|/mnt/kv|" "$work/said")" "$shown"; }
    wait_until 30 said_all
    check "inotifywait prints what the manual shows" said_all
    kill $!

    mount_start ro ro || exit 1
    inotifywait -qm "$work/ro/conf" >/dev/null &
    echo $! >>"$work/pids"
    check "a read-only mount says that it reports nothing" wait_until 30 grep -q "with -o ro" "$work/ro/.ctrl/error"
    kill $!
fi

# An ordinary user's helper has no copy of the mount, and the kernel checks its permissions.
user=65534
if has fusermount3 "the mount of a user" && has inotifywait "the mount of a user"; then
    install -d -o $user "$m/own" "$work/user"
    install -o $user -m 600 "$RGKVFS_KEY" "$work/user.key"
    install -m 755 "$rgkvfs" "$work/rgkvfs" # The build directory may be closed to others,
    mknod -m 666 "$work/fuse" c 10 229 && mount --bind "$work/fuse" /dev/fuse # and so may the system's device.
    rgkvfs=$work/rgkvfs mount_by user "key=$work/user.key,timeout=10" as $user
    setpriv --reuid $user --regid $user --clear-groups inotifywait -qm --format '%e %f' "$work/user"/{own,conf} \
        >"$work/said" &
    echo $! >>"$work/pids"
    knock() { mkdir "$m/$1/$RANDOM$RANDOM" && as $user grep -q "$2" "$3"; }
    check "a user's mount reports changes" wait_until 30 knock own CREATE "$work/said"
    install -m 666 /dev/null "$m/own/foreign"
    append_to_foreign() { echo x >&3 && grep -q "MODIFY foreign" "$work/said"; }
    check "and writes to an open file of another owner" wait_until 30 append_to_foreign 3>>"$m/own/foreign"
    check "and says where it may not" wait_until 30 knock conf "may not write" "$work/user/.ctrl/error"
    kill $!
fi
done_testing

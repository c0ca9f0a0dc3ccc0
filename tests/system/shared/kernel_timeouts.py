"""kernel_timeouts.py K A MOUNT_PID NODE_PID [SCENE...]: K is a mount with cache=kernel, and A another one.

Each scene has its own top-level directory with the file `f` and the directory `d`, because a recalled inode is not
leased again for a while."""
import contextlib, errno, os, signal, subprocess, sys, threading, time, traceback

from timers import clock_stopped

K, A, MOUNT, NODE = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
scenes = []


def scene(function):
    scenes.append(function)


def read(path):
    with open(path) as f:
        return f.read()


def write(path, text, mode="w"):
    with open(path, mode) as f:
        f.write(text)


def wait_until(condition, seconds=20):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "the condition does not come true"
        time.sleep(0.002)


def look(path):
    """What stat(2) shows, or its errno."""
    try:
        s = os.stat(path)
        return s.st_ino, s.st_mode, s.st_size, s.st_nlink, s.st_mtime_ns, s.st_ctime_ns
    except OSError as e:
        return errno.errorcode[e.errno]


def exists(path):
    """Unlike stat(2), this needs only the name."""
    with contextlib.suppress(FileNotFoundError):
        os.close(os.open(path, os.O_PATH))
        return True
    return False


def requests():
    return int(read(f"{K}/.ctrl/mount/stats").split()[1])


def round_trips(function, path):
    def total():
        return int(dict(map(str.split, read(f"{K}/.ctrl/mount/stats").splitlines()))["round_trips"])

    before = total()
    function(path)
    return total() - before


def kernel_answers(path, function=os.stat):
    before = requests()
    for _ in range(100):
        function(path)
    return requests() - before < 20


def warm(*paths):
    wait_until(lambda: all([kernel_answers(path) for path in paths]))


@contextlib.contextmanager
def stopped(pid):
    os.kill(pid, signal.SIGSTOP)
    wait_until(lambda: "\nState:\tT" in read(f"/proc/{pid}/status"))
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


class Background(threading.Thread):
    def __init__(self, function, *arguments):
        super().__init__(daemon=True)
        self.call = lambda: function(*arguments)
        self.start()

    def run(self):
        try:
            self.value = self.call()
        except OSError as e:
            self.value = errno.errorcode[e.errno]

    def waits_or_ended(self):
        with contextlib.suppress(OSError):
            wchan = read(f"/proc/self/task/{self.native_id}/wchan")
            return "request" in wchan or "fuse" in wchan
        return True

    def result(self):
        self.join(20)
        assert not self.is_alive(), "the call hangs"
        return self.value


def replace(a):
    write(f"{a}/new", "another file")
    os.rename(f"{a}/new", f"{a}/f")


CHANGES = {
    "chmod": lambda a: os.chmod(f"{a}/f", 0o600),
    "chmod_directory": lambda a: os.chmod(f"{a}/d", 0o700),
    "append": lambda a: write(f"{a}/f", "more", "a"),
    "overwrite": lambda a: write(f"{a}/f", "other contents"),
    "truncate": lambda a: os.truncate(f"{a}/f", 1),
    "create": lambda a: write(f"{a}/d/g", ""),
    "link": lambda a: os.link(f"{a}/f", f"{a}/d/g"),
    "replace": replace,
    "unlink": lambda a: os.unlink(f"{a}/f"),
    "rmdir": lambda a: os.rmdir(f"{a}/d"),
    "rename": lambda a: os.rename(f"{a}/f", f"{a}/d/g"),
    "rename_directory": lambda a: os.rename(f"{a}/d", f"{a}/e"),
    "rename_to_the_root": lambda a: os.rename(f"{a}/f", f"{a}.f"),
    "rename_top": lambda a: os.rename(a, f"{a}.moved"),
}


def both_agree(change, own):
    def run(k, a):
        names = ["", "/f", "/d"]
        warm(*[k + name for name in names])
        before = [look(k + name) for name in names]
        change(k if own else a)
        after = [look(k + name) for name in names]
        assert after != before and after == [look(a + name) for name in names], (before, after)

    return run


for name, change in CHANGES.items():
    for own in (False, True):
        scene(both_agree(change, own))
        scenes[-1].__name__ = ("own_" if own else "other_") + name


@scene
def stat_shows_the_new_size_while_old_versions_are_read(k, a):
    write(f"{a}/f", "x" * 300000)
    warm(f"{k}/f")
    write(f"{a}/f", "x" * 400000)  # The recall comes before the reader, and the next change has none.
    look(f"{k}/f")
    with open(f"{k}/f", "rb", buffering=0) as reader:
        reader.read(10)
        write(f"{a}/f", "y" * 500000)
        assert os.stat(f"{k}/f").st_size == 500000
        assert os.fstat(reader.fileno()).st_size == 400000


@scene
def all_processes_see_the_size_of_a_buffered_value(k, a):
    warm(f"{k}/f")
    with open(f"{k}/f", "wb", buffering=0) as writer:
        wait_until(lambda: "op=invalidate" not in read(f"{K}/.ctrl/mount/inflight"))
        assert not kernel_answers(f"{k}/f", exists)
        writer.write(b"x" * 8192)
        other = subprocess.run(["stat", "-c", "%s", f"{k}/f"], capture_output=True, close_fds=True).stdout
        assert os.fstat(writer.fileno()).st_size == 8192
        assert int(other) == 8192, other
    assert look(f"{k}/f") == look(f"{a}/f")


@scene
def a_recall_leaves_a_mount_on_an_unchanged_name(k, a):
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", f"{k}/d"], check=True)
    try:
        warm(f"{k}/f", f"{k}/d")
        os.chmod(f"{a}/d", 0o700)
        os.unlink(f"{a}/f")
        assert os.stat(f"{k}/d").st_dev != os.stat(k).st_dev
    finally:
        subprocess.run(["umount", f"{k}/d"])


@scene
def removals_succeed_beside_readers_of_the_same_names(k, a):
    reader = """if 1:
        import os, sys
        while True:
            for name in "fg":
                try:
                    open(f"{sys.argv[1]}/{name}").read()
                except FileNotFoundError:
                    pass"""
    readers = [subprocess.Popen([sys.executable, "-c", reader, k]) for _ in range(2)]
    try:
        for i in range(200):
            write(f"{k}/f", "x" * i)
            os.stat(f"{k}/f")
            os.rename(f"{k}/f", f"{k}/g")
            assert not exists(f"{k}/f") and read(f"{k}/g") == "x" * i
            if i % 2:
                os.unlink(f"{k}/g")
        assert all(r.poll() is None for r in readers), "a reader has failed"
    finally:
        for r in readers:
            r.kill()
            r.wait()


@scene
def no_recall_so_far_has_ended_by_time(k, a):
    def total(name):
        return sum(int(line.split()[-1]) for line in read(f"{A}/.ctrl/metrics").splitlines() if line.startswith(name))

    before = total("rgkv_node_recalls_total")
    warm(f"{k}/f")
    os.unlink(f"{a}/f")
    wait_until(lambda: total("rgkv_node_recalls_total") > before)
    assert total("rgkv_node_recalls_lapsed_total") == 0


def kernel_is_cleared_first(k, a, observe, operation, function, *arguments):
    """The mount is frozen between sending its change and getting the reply.

    Its clock stands still, because it could not look the file up at the stopped node after the end of its lease."""
    warm(f"{k}/f")
    with clock_stopped(), contextlib.ExitStack() as frozen:
        warm(f"{k}/f")  # The clock may have stopped between two leases.
        old = observe(f"{k}/f")
        with stopped(NODE):
            call = Background(function, f"{k}/f", *arguments)
            wait_until(lambda: f"op={operation} " in read(f"{K}/.ctrl/mount/inflight"))
            wait_until(lambda: "poll" in read(f"/proc/{MOUNT}/wchan"))  # The loop sends its requests before it sleeps.
            frozen.enter_context(stopped(MOUNT))
        wait_until(lambda: observe(f"{a}/f") != old)
        observer = Background(observe, f"{k}/f")
        wait_until(observer.waits_or_ended)
    assert call.result() is None and observer.result() != old


@scene
def own_unlink_clears_the_kernel_first(k, a):
    kernel_is_cleared_first(k, a, exists, "unlink", os.unlink)


@scene
def own_rename_clears_the_kernel_first(k, a):
    warm(k)
    wait_until(lambda: round_trips(exists, f"{k}/g") == 0)  # The mount must know that before the node stops.
    kernel_is_cleared_first(k, a, exists, "rename", os.rename, f"{k}/g")


@scene
def own_chmod_clears_the_kernel_first(k, a):
    kernel_is_cleared_first(k, a, look, "setattr", os.chmod, 0o600)


@scene
def the_timeouts_of_a_frozen_mount_end_before_its_lease(k, a):
    warm(f"{k}/f")
    with stopped(MOUNT):
        os.unlink(f"{a}/f")
        observer = Background(exists, f"{k}/f")
        wait_until(observer.waits_or_ended)
    assert observer.result() is False


@scene
def a_remount_takes_the_timeouts_back(k, a):
    warm(f"{k}/f")
    write(f"{K}/.ctrl/mount/options", "cache=none")
    os.unlink(f"{a}/f")
    assert look(f"{k}/f") == "ENOENT"
    write(f"{K}/.ctrl/mount/options", "cache=kernel")


@scene
def the_barrier_waits_for_the_directory_and_ends_with_the_mount(k, a):
    """It must be the last scene. The kernel does not document that the name "/" takes the lock."""
    command = read(f"/proc/{MOUNT}/cmdline")[:-1].replace("\0", " ")
    helper, = {*map(int, subprocess.check_output(["pgrep", "-xf", "--", command]).split())} - {MOUNT}
    directory = os.open(k, os.O_PATH)
    warm(f"{k}/d")
    with stopped(helper):
        change = Background(os.chmod, f"{a}/d", 0o700)
        wait_until(lambda: "op=invalidate" in read(f"{K}/.ctrl/mount/inflight"))
        os.kill(MOUNT, signal.SIGSTOP)
        wait_until(lambda: "\nState:\tT" in read(f"/proc/{MOUNT}/status"))
        holder = Background(lambda: os.mkdir("new", dir_fd=directory))
        wait_until(holder.waits_or_ended)
    try:
        wait_until(lambda: "D" in subprocess.check_output(["ps", "-L", "-o", "s=", "-p", str(helper)], text=True))
    finally:
        os.kill(MOUNT, signal.SIGKILL)
    assert holder.result() in ("ENOTCONN", "ECONNABORTED") and change.result() is None
    assert look(f"{k}/d") in ("ENOTCONN", "ECONNABORTED")


def play(function):
    name = function.__name__
    os.makedirs(f"{A}/{name}/d")
    write(f"{A}/{name}/f", "old")
    function(f"{K}/{name}", f"{A}/{name}")


failed = 0
for function in scenes:
    name = function.__name__
    if sys.argv[5:] and name not in sys.argv[5:]:
        continue
    try:
        play(function)
    except Exception:
        failed += 1
        print(f"FAIL: {name}: {traceback.format_exc()}", flush=True)
os._exit(failed != 0)

"""The cases of upgrade.sh: what programs hold on the mount `a` survives its upgrade. cases.py runs them."""
import fcntl, mmap, select, signal, subprocess

MIB = 1 << 20
RGKVFS = os.environ["RGKVFS"]
KEEPS_PAGES = os.environ.get("OPTIONS") == "cache=1"


def upgrader():
    """Returns a function that upgrades `a`. Its process begins now, so that it inherits no open file."""
    def steps():
        while True:
            yield
            for _ in range(3):  # A disk that stalls for 2 s is a fair reason to refuse.
                done = subprocess.run([RGKVFS, "upgrade", top_a], capture_output=True, text=True)
                if "a call still waits" not in done.stderr: break
            assert done.returncode == 0 and "upgraded from" in done.stdout, done
    return Process(steps).step


def waits(op):
    return f"op={op} ".encode() in read(f"{top_a}/.ctrl/mount/inflight")


def in_child(function):
    """Returns the child's id, and a function that waits for its exit status."""
    pid = os.fork()
    if not pid:
        try: os._exit(function() or 0)
        except BaseException: traceback.print_exc()
        os._exit(99)
    return pid, lambda: os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def try_flock(path):
    with open(path) as f: return outcome(fcntl.flock, f, fcntl.LOCK_EX | fcntl.LOCK_NB)


def try_range(path, start):
    def attempt():
        return outcome(fcntl.lockf, os.open(path, os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, start) == "EAGAIN"
    return "EAGAIN" if in_child(attempt)[1]() else None


@case
def unsent_writes_reach_the_store_at_close(a, b):
    upgrade = upgrader()
    put(f"{a}/old", b"old")
    files = [os.open(f"{a}/{name}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o640) for name in ("old", "new")]
    for fd in files: os.write(fd, b"1" * 65536)
    number = os.fstat(files[1]).st_ino
    os.fchmod(files[1], 0o600)
    upgrade()
    for fd in files:
        equal(os.fstat(fd).st_size, 65536)
        os.write(fd, b"2" * 65536)
        os.close(fd)
    for name in "old", "new": equal(read(f"{b}/{name}"), b"1" * 65536 + b"2" * 65536)
    equal((os.stat(f"{b}/new").st_ino, os.stat(f"{b}/new").st_mode & 0o777), (number, 0o600))


@case
def an_upgrade_does_not_publish_a_truncation(a, b):
    upgrade = upgrader()
    put(f"{a}/f", b"old")
    fd = os.open(f"{a}/f", os.O_WRONLY | os.O_TRUNC)
    upgrade()
    equal(read(f"{b}/f"), b"old")
    os.close(fd)
    wait_until(20, lambda: read(f"{b}/f") == b"", "the truncation is stored")


@case
def an_idle_file_is_still_committed(a, b):
    upgrade = upgrader()
    fd = os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT)
    os.write(fd, b"x" * 65536)
    upgrade()
    wait_until(20, lambda: outcome(read, f"{b}/f") == b"x" * 65536, "the writes are stored")


@case
def a_large_file_continues_its_upload(a, b):
    upgrade = upgrader()
    value = os.urandom(9 * MIB)
    with open(f"{a}/f", "wb", 0) as f:
        for start in range(0, len(value), 3 * MIB):
            f.write(value[start:start + 3 * MIB])
            upgrade()
    assert read(f"{b}/f") == value


@case
def an_unlinked_file_keeps_its_contents(a, b):
    upgrade = upgrader()
    put(f"{a}/f", b"stored")
    fd = os.open(f"{a}/f", os.O_RDWR)
    os.unlink(f"{a}/f")
    os.pwrite(fd, b" and more", 6)
    upgrade()
    os.pwrite(fd, b"!", 15)
    equal((os.pread(fd, 99, 0), os.fstat(fd).st_nlink), (b"stored and more!", 0))
    os.close(fd)
    equal(os.listdir(b), [])


@case
def a_reader_stays_in_its_version(a, b):
    if KEEPS_PAGES: return
    upgrade = upgrader()
    for name, size in ("small", 1000), ("large", 2 * MIB):
        put(f"{b}/{name}", b"o" * size)
        old = open(f"{a}/{name}", "rb", 0)
        equal(old.read(10), b"o" * 10)
        put(f"{b}/{name}", b"n" * (size + 1))
        def reads_new():  # An open by this process would move `old` to the new value.
            with open(f"{a}/{name}", "rb", 0) as new:
                yield
                assert new.readall() == b"n" * (size + 1)
        other = Process(reads_new)
        upgrade()
        assert old.readall() == b"o" * (size - 10)
        other.step()


@case
def a_replaced_version_stays_by_a_pin_or_a_local_copy(a, b):
    if KEEPS_PAGES: return
    upgrade = upgrader()
    def copies():
        fds = f"/proc/{os.environ['MOUNT_PID']}/fd"
        return sum(outcome(lambda: os.stat(f"{fds}/{n}").st_size) == 2 * MIB + 7 for n in os.listdir(fds))
    def pins():
        lines = read(f"{top_b}/.ctrl/metrics").splitlines()
        return sum(int(line.split()[-1]) for line in lines if line.startswith(b"rgkv_node_requests") and b'"pin"' in line)
    before = pins()
    put(f"{b}/f", b"o" * (2 * MIB + 7))
    old = open(f"{a}/f", "rb", 0)
    old.read(7)
    replace(f"{b}/f", b"new")
    upgrade()
    wait_until(30, lambda: copies() or pins() > before, "the version is pinned or copied")
    copied = copies()
    upgrade()
    equal(copies(), copied)
    assert old.readall() == b"o" * 2 * MIB
    old.close()
    wait_until(20, lambda: not copies(), "the copy is closed")


@case
def working_directories_and_links_stay(a, b):
    upgrade = upgrader()
    os.makedirs(f"{a}/x/y")
    put(f"{a}/x/y/f", b"f")
    os.link(f"{a}/x/y/f", f"{a}/link")
    os.chdir(f"{a}/x/y")
    before = [os.stat(path) for path in (".", "f", top_a)]
    upgrade()
    equal([os.stat(path) for path in (".", "f", top_a)], before)
    equal(os.getcwd(), f"{a}/x/y")
    os.rename(f"{a}/x", f"{a}/z")
    os.unlink("f")
    put("g", b"g")
    equal((os.listdir(f"{b}/z/y"), read(f"{a}/link")), (["g"], b"f"))


@case
def a_listing_with_removals_skips_no_name(a, b):
    upgrade = upgrader()
    names = [f"{n:03}" + "x" * 240 for n in range(300)]  # These take several replies of the kernel.
    put(f"{a}/{names[0]}")
    for name in names[1:]: os.link(f"{a}/{names[0]}", f"{a}/{name}")
    seen = []
    for entry in os.scandir(a):
        seen.append(entry.name)
        if len(seen) % 2: os.unlink(entry.path)
        if len(seen) % 100 == 1: upgrade()
    equal(seen, names)
    equal(os.listdir(b), names[1::2])


@case
def held_locks_still_exclude_both_mounts(a, b):
    upgrade = upgrader()
    put(f"{a}/flock"), put(f"{a}/range")
    whole, part = open(f"{a}/flock"), open(f"{a}/range", "r+")
    fcntl.flock(whole, fcntl.LOCK_EX)
    fcntl.lockf(part, fcntl.LOCK_EX, 10, 0)
    upgrade()
    for top in a, b:
        equal([try_flock(f"{top}/flock"), try_range(f"{top}/range", 5)], ["EAGAIN", "EAGAIN"])
        if top == a or not KEEPS_PAGES:  # A file that may be mapped is locked by one mount at a time.
            wait_until(20, lambda: try_range(f"{top}/range", 20) is None, "another range is free")
    assert os.getxattr(whole.fileno(), "system.rgkvfs.lock").startswith(b"leased")
    put(f"{a}/fenced", b"x")
    whole.close(), part.close()
    wait_until(20, lambda: [try_flock(f"{b}/flock"), try_range(f"{b}/range", 5)] == [None, None], "the locks are free")


@case
def awaited_locks_are_granted_later(a, b):
    upgrade = upgrader()
    pairs = []
    for holder_top in a, b:
        for lock in fcntl.flock, fcntl.lockf:
            name = f"f{len(pairs)}"
            def holder():
                with open(f"{holder_top}/{name}", "r+") as f:
                    lock(f, fcntl.LOCK_EX)
                    yield
                    put(f"{holder_top}/{name}.result", b"written")
            def waiter():
                lock(os.open(f"{a}/{name}", os.O_RDWR), fcntl.LOCK_EX)
                return read(f"{a}/{name}.result") != b"written"
            put(f"{a}/{name}"), put(f"{a}/{name}.result")
            pairs.append((Process(holder), in_child(waiter)[1]))
    def all_wait(): return read(f"{top_a}/.ctrl/mount/inflight").count(b"op=lock ") == len(pairs)
    wait_until(20, all_wait, "the calls wait")
    upgrade(), upgrade()
    wait_until(20, all_wait, "the calls still wait")
    for held, status in pairs:
        held.step()
        equal(status(), 0)


def sent(fd):
    with open(os.memfd_create("copy"), "rb", 0) as out:
        while os.sendfile(out.fileno(), fd, out.tell(), MIB): pass
        return os.pread(out.fileno(), MIB, 0)


@case
def open_files_follow_later_locks(a, b):
    upgrade, names = upgrader(), ("lock", "read", "sent", "mapped", "unused")
    for name in names: put(f"{b}/{name}", b"old")
    lock, was_read, was_sent, mapped, unused = (os.open(f"{a}/{name}", os.O_RDONLY) for name in names)
    pages = mmap.mmap(mapped, 0, mmap.MAP_PRIVATE, mmap.PROT_READ)
    equal((os.read(was_read, 1), sent(was_sent), pages[:]), (b"o", b"old", b"old"))
    upgrade()
    with open(f"{b}/lock") as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        for name in names: put(f"{b}/{name}", b"newer")
    fcntl.flock(lock, fcntl.LOCK_SH)
    equal((os.read(was_read, 9), sent(was_sent), pages[:], sent(unused)), (b"ewer", b"newer", b"new", b"newer"))


@case
def open_files_follow_a_lock_that_the_mount_had_before(a, b):
    upgrade = upgrader()
    put(f"{b}/lock"), put(f"{b}/f", b"old")
    def other_holder():
        os.setsid()
        yield
        fcntl.flock(os.open(f"{a}/lock", os.O_RDONLY), fcntl.LOCK_SH)
        yield
    other, fd = Process(other_holder), os.open(f"{a}/f", os.O_RDONLY)
    put(f"{b}/f", b"newer"), other.step(), upgrade()
    fcntl.flock(os.open(f"{a}/lock", os.O_RDONLY), fcntl.LOCK_SH)
    equal(sent(fd), b"newer")


@case
def a_waiting_call_can_be_stopped_and_killed(a, b):
    upgrade = upgrader()
    put(f"{a}/f")
    held = open(f"{a}/f")
    fcntl.flock(held, fcntl.LOCK_EX)
    pid, status = in_child(lambda: fcntl.flock(os.open(f"{a}/f", os.O_RDONLY), fcntl.LOCK_EX))
    wait_until(20, lambda: waits("lock"), "the call waits")
    upgrade()
    os.kill(pid, signal.SIGSTOP)
    wait_until(20, lambda: b") T " in read(f"/proc/{pid}/stat"), "the program stops")
    upgrade()
    os.kill(pid, signal.SIGCONT)
    wait_until(20, lambda: waits("lock"), "the call waits again")
    upgrade()
    os.kill(pid, signal.SIGKILL)
    equal(status(), -signal.SIGKILL)


@case
def a_shared_mapping_is_written_back(a, b):
    upgrade = upgrader()
    put(f"{a}/f", b"." * 16384)
    fd = os.open(f"{a}/f", os.O_RDWR)
    pages = outcome(mmap.mmap, fd, 0)
    if pages == "ENODEV": return print("not tried: this kernel has no shared mappings with direct I/O")
    fcntl.flock(fd, fcntl.LOCK_EX)
    pages[0:5] = b"first"
    upgrade()
    pages[12288:12292] = b"last"
    fcntl.flock(fd, fcntl.LOCK_UN)
    with open(f"{b}/f", "rb") as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        equal(other.read().replace(b".", b""), b"firstlast")


@case
def control_files_stay_open(a, b):
    upgrade = upgrader()
    control = f"{top_a}/.ctrl"
    outcome(os.open, f"{control}/help", os.O_WRONLY)
    errors, text, names = read(f"{control}/error"), read(f"{control}/help"), os.listdir(control)
    assert errors
    half_read, listing = open(f"{control}/help", "rb", 0), os.scandir(control)
    start = half_read.read(100)
    polled, poller = os.open(f"{control}/events", os.O_RDONLY), select.epoll()
    poller.register(polled, select.EPOLLIN)
    pid, status = in_child(lambda: not any(b"config" in line for line in open(f"{control}/events", "rb")))
    wait_until(20, lambda: waits("ctrl-read"), "the read waits")
    upgrade()
    equal((start + half_read.readall(), [e.name for e in listing], read(f"{control}/error")), (text, names, errors))
    poller.poll(0)  # The kernel polls again, and then needs a new wakeup.
    with open(f"{top_b}/.ctrl/move", "w") as f: f.write("0 101\n")
    equal(poller.poll(20 * TIME_FACTOR), [(polled, select.EPOLLIN)])
    equal(status(), 0)


@case
def a_snapshot_stays_open(a, b):
    upgrade = upgrader()
    names = [f"{n:03}" + "x" * 240 for n in range(200)]
    put(f"{a}/{names[0]}", b"before")
    for name in names[1:]: os.link(f"{a}/{names[0]}", f"{a}/{name}")
    case = os.path.basename(a)
    os.mkdir(f"{top_a}/.snapshots/{case}")
    put(f"{a}/{names[0]}", b"after")
    os.chdir(f"{top_a}/.snapshots/{case}/{case}")
    f, listing, number = open(names[0], "rb", 0), os.scandir("."), os.stat(".").st_ino
    first = next(listing).name
    upgrade()
    equal(([first] + [e.name for e in listing], os.stat(".").st_ino), (names, number))
    equal((f.readall(), read(names[-1])), (b"before", b"before"))


@case
def a_half_written_transaction_continues(a, b):
    upgrade, d = upgrader(), os.path.basename(a)
    os.umask(0o077)
    half, failed = (os.open(f"{top_a}/.ctrl/txn", os.O_RDWR) for _ in range(2))
    equal(outcome(os.write, failed, b"wrong\n"), "EINVAL")
    for piece in f"if {d}/f absent\nput {d}", "/f 6\nval", f"ue\ncommit\nif {d}/f absent\n":
        equal(os.listdir(b), [])
        os.write(half, piece.encode())
        upgrade()
    equal((read(f"{b}/f"), os.stat(f"{b}/f").st_mode & 0o777), (b"value\n", 0o600))
    equal([outcome(os.write, fd, f"rm {d}/f\ncommit\n".encode()) for fd in (half, failed)], ["ECANCELED", "EINVAL"])
    assert os.read(half, 999).startswith(b"ECANCELED line 5: ")


@case
def no_read_is_stale_afterwards(a, b):
    if KEEPS_PAGES: return
    upgrade = upgrader()
    for n in range(1, 3):
        put(f"{b}/f{n}", b"old")
        for _ in range(50): os.stat(f"{a}/f{n}"), read(f"{a}/f{n}")
        upgrade()
        put(f"{b}/f{n}", b"longer")
        equal((os.stat(f"{a}/f{n}").st_size, read(f"{a}/f{n}")), (6, b"longer"))


@case
def a_watch_has_each_line_once(a, b):
    upgrade = upgrader()
    path, names = f"{top_a}/.ctrl/watch/{os.path.basename(a)}", [f"{n:0200}" for n in range(40)]
    paused, waiting, polled = (os.open(path, os.O_RDONLY) for _ in range(3))

    def lines_of(fd, count, text=b""):
        while text.count(b"\n") < count:
            assert select.select([fd], [], [], 30 * TIME_FACTOR)[0], "no line comes"
            text += os.read(fd, 1 << 16)
        return [(line.split()[0], line.split("/")[-1]) for line in text.decode().splitlines()]

    for name in names: os.mkdir(f"{b}/{name}")
    for fd in waiting, polled: equal(len(lines_of(fd, len(names))), len(names))
    begun = os.read(paused, 3)
    reader = in_child(lambda: equal(lines_of(waiting, 1, os.read(waiting, 100)), [("mkdir", "last")]))[1]
    poller = in_child(lambda: equal(lines_of(polled, 1), [("mkdir", "last")]))[1]
    wait_until(10, lambda: waits("watch-read"), "the read waits")
    upgrade()
    os.mkdir(f"{b}/last")
    equal((reader(), poller()), (0, 0))
    equal(lines_of(paused, len(names) + 1, begun), [("mkdir", name) for name in names + ["last"]])
    os.close(os.open(path, os.O_RDONLY))

"""File locks: `random LOCAL MOUNT STEPS` asks both file systems the same and compares; `stories MOUNT NODE`: NODE is the process of the only node."""
import errno, fcntl, os, random, signal, struct, sys, threading, time

F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW = 36, 37, 38
RD, WR, UN = fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK

def outcome(call):
    try:
        return call()
    except OSError as e:
        return errno.errorcode[e.errno]

def ranged(fd, command, kind, start=0, length=0):
    """fcntl(2) with a struct flock; what F_GETLK found as (type, start, length, pid)."""
    answer = fcntl.fcntl(fd, command, struct.pack("hhqqi4x", kind, os.SEEK_SET, start, length, 0))
    found = struct.unpack("hhqqi4x", answer)
    if command in (fcntl.F_GETLK, F_OFD_GETLK):
        return found[0] if found[0] == UN else (found[0],) + found[2:]

# ---- at random ----

class Worker:
    """A process with some open files of each file system; does one thing at a time on both."""
    def __init__(self, paths):
        self.ask, theirs = os.pipe()
        mine, self.tell = os.pipe()
        self.pid = os.fork()
        if not self.pid:
            try:
                os.close(self.tell) # the worker ends with the test
                self.serve(paths, mine, theirs)
            finally:
                os._exit(1)
        os.close(mine)
        os.close(theirs)

    def serve(self, paths, mine, theirs):
        flags = (os.O_RDWR, os.O_RDWR, os.O_RDONLY)
        files = [[os.open(p, f) for f in flags] for p in paths]
        while True:
            what, fd, *rest = eval(os.read(mine, 4096))
            got = []
            for n, fds in enumerate(files):
                if what == "open":
                    os.close(fds[fd])
                    fds[fd] = os.open(paths[n], flags[fd])
                    got.append(None)
                elif what == "flock":
                    got.append(outcome(lambda: fcntl.flock(fds[fd], *rest)))
                else:
                    got.append(outcome(lambda: ranged(fds[fd], *rest)))
            os.write(theirs, repr(got).encode())

    def do(self, *what):
        os.write(self.tell, repr(what).encode())
        return eval(os.read(self.ask, 4096))

def any_step(r):
    fd = r.randrange(3)
    n = r.randrange(20)
    if n == 0:
        return "open", fd
    if n < 5:
        return "flock", fd, r.choice((fcntl.LOCK_SH, fcntl.LOCK_EX, fcntl.LOCK_UN)) | fcntl.LOCK_NB
    command = r.choice((fcntl.F_SETLK, fcntl.F_SETLK, fcntl.F_GETLK, F_OFD_SETLK, F_OFD_GETLK))
    kinds = (RD, WR) if command == fcntl.F_GETLK else (RD, WR, UN)
    return "fcntl", fd, command, r.choice(kinds), r.randrange(12), r.randrange(8)

def also_conflicts(local, step, found):
    """F_GETLK may name any conflicting lock. True if the local file has this one, and it conflicts with the request."""
    _, _, _, wanted, start, length = step
    kind, first, count, *pid = found
    last = first + count - 1 if count else "EOF"
    overlaps = (not length or first < start + length) and (not count or start < first + count)
    for line in open("/proc/locks"):
        _, _, _, type_, owner, file, *range_ = line.split()
        if file.endswith(f":{os.stat(local).st_ino}") and range_ == [str(first), str(last)]:
            if type_ == ("WRITE" if kind == WR else "READ") and (owner == "-1" or pid in ([], [int(owner)])):
                return overlaps and (wanted == UN or WR in (kind, wanted))
    return False

def at_random(local, mount, steps):
    paths = [d + "/locked" for d in (local, mount)]
    for p in paths:
        open(p, "w").write("x" * 20)
    r = random.Random(steps)
    workers = [Worker(paths) for _ in range(3)]
    outcomes = set()
    for i in range(steps):
        w, step = r.randrange(3), any_step(r)
        want, is_ = workers[w].do(*step)
        outcomes.add(str(want)[:6])
        if -1 in (isinstance(want, tuple) and want[3], isinstance(is_, tuple) and is_[3]):
            want, is_ = want[:3], is_[:3] # where OFD locks are concerned FUSE names another process, or none
        if want != is_ and isinstance(want, tuple) and isinstance(is_, tuple) and also_conflicts(paths[0], step, is_):
            continue
        assert want == is_, f"step {i}: process {workers[w].pid} {step}: {is_} on the mount, {want} on {local}"
    assert "EAGAIN" in outcomes
    for w in workers:
        os.kill(w.pid, signal.SIGKILL)
        os.waitpid(w.pid, 0)
    for command in (fcntl.F_SETLK, F_OFD_SETLK):
        fd = os.open(paths[1], os.O_RDWR)
        ranged(fd, command, WR)
        os.close(fd)

# ---- stories ----

def child(todo):
    """Runs it in a process of its own; its end is 0 if nothing was raised."""
    pid = os.fork()
    if not pid:
        try:
            todo()
            os._exit(0)
        finally:
            os._exit(1)
    return pid

def ended_well(pid): return os.waitpid(pid, 0)[1] == 0

def until(condition):
    for _ in range(2000):
        if condition(): return
        time.sleep(0.005)
    raise SystemExit("that did not happen in 10 s")

def is_waiting(pid):
    """True if the process sleeps in flock(2) or in F_SETLKW. F_SETLK sleeps, too, until the mount has answered."""
    call = open(f"/proc/{pid}/syscall").read().split()
    return call[0] == "73" or call[0] == "72" and int(call[2], 16) == fcntl.F_SETLKW

def waits(pid): until(lambda: is_waiting(pid))

def other(path, todo):
    """What another process is told."""
    def ask():
        fd = os.open(path, os.O_RDWR)
        assert outcome(lambda: todo(fd)) is None
    return ended_well(child(ask))

def free(path, lock): return other(path, lambda fd: lock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB) and None)

def a_waiter_holds_up_nobody_and_goes_on(path, lock):
    mine = os.open(path, os.O_RDWR)
    lock(mine, fcntl.LOCK_EX)
    waiter = child(lambda: lock(os.open(path, os.O_RDWR), fcntl.LOCK_EX))
    waits(waiter)
    os.write(mine, b"written meanwhile")
    assert os.pread(mine, 17, 0) == b"written meanwhile" and os.stat(path).st_size == 20
    assert is_waiting(waiter)
    lock(mine, fcntl.LOCK_UN)
    assert ended_well(waiter)
    assert free(path, lock)
    os.close(mine)

def signals_end_a_wait(path, lock):
    mine = os.open(path, os.O_RDWR)
    lock(mine, fcntl.LOCK_EX)
    class Rang(Exception): pass
    def ring(*_): raise Rang
    def interrupted():
        signal.signal(signal.SIGUSR1, ring)
        try:
            lock(os.open(path, os.O_RDWR), fcntl.LOCK_EX)
        except Rang:
            return
        raise SystemExit(1)
    def restarted():
        signal.signal(signal.SIGUSR1, lambda *_: None)
        signal.siginterrupt(signal.SIGUSR1, False)
        lock(os.open(path, os.O_RDWR), fcntl.LOCK_EX)
    one, two, three = child(interrupted), child(restarted), child(restarted)
    for pid in one, two, three: waits(pid)
    os.kill(one, signal.SIGUSR1)
    assert ended_well(one)
    os.kill(two, signal.SIGUSR1)
    os.kill(three, signal.SIGKILL)
    assert os.waitpid(three, 0)[1] == signal.SIGKILL
    time.sleep(0.1)
    assert os.waitpid(two, os.WNOHANG) == (0, 0)
    lock(mine, fcntl.LOCK_UN)
    assert ended_well(two)
    assert free(path, lock)
    os.close(mine)

def a_cycle_is_told(path, _):
    def holds_the_second():
        fd = os.open(path, os.O_RDWR)
        ranged(fd, fcntl.F_SETLK, WR, 1, 1)
        ranged(fd, fcntl.F_SETLKW, WR, 0, 1)
    mine = os.open(path, os.O_RDWR)
    ranged(mine, fcntl.F_SETLK, WR, 0, 1)
    second = child(holds_the_second)
    waits(second)
    assert ranged(mine, fcntl.F_GETLK, WR) == (WR, 1, 1, second)
    assert outcome(lambda: ranged(mine, fcntl.F_SETLKW, WR, 1, 1)) == errno.errorcode[errno.EDEADLK]
    os.close(mine)
    assert ended_well(second)

def a_child_inherits_flock_and_no_fcntl(path, _):
    fd = os.open(path, os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.lockf(fd, fcntl.LOCK_EX)
    def inherits():
        assert outcome(lambda: fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)) == "EAGAIN"
        os.close(fd)
    assert ended_well(child(inherits))
    assert not free(path, fcntl.flock) and not free(path, fcntl.lockf)
    heir = child(signal.pause)
    os.close(fd)
    assert free(path, fcntl.lockf) and not free(path, fcntl.flock)
    os.kill(heir, signal.SIGKILL)
    os.waitpid(heir, 0)
    until(lambda: free(path, fcntl.flock)) # the kernel does not wait for releases

def a_lock_is_the_files_not_the_names(path, lock):
    fd = os.open(path, os.O_RDWR)
    lock(fd, fcntl.LOCK_EX)
    open(path, "w").write("a new value") if lock == fcntl.flock else os.truncate(path, 3)
    assert not free(path, lock)
    os.rename(path, path + "2")
    assert not free(path + "2", lock)
    open(path, "w").close()
    assert free(path, lock)
    os.rename(path, path + "2")
    assert free(path + "2", lock)
    os.rename(path + "2", path)
    os.close(fd)

def a_reader_of_an_older_version_locks_the_same_file(path, lock):
    old = os.open(path, os.O_RDONLY)
    assert os.read(old, 5) == b"-----"
    assert ended_well(child(lambda: open(path, "w").write("new")))
    assert open(path).read() == "new"
    lock(old, fcntl.LOCK_SH)
    assert not free(path, lock)
    lock(old, fcntl.LOCK_UN)
    assert free(path, lock)
    os.close(old)

def what_was_written_under_a_lock_is_read_under_the_next(path, lock):
    for i in range(20):
        value = b"%d" % i * 5000
        reader = os.open(path, os.O_RDONLY)
        writer = open(path, "wb")
        lock(writer, fcntl.LOCK_EX)
        def reads():
            os.close(writer.fileno())
            lock(reader, fcntl.LOCK_SH)
            assert os.read(reader, 20000) == value
        pid = child(reads)
        waits(pid)
        writer.write(value)
        writer.close()
        assert ended_well(pid), i
        os.close(reader)

def a_close_lets_go_when_its_value_is_there(path, lock):
    writer = open(path, "wb", buffering=0)
    lock(writer, fcntl.LOCK_EX)
    reader = os.open(path, os.O_RDONLY)
    def reads():
        os.close(writer.fileno())
        lock(reader, fcntl.LOCK_SH)
    pid = child(reads)
    waits(pid)
    writer.write(b"-" * 8192) # blocks are sent by the close
    node = int(sys.argv[3])
    os.kill(node, signal.SIGSTOP)
    try:
        closer = threading.Thread(target=writer.close)
        closer.start()
        time.sleep(0.2)
        assert os.waitpid(pid, os.WNOHANG) == (0, 0) and closer.is_alive()
    finally:
        os.kill(node, signal.SIGCONT)
    closer.join()
    assert ended_well(pid)
    os.close(reader)

if sys.argv[1] == "random":
    at_random(sys.argv[2], sys.argv[3], int(sys.argv[4]))
else:
    for story in (a_waiter_holds_up_nobody_and_goes_on, signals_end_a_wait, a_cycle_is_told, a_child_inherits_flock_and_no_fcntl,
                  a_lock_is_the_files_not_the_names, a_reader_of_an_older_version_locks_the_same_file,
                  what_was_written_under_a_lock_is_read_under_the_next, a_close_lets_go_when_its_value_is_there):
        for lock in fcntl.flock, fcntl.lockf:
            path = f"{sys.argv[2]}/{story.__name__}"
            open(path, "w").write("-" * 20)
            story(path, lock)

"""The measurements of locks.sh:  locks.py WORK ETCD_LEADER

WORK has the mounts `a` and `b` of this build, and `old` of release 0.8.0. Each line has a figure and its target.
ONLY=handovers selects one of the parts in the last lines."""
import contextlib, errno, fcntl, fnmatch, itertools, mmap, multiprocessing, os, signal, sqlite3, statistics, struct
import sys, time
from etcd_client import Connection, field
from figures import ROUNDS, SECONDS, median_ratio, missed, rate, report, stat_of, take_turns

WORK, ETCD = sys.argv[1:]
A, B, OLD = (f"{WORK}/{name}" for name in ("a", "b", "old"))
SIZES = 1, 1000, 60000
LOCKS_MAX = 65536
FILES_PER_PROCESS = 1000  # The usual limit is 1,024 descriptors.
GROWTH_MAX = 1.5  # Of a cost that does not grow; the rest is noise and processor caches.


def create(path):
    return os.open(path, os.O_RDWR | os.O_CREAT)


def lock_byte(fd, position):
    fcntl.lockf(fd, fcntl.LOCK_EX, 1, position)


def lock_and_unlock(fd, position):
    lock_byte(fd, position)
    fcntl.lockf(fd, fcntl.LOCK_UN, 1, position)


# ---- SQLite on one mount ----

def commit_rate(mount, mode):
    path = f"{mount}/bench/{mode}{time.monotonic_ns()}"
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
        db.executescript(f"pragma journal_mode = {mode}; create table t (pad)")
        result, inserts = rate(lambda: db.execute("insert into t values (randomblob(100))")), db.total_changes
    with contextlib.closing(sqlite3.connect(path)) as db:
        assert db.execute("select count(*) from t where length(pad) = 100").fetchone() == (inserts,), "rows are missing"
    return result


def sqlite():
    for mode in "delete", "wal":
        new, old = take_turns(lambda: commit_rate(A, mode), lambda: commit_rate(OLD, mode))
        percent = 100 * median_ratio(new, old)
        report(f"SQLite, journal_mode={mode}: {statistics.median(new):.0f} commits/s, in 0.8.0 "
               f"{statistics.median(old):.0f}: {percent:.0f} %", "95 %", percent >= 95)


# ---- a lock that no other mount wants ----

def uncontended():
    """Renewals and health probes are requests too, but their number follows the time and not the locks."""
    fd, pairs = create(f"{A}/bench/alone"), 10000
    lock_and_unlock(fd, 0)
    before, start = stat_of(A, "client_submitted"), time.monotonic()
    for i in range(pairs): lock_and_unlock(fd, i)
    took, requests = time.monotonic() - start, stat_of(A, "client_submitted") - before
    os.close(fd)
    report(f"{pairs} locks and unlocks: {requests} requests in {took:.1f} s", "only the periodic ones",
           requests <= 5 + 10 * took)


# ---- two clients take turns ----

@contextlib.contextmanager
def mount_lock(mount):
    fd = create(f"{mount}/bench/turns")
    yield lambda: fcntl.flock(fd, fcntl.LOCK_EX), lambda: fcntl.flock(fd, fcntl.LOCK_UN)


@contextlib.contextmanager
def etcd_lock(_):
    """etcd's own lock service at its leader, with one lease."""
    lease = time.monotonic_ns()
    Connection(ETCD, "Lease/LeaseGrant").call(field(1, 600) + field(2, lease))
    lock, unlock = (Connection(ETCD, f"Lock/{method}", "v3lockpb") for method in ("Lock", "Unlock"))
    key = b"turns/%x" % lease

    def acquire(): assert lock.call(field(1, b"turns") + field(2, lease)).endswith(key)

    yield acquire, lambda: unlock.call(field(1, key))


def contend(connect, argument, me, shared, barrier):
    with connect(argument) as (acquire, release):
        def turn():
            acquire()
            holder, changes = struct.unpack_from("qq", shared)
            struct.pack_into("qq", shared, 0, me, changes + (holder not in (0, me)))
            release()

        barrier.wait(60)
        rate(turn)


def handover_rate(connect):
    """Only changes of the holder count: a mount that locks again before the other asks has passed nothing on."""
    shared, barrier = mmap.mmap(-1, 16), multiprocessing.Barrier(2)
    clients = [multiprocessing.Process(target=contend, args=(connect, mount, me, shared, barrier))
               for me, mount in ((1, A), (2, B))]
    for client in clients: client.start()
    for client in clients: client.join()
    assert not any(client.exitcode for client in clients), "a client failed"
    return struct.unpack_from("qq", shared)[1] / SECONDS


def handovers():
    ours, etcd = take_turns(lambda: handover_rate(mount_lock), lambda: handover_rate(etcd_lock))
    ratio = median_ratio(ours, etcd)
    report(f"hand-overs: {statistics.median(ours):.0f}/s, etcd {statistics.median(etcd):.0f}/s: {ratio:.1f} times",
           "3 times", ratio >= 3)


# ---- the cost of a lock among many ----

def cost_us(action):
    """The median cost, and its ratio to a lock on the idle old mount, which shows the machine's speed at that time."""
    fd = create(f"{OLD}/bench/reference")
    rates, references = take_turns(lambda: rate(action, SECONDS / 20),
                                   lambda: rate(lambda: lock_and_unlock(fd, 0), SECONDS / 20))
    os.close(fd)
    return 1e6 / statistics.median(rates), median_ratio(references, rates)


def among_many(where, path, add_locks):
    """With a second mount, each lock has to recall its byte from the other mount."""
    here, there = create(f"{A}/{path}"), create(f"{B}/{path}")
    turns = itertools.cycle((there, here))
    alone, shared = [], []
    for held, size in zip((0, *SIZES), SIZES):
        free = add_locks(here, held, size)
        alone.append(cost_us(lambda: lock_and_unlock(here, free)))
        shared.append(cost_us(lambda: lock_and_unlock(next(turns), free)))
    for fd in here, there: os.close(fd)
    for what, costs in (where, alone), (f"{where}, in turns with a second mount", shared):
        figures = ", ".join(f"{cost:.0f} µs among {size}" for size, (cost, _) in zip(SIZES, costs))
        growth = max(relative for _, relative in costs) / costs[0][1]
        report(f"lock and unlock, {what}: {figures}; growth {growth:.2f}", "none", growth <= GROWTH_MAX)


def in_one_file():
    def add_locks(fd, held, size):
        for n in range(held, size): lock_byte(fd, 4 * n)
        return 4 * (size // 2) + 2

    among_many("in one file", "bench/ranges", add_locks)


def hold_files(first, end, ready):
    os.mkdir(f"{A}/bench/{first}")
    for n in range(first, end): lock_byte(create(f"{A}/bench/{first}/{n}"), 0)
    ready.release()
    signal.pause()


def in_many_files():
    ready = multiprocessing.Semaphore(0)

    def add_locks(_, held, size):
        starts = range(held, size, FILES_PER_PROCESS)
        for first in starts:
            end = min(first + FILES_PER_PROCESS, size)
            multiprocessing.Process(target=hold_files, args=(first, end, ready), daemon=True).start()
        for _ in starts: assert ready.acquire(timeout=240), "a holder failed"
        return 0

    among_many("each in its own file", "bench/probe", add_locks)


def beyond_the_limit():
    fd = create(f"{A}/bench/limit")

    def refused(position):
        try: lock_byte(fd, position)
        except OSError as e:
            if e.errno != errno.ENOLCK: raise
            return True
        return False

    held = next(n for n in range(LOCKS_MAX + 1) if refused(2 * n))
    cost, _ = cost_us(lambda: refused(2 * held))
    os.close(fd)
    report(f"ENOLCK after {held} locks, in {cost:.0f} µs", f"at once, near {LOCKS_MAX}",
           held >= LOCKS_MAX - 2 and cost < 1000)


for mount in A, OLD: os.mkdir(f"{mount}/bench")
for part in sqlite, uncontended, handovers, beyond_the_limit, in_one_file, in_many_files:
    if fnmatch.fnmatch(part.__name__, os.environ.get("ONLY", "*")): part()
sys.exit(bool(missed))

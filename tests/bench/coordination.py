"""The measurements of coordination.sh:  coordination.py WORK ETCD_LEADER FUNCTION ARGUMENT…

WORK has the mounts `a` and `b`. Programs write on `a`, and watch on `b`."""
import contextlib, ctypes, itertools, multiprocessing.pool, os, resource, statistics, sys, threading, time
import etcd_client
from checked import expect_file, write_whole
from figures import SECONDS, median_ratio, missed, rate, report, take_turns

os.chdir(sys.argv[1])
ETCD = sys.argv[2]
VALUE = b"v" * 256
IN_MODIFY = 2
WRITERS = 4
SLICES = 4


def write(path, value=VALUE):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    write_whole(fd, value)
    os.close(fd)


@contextlib.contextmanager
def beside(function, *args):
    """Runs the function in another process. The block begins when the function has sent something."""
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.Process(target=function, args=(theirs, *args), daemon=True)
    process.start()
    theirs.close()
    try:
        ours.recv()
        yield ours
    finally:
        process.kill()
        process.join()


# ---- from a write to its event ----

def note_times(pipe, begin):
    """`begin` starts a watch, and returns a function that waits for one event."""
    wait = begin()
    while True:
        pipe.send(time.monotonic())
        wait()


def delays_ms(begin, change):
    """The time from the start of each change to its event in another process. Only one change is in flight."""
    delays = []
    with beside(note_times, begin) as times:
        def one():
            time.sleep(0.005)
            while times.poll(): times.recv()  # One change may cause several inotify events.
            start = time.monotonic()
            change()
            assert times.poll(10), "no event within 10 s"
            delays.append(1000 * (times.recv() - start))
        rate(one)
    return delays


def summary(rounds):
    """The median, and a text."""
    delays = sorted(sum(rounds, []))
    median = statistics.median(delays)
    return median, f"{median:.2f} ms (99 %: {delays[len(delays) * 99 // 100]:.1f})"


def watch_delay():
    def begin_ours():
        fd = os.open("b/.ctrl/watch/watched", os.O_RDONLY)
        return lambda: os.read(fd, 4096)

    os.mkdir("a/watched")
    write("a/watched/f")
    puts, request = etcd_client.Connection(ETCD, "KV/Put"), etcd_client.put_request(b"watched/f", VALUE)
    (ours, our_text), (etcd, etcd_text) = map(summary, take_turns(
        lambda: delays_ms(begin_ours, lambda: write("a/watched/f")),
        lambda: delays_ms(lambda: etcd_client.watch(ETCD, b"watched/").receive, lambda: puts.call(request))))
    expect_file("b/watched/f", [VALUE])
    report(f"from open, write and close to the watcher's line on another mount: {our_text}; etcd: {etcd_text}",
           "no slower than etcd", ours <= etcd)


def inotify_delay():
    def begin():
        libc = ctypes.CDLL(None)
        fd = libc.inotify_init()
        assert libc.inotify_add_watch(fd, b"b/notified", IN_MODIFY) > 0
        return lambda: os.read(fd, 4096)

    os.mkdir("a/notified")
    write("a/notified/f")
    median, text = summary(*take_turns(lambda: delays_ms(begin, lambda: write("a/notified/f"))))
    expect_file("b/notified/f", [VALUE])
    report(f"from open, write and close to the inotify event on another mount: {text}", "under 10 ms", median < 10)


# ---- transactions: one condition and two puts. In both systems all clients use the same three keys. ----

def prepare_transactions():
    os.mkdir("a/txn")
    write("a/txn/guard")
    etcd_client.Connection(ETCD, "KV/Put").call(etcd_client.put_request(b"txn/guard", VALUE))
    request = etcd_client.txn_request(b"txn/guard", 1, [(b"txn/x", VALUE), (b"txn/y", VALUE)])
    assert etcd_client.field(2, 1) + b"\x1a" in etcd_client.Connection(ETCD, "KV/Txn").call(request), "no success"
    with open("etcd.txn", "wb") as f: f.write(etcd_client.grpc_message(request))


def commit_rate(text):
    fd = os.open("a/.ctrl/txn", os.O_WRONLY)
    rate(lambda: write_whole(fd, text), 0.2)
    return rate(lambda: write_whole(fd, text))


def transaction_rate(clients):
    value = os.urandom(len(VALUE) // 2).hex().encode()
    puts = b"".join(b"put txn/%s %d\n%s\n" % (name, len(value), value) for name in (b"x", b"y"))
    text = b"if txn/guard version %s\n%scommit\n" % (os.getxattr("a/txn/guard", "user.rgkv.version"), puts)
    with multiprocessing.Pool(int(clients)) as pool: print(sum(pool.map(commit_rate, [text] * int(clients), 1)))
    for name in "xy": expect_file(f"a/txn/{name}", [value])


def report_transactions(clients):
    ours, etcd = ([float(line) for line in open(f"rates.{system}")] for system in ("rgkvfs", "etcd"))
    ratio = median_ratio(ours, etcd)
    report(f"transactions in one shard, {clients} clients: {statistics.median(ours):.0f}/s; "
           f"etcd: {statistics.median(etcd):.0f}/s; {ratio:.1f} times", "twice etcd", ratio >= 2)


# ---- what watchers cost the writers ----

def follow(pipe, paths, reading):
    """The first `reading` watches each have a thread that waits in read(2), as cat does."""
    def read_all(fd):
        while os.read(fd, 1 << 16): pass
        os._exit(1)

    resource.setrlimit(resource.RLIMIT_NOFILE, (len(paths) + 100,) * 2)
    with multiprocessing.pool.ThreadPool(16) as pool:
        watches = pool.map(lambda path: os.open(f"b/.ctrl/watch/{path}@", os.O_RDONLY), paths)
    for fd in watches[:reading]: threading.Thread(target=read_all, args=(fd,)).start()
    pipe.send(None)
    pipe.recv()


def write_rate(path):
    value = os.urandom(len(VALUE))
    result = rate(lambda: write(path, value), SECONDS / SLICES)
    expect_file(path, [value])
    return result


def unwatched_directory():
    """A shard records events for an hour after its last watch, which would hide that cost."""
    shard_of = lambda name: os.getxattr(f"a/{name}", "user.rgkv.shard")
    watched = {shard_of(name) for name in os.listdir("a")}
    for n in itertools.count():
        os.mkdir(f"a/unwatched{n}")
        if shard_of(f"unwatched{n}") not in watched: return f"unwatched{n}"


def watchers(count):
    """The writers change between a watched shard and another in short turns, because a disk's speed drifts."""
    def writers(top):
        return sum(pool.map(write_rate, [f"a/{top}/{n}/f" for n in range(WRITERS)], 1))

    def measure(paths, reading, who):
        with beside(follow, paths, reading) as pipe:
            for _ in range(SLICES): writers("many")
            turns = [take_turns(lambda: writers("many"), lambda: writers(unwatched)) for _ in range(SLICES)]
            assert not pipe.poll(), "a watch has ended"
        watched, alone = (sum(rates, []) for rates in zip(*turns))
        cost = 100 - 100 * median_ratio(watched, alone)
        report(f"{count} watchers {who}: {WRITERS} writers do {statistics.median(watched):.0f}/s, "
               f"in a shard without watchers {statistics.median(alone):.0f}/s; cost {cost:.0f} %", "under 10 %",
               cost < 10)

    count = int(count)
    os.mkdir("a/many")
    own, unwatched = [f"many/{n}" for n in range(count)], unwatched_directory()
    with multiprocessing.Pool(WRITERS) as pool:
        pool.map(os.mkdir, [f"a/{path}" for path in own + [f"{unwatched}/{n}" for n in range(WRITERS)]])
        measure(own, count, f"of a directory each, {WRITERS} of which change")
        measure(["many"] * count, 0, "of the changing directory that do not read")


globals()[sys.argv[3]](*sys.argv[4:])
sys.exit(bool(missed))

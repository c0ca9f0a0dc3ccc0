"""The measurements of recalls.sh:  recalls.py WORK FUNCTION ARGUMENT…

WORK has the mounts: `a` with the default cache, `none` with cache=none, `old` of release 0.8.0, and the readers."""
import collections, multiprocessing, os, signal, statistics, sys, time
from checked import expect_file, write_whole
from figures import ROUNDS, median_ratio, missed, rate, report, stat_of, take_turns

os.chdir(sys.argv[1])
RECORD = b"r" * 100
records = collections.Counter()  # How many each file must hold at the end.


def write(path, flags=os.O_APPEND):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | flags)
    write_whole(fd, RECORD)
    os.close(fd)
    records[path] = records[path] + 1 if flags == os.O_APPEND else 1


def read(path):
    fd = os.open(path, os.O_RDONLY)
    assert os.read(fd, len(RECORD)) == RECORD, path
    os.close(fd)


def duration_ms(action, *args):
    start = time.monotonic()
    action(*args)
    return 1000 * (time.monotonic() - start)


def new_file(mount="a"):
    """Each has its own top-level directory, so that the recalls spread over the shards."""
    directory = f"d{time.monotonic_ns()}"
    os.mkdir(f"{mount}/{directory}")
    write(f"{mount}/{directory}/f")
    return f"{directory}/f"


def lease(reader, path):
    """Reads the file until the reader's cache has it."""
    for _ in range(200):
        misses = stat_of(reader, "cache_misses")
        read(f"{reader}/{path}")
        if stat_of(reader, "cache_misses") == misses: return
        time.sleep(0.005)
    sys.exit(f"{reader} does not cache {path}")


def write_rates():
    """The idle reader has a stream, but no lease on these files."""
    lease("reader0", new_file())
    for name, flags in ("append", os.O_APPEND), ("overwrite", os.O_TRUNC):
        paths = [f"{mount}/{new_file(mount)}" for mount in ("a", "none", "old")]
        ours, *others = take_turns(*(lambda path=path: rate(lambda: write(path, flags)) for path in paths))
        none, old = (100 * median_ratio(ours, other) for other in others)
        report(f"{name} without another lease: {statistics.median(ours):.0f}/s; {none:.0f} % of cache=none, "
               f"{old:.0f} % of 0.8.0", "95 % of both", min(none, old) >= 95)


def first_write(*readers):
    def append_ms(readers):
        path = new_file()
        for reader in readers: lease(reader, path)
        time.sleep(0.05)  # Many recalls in one second would end all leases in the shard.
        return duration_ms(write, f"a/{path}")

    samples = [(append_ms(readers), append_ms(())) for _ in range(3 * ROUNDS)]
    leased, free = (statistics.median(column) for column in zip(*samples))
    report(f"first append under {len(readers)} other leases: {leased:.1f} ms, without them {free:.1f} ms",
           "under 10 ms" if len(readers) == 1 else "none", leased < 10 or len(readers) > 1)


def hot_file(reader):
    def read_for_ever(path):
        while True:
            read(path)
            time.sleep(0.01)

    def rate_beside(mount, path):
        process = multiprocessing.Process(target=read_for_ever, args=(f"{mount}/{path}",), daemon=True)
        process.start()
        result = rate(lambda: write(f"a/{path}"))
        assert process.is_alive(), "the reader has failed"
        process.kill()
        process.join()
        return result

    path = new_file()
    lease(reader, path)
    before, start = stat_of(reader, "cache_recalls"), time.monotonic()
    ours, none = take_turns(lambda: rate_beside(reader, path), lambda: rate_beside("none", path))
    recalls, took = stat_of(reader, "cache_recalls") - before, time.monotonic() - start
    report(f"a file that is written and read all the time: {recalls} recalls in {took:.0f} s; "
           f"{100 * median_ratio(ours, none):.0f} % of the appends beside cache=none", "one recall in 10 s",
           1 <= recalls <= 2 + took / 10)


def dead_mount(reader, pid, signal_name):
    paths = [new_file() for _ in range(20)]
    for path in paths: lease(reader, path)
    os.kill(int(pid), getattr(signal, f"SIG{signal_name}"))
    first, *later = (duration_ms(write, f"a/{path}") for path in paths)
    if signal_name == "STOP": os.kill(int(pid), signal.SIGKILL)
    report(f"a mount with leases gets SIG{signal_name}: the first write waits {first:.0f} ms, "
           f"the 19 next at most {max(later):.0f} ms", "once, at most 2 s", first <= 2000 and max(later) < 100)


def make_directory(path):
    os.makedirs(path)
    for n in range(50): write(f"{path}/{n}", os.O_TRUNC)


def read_tree(top):
    for directory, _, names in os.walk(top):
        for name in names: read(f"{directory}/{name}")


def tree(reader):
    costs = []
    for files in 2000, 20000:
        with multiprocessing.Pool(16) as pool:
            pool.map(make_directory, (f"none/tree{files}/{n}" for n in range(files // 50)))
        top = f"{reader}/tree{files}"
        cold = duration_ms(read_tree, top)
        misses = stat_of(reader, "cache_misses")
        warm = statistics.median(duration_ms(read_tree, top) for _ in range(3))
        misses = stat_of(reader, "cache_misses") - misses
        costs.append(warm / files)
        report(f"reading a tree of {files} files: {1000 * cold / files:.0f} µs for each, then "
               f"{1000 * costs[-1]:.0f} µs with {misses} misses; "
               f"the cache has {stat_of(reader, 'cache_bytes') >> 20} MiB",
               "no miss, no growth", not misses and costs[-1] < 1.5 * costs[0])


def kill_leader(pid, *readers):
    """Prints the longest pause of a writer, in milliseconds. Each reader has a lease on another file."""
    leased, path = new_file(), new_file()
    for reader in readers: lease(reader, leased)
    rate(lambda: write(f"a/{path}"), 0.2)
    pauses = []
    os.kill(int(pid), signal.SIGKILL)
    rate(lambda: pauses.append(duration_ms(write, f"a/{path}")), 0.5)
    print(max(pauses))


def report_pauses(n_readers, target_ms=None):
    with open("pauses") as lines: pauses = [float(line) for line in lines]
    median = statistics.median(pauses)
    report(f"the leader is killed beside {int(n_readers) + 1} caching mounts: writes wait {median:.0f} ms, "
           f"at worst {max(pauses):.0f}", f"under {target_ms} ms" if target_ms else "none",
           not target_ms or median < int(target_ms))


globals()[sys.argv[2]](*sys.argv[3:])
for path, count in records.items(): expect_file(path, [RECORD * count])
sys.exit(bool(missed))

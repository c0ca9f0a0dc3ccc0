"""The figures of snapshots.sh, which starts three clusters: an older build, and this one without and with snapshots."""
import os, re, statistics, subprocess, sys, time
from checked import expect_file
from figures import SECONDS, median_ratio, missed, report, take_turns

BENCH, RGKVFS, FRESH = sys.argv[1:4]
MANY = int(os.environ.get("MANY", 1000))


class Cluster:
    def __init__(self, description):
        self.controllers, self.mount, *self.pids = description.split()
        self.snapshots, self.taken = [], 0

    def take(self):
        self.taken += 1
        self.snapshots.append(f"s{self.taken}")
        os.mkdir(f"{self.mount}/.snapshots/{self.snapshots[-1]}")

    def keep(self, n):
        while len(self.snapshots) > n: os.rmdir(f"{self.mount}/.snapshots/{self.snapshots.pop(0)}")

    def start_puts(self, keys, value_bytes, seconds):
        return subprocess.Popen([BENCH, "--controllers", self.controllers, "--op", "put", "--clients", "64", "--keys",
                                 str(keys), "--value-bytes", str(value_bytes), "--seconds", str(seconds), "--warmup",
                                 "0.3", "--verify"], stdout=subprocess.PIPE, text=True)

    def memory_mib(self):
        """Of the largest node."""
        texts = (open(f"/proc/{pid}/status").read() for pid in self.pids)
        return max(int(re.search(r"RssAnon:\s*(\d+)", text)[1]) for text in texts) / 1024


before, plain, with_snapshots = map(Cluster, sys.argv[4:7])


def result_of(bench):
    line = bench.communicate()[0]
    assert bench.returncode == 0, line
    return int(re.search(r"ops_per_s=(\d+)", line)[1])


# ---- puts ----

def put_rate(cluster):
    """A round stands for a minute of puts to 100,000 keys: it has one snapshot, and its share of the keys."""
    bench = cluster.start_puts(int(100000 * SECONDS / 60), 100, SECONDS)
    if cluster is with_snapshots:
        time.sleep(0.3 + SECONDS / 4)  # The keys have been written once, and the clock runs.
        cluster.take()
        cluster.keep(2)
    return result_of(bench)


def puts():
    old, new, snapped = take_turns(*(lambda c=c: put_rate(c) for c in (before, plain, with_snapshots)))
    for what, rates, limit in ("without snapshots", new, 3), ("with a snapshot every minute", snapped, 15):
        more = 100 * (median_ratio(old, rates) - 1)
        report(f"a put {what} costs {more:+.1f} %: {statistics.median(rates):.0f} a second, before "
               f"{statistics.median(old):.0f}", f"at most {limit} % more", more <= limit)
    with_snapshots.keep(0)


# ---- reads ----

FILES, HOT_FILES, FILE_BYTES, LARGE_BYTES = 1000, 10, 2000, 64 << 20


def write(path, data, mode="wb"):
    with open(path, mode) as f: f.write(data)


def list_names(top):
    for _ in range(20): assert len(os.listdir(f"{top}/small")) == FILES


def list_long(top):
    assert sum(e.stat().st_size for e in os.scandir(f"{top}/small")) == FILES * FILE_BYTES


def read_small(top):
    for i in range(FILES):
        with open(f"{top}/small/{i}", "rb", 0) as f: assert len(f.read(65536)) == FILE_BYTES


def read_large(top):
    with open(f"{top}/large", "rb", 0) as f: assert sum(map(len, iter(lambda: f.read(1 << 20), b""))) == LARGE_BYTES


def time_uncached(work, top):
    """On a new mount, so that neither it nor the kernel has anything."""
    subprocess.run([RGKVFS, with_snapshots.controllers, FRESH, "-o", "cache=none"], check=True)
    try:
        start = time.monotonic()
        work(f"{FRESH}/{top}")
        return time.monotonic() - start
    finally:
        subprocess.run(["umount", FRESH], check=True)


def compare_reads(name, contents):
    """`contents` has the pieces of each file at the time of that snapshot."""
    for work in list_names, list_long, read_small, read_large:
        live, old = take_turns(*(lambda top=top: time_uncached(work, top + "tree")
                                 for top in ("", f".snapshots/{name}/")))
        ratio = median_ratio(old, live)
        report(f"{work.__name__} in {name} of {len(with_snapshots.snapshots)} snapshots takes {ratio:.2f} times "
               f"as long as live: {1000 * statistics.median(old):.0f} ms", "at most 2", ratio <= 2)
    for path, pieces in contents.items(): expect_file(f"{with_snapshots.mount}/.snapshots/{name}/tree/{path}", pieces)


def reads():
    """Every small file changes after the first snapshot. Some, and a part of the large one, change after each."""
    def take():
        with_snapshots.take()
        taken[with_snapshots.snapshots[-1]] = dict(live)

    def change(path, *pieces):
        """Overwrites the file's first pieces."""
        write(f"{top}/{path}", b"".join(pieces), "r+b" if path == "large" and path in live else "wb")
        live[path] = pieces + live.get(path, ())[len(pieces):]

    def compare(index):
        name = with_snapshots.snapshots[index]
        compare_reads(name, taken[name])

    top, live, taken = f"{with_snapshots.mount}/tree", {}, {}
    os.makedirs(f"{top}/small")
    change("large", os.urandom(65536), os.urandom(LARGE_BYTES - 65536))
    for _ in range(2):
        with_snapshots.keep(0)
        take()
        for i in range(FILES): change(f"small/{i}", os.urandom(FILE_BYTES))
    compare(0)
    while len(with_snapshots.snapshots) < MANY:
        take()
        for i in range(HOT_FILES): change(f"small/{i}", os.urandom(FILE_BYTES))
        change("large", os.urandom(65536))
    compare(0)
    compare(MANY // 2)
    with_snapshots.keep(0)


# ---- memory ----

def memory():
    """Both clusters overwrite the same keys again and again. The first rounds fill their caches."""
    keys, value_bytes, rounds, sizes = 100000, 1000, 8, []
    for _ in range(rounds):
        for cluster in plain, with_snapshots: result_of(cluster.start_puts(keys, value_bytes, 0.1))
        with_snapshots.take()
        sizes.append((plain.memory_mib(), with_snapshots.memory_mib()))
    plain_mib, with_mib = (statistics.median(s[i] for s in sizes[-3:]) for i in (0, 1))
    held_mib = (rounds - 1) * keys * value_bytes / 2**20
    report(f"a node that holds {held_mib:.0f} MiB for snapshots has {with_mib:.0f} MiB of memory, one without them "
           f"{plain_mib:.0f}; by round: {' '.join(f'{s[1]:.0f}' for s in sizes)}",
           "no growth in the last rounds", max(s[1] for s in sizes[-2:]) <= 1.1 * max(s[1] for s in sizes[:-2]))


for part in os.environ.get("ONLY", "puts reads memory").split():
    {"puts": puts, "reads": reads, "memory": memory}[part]()
sys.exit(bool(missed))

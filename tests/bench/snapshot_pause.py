"""See snapshot-pause.sh. A writer overwrites small files in all shards all the time, through the second mount."""
import multiprocessing, os, random, statistics, sys, time
from checked import expect_file, write_whole

admin, other = sys.argv[1:3]
snapshots, files, megabytes = map(int, sys.argv[3:6])
TARGET_MS = 100
HOT_FILES = 32


def write(stop, results):
    fds, spans = [os.open(f"{other}/hot{i}", os.O_WRONLY | os.O_CREAT) for i in range(HOT_FILES)], []
    results.put("ready")
    while not stop.is_set():
        fd, start = fds[len(spans) % len(fds)], time.monotonic()
        write_whole(fd, b"%100d" % len(spans), 0)
        os.fsync(fd)
        spans.append((start, time.monotonic()))
    results.put(spans)


def summary(ms):
    ms = sorted(ms)
    return f"median {statistics.median(ms):.1f} ms, 95 % {ms[len(ms) * 95 // 100]:.1f} ms, longest {ms[-1]:.1f} ms"


def longest_write_ms(writes, start, end):
    return max(b - a for a, b in writes if a < end and b > start) * 1000


def measure(label):
    stop, results, takes = multiprocessing.Event(), multiprocessing.Queue(), []
    multiprocessing.Process(target=write, args=(stop, results), daemon=True).start()
    results.get()
    for i in range(snapshots):
        time.sleep(0.1)
        start = time.monotonic()
        os.mkdir(f"{admin}/.snapshots/{i}")
        takes.append((start, time.monotonic()))
    stop.set()
    writes = results.get(timeout=60)  # A writer that has failed sends nothing.
    for n in range(len(writes))[-HOT_FILES:]: expect_file(f"{admin}/hot{n % HOT_FILES}", [b"%100d" % n])
    for i in range(snapshots): os.rmdir(f"{admin}/.snapshots/{i}")
    take_ms = [(b - a) * 1000 for a, b in takes]
    print(f"{label}\n  mkdir: {summary(take_ms)}   (target: under {TARGET_MS} ms)")
    print(f"  longest write during each mkdir: {summary(longest_write_ms(writes, a, b) for a, b in takes)}")
    print(f"  the same in as long a time before it: "
          f"{summary(longest_write_ms(writes, a - 0.04 - (b - a), a - 0.04) for a, b in takes)}", flush=True)
    return statistics.median(take_ms) < TARGET_MS


def contents():
    chance = random.Random(1)
    return ((f"d{i % 100}/{i}", chance.randbytes(100 if i < files else 1 << 20)) for i in range(files + megabytes))


met = measure("empty")
for d in range(100): os.mkdir(f"{admin}/d{d}")
for name, data in contents():
    with open(f"{admin}/{name}", "wb") as f: f.write(data)
met &= measure(f"{files} files and {megabytes} MB")
for name, data in contents(): expect_file(f"{other}/{name}", [data])
sys.exit(not met)

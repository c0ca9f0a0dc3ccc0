"""See snapshot-pause.sh. A writer overwrites small files in all shards all the time, through the second mount."""
import multiprocessing, os, statistics, sys, time

admin, other = sys.argv[1:3]
snapshots, files, megabytes = map(int, sys.argv[3:6])
TARGET_MS = 100


def write(stop, results):
    fds, spans = [os.open(f"{other}/hot{i}", os.O_WRONLY | os.O_CREAT) for i in range(32)], []
    results.put("ready")
    while not stop.is_set():
        fd, start = fds[len(spans) % len(fds)], time.monotonic()
        os.pwrite(fd, b"x" * 100, 0)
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
    writes = results.get()
    for i in range(snapshots): os.rmdir(f"{admin}/.snapshots/{i}")
    take_ms = [(b - a) * 1000 for a, b in takes]
    print(f"{label}\n  mkdir: {summary(take_ms)}   (target: under {TARGET_MS} ms)")
    print(f"  longest write during each mkdir: {summary(longest_write_ms(writes, a, b) for a, b in takes)}")
    print(f"  the same in as long a time before it: "
          f"{summary(longest_write_ms(writes, a - 0.04 - (b - a), a - 0.04) for a, b in takes)}", flush=True)
    return statistics.median(take_ms) < TARGET_MS


def fill():
    for d in range(100): os.mkdir(f"{admin}/d{d}")
    for i in range(files + megabytes):
        with open(f"{admin}/d{i % 100}/{i}", "wb") as f: f.write(os.urandom(100 if i < files else 1 << 20))


met = measure("empty")
fill()
sys.exit(not (measure(f"{files} files and {megabytes} MB") and met))

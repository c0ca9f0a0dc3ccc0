"""The loads, the meter and the bounds of terabytes.sh. Each command is a function of COMMANDS."""
import concurrent.futures
import contextlib
import json
import os
import random
import statistics
import sys
import tempfile
import time

from checked import expect_file, write_whole

MIB = 1 << 20
NODES = 3
LARGE_FILE_MIB = 1024
SMALL_FILE_BYTES = 200
WRITERS = 16
PROGRAM_MIB = 40  # What a node with two busy groups needs beyond --memory-bytes.
TOLERANCE = 3  # With ten times the data, a constant cost may be so many times as high, and a linear one ten times that.
GROWTH = {"restart": 1, "catch up from the log": 1, "mixed work": None}  # All other steps are linear.


# ---- loads ----


def write_file(path, pieces):
    with open(path, "wb") as file:
        file.writelines(pieces)


def large_files(directory, mib):
    """Yields the path and the pieces of each file. They cannot be compressed."""
    for first in range(0, int(mib), LARGE_FILE_MIB):
        pool = memoryview(random.Random(f"{directory}/{first}").randbytes(MIB + LARGE_FILE_MIB))
        yield f"{directory}/{first}", [pool[i:i + MIB] for i in range(min(LARGE_FILE_MIB, int(mib) - first))]


def large(directory, mib):
    os.mkdir(directory)
    for path, pieces in large_files(directory, mib):
        write_file(path, pieces)


def for_small_files(directory, files, action):
    """Calls action(path, pieces) for so many small files, at most 1,000 in each subdirectory."""
    def visit(first):
        os.makedirs(f"{directory}/{first}", exist_ok=True)
        contents = random.Random(first)
        for i in range(first, min(first + step, files)):
            action(f"{directory}/{first}/{i}", [contents.randbytes(SMALL_FILE_BYTES)])

    files = int(files)
    step = min(1000, files // WRITERS + 1)
    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(visit, range(0, files, step)))


def small(directory, files):
    os.mkdir(directory)
    for_small_files(directory, files, write_file)


def expect_large(directory, mib):
    for path, pieces in large_files(directory, mib):
        expect_file(path, map(bytes, pieces))


def read_back(data, mib, missed_mib, files):
    expect_large(f"{data}/large", mib)
    expect_large(f"{data}/missed", missed_mib)
    for_small_files(f"{data}/small", files, expect_file)


def beside(data, mib):
    """Prints the median microseconds of a small write: alone, and beside a copy. The writes come every 20 ms."""
    def write_us():
        time.sleep(0.02 - time.monotonic() % 0.02)
        begun = time.monotonic_ns()
        write_file(f"{data}/note", [b"x" * 100])
        return (time.monotonic_ns() - begun) // 1000

    alone = [write_us() for _ in range(int(mib) // 4)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        copy = pool.submit(large, f"{data}/copy", mib)
        times = [write_us()]
        while not copy.done():
            times.append(write_us())
        copy.result()
    expect_large(f"{data}/copy", mib)
    expect_file(f"{data}/note", [b"x" * 100])
    print(statistics.median_low(alone), statistics.median_low(times))


def mixed_round(data, number, directories, large_paths):
    directory = random.choice(directories)
    path = f"{directory}/{random.choice(os.listdir(directory))}"
    with open(path, "rb") as file:
        assert len(file.read()) == SMALL_FILE_BYTES
    write_file(f"{directory}/new", [os.urandom(SMALL_FILE_BYTES)])
    os.rename(f"{directory}/new", path)
    with open(random.choice(large_paths), "r+b", buffering=0) as file:
        blocks = os.fstat(file.fileno()).st_size // 4096
        os.pread(file.fileno(), 65536, 4096 * random.randrange(blocks))
        block, offset = os.urandom(4096), 4096 * random.randrange(blocks)
        write_whole(file.fileno(), block, offset)
        assert os.pread(file.fileno(), len(block), offset) == block
    if number % 100 == 0:
        write_file(f"{data}/photo{random.randrange(10)}", [os.urandom(4 * MIB)])


def mixed(data, milliseconds, memory_path, *pids):
    """Lists, reads, replaces and patches random files. Stores the largest node's memory in each quarter of the time."""
    directories, large_paths = ([e.path for e in os.scandir(f"{data}/{name}")] for name in ("small", "large"))
    begun, seconds, number, quarters = time.monotonic(), int(milliseconds) / 1000, 0, []
    for quarter in range(1, 5):
        peak = 0
        while not peak or time.monotonic() < begun + seconds * quarter / 4:
            mixed_round(data, number, directories, large_paths)
            number += 1
            peak = max(peak, *(proc_number(pid, "status", "VmRSS") >> 10 for pid in pids))
        quarters.append(peak)
    with open(memory_path, "w") as file:
        json.dump({"rounds": number, "quarters": quarters}, file)


def attribute(name, path):
    print(int(os.getxattr(path, f"user.rgkv.{name}")))


def two_directories(mount, group):
    """Prints new directories in two shards of the group."""
    found = {}
    for path in (f"{mount}/{i}" for i in range(1000) if len(found) < 2):
        os.mkdir(path)
        if int(os.getxattr(path, "user.rgkv.group")) == int(group):
            found[os.getxattr(path, "user.rgkv.shard")] = path
    print(*found.values())


# ---- the meter ----


def proc_number(pid, name, field):
    with open(f"/proc/{pid}/{name}") as file:
        return next(int(line.split()[1]) for line in file if line.startswith(f"{field}:"))


def node_counters(pid):
    with open(f"/proc/{pid}/stat") as file:
        ticks = sum(map(int, file.read().rpartition(")")[2].split()[11:13]))
    return {"written": proc_number(pid, "io", "write_bytes") / MIB, "read": proc_number(pid, "io", "rchar") / MIB,
            "cpu": ticks / os.sysconf("SC_CLK_TCK")}


def device_written():
    """The bytes that the nodes' block device has taken, from all programs. A process's own counter may be far higher,
    because it counts each dirty folio whole. Without a block device, as on tmpfs, the result is 0."""
    device = os.stat(tempfile.gettempdir()).st_dev
    path = f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat"
    with contextlib.suppress(FileNotFoundError), open(path) as file:
        return int(file.read().split()[6]) * 512
    return 0


def shared_counters():
    with open("/proc/net/dev") as file:
        sent = next(int(line.split()[1]) for line in file if line.split()[0] == "lo:")
    return {"sent": sent / MIB, "device": device_written() / MIB, "seconds": time.monotonic()}


def counters(*pids):
    """Prints the counters of the nodes that run, and resets their peaks of memory."""
    pids = [pid for pid in pids if os.path.exists(f"/proc/{pid}")]
    for pid in pids:
        write_file(f"/proc/{pid}/clear_refs", [b"5"])
    print(json.dumps({"shared": shared_counters(), **{pid: node_counters(pid) for pid in pids}}))


def cost(step, before_path, *pids):
    """Prints what all nodes have spent since `counters`, and the peak memory of the largest."""
    with open(before_path) as file:
        before = json.load(file)
    spent = {"step": step, "memory": max(proc_number(pid, "status", "VmHWM") >> 10 for pid in pids)}
    for source, now in ("shared", shared_counters()), *((pid, node_counters(pid)) for pid in pids):
        for name, value in now.items():
            spent[name] = spent.get(name, 0) + value - before.get(source, {}).get(name, 0)
    print(json.dumps(spent))


# ---- the bounds ----


def print_table(pairs):
    columns = {"written": "MiB written", "device": "MiB to the device", "read": "MiB read", "sent": "MiB sent",
               "cpu": "processor s", "memory": "MiB of memory", "seconds": "seconds"}
    print(f"{'N and 10 N':24}" + "".join(f"{title:>18}" for title in columns.values()))
    for pair in pairs:
        cells = (f"{c[name]:9.{int(c[name] < 100 and name != 'memory')}f}" for name in columns for c in pair)
        print(f"{pair[0]['step']:24}" + "".join(cells))


def growth_bounds(tenth, whole, memory_mib, judged):
    """The noise is what a step may meet by chance: logs and buffers that are due, entries sent again, heartbeats."""
    growth = GROWTH.get(whole["step"], 10)
    noise = {"sent": 8 + whole["seconds"] / 10}
    if "long" in judged:  # In the short form, one compaction rewrites all data.
        noise.update(written=memory_mib, read=memory_mib, cpu=1 + whole["seconds"] / 20)
    for name in noise if growth else ():
        yield f"{whole['step']}: {name}", whole[name], TOLERANCE * growth * tenth[name] + noise[name]


def bounds(pairs, quarters, mib, missed_mib, memory_mib, judged):
    """Yields the name, the value and the bound of each figure."""
    whole = {cost["step"]: cost for _, cost in pairs}
    for pair in pairs:
        yield from growth_bounds(*pair, memory_mib, judged)
        if "memory" in judged:
            yield f"{pair[1]['step']}: memory", pair[1]["memory"], memory_mib + PROGRAM_MIB
    if "long" in judged:
        yield "bytes written for a byte", whole["fill with large files"]["written"] / NODES / mib, 2.05 + 1 / mib
        yield "MiB sent to catch up from the log", whole["catch up from the log"]["sent"], 1.5 * missed_mib + 1
    if "memory" in judged:
        yield "memory in the last quarter of the mixed work", quarters[3], 1.1 * quarters[2]


def judge(tenth_run, whole_run, mib, missed_mib, memory_mib, *judged):
    """Prints the table, and fails for figures beyond their bounds. `judged` may have "long" and "memory"."""
    with open(f"{tenth_run}.costs") as tenth, open(f"{whole_run}.costs") as whole:
        pairs = list(zip(map(json.loads, tenth), map(json.loads, whole)))
    with open(f"{whole_run}.memory") as memory:
        work = json.load(memory)
    print_table(pairs)
    print(f"mixed work at 10 N: {work['rounds']} rounds; MiB of memory in each quarter:", *work["quarters"])
    figures = bounds(pairs, work["quarters"], int(mib), int(missed_mib), int(memory_mib), judged)
    missed = [f"{name}: {value:.2f}, and the bound is {bound:.2f}" for name, value, bound in figures if value > bound]
    sys.exit("\n".join(missed) or 0)


COMMANDS = large, small, read_back, beside, mixed, attribute, two_directories, counters, cost, judge
{command.__name__: command for command in COMMANDS}[sys.argv[1]](*sys.argv[2:])

"""The loads of cliffs.sh.

cliffs.py create|list DIR     makes 200 calls; prints their median time in microseconds, and the mount's requests
cliffs.py fill FILE           writes 1 GiB that cannot be compressed; prints the milliseconds
cliffs.py verify FILE…        reads back what `fill` has written
cliffs.py patch DIR MINUTES   writes 4 KiB at random places of a large file, each with fsync; prints how many in each minute,
                              and how much processor time the host of a virtual machine took away
"""
import os
import random
import statistics
import sys
import time

from checked import expect_file, write_whole

CALLS = 200
BLOCK = 4096
BLOCKS = 16384


def cost(directory, call):
    """The paths avoid the mount's root, whose attributes the mount requests again after some time."""
    mount = directory if os.path.ismount(directory) else os.path.dirname(directory)
    stats = os.open(f"{mount}/.ctrl/mount/stats", os.O_RDONLY)
    os.chdir(directory)

    def requests():
        return int(dict(map(bytes.split, os.pread(stats, 1 << 16, 0).splitlines()))[b"round_trips"])

    times, before = [], requests()
    for _ in range(CALLS):
        begun = time.monotonic_ns()
        call()
        times.append(time.monotonic_ns() - begun)
    return round(statistics.median(times) / 1000), requests() - before


def create(directory):
    names = [str(time.monotonic_ns() + i) for i in range(CALLS)]
    unused = iter(names)
    result = cost(directory, lambda: open(next(unused), "x").close())
    assert set(names) <= set(os.listdir()), "created files are missing"
    return result


def pieces_of(path):
    return [random.Random(path).randbytes(1 << 20)] * 1024


def fill(path):
    pieces, begun = pieces_of(path), time.monotonic()
    with open(path, "wb") as file:
        file.writelines(pieces)
    return round((time.monotonic() - begun) * 1000)


def stolen_seconds():
    with open("/proc/stat") as stat:
        return int(stat.readline().split()[8]) / os.sysconf("SC_CLK_TCK") / os.cpu_count()


def patch(directory, minutes):
    blocks = [os.urandom(BLOCK) for _ in range(BLOCKS)]
    with open(f"{directory}/large", "wb") as file:
        file.write(b"".join(blocks))
    fd = os.open(file.name, os.O_RDWR)
    for minute in range(1, minutes + 1):
        count, end, stolen = 0, time.monotonic() + 60, stolen_seconds()
        while time.monotonic() < end:
            i = random.randrange(BLOCKS)
            blocks[i] = os.urandom(BLOCK)
            write_whole(fd, blocks[i], BLOCK * i)
            os.fsync(fd)
            count += 1
        print(f"minute {minute}: {(stolen_seconds() - stolen) / 60 * 100:.1f} % stolen, writes: {count}", flush=True)
    os.close(fd)
    expect_file(file.name, blocks)


def main(load, path, *rest):
    if load == "create":
        print(*create(path))
    elif load == "list":
        print(*cost(path, os.listdir))
    elif load == "fill":
        print(fill(path))
    elif load == "verify":
        for name in path, *rest: expect_file(name, pieces_of(name))
    else:
        patch(path, int(rest[0]))


main(*sys.argv[1:])

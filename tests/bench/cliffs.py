"""The loads of cliffs.sh.

cliffs.py create|list DIR     prints the time of one call, in microseconds
cliffs.py fill FILE           writes 1 GiB that cannot be compressed; prints the milliseconds
cliffs.py patch DIR MINUTES   writes 4 KiB at random places of a large file, each with fsync; prints how many in each minute,
                              and how much processor time the host of a virtual machine took away
"""
import os
import random
import statistics
import sys
import time

BLOCK = 4096
BLOCKS = 16384


def call_us(call):
    """The median in the long form. The short form runs beside other tests, which disturb the quickest call least."""
    typical = statistics.median if os.environ.get("RGKVFS_FULL") else min
    times = []
    for _ in range(200):
        begun = time.monotonic_ns()
        call()
        times.append(time.monotonic_ns() - begun)
    return round(typical(times) / 1000)


def fill(path):
    piece, begun = os.urandom(1 << 20), time.monotonic()
    with open(path, "wb") as file:
        file.writelines([piece] * 1024)
    return round((time.monotonic() - begun) * 1000)


def stolen_seconds():
    with open("/proc/stat") as stat:
        return int(stat.readline().split()[8]) / os.sysconf("SC_CLK_TCK") / os.cpu_count()


def patch(directory, minutes):
    with open(f"{directory}/large", "wb") as file:
        file.write(os.urandom(BLOCK * BLOCKS))
    fd = os.open(file.name, os.O_RDWR)
    for minute in range(1, minutes + 1):
        count, end, stolen = 0, time.monotonic() + 60, stolen_seconds()
        while time.monotonic() < end:
            os.pwrite(fd, os.urandom(BLOCK), BLOCK * random.randrange(BLOCKS))
            os.fsync(fd)
            count += 1
        print(f"minute {minute}: {(stolen_seconds() - stolen) / 60 * 100:.1f} % stolen, writes: {count}", flush=True)


def main(load, path, *rest):
    if load == "create":
        print(call_us(lambda: open(f"{path}/{time.monotonic_ns()}", "x").close()))
    elif load == "list":
        print(call_us(lambda: os.listdir(path)))
    elif load == "fill":
        print(fill(path))
    else:
        patch(path, int(rest[0]))


main(*sys.argv[1:])

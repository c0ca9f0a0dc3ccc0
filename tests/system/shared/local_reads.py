"""A guest that reads and writes its disk with several threads: local_reads.py MOUNT COPY

MOUNT/file and the local file COPY are equal before and afterwards. The writers always have several large writes in
flight. Each of them reads its own writes back, and a reader checks bytes that nobody writes. The reader goes on until
the mount has counted EXTENT_READS, because extent reads pause on a busy machine. The exit status is 1 if a byte is
wrong, if the writers make no progress, or if that count takes longer than PATIENCE_S.
"""
import mmap
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

PAGE, MIB = 4096, 1 << 20
WRITE_BYTES, WRITERS, EXTENT_READS = 128 << 10, 4, 1500
PATIENCE_S = 60 * int(os.environ.get("RGKVFS_TIME_FACTOR", "1"))
UNWRITTEN = range(4 * MIB, 8 * MIB, PAGE)  # The writers use the bytes after this range.

mount, copy = sys.argv[1:]
disk, model = os.open(f"{mount}/file", os.O_RDWR | os.O_DIRECT), os.open(copy, os.O_RDWR)
reader_is_done = threading.Event()


def extent_reads() -> int:
    lines = Path(f"{mount}/.ctrl/mount/stats").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("extent_reads "))


def check(offset: int) -> None:
    with mmap.mmap(-1, PAGE) as page:
        os.preadv(disk, [page], offset)
        assert page[:] == os.pread(model, PAGE, offset), f"wrong bytes at {offset}"


def write(number: int) -> int:
    """Overwrites this writer's own MiB until the reader is done. Returns the number of writes."""
    random, count = Random(number), 0
    with mmap.mmap(-1, WRITE_BYTES) as data:
        while not reader_is_done.is_set():
            offset = UNWRITTEN.stop + number * MIB + random.randrange(MIB // WRITE_BYTES) * WRITE_BYTES
            data[:] = random.randbytes(WRITE_BYTES)
            os.pwrite(disk, data, offset)
            os.pwrite(model, data, offset)
            check(offset + random.randrange(0, WRITE_BYTES, PAGE))
            count += 1
    return count


def main() -> bool:
    random, wanted, deadline = Random(0), extent_reads() + EXTENT_READS, time.monotonic() + PATIENCE_S
    with ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, number) for number in range(WRITERS)]
        try:
            while extent_reads() < wanted and time.monotonic() < deadline:
                for _ in range(100):
                    check(random.choice(UNWRITTEN))
        finally:
            reader_is_done.set()
        writes = sum(writer.result() for writer in writers)
    os.close(disk)
    print(f"{writes} writes beside the reads, {max(0, wanted - extent_reads())} extent reads are missing")
    return writes > WRITERS and extent_reads() >= wanted


sys.exit(not main())

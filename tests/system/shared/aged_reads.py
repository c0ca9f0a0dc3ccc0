"""Reads an image whose blocks were partly overwritten, as mixed reads (V17) do. local-reads.sh runs it.

    aged_reads.py WRITER READER       one directory on two mounts
"""
import os
import random
import sys
import time

MIB = 1 << 20
BLOCK = 4096
SIZE = 12 * MIB + 12345
PATIENCE_S = 60 * int(os.environ.get("RGKVFS_TIME_FACTOR", "1"))
writer, reader = sys.argv[1:3]
source = random.Random(1)


def extent_reads() -> int:
    with open(f"{reader}/.ctrl/mount/stats") as stats:
        return int(dict(map(str.split, stats))["extent_reads"])


def overwrite(top: str, image: bytearray, offsets: list[int], size: int) -> None:
    """Syncs each write, because a commit with two writes to one chunk would rewrite the chunk without extents."""
    fd = os.open(f"{top}/aged", os.O_WRONLY | os.O_DSYNC)
    for offset in offsets:
        image[offset:offset + size] = source.randbytes(size)
        os.pwrite(fd, image[offset:offset + size], offset)
    os.close(fd)


def count_pass(image: bytearray, size: int) -> int:
    """Compares the whole image in descending order, which no read-ahead serves. Returns the number of extent reads."""
    before = extent_reads()
    with open(f"{reader}/aged", "r+b", buffering=0) as file:
        for offset in reversed(range(0, SIZE, size)):
            assert os.pread(file.fileno(), size, offset) == image[offset:offset + size], f"wrong bytes from {offset} on"
    return extent_reads() - before


def await_extent_reads(image: bytearray) -> None:
    """The node stores the extents after a while, and the mount then needs a map that shows some."""
    end = time.monotonic() + PATIENCE_S
    while count_pass(image, MIB // 2) < SIZE // MIB:
        assert time.monotonic() < end, "fewer than half of the reads use extents"
        time.sleep(0.2)


def main() -> None:
    image = bytearray(source.randbytes(SIZE))
    image[3 * MIB:4 * MIB] = b"text that compresses".ljust(32) * (MIB // 32)
    image[5 * MIB:5 * MIB + MIB // 4] = bytes(MIB // 4)
    with open(f"{writer}/aged", "wb") as file:
        file.write(image[:5 * MIB])
        file.seek(5 * MIB + MIB // 4)
        file.write(image[5 * MIB + MIB // 4:])
    # Overwrite one block in every chunk of 64 KiB, so that no mapped run is long enough for an ordinary extent read.
    overwrite(writer, image, [at + source.randrange(16) * BLOCK for at in range(0, 12 * MIB, 16 * BLOCK)], BLOCK)
    await_extent_reads(image)
    overwrite(reader, image, [source.randrange(SIZE - 700) for _ in range(50)], 700)
    count_pass(image, 300001)
    overwrite(writer, image, [source.randrange(SIZE - 9000) for _ in range(50)], 9000)
    await_extent_reads(image)
    count_pass(image, MIB - 16)


main()

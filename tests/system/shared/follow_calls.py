"""The cases of follow-calls.sh. The reader is on the mount `a`, and the writer on `b`."""
import mmap
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from cases import KERNEL, Process, case, equal, put, read
from follow_model import by_sendfile
from uring_help import Ring

HAS_URING = sys.argv[3] == "uring"
SIZES = 1000, 300_000
RECORD = 4096


@contextmanager
def opened(a: str, b: str, value: bytes) -> Iterator[int]:
    """Stores a new file with that value, and opens it on the reader's mount."""
    put(f"{b}/f", value)
    with open(f"{a}/f", "rb", 0) as file:
        yield file.fileno()
    os.unlink(f"{b}/f")


def write_at(path: str, offset: int, data: bytes, flags: int = os.O_WRONLY) -> None:
    with open(os.open(path, flags), "wb", 0) as file:
        equal(os.pwrite(file.fileno(), data, offset), len(data))


@case
def a_reader_sees_a_synced_record(a: str, b: str) -> None:
    with opened(a, b, b"o" * 100 * RECORD) as reader, open(os.open(f"{b}/f", os.O_WRONLY), "wb") as writer:
        equal(os.pread(reader, 3, 0), b"ooo")
        for number in 50, 100:
            os.pwrite(writer.fileno(), b"n" * RECORD, number * RECORD)
        os.fsync(writer)
        equal([os.pread(reader, 3, 50 * RECORD), os.pread(reader, 3, 100 * RECORD), os.fstat(reader).st_size],
              [b"nnn", b"nnn", 101 * RECORD])


@case
def a_player_reads_the_downloaded_part_of_a_preallocated_file(a: str, b: str) -> None:
    half = 4 << 20
    film = os.urandom(2 * half)
    for call in os.read, by_sendfile:
        with open(f"{b}/{call.__name__}", "wb", 0) as download:
            os.posix_fallocate(download.fileno(), 0, len(film))
            download.write(film[:half])
            os.fsync(download)
            player = os.open(f"{a}/{call.__name__}", os.O_RDONLY)
            played = call(player, 4096)
            download.write(film[half:])
            os.fsync(download)
            played += b"".join(iter(partial(call, player, 1 << 20), b""))
        assert played == film, f"{call.__name__} gives {len(played)} bytes, of which {played.count(0)} are zeros"


def uring_follows(a: str, b: str, grow: Callable[[int], None]) -> None:
    """No call but the reads of io_uring tells the reader's kernel of the new size."""
    if not HAS_URING:
        return
    ring = Ring()
    for size in SIZES:
        with opened(a, b, b"o" * size) as reader:
            equal(ring.read(reader, 10, size - 3), b"ooo")
            grow(size)
            equal(ring.read(reader, 10, size - 3), b"ooonnn")
            equal(ring.read(reader, 10, size + 3), b"")
            grow(size + 3)
            equal(ring.read(reader, 10, size + 3), b"nnn")


@case
def io_uring_reads_an_append(a: str, b: str) -> None:
    uring_follows(a, b, lambda size: write_at(f"{b}/f", size, b"nnn", os.O_WRONLY | os.O_APPEND))


@case
def io_uring_reads_a_write_at_the_end(a: str, b: str) -> None:
    uring_follows(a, b, lambda size: write_at(f"{b}/f", size, b"nnn"))


def read_by_mapping(fd: int, count: int) -> bytes:
    """Reads the whole file through a mapping that it then removes, and sets the position as a read would."""
    with mmap.mmap(fd, count, mmap.MAP_PRIVATE, mmap.PROT_READ) as mapping:
        os.lseek(fd, count, os.SEEK_SET)
        return mapping[:]


def rereads_move(a: str, b: str, first: Callable[[int, int], bytes], again: Callable[[int, int], bytes]) -> None:
    """Reads a file with `first`, and after a replacement with `again`: from the beginning, or once more at the end."""
    for size in SIZES:
        for start in 0, size:
            with opened(a, b, b"o" * size) as reader:
                equal(first(reader, size), b"o" * size)
                equal(again(reader, 1), b"")
                put(f"{b}/f", b"n" * 2 * size)
                os.lseek(reader, start, os.SEEK_SET)
                got = again(reader, 3 * size)
                assert got == b"n" * (2 * size - start), f"size {size}, at {start}: {len(got)} bytes, {got[:3]!r}"


@case
def a_reread_after_sendfile_shows_a_replacement(a: str, b: str) -> None:
    rereads_move(a, b, by_sendfile, os.read)


@case
def sendfile_shows_changes_in_place_after_fstat(a: str, b: str) -> None:
    for size in SIZES:
        with opened(a, b, b"o" * size) as reader:
            equal(by_sendfile(reader, size), b"o" * size)
            write_at(f"{b}/f", size - 3, b"n" * 6)
            os.lseek(reader, os.fstat(reader).st_size - 9, os.SEEK_SET)
            equal(by_sendfile(reader, 99), b"ooonnnnnn")


@case
def fstat_agrees_with_read_beside_the_mapping_of_another_program(a: str, b: str) -> None:
    def mapper() -> Iterator[None]:
        with open(f"{a}/f", "rb", 0) as file, mmap.mmap(file.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ) as pages:
            equal(pages[0], ord("o"))
            yield
            if a != b:  # On a local disk the pages are gone.
                equal(pages[:], b"o" * 300_000)

    with opened(a, b, b"o" * 300_000) as reader:
        other = Process(mapper)
        equal([len(os.read(reader, 1 << 20)), os.read(reader, 1)], [300_000, b""])
        put(f"{b}/f", b"new")
        equal([os.fstat(reader).st_size, os.pread(reader, 9, 1)], [3, b"ew"])
        other.step()


@case
def a_follower_does_not_cut_the_download_of_another_program(a: str, b: str) -> None:
    def follower() -> Iterator[None]:
        with open(f"{a}/f", "rb", 0) as file:
            file.read()
            yield
            os.fstat(file.fileno())

    for old, new in (b"o" * 10, b"n" * 200_000), (b"o" * 200_000, b"n" * 10):
        with opened(a, b, old) as download:
            other, size = Process(follower), os.fstat(download).st_size
            put(f"{b}/f", new)
            other.step()
            if a != b and KERNEL > (6, 12):  # On older kernels sendfile is a read, and an unread file may move on.
                equal(by_sendfile(download, size), old)


@case
def a_download_by_sendfile_stays_whole_when_its_server_opens_the_new_value(a: str, b: str) -> None:
    with opened(a, b, b"o" * 3_000_000) as download:
        first = by_sendfile(download, 100)
        put(f"{b}/f", b"n" * 2_000_000)
        equal(read(f"{a}/f"), b"n" * 2_000_000)
        if a != b and KERNEL > (6, 12):
            equal(first + b"".join(iter(partial(by_sendfile, download, 1 << 20), b"")), b"o" * 3_000_000)


@case
def a_change_in_place_does_not_cancel_a_truncation(a: str, b: str) -> None:
    put(f"{b}/f", b"old contents")
    with open(f"{a}/f", "wb"):
        write_at(f"{b}/f", 0, b"X")
    assert b"contents" not in read(f"{b}/f"), "the old bytes have returned"


@case
def a_reread_after_a_mapping_shows_a_replacement(a: str, b: str) -> None:
    rereads_move(a, b, read_by_mapping, os.read)

"""The cases of page-size.sh, for cases.py."""
import errno
import mmap
import os
import re
import struct
from collections.abc import Callable

from cases import case, equal, outcome, put, read

PAGE = mmap.PAGESIZE
REQUEST_BYTES = 1 << 20


def count_requests(directory: str, write: Callable[[int], int]) -> int:
    """Returns the number of requests that one append causes. The file ends 50 bytes before the end of a page."""
    def writes() -> int:
        found = re.search(rb"\bwrites[ =](\d+)", read(f"{os.path.dirname(directory)}/.ctrl/mount/stats"))
        assert found, "the statistics lack the writes"
        return int(found[1])

    put(f"{directory}/log", bytes(PAGE - 50))
    fd = os.open(f"{directory}/log", os.O_WRONLY | os.O_APPEND)
    before = writes()
    assert write(fd) > 0
    return writes() - before


@case
def shared_append_across_the_end_of_a_page_is_one_request(a: str, b: str) -> None:
    equal(count_requests(a, lambda fd: os.write(fd, b"x" * 100)), 1)


@case
def shared_longest_append_is_one_request_at_any_alignment(a: str, b: str) -> None:
    data = memoryview(mmap.mmap(-1, REQUEST_BYTES))[PAGE - 1:-1]
    equal(len(data), REQUEST_BYTES - PAGE)
    equal(count_requests(a, lambda fd: os.write(fd, data)), 1)


@case
def shared_append_of_as_many_buffers_as_a_request_has_pages_is_one_request(a: str, b: str) -> None:
    memory = memoryview(mmap.mmap(-1, REQUEST_BYTES))
    buffers = [memory[start:start + 100] for start in range(0, REQUEST_BYTES, PAGE)]
    equal(count_requests(a, lambda fd: os.writev(fd, buffers)), 1)


@case
def shared_append_shows_in_a_page_that_this_mount_has_read(a: str, b: str) -> None:
    put(f"{a}/log", b"first\n")
    reader = os.open(f"{a}/log", os.O_RDONLY)
    writer = os.open(f"{a}/log", os.O_WRONLY | os.O_APPEND)
    equal(os.read(reader, 100), b"first\n")
    for number in range(20):
        line = b"line %d\n" % number
        os.write(writer, line)
        equal(os.read(reader, 100), line)


@case
def any_access_list_has_at_most_511_entries(a: str, b: str) -> None:
    def set_list(length: int) -> None:
        users = [(2, 6, 5000 + number) for number in range(length - 4)]
        entries = [(1, 6, -1), *users, (4, 4, -1), (16, 6, -1), (32, 4, -1)]
        value = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
        os.setxattr(f"{a}/f", "system.posix_acl_access", value)

    put(f"{a}/f")
    set_list(511)
    equal(outcome(set_list, 512), errno.errorcode[errno.E2BIG])

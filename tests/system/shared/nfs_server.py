"""The cases of nfs-server.sh. The server works in `a`, and `b` is another mount."""
import os
import subprocess
import sys

from cases import case, equal, put, read, top_a
from handles import handle_of

SIZE = 1 << 20


def half_read(a: str, b: str) -> int:
    put(f"{b}/f", b"o" * SIZE)
    fd = os.open(f"{a}/f", os.O_RDONLY)
    equal(os.read(fd, 3), b"ooo")
    return fd


@case
def a_replaced_file_keeps_its_handle(a: str, b: str) -> None:
    half_read(a, b)
    before = handle_of(f"{a}/f")
    put(f"{b}/f", b"new")
    equal(handle_of(f"{a}/f"), before)


@case
def a_truncation_reaches_the_open_file(a: str, b: str) -> None:
    fd = half_read(a, b)
    os.truncate(f"{a}/f", 0)
    equal((os.fstat(fd).st_size, os.read(fd, 3)), (0, b""))


@case
def an_open_file_follows_another_mount_also_after_an_upgrade(a: str, b: str) -> None:
    fd = half_read(a, b)
    subprocess.run([sys.argv[3], "upgrade", top_a], check=True)
    put(f"{b}/f", b"n" * 2 * SIZE)
    equal((os.fstat(fd).st_size, os.read(fd, 3)), (2 * SIZE, b"nnn"))


@case
def a_write_is_stored_at_once(a: str, b: str) -> None:
    os.mknod(f"{a}/f")
    os.write(os.open(f"{a}/f", os.O_WRONLY), b"x" * SIZE)
    equal(len(read(f"{b}/f")), SIZE)


@case
def a_write_sends_only_its_own_bytes_of_a_cached_page(a: str, b: str) -> None:
    fd = os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT)
    os.write(fd, b"a" * 4096)
    os.pwrite(os.open(f"{b}/f", os.O_WRONLY | os.O_SYNC), b"b", 1)
    os.pwrite(fd, b"c", 2)
    equal(read(f"{b}/f"), b"abc" + b"a" * 4093)


@case
def written_pages_hide_no_change_of_another_mount(a: str, b: str) -> None:
    put(f"{b}/f")
    readers = [os.open(f"{a}/f", flags) for flags in (os.O_RDONLY, os.O_RDWR)]
    os.write(os.open(f"{a}/f", os.O_WRONLY), b"o" * SIZE)
    before = os.stat(f"{a}/f")
    equal([os.pread(fd, 3, 8192) for fd in readers], [b"ooo"] * 2)
    os.pwrite(os.open(f"{b}/f", os.O_WRONLY | os.O_SYNC), b"nnn", 8192)
    os.utime(f"{b}/f", ns=(before.st_atime_ns, before.st_mtime_ns))
    os.stat(f"{a}/f")
    equal([os.pread(fd, 3, 8192) for fd in readers], [b"nnn"] * 2)

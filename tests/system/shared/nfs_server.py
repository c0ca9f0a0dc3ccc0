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

"""A write under a lost lock stays fenced when its file has left the directory, and the mount locks it again."""
import fcntl
import os
import re

from cases import case, equal, put, read, wait_until
from lock_help import Program, control, state


def stays_fenced(a: str, b: str, number: int) -> None:
    top_a, top_b = os.path.dirname(a), os.path.dirname(b)
    old, new = f"old{number}", f"new{number}"
    os.mkdir(f"{top_a}/{old}")
    os.mkdir(f"{top_a}/{new}")
    put(f"{top_a}/{old}/f", b"o" * 8192)
    holder = Program(f"{top_b}/{old}/f")
    holder.must(fcntl.flock, fcntl.LOCK_EX)
    pattern = rf"state=held .*pid={holder.pid} .*mount=(\w+)"
    wait_until(20, lambda: re.search(pattern, control(a, "locks")), "the lock is listed")
    holder.must(os.pwrite, b"l" * 4096, 0)  # A whole page stays in the buffer for a second.
    put(f"{top_a}/.ctrl/locks", f"end {re.findall(pattern, control(a, 'locks'))[0]}\n".encode())
    wait_until(20, lambda: holder.do(state) == "lost", "the loss is known")
    with open(f"{top_a}/{old}/f", "r+b", 0) as rival:
        fcntl.flock(rival, fcntl.LOCK_EX)
        rival.write(b"n" * 4096)
    os.rename(f"{top_a}/{old}/f", f"{top_a}/{new}/f")
    holder.must(fcntl.flock, fcntl.LOCK_UN)
    holder.must(fcntl.flock, fcntl.LOCK_EX)
    holder.do(os.fsync)  # May succeed, if a slow run has let the mount send the page before the lock was lost.
    equal(read(f"{top_a}/{new}/f")[:1], b"n")
    holder.kill()


@case
def a_new_lock_on_a_moved_file_revives_no_write(a: str, b: str) -> None:
    for number in range(3):
        stays_fenced(a, b, number)

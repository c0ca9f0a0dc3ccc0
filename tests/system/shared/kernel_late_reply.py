"""Cases for kernel-late-reply.sh (see cases.py). `b` is on the mount that stalls (tests/tools/late_reply.c), whose
process id is the additional argument."""
import os
import signal
import sys
import threading
from collections.abc import Callable
from typing import Any

from cases import case, outcome, put, read, wait_until

MOUNT = int(sys.argv[3])


def change_during_a_stalled_reply(a: str, ask: Callable[[], Any], change: Callable[[], Any]) -> None:
    """Repeats `ask` until the mount stalls in a reply with a timeout.

    A change of the directory `a` first waits until the mount's leases have ended, so that `change` sends no recall."""
    armed = os.environ["RGKV_LATE_REPLY"]
    put(armed)
    asker = threading.Thread(target=wait_until, args=(30, lambda: ask() and not os.path.exists(armed), "a timeout"))
    asker.start()
    wait_until(30, lambda: "\nState:\tT" in read(f"/proc/{MOUNT}/status").decode(), "the mount stops")
    try:
        os.chmod(a, 0o700)
        change()
    finally:
        os.kill(MOUNT, signal.SIGCONT)
    asker.join()


def look_up(directory: int) -> int:
    """Unlike stat(2), this needs only the name."""
    return os.open("x", os.O_PATH, dir_fd=directory)


def check_late_lookup(a: str, b: str) -> None:
    directory = os.open(b, os.O_PATH)
    found: list[int] = []

    def ask() -> bool:
        found.append(look_up(directory))
        return True

    def change() -> None:
        os.chmod(f"{a}/x", 0o700)
        os.rename(f"{a}/x", f"{a}/y")

    change_during_a_stalled_reply(a, ask, change)
    wait_until(20, lambda: os.fstat(found[-1]).st_mode & 0o777 == 0o700, "the new mode")
    wait_until(20, lambda: outcome(lambda: os.close(look_up(directory))) == "ENOENT", "the name goes")


@case
def a_late_getattr_leaves_no_old_attributes(a: str, b: str) -> None:
    put(f"{a}/x")
    fd = os.open(f"{b}/x", os.O_PATH)
    change_during_a_stalled_reply(a, lambda: os.fstat(fd), lambda: os.chmod(f"{a}/x", 0o700))
    wait_until(20, lambda: os.fstat(fd).st_mode & 0o777 == 0o700, "the new mode")


@case
def a_late_lookup_of_a_file_leaves_no_old_name(a: str, b: str) -> None:
    put(f"{a}/x")
    check_late_lookup(a, b)


@case
def a_late_lookup_of_a_directory_leaves_no_old_name(a: str, b: str) -> None:
    os.mkdir(f"{a}/x")
    check_late_lookup(a, b)

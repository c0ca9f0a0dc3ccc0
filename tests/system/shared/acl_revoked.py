"""Cases for acl-revoked.sh (see cases.py). The ACLs change through `a`, and the kernel of `b` has cached them.
The additional argument is the option `cache` of `b`."""
import os
import struct
import sys
from collections.abc import Callable
from typing import Any

from cases import case, equal, put, read, top_b, wait_until

ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
OWNER, USER, GROUP, MASK, OTHERS = 1, 2, 4, 16, 32
ALICE, BOB = 5001, 5002
CACHE = sys.argv[3]


def give_only_to(uid: int, path: str, name: str = ACCESS) -> None:
    """The mode is the same for each user, so that only the ACL tells them apart."""
    entries = (OWNER, 7, -1), (USER, 5, uid), (GROUP, 0, -1), (MASK, 5, -1), (OTHERS, 0, -1)
    os.setxattr(path, name, struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries))


def readers(path: str) -> list[int]:
    """Asks for Alice first, because a refusal makes the kernel fetch the ACL again."""
    allowed = []
    for uid in ALICE, BOB:
        os.setegid(uid)
        os.seteuid(uid)
        allowed += [uid] * os.access(path, os.R_OK, effective_ids=True)
        os.seteuid(0)
        os.setegid(0)
    return allowed


def cache_hits() -> int:
    return int(dict(map(str.split, read(f"{top_b}/.ctrl/mount/stats").decode().splitlines()))["cache_hits"])


def revoke(a: str, b: str, make: Callable[[str], Any] = put, name: Callable[[str, str], None] | None = None) -> int:
    """Leaves `x` in the kernel of `b` with an ACL for Alice, and in the store with one for Bob. `name` names it `y`.
    Returns a descriptor of `x` in `b`.

    A recall would make the kernel drop the ACL, so the mount gets read leases only after these changes."""
    options = f"{top_b}/.ctrl/mount/options"
    make(f"{a}/x")
    put(f"{a}.other")
    give_only_to(ALICE, f"{a}/x")
    put(options, b"cache=none")
    fd = os.open(f"{b}/x", os.O_PATH)
    equal(readers(f"{b}/x"), [ALICE])
    give_only_to(BOB, f"{a}/x")
    if name:
        name(f"{a}/x", f"{a}/y")
    put(options, f"cache={CACHE}".encode())
    hits = cache_hits()
    wait_until(30, lambda: read(f"{b}.other") == b"" and cache_hits() > hits, "the mount has read leases")
    return fd


def make_directory_with_file(path: str) -> None:
    os.mkdir(path)
    put(f"{path}/f")


@case
def a_file_is_renamed(a: str, b: str) -> None:
    revoke(a, b, name=os.rename)
    equal(readers(f"{b}/y"), [BOB])


@case
def a_directory_is_renamed(a: str, b: str) -> None:
    revoke(a, b, make_directory_with_file, os.rename)
    equal(readers(f"{b}/y/f"), [BOB])


@case
def another_mount_makes_a_hard_link(a: str, b: str) -> None:
    revoke(a, b, name=os.link)
    equal(readers(f"{b}/y"), [BOB])


@case
def a_new_name_is_listed(a: str, b: str) -> None:
    revoke(a, b, name=os.rename)
    equal([entry.name for entry in os.scandir(b) if entry.stat()], ["y"])
    equal(readers(f"{b}/y"), [BOB])


@case
def this_mount_makes_a_hard_link(a: str, b: str) -> None:
    fd = revoke(a, b)
    os.link(f"/proc/self/fd/{fd}", f"{b}/y", src_dir_fd=fd)
    equal(readers(f"{b}/y"), [BOB])


@case
def this_mount_sets_the_times(a: str, b: str) -> None:
    path = f"/proc/self/fd/{revoke(a, b)}"
    os.utime(path, (1, 1))
    equal(readers(path), [BOB])


@case
def a_new_file_inherits_the_changed_default(a: str, b: str) -> None:
    give_only_to(ALICE, a, DEFAULT)
    put(f"{b}/old")
    equal((os.getxattr(b, DEFAULT), readers(f"{b}/old")), (os.getxattr(a, DEFAULT), [ALICE]))
    give_only_to(BOB, a, DEFAULT)
    put(f"{b}/new")
    equal(readers(f"{b}/new"), [BOB])


@case
def the_old_name_is_looked_up(a: str, b: str) -> None:
    revoke(a, b)
    equal(readers(f"{b}/x"), [BOB])

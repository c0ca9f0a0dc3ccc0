"""Cases for lmdb.sh (see cases.py). The third argument is the pid of the mount `b`, which the last case kills."""
import errno
import os
import re
import signal
import sys

import lmdb
from cases import case, equal, put, wait_until
from lock_help import EX, SH, UN, Program, control, posix

opened: list[lmdb.Environment] = []


def open_environment(_: int, path: str, readonly: bool = False) -> None:
    """Uses MDB_NOSUBDIR if the name contains a dot."""
    try:
        opened.append(lmdb.open(path, subdir="." not in os.path.basename(path), readonly=readonly))
    except lmdb.LockError as error:  # The binding's name for EAGAIN.
        raise OSError(errno.EAGAIN, str(error)) from error


def commit(_: int, count: int) -> int:
    """Commits `count` new keys, one by one. Returns the total number of keys."""
    for _ in range(count):
        with opened[0].begin(write=True) as txn:
            txn.put(os.urandom(16), b"value")
    with opened[0].begin() as txn:
        return len(list(txn.cursor()))


def start_holder(path: str) -> Program:
    holder = Program(os.devnull)
    holder.must(open_environment, path)
    return holder


def waiter_for(path: str, readonly: bool = False) -> Program:
    waiter = Program(os.devnull)
    waiter.start(open_environment, path, readonly)
    wait_until(20, lambda: re.search(f"state=waiting .*pid={waiter.pid} ", control(path, "locks")), "the open waits")
    return waiter


@case
def an_open_waits_for_a_mount_that_has_the_lock_but_no_mapping_yet(a: str, b: str) -> None:
    start_holder(f"{b}/db").kill()
    early = Program(f"{b}/db/lock.mdb")
    early.must(posix, SH, True, 0, 1)
    waiter = waiter_for(f"{a}/db")
    early.kill()
    equal((waiter.result(), waiter.do(commit, 1)), (None, 1))


@case
def no_other_mount_comes_between_the_two_locks_of_an_open(a: str, b: str) -> None:
    first, second = Program(f"{a}/lock.mdb"), Program(f"{a}/lock.mdb")
    first.must(posix, EX, False, 0, 1)
    first.must(posix, SH, False, 0, 1)
    equal(second.do(posix, EX, False, 0, 1), "EAGAIN")
    first.must(posix, UN)
    equal(Program(f"{b}/lock.mdb").do(posix, SH), "EAGAIN")


@case
def readers_that_have_waited_see_the_commits_of_their_mount(a: str, b: str) -> None:
    for name in "db", "x.db":
        holder, writer = start_holder(f"{b}/{name}"), waiter_for(f"{a}/{name}")
        readers = []
        for _ in range(2):
            readers.append(waiter_for(f"{a}/{name}", readonly=True))
            holder.must(commit, 3)
        holder.kill()
        equal([waiter.result() for waiter in [writer, *readers]], [None] * 3)
        for total in range(7, 11):
            equal([writer.do(commit, 1)] + [reader.do(commit, 0) for reader in readers], [total] * 3)


@case
def an_open_waits_if_the_empty_lock_file_has_become_lmdbs(a: str, b: str) -> None:
    creator = Program(f"{b}/x.db-lock")
    creator.must(posix, EX, False, 0, 1)
    second = Program(f"{a}/x.db-lock")
    creator.must(open_environment, f"{b}/x.db")
    second.start(posix, EX, False, 0, 1)
    equal(second.pipe.poll(1.5), False)
    creator.kill()
    equal(second.result(), None)


@case
def an_open_must_be_repeated_if_the_creator_on_another_mount_stalls(a: str, b: str) -> None:
    creator = Program(f"{b}/x.db-lock")
    creator.must(posix, EX, False, 0, 1)
    waiter = waiter_for(f"{a}/x.db")
    wait_until(20, lambda: re.search(f"shared .*state=waiting .*pid={waiter.pid} ", control(a, "locks")), "F_SETLKW")
    creator.must(open_environment, f"{b}/x.db")
    creator.must(commit, 3)
    creator.kill()
    equal(waiter.result(), "EAGAIN")
    equal((waiter.do(open_environment, f"{a}/x.db"), waiter.do(commit, 1)), (None, 4))


@case
def a_shared_lock_succeeds_if_the_creator_is_local_or_not_lmdb(a: str, b: str) -> None:
    for mount, name, size in (a, "x.db-lock", 8192), (b, "job-lock", 0), (b, "pid-lock", 6):
        creator = Program(f"{mount}/{name}")
        creator.must(posix, EX, False, 0, 1)
        second = Program(f"{a}/{name}")
        equal(second.do(posix, EX, False, 0, 1), "EAGAIN")
        creator.must(os.ftruncate, size)
        creator.kill()
        equal((name, second.do(posix, SH, True, 0, 1)), (name, None))


@case
def a_shared_lock_fails_once_if_another_mount_came_after_the_local_creator(a: str, b: str) -> None:
    creator, second = Program(f"{a}/x.db-lock"), Program(f"{a}/x.db-lock")
    creator.must(posix, EX, False, 0, 1)
    equal(second.do(posix, EX, False, 0, 1), "EAGAIN")
    creator.must(posix, UN)
    start_holder(f"{b}/x.db").kill()
    equal([second.do(posix, SH, True, 0, 1) for _ in range(2)], ["EAGAIN", None])


@case
def locks_of_other_programs_do_not_wait(a: str, b: str) -> None:
    for name, size, length in ("job-lock", 0, 1), ("pid-lock", 200, 1), ("clock.mdb", 8192, 1), ("lock.mdb", 8192, 0):
        put(f"{a}/{name}", bytes(size))
        holder = Program(f"{a}/{name}")
        holder.must(posix, EX, False, 0, length)
        equal(Program(f"{b}/{name}").do(posix, EX, False, 0, length), "EAGAIN")


@case
def the_commits_of_a_dead_mount_survive(a: str, b: str) -> None:
    names = "old", "old.lmdb", "old.db", "new", "new.lmdb", "new.db"
    for name in names[:3]:
        start_holder(f"{a}/{name}").kill()
    holders = [start_holder(f"{b}/{name}") for name in names]
    waiters = {name: [waiter_for(f"{a}/{name}") for _ in range(2)] for name in names}
    os.mkdir(f"{a}/linked")
    os.symlink("../elsewhere", f"{a}/linked/lock.mdb")
    holders.append(start_holder(f"{b}/linked"))
    linked = waiter_for(f"{a}/linked")
    for holder in holders:
        equal(holder.do(commit, 3), 3)
    os.kill(int(sys.argv[3]), signal.SIGKILL)
    if linked.result() == "EAGAIN":
        linked.must(open_environment, f"{a}/linked")
    equal(linked.do(commit, 1), 4)
    for name, pair in waiters.items():
        for total, waiter in enumerate(pair, 4):
            equal((name, waiter.result(), waiter.do(commit, 1)), (name, None, total))
        for waiter in pair:
            waiter.kill()
        equal(start_holder(f"{a}/{name}").do(commit, 0), 5)

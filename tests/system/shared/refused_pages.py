"""The cases of refused-pages.sh, for cases.py."""
import contextlib
import fcntl
import mmap
import signal
import sqlite3
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait

from free_space import dictated_free, use_up_overdraft

PAGE = mmap.PAGESIZE
STRIDE = 1 << 17  # Pages at this distance go in requests of their own.


@contextlib.contextmanager
def limit(directory: str) -> Iterator[set[str]]:
    """Each trouble yields the errors that it may cause."""
    put(f"{directory}/overdraft")
    os.setxattr(directory, "user.rgkv.max", b"1")
    use_up_overdraft(f"{top_a}/{os.path.basename(directory)}")
    yield {"EDQUOT"}
    os.removexattr(directory, "user.rgkv.max")


@contextlib.contextmanager
def full_disk(directory: str, free_mib: int = 40) -> Iterator[set[str]]:
    with dictated_free(free_mib << 20, os.environ["NODE_DISK"]):
        wait_until(30, lambda: outcome(put, f"{directory}/probe", b"x") == "ENOSPC", "the disk is full")
        yield {"ENOSPC"}
    wait_until(30, lambda: outcome(put, f"{directory}/probe", b"x") is None, "the disk has room")


@contextlib.contextmanager
def outage(directory: str) -> Iterator[set[str]]:
    put(f"{top_a}/.ctrl/mount/options", b"timeout=1\n")
    os.kill(int(os.environ["NODE_PID"]), signal.SIGSTOP)
    try:
        yield {"ETIMEDOUT", "EHOSTDOWN"}
    finally:
        os.kill(int(os.environ["NODE_PID"]), signal.SIGCONT)
        put(f"{top_a}/.ctrl/mount/options", b"timeout=10\n")
    wait_until(30, lambda: outcome(put, f"{top_a}/probe", b"x") is None, "the node answers")


class Mapped:
    """A sparse file, of which the first byte of some pages is used."""

    def __init__(self, directory: str, size: int = 8 * STRIDE) -> None:
        self.path = f"{directory}/f"
        self.fd = os.open(self.path, os.O_RDWR | os.O_CREAT)
        os.ftruncate(self.fd, size)
        self.memory = mmap.mmap(self.fd, size)

    def change(self, marks: bytes) -> None:
        self.memory[:len(marks) * STRIDE:STRIDE] = marks

    def evict(self) -> None:
        self.memory.madvise(mmap.MADV_DONTNEED)
        os.posix_fadvise(self.fd, 0, 0, os.POSIX_FADV_DONTNEED)

    def marks(self) -> bytes:
        self.evict()
        return self.memory[::STRIDE]


def refused(a: str, b: str, trouble: Callable = limit) -> Mapped:
    file = Mapped(a)
    file.change(b"abcdefgh")
    with trouble(b) as errors:
        error = outcome(file.memory.flush)
        assert error in errors, f"msync gives {error}"
        for _ in range(8):  # Before Linux 6.16 msync may return at the first error, and later calls get the others.
            outcome(file.memory.flush)
    return file


def reports_and_goes_on(a: str, b: str, trouble: Callable) -> None:
    file = refused(a, b, trouble)
    assert f"/{os.path.basename(a)}/f".encode() in read(f"{top_a}/.ctrl/error"), "the error log lacks the file"
    equal(file.marks(), b"abcdefgh")
    file.change(b"ABCDEFGH")
    file.memory.flush()
    equal((file.marks(), read(f"{b}/f")[::STRIDE]), (b"ABCDEFGH", b"ABCDEFGH"))
    file.memory.close()
    os.close(file.fd)


@case
def a_mapping_outlasts_a_limit(a: str, b: str) -> None:
    reports_and_goes_on(a, b, limit)


@case
def pages_use_the_reserve_and_then_wait(a: str, b: str) -> None:
    file = Mapped(a)
    with full_disk(b):
        file.change(b"abcdefgh")
        file.memory.flush()
    with ThreadPoolExecutor() as threads, full_disk(b, 14):
        file.change(b"ABCDEFGH")
        sync = threads.submit(outcome, os.fsync, file.fd)
        assert not wait([sync], timeout=1).done, f"fsync gives {sync.result()}"
        equal(read(f"{b}/f")[::STRIDE], b"abcdefgh")
    equal((sync.result(), read(f"{b}/f")[::STRIDE]), (None, b"ABCDEFGH"))


def a_mapping_outlasts_a_minute_without_disk_space(a: str, b: str) -> None:
    reports_and_goes_on(a, b, lambda directory: full_disk(directory, 14))


if FULL:
    case(a_mapping_outlasts_a_minute_without_disk_space)


@case
def a_mapping_outlasts_an_outage(a: str, b: str) -> None:
    reports_and_goes_on(a, b, outage)


@case
def msync_and_close_fail_although_a_later_page_is_stored(a: str, b: str) -> None:
    file = refused(a, b)
    file.change(b"A")
    equal(outcome(file.memory.flush), "EDQUOT")
    file.memory.close()
    equal(outcome(os.close, file.fd), "EDQUOT")
    wait_until(10, lambda: read(file.path)[::STRIDE] == b"A" + bytes(7), "the file shows what is stored")


@case
def a_refused_page_never_overwrites_a_newer_one(a: str, b: str) -> None:
    first, second = refused(a, b), Mapped(a)
    second.change(b"ABCDEFGH")
    second.memory.flush()
    os.pwrite(first.fd, b"x", 1)
    equal(read(f"{b}/f")[::STRIDE], b"ABCDEFGH")


@case
def writes_holes_and_truncations_change_refused_pages(a: str, b: str) -> None:
    file = refused(a, b)
    os.pwrite(file.fd, b"A", 0)
    os.pwrite(file.fd, b"x", STRIDE + 1)
    punch_hole = 3
    checked(libc.fallocate(file.fd, punch_hole, ctypes.c_long(2 * STRIDE), ctypes.c_long(STRIDE + 1)))
    os.ftruncate(file.fd, 5 * STRIDE + 1)
    os.ftruncate(file.fd, 8 * STRIDE)
    equal((file.marks(), file.memory[STRIDE:STRIDE + 2]), (b"Ab\0\0ef\0\0", b"bx"))
    put(file.path)
    os.ftruncate(file.fd, 8 * STRIDE)
    equal(file.marks(), bytes(8))


@case
def only_the_change_of_another_holder_replaces_refused_pages(a: str, b: str) -> None:
    file = refused(a, b)
    with open(f"{a}/lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        equal(file.marks(), b"abcdefgh")
    with open(f"{b}/lock", "w") as lock, open(f"{b}/f", "r+b") as there:
        fcntl.flock(lock, fcntl.LOCK_EX)
        there.write(b"B")
    with open(f"{a}/lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        equal(file.marks(), b"B" + bytes(7))


@case
def refused_pages_survive_an_upgrade(a: str, b: str) -> None:
    file = refused(a, b)
    subprocess.run((os.environ["RGKVFS"], "upgrade", top_a), check=True, stdout=subprocess.DEVNULL)
    equal(file.marks(), b"abcdefgh")


@case
def sqlite_keeps_its_commits_on_a_full_disk(a: str, b: str) -> None:
    db = sqlite3.connect(f"{a}/db", isolation_level=None)
    db.executescript("pragma journal_mode = wal; pragma synchronous = full; create table t (x)")
    reader = ("sqlite3", "-init", os.devnull, f"{a}/db", "select count(*) from t")
    subprocess.run(reader, capture_output=True, check=True)
    for _ in range(20):
        db.execute("insert into t values (randomblob(300))")
    with full_disk(b):
        subprocess.run(reader, capture_output=True)
    subprocess.run(reader, capture_output=True)
    db.execute("insert into t values (0)")
    db.close()
    equal(subprocess.check_output(reader), b"21\n")


def sqlite_gets_an_error(a: str, b: str, trouble: Callable) -> None:
    command = ("sqlite3", "-init", os.devnull, f"{a}/db")
    query = "select count(*) from t"
    subprocess.run((*command, "pragma journal_mode = wal; create table t (x); insert into t values (1)",
                    ".shell kill -9 $PPID"), capture_output=True)
    second_reader = f".shell {' '.join(command)} '{query}'"
    with trouble(b):
        first = subprocess.run((*command, query, second_reader, query), capture_output=True, text=True)
    assert first.returncode > 0 and "disk I/O error" in first.stderr, first
    equal(subprocess.check_output((*command, query)), b"1\n")


@case
def sqlite_gets_no_signal_at_a_limit(a: str, b: str) -> None:
    sqlite_gets_an_error(a, b, limit)


@case
def sqlite_gets_no_signal_on_a_full_disk(a: str, b: str) -> None:
    sqlite_gets_an_error(a, b, full_disk)


@case
def sqlite_goes_on_after_a_refused_open(a: str, b: str) -> None:
    for name, other_writers in (("alone", 0), ("beside", 1)):
        command = ("sqlite3", "-init", os.devnull, f"{a}/{name}")
        subprocess.run((*command, "pragma journal_mode = wal; create table t (x)", ".shell kill -9 $PPID"),
                       capture_output=True)
        db = sqlite3.connect(f"{a}/{name}", isolation_level=None)
        with limit(b), contextlib.suppress(sqlite3.OperationalError):
            db.execute("select * from t")
            raise AssertionError("the -shm file has grown beyond the limit")
        for _ in range(other_writers):
            subprocess.run((*command, "insert into t values (1)"), check=True)
        db.execute("insert into t values (2)")
        db.close()
        equal(int(subprocess.check_output((*command, "select count(*) from t"))), other_writers + 1)


@case
def a_page_beyond_the_bound_fails_and_is_not_set_back(a: str, b: str) -> None:
    file, size = Mapped(a, 65 << 20), 65 << 20
    with limit(b):
        file.memory[::PAGE] = b"x" * (size // PAGE)
        equal(outcome(file.memory.flush), "EDQUOT")
        # Before Linux 6.16 msync may return while pages are in flight. A close waits for them, and then gives EIO.
        assert outcome(os.close, os.dup(file.fd)) in ("EDQUOT", "EIO")
    file.evict()
    out, into = os.pipe()

    def first_byte(at: int) -> bytes:
        """The kernel reads the page for the pipe, so a failure is no signal."""
        return os.read(out, os.write(into, memoryview(file.memory)[at:at + 1]))

    seen = [outcome(first_byte, at) for at in range(0, size, PAGE)]
    equal((seen.count(b"x") * PAGE, seen.count("EFAULT") * PAGE), (64 << 20, 1 << 20))

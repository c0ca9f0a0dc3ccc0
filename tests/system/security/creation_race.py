"""The cases of creation-race.sh. A user creates a file on the mount `a`, and root gives its name to a file on `b`."""
import ctypes
import fcntl
import itertools
import mmap
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence

from cases import Process, case, checked, equal, libc, outcome, put, read, top_a

RGKVFS = sys.argv[3]
USER, OTHER, STAFF = 4001, 4002, 4100
SECRET = b"salaries"
PR_SET_DUMPABLE = 4
numbers = itertools.count()


def become(user: int, groups: Sequence[int] = ()) -> None:
    os.setgroups(groups)
    os.setgid(user)
    os.setuid(user)
    checked(libc.prctl(PR_SET_DUMPABLE, ctypes.c_ulong(1)))  # Otherwise /proc/self/fd belongs to root.


def new_name(a: str, b: str) -> tuple[str, str]:
    """Returns an unused path on both mounts, in a directory that all users may change."""
    os.chmod(a, 0o777)
    name = f"f{next(numbers)}"
    return f"{a}/{name}", f"{b}/{name}"


def take_name(path: str, mode: int, value: bytes = SECRET, group: int = 0) -> None:
    put(f"{path}.new", value)
    os.setxattr(f"{path}.new", "user.note", SECRET)
    os.chown(f"{path}.new", 0, group)
    os.chmod(f"{path}.new", mode)
    os.rename(f"{path}.new", path)


def state(path: str) -> object:
    st = os.stat(path)
    return read(path), st.st_mode, st.st_uid, st.st_gid, st.st_mtime_ns, st.st_nlink, os.getxattr(path, "user.note")


def creator(path: str, flags: int, use: Callable[[int], object], groups: Sequence[int] = ()) -> Process:
    """Starts a process of USER that creates the file. At its next step it calls `use` with the descriptor."""
    def steps() -> Iterator[None]:
        become(USER, groups)
        fd = os.open(path, flags | os.O_CREAT, 0o644)
        yield
        use(fd)
    return Process(steps)


def copy_into(fd: int, source: str) -> None:
    with open(source, "rb") as f:
        os.copy_file_range(f.fileno(), fd, os.fstat(f.fileno()).st_size)


def uses(source: str) -> dict[str, Callable[[int], object]]:
    """Returns the ways to use a descriptor. Those that read return the bytes."""
    return {
        "read": lambda fd: os.pread(fd, 99, 0),
        "map": lambda fd: os.fstat(fd).st_size and mmap.mmap(fd, 0, mmap.MAP_PRIVATE, mmap.PROT_READ)[:],
        "reopen": lambda fd: read(f"/proc/self/fd/{fd}"),
        "getxattr": lambda fd: os.getxattr(fd, "user.note"),
        "write": lambda fd: os.write(fd, b"job"),
        "upload": lambda fd: os.write(fd, bytes(3 << 20)),
        "copy": lambda fd: copy_into(fd, source),
        "empty": lambda fd: os.ftruncate(fd, 0),
        "resize": lambda fd: os.ftruncate(fd, 3),
        "allocate": lambda fd: os.posix_fallocate(fd, 0, 1 << 20),
        "chmod": lambda fd: os.fchmod(fd, 0o666),
        "utime": lambda fd: os.utime(fd, (1, 1)),
        "setxattr": lambda fd: os.setxattr(fd, "user.note", b"job"),
        "lock": lambda fd: fcntl.flock(fd, fcntl.LOCK_EX),
    }


@case
def no_call_reaches_a_private_file(a: str, b: str) -> None:
    put(f"{a}/source", b"s" * 100000)
    ways = itertools.product(uses(f"{a}/source").items(), (0, os.O_TRUNC, os.O_APPEND), (False, True))
    for (name, use), flags, looks in ways:
        here, there = new_name(a, b)

        def attempt(fd: int) -> None:
            if looks:
                os.stat(here)
            for _ in range(2):  # A failed creation must not change what the next call reaches.
                assert outcome(use, fd) != SECRET, f"{name} reads the file"
                outcome(os.fsync, fd)
            outcome(os.close, fd)

        job = creator(here, os.O_RDWR | flags, attempt)
        take_name(there, 0o600)
        before = state(there)
        job.step()
        equal((name, flags, looks, state(there)), (name, flags, looks, before))


@case
def a_refused_write_is_reported(a: str, b: str) -> None:
    for flags, value in itertools.product((0, os.O_TRUNC, os.O_APPEND), (SECRET, b"")):
        here, there = new_name(a, b)
        job = creator(here, os.O_WRONLY | flags,
                      lambda fd: equal("ESTALE" in (outcome(os.write, fd, b"job"), outcome(os.close, fd)), True))
        take_name(there, 0o644, value)
        job.step()
        equal(read(there), value)


@case
def a_file_that_may_only_be_written_is_not_read(a: str, b: str) -> None:
    here, there = new_name(a, b)
    job = creator(here, os.O_RDWR, lambda fd: equal(outcome(os.pread, fd, 99, 0) in (b"", "ESTALE"), True))
    take_name(there, 0o622)
    job.step()


def append(fd: int) -> None:
    os.write(fd, b" job")
    os.close(fd)


@case
def two_users_share_a_log_that_both_may_write(a: str, b: str) -> None:
    for (mode, groups), looks in itertools.product(((0o666, [OTHER]), (0o660, [STAFF])), (False, True)):
        here, there = new_name(a, b)
        job = creator(here, os.O_WRONLY | os.O_APPEND, append, groups)
        take_name(there, mode, group=STAFF)
        if looks:
            os.stat(here)
        job.step()
        equal(read(there), SECRET + b" job")


@case
def access_control_lists_decide_who_shares_a_log(a: str, b: str) -> None:
    for entry, mode, added in (f"u:{USER}:rw", 0o600, b" job"), (f"u:{USER}:-", 0o666, b""):
        here, there = new_name(a, b)
        job = creator(here, os.O_WRONLY | os.O_APPEND, lambda fd: outcome(append, fd))
        take_name(there, mode)
        subprocess.run(["setfacl", "-m", entry, there], check=True)
        job.step()
        equal(read(there), SECRET + added)


@case
def two_users_share_a_log_whose_mode_both_have_set(a: str, b: str) -> None:
    here, there = new_name(a, b)

    def steps() -> Iterator[None]:
        become(USER, [STAFF])
        fd = os.open(here, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        os.fchown(fd, -1, STAFF)
        os.fchmod(fd, 0o660)
        yield
        append(fd)

    job = Process(steps)
    take_name(there, 0o660, group=STAFF)
    job.step()
    equal(read(there), SECRET + b" job")


@case
def racing_writers_lose_no_line(a: str, b: str) -> None:
    """A directory with a default access control list stores a new file at its open, so its race takes another path."""
    os.mkdir(f"{a}/plain")
    os.mkdir(f"{a}/listed")
    subprocess.run(["setfacl", "-m", f"d:u:{USER}:rwx", f"{a}/listed"], check=True)
    names = [f"{directory}/{i}" for directory in ("plain", "listed") for i in range(40)]
    script = 'cd "$0" && for name; do echo line >>"$name" || exit; done'
    writers = [subprocess.Popen(["sh", "-c", script, top, *names]) for top in (a, a, b, b)]
    equal([writer.wait() for writer in writers], [0] * 4)
    equal({read(f"{b}/{name}") for name in names}, {b"line\n" * 4})


@case
def no_file_is_joined_in_a_directory_that_was_restricted(a: str, b: str) -> None:
    for looks in False, True:
        here, there = new_name(a, b)
        job = creator(here, os.O_RDWR, lambda fd: equal(outcome(os.pread, fd, 99, 0) in (b"", "ESTALE"), True))
        os.chmod(b, 0o700)
        take_name(there, 0o666)
        if looks:
            os.stat(here)
        job.step()


@case
def root_joins_the_log_of_another_user(a: str, b: str) -> None:
    here, there = new_name(a, b)
    fd = os.open(here, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    take_name(there, 0o600)
    os.chown(there, USER, USER)
    append(fd)
    equal(read(there), SECRET + b" job")


@case
def a_user_who_has_joined_a_file_does_not_own_it(a: str, b: str) -> None:
    def attempt(fd: int) -> None:
        os.write(fd, b" job")
        equal(outcome(os.fchmod, fd, 0o600), "EPERM")
        equal(outcome(os.utime, fd, (1, 1)), "EPERM")
        equal(outcome(read, f"/proc/self/fd/{fd}"), "EACCES")

    here, there = new_name(a, b)
    job = creator(here, os.O_WRONLY | os.O_APPEND, attempt)
    take_name(there, 0o622)
    job.step()
    equal((read(there), os.stat(there).st_mode & 0o777), (SECRET + b" job", 0o622))


@case
def a_file_that_was_closed_by_fchmod_joins_no_open_one(a: str, b: str) -> None:
    here, there = new_name(a, b)
    fd = os.open(here, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    os.fchmod(fd, 0o600)
    take_name(there, 0o666, b"")
    equal(outcome(os.write, fd, b"password"), "ESTALE")
    equal(read(there), b"")


@case
def the_mode_of_the_creation_admits_nobody_to_the_joined_file(a: str, b: str) -> None:
    """A file lease holds the other user's call after the kernel's permission check, and before the mount sees it."""
    calls: list[Callable[[str], object]] = [read, lambda path: os.truncate(path, 0)]
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGIO])
    os.umask(0)
    for call in calls:
        here, there = new_name(a, b)
        fd = os.open(here, os.O_RDWR | os.O_CREAT, 0o666)
        fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        other = os.fork()
        if not other:
            become(OTHER)
            os._exit(outcome(call, here) != "EACCES")
        signal.sigwait([signal.SIGIO])
        take_name(there, 0o600)
        fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_UNLCK)
        equal((os.waitpid(other, 0)[1], read(there)), (0, SECRET))


@case
def a_creation_keeps_its_creator_through_an_upgrade(a: str, b: str) -> None:
    here, there = new_name(a, b)
    member = creator(here, os.O_WRONLY | os.O_APPEND, append, [STAFF])
    closed_here, closed_there = new_name(a, b)
    stranger = creator(closed_here, os.O_WRONLY | os.O_APPEND, lambda fd: equal(outcome(append, fd), "ESTALE"))
    subprocess.run([RGKVFS, "upgrade", top_a], check=True, capture_output=True)
    take_name(there, 0o660, group=STAFF)
    take_name(closed_there, 0o660, group=STAFF)
    member.step()
    stranger.step()
    equal((read(there), read(closed_there)), (SECRET + b" job", SECRET))

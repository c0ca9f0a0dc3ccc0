#!/bin/bash
# Control files, .ctrl/txn, watches and snapshots: the reply of each to each call, and to calls across their borders.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
one_group
mount_start b || exit 1
mkdir "$m/d" && echo '# text' >"$m/d/f"
check "a snapshot" wait_until 30 mkdir "$m/.snapshots/s"

check "the cases" cases "$m" "$work/b" <<'PY'
import fcntl, select, struct
from collections.abc import Callable

os.chdir(top_a)
FILES = [".ctrl/version", ".ctrl/txn", ".ctrl/watch/d/f", ".snapshots/s/d/f"]
DIRS = [".ctrl/mount", ".ctrl/watch/d", ".snapshots/s/d"]


def reply(call: Callable[..., object], *args: object) -> str:
    try: call(*args)
    except OSError as e: return errno.errorcode[e.errno].replace("ENOTSUP", "EOPNOTSUPP")
    return "ok"


def expect(subjects: list, table: dict[str, tuple[Callable[..., object], str]]) -> None:
    """A row has a call, and its reply for each subject."""
    for name, (call, wanted) in table.items():
        equal((name, [reply(call, s) for s in subjects]), (name, wanted.split()))


def range_lock(fd: int, command: int, kind: int) -> int:
    return struct.unpack("hhqqi4x", fcntl.fcntl(fd, command, struct.pack("hhqqi4x", kind, 0, 0, 0, 0)))[0]


def events_of(fd: int) -> int:
    poller = select.poll()
    poller.register(fd, select.POLLIN | select.POLLOUT)
    return sum(events for _, events in poller.poll(0))


@case
def calls_by_name_get_the_reply_of_their_tree(a: str, b: str) -> None:
    expect(FILES, {
        "statfs": (os.statvfs, "ok ok ok ok"),
        "access": (lambda p: checked(libc.access(p.encode(), os.W_OK)), "ok ok ok ok"),  # The kernel decides, for root.
        "open": (lambda p: os.close(os.open(p, os.O_WRONLY)), "EPERM ok EPERM EROFS"),
        "chmod": (lambda p: os.chmod(p, 0o600), "EPERM EPERM EPERM EROFS"),
        "truncate": (lambda p: os.truncate(p, 0), "ok ok EPERM EROFS"),
        "unlink": (os.unlink, "EPERM EPERM EPERM EROFS"),
        "getxattr": (lambda p: os.getxattr(p, "user.a"), "ENODATA ENODATA EOPNOTSUPP ENODATA"),
        "a label": (lambda p: os.getxattr(p, "system.other"), "EOPNOTSUPP EOPNOTSUPP EOPNOTSUPP EOPNOTSUPP"),
        "listxattr": (os.listxattr, "ok ok EOPNOTSUPP ok"),
        "setxattr": (lambda p: os.setxattr(p, "user.a", b"1"), "EOPNOTSUPP EOPNOTSUPP EPERM EROFS"),
        "removexattr": (lambda p: os.removexattr(p, "user.a"), "ENODATA ENODATA EPERM EROFS"),
    })


@case
def calls_on_open_files_get_the_reply_of_their_tree(a: str, b: str) -> None:
    fds = [os.open(p, os.O_RDONLY) for p in FILES]
    expect(fds, {
        "fsync": (os.fsync, "ok ok EINVAL ok"),
        "lseek": (lambda fd: os.lseek(fd, 0, os.SEEK_DATA), "EINVAL EINVAL ESPIPE ok"),
        "getlk": (lambda fd: range_lock(fd, fcntl.F_GETLK, fcntl.F_WRLCK), "ok ok ENOLCK ok"),
        "setlk": (lambda fd: range_lock(fd, fcntl.F_SETLK, fcntl.F_RDLCK), "ok ok ENOLCK ok"),
        "its unlock": (lambda fd: range_lock(fd, fcntl.F_SETLK, fcntl.F_UNLCK), "ok ok ok ok"),
        "shared flock": (lambda fd: fcntl.flock(fd, fcntl.LOCK_SH), "ok ok ENOLCK ok"),
        "exclusive flock": (lambda fd: fcntl.flock(fd, fcntl.LOCK_EX), "ok ok ENOLCK EROFS"),
        "their unlock": (lambda fd: fcntl.flock(fd, fcntl.LOCK_UN), "ok ok ENOLCK ok"),
    })
    both = select.POLLIN | select.POLLOUT
    equal([events_of(fd) for fd in fds], [both, both, 0, select.POLLIN])
    expect(fds, {"close": (os.close, "ok ok ok ok")})


@case
def no_tree_takes_a_new_name(a: str, b: str) -> None:
    refused = "EPERM EPERM EROFS"
    expect([f"{d}/new" for d in DIRS], {
        "create": (put, refused),
        "mkdir": (os.mkdir, refused),
        "mknod": (os.mkfifo, refused),
        "symlink": (lambda p: os.symlink("f", p), refused),
    })
    expect([os.open(d, os.O_DIRECTORY) for d in DIRS], {"fsync": (os.fsync, "ok EINVAL ok")})


@case
def no_name_crosses_a_border(a: str, b: str) -> None:
    expect([f"{d}/new" for d in DIRS], {
        "rename from the store": (lambda p: os.rename("d/f", p), "EPERM EPERM EROFS"),
        "link from the store": (lambda p: os.link("d/f", p), "EPERM EPERM EROFS"),
        "rename from a snapshot": (lambda p: os.rename(FILES[3], p), "EROFS EROFS EROFS"),
        "link from a snapshot": (lambda p: os.link(FILES[3], p), "EXDEV EXDEV EROFS"),
    })
    expect(FILES, {
        "rename to the store": (lambda p: os.rename(p, f"{a}/f"), "EPERM EPERM EPERM EROFS"),
        "link to the store": (lambda p: os.link(p, f"{a}/f"), "EPERM EPERM EPERM EXDEV"),
        "link to a snapshot": (lambda p: os.link(p, f"{DIRS[2]}/new"), "EROFS EROFS EROFS EROFS"),
    })


@case
def a_copy_crosses_a_border(a: str, b: str) -> None:
    for source in FILES[0], FILES[3]:
        os.copy_file_range(os.open(source, os.O_RDONLY), copy := os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT), 4)
        os.close(copy)
        equal(read(f"{b}/f"), read(source)[:4])
    put(f"{a}/text", f"put {os.path.basename(a)}/g = 1\ncommit\n".encode())
    os.copy_file_range(os.open(f"{a}/text", os.O_RDONLY), os.open(".ctrl/txn", os.O_WRONLY), 4096)
    equal(read(f"{b}/g"), b"1")


@case
def a_lock_on_a_control_file_holds_on_its_mount_until_the_close(a: str, b: str) -> None:
    def waits_for_lock():
        yield
        fcntl.flock(os.open(".ctrl/join", os.O_RDWR), fcntl.LOCK_EX)
    waiter = Process(waits_for_lock)
    holder, other, elsewhere = [os.open(f"{top}/.ctrl/join", os.O_RDWR) for top in (top_a, top_a, top_b)]
    fcntl.flock(holder, fcntl.LOCK_EX)
    range_lock(holder, fcntl.F_OFD_SETLK, fcntl.F_WRLCK)
    expect([other, elsewhere], {"flock": (lambda fd: fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB), "EAGAIN ok")})
    equal(range_lock(other, fcntl.F_OFD_GETLK, fcntl.F_RDLCK), fcntl.F_WRLCK)
    os.write(waiter.go, b".")
    wait_until(20, lambda: b"op=lock " in read(".ctrl/mount/inflight"), "the lock call waits")
    os.close(holder)
    waiter.wait()
    equal(range_lock(other, fcntl.F_OFD_GETLK, fcntl.F_RDLCK), fcntl.F_UNLCK)
PY
done_testing

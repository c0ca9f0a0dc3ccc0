"""Makes the same random system calls on ext4 and on a volume, as several users.

    volume_random.py RGKVFS NODE WORK EXT4 SEED CALLS

Results and errnos must be equal, and so must all attributes after each call. A time is equal if the same call set it.
Now and then the contents are compared, too, and the volume with what the shared mount WORK/a and a new mount show.
The first difference ends the run and prints the last calls; the seed repeats them.

Not compared are the times of access after a read, the sizes of directories, the order of listings, and the exact
bounds of holes. `identity` and `is_ignored_chown` name the differences in rgkv-calls(7) that the calls meet.
"""
import bisect
import collections
import contextlib
import errno
import fcntl
import hashlib
import os
import stat
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from volume_random_calls import MIB, NAMES, PLANNERS, USERS, Call, Dice, NothingOpen, Side, checked, libc, rmdir, unlink

RGKVFS, NODE, WORK, EXT4 = sys.argv[1:5]
SEED, CALLS = map(int, sys.argv[5:7])
RESERVED = (".ctrl", ".snapshots")  # These are ordinary names below the root.
ENTRIES_MAX = 60
BUSY_SECONDS = 30
PAGE = 4096
CLOCK_REALTIME_COARSE, MS_REMOUNT = 5, 32

Description = dict[str, dict[str, Any]]  # path or slot -> attribute -> value


class Difference(Exception):
    pass


def outcome(call: Callable[..., Any], *arguments: Any) -> Any:
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


@contextlib.contextmanager
def as_user(uid: int, gid: int, groups: list[int]) -> Iterator[None]:
    os.setgroups(groups)
    os.setegid(gid)
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(0)


class Timeline:
    """Tells from a file's time which call has set it."""

    def __init__(self) -> None:
        self.starts_ns: list[int] = []

    def begin_call(self) -> None:
        """The kernel takes times from a clock that lags by up to a tick. This waits until that clock has caught up."""
        self.starts_ns.append(time.time_ns())
        while time.clock_gettime_ns(CLOCK_REALTIME_COARSE) <= self.starts_ns[-1]:
            time.sleep(0.0005)

    def origin(self, time_ns: int) -> str | int:
        was_given = not self.starts_ns[0] <= time_ns <= time.time_ns()
        return time_ns if was_given else f"call {bisect.bisect(self.starts_ns, time_ns) - 1}"


# ---- what a tree looks like ----

def walk(path: str = ".") -> Iterator[tuple[str, os.stat_result]]:
    """The tree below the working directory."""
    status = os.lstat(path)
    yield path, status
    if not stat.S_ISDIR(status.st_mode):
        return
    for entry in sorted(os.scandir(path), key=lambda entry: entry.name):
        if path == "." and entry.name in RESERVED and SEED % 2:
            continue
        listed = entry.inode(), entry.is_dir(follow_symlinks=False), entry.is_symlink()
        found = os.lstat(entry.path)
        if listed != (found.st_ino, stat.S_ISDIR(found.st_mode), stat.S_ISLNK(found.st_mode)):
            raise Difference(f"{entry.path!r} is listed as {listed}, but is {found}")
        yield from walk(entry.path)


def contents(target: str | int) -> str:
    """A digest of the pages that are not zeros. Holes are skipped, so data that is called a hole shows as a difference,
    and so do gigabytes of a hole that are called data."""
    fd = os.open(target if isinstance(target, str) else f"/proc/self/fd/{target}", os.O_RDONLY)
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    digest, end = hashlib.md5(), 0
    while (start := outcome(os.lseek, fd, end, os.SEEK_DATA)) != "ENXIO":
        end = os.lseek(fd, start, os.SEEK_HOLE)
        if not 0 < end - start < 100 * MIB:
            raise Difference(f"{target!r} has data from {start} to {end}")
        data = os.pread(fd, end - start, start)
        for at in range(0, len(data), PAGE):
            if page := data[at:at + PAGE].rstrip(b"\0"):
                digest.update(b"%d:%b" % (start + at, page))
    os.close(fd)
    return digest.hexdigest()[:8]


def attributes(target: str | int, status: os.stat_result, thorough: bool) -> dict[str, Any]:
    found = {"mode": oct(status.st_mode), "uid": status.st_uid, "gid": status.st_gid, "links": status.st_nlink,
             "inode": status.st_ino, "atime": status.st_atime_ns, "mtime": status.st_mtime_ns,
             "ctime": status.st_ctime_ns, "size": None if stat.S_ISDIR(status.st_mode) else status.st_size}
    if stat.S_ISLNK(status.st_mode):
        found["target"] = os.readlink(target)
    elif thorough:
        found["xattrs"] = {name: os.getxattr(target, name) for name in os.listxattr(target) if name.startswith("user.")}
    if thorough and stat.S_ISREG(status.st_mode):
        found["contents"] = contents(target)
        found["is sparse"] = status.st_blocks * 512 < 100 * MIB
    return found


def describe(side: Side, thorough: bool) -> Description:
    os.chdir(side.top)
    return ({path: attributes(path, status, thorough) for path, status in walk()} |
            {f"slot {slot}": attributes(fd, os.fstat(fd), thorough) for slot, fd in sorted(side.files.items())})


def portable(description: Description, timeline: Timeline) -> Description:
    """Without what differs between two file systems: an inode's number becomes its first name."""
    first_names: dict[int, str] = {}
    return {name: found | {"inode": first_names.setdefault(found["inode"], name), "atime": None,
                           "mtime": timeline.origin(found["mtime"]), "ctime": timeline.origin(found["ctime"])}
            for name, found in description.items()}


def as_shared(description: Description) -> Description:
    """A shared mount has no open files of the owner, and does not count the links of directories. The root of a mount
    has the inode number 1."""
    return {name: found | ({"links": None} if found["size"] is None else {}) | ({"inode": None} if name == "." else {})
            for name, found in description.items() if not name.startswith("slot")}


def compare(where: str, found: Description, wanted: Description) -> None:
    lines = [f"{name!r} is {'missing' if name in wanted else 'extra'}" for name in found.keys() ^ wanted.keys()]
    lines += [f"{name!r}: {key} is {found[name].get(key)!r:.80}, wanted {value!r:.80}" for name in wanted
              if name in found for key, value in wanted[name].items() if found[name].get(key) != value]
    if lines:
        raise Difference("\n  ".join([f"{where}:", *lines[:8]]))


# ---- what FUSE does not tell a mount; volume_calls.py checks what a volume does then ----

def identity(uid: int, call_name: str, local: Side) -> tuple[int, int, list[int]]:
    """A supplementary group becomes the primary one if the call might have to keep setgid for its members."""
    gid, groups = USERS[uid]
    if call_name in ("truncate", "chown", "create", "open_file", "open_again"):
        bits = stat.S_ISGID
    elif call_name in ("write", "pwrite", "fallocate", "copy_file_range"):
        bits = stat.S_ISGID | stat.S_ISUID
    else:
        return uid, gid, groups
    os.chdir(local.top)
    for status in [status for _, status in walk()] + [os.fstat(fd) for fd in local.files.values()]:
        if status.st_gid in groups and not stat.S_ISDIR(status.st_mode) and \
                status.st_mode & (bits | stat.S_IXGRP) == bits:
            return uid, status.st_gid, []
    return uid, gid, groups


def is_ignored_chown(call_name: str, drawn: list[Any], results: list[Any], local: Side) -> bool:
    """A stranger's chown(-1, -1) of a setuid or setgid file that is open for writing changes nothing, without EPERM."""
    if (call_name, drawn[-2:], results) != ("chown", [-1, -1], ["EPERM", None]):
        return False
    target = os.fstat(local.files[drawn[-3]]) if isinstance(drawn[-3], int) else os.lstat(f"{local.top}/{drawn[-3]}")
    return any(os.path.samestat(target, os.fstat(fd)) and fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE != os.O_RDONLY
               for fd in local.files.values())


# ---- the run ----

class Run:
    """Odd seeds work in the volume's root. Every third seed has a small cache, so that the mount evicts and loads."""

    def __init__(self) -> None:
        self.name, below = f"random{SEED}", "" if SEED % 2 else "/top"
        self.mount_point = f"{WORK}/{self.name}"
        self.local, self.volume, self.shared = (Side(f"{top}/{self.name}{below}") for top in (EXT4, WORK, f"{WORK}/a"))
        self.timeline, self.dice = Timeline(), Dice(SEED)
        self.dice.local, self.dice.names = self.local, NAMES + (() if SEED % 2 else RESERVED)
        self.trace: collections.deque[str] = collections.deque(maxlen=int(os.environ.get("TRACE", 12)))
        self.succeeded: set[str] = set()
        self.unobserved_calls = 0  # A look at the volume loads it, so some calls follow without one.
        os.mkdir(self.mount_point)
        self.mount()
        self.timeline.begin_call()
        for side in self.local, self.volume:
            os.makedirs(side.top, exist_ok=True)
            os.chmod(side.top, 0o777)
            os.utime(side.top)

    def mount(self) -> None:
        options = f"volume={self.name},allow_other" + (",cache_size=1M" if SEED % 3 == 0 else "")
        self.daemon = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", RGKVFS, "-f", NODE, self.mount_point,
                                        "-o", options], cwd="/")
        while not os.path.ismount(self.mount_point):
            assert self.daemon.poll() is None, f"the mount has ended with status {self.daemon.returncode}"
            time.sleep(0.01)

    def close_all(self) -> None:
        os.chdir("/")
        for side in self.local, self.volume:
            for slot in list(side.files):
                side.close(slot)

    def unmount(self) -> None:
        """Any program that looks at all mounts, or at this process in /proc, makes the mount busy for a moment."""
        self.close_all()
        end = time.monotonic() + BUSY_SECONDS
        while (result := outcome(checked, libc.umount2(self.mount_point.encode(), 0))) is not None:
            assert result == "EBUSY" and time.monotonic() < end, f"umount gives {result}"
            time.sleep(0.01)
        assert self.daemon.wait() == 0, f"the mount has ended with status {self.daemon.returncode}"

    def plan(self) -> tuple[str, Call]:
        os.chdir(self.local.top)
        self.dice.entries = {path: status.st_mode for path, status in walk()}
        crowded = len(self.dice.entries) > ENTRIES_MAX
        weights = [weight * (10 if crowded and planner in (unlink, rmdir) else 1)
                   for planner, weight in PLANNERS.items()]
        while True:
            planner, self.dice.drawn = self.dice.choices(list(PLANNERS), weights)[0], []
            with contextlib.suppress(NothingOpen):
                return planner.__name__, planner(self.dice)

    def call(self, number: int) -> None:
        name, call = self.plan()
        uid, umask = self.dice.choice((0, 0, *USERS)), self.dice.choice((0, 0, 0o022, 0o077))
        user = identity(uid, name, self.local)
        os.umask(umask)
        self.timeline.begin_call()
        results = []
        for side in self.local, self.volume:
            os.chdir(side.top)
            with as_user(*user):
                results.append(outcome(call, side))
        arguments = ", ".join(f"{value!r:.60}" for value in self.dice.drawn)
        self.trace.append(f"{number}: user {user}, umask {umask:o}: {name}({arguments}) = {results[0]}")
        if results[0] != results[1] and not is_ignored_chown(name, self.dice.drawn, results, self.local):
            raise Difference(f"the volume answers {results[1]}")
        if results[0] not in errno.errorcode.values():
            self.succeeded.add(name)

    def compare_with_ext4(self, thorough: bool) -> Description:
        found = describe(self.volume, thorough)
        compare("the volume differs from ext4", portable(found, self.timeline),
                portable(describe(self.local, thorough), self.timeline))
        return found

    def compare_with_shared_mount(self) -> None:
        found = self.compare_with_ext4(thorough=True)
        subprocess.run(["sync", self.mount_point], check=True)
        compare("a shared mount differs from the volume", as_shared(describe(self.shared, True)), as_shared(found))

    def compare_after_remount(self) -> None:
        self.close_all()
        before = self.compare_with_ext4(thorough=True)
        self.unmount()
        self.mount()
        compare("a new mount differs from the last one", describe(self.volume, True), before)

    def remount(self) -> None:
        self.unmount()
        self.mount()
        self.unobserved_calls = 40

    def shrink_kernel_caches(self) -> None:
        """A remount in place makes the kernel forget the names and inodes that are not in use."""
        checked(libc.mount(None, self.mount_point.encode(), None, MS_REMOUNT, None))
        self.unobserved_calls = 20

    def upgrade(self) -> None:
        subprocess.run([RGKVFS, "upgrade", self.mount_point], check=True, cwd="/", stdout=subprocess.DEVNULL)

    def step(self, number: int) -> None:
        self.call(number)
        if self.unobserved_calls:
            self.unobserved_calls -= 1
            return
        self.compare_with_ext4(thorough=self.dice.random() < 0.03)
        if self.dice.random() < 0.03:
            event = self.dice.choice((self.compare_with_shared_mount, self.compare_after_remount, self.remount,
                                      self.shrink_kernel_caches, self.shrink_kernel_caches, self.upgrade))
            self.trace.append(event.__name__)
            event()


def main() -> int:
    run = Run()
    try:
        for number in range(1, CALLS + 1):
            run.step(number)
        run.compare_with_shared_mount()
        run.compare_after_remount()
        run.unmount()
    except (Difference, OSError, AssertionError, subprocess.CalledProcessError) as error:
        print(*run.trace, f"seed {SEED}: {type(error).__name__}: {error}", sep="\n")
        libc.umount2(run.mount_point.encode(), 2)
        return 1
    print(f"seed {SEED}: {CALLS} calls are equal; {len(run.succeeded)} of {len(PLANNERS)} kinds have succeeded")
    return 0


sys.exit(main())

"""The cases of by-name.sh. The calls go through `a`, and the other programs change the name through `b`."""
import collections
import itertools
import os
import select
import traceback
from collections.abc import Callable

from cases import FULL, case, checked, equal, libc, outcome, put, read, replace

ROUNDS = 200 if FULL else 12
RIVALS = 3
USER = 4001
Calls = dict[str, Callable[[str], object]]


def opens(flags: int) -> Callable[[str], object]:
    def call(path: str) -> None:
        fd = os.open(path, flags, 0o600)
        try:
            if flags & (os.O_WRONLY | os.O_RDWR):
                os.write(fd, b"written")
            else:
                os.read(fd, 99)
        finally:
            os.close(fd)
    return call


def link(path: str) -> None:
    """As on ext4, link(2) fails with ENOENT if the file has lost its last name since the lookup."""
    result = outcome(os.link, path, f"{path}.link")
    assert result in (None, "ENOENT"), result
    if not result:
        os.unlink(f"{path}.link")


def access(path: str) -> None:
    checked(libc.access(path.encode(), os.R_OK))


def remove_attribute(path: str) -> None:
    result = outcome(os.removexattr, path, "user.other")
    assert result in (None, "ENODATA", "ENOENT"), result


ANY_TYPE: Calls = {
    "lstat": os.lstat,
    "lchown": lambda path: os.lchown(path, 0, 12),
    "lutimes": lambda path: os.utime(path, (1, 2), follow_symlinks=False),
}
ATTRIBUTES: Calls = ANY_TYPE | {
    "chmod": lambda path: os.chmod(path, 0o750),
    "touch": os.utime,
    "access": access,
    "setxattr": lambda path: os.setxattr(path, "user.other", b"x"),
    "removexattr": remove_attribute,
    "listxattr": os.listxattr,
    "etag": lambda path: os.getxattr(path, "user.rgkv.etag"),
}
FILE: Calls = ATTRIBUTES | {
    "ttl": lambda path: os.setxattr(path, "user.rgkv.ttl", b"1h"),
    "truncate to 0": lambda path: os.truncate(path, 0),
    "truncate to 3": lambda path: os.truncate(path, 3),
    "link": link,
    "read": opens(os.O_RDONLY),
    "O_TRUNC": opens(os.O_WRONLY | os.O_TRUNC),
}
CREATIONS: Calls = {
    "O_CREAT": opens(os.O_RDWR | os.O_CREAT),
    "O_CREAT and O_TRUNC": opens(os.O_WRONLY | os.O_CREAT | os.O_TRUNC),
    "O_CREAT and O_APPEND": opens(os.O_WRONLY | os.O_CREAT | os.O_APPEND),
}


def race(change: Callable[[str], object], work: Callable[[], object]) -> None:
    """Runs `work` while other processes repeat `change`, to which they pass a name of their own."""
    stop, stopper = os.pipe()
    rivals = []
    for number in range(RIVALS):
        rivals.append(os.fork())
        if not rivals[-1]:
            os.close(stopper)
            try:
                while not select.select([stop], [], [], 0)[0]:
                    change(f"new{number}")
            except BaseException:
                traceback.print_exc()
                os._exit(1)
            os._exit(0)
    try:
        work()
    finally:
        os.close(stopper)
        statuses = [os.waitpid(pid, 0)[1] for pid in rivals]
    equal(statuses, [0] * RIVALS)


def repeat(calls: Calls, path: str, allowed: tuple[str, ...] = ()) -> None:
    """Makes each call ROUNDS times. Only the errors in `allowed` may occur."""
    errors: collections.Counter[str] = collections.Counter()
    for _, (name, call) in itertools.product(range(ROUNDS), calls.items()):
        result = outcome(call, path)
        if isinstance(result, str) and result not in allowed:
            errors[f"{name}: {result}"] += 1
    assert not errors, dict(errors)


@case
def calls_on_a_replaced_file_succeed(a: str, b: str) -> None:
    def change(new: str) -> None:
        os.mknod(f"{b}/{new}")
        os.rename(f"{b}/{new}", f"{b}/f")
    change("first")
    race(change, lambda: repeat(FILE | CREATIONS, f"{a}/f"))


@case
def calls_on_a_removed_file_succeed_or_find_no_file(a: str, b: str) -> None:
    def change(_: str) -> None:
        outcome(os.mknod, f"{b}/f")
        outcome(os.unlink, f"{b}/f")
    race(change, lambda: repeat(FILE, f"{a}/f", ("ENOENT",)))
    race(change, lambda: repeat(CREATIONS, f"{a}/f"))


@case
def several_programs_write_a_name_that_others_replace_and_remove(a: str, b: str) -> None:
    def change(new: str) -> None:
        outcome(put, f"{b}/f", b"value")
        outcome(os.unlink, f"{b}/f")
        put(f"{b}/{new}", b"value")
        os.rename(f"{b}/{new}", f"{b}/f")
    calls = CREATIONS | {name: FILE[name] for name in ("read", "truncate to 0", "touch")}

    def work(*_: str) -> None:
        for _round in range(3):
            repeat(calls, f"{a}/f", ("ENOENT",))
    race(change, lambda: race(work, work))


@case
def calls_on_a_replaced_directory_succeed(a: str, b: str) -> None:
    def change(new: str) -> None:
        os.mkdir(f"{b}/{new}")
        os.rename(f"{b}/{new}", f"{b}/d")
    change("first")
    race(change, lambda: repeat(ATTRIBUTES, f"{a}/d"))


@case
def calls_on_a_replaced_link_and_through_it_succeed(a: str, b: str) -> None:
    def change(new: str) -> None:
        os.symlink("f", f"{b}/{new}")
        os.rename(f"{b}/{new}", f"{b}/link")
    put(f"{b}/f")
    change("first")
    race(change, lambda: repeat(ATTRIBUTES | {"readlink": lambda path: equal(os.readlink(path), "f")}, f"{a}/link"))


@case
def a_user_never_changes_the_file_that_has_replaced_their_own(a: str, b: str) -> None:
    """Root's files keep a second name, by which they are examined afterwards."""
    def change(new: str) -> None:
        os.mknod(f"{b}/{new}")
        os.chown(f"{b}/{new}", USER, USER)
        os.rename(f"{b}/{new}", f"{b}/f")
        os.link(f"{b}/secret.{new}", f"{b}/{new}")
        os.rename(f"{b}/{new}", f"{b}/f")

    def reads_no_secret(path: str) -> None:
        assert read(path) != b"secret"

    def work() -> None:
        os.seteuid(USER)
        calls = {name: FILE[name] for name in ("chmod", "lutimes", "setxattr", "truncate to 0", "O_TRUNC")}
        repeat(calls | {"read": reads_no_secret}, f"{a}/f", ("EACCES", "EPERM"))

    def state(path: str) -> object:
        return read(path), os.stat(path).st_mode, os.stat(path).st_mtime_ns, os.listxattr(path)

    secrets = [f"{b}/secret.new{number}" for number in range(RIVALS)]
    for path in secrets:
        put(path, b"secret")
        os.chmod(path, 0o600)
    before = [state(path) for path in secrets]
    change("new0")
    race(change, work)
    os.seteuid(0)
    equal([state(path) for path in secrets], before)


@case
def a_cached_name_of_a_replaced_file_leads_to_the_new_one(a: str, b: str) -> None:
    put(f"{b}/f")
    for mode in 0o601, 0o602, 0o603:
        os.stat(f"{a}/f")
        replace(f"{b}/f", b"new")
        os.chmod(f"{a}/f", mode)
        equal(os.stat(f"{b}/f").st_mode & 0o777, mode)
        replace(f"{b}/f", b"new")
        os.setxattr(f"{a}/f", "user.k", b"v")
        equal(os.listxattr(f"{b}/f"), ["user.k"])
        replace(f"{b}/f", b"new")
        os.truncate(f"{a}/f", 1)
        equal(read(f"{b}/f"), b"n")


@case
def a_ttl_for_a_replaced_file_that_is_open_is_no_matter_of_permissions(a: str, b: str) -> None:
    """The first attempt must fail with ESTALE, so that the kernel repeats a call by name. A call through a descriptor
    is not repeated, so it shows that error."""
    put(f"{b}/f")
    with open(f"{a}/f", "rb") as old:
        replace(f"{b}/f", b"new")
        equal(outcome(os.setxattr, old.fileno(), "user.rgkv.ttl", b"1h"), "ESTALE")


@case
def a_call_that_misses_twice_acts_on_what_it_has_found(a: str, b: str) -> None:
    """A path through O_PATH, as in glibc's lchmod(3), leads to the removed file at both attempts."""
    put(f"{b}/f", b"old value")
    os.setxattr(f"{b}/f", "user.k", b"old")
    old, path = os.open(f"{b}/f", os.O_RDWR), f"/proc/self/fd/{os.open(f'{a}/f', os.O_PATH)}"
    replace(f"{b}/f", b"stranger")
    stranger = os.stat(f"{b}/f")
    equal(os.getxattr(path, "user.k"), b"old")
    os.chmod(path, 0o604)
    os.setxattr(path, "user.k", b"changed")
    os.truncate(path, 3)
    equal((os.fstat(old).st_mode & 0o777, os.fstat(old).st_size, os.getxattr(old, "user.k")), (0o604, 3, b"changed"))
    put(path, b"a longer value")
    equal((os.fstat(old).st_size, read(path)), (14, b"a longer value"))
    equal((os.stat(f"{b}/f"), read(f"{b}/f"), os.listxattr(f"{b}/f")), (stranger, b"stranger", []))

"""Descriptors that are open for writing during a rollback (V20): open_writers.py MOUNT OTHER_MOUNT ROLLBACK_COMMAND…

The command rolls the directory `app` back. The descriptors belong to OTHER_MOUNT."""
import errno
import mmap
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

here, there = Path(sys.argv[1]), Path(sys.argv[2])
OLD = b"1" * 8192


def write_at(fd: int) -> None:
    os.pwrite(fd, b"2" * 4096, 4096)


def change_mapping(fd: int) -> None:
    with mmap.mmap(fd, len(OLD)) as mapping:
        mapping[:1] = b"2"
        mapping.flush()


def copy_into(fd: int) -> None:
    with open(there / "other" / "large", "rb") as source:
        os.copy_file_range(source.fileno(), fd, 1 << 20)


CASES: dict[str, tuple[int, Callable[[int], object]]] = {
    "in-place": (os.O_RDWR, write_at),
    "changed": (os.O_RDWR, write_at),
    "arrived": (os.O_RDWR, write_at),
    "synchronous": (os.O_WRONLY | os.O_SYNC, write_at),
    "append": (os.O_WRONLY | os.O_APPEND, lambda fd: os.write(fd, b"line\n")),
    "replace": (os.O_WRONLY | os.O_TRUNC, write_at),
    "upload": (os.O_WRONLY | os.O_TRUNC, lambda fd: os.write(fd, b"2" * (5 << 20))),
    "copy": (os.O_WRONLY | os.O_TRUNC, copy_into),
    "truncate": (os.O_RDWR, lambda fd: os.ftruncate(fd, 10)),
    "allocate": (os.O_RDWR, lambda fd: os.posix_fallocate(fd, 0, 1 << 20)),
    "mapped": (os.O_RDWR, change_mapping),
    "new": (os.O_WRONLY | os.O_CREAT, write_at),
}


def shard_of(path: Path) -> bytes:
    return os.getxattr(path, "user.rgkv.shard")


def make_in_other_shard(directory: Path) -> Path:
    for n in range(100):
        path = here / f"far{n}"
        path.mkdir()
        if shard_of(path) != shard_of(directory):
            return path
    sys.exit("all directories are in one shard")


def error_of(change: Callable[[int], object], fd: int) -> int:
    """A buffered change fails at the fsync."""
    try:
        change(fd)
        os.fsync(fd)
    except OSError as e:
        return e.errno
    return 0


def run(verb: str) -> None:
    subprocess.run([*sys.argv[3:], verb, "app@before", here], check=True, stdout=subprocess.DEVNULL)


(here / "app").mkdir()
(here / "other").mkdir()
(here / "other" / "large").write_bytes(b"2" * (1 << 20))
for name in CASES.keys() - {"new", "arrived"}:
    (here / "app" / name).write_bytes(OLD)
far = make_in_other_shard(here / "app")
(far / "arrived").write_bytes(OLD)
fds = {"arrived": os.open(there / far.name / "arrived", os.O_RDWR)}
(far / "arrived").rename(here / "app" / "arrived")
run("snapshot")

for name in CASES.keys() - {"arrived"}:
    fds[name] = os.open(there / "app" / name, CASES[name][0])
assert not error_of(write_at, fds["changed"])
elsewhere = os.open(there / "other" / "log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
reader = os.open(there / "app" / "in-place", os.O_RDONLY)
run("rollback")

for name, (_, change) in CASES.items():
    error = error_of(change, fds[name])
    assert error == errno.ESTALE or (name == "mapped" and error == errno.EIO), (name, error)
    try:
        os.close(fds[name])
    except OSError:
        pass
found = {path.name: path.read_bytes() for path in (here / "app").iterdir()}
assert found == dict.fromkeys(CASES.keys() - {"new"}, OLD), [name for name in found if found[name] != OLD]
assert os.read(reader, len(OLD)) == OLD
assert not error_of(write_at, elsewhere), "a descriptor of another directory works"
for name, (flags, change) in CASES.items():
    fd = os.open(there / "app" / name, flags)
    assert not error_of(change, fd), f"{name}: a new descriptor works"
    os.close(fd)
    assert (here / "app" / name).read_bytes() != OLD, name

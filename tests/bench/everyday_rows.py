"""The workloads of everyday.sh.

A row is a generator. It prepares its files, yields the function that is timed, receives that function's result, and
checks it.
"""
import collections
import functools
import os
import random
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any

from checked import expect_file, write_whole

MIB = 1 << 20
PAGE = 4096
MTIME = 1_600_000_000
FILES_PER_DIRECTORY = 15
MODULES = "argparse, asyncio, decimal, email.parser, http.client, json, logging, subprocess, tarfile, unittest"
ENVIRONMENT = {"LC_ALL": "C", "GIT_CONFIG_NOSYSTEM": "1"} | {
    name: value for name, value in os.environ.items() if name in ("PATH", "LD_PRELOAD") or name.startswith("SLOW_SYNC")}

Row = collections.namedtuple("Row", "title count program run")
Sample = collections.namedtuple("Sample", "seconds counts")
Steps = Generator[Callable[[], Any], Any, None]
Workload = Callable[["System", int], Steps]
ROWS: dict[str, Row] = {}


class WrongResult(Exception):
    pass


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise WrongResult(f"{what}: {found!r:.100}, but {wanted!r:.100} is right")


def run(*command: str, cwd: str | None = None, **environment: str) -> str:
    return subprocess.run(command, cwd=cwd, env=ENVIRONMENT | environment, check=True, text=True,
                          stdout=subprocess.PIPE).stdout


def read_file(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def write_file(path: str, data: bytes) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(data)


# ---- inputs, made once in the local directory ----

@functools.cache
def tree_files(count: int) -> dict[str, bytes]:
    """Path -> contents. The sizes are those of source files, and every tenth file has the word "needle"."""
    rng = random.Random(1)
    files = {}
    for i in range(count):
        directory = i // FILES_PER_DIRECTORY
        text = rng.randbytes(min(int(rng.lognormvariate(7.5, 1.1)) + 1, 100_000)).hex("\n", 32)
        files[f"d{directory // 12}/d{directory}/f{i}.c"] = (text + ("\n" if i % 10 else "\nneedle\n")).encode()
    return files


@functools.cache
def tree_source(work: str, count: int) -> str:
    """A git repository, whose files are in `tree`."""
    source = f"{work}/source{count}"
    for name, data in tree_files(count).items():
        path = f"{source}/tree/{name}"
        write_file(path, data)
        os.chmod(path, 0o644)
        os.utime(path, (MTIME, MTIME))
    for command in ("init -q -b main --template=", "add tree", "commit -q -m tree", "gc -q"):
        run("git", "-c", "user.name=bench", "-c", "user.email=bench@example.org", *command.split(), cwd=source)
    return source


@functools.cache
def tree_archive(work: str, count: int) -> tuple[str, str]:
    """An archive of that repository, and one of `tree` alone."""
    source = tree_source(work, count)
    run("tar", "-cf", f"{source}.git.tar", "-C", source, ".git", "tree")
    run("tar", "-cf", f"{source}.tar", "-C", source, "tree")
    return f"{source}.git.tar", f"{source}.tar"


@functools.cache
def library_files() -> tuple[str, list[str]]:
    """The files of Python's library that an import of MODULES reads, relative to its directory."""
    paths = run(sys.executable, "-S", "-c", f"""import sys, {MODULES}
for module in list(sys.modules.values()):
    print(getattr(module, '__file__', ''), getattr(module, '__cached__', ''))""").split()
    top = os.path.dirname(os.__file__)
    return top, sorted({os.path.relpath(p, top) for p in paths if p.startswith(top) and os.path.exists(p)})


@functools.cache
def random_bytes(count: int) -> bytes:
    return random.Random(count).randbytes(count)


class System:
    def __init__(self, kind: str, title: str, mount: str, rows: list[str], work: str) -> None:
        self.kind, self.title, self.mount, self.rows, self.work = kind, title, mount, rows, work
        self.top = f"{mount}/{os.path.basename(mount)}"  # Mounts of one cluster share no files.
        self.samples: dict[str, list[Sample]] = collections.defaultdict(list)
        self.failed: set[str] = set()
        os.mkdir(self.top)

    def drain(self) -> None:
        """Waits until the store has all changes that a volume has queued."""
        if self.kind in ("volume", "oldvolume"):
            fd = os.open(self.mount, os.O_RDONLY | os.O_DIRECTORY)
            os.fsync(fd)
            os.close(fd)

    def counters(self) -> list[int]:
        """Round trips and FUSE requests so far. Only rgkvfs counts them."""
        try:
            stats = dict(line.split() for line in read_file(f"{self.mount}/.ctrl/mount/stats").splitlines())
        except FileNotFoundError:
            return []
        return [int(stats[name]) for name in (b"round_trips", b"kernel_requests") if name in stats]

    def repository(self, count: int) -> str:
        path = f"{self.top}/repository"
        if not os.path.exists(path):
            os.mkdir(path)
            run("tar", "-xf", tree_archive(self.work, count)[0], "-C", path)
        return path

    def file(self, name: str, data: bytes) -> str:
        path = f"{self.top}/{name}"
        if not os.path.exists(path):
            write_file(path, data)
        return path


# ---- the rows ----

def row(name: str, title: str, count: int, program: str | None = None) -> Callable[[Workload], Workload]:
    """The row is left out if `program` is not installed."""
    def register(function: Workload) -> Workload:
        ROWS[name] = Row(title, count, program, function)
        return function
    return register


@row("git", "`git status`, {:,} files", 2000)
def git_status(system: System, count: int) -> Steps:
    path = system.repository(count)
    write_file(f"{path}/untracked", b"x")
    status = functools.partial(run, "git", "status", "--porcelain", cwd=path)
    status()  # The first one writes the index anew.
    expect("the status", (yield status), "?? untracked\n")


@row("ls", "`ls -lR`", 2000)
def ls(system: System, count: int) -> Steps:
    path = system.repository(count)
    listing = yield lambda: run("ls", "-lR", f"{path}/tree")
    sizes = {words[-1]: int(words[4]) for words in map(str.split, listing.splitlines()) if words and words[0][0] == "-"}
    expect("the sizes", sizes, {os.path.basename(name): len(data) for name, data in tree_files(count).items()})


@row("grep", "`grep -r`, second time", 2000)
def grep(system: System, count: int) -> Steps:
    search = functools.partial(run, "grep", "-r", "needle", cwd=f"{system.repository(count)}/tree")
    search()
    found = yield search
    expect("the matches", sorted(found.split()),
           sorted(f"{name}:needle" for name, data in tree_files(count).items() if b"needle" in data))


@row("import", "Python imports its library from the mount", 1)
def python_import(system: System, count: int) -> Steps:
    path = f"{system.top}/library"
    if not os.path.exists(path):
        top, names = library_files()
        for name in names:
            os.makedirs(os.path.dirname(f"{path}/{name}"), exist_ok=True)
            shutil.copy2(f"{top}/{name}", f"{path}/{name}")
    start = functools.partial(run, sys.executable, "-S", "-c", f"import {MODULES}; print(json.__file__)",
                              PYTHONPATH=path)
    start()
    expect("the module", (yield start), f"{path}/json/__init__.py\n")


@row("stat", "{:,} `stat` of one file", 10000)
def stat(system: System, count: int) -> Steps:
    path = system.file("small", random_bytes(100))
    expect("the sizes", (yield lambda: {os.stat(path).st_size for _ in range(count)}), {100})


@row("open", "{:,} times open, read, close", 5000)
def open_read_close(system: System, count: int) -> Steps:
    path = system.file("small", random_bytes(100))

    def once() -> bytes:
        fd = os.open(path, os.O_RDONLY)
        data = os.read(fd, PAGE)
        os.close(fd)
        return data
    expect("the contents", (yield lambda: {once() for _ in range(count)}), {random_bytes(100)})


@row("sqlite", "{:,} SQLite selects", 3000)
def sqlite(system: System, count: int) -> Steps:
    path = f"{system.top}/database"
    if not os.path.exists(path):
        db = sqlite3.connect(path)
        db.execute("create table squares (n integer primary key, square)")
        db.executemany("insert into squares values (?, ?)", ((n, n * n) for n in range(count)))
        db.commit()
        db.close()

    def select() -> list[int]:
        db = sqlite3.connect(path)
        squares = [db.execute("select square from squares where n = ?", (n,)).fetchall()[0][0] for n in range(count)]
        db.close()
        return squares
    expect("the rows", (yield select), [n * n for n in range(count)])


def expect_tree(path: str, count: int, mtime: int | None = None) -> None:
    for name, data in tree_files(count).items():
        fd = os.open(f"{path}/{name}", os.O_RDONLY)
        status, found = os.fstat(fd), os.read(fd, len(data) + 1)
        os.close(fd)
        expect(name, (status.st_mode, status.st_mtime, found), (0o100644, mtime or status.st_mtime, data))


def unpack(system: System, count: int) -> Callable[[], str]:
    return functools.partial(run, "tar", "-xf", tree_archive(system.work, count)[1], "-C", system.top)


@row("tar", "`tar x`, {:,} files", 2000)
def tar(system: System, count: int) -> Steps:
    shutil.rmtree(f"{system.top}/tree", ignore_errors=True)
    yield unpack(system, count)
    expect_tree(f"{system.top}/tree", count, MTIME)


@row("rm", "`rm -r`", 2000)
def remove(system: System, count: int) -> Steps:
    if not os.path.exists(f"{system.top}/tree"):
        unpack(system, count)()
    yield lambda: run("rm", "-r", f"{system.top}/tree")
    expect("the tree is listed", "tree" in os.listdir(system.top), False)


def write_blocks(path: str, blocks: Iterable[bytes], sync: bool) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    for block in blocks:
        write_whole(fd, block)
    if sync:
        os.fsync(fd)
    os.close(fd)


@row("writes", "{:,} writes of 100 bytes to one file", 10000)
def short_writes(system: System, count: int) -> Steps:
    path, lines = f"{system.top}/lines", [b"%99d\n" % i for i in range(count)]
    yield lambda: write_blocks(path, lines, sync=False)
    expect("the contents", read_file(path), b"".join(lines))
    os.unlink(path)


@row("random", "{:,} random reads of 4 KiB in a file just read", 5000)
def random_reads(system: System, count: int) -> Steps:
    data = random_bytes(count * PAGE)
    path = system.file("pages", data)
    offsets = random.Random(2).choices(range(0, len(data), PAGE), k=count)
    read_file(path)

    def read() -> list[bytes]:
        fd = os.open(path, os.O_RDONLY)
        pages = [os.pread(fd, PAGE, offset) for offset in offsets]
        os.close(fd)
        return pages
    expect("the pages", (yield read), [data[offset:offset + PAGE] for offset in offsets])


def large_blocks(count: int) -> Iterator[bytes]:
    """Blocks of 1 MiB that differ from each other and cannot be compressed."""
    return (random_bytes(2 * MIB)[i % MIB:i % MIB + MIB] for i in range(count))


def count_bytes(path: str) -> int:
    block = bytearray(MIB)
    with open(path, "rb", buffering=0) as file:
        return sum(iter(lambda: file.readinto(block), 0))


@row("write", "writing {:,} MiB, with fsync", 256)
def write_large(system: System, count: int) -> Steps:
    path = f"{system.top}/large"
    if os.path.exists(path):
        os.unlink(path)
    yield lambda: write_blocks(path, large_blocks(count), sync=True)
    expect_file(path, large_blocks(count))


@row("read", "reading {:,} MiB", 256)
def read_large(system: System, count: int) -> Steps:
    path = f"{system.top}/large"
    if not os.path.exists(path):
        write_blocks(path, large_blocks(count), sync=True)
    with open(path, "rb") as file:  # The mount's page cache is dropped; the caches of the servers stay.
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    expect("the bytes read", (yield lambda: count_bytes(path)), count * MIB)
    expect_file(path, large_blocks(count))

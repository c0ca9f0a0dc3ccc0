"""The workloads and the table of everyday.sh, which mounts the file systems.

A row is a generator. It prepares its files, yields the function that is timed, receives that function's result, and
checks it. A row that fails has no time in the table, and the exit status is 1.
"""
import argparse
import collections
import contextlib
import functools
import os
import random
import shutil
import sqlite3
import statistics
import subprocess
import sys
import time

MIB = 1 << 20
PAGE = 4096
MTIME = 1_600_000_000
FILES_PER_DIRECTORY = 15
MODULES = "argparse, asyncio, decimal, email.parser, http.client, json, logging, subprocess, tarfile, unittest"
ENVIRONMENT = {"PATH": os.environ["PATH"], "LC_ALL": "C", "GIT_CONFIG_NOSYSTEM": "1"}

Sample = collections.namedtuple("Sample", "seconds counts")
Row = collections.namedtuple("Row", "title count run")
ROWS = {}


class WrongResult(Exception):
    pass


def expect(what, found, wanted):
    if found != wanted:
        raise WrongResult(f"{what}: {found!r:.100}, but {wanted!r:.100} is right")


def run(*command, cwd=None, **environment):
    return subprocess.run(command, cwd=cwd, env=ENVIRONMENT | environment, check=True, text=True,
                          stdout=subprocess.PIPE).stdout


def read_file(path):
    with open(path, "rb") as file:
        return file.read()


def write_file(path, data):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(data)


# ---- inputs, made once in the local directory ----

@functools.cache
def tree_files(count):
    """Path -> contents. The sizes are those of source files, and every tenth file has the word "needle"."""
    rng = random.Random(1)
    files = {}
    for i in range(count):
        directory = i // FILES_PER_DIRECTORY
        text = rng.randbytes(min(int(rng.lognormvariate(7.5, 1.1)) + 1, 100_000)).hex("\n", 32)
        files[f"d{directory // 12}/d{directory}/f{i}.c"] = (text + ("\n" if i % 10 else "\nneedle\n")).encode()
    return files


@functools.cache
def tree_archive(work, count):
    """An archive of a git repository, whose files are in `tree`, and one of `tree` alone."""
    source = f"{work}/source{count}"
    for name, data in tree_files(count).items():
        path = f"{source}/tree/{name}"
        write_file(path, data)
        os.chmod(path, 0o644)
        os.utime(path, (MTIME, MTIME))
    for command in ("init -q -b main --template=", "add tree", "commit -q -m tree", "gc -q"):
        run("git", "-c", "user.name=bench", "-c", "user.email=bench@example.org", *command.split(), cwd=source)
    run("tar", "-cf", f"{source}.git.tar", "-C", source, ".git", "tree")
    run("tar", "-cf", f"{source}.tar", "-C", source, "tree")
    return f"{source}.git.tar", f"{source}.tar"


@functools.cache
def library_files():
    """The files of Python's library that an import of MODULES reads, relative to its directory."""
    paths = run(sys.executable, "-S", "-c", f"""import sys, {MODULES}
for module in list(sys.modules.values()):
    print(getattr(module, '__file__', ''), getattr(module, '__cached__', ''))""").split()
    top = os.path.dirname(os.__file__)
    return top, sorted({os.path.relpath(p, top) for p in paths if p.startswith(top) and os.path.exists(p)})


@functools.cache
def random_bytes(count):
    return random.Random(count).randbytes(count)


class System:
    def __init__(self, title, mount, rows, work):
        self.title, self.mount, self.rows, self.work = title, mount, rows, work
        self.top = f"{mount}/{os.path.basename(mount)}"  # Mounts of one cluster share no files.
        self.samples = collections.defaultdict(list)
        self.failed = set()
        os.mkdir(self.top)

    def counters(self):
        """Round trips and FUSE requests so far. Only rgkvfs counts them."""
        try:
            stats = dict(line.split() for line in read_file(f"{self.mount}/.ctrl/mount/stats").splitlines())
        except FileNotFoundError:
            return []
        return [int(stats[name]) for name in (b"round_trips", b"kernel_requests") if name in stats]

    def repository(self, count):
        path = f"{self.top}/repository"
        if not os.path.exists(path):
            os.mkdir(path)
            run("tar", "-xf", tree_archive(self.work, count)[0], "-C", path)
        return path

    def file(self, name, data):
        path = f"{self.top}/{name}"
        if not os.path.exists(path):
            write_file(path, data)
        return path


# ---- the rows ----

def row(name, title, count):
    def register(function):
        ROWS[name] = Row(title, count, function)
    return register


@row("git", "`git status`, {:,} files", 2000)
def git_status(system, count):
    path = system.repository(count)
    write_file(f"{path}/untracked", b"x")
    status = functools.partial(run, "git", "status", "--porcelain", cwd=path)
    status()  # The first one writes the index anew.
    expect("the status", (yield status), "?? untracked\n")


@row("ls", "`ls -lR`", 2000)
def ls(system, count):
    path = system.repository(count)
    listing = yield lambda: run("ls", "-lR", f"{path}/tree")
    sizes = {words[-1]: int(words[4]) for words in map(str.split, listing.splitlines()) if words and words[0][0] == "-"}
    expect("the sizes", sizes, {os.path.basename(name): len(data) for name, data in tree_files(count).items()})


@row("grep", "`grep -r`, second time", 2000)
def grep(system, count):
    search = functools.partial(run, "grep", "-r", "needle", cwd=f"{system.repository(count)}/tree")
    search()
    found = yield search
    expect("the matches", sorted(found.split()),
           sorted(f"{name}:needle" for name, data in tree_files(count).items() if b"needle" in data))


@row("import", "Python imports its library from the mount", 1)
def python_import(system, count):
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
def stat(system, count):
    path = system.file("small", random_bytes(100))
    expect("the sizes", (yield lambda: {os.stat(path).st_size for _ in range(count)}), {100})


@row("open", "{:,} times open, read, close", 5000)
def open_read_close(system, count):
    path = system.file("small", random_bytes(100))

    def once():
        fd = os.open(path, os.O_RDONLY)
        data = os.read(fd, PAGE)
        os.close(fd)
        return data
    expect("the contents", (yield lambda: {once() for _ in range(count)}), {random_bytes(100)})


@row("sqlite", "{:,} SQLite selects", 3000)
def sqlite(system, count):
    path = f"{system.top}/database"
    if not os.path.exists(path):
        db = sqlite3.connect(path)
        db.execute("create table squares (n integer primary key, square)")
        db.executemany("insert into squares values (?, ?)", ((n, n * n) for n in range(count)))
        db.commit()
        db.close()

    def select():
        db = sqlite3.connect(path)
        squares = [db.execute("select square from squares where n = ?", (n,)).fetchall()[0][0] for n in range(count)]
        db.close()
        return squares
    expect("the rows", (yield select), [n * n for n in range(count)])


def unpack(system, count):
    return functools.partial(run, "tar", "-xf", tree_archive(system.work, count)[1], "-C", system.top)


@row("tar", "`tar x`, {:,} files", 2000)
def tar(system, count):
    shutil.rmtree(f"{system.top}/tree", ignore_errors=True)
    yield unpack(system, count)
    for name, data in tree_files(count).items():
        fd = os.open(f"{system.top}/tree/{name}", os.O_RDONLY)
        status, found = os.fstat(fd), os.read(fd, len(data) + 1)
        os.close(fd)
        expect(name, (status.st_mode, status.st_mtime, found), (0o100644, MTIME, data))


@row("rm", "`rm -r`", 2000)
def remove(system, count):
    if not os.path.exists(f"{system.top}/tree"):
        unpack(system, count)()
    yield lambda: run("rm", "-r", f"{system.top}/tree")
    expect("the tree is listed", "tree" in os.listdir(system.top), False)


def write_blocks(path, blocks, sync):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    for block in blocks:
        os.write(fd, block)
    if sync:
        os.fsync(fd)
    os.close(fd)


@row("writes", "{:,} writes of 100 bytes to one file", 10000)
def short_writes(system, count):
    path, lines = f"{system.top}/lines", [b"%99d\n" % i for i in range(count)]
    yield lambda: write_blocks(path, lines, sync=False)
    expect("the contents", read_file(path), b"".join(lines))
    os.unlink(path)


@row("random", "{:,} random reads of 4 KiB in a file just read", 5000)
def random_reads(system, count):
    data = random_bytes(count * PAGE)
    path = system.file("pages", data)
    offsets = random.Random(2).choices(range(0, len(data), PAGE), k=count)
    read_file(path)

    def read():
        fd = os.open(path, os.O_RDONLY)
        pages = [os.pread(fd, PAGE, offset) for offset in offsets]
        os.close(fd)
        return pages
    expect("the pages", (yield read), [data[offset:offset + PAGE] for offset in offsets])


def large_blocks(count):
    """Blocks of 1 MiB that differ from each other and cannot be compressed."""
    return (random_bytes(2 * MIB)[i % MIB:i % MIB + MIB] for i in range(count))


def count_right_blocks(path, count):
    with open(path, "rb", buffering=0) as file:
        return sum(file.read(MIB) == block for block in large_blocks(count)) - len(file.read(1))


@row("write", "writing {:,} MiB, with fsync", 256)
def write_large(system, count):
    path = f"{system.top}/large"
    if os.path.exists(path):
        os.unlink(path)
    yield lambda: write_blocks(path, large_blocks(count), sync=True)
    expect("the right blocks", count_right_blocks(path, count), count)


@row("read", "reading {:,} MiB", 256)
def read_large(system, count):
    path = f"{system.top}/large"
    if not os.path.exists(path):
        write_blocks(path, large_blocks(count), sync=True)
    with open(path, "rb") as file:  # The mount's page cache is dropped; the caches of the servers stay.
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    expect("the right blocks", (yield lambda: count_right_blocks(path, count)), count)


# ---- measuring ----

def sample(system, steps):
    timed = next(steps)
    idle, before = system.counters(), system.counters()  # Their difference is the cost of reading the counters.
    start = time.perf_counter()
    result = timed()
    seconds = time.perf_counter() - start
    after = system.counters()
    with contextlib.suppress(StopIteration):
        steps.send(result)
    return Sample(seconds, [max(0, a - b - (b - i)) for i, b, a in zip(idle, before, after)])


def measure(system, name, count):
    if name not in system.rows or name in system.failed:
        return
    try:
        system.samples[name].append(sample(system, ROWS[name].run(system, count)))
    except (WrongResult, OSError, subprocess.CalledProcessError, sqlite3.Error) as error:
        print(f"FAIL: {name} on {system.title}: {error}", file=sys.stderr)
        system.failed.add(name)


def cell(system, name):
    if name in system.failed:
        return "failed"
    if not system.samples[name]:
        return ""
    seconds, counts = zip(*system.samples[name])
    median = statistics.median(seconds)
    text = f"{median:.{3 if median < 0.1 else 2 if median < 10 else 1}f}"
    medians = " / ".join(f"{statistics.median_low(values):,}" for values in zip(*counts))
    return f"{text} ({medians})" if medians else text


def print_table(systems, counts, rounds):
    print("| |", " | ".join(system.title for system in systems), "|")
    print("| --- " * (len(systems) + 1) + "|")
    for name, count in counts.items():
        print("|", ROWS[name].title.format(count), "|", " | ".join(cell(system, name) for system in systems), "|")
    print(f"\nSeconds, medians of {rounds}. In brackets: round trips to the cluster / FUSE requests.")


def parse_rows(text):
    names = text.split(",") if text else list(ROWS)
    if not set(names) <= set(ROWS):
        sys.exit(f"{text}: the rows are {', '.join(ROWS)}")
    return names


def main():
    parser = argparse.ArgumentParser(prog="everyday.sh")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1)
    parser.add_argument("--rows", default="")
    parser.add_argument("--work", help=argparse.SUPPRESS)
    parser.add_argument("--system", nargs=3, action="append", default=[], help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.rounds < 1 or not options.scale > 0:
        parser.error("rounds and scale must be positive")
    counts = {name: max(1, round(ROWS[name].count * options.scale)) for name in parse_rows(options.rows)}
    systems = [System(title, mount, parse_rows(rows), options.work) for title, mount, rows in options.system]
    if not systems:
        return 0
    for turn in range(options.rounds):
        first = turn % len(systems)  # Each round begins with another system.
        for name, count in counts.items():
            for system in systems[first:] + systems[:first]:
                measure(system, name, count)
    print_table(systems, counts, options.rounds)
    return 1 if any(system.failed for system in systems) else 0


if __name__ == "__main__":
    sys.exit(main())

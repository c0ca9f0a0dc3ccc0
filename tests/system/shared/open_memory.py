"""The cases of open-memory.sh. `a` is on a new mount with a tiny cache, whose idle timer is held."""
import contextlib
import os
import subprocess
import time
from collections.abc import Callable, Iterator

from cases import FULL, Process, case, equal, put, read, replace, top_a, top_b

KIB = 1024
FILES = 10000 if FULL else 600
DATA = os.urandom(256 * KIB)
NAMES = [f"{i:04}" + "n" * 240 for i in range(700)]


def status_mib(key: str) -> int:
    words = read(f"/proc/{os.environ['MOUNT_PID']}/status").decode().split()
    return int(words[words.index(key + ":") + 1]) // KIB


@contextlib.contextmanager
def bounded(what: str, budget_mib: int) -> Iterator[None]:
    """Beside the budget, each open file may take 8 KiB, and the cache and the messages 12 MiB."""
    before, limit = status_mib("VmRSS"), budget_mib + 12 + FILES * 8 // KIB
    yield
    grown = status_mib("VmHWM") - before
    print(f"  {what}: {before} MiB + {grown} MiB")
    assert os.environ["SANITIZED"] or grown <= limit, f"more than {limit} MiB"


def upgrader() -> Callable[[], None]:
    """The process begins now, so that it inherits no open file."""
    def steps() -> Iterator[None]:
        yield
        command = [os.environ["RGKVFS"], "upgrade", top_a]
        assert any(subprocess.run(command).returncode == 0 for _ in range(3))  # A stalled disk is a reason to refuse.
        print(f"  after an upgrade: {status_mib('VmRSS')} MiB", flush=True)
    return Process(steps).step


def make_files(directory: str, size: int) -> None:
    """The files are clones, so they cost the cluster little."""
    put(f"{directory}/source", DATA[:size])
    with open(f"{directory}/source", "rb") as source:
        for i in range(FILES):
            with open(f"{directory}/{i}", "wb") as copy:
                equal(os.copy_file_range(source.fileno(), copy.fileno(), size, 0), size)


def begin_reading(path: str) -> int:
    fd = os.open(path, os.O_RDONLY)
    equal(os.read(fd, 100), DATA[:100])
    return fd


def begin_listing(path: str) -> tuple[str, Iterator[os.DirEntry[str]]]:
    stream = os.scandir(path)
    return next(stream).name, stream


def make_names(directory: str, names: list[str]) -> None:
    for name in names:
        os.mknod(f"{directory}/{name}")


def readers_keep_their_versions(a: str, b: str, size: int) -> None:
    upgrade = upgrader()
    make_files(b, size)
    put(f"{b}/inline", DATA[:4096])
    inline = begin_reading(f"{a}/inline")
    with bounded(f"{FILES} readers of {size // KIB} KiB", 16):
        fds = [begin_reading(f"{a}/{i}") for i in range(FILES)]
    put(f"{b}/inline", b"new")
    samples = (0, FILES // 2, FILES - 3)
    for i in samples:
        put(f"{b}/{i}", b"new")
        replace(f"{b}/{i + 1}", b"new")
        os.unlink(f"{b}/{i + 2}")
    upgrade()
    for _ in range(75 if FULL else 0):  # Changes move the logged time beyond the grace period.
        put(f"{b}/clock", b"tick")
        time.sleep(1)
    for _ in range(200):  # These readers displace the heads that are still cached.
        begin_reading(f"{a}/source")
    for fd in (fd for i in samples for fd in fds[i:i + 3]):
        equal(os.read(fd, size), DATA[100:size])
    equal(os.read(inline, size), DATA[100:4096])


@case
def large_files_keep_their_versions(a: str, b: str) -> None:
    readers_keep_their_versions(a, b, 256 * KIB)


@case
def small_files_keep_their_versions(a: str, b: str) -> None:
    readers_keep_their_versions(a, b, 120 * KIB)


def writers_lose_nothing(a: str, b: str, flags: int) -> None:
    upgrade = upgrader()
    old, new = DATA[:64 * KIB], DATA[-(32 if FULL else 128) * KIB:]
    samples = range(0, FILES, FILES // 20)
    make_files(b, len(old))
    with bounded(f"{FILES} writers", 32):
        fds = [os.open(f"{a}/{i}", flags) for i in range(FILES)]
        for fd in fds:
            equal(os.write(fd, new), len(new))
    upgrade()
    for i in samples:
        os.write(fds[i], DATA[:4096])
        assert not flags & os.O_TRUNC or read(f"{b}/{i}") == old, "half a file is published"
    for fd in fds:
        os.close(fd)
    for i in samples:
        equal(read(f"{b}/{i}"), new + DATA[:4096] + (b"" if flags & os.O_TRUNC else old[len(new) + 4096:]))


@case
def new_files_appear_whole(a: str, b: str) -> None:
    writers_lose_nothing(a, b, os.O_WRONLY | os.O_TRUNC)


@case
def patched_files_get_all_writes(a: str, b: str) -> None:
    writers_lose_nothing(a, b, os.O_WRONLY)


@case
def directories_list_each_name_once(a: str, b: str) -> None:
    upgrade = upgrader()
    make_names(b, NAMES)
    make_names(top_b, NAMES[:200])
    first_in_root, root = begin_listing(top_a)
    with bounded(f"{FILES} listings", 16 + 6):  # The first listings keep long replies.
        listings = [begin_listing(a) for _ in range(FILES)]
    equal([first_in_root] + [e.name for e in root], os.listdir(top_b))
    upgrade()
    for first, rest in listings[::FILES // 20]:
        equal([first] + [e.name for e in rest], NAMES)


@case
def snapshots_list_each_name_once(a: str, b: str) -> None:
    make_names(b, NAMES)
    put(f"{b}/file", DATA)
    paths = []
    for i in range(120):
        os.mkdir(f"{top_b}/.snapshots/{i}")
        paths += [f"{top_a}/{entrance}/{i}/{os.path.basename(a)}" for entrance in (".snapshots", ".ctrl/snapshots")]
    with bounded(f"{len(paths)} listings and {FILES} readers in snapshots", 16):
        listings = [begin_listing(path) for path in paths]
        for i in range(FILES):
            begin_reading(f"{paths[i % len(paths)]}/file")
    for first, rest in listings[::20]:
        equal([first] + [e.name for e in rest], NAMES + ["file"])


@case
def volumes_keep_little_for_an_open_file(a: str, b: str) -> None:
    os.mkdir(f"{a}/names")
    make_names(f"{a}/names", NAMES)
    with bounded(f"{FILES} writers and readers, and {FILES // 2} listings in a volume", 16):
        fds = [os.open(f"{a}/{i}", os.O_RDWR | os.O_CREAT) for i in range(FILES)]
        for fd in fds:
            os.write(fd, DATA[:32 * KIB])
        for fd in fds:
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            equal(os.pread(fd, 32 * KIB, 0), DATA[:32 * KIB])
        listings = [begin_listing(f"{a}/names") for _ in range(FILES // 2)]
    for first, rest in listings[::FILES // 20]:
        equal([first] + [e.name for e in rest], NAMES)

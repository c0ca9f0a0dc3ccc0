"""The cases of round-trips.sh. The mount `a` writes the files, and the round trips of the mount `b` are counted."""
import mmap
import os
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from cases import case, equal, outcome, put, read, top_a, top_b, wait_until

MIB = 1 << 20
USER = 1000
NAMES = 240


def counter(name: str) -> int:
    return int(dict(map(str.split, read(f"{top_b}/.ctrl/mount/stats").decode().splitlines()))[name])


def trips(action: Callable[[], object]) -> int:
    before = counter("round_trips")
    action()
    return counter("round_trips") - before


def assert_trips(limit: int, action: Callable[[], object]) -> None:
    assert (count := trips(action)) <= limit, f"{count} round trips, wanted at most {limit}"


def run(*command: str, user: int = 0) -> bytes:
    return subprocess.run(command, user=user, group=user, extra_groups=[], check=True, stdout=subprocess.PIPE).stdout


def await_leases(path: str) -> None:
    wait_until(30, lambda: trips(lambda: os.stat(path)) == 0, "the mount has read leases")


def create(paths: list[str]) -> None:
    """Creates files of one byte on the mount `a`. A path may be of either mount."""
    keys = [path.removeprefix(f"{top_a}/").removeprefix(f"{top_b}/") for path in paths]
    put(f"{top_a}/.ctrl/txn", "".join(f"put {key} = x\n" for key in keys).encode() + b"commit\n")


@case
def a_listing_of_the_root_brings_attributes_and_tiny_values(a: str, b: str) -> None:
    create(paths := [f"{top_b}/key{i}" for i in range(NAMES)])
    await_leases(b)
    assert_trips(NAMES // 10, lambda: (run("ls", "-l", top_b), equal(run("cat", *paths), b"x" * NAMES)))
    put(f"{top_a}/key1", b"changed")
    os.unlink(f"{top_a}/key2")
    os.rename(f"{top_a}/key3", f"{top_a}/key4")
    equal([outcome(read, path) for path in paths[:5]], [b"x", b"changed", "ENOENT", "ENOENT", b"x"])


@case
def one_new_name_leaves_the_cache_below_it_on(a: str, b: str) -> None:
    os.makedirs(f"{a}/site/lib")
    put(f"{a}/site/lib/config")
    await_leases(f"{b}/site/lib/config")
    put(f"{a}/site/new")
    time.sleep(0.5)
    assert_trips(10, lambda: [os.stat(f"{b}/site/lib/config") for _ in range(50)])


@case
def missed_lookups_bring_a_small_directory(a: str, b: str) -> None:
    create(paths := [f"{b}/{i}" for i in range(NAMES)])
    await_leases(b)
    assert_trips(NAMES // 10, lambda: [os.stat(path) for path in paths])
    put(f"{a}/new")
    os.truncate(f"{a}/7", 5)
    equal([os.stat(f"{b}/{name}").st_size for name in ("new", "7")], [0, 5])


@case
def a_listing_brings_the_acls(a: str, b: str) -> None:
    run("setfacl", "-m", f"u:{USER}:rx,d:u:{USER}:r,d:o::-", a)
    paths = [f"{b}/{i}" for i in range(60)]
    for path in paths:
        put(path.replace(b, a), b"x")
    await_leases(b)
    assert_trips(20, lambda: (equal(run("ls", "-l", b).count(b"+ "), 60), run("cat", *paths, user=USER)))
    run("setfacl", "-x", f"u:{USER}", f"{a}/7")
    equal(run("sh", "-c", f"cat {paths[7]} 2>/dev/null || echo refused", user=USER), b"refused\n")


@case
def parallel_creations_in_one_directory_need_only_their_commits(a: str, b: str) -> None:
    def create_and_check(number: int) -> None:
        before_ns = os.stat(f"{b}/d").st_mtime_ns
        put(f"{b}/d/{number}", b"x")
        assert os.stat(f"{b}/d").st_mtime_ns >= before_ns, "the time of the directory goes back"

    await_leases(b)
    os.mkdir(f"{b}/d")
    with ThreadPoolExecutor(16) as pool:
        assert_trips(NAMES * 5 // 4, lambda: list(pool.map(create_and_check, range(NAMES))))
    equal(sorted(os.listdir(f"{b}/d")), sorted(map(str, range(NAMES))))
    equal(os.stat(f"{b}/d").st_mtime_ns, os.stat(f"{a}/d").st_mtime_ns)


@case
def a_walk_of_a_snapshot_takes_attributes_from_the_listing(a: str, b: str) -> None:
    def walk(top: str) -> list[tuple[object, ...]]:
        with os.scandir(fd := os.open(top, os.O_RDONLY)) as entries:
            found = [(entry.name, os.stat(entry.name, dir_fd=fd, follow_symlinks=False)) for entry in entries]
        return sorted((name, s.st_mode, s.st_nlink, s.st_size, s.st_blocks, s.st_mtime_ns) for name, s in found)

    create([f"{a}/{i}" for i in range(NAMES)])
    os.link(f"{a}/1", f"{a}/link")
    os.symlink("1", f"{a}/symlink")
    os.truncate(f"{a}/2", MIB)
    os.mkdir(f"{a}/directory")
    os.mkdir(f"{top_a}/.snapshots/walked")
    wanted = walk(a)
    put(f"{a}/3", b"newer")
    assert_trips(NAMES // 10, lambda: equal(walk(b.replace(top_b, f"{top_b}/.snapshots/walked")), wanted))


def fetched_per_byte(a: str, b: str, size: int, read_record: Callable[[int, int], object]) -> float:
    """Reads four records at random. The cache keeps all that the mount fetches, including the read-ahead."""
    put(f"{a}/file", os.urandom(24 * MIB))
    await_leases(f"{b}/file")
    fd = os.open(f"{b}/file", os.O_RDONLY)
    before = counter("cache_bytes")
    for offset in (16, 1, 8, 22):
        read_record(fd, offset * MIB)
    time.sleep(0.5)
    return (counter("cache_bytes") - before) / (4 * size)


@case
def a_large_read_that_the_kernel_splits_is_not_sequential(a: str, b: str) -> None:
    unaligned = memoryview(mmap.mmap(-1, 2 * MIB))[16:][:MIB]
    assert 0.9 < (ratio := fetched_per_byte(a, b, MIB, lambda fd, at: os.preadv(fd, [unaligned], at))) < 2, ratio


@case
def three_small_reads_are_not_sequential(a: str, b: str) -> None:
    def read_record(fd: int, offset: int) -> None:
        for i in range(3):
            os.pread(fd, 4096, offset + i * 4096)

    assert 0.9 < (ratio := fetched_per_byte(a, b, 3 * 4096, read_record)) < 2, ratio

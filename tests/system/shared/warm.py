"""The cases of warm.sh. Without arguments it prints their names; `warm.py CASE WORK` runs one."""
import contextlib
import functools
import os
import re
import sys
import time

from timers import clock_stopped

MIB = 1 << 20
CASES = {}


def case(function):
    CASES[function.__name__] = function


def read(path):
    with open(path, "rb") as file:
        return file.read()


def write(path, data):
    with open(path, "wb") as file:
        file.write(data)


@functools.cache
def control_directory(mount: str) -> int:
    """A path through the mount's root may start a request for the root's attributes, which are not leased."""
    return os.open(f"{mount}/.ctrl", os.O_PATH)


def control(mount: str, name: str) -> str:
    return read(os.open(name, os.O_RDONLY, dir_fd=control_directory(mount))).decode()


def counter(mount, name):
    return int(dict(line.split() for line in control(mount, "mount/stats").splitlines())[name])


def set_options(mount, words):
    write(f"{mount}/.ctrl/mount/options", words.encode())


def until(what, holds):
    end = time.monotonic() + 20
    while not holds():
        assert time.monotonic() < end, what


def round_trips(mount, action):
    before = counter(mount, "round_trips")
    action()
    return counter(mount, "round_trips") - before


def warm_up(mount, action):
    """Waits for the leases, which a mount gets only after the leader has logged it as a holder."""
    until("the work keeps asking the cluster", lambda: round_trips(mount, action) == 0)


@contextlib.contextmanager
def kept_warm(mount, action):
    """A lease lapses if a busy machine delays its renewal, so the mount's clock stands still within this block."""
    warm_up(mount, action)
    with clock_stopped():
        warm_up(mount, action)  # The clock may have stopped between two leases.
        yield


def node_requests(work, marks, mark):
    """The node's counts by operation. It reports them late, so the symlink with the number `mark` ends the wait."""
    def counts():
        found = re.findall(r'^rgkv_node_requests_total\{.*op="(\w+)".*\} (\d+)$',
                           control(f"{work}/none", "metrics"), re.M)
        return {op: int(count) for op, count in found}
    os.symlink("x", f"mark{mark}", dir_fd=marks)
    until("the node does not report", lambda: counts().get("symlink", 0) >= mark)
    return counts()


def make_tree(top):
    for directory in "a", "a/b", "c":
        os.makedirs(f"{top}/{directory}")
        for size in 0, 100, 5000, 300_000:
            write(f"{top}/{directory}/{size}", b"x" * size)
    os.link(f"{top}/c/100", f"{top}/a/hard")
    os.setxattr(f"{top}/c/100", "user.name", b"value")


def read_tree(top):
    seen = 0
    for directory, _, names in os.walk(top):
        assert not os.path.lexists(f"{directory}/absent")
        for path in (f"{directory}/{name}" for name in names):
            assert len(read(path)) == os.stat(path).st_size
            assert all(os.getxattr(path, name) == b"value" for name in os.listxattr(path))
            seen += 1
    assert seen >= 13


@case
def warm_work_sends_only_renewals(work):
    top = f"{work}/a/warm"
    make_tree(f"{work}/none/warm")
    os.symlink("c/100", f"{work}/none/warm/link")
    os.mkdir(f"{work}/none/marks")
    marks = os.open(f"{work}/none/marks", os.O_PATH)
    os.chdir(top)  # The attributes of the cluster's root are not leased.
    with kept_warm(f"{work}/a", lambda: read_tree(".")):
        before = node_requests(work, marks, 2)  # The tree has the first symlink.
        for _ in range(3):
            read_tree(".")
        after = node_requests(work, marks, 3)
    sent = {op: after[op] - before.get(op, 0) for op in after if after[op] != before.get(op, 0)}
    sent.pop("cache_renew", None)
    sent.pop("time", None)  # The mounts' health probes.
    # The mark: its mount has no cache for the name, nor for the directory, whose mode the kernel checks twice.
    assert sent == {"stat": 3, "symlink": 1}, sent


@case
def own_changes_keep_the_cache_warm(work):
    mount = f"{work}/a"
    make_tree(f"{mount}/own")
    os.chdir(f"{mount}/own")

    def look():
        read_tree(".")
        assert os.listdir("new") == ["renamed"] and read("new/renamed") == b"new"
        assert read("a/100") == b"replaced"
        assert os.stat("a/5000").st_mode & 0o777 == 0o600

    with kept_warm(mount, lambda: read_tree(".")):
        os.mkdir("new")
        write("new/file", b"new")
        write("a/100", b"replaced")
        os.chmod("a/5000", 0o600)
        os.rename("new/file", "new/renamed")
        write("new/removed", b"")
        os.unlink("new/removed")
        assert round_trips(mount, look) == 0, "a change empties the cache"


@case
def a_removed_top_level_name_is_seen_when_it_returns(work):
    for i in range(4):  # A renamed directory stays in its shard, and most of these names belong to another one.
        os.mkdir(f"{work}/none/made{i}")
        os.rename(f"{work}/none/made{i}", f"{work}/none/renamed{i}")
        warm_up(f"{work}/a", lambda: os.stat(f"{work}/a/renamed{i}"))
        os.rmdir(f"{work}/a/renamed{i}")
        os.mkdir(f"{work}/none/renamed{i}")
        os.stat(f"{work}/a/renamed{i}")


@case
def the_cache_stays_within_its_size(work):
    mount = f"{work}/small"
    os.mkdir(f"{work}/none/many")
    for i in range(24):
        write(f"{work}/none/many/{i}", bytes([i]) * 200_000)
    warm_up(mount, lambda: read(f"{mount}/many/0"))
    for i in range(24):
        assert read(f"{mount}/many/{i}") == bytes([i]) * 200_000
        assert counter(mount, "cache_bytes") <= MIB
    assert counter(mount, "cache_evictions") > 0
    warm_up(mount, lambda: read(f"{mount}/many/0"))
    assert counter(mount, "cache_bytes") > 200_000
    set_options(mount, "cache_size=64K")
    assert counter(mount, "cache_bytes") <= 64 << 10


@case
def the_blocks_of_a_large_file_are_cached_and_a_pass_over_it_leaves_small_files(work):
    mount, data = f"{work}/small", os.urandom(8 * MIB)
    set_options(mount, "cache_size=1M")
    os.mkdir(f"{work}/none/large")
    write(f"{work}/none/large/file", data)
    write(f"{work}/none/large/small", b"small")
    os.chdir(f"{mount}/large")
    fd = os.open("file", os.O_RDONLY)

    def read_here_and_there():
        for offset in range(7 * MIB, 0, -MIB // 4):
            assert os.pread(fd, 4096, offset) == data[offset:offset + 4096]

    def hot_work():
        read_here_and_there()
        assert read("small") == b"small"

    with kept_warm(mount, hot_work):
        assert read("file") == data and counter(mount, "cache_bytes") <= MIB
        assert round_trips(mount, lambda: read("small")) == 0, "the pass evicts the small file"


@case
def cache_none_asks_every_time(work):
    os.mkdir(f"{work}/none/asked")
    write(f"{work}/none/asked/file", b"x")
    set_options(f"{work}/a", "cache=none")
    for mount in f"{work}/none", f"{work}/a":
        for _ in range(20):
            assert round_trips(mount, lambda: os.stat(f"{mount}/asked/file")) >= 2
        assert counter(mount, "cache_bytes") == 0 and b"cache none\n" in read(f"{mount}/.ctrl/mount/options")
    assert counter(f"{work}/none", "cache_renewals") == 0
    set_options(f"{work}/a", "cache=0")
    warm_up(f"{work}/a", lambda: os.stat(f"{work}/a/asked/file"))


@case
def an_open_keeps_only_current_pages(work):
    mount, path, other = f"{work}/paged", f"{work}/paged/pages", f"{work}/none/pages"

    def page_reads(wanted):
        before = counter(mount, "reads")
        assert read(path) == wanted
        return counter(mount, "reads") - before

    def overwrite(data):  # The size and the time stay, so the kernel notices nothing.
        with open(other, "r+b") as file:
            file.write(data)
        os.utime(other, (1, 1))
    write(other, b"")
    for data in b"a" * 20000, b"b" * 20000:
        overwrite(data)
        assert page_reads(data) > 0
        until("every open drops the pages", lambda: page_reads(data) == 0)

    with open(path, "rb", buffering=0) as earlier:
        overwrite(b"c" * 20000)
        os.close(os.open(path, os.O_RDONLY))
        earlier.read()
        assert read(path) == b"c" * 20000


if len(sys.argv) == 1:
    print(*CASES)
else:
    CASES[sys.argv[1]](sys.argv[2])

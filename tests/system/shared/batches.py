"""The cases of batches.sh. The mount `a` writes the files, and the mount `b` reads them."""
import os
import random
import string
import subprocess
import time
from collections.abc import Callable, Iterable

from cases import FULL, case, equal, put, read, top_a, top_b, wait_until

USER = 1000
KEYS_PER_ROUND_TRIP = 50
TXN_LINES = 256
CREDIT_S = 2


def counter(name: str) -> int:
    return int(dict(map(str.split, read(f"{top_b}/.ctrl/mount/stats").decode().splitlines()))[name])


def growth(name: str, action: Callable[[], object]) -> int:
    before = counter(name)
    action()
    return counter(name) - before


def value_of(name: str) -> bytes:
    return name.encode().ljust(100, b".")


def random_names(count: int) -> list[str]:
    """Their inode order, their byte order and the order of a locale have little in common."""
    source = random.Random(count)
    return ["".join(source.choices(string.ascii_letters + string.digits, k=12)) for _ in range(count)]


def create(a: str, b: str, names: list[str]) -> None:
    """Also waits until `b` has read leases, which begin a moment after its first read."""
    d = os.path.relpath(a, top_a)
    for parent in {os.path.dirname(name) for name in names}:
        os.makedirs(f"{a}/{parent}", exist_ok=True)
    for at in range(0, len(names), TXN_LINES):
        lines = (f"put {d}/{name} = ".encode() + value_of(name) + b"\n" for name in names[at:at + TXN_LINES])
        put(f"{top_a}/.ctrl/txn", b"".join(lines) + b"commit\n")
    wait_until(30, lambda: growth("round_trips", lambda: os.stat(b)) == 0, "the mount has read leases")


def read_all(b: str, names: Iterable[str]) -> None:
    for name in names:
        equal(read(f"{b}/{name}"), value_of(name))


def as_user(b: str, *command: str, stdin: bytes = b"") -> bytes:
    return subprocess.run(command, cwd=b, input=stdin, user=USER, group=USER, extra_groups=[], check=True,
                          stdout=subprocess.PIPE).stdout


def grep(b: str, names: list[str]) -> None:
    wanted = sorted(f"{name}:".encode() + value_of(name) for name in names)
    equal(sorted(as_user(b, "grep", "-r", "").splitlines()), wanted)


def tar(b: str, names: list[str]) -> None:
    equal(as_user(b, "tar", "c", ".").count(value_of("")[12:]), len(names))


def cat_in_order_of_locale(b: str, names: list[str]) -> None:
    ordered = sorted(os.listdir(b), key=lambda name: (name.lower(), name.swapcase()))
    equal(as_user(b, "xargs", "cat", stdin="\n".join(ordered).encode()), b"".join(map(value_of, ordered)))


def in_inode_order(b: str, names: list[str]) -> None:
    """As grep reads a directory of more than 10,000 files."""
    read_all(b, [entry.name for entry in sorted(os.scandir(b), key=lambda entry: entry.inode())])


def assert_batched(a: str, b: str, names: list[str], program: Callable[[str, list[str]], None]) -> None:
    create(a, b, names)
    trips = growth("round_trips", lambda: program(b, names))
    print(f"  {program.__name__}: {trips} round trips for {len(names)} files")
    assert trips * KEYS_PER_ROUND_TRIP <= len(names), f"{program.__name__} needs {trips} round trips"


@case
def default_a_few_random_reads_fetch_little_else(a: str, b: str) -> None:
    """This case comes first, because an earlier scan would leave credit behind."""
    create(a, b, names := random_names(3200))
    assert (entries := growth("cache_entries", lambda: read_all(b, names[:100]))) <= 120, entries
    os.listdir(b)
    assert (size := growth("cache_bytes", lambda: read_all(b, names[100:125]))) <= 25 * 1000, size


@case
def default_a_directory_is_read_in_batches_in_any_order(a: str, b: str) -> None:
    for count in (2000, 20000, 200000) if FULL else (1200,):
        for program in grep, tar, cat_in_order_of_locale, in_inode_order:
            if program is in_inode_order and count > 20000:  # grep sorts only 100,000 names at once.
                continue
            d = f"{program.__name__}{count}"
            assert_batched(f"{a}/{d}", f"{b}/{d}", random_names(count), program)


@case
def default_a_tree_needs_one_request_for_each_directory(a: str, b: str) -> None:
    names = [f"{i // 100}/{name}" for i, name in enumerate(random_names(20000 if FULL else 600))]
    assert_batched(a, b, names, grep)


@case
def default_ascending_names_need_no_listing(a: str, b: str) -> None:
    def without_listing(b: str, names: list[str]) -> None:
        read_all(b, names)

    time.sleep(CREDIT_S)
    assert_batched(a, b, [f"{i:05}" for i in range(1500)], without_listing)


@case
def default_a_change_in_the_middle_of_a_scan_is_seen(a: str, b: str) -> None:
    put(f"{a}/299")
    os.link(f"{a}/299", f"{a}/link")
    os.symlink("299", f"{a}/symlink")
    create(a, b, names := [f"{i:03}" for i in range(300)])
    os.listdir(b)
    read_all(b, names[:100])
    equal(growth("round_trips", lambda: read_all(b, names[100:110])), 0)
    put(f"{a}/200", b"new")
    with open(f"{a}/201", "ab") as f:
        f.write(b"+")
    with open(f"{a}/link", "r+b") as f:
        f.write(b"!")
    put(f"{top_a}/.ctrl/txn", f"put {os.path.relpath(a, top_a)}/202 = txn\ncommit\n".encode())
    equal([read(f"{b}/{name}") for name in ("200", "201", "202", "299", "symlink")],
          [b"new", value_of("201") + b"+", b"txn", b"!" + value_of("299")[1:], b"!" + value_of("299")[1:]])
    os.rename(f"{a}/203", f"{a}/204")
    equal((os.path.exists(f"{b}/203"), read(f"{b}/204")), (False, value_of("203")))
    read_all(b, names[205:299])


@case
def small_cache_stays_within_its_size(a: str, b: str) -> None:
    create(a, b, names := [f"{i:05}" for i in range(1800)])
    for at in range(0, len(names), 100):
        read_all(b, names[at:at + 100])
        assert counter("cache_bytes") <= 1 << 20
    assert counter("cache_evictions") > 0 and counter("round_trips") < len(names) / 10, counter("round_trips")

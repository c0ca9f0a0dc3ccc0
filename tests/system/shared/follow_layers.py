"""The cases of follow-layers.sh. `a` is a layer above a default mount, and `b` is another mount.

No case renames a file over the name: these layers have one page cache for each path, so a rename mixes two values even
on ext4."""
import os
from collections.abc import Callable
from pathlib import Path

from cases import case, equal, put

# An inline file, one that the layer's kernel cache reads ahead completely, and one that it does not.
SIZES = 3000, 40_000, 2 << 20


def differences(got: bytes, wanted: bytes) -> str:
    return f"{len(got)} of {len(wanted)} bytes, and {got.count(b'o')} old ones in place of {wanted.count(b'o')}"


def shows_whole(a: str, b: str, change: Callable[[str, int], object]) -> None:
    """Changes a file on the other mount while an earlier reader has it open through the layer, and then opens it again.
    The earlier reader goes on first, so the layer may fill its cache through the earlier descriptor."""
    wrong = []
    for size in SIZES:
        for share_read in 0, 0.1, 1:
            name = f"{size}-{share_read}"
            put(f"{b}/{name}", b"o" * size)
            with open(f"{a}/{name}", "rb", 0) as earlier:
                earlier.read(int(size * share_read))
                change(f"{b}/{name}", size)
                wanted = Path(b, name).read_bytes()
                with open(f"{a}/{name}", "rb", 0) as later:
                    os.fstat(earlier.fileno())
                    earlier.read(size // 2)
                    if (got := later.readall()) != wanted:
                        wrong.append(f"{name}: {differences(got, wanted)}")
    assert not wrong, "; ".join(wrong)


def write_at(path: str, offset: int, count: int) -> None:
    with open(path, "r+b", 0) as file:
        equal(os.pwrite(file.fileno(), b"n" * count, offset), count)


def put_and_sync(path: str, size: int) -> None:
    """bindfs closes its own descriptor in the background, so only fsync acknowledges a change through it."""
    with open(path, "wb", 0) as file:
        file.write(b"n" * size)
        os.fsync(file)


def empty_and_append(path: str, size: int) -> None:
    os.truncate(path, 0)
    with open(path, "ab") as file:
        file.write(b"n" * size)


@case
def a_later_open_shows_a_replacement(a: str, b: str) -> None:
    shows_whole(a, b, lambda path, size: put(path, b"n" * size))


@case
def a_later_open_shows_a_longer_replacement(a: str, b: str) -> None:
    shows_whole(a, b, lambda path, size: put(path, b"n" * (size * 3 // 2)))


@case
def a_later_open_shows_a_shorter_replacement(a: str, b: str) -> None:
    shows_whole(a, b, lambda path, size: put(path, b"n" * (size * 3 // 4)))


@case
def a_later_open_shows_a_replacement_through_the_layer(a: str, b: str) -> None:
    shows_whole(a, b, lambda path, size: put_and_sync(path.replace(b, a), size))


@case
def a_later_open_shows_what_follows_a_truncation_to_0(a: str, b: str) -> None:
    shows_whole(a, b, empty_and_append)


@case
def a_later_open_shows_a_patch(a: str, b: str) -> None:
    shows_whole(a, b, lambda path, size: write_at(path, size // 4, size // 2))


@case
def a_later_open_shows_a_patch_across_the_end(a: str, b: str) -> None:
    shows_whole(a, b, lambda path, size: write_at(path, size // 2, size))

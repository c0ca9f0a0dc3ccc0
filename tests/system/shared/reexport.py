"""The cases of reexport.sh. `a` is a layer above a mount with -o reexport, and `b` is another mount."""
import os

from cases import case, equal, put, replace, wait_until

SIZE = 2 << 20


def start_reader(a: str, b: str) -> int:
    """Opens a file of old bytes through the layer, and reads its beginning."""
    put(f"{b}/f", b"o" * SIZE)
    reader = os.open(f"{a}/f", os.O_RDONLY)
    equal(os.read(reader, 200000), b"o" * 200000)
    return reader


def expect_new_copy(a: str, reader: int, size: int = SIZE) -> None:
    """Opens the file again, lets the earlier reader fill the layer's cache, and then reads the whole file."""
    wait_until(10, lambda: os.stat(f"{a}/f").st_size == size, "the layer's attributes expire")
    with open(f"{a}/f", "rb") as later:
        os.read(reader, SIZE // 2)
        copy = later.read()
    equal((len(copy), copy.count(b"n")), (size, size))


@case
def a_later_open_sees_a_rewrite_by_another_mount(a: str, b: str) -> None:
    reader = start_reader(a, b)
    put(f"{b}/f", b"n" * SIZE)
    expect_new_copy(a, reader)


@case
def a_later_open_sees_a_longer_rewrite(a: str, b: str) -> None:
    reader = start_reader(a, b)
    put(f"{b}/f", b"n" * 2 * SIZE)
    expect_new_copy(a, reader, 2 * SIZE)


@case
def a_later_open_sees_a_change_in_place(a: str, b: str) -> None:
    reader = start_reader(a, b)
    with open(f"{b}/f", "r+b") as f:
        f.write(b"n" * SIZE)
    expect_new_copy(a, reader)


@case
def a_later_open_sees_a_rewrite_through_the_layer(a: str, b: str) -> None:
    reader = start_reader(a, b)
    put(f"{a}/f", b"n" * SIZE)
    expect_new_copy(a, reader)


@case
def a_reader_sees_an_unfinished_rewrite_through_the_layer(a: str, b: str) -> None:
    reader = start_reader(a, b)
    writer = os.open(f"{a}/f", os.O_WRONLY | os.O_TRUNC)
    os.write(writer, b"n" * SIZE)
    os.posix_fadvise(reader, 0, 0, os.POSIX_FADV_DONTNEED)
    equal(os.read(reader, SIZE).count(b"n"), SIZE - 200000)


@case
def a_reader_keeps_a_file_that_is_replaced_by_a_rename(a: str, b: str) -> None:
    reader = start_reader(a, b)
    replace(f"{b}/f", b"n" * SIZE)
    equal(os.read(reader, SIZE).count(b"o"), SIZE - 200000)

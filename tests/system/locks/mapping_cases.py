"""Cases for mappings.sh (see cases.py). Those named write_back_… map files only on the mount `b`.
The third argument is the program rgkvfs."""
import mmap
import os
import re
import subprocess
import sys
import threading

from cases import FULL, case, equal, put, read, top_a, top_b, wait_until
from lock_help import EX, SH, UN, Program, conflict, control, flock, posix, state

PAGE = mmap.PAGESIZE
mapped: list[mmap.mmap] = []


def map_file(fd: int) -> bytes:
    """Maps the file, and reads all its pages."""
    mapped.append(mmap.mmap(fd, 0))
    return mapped[0][:]


def map_quietly(fd: int) -> None:
    """Maps the file after a lock call, which keeps the mount from dropping the pages to search for changes."""
    conflict(fd, SH)
    map_file(fd)


def mapper(path: str) -> Program:
    program = Program(path)
    program.must(map_quietly)
    return program


def change(_: int, offset: int, value: bytes) -> None:
    mapped[0][offset:offset + len(value)] = value


def sync(_: int) -> None:
    mapped[0].flush()


def store(fd: int, offset: int, value: bytes) -> None:
    change(fd, offset, value)
    sync(fd)


def patch(path: str, offset: int, value: bytes) -> None:
    with open(path, "r+b", 0) as f:
        os.pwrite(f.fileno(), value, offset)


def listed(path: str, wanted: str) -> str:
    """Returns the mount that has a lock on the file in that state, or nothing."""
    name = "/".join(path.split("/")[-2:])
    lines = [line for line in control(path, "locks").splitlines() if name in line and f"state={wanted} " in line]
    return re.findall(r"mount=(\w+)", lines[0])[0] if lines else ""


@case
def write_back_of_a_page_behind_the_end_does_not_extend_the_file(a: str, b: str) -> None:
    put(f"{a}/f", b"o" * 4 * PAGE)
    program = mapper(f"{b}/f")
    os.truncate(f"{a}/f", PAGE)
    program.must(change, 0, b"n")
    program.must(store, 3 * PAGE, b"n")
    equal((os.path.getsize(f"{a}/f"), read(f"{a}/f")[:2]), (PAGE, b"no"))


@case
def write_back_does_not_pad_the_last_page(a: str, b: str) -> None:
    put(f"{a}/f", b"old".ljust(PAGE, b"\0"))
    program = mapper(f"{b}/f")
    os.truncate(f"{a}/f", 3)
    program.must(store, 0, b"n")
    equal(read(f"{a}/f"), b"nld")


@case
def write_back_of_a_page_that_another_mount_has_written_is_refused(a: str, b: str) -> None:
    put(f"{a}/f", bytes(PAGE))
    program = mapper(f"{b}/f")
    patch(f"{a}/f", 0, b"A")
    equal((program.do(store, 1, b"B"), program.do(os.fsync), read(f"{a}/f")[:2]), ("EIO", "EIO", b"A\0"))
    assert "another mount has changed the same page" in control(b, "error")


@case
def write_back_succeeds_after_other_changes_of_the_file(a: str, b: str) -> None:
    put(f"{a}/f", bytes(2 * PAGE + 1))
    program = mapper(f"{b}/f")
    patch(f"{a}/f", PAGE, b"A")
    os.chmod(f"{a}/f", 0o600)
    with open(f"{a}/f", "ab") as f:
        f.write(b"appended")
    for value in b"1", b"2":
        program.must(change, 0, value)
        program.must(store, 2 * PAGE, value)
    equal(read(f"{a}/f"), b"2".ljust(PAGE, b"\0") + b"A".ljust(PAGE, b"\0") + b"2appended")


def change_in_all_ways(fd: int) -> None:
    os.pwrite(fd, b"w", 1)
    store(fd, 0, b"m")
    os.ftruncate(fd, 3)
    os.ftruncate(fd, PAGE)
    store(fd, 4, b"m")
    os.pwrite(os.open(f"/proc/self/fd/{fd}", os.O_WRONLY), b"w", 5)
    store(fd, 6, b"m")


@case
def write_back_succeeds_after_changes_by_the_same_mount(a: str, b: str) -> None:
    put(f"{a}/f", b"o" * PAGE)
    mapper(f"{b}/f").must(change_in_all_ways)
    equal(read(f"{a}/f")[:8], b"mwo\0mwm\0")


def store_beside_a_writer(fd: int) -> None:
    done = threading.Event()

    def write() -> None:
        while not done.is_set():
            os.pwrite(fd, b"w", 63 * PAGE)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for turn in range(1, 6):
            mapped[0][:62 * PAGE:2 * PAGE] = bytes([turn]) * 31
            sync(fd)
    finally:
        done.set()
        writer.join()


@case
def write_back_is_not_starved_by_a_writer_on_the_same_mount(a: str, b: str) -> None:
    put(f"{a}/f", bytes(64 * PAGE))
    mapper(f"{b}/f").must(store_beside_a_writer)
    equal(read(f"{a}/f")[:62 * PAGE:2 * PAGE], b"\5" * 31)


@case
def write_back_after_a_lost_lock_is_fenced(a: str, b: str) -> None:
    """The next holder changes another page, so only the fence can refuse the write-back."""
    put(f"{a}/f", bytes(2 * PAGE))
    holder = Program(f"{b}/lock")
    holder.must(flock, EX)
    holder.call(map_quietly, holder.call(os.open, f"{b}/f", os.O_RDWR))
    wait_until(20, lambda: listed(f"{a}/lock", "held"), "the lock is listed")
    put(f"{top_a}/.ctrl/locks", f"end {listed(f'{a}/lock', 'held')}\n".encode())
    Program(f"{a}/lock").must(flock, EX, True)
    patch(f"{a}/f", PAGE, b"next")
    wait_until(20, lambda: holder.do(state) == "lost", "the loss is known")
    holder.must(change, 0, b"late")
    holder.must(flock, UN)
    equal((holder.do(sync), read(f"{a}/f")[:4]), ("EIO", bytes(4)))


@case
def two_mounts_that_change_one_page_lose_nothing_silently(a: str, b: str) -> None:
    put(f"{a}/f", bytes(PAGE))
    first, second = Program(f"{a}/f"), Program(f"{b}/f")
    first.must(map_file)
    second.must(map_file)
    first.must(store, 0, b"A")
    assert (second.do(store, 1, b"B"), read(f"{a}/f")[:2]) in [(None, b"AB"), ("EIO", b"A\0")]


def touch(fd: int) -> bytes:
    """Returns the first byte of a mapping. It is read through a pipe, so that a failure is EFAULT and not SIGBUS."""
    with mmap.mmap(fd, PAGE) as page:
        out, into = os.pipe()
        os.write(into, page)
        return os.read(out, 1)


def share_memory(fd: int) -> None:
    """Changes the mapping without a lock and without msync, as Berkeley DB does. The changed page comes through
    another descriptor, so that the change certainly precedes the mount's search for it."""
    mapped.append(mmap.mmap(fd, 0))
    mapped.append(mmap.mmap(os.open(f"/proc/self/fd/{fd}", os.O_RDONLY), PAGE, mmap.MAP_PRIVATE, mmap.PROT_READ))
    for pages in mapped:
        pages.madvise(mmap.MADV_RANDOM)
    equal(mapped[1][0], 0)
    change(fd, 0, b"n")
    equal(mapped[0][PAGE], 0)


def first_and_second(a: str, b: str) -> tuple[Program, Program]:
    put(f"{a}/f", bytes(2 * PAGE))
    first, second = Program(f"{a}/f"), Program(f"{b}/f")
    first.must(share_memory)
    second.start(touch)
    return first, second


@case
def a_second_mount_waits_until_the_first_has_finished(a: str, b: str) -> None:
    first, second = first_and_second(a, b)
    wait_until(20, lambda: second.pipe.poll() or listed(f"{a}/f", "waiting"), "the page waits")
    assert not second.pipe.poll(), "both mounts use the mapping"
    first.kill()
    equal(second.result(), b"n")


def a_second_mount_is_refused_in_the_end(a: str, b: str) -> None:
    equal(first_and_second(a, b)[1].result(60), "EFAULT")
    assert "while another mount maps and changes it" in control(b, "error")


if FULL:
    case(a_second_mount_is_refused_in_the_end)


@case
def readers_do_not_exclude_each_other(a: str, b: str) -> None:
    put(f"{a}/f", b"o" * PAGE)
    equal([Program(f"{d}/f").do(map_file) for d in (a, b)], [b"o" * PAGE] * 2)


@case
def the_lock_of_a_program_refuses_no_page(a: str, b: str) -> None:
    put(f"{a}/f", b"o" * PAGE)
    Program(f"{a}/f").must(posix, SH)
    equal(Program(f"{b}/f").do(touch), b"o")


def count(_: int, path: str) -> int:
    if not mapped:
        map_file(os.open(path, os.O_RDWR))
    mapped[0][0] += 1
    return mapped[0][0]


@case
def the_mapping_passes_on_with_the_lock_of_another_file(a: str, b: str) -> None:
    put(f"{a}/f", bytes(PAGE))
    for turn, (d, program) in enumerate([(d, Program(f"{d}/lock")) for d in (a, b)] * 3, 1):
        program.must(flock, EX, True)
        equal(program.do(count, f"{d}/f"), turn)
        program.must(flock, UN)


@case
def an_upgrade_in_place_keeps_the_checksums_and_the_lock(a: str, b: str) -> None:
    put(f"{a}/checked", bytes(PAGE))
    put(f"{a}/f", bytes(2 * PAGE))
    checked, owner = mapper(f"{b}/checked"), Program(f"{b}/f")
    owner.must(share_memory)
    subprocess.run([sys.argv[3], "upgrade", top_b], check=True, stdout=subprocess.DEVNULL)
    patch(f"{a}/checked", 0, b"A")
    equal((checked.do(store, 1, b"B"), Program(f"{a}/f").do(posix, SH)), ("EIO", "EAGAIN"))
    owner.kill()
    equal(Program(f"{a}/f").do(touch), b"n")

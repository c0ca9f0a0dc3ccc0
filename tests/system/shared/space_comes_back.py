"""The cases of space-comes-back.sh. The further argument is a mount with -o cache."""
import ctypes
import fcntl
import os
import struct
import sys

from cases import case, equal, outcome, put, read, top_a

PAGE, MIB = 4096, 1 << 20
top_cached = sys.argv[3]


class Image:
    """A sparse file whose holes cannot be filled, and the contents that its acknowledged writes give it."""

    def __init__(self, a: str, b: str) -> None:
        self.directory = b
        self.expected = bytearray(b"s" * 16 * PAGE).ljust(4 * MIB, b"\0")
        put(f"{a}/image", b"s" * 16 * PAGE)
        os.truncate(f"{a}/image", 4 * MIB)
        os.setxattr(b, "user.rgkv.max", b"70K")
        self.fd = os.open(f"{a}/image", os.O_RDWR)
        fcntl.flock(self.fd, fcntl.LOCK_SH)

    def write(self, offset: int, size: int) -> None:
        data = os.urandom(size)
        written = os.pwrite(self.fd, data, offset)
        self.expected = self.expected.ljust(offset, b"\0")
        self.expected[offset:offset + written] = data[:written]

    def make_room(self) -> None:
        os.removexattr(self.directory, "user.rgkv.max")

    def sync_and_compare(self) -> None:
        os.fsync(self.fd)
        assert read(f"{self.directory}/image") == self.expected, "the file lacks acknowledged writes"


@case
def only_the_refused_write_fails(a: str, b: str) -> None:
    image = Image(a, b)
    for size in 8, PAGE, MIB:
        image.write(0, PAGE)
        equal(outcome(image.write, MIB, size), "EDQUOT")
        equal(os.pread(image.fd, PAGE, MIB), bytes(PAGE))
        image.sync_and_compare()
    equal(outcome(image.write, MIB, PAGE), "EDQUOT")
    os.close(os.dup(image.fd))
    image.make_room()
    image.write(MIB, PAGE)
    image.sync_and_compare()


@case
def the_first_write_to_a_locked_file_gets_its_own_error(a: str, b: str) -> None:
    os.setxattr(b, "user.rgkv.max", b"16K")
    fd = os.open(f"{a}/db", os.O_RDWR | os.O_CREAT)
    fcntl.flock(fd, fcntl.LOCK_EX)
    for offset in 0, 2 * MIB, 0:
        equal(outcome(os.pwrite, fd, b"x" * 8 * PAGE, offset), "EDQUOT")
        os.fsync(fd)
        equal(read(f"{b}/db"), b"")
        os.pwrite(fd, b"x" * PAGE, 0)
        os.ftruncate(fd, 0)


@case
def a_refused_write_does_not_bring_a_truncated_journal_back(a: str, b: str) -> None:
    put(f"{a}/journal", b"old")
    os.setxattr(b, "user.rgkv.max", b"1")
    fd = os.open(f"{a}/journal", os.O_RDWR)
    os.ftruncate(fd, 0)
    equal(outcome(os.write, fd, b"a longer header"), "EDQUOT")
    os.close(fd)
    equal(read(f"{b}/journal"), b"")


@case
def fsync_through_another_descriptor_reports_a_refused_new_value(a: str, b: str) -> None:
    put(f"{a}/f")
    os.setxattr(b, "user.rgkv.max", b"1")
    reader, writer = os.open(f"{a}/f", os.O_RDONLY), os.open(f"{a}/f", os.O_WRONLY)
    equal(outcome(put, f"{a}/g", b"x"), "EDQUOT")  # The mount has no margin after this.
    equal(outcome(os.write, writer, b"x" * PAGE), "EDQUOT")
    for _ in range(2):
        equal(outcome(os.fsync, reader), "EDQUOT")


@case
def fsync_publishes_no_new_contents_that_lack_a_refused_write(a: str, b: str) -> None:
    image = Image(a, b)
    os.close(image.fd)
    fd = os.open(f"{a}/image", os.O_WRONLY | os.O_TRUNC)
    os.write(fd, b"n" * 64 * PAGE)
    equal(outcome(os.write, fd, b"end"), "EDQUOT")
    image.make_room()
    equal(outcome(os.fsync, fd), "EDQUOT")
    assert read(f"{b}/image") == image.expected, "the old contents are gone"


@case
def a_descriptor_that_found_the_file_empty_writes_into_its_later_contents(a: str, b: str) -> None:
    first, second = (os.open(f"{a}/new", os.O_RDWR | os.O_CREAT) for _ in range(2))
    os.ftruncate(first, 2 * MIB)
    os.pwrite(second, b"x" * PAGE, MIB)
    os.fsync(second)
    assert read(f"{b}/new") == (bytes(MIB) + b"x" * PAGE).ljust(2 * MIB, b"\0"), "the write is missing"


@case
def two_mounts_fill_the_parts_of_an_empty_file(a: str, b: str) -> None:
    put(f"{a}/new", b"")
    first, second = (os.open(f"{top}/new", os.O_WRONLY) for top in (a, b))
    for fd, offset in (first, MIB), (second, 2 * MIB):
        os.pwrite(fd, b"x" * MIB, offset)
    os.close(first)
    os.close(second)
    assert read(f"{a}/new") == bytes(MIB) + b"x" * 2 * MIB, "a part is missing"


def disk_without_locks(a: str, b: str, top: str) -> Image:
    image = Image(a, b)
    os.close(image.fd)
    image.fd = os.open(f"{top}/{os.path.basename(a)}/image", os.O_RDWR | os.O_DIRECT)
    return image


def pwrite_with_aio(fd: int, size: int, offset: int) -> None:
    """Writes zeros with io_submit(2), as QEMU does with aio=native."""
    setup, submit, getevents = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}[os.uname().machine]
    syscall, one, write_command = ctypes.CDLL(None).syscall, ctypes.c_long(1), 1
    context, data, event = ctypes.c_ulong(), ctypes.create_string_buffer(size), (ctypes.c_int64 * 4)()
    iocb = struct.pack("16xH2xIQQq16x", write_command, fd, ctypes.addressof(data), size, offset)
    equal(syscall(setup, one, ctypes.byref(context)), 0)
    equal(syscall(submit, context, one, ctypes.byref(ctypes.c_char_p(iocb))), 1)
    equal(syscall(getevents, context, one, one, event, None), 1)
    if event[2] < 0:
        raise OSError(-event[2], "the write has failed")


def full_disk_with_foreign_append(a: str, b: str, top: str) -> Image:
    image = disk_without_locks(a, b, top)
    image.make_room()
    with open(f"{b}/image", "ab") as file:
        file.write(b"newer")
    image.expected += b"newer"
    os.setxattr(b, "user.rgkv.max", b"70K")
    return image


@case
def a_failed_asynchronous_write_keeps_what_another_mount_has_appended(a: str, b: str) -> None:
    image = full_disk_with_foreign_append(a, b, top_a)
    equal(outcome(pwrite_with_aio, image.fd, 512, 5 * MIB), "EDQUOT")
    image.sync_and_compare()


@case
def a_failed_direct_write_keeps_what_another_mount_has_appended(a: str, b: str) -> None:
    image = full_disk_with_foreign_append(a, b, top_cached)
    equal(outcome(image.write, 5 * MIB, 512), "EDQUOT")
    image.sync_and_compare()


@case
def a_program_can_truncate_after_its_failed_direct_write(a: str, b: str) -> None:
    image = disk_without_locks(a, b, top_a)
    for size in 4 * MIB, 2 * MIB:
        equal(outcome(image.write, 5 * MIB + 15 * PAGE, 512), "EDQUOT")
        os.ftruncate(image.fd, size)
        del image.expected[size:]
        image.sync_and_compare()


@case
def a_refused_ftruncate_is_not_sent_again(a: str, b: str) -> None:
    put(f"{a}/file", b"s" * 2 * PAGE)
    os.setxattr(b, "user.rgkv.max", b"16K")
    fd = os.open(f"{a}/file", os.O_RDWR | os.O_DIRECT)
    equal(outcome(os.ftruncate, fd, MIB), "EDQUOT")  # The last block would count in full.
    os.removexattr(b, "user.rgkv.max")
    os.fsync(fd)
    equal(os.stat(f"{b}/file").st_size, 2 * PAGE)


@case
def two_mounts_create_a_file_and_set_its_size(a: str, b: str) -> None:
    for fd in [os.open(f"{top}/new", os.O_RDWR | os.O_CREAT) for top in (a, b)]:
        os.ftruncate(fd, 4 * MIB)
        os.close(fd)
    equal(os.stat(f"{a}/new").st_size, 4 * MIB)

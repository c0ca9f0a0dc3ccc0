"""The cases of space-comes-back.sh. The further arguments are the node's process, and a mount with -o cache."""
import ctypes
import fcntl
import mmap
import os
import random
import signal
import struct
import sys
from concurrent.futures import ThreadPoolExecutor, wait

from cases import case, equal, outcome, put, read, top_a, wait_until
from timers import idle_timer_running

PAGE, MIB = 4096, 1 << 20
node, top_cached = int(sys.argv[3]), sys.argv[4]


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


def counter(name: str) -> int:
    words = read(f"{top_a}/.ctrl/mount/stats").decode().split()
    return int(words[words.index(name) + 1])


def idle_until_next(name: str) -> None:
    before = counter(name)
    with idle_timer_running():
        wait_until(30, lambda: counter(name) > before, name)


@case
def a_refused_fsync_can_be_repeated(a: str, b: str) -> None:
    image = Image(a, b)
    image.write(MIB, PAGE)
    for _ in range(2):
        equal(outcome(os.fsync, image.fd), "EDQUOT")
    image.make_room()
    image.sync_and_compare()
    os.close(image.fd)


@case
def a_write_that_has_failed_does_not_fail_the_next_fsync(a: str, b: str) -> None:
    image = Image(a, b)
    equal(outcome(image.write, MIB, 8), "EDQUOT")
    image.sync_and_compare()


@case
def a_failure_in_the_background_is_reported_only_while_space_is_lacking(a: str, b: str) -> None:
    image = Image(a, b)
    image.write(MIB, PAGE)
    idle_until_next("commit_failures")
    equal(outcome(image.write, 2 * MIB, PAGE), "EDQUOT")
    image.write(3 * MIB, PAGE)
    idle_until_next("commit_failures")
    image.make_room()
    image.write(2 * MIB, PAGE)
    image.sync_and_compare()


@case
def fallocate_does_not_report_an_outdated_failure(a: str, b: str) -> None:
    image = Image(a, b)
    image.write(MIB, PAGE)
    idle_until_next("commit_failures")
    image.make_room()
    os.posix_fallocate(image.fd, 0, PAGE)
    image.sync_and_compare()


@case
def reads_show_the_writes_that_wait_for_space(a: str, b: str) -> None:
    image, generator = Image(a, b), random.Random(1)
    places = (MIB, 14 * PAGE, 4 * MIB, 5 * MIB)
    for place in places * 3:
        image.write(place + generator.randrange(3) * PAGE, 2 * PAGE)
        for near in places * 3:
            offset, size = near + generator.randrange(-4 * PAGE, 5 * PAGE), generator.randrange(1, 5 * PAGE)
            assert os.pread(image.fd, size, offset) == image.expected[offset:offset + size], f"{size} at {offset}"
        equal(outcome(image.write, 0, PAGE), "EDQUOT")  # No read has reported the refusal.
    equal(outcome(os.close, image.fd), "EDQUOT")


@case
def writes_behind_a_refused_commit_are_kept(a: str, b: str) -> None:
    """The two writes together exceed one write buffer."""
    image = Image(a, b)
    image.write(MIB, 768 << 10)
    with ThreadPoolExecutor() as threads:
        os.kill(node, signal.SIGSTOP)
        try:
            idle_until_next("commits")
            second = threads.submit(outcome, image.write, 2 * MIB, 768 << 10)
            wait([second], timeout=1)  # The write may wait for the commit.
        finally:
            os.kill(node, signal.SIGCONT)
    assert second.result() in (None, "EDQUOT")
    refusal = outcome(os.fsync, image.fd)
    image.make_room()
    image.write(0, PAGE)
    image.sync_and_compare()
    equal(refusal, "EDQUOT")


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


def refused_under_lock(a: str, b: str) -> Image:
    image = Image(a, b)
    image.write(MIB, PAGE)
    equal(outcome(os.fsync, image.fd), "EDQUOT")
    return image


def lock_and_unlock(path: str, kind: int) -> None:
    with open(path, "rb") as file:
        fcntl.flock(file, kind)


@case
def refused_writes_stay_while_their_lock_is_held(a: str, b: str) -> None:
    image = refused_under_lock(a, b)
    lock_and_unlock(f"{b}/image", fcntl.LOCK_SH)
    image.make_room()
    image.sync_and_compare()


@case
def fsync_fails_if_refused_writes_went_with_their_lock(a: str, b: str) -> None:
    image = refused_under_lock(a, b)
    fcntl.flock(image.fd, fcntl.LOCK_UN)
    lock_and_unlock(f"{b}/image", fcntl.LOCK_EX)
    image.make_room()
    equal(outcome(os.fsync, image.fd), "EDQUOT")
    equal(read(f"{b}/image")[MIB:MIB + PAGE], bytes(PAGE))


@case
def without_a_lock_fsync_does_not_undo_a_later_write(a: str, b: str) -> None:
    image = refused_under_lock(a, b)
    fcntl.flock(image.fd, fcntl.LOCK_UN)
    image.make_room()
    put(f"{a}/image", b"replaced")
    equal(outcome(os.fsync, image.fd), "EDQUOT")
    equal(read(f"{b}/image"), b"replaced")


@case
def a_disk_without_locks_repeats_its_fsync(a: str, b: str) -> None:
    image = Image(a, b)
    os.close(image.fd)
    image.fd = os.open(f"{a}/image", os.O_RDWR | os.O_DIRECT)
    image.write(MIB, PAGE)
    equal(outcome(os.fsync, image.fd), "EDQUOT")
    image.make_room()
    image.sync_and_compare()


@case
def a_file_with_refused_writes_can_be_emptied(a: str, b: str) -> None:
    image = refused_under_lock(a, b)
    os.ftruncate(image.fd, 0)
    image.expected.clear()
    image.sync_and_compare()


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


def punch(fd: int, offset: int, size: int) -> None:
    equal(ctypes.CDLL(None).fallocate(fd, 3, ctypes.c_long(offset), ctypes.c_long(size)), 0)


def change_file(path: str, how: str) -> None:
    """Each change concerns the page at 1 MiB, or the end of the file."""
    if how == "truncate":
        os.truncate(path, PAGE)
        return
    fd = os.open(path, os.O_WRONLY | {"replace": os.O_TRUNC, "append": os.O_APPEND}.get(how, 0))
    if how == "punch":
        punch(fd, MIB, PAGE)
    else:
        os.pwrite(fd, b"newer", MIB if how == "write" else 0)
    os.close(fd)


def nothing_is_sent_again(image: Image) -> None:
    newer = read(f"{image.directory}/image")
    os.pread(image.fd, PAGE, MIB)
    equal(outcome(os.fsync, image.fd), "EDQUOT")
    equal(outcome(os.close, image.fd), "EDQUOT")
    assert read(f"{image.directory}/image") == newer, "the refused writes have undone a later change"


@case
def refused_writes_do_not_undo_a_later_change_of_this_mount(a: str, b: str) -> None:
    for how in "write", "append", "punch", "truncate", "replace":
        image = refused_under_lock(a, b)
        image.write(4 * MIB, PAGE)
        equal(outcome(os.fsync, image.fd), "EDQUOT")
        image.make_room()
        change_file(f"{a}/image", how)
        nothing_is_sent_again(image)


@case
def refused_writes_stay_beside_a_change_of_other_bytes(a: str, b: str) -> None:
    image = refused_under_lock(a, b)
    image.make_room()
    change_file(f"{a}/image", "append")
    image.expected += b"newer"
    image.sync_and_compare()


@case
def refused_writes_do_not_undo_the_next_holder_of_a_lock_file(a: str, b: str) -> None:
    put(f"{a}/lock", b"")
    for is_refused_before_unlock in True, False:
        image = Image(a, b)
        fcntl.flock(image.fd, fcntl.LOCK_UN)
        with open(f"{a}/lock", "rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            image.write(MIB, PAGE)
            if is_refused_before_unlock:
                equal(outcome(os.fsync, image.fd), "EDQUOT")
        lock_and_unlock(f"{b}/lock", fcntl.LOCK_EX)
        image.make_room()
        change_file(f"{b}/image", "write")
        nothing_is_sent_again(image)


@case
def a_locked_file_keeps_its_refused_writes_when_another_is_unlocked(a: str, b: str) -> None:
    put(f"{a}/lock", b"")
    image = refused_under_lock(a, b)
    for top in a, b:
        lock_and_unlock(f"{top}/lock", fcntl.LOCK_EX)
    image.make_room()
    image.sync_and_compare()


@case
def a_punch_makes_room_for_refused_writes(a: str, b: str) -> None:
    image = Image(a, b)
    image.write(MIB, PAGE)
    punch(image.fd, 0, 16 * PAGE)
    image.expected[:16 * PAGE] = bytes(16 * PAGE)
    image.sync_and_compare()


@case
def seeks_and_mappings_find_refused_writes(a: str, b: str) -> None:
    image = refused_under_lock(a, b)
    equal(os.lseek(image.fd, MIB, os.SEEK_DATA), MIB)
    with mmap.mmap(image.fd, 0, access=mmap.ACCESS_COPY) as mapping:
        assert mapping[:] == image.expected, "the mapping lacks acknowledged writes"


def disk_without_locks(a: str, b: str, top: str) -> Image:
    image = Image(a, b)
    os.close(image.fd)
    image.fd = os.open(f"{top}/{os.path.basename(a)}/image", os.O_RDWR | os.O_DIRECT)
    return image


@case
def a_disk_without_locks_keeps_its_refused_writes_while_others_lock(a: str, b: str) -> None:
    put(f"{a}/lock", b"")
    image = disk_without_locks(a, b, top_a)
    image.write(MIB, PAGE)
    equal(outcome(os.fsync, image.fd), "EDQUOT")
    for path in f"{a}/lock", f"{b}/image":
        lock_and_unlock(path, fcntl.LOCK_SH)
    image.make_room()
    image.sync_and_compare()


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
    change_file(f"{b}/image", "append")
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
def a_failed_direct_write_after_dropped_writes_keeps_what_another_mount_has_appended(a: str, b: str) -> None:
    image = disk_without_locks(a, b, top_a)
    os.pwrite(image.fd, b"x" * 16 * PAGE, 8 * MIB)
    equal(outcome(os.fsync, image.fd), "EDQUOT")
    other = os.open(f"{a}/image", os.O_RDWR)
    equal(outcome(os.pwrite, other, b"y", 8 * MIB + 15 * PAGE), "EDQUOT")  # This drops the refused write.
    outcome(os.close, other)
    equal(os.fstat(image.fd).st_size, 4 * MIB)
    image.make_room()
    change_file(f"{b}/image", "append")
    os.setxattr(b, "user.rgkv.max", b"70K")
    equal(outcome(pwrite_with_aio, image.fd, 512, 16 * MIB + 15 * PAGE), "EDQUOT")
    assert read(f"{b}/image") == image.expected + b"newer", "the file lacks the append"


@case
def a_failed_direct_write_keeps_the_refused_writes_beyond_the_stored_end(a: str, b: str) -> None:
    image = disk_without_locks(a, b, top_cached)
    image.write(4 * MIB, 16 * PAGE)
    equal(outcome(os.fsync, image.fd), "EDQUOT")
    os.fstat(image.fd)  # The kernel learns the stored size.
    equal(outcome(image.write, 5 * MIB, 512), "EDQUOT")
    image.make_room()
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
def a_file_with_refused_writes_can_be_shrunk(a: str, b: str) -> None:
    image = refused_under_lock(a, b)
    image.write(3 * MIB, PAGE)
    os.ftruncate(image.fd, 2 * MIB)
    del image.expected[2 * MIB:]
    image.make_room()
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


@case
def ftruncate_does_not_hide_that_writes_were_dropped(a: str, b: str) -> None:
    image = Image(a, b)
    image.write(MIB, 2 * PAGE)
    idle_until_next("commit_failures")
    image.make_room()
    change_file(f"{a}/image", "write")
    equal(outcome(os.ftruncate, image.fd, 2 * MIB), "EDQUOT")

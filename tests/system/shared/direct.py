"""The cases of direct.sh. The further arguments are the processes of the node and of the first mount."""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import random
import signal
import struct
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from cases import case, checked, equal, libc, put, read, top_a, wait_until

PAGE, MIB = 4096, 1 << 20
SIZE = 8 * MIB
IO_SETUP, IO_SUBMIT, IO_GETEVENTS = (206, 209, 208) if os.uname().machine == "x86_64" else (0, 2, 4)
WRITES_SENT = 'operation_round_trips_total{op="write"}'
node, mount_a = map(int, sys.argv[3:5])


class Image:
    """A sparse file with O_DIRECT and Linux's asynchronous I/O, and the contents that its writes should give it."""

    def __init__(self, a: str, b: str) -> None:
        self.path, self.remote, self.expected = f"{a}/image", f"{b}/image", bytearray(SIZE)
        put(self.path)
        os.truncate(self.path, SIZE)
        self.fd = os.open(self.path, os.O_RDWR | os.O_DIRECT)
        self.context = ctypes.c_ulong()
        self.requests: list[tuple[mmap.mmap, bytes]] = []
        checked(libc.syscall(IO_SETUP, 32, ctypes.byref(self.context)))

    def submit(self, writes: bool, offset: int, size: int) -> None:
        buffer = mmap.mmap(-1, size)
        if writes:
            buffer[:] = self.expected[offset:offset + size] = os.urandom(size)
        address = ctypes.addressof(ctypes.c_char.from_buffer(buffer))
        block = struct.pack("Q8xH2xIQQq16x", len(self.requests), writes, self.fd, address, size, offset)
        self.requests.append((buffer, bytes(self.expected[offset:offset + size])))
        checked(libc.syscall(IO_SUBMIT, self.context, ctypes.c_long(1), ctypes.byref(ctypes.c_char_p(block))))

    def errors(self) -> list[str]:
        """Waits for all requests. Reads must have the expected bytes."""
        event, one, found = ctypes.create_string_buffer(32), ctypes.c_long(1), []
        for _ in self.requests:
            checked(libc.syscall(IO_GETEVENTS, self.context, one, one, event, None))
            number, result = struct.unpack("Q8xq8x", event.raw)
            buffer, wanted = self.requests[number]
            if result < 0:
                found.append(errno.errorcode[-result])
            else:
                equal(buffer[:result], wanted)
        self.requests = []
        return found

    def finish(self, *errors: str) -> None:
        equal(self.errors(), list(errors))

    def call(self, writes: bool, offset: int, size: int, *errors: str) -> None:
        self.submit(writes, offset, size)
        self.finish(*errors)

    def expect_stored(self) -> None:
        assert read(self.remote) == self.expected, "another mount sees other contents"

    @contextlib.contextmanager
    def stalled_writes(self) -> Iterator[None]:
        """Overwrites the file while the node is stopped. Half of the writes are in flight, and the others wait."""
        os.kill(node, signal.SIGSTOP)
        try:
            for offset in range(0, SIZE, MIB):
                self.submit(True, offset, MIB)
            await_calls("write", SIZE // MIB)
            yield
        finally:
            os.kill(node, signal.SIGCONT)


def counter(name: str) -> int:
    words = read(f"{top_a}/.ctrl/metrics").decode().split()
    return int(dict(zip(words, words[1:]))[f"rgkv_mount_{name}"])


def await_calls(op: str, count: int) -> None:
    wait_until(30, lambda: read(f"{top_a}/.ctrl/mount/inflight").decode().count(f"op={op} path=/case") == count, op)


@case
def four_large_writes_are_in_flight_together(a: str, b: str) -> None:
    image = Image(a, b)
    image.call(True, 0, MIB)
    before = counter(WRITES_SENT)
    with image.stalled_writes():
        equal(counter(WRITES_SENT) - before, 4)
    image.finish()
    image.expect_stored()


@case
def a_large_write_follows_the_acknowledged_ones(a: str, b: str) -> None:
    image = Image(a, b)
    image.call(True, 0, PAGE)  # The reply allows the next write to be buffered.
    image.call(True, MIB, PAGE)
    image.call(True, 3 * MIB, PAGE)
    image.call(True, MIB, MIB)
    image.expect_stored()


@case
def a_refused_write_gets_its_own_error_and_can_be_repeated(a: str, b: str) -> None:
    image = Image(a, b)
    os.setxattr(b, "user.rgkv.max", b"1500K")
    image.call(True, 0, MIB)
    image.call(True, MIB, MIB, "EDQUOT")
    os.fsync(image.fd)
    os.removexattr(b, "user.rgkv.max")
    image.call(True, MIB, MIB)
    image.expect_stored()


@case
def new_contents_stay_hidden_until_the_close(a: str, b: str) -> None:
    image = Image(a, b)
    os.close(image.fd)
    image.fd = os.open(image.path, os.O_WRONLY | os.O_TRUNC | os.O_DIRECT)
    for offset in range(0, SIZE, MIB):
        image.call(True, offset, MIB)
    equal(read(image.remote), bytes(SIZE))
    os.close(image.fd)
    image.expect_stored()


@case
def a_truncation_follows_the_writes_in_flight(a: str, b: str) -> None:
    image = Image(a, b)
    with ThreadPoolExecutor() as threads, image.stalled_writes():
        truncation = threads.submit(os.ftruncate, image.fd, 0)
        await_calls("setattr", 1)
    truncation.result()
    image.finish()
    os.close(image.fd)
    equal(os.path.getsize(image.remote), 0)


@case
def aborted_writes_leave_the_file_usable(a: str, b: str) -> None:
    image = Image(a, b)
    with image.stalled_writes():
        put(f"{top_a}/.ctrl/mount/abort", b"all\n")
        image.finish(*["ECANCELED"] * (SIZE // MIB))
    for offset in range(0, SIZE, MIB):
        image.call(True, offset, MIB)
    image.expect_stored()


@case
def the_next_holder_of_the_lock_sees_the_writes_in_flight(a: str, b: str) -> None:
    image = Image(a, b)
    fcntl.flock(image.fd, fcntl.LOCK_EX)
    for offset in range(0, SIZE, MIB):
        image.submit(True, offset, MIB)
    fcntl.flock(image.fd, fcntl.LOCK_UN)
    fcntl.flock(os.open(image.remote, os.O_RDONLY), fcntl.LOCK_EX)
    image.expect_stored()
    image.finish()


@case
def a_removed_file_takes_writes(a: str, b: str) -> None:
    for directory in a, b:
        image = Image(a, b)
        for offset in range(MIB, SIZE, MIB):
            image.submit(True, offset, MIB)
        os.unlink(f"{directory}/image")
        image.call(True, 0, MIB)
        image.call(False, 0, SIZE)
        equal(os.listdir(b), [])


@case
def a_small_read_commits_only_for_its_own_bytes(a: str, b: str) -> None:
    image = Image(a, b)
    image.call(True, 0, PAGE)  # The reply allows the next write to be buffered.
    image.call(True, MIB, PAGE)
    before = counter("commits_total")
    image.call(False, MIB - PAGE, PAGE)
    image.call(False, MIB + PAGE, PAGE)
    equal(counter("commits_total"), before)
    image.call(False, MIB, PAGE)
    image.expected += bytes(MIB)
    image.call(True, SIZE + MIB, PAGE)
    image.call(False, SIZE, PAGE)


@case
def any_mix_of_requests_reads_what_was_written(a: str, b: str) -> None:
    image, generator = Image(a, b), random.Random(1)
    reader = os.open(image.path, os.O_RDONLY)
    os.pread(reader, 1, MIB)
    for _ in range(100):
        for start in generator.sample(range(0, SIZE, MIB), generator.randint(1, 8)):
            size = generator.choice([PAGE, PAGE, PAGE, 2 * PAGE, MIB // 8, MIB - 2 * PAGE])
            image.submit(generator.random() < 0.5, start + generator.randrange(3) * PAGE, size)
        image.finish()
    equal(os.pread(reader, SIZE, 1), image.expected[1:])
    image.expect_stored()


@case
def waiting_writes_fail_once_the_lock_is_lost(a: str, b: str) -> None:
    image = Image(a, b)
    fcntl.flock(image.fd, fcntl.LOCK_EX)
    try:
        with image.stalled_writes():
            os.kill(mount_a, signal.SIGSTOP)
        fcntl.flock(os.open(image.remote, os.O_RDONLY), fcntl.LOCK_EX)
        image.expected = bytearray(read(image.remote))
    finally:
        os.kill(mount_a, signal.SIGCONT)
    assert image.errors().count("EIO") >= 4, "a write that was not sent has succeeded"
    image.expect_stored()

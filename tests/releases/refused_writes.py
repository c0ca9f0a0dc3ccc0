"""The cases of refused-0.15.0.sh. The mount `a` begins with release 0.15.0. A case's prefix selects its nodes."""
import fcntl
import os
from concurrent.futures import Future, ThreadPoolExecutor

from cases import case, equal, outcome, put, read, top_a, wait_until
from timers import idle_timer_running

PAGE, MIB = 4096, 1 << 20
REQUESTS_FD, REPLIES_FD = 3, 4


def upgrade(part: str) -> None:
    """Lets the script upgrade the "mount" or the "node", and waits for the end."""
    os.write(REQUESTS_FD, f"{part}\n".encode())
    assert os.read(REPLIES_FD, 1), "the script has ended"


class Image:
    """An open sparse file whose holes a limit keeps empty, and the contents that its acknowledged writes give it."""

    def __init__(self, a: str, b: str) -> None:
        self.path, self.directory = f"{a}/image", b
        self.expected = bytearray(b"s" * 16 * PAGE)
        put(self.path, self.expected)
        os.truncate(self.path, 4 * MIB)
        self.expected = self.expected.ljust(4 * MIB, b"\0")
        self.set_limit("70K")
        self.fd = os.open(self.path, os.O_RDWR)

    def set_limit(self, size: str) -> None:
        os.setxattr(self.directory, "user.rgkv.max", size.encode())

    def write(self, offset: int) -> None:
        data = os.urandom(PAGE)
        equal(os.pwrite(self.fd, data, offset), PAGE)
        self.expected[offset:offset + PAGE] = data

    def is_stored(self) -> bool:
        return read(f"{self.directory}/image") == self.expected

    def hold_refused_writes(self) -> None:
        """The old mount acknowledges writes into data, into a hole and at the end, which the node refuses together."""
        fcntl.flock(self.fd, fcntl.LOCK_EX)
        for offset in 0, MIB, 4 * MIB:
            self.write(offset)
        equal(outcome(os.fsync, self.fd), "EDQUOT")
        assert not self.is_stored(), "the refused writes are stored"

    def pass_lock(self) -> None:
        """Unlocks the file, and locks it on the other mount. Release 0.15.0 drops refused writes at that point."""
        fcntl.flock(self.fd, fcntl.LOCK_UN)
        with open(f"{self.directory}/image", "rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)

    def begin_waiting_fsync(self) -> Future[None]:
        fsync = ThreadPoolExecutor().submit(os.fsync, self.fd)
        wait_until(30, lambda: fsync.done() or b"buffered writes wait" in read(f"{top_a}/.ctrl/error"), "a refusal")
        equal(os.stat(self.path).st_size, len(self.expected))
        assert not self.is_stored(), "the writes have exceeded the limit"
        assert not fsync.done(), f"fsync does not wait: {fsync.exception()}"
        return fsync

    def sync_and_close(self) -> None:
        os.fsync(self.fd)
        assert self.is_stored(), "the file differs from the acknowledged writes"
        os.close(self.fd)

    def check_loss_is_reported(self) -> None:
        """Free space must not hide the loss. The file is usable again once its writer has closed it."""
        self.expected = bytearray(read(f"{self.directory}/image"))
        self.set_limit("1G")
        for _ in range(2):
            equal(outcome(os.fsync, self.fd), "EIO")
            equal(outcome(self.write, PAGE), "EIO")
        equal(outcome(os.close, self.fd), "EIO")
        self.fd = os.open(self.path, os.O_RDWR)
        self.write(2 * MIB)
        self.sync_and_close()


@case
def on_old_nodes_a_new_mount_sends_each_write_at_once(a: str, b: str) -> None:
    upgrade("mount")
    image = Image(a, b)
    image.set_limit("100G")  # New nodes would report a margin.
    for page in range(3):
        image.write(MIB + page * PAGE)
        assert image.is_stored(), "a write is buffered"
    image.set_limit("70K")
    for offset in 2 * MIB, 3 * MIB, 4 * MIB:
        equal(outcome(image.write, offset), "EDQUOT")
    image.sync_and_close()


@case
def on_old_nodes_refused_writes_wait_for_space(a: str, b: str) -> None:
    image = Image(a, b)
    image.hold_refused_writes()
    upgrade("mount")
    fsync = image.begin_waiting_fsync()
    image.set_limit("1G")
    fsync.result()
    assert image.is_stored(), "fsync has ended too early"
    image.sync_and_close()


@case
def the_switch_stores_waiting_writes_beyond_the_limit(a: str, b: str) -> None:
    image = Image(a, b)
    image.hold_refused_writes()
    upgrade("mount")
    fsync = image.begin_waiting_fsync()
    upgrade("node")
    fsync.result()
    assert image.is_stored(), "fsync has ended too early"
    equal(outcome(image.write, 2 * MIB), "EDQUOT")
    image.sync_and_close()


@case
def on_new_nodes_an_old_mount_obeys_the_limit_and_can_repeat_its_fsync(a: str, b: str) -> None:
    image = Image(a, b)
    image.hold_refused_writes()
    equal(outcome(os.fsync, image.fd), "EDQUOT")
    image.set_limit("1G")
    image.sync_and_close()


@case
def on_new_nodes_refused_writes_are_stored_beyond_the_limit_but_no_later_write(a: str, b: str) -> None:
    image = Image(a, b)
    image.hold_refused_writes()
    upgrade("mount")
    equal(outcome(image.write, 2 * MIB), "EDQUOT")
    image.sync_and_close()


@case
def on_new_nodes_refused_writes_are_stored_without_a_call(a: str, b: str) -> None:
    image = Image(a, b)
    image.hold_refused_writes()
    upgrade("mount")
    with idle_timer_running():
        wait_until(30, image.is_stored, "the writes are stored")
    image.sync_and_close()


@case
def on_new_nodes_the_next_holder_of_the_lock_finds_the_refused_writes(a: str, b: str) -> None:
    image = Image(a, b)
    image.hold_refused_writes()
    upgrade("mount")
    image.pass_lock()
    assert image.is_stored(), "the lock has passed without the writes"
    image.sync_and_close()


@case
def on_any_nodes_writes_that_were_dropped_with_their_lock_fail_fsync_and_close(a: str, b: str) -> None:
    image = Image(a, b)
    image.hold_refused_writes()
    image.pass_lock()
    upgrade("mount")
    image.check_loss_is_reported()


@case
def on_any_nodes_writes_that_another_writer_has_dropped_fail_fsync_and_close(a: str, b: str) -> None:
    image = Image(a, b)
    image.hold_refused_writes()
    other = os.open(image.path, os.O_WRONLY)
    os.write(other, b"later")
    os.close(other)
    upgrade("mount")
    image.check_loss_is_reported()
    equal(read(f"{b}/image")[:6], b"laters")


@case
def on_any_nodes_a_refused_new_value_does_not_replace_the_file(a: str, b: str) -> None:
    image = Image(a, b)
    os.close(image.fd)
    fd = os.open(image.path, os.O_WRONLY | os.O_TRUNC)
    os.write(fd, b"n" * 32 * PAGE)
    equal(outcome(os.fsync, fd), "EDQUOT")
    upgrade("mount")
    equal(outcome(os.fsync, fd), "EDQUOT")
    outcome(os.close, fd)
    assert image.is_stored(), "the old value has changed"

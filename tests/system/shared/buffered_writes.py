"""The cases of buffered-writes.sh. The additional arguments are the directory of the mounts, and the node's process."""
import contextlib
import fcntl
import mmap
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from aio_help import READ, WRITE, Aio, aligned
from cases import case, equal, outcome, put, read, top_a, top_b, wait_until
from free_space import dictated_free, use_up_overdraft
from timers import idle_timer_running

PAGE = 4096
OLD, NEW = b"o" * 2 * PAGE, b"n" * PAGE
work, node = sys.argv[3], int(sys.argv[4])


def buffered(a: str, b: str, flags: int = 0) -> int:
    """Returns a descriptor of the file f, of which OLD is stored, and NEW is only acknowledged."""
    put(f"{a}/f", OLD)
    fd = os.open(f"{a}/f", os.O_RDWR | flags)
    os.write(fd, OLD)  # The reply brings the margin.
    os.write(fd, NEW)
    equal(read(f"{b}/f"), OLD)
    return fd


def set_limit(directory: str) -> None:
    os.setxattr(directory, "user.rgkv.max", b"1")


def on_cached_mount(directory: str) -> str:
    return f"{work}/cached/{os.path.basename(directory)}"


def upgrade() -> None:
    subprocess.run((os.environ["RGKVFS"], "upgrade", top_a), check=True, stdout=subprocess.DEVNULL)


def await_stall(a: str) -> None:
    def is_logged() -> bool:
        lines = read(f"{top_a}/.ctrl/error").decode().splitlines()
        return any(f"/{os.path.basename(a)}/f" in line and "wait until there is free space" in line for line in lines)
    with idle_timer_running():
        wait_until(30, is_logged, "the buffered writes wait")


@contextlib.contextmanager
def full_disk(b: str, free_mib: int) -> Iterator[None]:
    with dictated_free(free_mib << 20, f"{work}/node1"):
        wait_until(30, lambda: outcome(put, f"{b}/probe", b"x") == "ENOSPC", "the disk is full")
        yield
    wait_until(30, lambda: outcome(put, f"{b}/probe", b"x") is None, "the disk has space")


@case
def a_limit_refuses_only_the_writes_that_are_not_acknowledged(a: str, b: str) -> None:
    fd = buffered(a, b)
    set_limit(b)
    equal([outcome(os.write, fd, b"short"), outcome(os.write, fd, NEW)], ["EDQUOT"] * 2)
    os.close(fd)
    equal(read(f"{b}/f"), OLD + NEW)


@case
def an_overwrite_is_not_refused_with_the_writes_beside_it(a: str, b: str) -> None:
    fd = buffered(a, b, os.O_DIRECT)
    os.ftruncate(fd, 1 << 20)
    set_limit(b)
    offsets = [512 << 10, 0, 640 << 10, PAGE, 768 << 10, 2 * PAGE]
    equal(Aio().call(WRITE, fd, [(offset, aligned(b"x" * 512)) for offset in offsets]), ["EDQUOT", 512] * 3)
    equal(read(f"{b}/f").count(b"x"), 3 * 512)


@case
def acknowledged_writes_outlast_an_upgrade_and_a_limit(a: str, b: str) -> None:
    fd = buffered(a, b)
    set_limit(b)
    upgrade()
    os.close(fd)
    equal(read(f"{b}/f"), OLD + NEW)


@case
def a_margin_expires(a: str, b: str) -> None:
    fd = buffered(a, b)
    set_limit(b)
    time.sleep(2.1)
    equal(outcome(os.write, fd, NEW), "EDQUOT")


@case
def a_writer_does_not_exceed_a_limit_that_stays_the_same(a: str, b: str) -> None:
    os.setxattr(b, "user.rgkv.max", b"%d" % (1024 + (4 << 20)))
    fd = buffered(a, b)
    results = [outcome(os.write, fd, NEW) for _ in range(1024)]
    os.close(fd)
    equal((results.count("EDQUOT"), os.path.getsize(f"{b}/f")), (3, 4 << 20))


@case
def credentials_with_a_limit_buffer_too(a: str, b: str) -> None:
    for directory in "top", "projects/deep":
        os.close(buffered(f"{work}/{os.path.basename(directory)}", f"{top_b}/{directory}"))
        equal(read(f"{top_b}/{directory}/f"), OLD + NEW)
        fd = os.open(f"{work}/{os.path.basename(directory)}/f", os.O_WRONLY | os.O_TRUNC)
        os.write(fd, NEW)
        equal(read(f"{top_b}/{directory}/f"), OLD + NEW)
        os.close(fd)
        equal(read(f"{top_b}/{directory}/f"), NEW)


@case
def acknowledged_writes_and_overwrites_use_the_reserve(a: str, b: str) -> None:
    fd = buffered(a, b)
    with full_disk(b, 40):
        os.fsync(fd)
        equal((outcome(os.write, fd, NEW), read(f"{b}/f")), ("ENOSPC", OLD + NEW))
        equal((os.pwrite(fd, NEW * 2, 0), read(f"{b}/f")), (2 * PAGE, NEW * 3))


@case
def beyond_the_overdraft_writes_wait_for_a_deletion(a: str, b: str) -> None:
    put(f"{a}/overdraft")
    with subprocess.Popen(["sh", "-c", 'read _; cd "$0" && stat -c %s f && ls && rm overdraft', a],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as shell:
        fd = buffered(a, b)
        set_limit(b)
        use_up_overdraft(on_cached_mount(a))
        await_stall(a)
        changes = (os.write, fd, NEW), (os.ftruncate, fd, PAGE), (os.rename, f"{a}/f", f"{a}/g")
        equal([outcome(*change) for change in changes], ["EDQUOT"] * 3)
        with ThreadPoolExecutor() as threads:
            sync = threads.submit(outcome, os.fsync, fd)
            wait_until(30, lambda: b"op=fsync" in read(f"{top_a}/.ctrl/mount/inflight"), "fsync waits")
            equal(shell.communicate(b"\n")[0].split(), [b"%d" % len(OLD + NEW), b"f", b"overdraft"])
    equal((sync.result(), read(f"{b}/f")), (None, OLD + NEW))


@contextlib.contextmanager
def waiting_writer(a: str, b: str) -> Iterator[int]:
    """Yields a process whose writes wait for disk space until the block ends."""
    ready, tell = os.pipe()
    writer = os.fork()
    if not writer:
        buffered(a, b)
        os.write(tell, b".")
        signal.pause()
    os.close(tell)
    equal(os.read(ready, 1), b".")
    with full_disk(b, 14):
        await_stall(a)
        yield writer


def kill(process: int) -> None:
    os.kill(process, signal.SIGKILL)
    os.waitpid(process, 0)


def await_commits() -> None:
    wait_until(30, lambda: b"op=commit" not in read(f"{top_a}/.ctrl/mount/inflight"), "no writes wait")


@case
def a_file_whose_writes_wait_can_be_removed(a: str, b: str) -> None:
    with waiting_writer(a, b) as writer:
        os.unlink(f"{a}/f")
        kill(writer)
        await_commits()


@case
def waiting_writes_outlast_their_program_and_delay_no_lock_of_another_shard(a: str, b: str) -> None:
    for other in map("locked{}".format, range(99)):
        os.mkdir(f"{top_a}/{other}")
        if os.getxattr(f"{top_a}/{other}", "user.rgkv.shard") != os.getxattr(a, "user.rgkv.shard"):
            break
    put(f"{top_a}/{other}/lock")
    with waiting_writer(a, b) as writer:
        for top in top_a, top_b:
            with open(f"{top}/{other}/lock", "rb") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
        kill(writer)
    await_commits()
    equal(read(f"{b}/f"), OLD + NEW)


@case
def waiting_writes_of_a_dead_program_do_not_go_into_newer_contents(a: str, b: str) -> None:
    with waiting_writer(a, b) as writer:
        kill(writer)
        put(f"{b}/f")
    await_commits()
    equal(read(f"{b}/f"), b"")


@case
def the_reply_to_another_process_has_the_buffered_size(a: str, b: str) -> None:
    put(f"{a}/f")
    script = "import os; fd = os.open('f', os.O_PATH); input('.'); os.chmod(f'/proc/self/fd/{fd}', 0o600)"
    with subprocess.Popen([sys.executable, "-c", script], cwd=a, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as other:
        assert other.stdout and other.stdout.read(1)
        fd, page = buffered(a, b, os.O_DIRECT), aligned(bytes(PAGE))
        other.communicate(b"\n")
    equal((other.returncode, Aio().call(READ, fd, [(len(OLD), page)]), page.raw), (0, [PAGE], NEW))


@case
def the_kernel_does_not_cache_a_refused_write(a: str, b: str) -> None:
    put(f"{a}/f", OLD)
    set_limit(b)
    fd = os.open(f"{on_cached_mount(a)}/f", os.O_RDWR)
    equal((os.pread(fd, 2 * PAGE, 0), outcome(os.pwrite, fd, NEW * 2, PAGE)), (OLD, "EDQUOT"))
    equal(os.pread(fd, 3 * PAGE, 0), OLD)


@case
def after_a_loss_the_file_fails_until_its_writers_have_closed_it(a: str, b: str) -> None:
    fd = buffered(a, b)
    put(f"{top_a}/.ctrl/mount/options", b"timeout=1\n")
    os.kill(node, signal.SIGSTOP)
    timed_out = outcome(os.fsync, fd)
    put(f"{top_a}/.ctrl/mount/abort", b"all\n")
    os.kill(node, signal.SIGCONT)
    put(f"{top_a}/.ctrl/mount/options", b"timeout=30\n")
    equal(timed_out, "ETIMEDOUT")
    error = outcome(os.fsync, fd)
    assert error in ("ETIMEDOUT", "EIO"), error
    assert b"buffered writes are lost" in read(f"{top_a}/.ctrl/error"), "the error log is silent"
    upgrade()
    reader, appender = os.open(f"{a}/f", os.O_RDONLY), os.open(f"{a}/f", os.O_WRONLY | os.O_APPEND)
    calls = ((os.write, fd, NEW), (os.fsync, fd), (os.ftruncate, fd, 1), (os.fsync, fd), (os.fsync, reader),
             (os.rename, f"{a}/f", f"{a}/g"), (put, f"{a}/f", b"restored"),
             (os.close, fd), (os.write, appender, NEW), (os.close, appender))
    equal([outcome(*call) for call in calls], [error] * len(calls))
    os.fsync(reader)
    assert read(f"{b}/f").startswith(OLD), "a failed call has changed the file"
    os.close(buffered(a, b))


@case
def after_an_abort_a_mapping_keeps_its_refused_page(a: str, b: str) -> None:
    fd, control = buffered(on_cached_mount(a), b), f"{work}/cached/.ctrl/mount"
    with full_disk(b, 14), idle_timer_running():
        wait_until(30, lambda: b"writes wait" in read(f"{control}/../error"), "the buffered writes wait")
        put(f"{control}/abort", b"all\n")
        wait_until(30, lambda: b"op=commit" not in read(f"{control}/inflight"), "the writes are given up")
    memory = mmap.mmap(fd, PAGE)
    memory[:1] = b"m"
    assert outcome(memory.flush), "msync succeeds"
    memory.madvise(mmap.MADV_DONTNEED)
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    equal(memory[:1], b"m")

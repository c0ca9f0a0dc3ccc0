"""The file systems of write_model.py, and their troubles. write-model.sh has mounted them."""
import contextlib
import errno
import os
import re
import signal
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random

from free_space import dictated_free

MIB = 1 << 20
# With the small cache most reads are local reads.
OPTIONS = ["commit=auto", "cache_size=64K", "commit=close", "cache=60", "nfs"]
SPACE_LEFT = [0, 0, 5000, 70_000, 300_000]


def wait_until(condition: Callable[[], bool], what: str) -> None:
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.02)


def ask_script(request: str) -> int:
    """Returns the process id of the node that the request concerns."""
    os.write(3, f"{request}\n".encode())
    return int(input())


class Target:
    """A trouble is a context manager that yields its description."""
    name: str
    directories: list[str]  # The file's directory on each mount that may write.
    witness: str  # The same directory on a mount that shows only stored data.
    troubles: list[Callable[[Random], contextlib.AbstractContextManager[str]]]
    refusals: frozenset[str] = frozenset()  # The errors that a change may get at the moment.
    unsplit_max: int  # The kernel may split a direct write that is larger.
    uses_page_cache = False  # True for a FUSE mount whose writes pass through the page cache.

    @contextlib.contextmanager
    def refusing(self, error: str) -> Iterator[None]:
        self.refusals |= {error}
        yield
        self.refusals -= {error}


class Ext4(Target):
    unsplit_max = 4096

    def __init__(self, work: str, seed: int) -> None:
        self.name, self.witness = "ext4", f"{work}/ext4"
        self.directories, self.troubles = [self.witness], [self.full_disk] * 6

    @contextlib.contextmanager
    def full_disk(self, random: Random) -> Iterator[str]:
        left = random.choice(SPACE_LEFT)
        with self.refusing("ENOSPC"), open(f"{self.witness}/filler", "wb") as filler:
            try:
                os.posix_fallocate(filler.fileno(), 0, 64 * MIB)
            except OSError as error:
                assert error.errno == errno.ENOSPC, error
            filler.truncate(os.path.getsize(filler.name) - left)
            try:
                yield f"the disk has {left} bytes free"
            finally:
                filler.truncate(0)
                os.fsync(filler)


class Cluster(Target):
    def __init__(self, work: str, directory: str) -> None:
        self.work, self.witness = work, f"{work}/a/{directory}"
        self.troubles = [self.limit, self.limit, self.full_disks, self.dead_node]

    def await_limit(self, is_set: bool) -> None:
        """Waits until the writer's mount obeys a change of the limit. A shared mount does so at once."""

    @contextlib.contextmanager
    def limit(self, random: Random) -> Iterator[str]:
        used = int(os.getxattr(self.witness, "user.rgkv.bytes")) + 2048  # Each of the two names counts 1 KiB.
        limit = random.choice([1] + [used + left for left in SPACE_LEFT])
        with self.refusing("EDQUOT"):
            os.setxattr(self.witness, "user.rgkv.max", b"%d" % limit)
            try:
                self.await_limit(True)
                yield f"the limit is {limit}, and {used} bytes are used"
            finally:
                os.removexattr(self.witness, "user.rgkv.max")
                self.await_limit(False)

    def await_disks(self, are_full: bool) -> None:
        """A node measures its disk once a second."""
        def states() -> list[bool]:
            nodes = Path(self.work, "a/.ctrl/nodes").read_text()
            return [int(free) < 64 * MIB for free in re.findall(r"disk_free=(\d+)", nodes)]
        wait_until(lambda: states() == [are_full] * 3, "the nodes have measured their disks")

    def accepts_data(self) -> bool:
        probe = Path(self.directories[0], "probe")
        try:
            probe.write_bytes(bytes(MIB // 2))  # A volume accepts smaller files on full disks.
        except OSError as error:
            assert error.errno == errno.ENOSPC, error
            return False
        finally:
            probe.unlink(missing_ok=True)
        return True

    @contextlib.contextmanager
    def full_disks(self, random: Random) -> Iterator[str]:
        """Growth ends at 64 MiB. Below 16 MiB calls may wait for space, so a timer also ends this trouble."""
        free = random.choice([40, 40, 20, 14, 8])
        # Waiting writes are retried only some time after the space has returned, so ENOSPC stays possible.
        self.refusals |= {"ENOSPC"}
        with contextlib.ExitStack() as full:
            full.enter_context(dictated_free(free * MIB, *(f"{self.work}/node{i}" for i in (1, 2, 3))))
            self.await_disks(True)
            timer = threading.Timer(0.5, full.close)
            timer.start()
            try:
                yield f"the disks have {free} MiB free"
            finally:
                timer.cancel()
                timer.join()
                full.close()
                self.await_disks(False)
                wait_until(self.accepts_data, "the disks have space")

    @contextlib.contextmanager
    def dead_node(self, random: Random) -> Iterator[str]:
        """Kills a node during the next calls, in half of the cases under a limit."""
        node = random.choice(["leader", "leader", "1", "2", "3"])
        timer = threading.Timer(random.random() / 100, os.kill, (ask_script(f"find {node}"), signal.SIGKILL))
        with self.limit(random) if random.random() < 0.5 else contextlib.nullcontext("there is no limit") as limit:
            timer.start()
            try:
                yield f"node {node} is killed; {limit}"
            finally:
                timer.join()
                ask_script("restart")


class Shared(Cluster):
    unsplit_max = MIB

    def __init__(self, work: str, seed: int) -> None:
        super().__init__(work, f"seed{seed}")
        os.makedirs(self.witness, exist_ok=True)
        option = OPTIONS[seed % len(OPTIONS)]
        self.name, self.uses_page_cache = f"shared, {option}", option == "cache=60"
        self.directories = [f"{work}/{option}.{i}/seed{seed}" for i in (0, 1)]
        self.troubles += [self.limit] * 2


class Volume(Cluster):
    unsplit_max = MIB // 2
    uses_page_cache = True

    def __init__(self, work: str, seed: int) -> None:
        super().__init__(work, "volume")
        self.name, self.directories = "volume", [f"{work}/volume"]

    def await_limit(self, is_set: bool) -> None:
        def is_small() -> bool:
            space = os.statvfs(self.directories[0])
            return space.f_blocks * space.f_frsize < 8 * MIB
        wait_until(lambda: is_small() == is_set, "the owner knows the limit")

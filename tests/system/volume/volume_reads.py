"""The checks of volume-reads.sh.

    volume_reads.py direct|buffered VOLUME NODE_PID...
    volume_reads.py long VOLUME MOUNT_PID
"""

import mmap
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

MIB = 1 << 20
PAGE = 8192
DEPTH = 16


def cold_file(volume: Path, mib: int, flags: int) -> tuple[int, bytes]:
    """Returns a descriptor of a stored file that the kernel has not cached, and its bytes."""
    data = os.urandom(mib * MIB)
    (volume / "f").write_bytes(data)
    fd = os.open(volume / "f", os.O_RDONLY | flags)
    os.fsync(fd)
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    return fd, data


def counter(volume: Path, name: str) -> int:
    lines = (volume / ".ctrl/mount/stats").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.split()[0] == name)


def await_counter(volume: Path, name: str, least: int) -> None:
    deadline = time.monotonic() + 20
    while (value := counter(volume, name)) < least:
        assert time.monotonic() < deadline, f"{name} is {value}, not {least}"
        time.sleep(0.01)


def read_page(fd: int, offset: int) -> bytes:
    with mmap.mmap(-1, PAGE) as aligned:
        os.preadv(fd, [aligned], offset)
        return aligned[:]


def signal_all(pids: list[int], number: int) -> None:
    for pid in pids:
        os.kill(pid, number)


def read_at_once(volume: Path, nodes: list[int], flags: int) -> None:
    """Checks that reads run concurrently: the nodes stay frozen until the mount has sent all reads."""
    fd, data = cold_file(volume, 4, flags)
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
    offsets = [(DEPTH - i) * 24 * PAGE for i in range(DEPTH)]
    sent, asked = counter(volume, "round_trips"), counter(volume, "read_bytes")
    with ThreadPoolExecutor(DEPTH) as threads:
        signal_all(nodes, signal.SIGSTOP)
        try:
            pages = threads.map(lambda offset: read_page(fd, offset), offsets)
            await_counter(volume, "read_bytes", asked + DEPTH * PAGE)
            await_counter(volume, "round_trips", sent + DEPTH)
        finally:
            signal_all(nodes, signal.SIGCONT)
    assert list(pages) == [data[offset : offset + PAGE] for offset in offsets]


def page_faults(pid: int) -> int:
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[7])


def read_long(volume: Path, mount: int) -> None:
    """The heap may grow once, but must not shrink and grow again."""
    fd, data = cold_file(volume, 32, 0)
    before = page_faults(mount)
    for _ in range(8):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        for offset in range(0, len(data), MIB):
            assert os.pread(fd, MIB, offset) == data[offset : offset + MIB]
    faults = page_faults(mount) - before
    print(f"{faults} page faults")
    assert faults * mmap.PAGESIZE < 24 * MIB


def main() -> None:
    kind, volume, pids = sys.argv[1], Path(sys.argv[2]), [int(pid) for pid in sys.argv[3:]]
    if kind == "long":
        read_long(volume, pids[0])
    else:
        read_at_once(volume, pids, os.O_DIRECT if kind == "direct" else 0)


if __name__ == "__main__":
    main()

"""Does to the files of some processes what the kernel does after a while: writes their pages back, and evicts them."""
import contextlib
import ctypes
import errno
import glob
import os
from collections.abc import Iterable, Iterator

from volume_machine import libc, read_text

SYS_PROCESS_MADVISE = 440
MADV_PAGEOUT = 21
SYNC_FILE_RANGE_WRITE_AND_WAIT = 7


def with_descendants(pids: Iterable[int]) -> Iterator[int]:
    for pid in pids:
        yield pid
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            yield from with_descendants(map(int, read_text(f"/proc/{pid}/task/{pid}/children").split()))


def page_out(pid: int, start: int, end: int) -> None:
    with contextlib.suppress(ProcessLookupError), open(os.pidfd_open(pid), "rb", 0) as process:
        span = (ctypes.c_size_t * 2)(start, end - start)
        if libc.syscall(SYS_PROCESS_MADVISE, process.fileno(), span, ctypes.c_size_t(1), MADV_PAGEOUT, 0) < 0:
            is_gone = ctypes.get_errno() in (errno.ESRCH, errno.ENOMEM)
            assert is_gone, f"process_madvise: {os.strerror(ctypes.get_errno())}"


class Pages:
    """The files below `top` that the processes have open or mapped. The constructor opens the files, because open()
    would not succeed during an outage."""

    def __init__(self, top: str, pids: Iterable[int]) -> None:
        self.mappings: list[tuple[int, int, int]] = []
        self.files: list[int] = []
        paths = set()
        for pid in with_descendants(pids):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                for span, *_, path in map(str.split, read_text(f"/proc/{pid}/maps").splitlines()):
                    if path.startswith(f"{top}/"):
                        start, end = span.split("-")
                        self.mappings.append((pid, int(start, 16), int(end, 16)))
                        paths.add(path)
                paths.update(map(os.readlink, glob.glob(f"/proc/{pid}/fd/*")))
        for path in paths:
            with contextlib.suppress(FileNotFoundError):
                if path.startswith(f"{top}/"):
                    self.files.append(os.open(path, os.O_RDONLY))

    def evict(self) -> None:
        """Writes the pages back, evicts them and closes the files. Like the kernel, it ignores a failed write-back."""
        for fd in self.files:
            libc.sync_file_range(fd, ctypes.c_int64(0), ctypes.c_int64(0), SYNC_FILE_RANGE_WRITE_AND_WAIT)
        for mapping in self.mappings:
            page_out(*mapping)
        while self.files:
            os.posix_fadvise(self.files[-1], 0, 0, os.POSIX_FADV_DONTNEED)
            os.close(self.files.pop())
